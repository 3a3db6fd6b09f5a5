// Tests that a follower whose event loop stalls does not disrupt a healthy leader.
import { describe, expect, test } from "vitest";
import { Role } from "../raft/types.ts";
import type { Raft } from "../raft/raft-core.ts";
import type { SimProcess } from "../platform/simulated/sim-process.ts";
import { internalsOf } from "../replica/testing/internals.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];

/**
 * A cluster of three, in which one follower has just stopped receiving messages from the leader.
 */
class Scenario {
  readonly cluster: SimCluster;
  leader = 0;
  follower = 0;

  constructor(seed: number) {
    this.cluster = new SimCluster(seed);
  }

  async begin(): Promise<void> {
    const { cluster } = this;
    await cluster.form(3, 3);
    await cluster.untilConverged();
    await cluster.world.advance(2_000);
    this.leader = cluster.leader();
    this.follower = [1, 2, 3].find((number) => number !== this.leader)!;
    cluster.world.fabric.cutOneWay(`n${this.leader}`, `n${this.follower}`);
  }

  get raft(): Raft {
    return internalsOf(this.cluster.machine(this.follower).node!.node.system.replica).raft;
  }

  get process(): SimProcess {
    return this.cluster.world.host(`n${this.follower}`).process!;
  }
}

describe("a follower whose event loop has stalled", () => {
  test.each(SEEDS)("reads the leader's messages before it counts ticks, seed %i", async (seed) => {
    // The scenario runs twice. The first run measures when the election timeout expires.
    const first = new Scenario(seed);
    await first.begin();
    const beganMs = first.cluster.world.nowMs;
    await first.cluster.until("impatience", () => first.raft.role !== Role.follower);
    const timeoutMs = first.cluster.world.nowMs - beganMs;
    expect(timeoutMs).toBeGreaterThan(400);

    const scenario = new Scenario(seed);
    await scenario.begin();
    const { world } = scenario.cluster;
    await world.advance(timeoutMs - 1);
    scenario.process.pause();
    // The tick that would start an election is due now, before the leader's messages arrive.
    await world.advance(2);
    world.fabric.healAll();
    await world.advance(300);
    scenario.process.resume();
    const gaveUp = await world.runUntil(() => scenario.raft.role !== Role.follower, 400);
    expect([gaveUp, scenario.raft.leader]).toEqual([false, leaderId(scenario)]);
  });

  test.each(SEEDS)(
    "never causes an election, however long or often it stalls, seed %i",
    async (seed) => {
      const scenario = new Scenario(seed);
      await scenario.begin();
      const { world } = scenario.cluster;
      world.fabric.healAll();
      await world.advance(500);
      const { term } = scenario.raft;
      for (const stallMs of [300, 600, 900, 1_500, 4_000, 700, 700, 700]) {
        scenario.process.pause();
        await world.advance(stallMs);
        scenario.process.resume();
        await world.advance(seed);
        expect(scenario.raft.role).toBe(Role.follower);
      }
      expect([scenario.raft.term, scenario.cluster.leader()]).toEqual([term, scenario.leader]);
    },
  );
});

function leaderId(scenario: Scenario): number {
  return scenario.cluster.machine(scenario.leader).node!.node.identity.nodeId;
}
