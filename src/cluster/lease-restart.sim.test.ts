// Tests that two nodes never serve at the same time if a voter restarts during a leader lease that
// depends on it. A real process takes longer to start than a lease lasts, so only a simulation can
// test this.
import { describe, expect, test } from "vitest";
import type { Replica } from "../replica/replica.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];
const ROUNDS = 3;
/** Longer than the longest election timeout, so that the partitioned node is requesting votes. */
const CUT_OFF_MS = 1_100;
const WATCH_MS = 1_500;
const STEP_MS = 5;

/** Returns the machines whose system shard replica satisfies the predicate. */
function machines(cluster: SimCluster, predicate: (replica: Replica) => boolean): number[] {
  return [1, 2, 3].filter((number) => {
    const { node } = cluster.machine(number);
    return node !== null && predicate(node.node.system.replica);
  });
}

describe("a voter that restarts during a leader lease", () => {
  test.each(SEEDS)("does not help to elect a second serving leader, seed %i", async (seed) => {
    const cluster = new SimCluster(seed);
    await cluster.form(3, 3);
    const { world } = cluster;
    let checkedSteps = 0;
    for (let round = 0; round < ROUNDS; round++) {
      const leader = await cluster.untilLeader();
      const [voter, other] = [1, 2, 3].filter((number) => number !== leader);
      // The lease depends only on `voter`, whose vote the partitioned node is requesting.
      world.fabric.cut(`n${leader}`, `n${other}`);
      await world.advance(CUT_OFF_MS + (world.random.uint32() % 1_000));
      expect(machines(cluster, (replica) => replica.readable())).toEqual([leader]);
      world.fabric.cut(`n${leader}`, `n${voter}`);
      cluster.kill(voter!);
      cluster.boot(voter!);
      for (let ms = 0; ms < WATCH_MS; ms += STEP_MS) {
        await world.advance(STEP_MS);
        // While the old leader serves reads, no other node may acknowledge writes.
        if (cluster.machine(leader).node?.node.system.replica.readable() !== true) continue;
        expect(machines(cluster, (replica) => replica.serving)).toEqual([leader]);
        checkedSteps++;
      }
      world.fabric.healAll();
      await cluster.untilConverged();
    }
    expect(checkedSteps).toBeGreaterThanOrEqual(ROUNDS);
  });
});
