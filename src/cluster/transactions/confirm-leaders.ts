// Confirms the leaders of shards without relying on a clock, for `quorum` reads that are not logged
// themselves because they are long or span shards.
import { cleanUpArguments, cleanUpTxnsCommand } from "../../commands/internal/txn-steps.ts";
import { type Failure, waitFailure } from "../../replica/outcome.ts";
import type { LogPort } from "./log-port.ts";

/**
 * Commits an entry without effect in each shard. A deposed leader cannot do that, and a node never
 * returns to the leader of an earlier term. A read that this node sends afterward therefore sees
 * every write that was acknowledged before this call, even if a lease has outlived its term.
 *
 * @returns Null on success, or the failure of the read, which may be `SHARD_REMOVED`.
 */
export async function confirmLeaders(
  port: LogPort,
  shards: readonly number[],
): Promise<Failure | null> {
  // A cleanup never waits for a lock, and is accepted even if the disk is full.
  const outcomes = await Promise.all(
    shards.map((shard) => port.run(shard, cleanUpTxnsCommand, cleanUpArguments([]))),
  );
  const failure = outcomes.find((outcome) => outcome.outcome !== "done") ?? null;
  return failure?.outcome === "unknown" ? waitFailure("shard", false) : failure;
}
