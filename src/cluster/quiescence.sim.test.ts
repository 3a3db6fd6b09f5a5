// Tests that quiescent shards send no Raft messages, keep their leases, and fail over as fast as
// shards with ordinary heartbeats.
import { afterEach, expect, test, vi } from "vitest";
import { changeLimits } from "../base/limits/limits.ts";
import { moreSeeds } from "../../test/support/scale.ts";
import { internalsOf } from "../replica/testing/internals.ts";
import { TICK_MS } from "./node-environment.ts";
import { MACHINES, ShardedCluster } from "./testing/sharded-cluster.ts";

const SHARDS = [2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12];
const PROBE_INTERVAL_MS = 4_000;
const SEEDS = [1, 2, ...moreSeeds(3, 4, 5, 6, 7, 8)];

afterEach(() => changeLimits({}));

/** Returns an idle cluster with a TTL in each shard, and a machine that leads some of them. */
async function idleCluster(seed: number, isOn = true) {
  changeLimits(isOn ? {} : { quiescenceIdleMs: Infinity });
  const cluster = await ShardedCluster.of(seed, SHARDS.length + 1);
  for (const shard of SHARDS) await cluster.run(1, "set", cluster.keyIn(shard), "1", "ex", "86400");
  await cluster.world.advance(3_000);
  await cluster.world.advance(3_000 + seed * 237);
  const leader = cluster.leaderOf(2);
  const led = SHARDS.filter((shard) => cluster.leaderOf(shard) === leader);
  const replica = cluster.replicaAt(leader, 2);
  expect(internalsOf(replica).raft.isQuiescent).toBe(isOn);
  return { cluster, leader, led, replica, others: MACHINES.filter((each) => each !== leader) };
}

type Idle = Awaited<ReturnType<typeof idleCluster>>;

test("a quiescent shard sends nothing, but keeps its lease and fresh followers", async () => {
  const { cluster, replica, others } = await idleCluster(1);
  const sends = MACHINES.map((number) => vi.spyOn(cluster.nodeOf(number).peers, "sendRaft"));
  expect(await cluster.world.runUntil(() => !replica.readable(), 5_000)).toBe(false);
  expect(sends.flatMap(({ mock }) => mock.calls).filter(([shard]) => shard === 2)).toEqual([]);
  const follower = cluster.nodeOf(others[0]!).shards.get(2)!;
  expect(follower.dataAgeMs).toBeLessThan(1_100);
  expect(internalsOf(follower.replica).leaseGuard.silentMs).toBeLessThan(110);
  expect(internalsOf(follower.replica).raft.neededIndex()).toBe(replica.lastIndex + 1);
});

test("a member that was down catches up with a quiescent shard", async () => {
  const { cluster, leader, replica, others } = await idleCluster(2);
  const key = cluster.keyIn(2);
  cluster.kill(others[0]!);
  await cluster.run(leader, "set", key, "2");
  await cluster.world.advance(4_000);
  expect(internalsOf(replica).raft.isQuiescent).toBe(true);
  cluster.boot(others[0]!);
  await cluster.world.advance(400);
  expect(cluster.replicaAt(others[0]!, 2).appliedIndex).toBe(replica.lastIndex);
});

test("an isolated quiescent leader loses its lease and steps down", async () => {
  const idle = await idleCluster(3);
  FAULTS["a partition"]!(idle);
  await idle.cluster.world.advance(400);
  expect(idle.replica.readable()).toBe(false);
  await idle.cluster.world.advance(650);
  expect(idle.replica.isLeader).toBe(false);
});

function cut({ cluster, leader, others }: Idle, ...ways: ("in" | "out")[]): void {
  for (const other of others) {
    if (ways.includes("in")) cluster.world.fabric.cutOneWay(`n${other}`, `n${leader}`);
    if (ways.includes("out")) cluster.world.fabric.cutOneWay(`n${leader}`, `n${other}`);
  }
}

const hostOf = ({ cluster, leader }: Idle) => cluster.world.host(`n${leader}`);

const FAULTS: Record<string, (idle: Idle) => void> = {
  "a kill": ({ cluster, leader }) => cluster.kill(leader),
  "a pause": (idle) => hostOf(idle).process!.pause(),
  "a partition": (idle) => cut(idle, "in", "out"),
  "an inbound cut": (idle) => cut(idle, "in"),
  "an outbound cut": (idle) => cut(idle, "out"),
  "a slow disk": (idle) => {
    hostOf(idle).storage.faults = { slowChance: 1, slowMs: { min: 400, max: 400 } };
  },
  "a hung disk": (idle) => {
    hostOf(idle).storage.faults = { hungUntilMs: idle.cluster.world.nowMs + 60_000 };
  },
  "a slow disk and a write": (idle) => withWrite(idle, "a slow disk"),
  "a hung disk and a write": (idle) => withWrite(idle, "a hung disk"),
};

function withWrite(idle: Idle, fault: string): void {
  FAULTS[fault]!(idle);
  void idle.cluster.client(idle.others[0]!).run("set", idle.cluster.keyIn(2), "2");
}

/** Returns the time until each shard of the faulty leader has another one. */
async function failoverTimes(fault: string, seed: number, isOn: boolean): Promise<number[]> {
  const idle = await idleCluster(seed, isOn);
  const { cluster, others, led } = idle;
  const startMs = cluster.world.nowMs;
  const times = new Map<number, number>();
  FAULTS[fault]!(idle);
  await cluster.world.runUntil(() => {
    for (const shard of led) {
      if (!times.has(shard) && others.some((other) => cluster.replicaAt(other, shard).serving))
        times.set(shard, cluster.world.nowMs - startMs);
    }
    return times.size === led.length;
  }, 20_000);
  return led.map((shard) => times.get(shard) ?? Infinity);
}

test.each(Object.keys(FAULTS))("failover after %s is no slower", async (fault) => {
  const meanMs = async (isOn: boolean): Promise<number> => {
    const times: number[] = [];
    for (const seed of SEEDS) times.push(...(await failoverTimes(fault, seed, isOn)));
    return times.reduce((sum, ms) => sum + ms) / times.length;
  };
  const beforeMs = await meanMs(false);
  expect(beforeMs).toBeLessThan(Infinity);
  // The last heartbeat before the fault has another phase. So does the probe, which is the only
  // use of the disk without clients.
  const marginMs = fault.endsWith("disk") ? PROBE_INTERVAL_MS : 2 * TICK_MS;
  expect(await meanMs(true)).toBeLessThanOrEqual(beforeMs + marginMs);
});
