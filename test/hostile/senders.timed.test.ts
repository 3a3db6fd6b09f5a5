// Tests clients that connect, send or disconnect in abusive ways.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { show } from "../support/reply.ts";
import { encode, RespConnection } from "../support/resp-connection.ts";
import { memoryOf, MIB, survives } from "./attack-harness.ts";

const IDLE_CONNECTIONS_MAX = 9000;
const DESCRIPTORS_SPARE = 500;

let lab: Lab;
let server: KvorumServer;

beforeAll(async () => {
  lab = new Lab("disk");
  server = await KvorumServer.start(lab, { fsync: "no" });
});

afterAll(async () => {
  await lab.close();
});

test("a client that sends one byte at a time is served without delaying others", async () => {
  const command = encode(["SET", "slow", "v".repeat(200)]);
  const outcome = survives(server, async () => {
    const connections = await openMany(30);
    for (const byte of command) {
      for (const connection of connections) connection.write(Uint8Array.of(byte));
      await new Promise(setImmediate);
    }
    for (const connection of connections) {
      expect(show(await connection.read())).toBe("+OK");
      connection.close();
    }
  });
  expect(await outcome).toBe("unharmed");
});

test("a partial command has no effect, however its connection ends", async () => {
  const outcome = survives(server, async () => {
    const half = encode(["SET", "half", "v".repeat(1000)]).subarray(0, -10);
    const connections = await openMany(200);
    for (const [place, connection] of connections.entries()) {
      connection.write(half);
      if (place % 3 === 0) connection.socket.end();
      else if (place % 3 === 1) connection.reset();
    }
    await connections[0]!.closed();
    for (const connection of connections) connection.close();
    await clientsFallTo(2);
  });
  expect(await outcome).toBe("unharmed");
  expect(await server.with((connection) => connection.send("EXISTS", "half"))).toBe(":0");
});

test("a client that half-closes after sending its commands gets all replies", async () => {
  const trio = await ProcessCluster.start(lab, { formation: "join", fsync: "no" });
  const ports = [server.port, ...trio.ports];
  for (let round = 0; round < 40; round++) {
    const port = ports[round % ports.length]!;
    const connection = await RespConnection.open(port);
    const commands = ["SET a 1", "INCR n", "GET a", "MULTI", "INCR n", "EXEC", "BLPOP l 1", "PING"];
    const ready = round % 2 === 0 ? commands : ["RPUSH l x", ...commands];
    connection.socket.end(ready.map((line) => `${line}\r\n`).join(""));
    await connection.closed();
    // As in Redis, a half-closed client that blocks is treated as disconnected.
    const expected = round % 2 === 0 ? 6 : 9;
    expect(connection.unread.map(show), `${port}`).toHaveLength(expected);
  }
  await trio.killAll();
});

test("announced lengths use no memory before the bytes arrive", async () => {
  const outcome = survives(
    server,
    async () => {
      const connections = await openMany(300);
      for (const connection of connections) {
        connection.write("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$67108864\r\nabc");
      }
      expect(await server.with((connection) => connection.send("PING"))).toBe("+PONG");
      for (const connection of connections) connection.reset();
    },
    { growthBytes: 60 * MIB },
  );
  expect(await outcome).toBe("unharmed");
});

test("announced counts use no memory before the arguments arrive", async () => {
  const outcome = survives(
    server,
    async () => {
      const connections = await openMany(300);
      for (const connection of connections) connection.write("*1048576\r\n$3\r\nDEL\r\n");
      expect(await server.with((connection) => connection.send("PING"))).toBe("+PONG");
      for (const connection of connections) connection.reset();
    },
    { growthBytes: 60 * MIB },
  );
  expect(await outcome).toBe("unharmed");
});

test("holds and releases thousands of idle connections", async () => {
  const descriptors = Number(execFileSync("sh", ["-c", "ulimit -n"], { encoding: "utf8" }));
  const wanted = Math.min(IDLE_CONNECTIONS_MAX, descriptors - DESCRIPTORS_SPARE);
  const outcome = survives(
    server,
    async () => {
      const sockets = await openSockets(server.port, wanted);
      await server.with(async (connection) => {
        expect(Number(await infoField(connection, "connected_clients"))).toBeGreaterThan(wanted);
      });
      for (const socket of sockets) socket.destroy();
      await clientsFallTo(2);
    },
    { growthBytes: 200 * MIB },
  );
  expect(await outcome).toBe("unharmed");
});

