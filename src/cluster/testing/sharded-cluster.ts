// A simulated cluster of three nodes, each with a replica of every shard, for tests of cross-shard
// behavior.
import { viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { SLOT_COUNT, slotOf } from "../../base/slot.ts";
import type { Replica } from "../../replica/replica.ts";
import type { KvorumNode } from "../node.ts";
import { type ShardPlan, reshardedPlan } from "../rebalance/shard-plan.ts";
import { internalsOf } from "../../replica/testing/internals.ts";
import { SimCluster } from "./sim-cluster.ts";

/** The machine numbers of the three nodes. */
export const MACHINES: readonly number[] = [1, 2, 3];

export class ShardedCluster extends SimCluster {
  /** @param count The number of shards, which get equal numbers of slots. */
  static async of(seed: number, count = 3): Promise<ShardedCluster> {
    const cluster = new ShardedCluster(seed);
    await cluster.form(3, 3);
    for (const number of MACHINES) cluster.nodeOf(number).policy.mayMigrate = true;
    await cluster.changePlan((plan) => reshardedPlan(plan, count, MACHINES));
    const shards = Array.from({ length: count }, (_, at) => at + 1);
    const hasShare = (number: number, shard: number): boolean =>
      Math.abs(cluster.slotsAt(number, shard) - SLOT_COUNT / count) < 2;
    await cluster.until("all shards have their slots", () =>
      MACHINES.every((number) => shards.every((shard) => hasShare(number, shard))),
    );
    return cluster;
  }

  nodeOf(number: number): KvorumNode {
    return this.machine(number).node!.node;
  }

  replicaAt(number: number, shard: number): Replica {
    return this.nodeOf(number).shards.get(shard)!.replica;
  }

  /**
   * Returns how many slots a shard owns according to a machine's replica, or 0 if it has no
   * replica.
   */
  slotsAt(number: number, shard: number): number {
    return this.nodeOf(number).shards.get(shard)?.replica.keyspace.ownership.count ?? 0;
  }

  /** Returns the machine that is serving as a shard's leader, or 0 if there is none. */
  leaderOf(shard: number): number {
    const serves = (number: number): boolean =>
      this.machine(number).node?.node.shards.get(shard)?.replica.serving === true;
    return MACHINES.find(serves) ?? 0;
  }

  /** Transfers the leadership of a shard to machine `to`, and waits until it is serving. */
  async transferLeadership(shard: number, to: number): Promise<void> {
    const from = this.leaderOf(shard);
    if (from === to) return;
    const replica = this.replicaAt(from, shard);
    internalsOf(replica).raft.transferLeadership(this.nodeOf(to).identity.nodeId);
    this.nodeOf(from).scheduleIteration(replica);
    await this.until("another one leads", () => this.leaderOf(shard) === to);
  }

  async changePlan(update: (plan: ShardPlan) => ShardPlan): Promise<void> {
    const rejection = await this.world.settle(this.nodeOf(this.leader()).sharding.change(update));
    invariant(rejection === null, "the plan change is accepted");
  }

  /** Returns the first of the keys `k<from>`, `k<from + 1>` and so on that belongs to `shard`. */
  keyIn(shard: number, from = 0): string {
    const { map } = this.nodeOf(this.leader()).router;
    for (let count = from; ; count++) {
      const key = `k${count}`;
      if (map.ownerOf(slotOf(viewOf(Buffer.from(key)), 0, key.length)) === shard) return key;
    }
  }
}
