// Tests asymmetric partitions, in which open connections drop bytes in one direction: the leader
// cannot send, cannot receive, or can only receive from one follower and send to the other. A
// connected quorum must keep serving, no read may be stale, and the cluster must recover afterward.
import { performance } from "node:perf_hooks";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { timeLimit } from "../support/time-limit.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Workload } from "./workload.ts";
import { expectSameData } from "../support/same-data.ts";

/** The limit on the time until a write is acknowledged again, on a busy host. */
const SERVED_MS_MAX = 12_000;
/** The limit on the time until all nodes reconnect. A dead connection is detected after 10 s. */
const HEALED_MS_MAX = 20_000;
/** The number of writes that must succeed during the partition. */
const WRITES = 150;

/** Clients of a partitioned node fail over after this time. */
const REPLY_MS_MAX = 2_000;
/**
 * After this time, writes committed before the partition are acknowledged and the lease is over.
 */
const LAST_ACKS_MS = 600;
const SILENCE_MS = 1_500;

/**
 * The directions to drop, as sender and receiver. L is the leader, and A and B are the followers.
 */
const PARTITIONS = [
  { name: "from the leader to all", cuts: ["LA", "LB"] },
  { name: "from all to the leader", cuts: ["AL", "BL"] },
  { name: "from the leader to one, from the other to it", cuts: ["LA", "BL"] },
  { name: "both ways between the leader and one follower", cuts: ["LA", "AL"] },
] as const;

describe("dropped bytes between nodes", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join", hasProxies: true });
  });

  afterEach(() => {
    cluster.network.heal();
  });

  afterAll(async () => {
    await lab.close();
  });

  /** Drops bytes in these directions, and returns the leader's index. */
  async function cut(cuts: readonly string[]): Promise<number> {
    const leader = await cluster.leaseholder();
    const [a, b] = cluster.others(leader);
    const indexes: Record<string, number> = { L: leader, A: a!, B: b! };
    for (const [from, to] of cuts) cluster.network.drop(indexes[from!]!, indexes[to!]!);
    return leader;
  }

  function startLoad(prefix: string): Workload {
    const { ports } = cluster;
    const clients = { writers: 3, readers: 6, appenders: 3, counters: 3 };
    return new Workload({ ports, ...clients, replyMsMax: REPLY_MS_MAX, prefix: `${prefix}:` });
  }

  test.each(PARTITIONS)("$name", async ({ name, cuts }) => {
    const load = startLoad(name);
    await load.progress(100);
    const swallowed = cluster.network.droppedBytes;
    const cutMs = performance.now();
    const leader = await cut(cuts);
    const servedMs = (await load.nextAck()) - cutMs;
    await load.progress(WRITES);
    cluster.network.heal();
    const healMs = performance.now();
    await cluster.untilHealthy();
    const healedMs = performance.now() - healMs;
    await load.progress(50);
    const report = await load.stop(cluster.ports[leader]!);
    await expectSameData(cluster);
    expect(report.violations).toEqual([]);
    expect(servedMs, "ms until a write was acknowledged").toBeLessThan(timeLimit(SERVED_MS_MAX));
    expect(healedMs, "ms until all nodes are one").toBeLessThan(timeLimit(HEALED_MS_MAX));
    expect(cluster.network.droppedBytes).toBeGreaterThan(swallowed);
  });

  test("in a ring: no two nodes can communicate both ways, so no node serves", async () => {
    const load = startLoad("ring");
    await load.progress(100);
    const leader = await cut(["LA", "AB", "BL"]);
    await pause(timeLimit(LAST_ACKS_MS));
    const { acknowledged } = load;
    await pause(SILENCE_MS);
    expect(load.acknowledged, "writes without a majority").toBe(acknowledged);
    const info = await Promise.all([0, 1, 2].map((index) => cluster.info(index)));
    expect(info.map((each) => each?.get("lease_ms"))).toEqual(["0", "0", "0"]);
    cluster.network.heal();
    await load.progress(50);
    await cluster.untilHealthy();
    const report = await load.stop(cluster.ports[leader]!);
    await expectSameData(cluster);
    expect(report.violations).toEqual([]);
  });
});
