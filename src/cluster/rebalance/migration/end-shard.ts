// The last steps of removing an empty shard. See docs/internals/slot-migration.md.
import { failpoints } from "../../../base/failpoints.ts";
import { invariant } from "../../../base/invariant.ts";
import { endShardArguments, endShardCommand } from "../../../commands/internal/end-shard.ts";
import type { HybridClock } from "../../../replica/hybrid-clock.ts";
import { type LogPort, numberOf } from "../../transactions/log-port.ts";
import { type ShardPlan, withoutEndedShard } from "../shard-plan.ts";

/**
 * Ends a shard, so that it permanently accepts no slots, and confirms that no other shard still has
 * slots locked for it. Only the ending shard can report the outcome of such a migration to its
 * source, so it must stay until then. Local replicas and status updates can be stale, so each check
 * goes through the Raft log of the queried shard.
 *
 * @returns The change that removes the shard from the plan, or null if it is too early for that.
 */
export async function endShard(
  logs: LogPort,
  hlc: HybridClock,
  id: number,
  { shards, lastId }: ShardPlan,
): Promise<((present: ShardPlan) => ShardPlan) | null> {
  invariant(
    shards.some((shard) => shard.id === id && shard.leaves === true),
    "only a shard that is marked for removal is ended",
  );
  const confirms = async (shard: number): Promise<boolean> =>
    numberOf(await logs.run(shard, endShardCommand, endShardArguments(id))) === 1;
  if (!(await confirms(id))) return null;
  failpoints.reached?.("shard.empty");
  const others = shards.filter((shard) => shard.id !== id);
  if ((await Promise.all(others.map((shard) => confirms(shard.id)))).includes(false)) return null;
  return (present) => {
    // Shards that were created since the checks began have not confirmed.
    if (present.lastId !== lastId) return present;
    return withoutEndedShard(present, id, hlc.latestMs);
  };
}