test("survives a flood of connections that are reset immediately", async () => {
  const outcome = survives(server, async () => {
    for (let round = 0; round < 20; round++) {
      const sockets = await openSockets(server.port, 150);
      for (const [place, socket] of sockets.entries()) {
        if (place % 2 === 0) socket.write("SET flood 1\r\nGET flood\r\nPIN");
        socket.resetAndDestroy();
      }
    }
    await clientsFallTo(2);
  });
  expect(await outcome).toBe("unharmed");
});

test("--maxclients rejects extra clients with an error until one disconnects", async () => {
  const small = await KvorumServer.start(lab, { flags: ["--maxclients", "20"] });
  const connections: RespConnection[] = [];
  for (let count = 0; count < 20; count++) connections.push(await small.connect());
  for (let round = 0; round < 50; round++) {
    const refused = await small.connect();
    expect(show(await refused.read())).toBe("-ERR max number of clients reached");
    await refused.closed();
  }
  expect(await connections[0]!.send("PING")).toBe("+PONG");
  connections.pop()!.close();
  for (;;) {
    const again = await small.connect();
    const reply = await again.send("PING").catch((error: unknown) => String(error));
    again.close();
    if (reply === "+PONG") break;
  }
  for (const connection of connections) connection.close();
  expect((await small.stop()).code).toBe(0);
});

test("keeps serving when out of descriptors, and accepts again once some are free", async () => {
  const limit = ["sh", "-c", 'ulimit -n 120; exec "$@"', "sh"];
  const limited = await KvorumServer.start(lab, { wrapper: limit });
  const first = await limited.connect();
  const sockets: Socket[] = [];
  for (let count = 0; count < 200; count++) {
    const socket = connect({ port: limited.port, host: "127.0.0.1" });
    socket.on("error", () => undefined);
    sockets.push(socket);
  }
  for (let count = 0; count < 100; count++) {
    expect(await first.send("INCR", "served")).toBe(`:${count + 1}`);
  }
  for (const socket of sockets) socket.destroy();
  // Until the server has noticed the closed sockets, a new connection may still find no descriptor
  // and be closed.
  for (let reply = ""; reply !== "+PONG";) {
    reply = await limited.with((connection) => connection.send("PING")).catch(() => "");
  }
  for (let round = 0; round < 20; round++) {
    expect(await limited.with((connection) => connection.send("GET", "served"))).toBe('"100"');
  }
  first.close();
  expect(limited.program.exitStatus).toBeNull();
  await limited.kill();
});

describe("huge pipelines", () => {
  test("a million commands in one write all get replies", async () => {
    const count = 1_000_000;
    const outcome = survives(
      server,
      async () => {
        await server.with(async (connection) => {
          connection.socket.setTimeout(0);
          expect(await repliesOf(connection, "PING\r\n".repeat(count), 7 * count)).toBe(count);
          const incr = "*2\r\n$4\r\nINCR\r\n$7\r\nmillion\r\n";
          await connection.call("DEL", "million");
          const bytes = Array.from({ length: count }, (_, at) => String(at + 1).length + 3);
          const total = bytes.reduce((sum, length) => sum + length, 0);
          expect(await repliesOf(connection, incr.repeat(count), total)).toBe(count);
          expect(await connection.send("GET", "million")).toBe(`"${count}"`);
        });
      },
      { growthBytes: 200 * MIB },
    );
    expect(await outcome).toBe("unharmed");
  });

  test("a disconnect leaves a prefix executed and frees the memory", async () => {
    const commands: Buffer[] = [];
    for (let index = 0; index < 100_000; index++) {
      commands.push(encode(["SET", `dropped:${index}`, "v".repeat(100)]));
    }
    const pipeline = Buffer.concat(commands);
    const dropOne = async (): Promise<void> => {
      const connection = await server.connect();
      connection.write(pipeline);
      await connection.read();
      connection.reset();
      await clientsFallTo(2);
    };
    const outcome = survives(
      server,
      async () => {
        await dropOne();
        const afterFirst = memoryOf(server);
        for (let round = 0; round < 5; round++) await dropOne();
        expect((memoryOf(server) - afterFirst) / MIB).toBeLessThan(150);
      },
      { growthBytes: 200 * MIB },
    );
    expect(await outcome).toBe("unharmed");
    await server.with(async (connection) => {
      const keys = Array.from({ length: 100_000 }, (_, index) => `dropped:${index}`);
      const { items } = await connection.call("MGET", ...keys);
      const end = items.findIndex(({ kind }) => kind === "null");
      const behind = end === -1 ? [] : items.slice(end);
      expect(behind.filter(({ kind }) => kind !== "null")).toEqual([]);
    });
  });
});

