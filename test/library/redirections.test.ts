// Tests the library in a sharded cluster whose nodes reply to other clients with MOVED.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { RetryPolicy } from "../../src/client/link.ts";
import { connect, type Database } from "../../src/index.ts";
import type { Word } from "../../src/resp/values.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { ensureShards } from "../support/sharded-mode.ts";
import { Lab } from "../support/lab.ts";

/** The slots of these keys are spread over the whole range. */
const NAMES = ["a", "b", "c", "d", "e", "f"];
const lab = new Lab();
let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab);
  await ensureShards(cluster.nodes[0]!.port, 3);
  await using db = await connectTo(0, "port");
  await db.command("ACL", "SETUSER", "restricted", "on", ">secret", "~*", "+@all", "-client");
});
afterAll(() => lab.close());

/** The cluster port redirects as the main port does with `--redirect always`. */
function connectTo(place: number, port: "port" | "clusterPort"): Promise<Database> {
  return connect(`kvorum://127.0.0.1:${cluster.nodes[place]![port]}`);
}

test("CLUSTER SLOTS does not make the node redirect later calls", async () => {
  for (const place of [0, 1]) {
    await using db = await connectTo(place, "port");
    await db.command("CLUSTER", "SLOTS");
    await db.batch([["cluster", "nodes"]]);
    await db.command("CONFIG", "RESETSTAT");
    expect(await db.batch(NAMES.map((name) => ["SET", name, 1]))).toEqual(NAMES.map(() => "OK"));
    expect((await db.batch([["INFO", "errorstats"]]))[0]).not.toContain("MOVED");
  }
});

test.each([0, 1])("batches follow MOVED from node %i and preserve per-key order", async (place) => {
  await using db = await connectTo(place, "clusterPort");
  // Under another name, the node does not recognize the library, and redirects it.
  await db.link.call(["CLIENT", "SETINFO", "LIB-NAME", "other"], RetryPolicy.ifNotRun, false);
  // A node redirects only the first read of a slot, so later rounds mix replies and redirections.
  for (const round of [1, 2, 3]) {
    const commands = NAMES.flatMap((name) => [
      ["SET", name, round],
      ["GET", name],
      ["INCR", name],
      ["PING"],
    ]);
    const replies = NAMES.flatMap(() => ["OK", `${round}`, round + 1, "PONG"]);
    expect(await db.batch(commands)).toEqual(replies);
  }
  const queues = NAMES.map((name) => db.queue(name));
  await Promise.all(queues.map((queue) => queue.pause()));
  for (const queue of queues) expect(await queue.stats()).toMatchObject({ isPaused: true });
});

test.each([0, 1])("blocking calls, locks and watches work on node %i", async (place) => {
  await using db = await connectTo(place, "clusterPort");
  for (const name of NAMES) {
    const list = db.list(`{${name}}list`);
    await list.push(name);
    expect(await list.take({ waitMs: 10_000 })).toBe(name);
    await (await db.lock(name)).release();
    await db.set(name, "before");
    const watch = db.watch(name);
    expect((await watch.next()).value).toBe("before");
    await db.transaction(async (tx) => tx.set(name, `${await tx.get(name)} and after`));
    expect((await watch.next()).value).toBe("before and after");
    await watch.return();
  }
});

describe.each(["default", "restricted"])("a batch of the %s user runs in order", (user) => {
  const ones = NAMES.map(() => 1);
  const twos = NAMES.map(() => 2);
  const writes = NAMES.map((name) => ["INCR", name]);
  const script =
    "local sum = 0 for _, key in ipairs(ARGV) do sum = sum + redis.call('GET', key) end";

  test.each<[string, Word[], unknown, number[]]>([
    ["DBSIZE", ["DBSIZE"], NAMES.length, twos],
    ["KEYS", ["KEYS", "later*"], [], twos],
    ["RANDOMKEY", ["RANDOMKEY"], expect.stringMatching(/^.$/), twos],
    ["SCAN", ["SCAN", 0, "MATCH", "later*", "COUNT", 1_000], [expect.any(String), []], twos],
    ["MGET", ["MGET", ...NAMES], NAMES.map(() => "1"), twos],
    ["a script with undeclared keys", ["EVAL", `${script} return sum`, 0, ...NAMES], 6, twos],
    ["FLUSHDB", ["FLUSHDB"], "OK", ones],
    ["SWAPDB", ["SWAPDB", 0, 1], "OK", ones],
    ["CLUSTER SLOTS", ["CLUSTER", "SLOTS"], expect.any(Array), twos],
    ["a blocking command", ["BLPOP", "empty", 0.01], null, twos],
  ])("around %s", async (_title, command, reply, counts) => {
    const port = cluster.nodes[0]!.clusterPort;
    await using db = await connect(`kvorum://${user}:secret@127.0.0.1:${port}`);
    await db.command("FLUSHALL");
    const later = NAMES.map((name) => ["INCR", `later{${name}}`]);
    const replies = await db.batch([...writes, command, ...writes, ...later]);
    expect(replies).toEqual([...ones, reply, ...counts, ...ones]);
  });
});
