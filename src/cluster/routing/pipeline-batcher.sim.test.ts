// Tests which cross-shard pipelines of different connections are batched, and that they stay
// independent.
import { afterEach, expect, test } from "vitest";
import { type Failpoint, failpoints } from "../../base/failpoints.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import { bulk } from "../../resp/testing/encoding.ts";
import { ShardedCluster, MACHINES } from "../testing/sharded-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

type Lines = readonly (readonly string[])[];

const TXN_BYTES = 8_000;
const OK = "+OK\r\n";
const reached = new Map<Failpoint, number>();

afterEach(() => {
  failpoints.reached = null;
  changeLimits({});
});

/** Returns a cluster in which each machine leads the shard with its number. */
async function shardedCluster(): Promise<ShardedCluster> {
  const cluster = await ShardedCluster.of(5);
  for (const number of MACHINES) {
    await cluster.transferLeadership(number, number);
  }
  changeLimits({ txnPrepareBytesMax: TXN_BYTES });
  failpoints.reached = (name) => reached.set(name, (reached.get(name) ?? 0) + 1);
  return cluster;
}

/** Returns nine keys that cycle through the shards. Each `number` gives different keys. */
function keysOf(cluster: ShardedCluster, number: number): string[] {
  return Array.from({ length: 9 }, (_, at) =>
    cluster.keyIn((at % 3) + 1, number * 1000 + at * 100),
  );
}

/** Sends the pipelines concurrently, each on its own connection to the first machine. */
function send(cluster: ShardedCluster, ...pipelines: Lines[]): Promise<string[][]> {
  reached.clear();
  const sent = pipelines.map((lines) => {
    const client = cluster.client(1);
    return Promise.all(lines.map((line) => client.run(...line)));
  });
  return cluster.world.settle(Promise.all(sent));
}

const gets = (keys: readonly string[]): Lines => keys.map((key) => ["get", key]);

test("batches the pipelines of many connections, and gives each its own replies", async () => {
  const cluster = await shardedCluster();
  const all = Array.from({ length: 20 }, (_, number) => keysOf(cluster, number));
  const written = await send(cluster, ...all.map((keys) => keys.map((key) => ["set", key, key])));
  expect(new Set(written.flat())).toEqual(new Set([OK]));
  expect(reached.get("txn.committed")).toBeLessThanOrEqual(2);
  // Participants are finalized after the replies have been sent.
  const restMs = cluster.world.nowMs + 1_000;
  await cluster.until("all steps are over", () => cluster.world.nowMs > restMs);
  const read = await send(cluster, ...all.map(gets));
  expect(read).toEqual(all.map((keys) => keys.map(bulk)));
  // Each of the two remote leaders gets two requests.
  expect(reached.get("forward.received")).toBe(4);
  expect(reached.has("txn.prepared")).toBe(false);
});

test("retries a read whose key changes or expires before it is validated", async () => {
  const cluster = await shardedCluster();
  const keys = keysOf(cluster, 0);
  const [changing, other] = [keys[3]!, keysOf(cluster, 1)];
  await send(cluster, [["set", changing, "old"]]);
  cluster.world.fabric.delayMs = { min: 20, max: 20 };
  // The local leader reads immediately, and validates after the other leaders have replied.
  await send(cluster, [["set", changing, "brief", "px", "60"]]);
  const [expired, untouched] = await send(cluster, gets(keys), gets(other));
  expect([expired![3], reached.get("sessionQueue.pipeline.changed")]).toEqual(["$-1\r\n", 1]);
  expect(untouched).toHaveLength(9);
  await cluster.run(1, "set", changing, "old");
  const writing = cluster.client(1).run("set", changing, "new");
  const reading = send(cluster, gets(keys));
  expect([(await reading)[0]![3], await writing]).toEqual([bulk("new"), OK]);
});

test("blind writes do not transfer the old values, however large they are", async () => {
  const cluster = await shardedCluster();
  const keys = keysOf(cluster, 0);
  const large = "x".repeat(TXN_BYTES + 1);
  await cluster.run(2, "set", keys[1]!, large);
  const [replies] = await send(
    cluster,
    keys.map((key, at) => (at === 4 ? ["del", key] : ["set", key, "short", "ex", "100"])),
  );
  expect(replies).toEqual(keys.map((_, at) => (at === 4 ? ":0\r\n" : OK)));
  expect([reached.get("txn.prepared"), reached.has("sessionQueue.pipeline.split")]).toEqual([
    1,
    false,
  ]);
  expect(await cluster.run(1, "get", keys[1]!)).toBe(bulk("short"));
});

test("a write that reads the old value receives it", async () => {
  const cluster = await shardedCluster();
  const keys = keysOf(cluster, 0);
  await cluster.run(2, "set", keys[4]!, "old");
  const lines = keys.map((key, at) => ["set", key, "new"].concat(at === 4 ? ["get"] : []));
  expect((await send(cluster, lines))[0]![4]).toBe(bulk("old"));
});

test("one connection's oversized keys do not split up the pipelines of others", async () => {
  const cluster = await shardedCluster();
  const [heavy, light] = [keysOf(cluster, 0), keysOf(cluster, 1)];
  await cluster.run(2, "set", heavy[1]!, "x".repeat(TXN_BYTES + 1));
  const raises = [heavy, light].map((keys) => keys.map((key) => ["incr", key]));
  const [first, second] = await send(cluster, ...raises);
  expect(first!.map((reply) => reply[0]).join("")).toBe(":-:::::::");
  expect(new Set(second)).toEqual(new Set([":1\r\n"]));
  expect([
    reached.get("sessionQueue.pipeline.batched"),
    reached.get("sessionQueue.pipeline.split"),
  ]).toEqual([1, undefined]);
  const read = await send(cluster, gets(heavy), gets(light));
  expect(read[0]![1]!.length).toBeGreaterThan(TXN_BYTES);
  expect(new Set(read[1])).toEqual(new Set([bulk("1")]));
});

test.each([1, 2, 3])("a pipeline does not log a large value of shard %i", async (shard) => {
  const cluster = await shardedCluster();
  changeLimits({});
  const keys = keysOf(cluster, 0);
  const large = keys[shard + 2]!;
  await cluster.run(1, "hset", large, "large", "x".repeat(100_000));
  const logBytes = (): number =>
    [...cluster.nodeOf(3).shards.values()].reduce(
      (sum, { replica }) => sum + internalsOf(replica).raft.logBytes,
      0,
    );
  const client = cluster.client(1);
  const increment = async (expected: number): Promise<void> => {
    reached.clear();
    const replies = Promise.all(keys.map((key) => client.run("hincrby", key, "count", "1")));
    expect(await cluster.world.settle(replies)).toEqual(keys.map(() => `:${expected}\r\n`));
  };
  await cluster.world.advance(100);
  const before = logBytes();
  await increment(1);
  expect(reached.has("sessionQueue.pipeline.split")).toBe(false);
  expect(logBytes() - before).toBeLessThan(5_000);
});
