// Tests the storage engines from a user's perspective: choosing one at startup, detecting it on
// restart, converting between them, and mixing them in one cluster.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type KvorumOptions, kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { inheritedEnv } from "../support/program.ts";
import { commandOf, FIRST_RELEASES, missingHistory } from "../support/releases.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { save } from "../support/save.ts";

/**
 * Exceeds the 8 MiB of entries that a leader keeps for followers, so new replicas need a snapshot.
 */
const KEYS = 12_000;
const BATCH_SIZE = 1_000;
const POLL_MS = 50;
const ON_DISK = ["--engine", "disk", "--maxmemory", "2mb"];
/** Overrides KVORUM_TEST_*, because these tests control the number of nodes and their engines. */
const SINGLE_NODE = { shards: 1, nodes: 1, engine: "memory" } as const;

let lab: Lab;

beforeAll(() => {
  lab = new Lab();
});

afterAll(async () => {
  await lab.close();
});

function kvorum(...args: string[]): { code: number | null; out: string; error: string } {
  const ended = spawnSync(process.execPath, [kvorumPath, ...args], {
    encoding: "utf8",
    env: inheritedEnv,
    timeout: 60_000,
  });
  expect(ended.stderr).not.toContain("    at ");
  return { code: ended.status, out: ended.stdout, error: ended.stderr };
}

function engineOf(data: string): unknown {
  const file = JSON.parse(readFileSync(join(data, "kvorum.json"), "utf8")) as { engine?: unknown };
  return file.engine ?? "memory";
}

/** Writes 1 KiB strings, and some hashes, sorted sets and lists. */
async function fill(connection: RespConnection, keys = KEYS): Promise<void> {
  for (let from = 0; from < keys; from += BATCH_SIZE) {
    const numbers = Array.from({ length: BATCH_SIZE }, (_, at) => `${from + at}`);
    const text = (number: string): string => createHash("sha256").update(number).digest("hex");
    await connection.pipeline([
      ...numbers.map((number) => ["SET", `text:${number}`, text(number).repeat(16)]),
      ...numbers.map((number) => ["HSET", `hash:${from}`, number, text(number)]),
      ...numbers.map((number) => ["ZADD", `scores:${from}`, number, text(number)]),
      ["RPUSH", `list:${from}`, ...numbers],
    ]);
  }
}

/** Returns a checksum of all values. With `isLocal`, it reads a replica that may lag. */
async function checksumOf(server: KvorumServer, isLocal = false): Promise<string> {
  return server.with(async (connection) => {
    if (isLocal) await connection.send("KV.CONSISTENCY", "stale", "10000");
    const { items } = await connection.call("KEYS", "*");
    const keys = items.map(({ text }) => text).toSorted();
    const sum = createHash("sha256");
    for (let from = 0; from < keys.length; from += BATCH_SIZE) {
      const some = keys.slice(from, from + BATCH_SIZE);
      const dumps = await connection.pipeline(some.map((key) => ["DUMP", key]));
      for (const [at, { text }] of dumps.entries()) sum.update(`${some[at]} ${text}\n`, "latin1");
    }
    return `${keys.length} keys, ${sum.digest("hex")}`;
  });
}

async function untilReadsLocally(connection: RespConnection): Promise<void> {
  await connection.send("KV.CONSISTENCY", "stale", "10000");
  while ((await connection.send("KV.EXPLAIN", "DUMP", "text:0")).includes('"forwarded"')) {
    await pause(POLL_MS);
  }
}

async function untilEqual(servers: readonly KvorumServer[]): Promise<string> {
  // A node that cannot yet bound the staleness of its replica forwards reads to the leader.
  for (const server of servers) await server.with(untilReadsLocally);
  for (;;) {
    const sums = new Set(await Promise.all(servers.map((server) => checksumOf(server, true))));
    const [sum] = sums;
    if (sums.size === 1) return sum!;
    await pause(POLL_MS);
  }
}

test("converts the data of workers both ways, and detects the engine at startup", async () => {
  const options: KvorumOptions = {
    ...SINGLE_NODE,
    workers: 2,
    data: lab.freshDirectory("workers"),
  };
  const first = await KvorumServer.start(lab, { ...options, flags: ON_DISK });
  const directories = first.localNodes.map(({ data }) => data);
  await first.with((connection) => fill(connection, 2 * BATCH_SIZE));
  const sum = await checksumOf(first);
  expect(sum).toMatch(new RegExp(`^${2 * (BATCH_SIZE + 3)} keys`));
  await first.stop();
  expect(directories.map(engineOf)).toEqual(["disk", "disk"]);
  for (const engine of ["memory", "disk"]) {
    const { code, out } = kvorum("convert", first.data, "--engine", engine);
    expect([code, out]).toEqual([0, expect.stringContaining(`now uses the ${engine} engine`)]);
    expect(out).toContain(`kvorum server --data ${first.data} --workers 2`);
    expect(directories.map(engineOf)).toEqual([engine, engine]);
    const server = await KvorumServer.start(lab, options);
    expect(await checksumOf(server)).toBe(sum);
    await server.stop();
  }
  const again = kvorum("convert", first.data, "--engine", "disk", "--json");
  expect(JSON.parse(again.out)).toMatchObject([{ from: "disk", to: "disk", writtenBytes: 0 }, {}]);
});

