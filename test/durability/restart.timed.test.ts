// Tests ordinary shutdowns and restarts: SIGTERM, a large data set, a snapshot followed by log
// entries, and relaxed fsync policies.
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { show } from "../support/reply.ts";
import { encode, type RespConnection } from "../support/resp-connection.ts";
import { checkHistory } from "../support/history.ts";
import { timeLimit } from "../support/time-limit.ts";
import { WritingClient } from "./writing-client.ts";
import { repeats } from "../support/scale.ts";

const KEYS_PER_COMMAND = 100;
const VALUE = "v".repeat(100);
const RESTART_MS_MAX = 15_000;

describe("a node that is stopped and restarted", () => {
  let lab: Lab;
  beforeEach(() => {
    lab = new Lab("disk");
  });
  afterEach(async () => {
    await lab.close();
  });

  test.each(["always", ...repeats("everysec"), "no"] as const)(
    "has all data after SIGTERM under load, with --fsync %s",
    async (fsync) => {
      const server = await KvorumServer.start(lab, { fsync });
      const clients = await Promise.all(
        ["a", "b", "c"].map((name) => WritingClient.open(name, server.port)),
      );
      const runs = clients.map((client) => client.run());
      await untilKeyCount(server, 200);
      const ending = await server.stop();
      await Promise.all(runs);
      expect(ending).toEqual({ code: 0, signal: null });
      await server.restart();
      expect(server.program.output).toContain('"cleanShutdown":true');
      await server.with(async (connection) => {
        for (const { history } of clients) {
          const report = await checkHistory(history, connection);
          expect(report.acknowledged).toBeGreaterThan(0);
        }
      });
    },
  );

  test("shuts down cleanly when its I/O threads have no sockets", async () => {
    const server = await KvorumServer.start(lab, { flags: ["--io-threads", "3"] });
    for (let round = 0; round < 4; round++) {
      if (round > 0) await server.restart();
      expect(await server.stop()).toEqual({ code: 0, signal: null });
    }
  });

  test("starts with I/O threads while the DNS lookup of its address is slow", async () => {
    // The HTTP port opens first, and the I/O thread is idle during that lookup.
    const slow = `import dns from "node:dns/promises";
      import { syncBuiltinESMExports } from "node:module";
      const { lookup } = dns;
      dns.lookup = async (...words) => {
        console.log("a slow look-up");
        await new Promise((resolve) => setTimeout(resolve, 1500));
        return lookup(...words);
      };
      syncBuiltinESMExports();`;
    const nodeOptions = ["--import", `data:text/javascript,${encodeURIComponent(slow)}`];
    const flags = ["--io-threads", "1", "--bind", "localhost"];
    const alone = { shards: 1, nodes: 1 };
    const server = await KvorumServer.start(lab, { ...alone, http: true, nodeOptions, flags });
    expect(server.program.output).toContain("a slow look-up");
    expect(await server.with((connection) => connection.send("SET", "key", "1"))).toBe("+OK");
    expect(await server.stop()).toEqual({ code: 0, signal: null });
  });

  test("keeps expiration times, databases and deletions", async () => {
    const server = await KvorumServer.start(lab);
    await server.with(async (connection) => {
      await connection.pipeline([
        ["SET", "kept", "1", "EX", 1000],
        ["SET", "short", "1", "PX", 1],
        ["SET", "gone", "1"],
        ["DEL", "gone"],
        ["SELECT", 7],
        ["SET", "seven", "\u0000"],
        ["SWAPDB", 7, 9],
      ]);
    });
    await server.kill();
    await server.restart();
    await server.with(async (connection) => {
      const ttl = await connection.call("PTTL", "kept");
      expect(Number(ttl.text)).toBeGreaterThan(900_000);
      expect(Number(ttl.text)).toBeLessThanOrEqual(1_000_000);
      expect(await connection.send("MGET", "kept", "short", "gone")).toBe('*["1" nil$ nil$]');
      expect(await connection.send("SELECT", 9)).toBe("+OK");
      expect(await connection.send("GET", "seven")).toBe('"\\u0000"');
    });
  });

  test.each([
    { keys: 200_000, engine: "memory" },
    { keys: 20_000, engine: "disk" },
  ] as const)("starts with $keys keys, --engine $engine", async ({ keys, engine }) => {
    const server = await KvorumServer.start(lab, { fsync: "no", engine });
    await server.with(async (connection) => {
      await fill(connection, 0, keys / 2);
      await snapshot(connection);
      await fill(connection, keys / 2, keys);
      await connection.pipeline([
        ["DEL", "key:0"],
        ["APPEND", "key:1", "+"],
      ]);
    });
    const ends = ["stop", "kill"] as const;
    for (const end of ends) {
      if (end === "kill") await server.with((connection) => snapshot(connection));
      await server[end]();
      const startedMs = Date.now();
      await server.restart();
      expect(Date.now() - startedMs, "ms until ready").toBeLessThan(timeLimit(RESTART_MS_MAX));
      await server.with(async (connection) => {
        expect(await connection.send("DBSIZE")).toBe(`:${keys - 1}`);
        expect(await connection.send("GET", "key:1")).toBe(`"${VALUE}1+"`);
        await checkFilled(connection, keys);
      });
    }
  });

  test("keeps running when a second server is rejected on the same data directory", async () => {
    const server = await KvorumServer.start(lab);
    const second = await KvorumServer.prepare(lab, { data: server.data });
    const ending = await second.launch().waitForExit();
    expect(ending.code).not.toBe(0);
    expect(second.program.output).toContain(server.data);
    expect(await server.with((connection) => connection.send("SET", "a", "b"))).toBe("+OK");
  });
});

