// Takes shards out of the plan that shall go: then all nodes delete them. Nothing that a copy or a
// message says is enough for that, since both may be old. The logs themselves are asked.
import { failpoints } from "../../base/failpoints.ts";
import { endShardArguments, endShardCommand } from "../../commands/log/end-shard.ts";
import { type LogPort, numberOf } from "../transactions/log-port.ts";
import type { ShardPlan } from "./shard-plan.ts";
import { invariant } from "../../base/invariant.ts";

/**
 * Ends a shard, and waits for those that may have given it slots: until one of them has heard what
 * became of these, only the shard that ends can tell it.
 *
 * @returns What takes it out of the plan; null: it is too early for that.
 */
export async function endShard(
  logs: LogPort,
  id: number,
  { shards, lastId }: ShardPlan,
): Promise<((present: ShardPlan) => ShardPlan) | null> {
  invariant(
    shards.some((shard) => shard.id === id && shard.leaves === true),
    "only a shard that shall go is ended",
  );
  const agrees = async (shard: number): Promise<boolean> =>
    numberOf(await logs.run(shard, endShardCommand, endShardArguments(id))) === 1;
  if (!(await agrees(id))) return null;
  failpoints.reached?.("shard.empty");
  const others = shards.filter((shard) => shard.id !== id);
  if ((await Promise.all(others.map((shard) => agrees(shard.id)))).includes(false)) return null;
  return (present) => {
    // Shards that were born meanwhile have not been asked.
    if (present.lastId !== lastId) return present;
    return { ...present, shards: present.shards.filter((shard) => shard.id !== id) };
  };
}
