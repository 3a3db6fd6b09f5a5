// Kills and restarts a voter while the leader serves reads under a lease that depends on that
// voter. The voter must not help elect another leader before the lease expires, or two nodes would
// serve at the same time.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { defaultShards } from "../support/sharded-mode.ts";
import { Lab } from "../support/lab.ts";
import { timeLimit } from "../support/time-limit.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Workload } from "./workload.ts";
import { counts } from "../support/scale.ts";

const ROUNDS = counts.leaseRounds;
const ROUND_MS_MAX = 30_000;
/**
 * Longer than the longest election timeout, so that the partitioned follower starts an election.
 */
const PARTITION_MS = 1_100;
const REPLY_MS_MAX = 1_500;

describe("a voter that restarts during a leader lease", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab, { formation: "join", hasProxies: true });
  });

  afterAll(async () => {
    await lab.close();
  });

  function partition(one: number, other: number): void {
    cluster.network.drop(one, other);
    cluster.network.drop(other, one);
  }

  // With several shards, the voter leads some of them itself.
  test.skipIf(defaultShards > 1)("does not disrupt the leader", async () => {
    const leader = await cluster.leaseholder();
    const [voter] = cluster.others(leader);
    const ports = [cluster.nodes[leader]!.port];
    const load = new Workload({ ports, writers: 2, readers: 4, prefix: "calm:" });
    await load.progress(50);
    load.resetGaps();
    await cluster.kill(voter!);
    await cluster.restart(voter!);
    await cluster.untilHealthy();
    await load.progress(50);
    const gapMs = load.longestGapMs;
    const report = await load.stop(cluster.ports[leader]!);
    expect(report.violations).toEqual([]);
    expect({ refused: report.refused, uncertain: report.uncertain }).toEqual({
      refused: 0,
      uncertain: 0,
    });
    expect(await cluster.leaseholder()).toBe(leader);
    expect(gapMs, "ms without an acknowledged write").toBeLessThan(timeLimit(1_000));
  });

  const timeout = ROUNDS * ROUND_MS_MAX;
  test("does not elect a new leader while the isolated one serves reads", { timeout }, async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const leader = await cluster.leaseholder();
      const [voter, other] = cluster.others(leader);
      const portOf = (index: number): number => cluster.nodes[index]!.port;
      const load = new Workload({
        ports: [portOf(voter!), portOf(other!)],
        readPorts: [portOf(leader)],
        writers: 3,
        readers: 6,
        replyMsMax: REPLY_MS_MAX,
        paceMs: 0,
        prefix: `${round}:`,
      });
      await load.progress(50);
      // The lease now depends on a single voter, whose vote the other follower is requesting.
      partition(leader, other!);
      await pause(PARTITION_MS);
      await load.nextAck();
      const { reads } = load;
      partition(leader, voter!);
      await cluster.kill(voter!);
      await cluster.restart(voter!);
      await load.progress(50);
      cluster.network.heal();
      await cluster.untilHealthy();
      const report = await load.stop(cluster.ports[leader]!);
      expect(report.violations).toEqual([]);
      expect(report.reads, "reads at the isolated leader").toBeGreaterThan(reads);
    }
  });
});
