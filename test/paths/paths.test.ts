// Runs every key state in table.ts through every data path, such as backup, import or slot
// migration. Each path runs once, with all keys together.
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { tagOf } from "../../src/base/slot-tags.ts";
import { backUp, run, runOk } from "../backup/helpers.ts";
import { ensureShards } from "../support/sharded-mode.ts";
import { SINGLE_NODE, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { newerPeer, RedisServer } from "../support/redis-server.ts";
import type { Reply } from "../support/reply.ts";
import type { Argument, RespConnection } from "../support/resp-connection.ts";
import { type KeyState, readKey, sorted, summaryOf } from "./read-key.ts";
import { type Aspect, type KeyCommand, FUTURE_MS, type DataPath, TABLE } from "./table.ts";

/** The keys after a path has run, and the path's output. */
interface Outcome {
  readonly keys: Record<string, KeyState>;
  readonly output?: string;
}

const HTTP_PORT_DISTANCE = 2_000;
/** A second shard receives the upper half of the slots, and therefore all test keys. */
const FIRST_SLOT = 9_000;
const OPTIONS = { ...SINGLE_NODE, fsync: "no" } as const;

const rows = Object.entries(TABLE)
  .flatMap(([type, states]) => Object.entries(states).map(([name, row]) => ({ type, name, row })))
  .map(({ type, name, row }, at) => ({
    key: `k:${tagOf(FIRST_SLOT + at)}${type} ${name}`,
    make: row.make,
    change: row.change,
    cells: row.cells,
  }));

const lab = new Lab();
const backup = lab.freshDirectory("backup");
const redisCommand = newerPeer("redis-server");
let source: KvorumServer;
let target: KvorumServer;
let restored: KvorumServer;
let from: RespConnection;
let to: RespConnection;
let original: Outcome["keys"];

async function send(connection: RespConnection, commands: readonly Argument[][]): Promise<Reply[]> {
  const replies = await connection.pipeline(commands);
  expect(replies.filter(({ kind }) => kind === "error")).toEqual([]);
  return replies;
}

function argsOf(key: string, command: KeyCommand): Argument[] {
  if (!command.includes("KEY")) return command.toSpliced(1, 0, key);
  return command.map((word) => (word === "KEY" ? key : word));
}

async function readAll(connection: RespConnection, laterMs = 0): Promise<Outcome["keys"]> {
  const keys: Outcome["keys"] = {};
  for (const { key } of rows) keys[key] = await readKey(connection, key, laterMs);
  return keys;
}

beforeAll(async () => {
  [source, target] = await Promise.all([
    KvorumServer.start(lab, { ...OPTIONS, http: true, flags: ["--changefeed-retention", "1gb"] }),
    KvorumServer.start(lab, OPTIONS),
  ]);
  [from, to] = await Promise.all([source.connect(), target.connect()]);
  while ((await from.call("KV.CHANGES")).kind === "error") await pause(20);
  for (const { key, make } of rows) {
    const commands = make().map((command) => argsOf(key, command));
    await send(from, [...commands, ["PEXPIREAT", key, FUTURE_MS, "NX"]]);
  }
  original = await readAll(from);
  await backUp(lab, source, backup);
});

afterAll(() => lab.close());

/** Flushes the target, fills it with `fill`, and reads all keys from it. */
async function intoTarget(fill: () => Promise<string | void>): Promise<Outcome> {
  await send(to, [["FLUSHALL"]]);
  const output = (await fill()) ?? "";
  return { output, keys: await readAll(to) };
}

async function restore(...flags: string[]): Promise<{ server: KvorumServer; output: string }> {
  const data = join(lab.freshDirectory("restored"), "data");
  const output = await runOk(lab, "restore", backup, "--to", data, ...flags);
  return { server: await KvorumServer.start(lab, { ...OPTIONS, data }), output };
}

async function convert(engine: "memory" | "disk"): Promise<Outcome> {
  await restored.stop();
  await runOk(lab, "convert", restored.data, "--engine", engine);
  restored = await KvorumServer.start(lab, { ...OPTIONS, data: restored.data, engine });
  return { keys: await restored.with(readAll) };
}

const urlOf = ({ port }: { port: number }): string => `redis://127.0.0.1:${port}`;

/** Applies the source's change feed to the target. */
async function applyFeed(...start: string[]): Promise<string> {
  let output = "";
  for (let words = start; ;) {
    const [reply] = await send(from, [["KV.CHANGES", ...words, "COUNT", 5_000]]);
    const commands: Buffer[][] = [];
    let isAtEnd = true;
    for (const { items } of reply!.items) {
      const [id, event, , key, command] = items;
      words = ["FROM", id!.text, ...start.filter((word) => word === "COPY")];
      if (event!.text !== "position" || start.includes("COPY")) isAtEnd = event!.text === "copied";
      if (command!.items.length > 0) {
        commands.push(command!.items.map(({ text }) => Buffer.from(text, "latin1")));
      } else if (key!.kind !== "null") output += `no command for ${key!.text}\n`;
    }
    await send(to, commands);
    if (isAtEnd) return output;
  }
}

/**
 * Changes every key on the target. A key counts as whole if the comparison reports it in both
 * directions.
 */
async function compare(): Promise<Outcome> {
  await send(
    to,
    rows.map(({ key, change }) => argsOf(key, change)),
  );
  const runs = await Promise.all([
    run(lab, "import", urlOf(source), "-p", target.port, "--compare"),
    run(lab, "import", urlOf(target), "-p", source.port, "--compare"),
  ]);
  expect(runs.map(({ code }) => code)).toEqual([1, 1]);
  const found = rows.filter(({ key }) =>
    runs.every(({ output }) => output.includes(`differs: "${key}"`)),
  );
  return { keys: Object.fromEntries(found.map(({ key }) => [key, original[key]!])) };
}

/** Converts one page of the HTTP key view to the rows of `readKey`. */
function rowsOfView(type: string, value: never): unknown[] {
  if (type === "hash") return Object.entries(value);
  return (value as Record<string, never>[]).map((each) => {
    if (type === "zset") return [each["member"], String(each["score"])];
    if (type === "stream") return [each["id"], Object.entries(each["fields"]!)].flat(2);
    return type === "set" ? [each] : each;
  });
}

async function view(key: string): Promise<KeyState> {
  const url = `http://127.0.0.1:${source.port + HTTP_PORT_DISTANCE}/v1/keys/`;
  const elements: unknown[] = [];
  for (let cursor = "0"; ;) {
    const address = `${url}${encodeURIComponent(key)}?cursor=${cursor}`;
    const response = await fetch(address, { headers: { accept: "application/json" } });
    const page = (await response.json()) as Record<string, never>;
    const [type, value] = [String(page["type"]), page["value"]!];
    const offMs = Date.now() + page["ttl"]! * 1000 - Number(original[key]!.expiry);
    const expiry = Math.abs(offMs) < 60_000 ? original[key]!.expiry! : `off by ${offMs} ms`;
    if (type === "string" || type === "ReJSON-RL") {
      const { base64 } = value as { base64?: string };
      const text = base64 === undefined ? value : Buffer.from(base64, "base64").toString("latin1");
      return { expiry, value: summaryOf(text) };
    }
    elements.push(...rowsOfView(type, value));
    cursor = page["cursor"]!;
    if (cursor !== null) continue;
    const isUnordered = type === "hash" || type === "set";
    return { expiry, value: summaryOf(isUnordered ? sorted(elements as string[][]) : elements) };
  }
}

/**
 * Redis cannot replicate while the source has certain keys. Each kind is deleted after Redis has
 * logged it.
 */
async function replicate(): Promise<Outcome> {
  const remove = (pattern: RegExp): Promise<unknown> =>
    send(from, [["DEL", ...rows.map(({ key }) => key).filter((key) => pattern.test(key))]]);
  const primary = ["--replicaof", "127.0.0.1", String(source.port)];
  const place = ["--port", "0", "--unixsocket", "socket", "--dir", lab.freshDirectory("redis")];
  const failing = lab.start(redisCommand!, [...place, ...primary]);
  await failing.waitFor(/set members with a TTL/);
  await remove(/expiring members/);
  await failing.waitFor(/ReJSON-RL/);
  await failing.kill();
  await remove(/json/);
  const redis = await RedisServer.start(lab, primary, redisCommand!);
  const connection = await redis.connect();
  await expect
    .poll(() => connection.send("INFO", "replication"))
    .toContain("master_link_status:up");
  const { output } = await run(lab, "import", urlOf(redis), "-p", source.port, "--compare");
  return { keys: await readAll(connection), output: failing.output + output };
}

/**
 * The paths in the order in which they run. Some reuse the server that the previous path filled.
 */
const PATHS: Record<DataPath, () => Promise<Outcome>> = {
  async "backup and restore"() {
    const { server, output } = await restore();
    const keys = await server.with(readAll);
    await server.stop();
    return { keys, output };
  },
  async "conversion to the disk engine"() {
    restored = (await restore("--keep-locks")).server;
    return convert("disk");
  },
  "conversion to the memory engine": () => convert("memory"),
  async "restore with moved expiries"() {
    const { server, output } = await restore("--expiries", "moved");
    const connection = await server.connect();
    const laterMs = Number((await connection.call("PEXPIRETIME", rows[0]!.key)).text) - FUTURE_MS;
    expect(laterMs).toBeGreaterThan(0);
    const keys = await readAll(connection, laterMs);
    await Promise.all([server.stop(), restored.stop()]);
    return { keys, output };
  },
  "restore by prefix": () =>
    intoTarget(() => runOk(lab, "restore", backup, "--prefix", "k:", "-y", "-p", target.port)),
  "export and import of the file": () =>
    intoTarget(async () => {
      const file = join(lab.freshDirectory("export"), "dump.rdb");
      const output = await runOk(lab, "export", file, "--from", backup, "--accept-omissions");
      return output + (await runOk(lab, "import", file, "-p", target.port));
    }),
  "import from Kvorum": () =>
    intoTarget(() => runOk(lab, "import", urlOf(source), "-p", target.port)),
  comparison: compare,
  "DUMP and RESTORE": () =>
    intoTarget(async () => {
      for (const { key } of rows) {
        const payload = Buffer.from((await from.call("DUMP", key)).text, "latin1");
        await send(to, [["RESTORE", key, original[key]!.expiry!, payload, "ABSTTL"]]);
      }
    }),
  async "COPY and RENAME"() {
    for (const { key } of rows) {
      await send(to, [
        ["COPY", key, "copy"],
        ["DEL", key],
        ["RENAME", "copy", key],
      ]);
    }
    return { keys: await readAll(to) };
  },
  "initial snapshot of the change feed": () => intoTarget(() => applyFeed("COPY")),
  "change feed": () => intoTarget(() => applyFeed("FROM", "0")),
  async "slot migration"() {
    await ensureShards(target.port, 2);
    expect(await to.send("KV.SHARD", "LIST")).toMatch(/"id" :2 .*"8192-16383"/);
    return { keys: await readAll(to) };
  },
  async "HTTP key view"() {
    const keys: Outcome["keys"] = {};
    for (const { key } of rows) keys[key] = await view(key);
    return { keys };
  },
  "Redis replica": replicate,
};

const paths = (Object.keys(PATHS) as DataPath[]).filter(
  (path) => path !== "Redis replica" || redisCommand !== null,
);

test.each(paths)("%s: every state arrives intact or is reported", async (path) => {
  const { keys, output = "" } = await PATHS[path]();
  const expected: Outcome["keys"] = {};
  const reports: string[] = [];
  for (const { key, cells } of rows) {
    const cell = cells[path];
    const gone = cell === "whole" ? [] : "hides" in cell ? cell.hides : cell.loses;
    const kept = (state: KeyState = {}): KeyState =>
      Object.fromEntries(Object.entries(state).filter(([name]) => !gone.includes(name as Aspect)));
    expected[key] = gone === "all" ? {} : kept(original[key]);
    if (gone !== "all") keys[key] = kept(keys[key]);
    if (cell !== "whole" && "says" in cell) reports.push(cell.says.replace("KEY", key));
  }
  expect(keys).toEqual(expected);
  for (const text of reports) expect(output).toContain(text);
});