/** Waits until the database has at least `count` keys. */
async function untilKeyCount(server: KvorumServer, count: number): Promise<void> {
  await server.with(async (connection) => {
    for (;;) {
      const reply = await connection.call("DBSIZE");
      if (Number(reply.text) >= count) return;
    }
  });
}

async function fill(connection: RespConnection, from: number, to: number): Promise<void> {
  const commands: Buffer[] = [];
  for (let key = from; key < to; key += KEYS_PER_COMMAND) {
    const pairs: string[] = [];
    for (let one = key; one < key + KEYS_PER_COMMAND; one++) pairs.push(`key:${one}`, VALUE + one);
    commands.push(encode(["MSET", ...pairs]));
  }
  connection.write(Buffer.concat(commands));
  const replies = await connection.readMany(commands.length, 60_000);
  const refused = replies.find(({ kind }) => kind === "error");
  if (refused !== undefined) throw new Error(show(refused));
}

/** Requests a snapshot and waits until it is done. */
async function snapshot(connection: RespConnection): Promise<void> {
  // The preceding load may have triggered an automatic snapshot that is still running.
  let reply = "";
  let before = "";
  while (!reply.startsWith("+")) {
    before = await lastSave(connection);
    reply = await connection.send("BGSAVE");
    expect(reply).toMatch(/^\+Background saving started|already in progress/);
  }
  while ((await lastSave(connection)) === before) await connection.call("PING");
}

async function lastSave(connection: RespConnection): Promise<string> {
  const info = (await connection.call("INFO", "persistence")).text;
  const field = (name: string): string => new RegExp(`${name}:(.*)\r`).exec(info)?.[1] ?? "";
  return `${field("rdb_bgsave_in_progress")} ${field("rdb_saves")} ${field("rdb_last_save_time")}`;
}

async function checkFilled(connection: RespConnection, keys: number): Promise<void> {
  for (let from = 2; from < keys; from += 1000) {
    const numbers = Array.from({ length: 1000 }, (_, at) => from + at).filter((n) => n < keys);
    const reply = await connection.call("MGET", ...numbers.map((number) => `key:${number}`));
    for (const [place, number] of numbers.entries()) {
      const item = reply.items[place]!;
      if (item.text !== VALUE + number) throw new Error(`key:${number} is ${show(item)}`);
    }
  }
}
