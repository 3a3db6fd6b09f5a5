// Inspects and completes committed cross-shard transactions outside the Raft log, for restores and
// other copies of the data. See docs/internals/cross-shard-transactions.md.
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { Args } from "../../resp/args.ts";
import { NullReplyWriter } from "../../resp/reply-writer.ts";
import { isTxnLock } from "../../storage/ownership.ts";
import type { CommandContext } from "../command.ts";
import type { TxnId } from "./txn-format.ts";
import { isPart, partArguments, readPartHeader, runPartCommand } from "./txn-part.ts";
import type { CommittedTxn, PreparedTxn } from "./txn-records.ts";
import { changesFor, release } from "./txn-steps.ts";

/** A committed transaction that a shard has not finalized. */
export interface PendingTxn {
  readonly prepared: PreparedTxn;
  /** The shard's part or values, as in the transaction record. */
  readonly changes: Uint8Array;
}

/** Identifies a transaction or migration in all shards. */
export function txnName({ owner, number }: TxnId): string {
  return `${owner}/${number}`;
}

/** Returns the arguments of a step that runs a part, and advances the clock to the part's time. */
export function stepOfPart({ owner, number }: TxnId, part: Uint8Array): Args {
  const txn = { owner, number, below: 0 };
  return partArguments(txn, readPartHeader(partArguments(txn, 0, part)).timeMs, part);
}

/**
 * Selects the locks of a shard for which the coordinator has changes.
 *
 * @param recordsOf Returns the transaction records of a coordinator, at the same consistent cut.
 */
export function pendingTxns(
  shard: number,
  locks: readonly PreparedTxn[],
  recordsOf: (coordinator: number) => readonly CommittedTxn[] | undefined,
): PendingTxn[] {
  return locks.flatMap((prepared) => {
    const record = recordsOf(prepared.coordinatorShard)?.find(
      ({ owner, number }) => owner === prepared.owner && number === prepared.number,
    );
    const changes = record?.outcomes.find((outcome) => outcome.shard === shard)?.changes;
    if (changes === undefined || !isTxnLock(prepared.lock)) return [];
    const isSameLock = isPart(changes)
      ? readPartHeader(stepOfPart(prepared, changes)).lockNumber === prepared.lockNumber
      : changesFor(prepared, changes) !== null;
    return isSameLock ? [{ prepared, changes }] : [];
  });
}

/** Unlocks the slots of a transaction and applies its changes, as part of the current write. */
export function completeTxn(context: CommandContext, { prepared, changes }: PendingTxn): void {
  if (injectedBugs.restoreDropsPendingTxn) release(context, prepared, new Uint8Array(0));
  else if (isPart(changes))
    runPartCommand.apply(context, stepOfPart(prepared, changes), new NullReplyWriter());
  else release(context, prepared, changesFor(prepared, changes)!);
}
