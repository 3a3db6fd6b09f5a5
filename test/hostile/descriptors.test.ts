// Opens more connections than the process has file descriptors. Some are rejected, and the node
// keeps running.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { MIB } from "./attack-harness.ts";

const DESCRIPTORS = 100;
const CONNECTIONS = 200;
/** More than the preallocated WAL files can hold, so the node must open new files. */
const WRITTEN_MIB = 160;
/** Node.js opens a program's modules concurrently, which takes a few hundred descriptors. */
const PROGRAM_DESCRIPTORS = 500;

function limitedTo(descriptors: number): string[] {
  return ["sh", "-c", `ulimit -n ${descriptors}; exec "$@"`, "sh"];
}

describe("more connections than file descriptors", () => {
  let lab: Lab;
  let server: KvorumServer;

  beforeAll(async () => {
    lab = new Lab();
    const flags = ["--cluster-port", "0"];
    server = await KvorumServer.start(lab, { http: true, wrapper: limitedTo(DESCRIPTORS), flags });
  });

  afterAll(async () => lab.close());

  /** Opens connections and keeps them open for as long as the server allows. */
  async function flood(port: number, connections = CONNECTIONS): Promise<Socket[]> {
    const sockets = Array.from({ length: connections }, () => connect(port, "127.0.0.1"));
    await Promise.all(
      sockets.map(
        (socket) =>
          new Promise<void>((resolve) => {
            socket.on("error", () => resolve());
            socket.on("connect", () => resolve());
          }),
      ),
    );
    return sockets;
  }

  test("lowers maxclients to the system limit, and logs that", async () => {
    await server.program.waitFor(/maxclients lowered/);
    await server.with(async (connection) => {
      const most = Number((await connection.send("CONFIG", "GET", "maxclients")).match(/\d+/)?.[0]);
      expect(most).toBeGreaterThan(10);
      expect(most).toBeLessThan(DESCRIPTORS);
      const refusal = await connection.send("CONFIG", "SET", "maxclients", String(most + 1));
      expect(refusal).toContain(`try with ${most}`);
    });
  });

  test("the WAL can still open files while every port is flooded", async () => {
    const writer = await server.connect();
    expect(await writer.send("SET", "before", "1")).toBe("+OK");
    const crowds: Socket[][] = [];
    for (const port of [server.port, server.port + 2_000, server.peerPort]) {
      crowds.push(await flood(port));
    }
    const value = Buffer.alloc(MIB, "v");
    for (let at = 0; at < WRITTEN_MIB; at++) {
      expect(await writer.send("SET", `key:${at % 8}`, value)).toBe("+OK");
    }
    expect(server.program.exitStatus).toBeNull();
    for (const socket of crowds.flat()) socket.destroy();
    writer.close();
    await expect
      .poll(() => server.with(async (connection) => connection.send("GET", "before")), {
        timeout: 10_000,
      })
      .toContain("1");
  });

  // Only Linux has `prlimit`.
  test.runIf(process.platform === "linux")("HTTP starts without a free descriptor", async () => {
    const fresh = await KvorumServer.start(lab, { http: true, wrapper: limitedTo(DESCRIPTORS) });
    const http = connect(fresh.httpPort, "127.0.0.1");
    await once(http, "connect");
    const client = await fresh.connect();
    expect(await client.send("SET", "key", "1")).toBe("+OK");
    // A flood leaves no descriptor only for moments, so lower the limit instead.
    execFileSync("prlimit", [`--pid=${fresh.program.pid}`, "--nofile=3"]);
    http.write("GET /v1/keys/key HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    expect(await text(http)).toMatch(/^HTTP\/1.1 200 /);
    expect(await client.send("PING")).toBe("+PONG");
    client.close();
  });

  test("an embedded database also keeps accepting writes", async () => {
    const program = join(import.meta.dirname, "crowded-program.ts");
    const [shell, ...limited] = limitedTo(PROGRAM_DESCRIPTORS);
    const command = [...limited, process.execPath, program];
    const running = lab.start(shell!, [...command, lab.freshDirectory("embedded")]);
    const port = Number((await running.waitFor(/^listens on (\d+)$/m))[1]);
    const writer = await RespConnection.open(port);
    const sockets = await flood(port, PROGRAM_DESCRIPTORS + CONNECTIONS);
    expect(await writer.send("SET", "go", "1")).toBe("+OK");
    await running.waitFor(/^all written$/m, 60_000);
    for (const socket of sockets) socket.destroy();
    writer.close();
    expect(await running.exited).toEqual({ code: 0, signal: null });
  });
});