test("a conversion stops at corrupt data, and continues past it with --repair", async () => {
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, flags: ON_DISK });
  const mark = "the value that is damaged".padEnd(300, ".");
  await server.with(async (connection) => {
    await connection.call("SET", "marked", mark);
    await fill(connection);
    await save(connection);
  });
  const keys = Number(await server.with(async (each) => (await each.call("DBSIZE")).text));
  await server.stop();
  const directory = join(server.data, "values", "shard-1");
  for (const path of readdirSync(directory).map((name) => join(directory, name))) {
    const text = readFileSync(path, "latin1");
    writeFileSync(path, text.replaceAll("that is damaged", "that is DAMAGED"), "latin1");
  }
  const refused = kvorum("convert", server.data, "--engine", "memory");
  expect([refused.code, refused.error]).toEqual([
    1,
    expect.stringContaining("--repair to discard"),
  ]);
  const { code, out } = kvorum("convert", server.data, "--engine", "memory", "--repair");
  expect(out).toContain(
    'LOST key "marked" in database 0; its value may have been "the value that is DAM',
  );
  expect([code, engineOf(server.data)]).toEqual([0, "memory"]);
  const again = await KvorumServer.start(lab, { ...SINGLE_NODE, data: server.data });
  expect(await again.with(async (each) => (await each.call("DBSIZE")).text)).toBe(`${keys - 1}`);
  await again.stop();
});

test("replicas on different engines catch up from each other's snapshots", async () => {
  const disk = await KvorumServer.start(lab, { ...SINGLE_NODE, flags: ON_DISK });
  await disk.with((connection) => fill(connection));
  const joining = { ...SINGLE_NODE, flags: ["--join", `127.0.0.1:${disk.peerPort}`] };
  const memory = [await KvorumServer.start(lab, joining), await KvorumServer.start(lab, joining)];
  for (const { program } of memory) await program.waitFor(/snapshot installed/);
  const sum = await untilEqual([disk, ...memory]);
  expect(sum).toMatch(new RegExp(`^${KEYS + (3 * KEYS) / BATCH_SIZE} keys`));
  await disk.kill();
  const flags = ["--join", `127.0.0.1:${memory[0]!.peerPort}`, ...ON_DISK];
  const next = await KvorumServer.start(lab, { ...SINGLE_NODE, flags });
  await next.program.waitFor(/snapshot installed/);
  expect(await untilEqual([next, ...memory])).toBe(sum);
  await memory[0]!.with((connection) => connection.send("SET", "text:0", "changed"));
  expect(await untilEqual([next, ...memory])).not.toBe(sum);
});

describe("fails with an actionable error", () => {
  test("when the server starts with the other engine", async () => {
    const server = await KvorumServer.start(lab, SINGLE_NODE);
    await server.stop();
    const { code, error } = kvorum("server", "--port", "0", "--data", server.data, ...ON_DISK);
    expect(code).toBe(1);
    expect(error).toContain(`kvorum convert ${server.data} --engine disk`);
    expect(engineOf(server.data)).toBe("memory");
  });

  test("when converting while a server is running", async () => {
    const server = await KvorumServer.start(lab, SINGLE_NODE);
    const { code, error } = kvorum("convert", server.data, "--engine", "disk");
    expect([code, error]).toEqual([1, expect.stringContaining("[EBUSY]")]);
    await server.stop();
  });

  test.each([
    { name: "no engine", args: ["."], says: "'--engine <engine>' not specified" },
    {
      name: "an unknown engine",
      args: [".", "--engine", "dsik"],
      says: "choices are memory, disk",
    },
    { name: "no directory", args: ["--engine", "disk"], says: "missing required argument 'dir'" },
    {
      name: "a nonexistent directory",
      args: ["/nowhere", "--engine", "disk"],
      says: "does not exist",
    },
    {
      name: "a file instead of a directory",
      args: [kvorumPath, "--engine", "disk"],
      says: "not a directory",
    },
  ])("when converting with $name", ({ args, says }) => {
    const { code, error } = kvorum("convert", ...args);
    expect([code, error]).toEqual([1, expect.stringContaining(says)]);
  });

  test("when converting an unrelated directory, which stays unchanged", () => {
    const directory = lab.freshDirectory("letters");
    writeFileSync(join(directory, "letter.txt"), "Dear Ann");
    const { code, error } = kvorum("convert", directory, "--engine", "disk");
    expect([code, error]).toEqual([1, expect.stringContaining("is not a Kvorum data directory")]);
    expect(readdirSync(directory)).toEqual(["letter.txt"]);
  });
});

describe.each(FIRST_RELEASES)("release %s, which has only the memory engine,", (release) => {
  test("rejects data of the disk engine and leaves it unchanged", async ({ skip }) => {
    const command = commandOf(release);
    skip(command === null, missingHistory(release));
    const server = await KvorumServer.start(lab, { ...SINGLE_NODE, flags: ON_DISK });
    await server.stop();
    const old = await KvorumServer.prepare(lab, { command: command!, data: server.data });
    const program = old.launch();
    expect((await program.waitForExit()).code).toBe(1);
    expect(program.output).toMatch(/kvorum\.json is damaged or of a later release/);
    expect(engineOf(server.data)).toBe("disk");
  });
});
