// Builds a simulated cluster in which each node has replicas of only some shards.
import { viewOf } from "../../../../base/bytes.ts";
import { invariant } from "../../../../base/invariant.ts";
import { slotOf } from "../../../../base/slot.ts";
import { reshardedPlan } from "../../shard-plan.ts";
import { SimCluster } from "../../../testing/sim-cluster.ts";

/** The numbers of the simulated machines. */
export const MACHINES: readonly number[] = [1, 2, 3, 4];

/** Returns a cluster of four nodes and four shards, with `copies` as the replication factor. */
export async function partiallyReplicatedCluster(seed: number, copies = 1): Promise<SimCluster> {
  const cluster = new SimCluster(seed);
  await cluster.form(4, 3);
  for (const machine of MACHINES) {
    const { policy } = cluster.machine(machine).node!.node;
    policy.mayMigrate = true;
  }
  const { sharding } = cluster.machine(cluster.leader()).node!.node;
  const changed = sharding.change((plan) => ({ ...reshardedPlan(plan, 4, [1, 2, 3]), copies }));
  invariant((await cluster.world.settle(changed)) === null, "the placement plan is accepted");
  await cluster.until("all know where the slots are", () =>
    MACHINES.every((machine) => {
      const { router, shards } = cluster.machine(machine).node!.node;
      const shares = [1, 2, 3, 4].map((id) => router.map.table.filter((at) => at === id).length);
      return (
        shares.every((share) => share === 4096) && shards.size <= 1 + Math.ceil((3 * copies) / 4)
      );
    }),
  );
  return cluster;
}

/** Returns the hash slot of a key. */
export function slotOfKey(key: string): number {
  const bytes = Buffer.from(key);
  return slotOf(viewOf(bytes), 0, bytes.length);
}

/** Returns a key whose shard has no replica on `machine`. */
export function remoteKey(cluster: SimCluster, machine: number): string {
  const { router } = cluster.machine(machine).node!.node;
  return ["a", "b", "c", "d", "e", "f", "g"].find((key) => !router.hasReplica(slotOfKey(key)))!;
}
