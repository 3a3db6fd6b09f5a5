// Confirms the leaders of shards without relying on a clock, for `quorum` reads that are not logged
// themselves because they are long or span shards.
import { cleanUpArguments, cleanUpTxnsCommand } from "../../commands/internal/txn-steps.ts";
import { type Failure, waitFailure } from "../../replica/outcome.ts";
import type { LogPort } from "./log-port.ts";

/**
 * Has a quorum confirm the leader of each shard: by ReadIndex if it is this node, and otherwise by
 * committing an entry without effect. A node never returns to the leader of an earlier term. A read
 * that it sends afterward therefore sees every write that was acknowledged before this call, even
 * if a lease has outlived its term.
 *
 * @param needsEntry Whether to commit an entry in any case, so that the shard clocks advance.
 * @returns Null on success, or the failure of the read, which may be `SHARD_REMOVED`.
 */
export async function confirmLeaders(
  port: LogPort,
  shards: readonly number[],
  needsEntry = false,
): Promise<Failure | null> {
  const confirm = async (shard: number): Promise<Failure | null> => {
    if (!needsEntry && (await port.confirmOwnLeadership?.(shard)) === true) return null;
    // A cleanup never waits for a lock, and is accepted until the log has only its reserve.
    const outcome = await port.run(shard, cleanUpTxnsCommand, cleanUpArguments([]));
    return outcome.outcome === "done" ? null : outcome;
  };
  const failure = (await Promise.all(shards.map(confirm))).find((each) => each !== null) ?? null;
  return failure?.outcome === "unknown" ? waitFailure("shard", false) : failure;
}
