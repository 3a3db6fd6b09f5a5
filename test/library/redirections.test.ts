// Tests the library in a sharded cluster whose nodes reply with MOVED instead of forwarding
// commands.
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect, type Database } from "../../src/index.ts";
import { ProcessCluster } from "../cluster/process-cluster.ts";
import { ensureShards } from "../support/sharded-mode.ts";
import { Lab } from "../support/lab.ts";

/** The slots of these keys are spread over the whole range. */
const NAMES = ["a", "b", "c", "d", "e", "f"];
const lab = new Lab();
let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab, 3);
  await ensureShards(cluster.nodes[0]!.port, 3);
});
afterAll(() => lab.close());

/** The cluster port always redirects, as the main port does with `--redirect always`. */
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
  for (const queue of queues) expect(await queue.figures()).toMatchObject({ isPaused: true });
});

test.each([0, 1])("blocking calls, locks and watches follow MOVED from node %i", async (place) => {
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

test.each([0, 1])("a batch that reads all keys follows MOVED from node %i", async (place) => {
  await using db = await connectTo(place, "clusterPort");
  const keys = NAMES.map((name) => `{${name}}listed${place}`);
  const writes = keys.map((key) => ["INCR", key]);
  const replies = await db.batch([...writes, ["KEYS", `*listed${place}`], ...writes]);
  expect(replies).toEqual([
    ...keys.map(() => 1),
    expect.arrayContaining(keys),
    ...keys.map(() => 2),
  ]);
});
