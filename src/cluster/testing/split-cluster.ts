// A simulated cluster of three nodes with data in one shard, for tests that split this shard.
import { viewOf } from "../../base/bytes.ts";
import { slotOf } from "../../base/slot.ts";
import type { NodeOpenOptions } from "../node-environment.ts";
import { pendingSplitsOf, withSplit } from "../rebalance/shard-plan.ts";
import { MACHINES, ShardedCluster } from "./sharded-cluster.ts";

/** The number of keys. They are `k0`, `k1` and so on, and their values are {@link valueOf}. */
export const KEYS = 600;
export const valueOf = (number: number): string => `${number}:`.padEnd(300, "v");
export const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
/** The slots of shards 2 and 3. */
const THIRDS = [[[0, 5000]], [[5001, 11_000]]] as const;

/** Returns the first number, from `from` on, whose key a split gives to shard 2 or 3. */
export function keyNumberFor(shard: 2 | 3, from = 0): number {
  const [[first, last]] = THIRDS[shard - 2]!;
  for (let number = from; ; number++) {
    const key = Buffer.from(`k${number}`);
    const slot = slotOf(viewOf(key), 0, key.length);
    if (slot >= first && slot <= last) return number;
  }
}

export class SplitCluster extends ShardedCluster {
  options: Partial<NodeOpenOptions> = {};

  static async filled(seed: number, engine: "memory" | "disk"): Promise<SplitCluster> {
    const cluster = new SplitCluster(seed);
    const disk = { cacheBytes: 300_000, snapshotLogBytes: 64 * 1024 };
    cluster.options = { engine, ...(engine === "disk" && disk) };
    await cluster.form(3, 3, cluster.options);
    for (const number of MACHINES) cluster.nodeOf(number).policy.mayMigrate = true;
    const client = cluster.client(cluster.leader());
    const writes = Array.from({ length: KEYS }, (_, at) =>
      client.run("SET", `k${at}`, valueOf(at)),
    );
    await cluster.world.settle(Promise.all(writes));
    await cluster.untilConverged();
    return cluster;
  }

  async restart(number: number): Promise<void> {
    const machine = this.boot(number, { join: [1], node: this.options });
    await this.until("the node has started", () => machine.node !== null);
    this.nodeOf(number).policy.mayMigrate = true;
  }

  split(): Promise<void> {
    return this.changePlan((plan) => withSplit(plan, 1, THIRDS));
  }

  async untilSplit(machines: readonly number[] = MACHINES): Promise<void> {
    await this.until(
      "the split is complete",
      () =>
        machines.every((number) => {
          const { shardSet, splits, shards } = this.nodeOf(number);
          const isSaved = splits.areAllSaved && (shards.get(3)?.snapshots.index ?? 0) > 0;
          const hasSlots = this.slotsAt(number, 2) === 5001 && this.slotsAt(number, 3) === 6000;
          return hasSlots && isSaved && pendingSplitsOf(shardSet.plan).length === 0;
        }),
      60_000,
    );
  }

  get hasSentSnapshot(): boolean {
    return MACHINES.some((number) =>
      this.machine(number).lines.some(({ message }) => message === "snapshot sent"),
    );
  }
}
