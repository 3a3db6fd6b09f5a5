// Tests that delayed stream entries become visible on time in a cluster, regardless of which node
// leads and which shard has their key.
/* oxlint-disable vitest/expect-expect -- `expectOnTime` asserts */
import { expect, onTestFinished, test } from "vitest";
import { viewOf } from "../base/bytes.ts";
import { changeLimits } from "../base/limits/limits.ts";
import { LATEST_SEMANTICS } from "../base/features.ts";
import { StreamCursor } from "../commands/streams/stream-cursor.ts";
import { argsOf } from "../resp/args-builder.ts";
import { reshardedPlan } from "./rebalance/shard-plan.ts";
import { ShardedCluster, MACHINES } from "./testing/sharded-cluster.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

/** Allows for one simulated commit, including disk and network latency. */
const LATE_MS_MAX = 20;

/** Returns the highest number of visible entries of a stream on any running machine. */
function lengthOf(cluster: SimCluster, name: string, machines = MACHINES): number {
  const key = Buffer.from(name);
  const stream = new StreamCursor();
  const shards = machines.flatMap((number) => [
    ...(cluster.machine(number).node?.node.shards.values() ?? []),
  ]);
  const lengths = shards.map(({ replica }) => {
    const context = replica.localContext(0);
    stream.open(context, argsOf([key]), 0, context.keyspace.peek(0, viewOf(key), 0, key.length));
    return stream.length;
  });
  return Math.max(...lengths);
}

/** Adds a delayed entry, and returns the time at which it is due. */
async function delay(cluster: SimCluster, key: string, ms: number, at = 1): Promise<number> {
  // These nodes have no server, which would set the semantics version from the feature level.
  for (const number of MACHINES) {
    const { node } = cluster.machine(number);
    if (node !== null) node.node.replicas.semantics = LATEST_SEMANTICS;
  }
  const reply = await cluster.run(at, "xadd", key, "DELAY", `${ms}`, "*", "f", "v");
  return Number(/(\d+)-\d+/.exec(reply)![1]);
}

async function expectOnTime(
  cluster: SimCluster,
  key: string,
  atMs: number,
  machines = MACHINES,
): Promise<void> {
  const before = lengthOf(cluster, key, machines);
  await cluster.until("the entry is visible", () => lengthOf(cluster, key, machines) > before);
  const running = machines.map((number) => cluster.machine(number).node).find(Boolean)!;
  const lateMs = running.node.environment.clock.wallMs() - atMs;
  expect(lateMs).toBeGreaterThanOrEqual(0);
  expect(lateMs).toBeLessThan(LATE_MS_MAX);
}

test("is on time after a failover, and after all nodes restart from snapshots", async () => {
  const cluster = new SimCluster(41);
  await cluster.form(3, 3);
  const times = [];
  for (const ms of [33, 6017, 20_003]) times.push(await delay(cluster, "s", ms, 2));
  await expectOnTime(cluster, "s", times[0]!);
  await cluster.untilConverged();
  for (const number of MACHINES) {
    await cluster.world.settle(cluster.machine(number).node!.node.system.maintenance.save());
  }
  cluster.kill(cluster.leader());
  await expectOnTime(cluster, "s", times[1]!);
  for (const number of MACHINES) if (cluster.machine(number).node !== null) cluster.kill(number);
  for (const number of MACHINES) cluster.boot(number);
  await cluster.untilLeader();
  await expectOnTime(cluster, "s", times[2]!);
  await cluster.untilConverged();
  expect(new Set(cluster.digests()).size).toBe(1);
});

test("is not early if a new leader's shard clock jumps to its upper bound", async () => {
  const cluster = await ShardedCluster.of(42, 1);
  await cluster.run(1, "set", "expires", "v", "EX", "100");
  const atMs = await delay(cluster, "s", 700);
  await cluster.transferLeadership(1, (cluster.leaderOf(1) % 3) + 1);
  await expectOnTime(cluster, "s", atMs);
});

test("is on time after a cross-shard rename and after a slot migration", async () => {
  const cluster = await ShardedCluster.of(43, 2);
  const [from, to] = [cluster.keyIn(1), cluster.keyIn(2)];
  const times = [await delay(cluster, from, 500), await delay(cluster, from, 15_000)];
  expect(await cluster.run(2, "rename", from, to)).toBe("+OK\r\n");
  await expectOnTime(cluster, to, times[0]!);
  await cluster.changePlan((plan) => reshardedPlan(plan, 1, MACHINES));
  await cluster.until("the slots are back", () => cluster.slotsAt(1, 1) === 16_384);
  await expectOnTime(cluster, to, times[1]!);
});

test("is on time in an idle single-member shard", async () => {
  const cluster = new ShardedCluster(44);
  await cluster.form(1, 1);
  cluster.nodeOf(1).policy.mayMigrate = true;
  await cluster.changePlan((plan) => reshardedPlan(plan, 2, [1]));
  await cluster.until("it is divided", () => cluster.slotsAt(1, 2) === 8192);
  const key = cluster.keyIn(2);
  await expectOnTime(cluster, key, await delay(cluster, key, 9001), [1]);
  await cluster.until("the shard is idle", () => cluster.nodeOf(1).shards.get(2)!.isIdle);
});

test("is on time after a restart with the disk engine", async () => {
  const cluster = new SimCluster(45);
  const node = { engine: "disk", cacheBytes: 0 } as const;
  await cluster.form(1, 1, node);
  await cluster.run(1, "xadd", "s", "*", "f", "v".repeat(5000));
  const atMs = await delay(cluster, "s", 9001);
  await cluster.world.settle(cluster.machine(1).node!.node.system.maintenance.save());
  cluster.kill(1);
  cluster.boot(1, { node });
  await cluster.untilLeader();
  await expectOnTime(cluster, "s", atMs, [1]);
});

test("releases a backlog that exceeds the limits in steps, without pausing", async () => {
  onTestFinished(() => changeLimits({}));
  changeLimits({ releasedBytesMax: 10 * 1024, releasedStreamsMax: 2 });
  const cluster = new SimCluster(46);
  await cluster.form(1, 1);
  const atMs = await delay(cluster, "s0", 3000);
  for (let count = 1; count < 100; count++) {
    await cluster.run(1, "xadd", `s${count < 50 ? 0 : count % 10}`, "AT", `${atMs}`, "*", "f", "v");
  }
  const seen = new Set<number>();
  await cluster.until("all are visible", () => {
    const lengths = Array.from({ length: 10 }, (_, at) => lengthOf(cluster, `s${at}`, [1]));
    return seen.add(lengths.reduce((sum, length) => sum + length)).has(100);
  });
  expect(seen.size).toBeGreaterThanOrEqual(10);
  expect(cluster.machine(1).node!.node.environment.clock.wallMs() - atMs).toBeLessThan(100);
});