describe("CLIENT KILL", () => {
  test("discards the client's open transaction", async () => {
    const victim = await server.connect();
    const id = (await victim.call("CLIENT", "ID")).text;
    await victim.pipeline([["MULTI"], ["SET", "killed", "1"]]);
    await server.with(async (connection) => {
      expect(await connection.send("CLIENT", "KILL", "ID", id)).toBe(":1");
      await victim.closed();
      expect(await connection.send("EXISTS", "killed")).toBe(":0");
    });
  });

  test("does not send replies of in-flight writes to another client", async () => {
    const outcome = survives(server, async () => {
      for (let round = 0; round < 20; round++) {
        const victim = await server.connect();
        const id = (await victim.call("CLIENT", "ID")).text;
        victim.write(Buffer.concat(Array.from({ length: 500 }, () => encode(["INCR", "victim"]))));
        await server.with(async (killer) => {
          const replies = await killer.pipeline([
            ["ECHO", "before"],
            ["CLIENT", "KILL", "ID", id],
            ["SET", "mine", "1"],
            ["GET", "mine"],
          ]);
          expect(replies.map(show)).toEqual(['"before"', ":1", "+OK", '"1"']);
        });
        await victim.closed();
      }
    });
    expect(await outcome).toBe("unharmed");
  });
});

async function openMany(count: number): Promise<RespConnection[]> {
  return Promise.all(Array.from({ length: count }, () => server.connect()));
}

/** Opens raw sockets a few hundred at a time, because the kernel's accept queue is short. */
async function openSockets(port: number, count: number): Promise<Socket[]> {
  const sockets: Socket[] = [];
  while (sockets.length < count) {
    const some = Array.from({ length: Math.min(300, count - sockets.length) }, () =>
      connect({ port, host: "127.0.0.1" }),
    );
    for (const socket of some) socket.on("error", () => undefined);
    await Promise.all(some.map((socket) => once(socket, "connect")));
    sockets.push(...some);
  }
  return sockets;
}

/** Waits until at most `count` clients are connected, including the polling connection. */
async function clientsFallTo(count: number): Promise<void> {
  await server.with(async (connection) => {
    while (Number(await infoField(connection, "connected_clients")) > count) {
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  });
}

async function infoField(connection: RespConnection, name: string): Promise<string> {
  const info = (await connection.call("INFO", "clients")).text;
  return new RegExp(`^${name}:(.*)\r$`, "m").exec(info)?.[1] ?? "";
}

/** Sends `text`, and returns the number of lines in the `replyBytes` bytes that come back. */
async function repliesOf(
  connection: RespConnection,
  text: string,
  replyBytes: number,
): Promise<number> {
  const { socket } = connection;
  const listeners = socket.listeners("data");
  socket.removeAllListeners("data");
  let [bytes, lines] = [0, 0];
  await new Promise<void>((resolve, reject) => {
    socket.once("close", () => reject(new Error("the server closed the connection")));
    socket.on("data", (chunk: Buffer) => {
      bytes += chunk.length;
      for (let at = chunk.indexOf(10); at !== -1; at = chunk.indexOf(10, at + 1)) lines++;
      if (bytes >= replyBytes) resolve();
    });
    socket.write(text);
  });
  socket.removeAllListeners("data");
  for (const listener of listeners) socket.on("data", listener as (chunk: Buffer) => void);
  expect(bytes).toBe(replyBytes);
  return lines;
}
