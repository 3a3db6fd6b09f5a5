// Rejects the writes of a batch for which the write-ahead logs (WAL) have no disk space.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { CommandId } from "../../commands/ids.ts";
import {
  decodeOperation,
  type OperationBuffer,
  operationCommandId,
  operationLength,
} from "../../commands/internal/operation.ts";
import { isSlotStep } from "../../commands/internal/proposal-checks.ts";
import { Args } from "../../resp/args.ts";
import { mayWrite } from "../read-failure.ts";
import type { Batch } from "./batch.ts";
import { isFlush } from "./flush-operations.ts";
import type { OperationQueue } from "./operation-queue.ts";

/** Writes up to this size in one entry may use the reserve of the WAL, as a flush must. */
export const UNCHECKED_ENTRY_BYTES: number = 8 * 1024;

export const NO_SPACE_ERROR =
  "MISCONF the write-ahead log disk has too little space for this command: free up disk space";

/** The disk space for new entries. */
export interface EntrySpace {
  /** Returns the bytes that a quorum of these voters can still store. */
  bytesFor(voters: readonly number[]): number;
  /** The bytes that this node can still store. */
  readonly ownBytes: number;
  /**
   * Returns how much more of the reserve a shard's small writes may use.
   *
   * @param usedBytes What they have used since an entry last fitted.
   */
  overdraftLeftBytes(voters: readonly number[], usedBytes: number): number;
  onProposed(bytes: number): void;
  onRejected(): void;
}

/**
 * These operations are the way out of a full disk, or end work that has already taken effect
 * elsewhere. Whatever a client or a timer can repeat without limit must not be listed here.
 */
const NEVER_REJECTED: ReadonlySet<number> = new Set([
  CommandId.expireSlots,
  CommandId.endShard,
  CommandId.abandonShards,
]);

/**
 * These internal writes are proposed again, so they can wait for space outside of the reserve, also
 * on the leader.
 */
const POSTPONED: ReadonlySet<number> = new Set([
  CommandId.expireKeys,
  CommandId.evictKeys,
  CommandId.releaseEntries,
  CommandId.endSessions,
  CommandId.lockSlots,
  CommandId.importSlots,
]);

/** These steps begin or decide a cross-shard transaction, which can still fail without effect. */
const UNDECIDED_STEPS: ReadonlySet<number> = new Set([
  CommandId.prepareTxn,
  CommandId.lockTxn,
  CommandId.commitParts,
]);

/** Whether a `commitTxn` step runs a flush, or only fetches the stored reply of its request. */
export function commitsNoData(args: Args): boolean {
  const last = args.count - 1;
  if (args.length(last) === 0) return true;
  const id = operationCommandId(args.view, args.offset(last));
  return id === CommandId.flushall || id === CommandId.flushdb;
}

/** Whether the names of expired keys may go into the reserve. Only an injected bug lets them. */
export function expiryUsesReserve(): boolean {
  return injectedBugs.expiryUsesLogReserve;
}

/** How much of the WAL's reserve an operation may use: any, the overdraft, or none. */
function claimOf({ bytes, view }: OperationBuffer, at: number): "any" | "overdraft" | "none" {
  const id = operationCommandId(view, at);
  if (id === CommandId.expireKeys && expiryUsesReserve()) return "any";
  if (POSTPONED.has(id)) return "none";
  if (isFlush(bytes.subarray(at, at + operationLength(view, at)))) return "any";
  if (UNDECIDED_STEPS.has(id)) return "overdraft";
  if (id === CommandId.commitTxn || id === CommandId.cleanUpTxns) {
    const args = new Args();
    decodeOperation(bytes, view, at, args);
    if (id === CommandId.commitTxn) return commitsNoData(args) ? "any" : "overdraft";
    // An empty cleanup confirms the leader for a quorum read.
    return args.length(1) === 0 ? "none" : "any";
  }
  if (NEVER_REJECTED.has(id) || isSlotStep(id)) return "any";
  return mayWrite(bytes, at) ? "overdraft" : "none";
}

/**
 * Removes the writes beyond `bytesMax` from the open batch, and the background work beyond
 * `ownBytes`. Returns null if there is nothing to remove.
 */
export function takeExcess(
  operations: OperationQueue,
  bytesMax: number,
  ownBytes: number,
  overdraftBytes: number,
): Batch | null {
  const { open } = operations;
  const uncheckedBytes = Math.min(UNCHECKED_ENTRY_BYTES, overdraftBytes);
  let [bytes, optionalBytes] = [0, 0];
  const [excess, kept] = operations.partition(open, (_target, _sequence, buffer, at) => {
    if (buffer !== open.logged) return false;
    const length = operationLength(buffer.view, at);
    const claim = claimOf(buffer, at);
    if (claim !== "any") {
      const mayUseReserve = optionalBytes + length <= uncheckedBytes && claim === "overdraft";
      if (bytes + length > bytesMax && !mayUseReserve) return true;
      if (bytes + length > ownBytes && POSTPONED.has(operationCommandId(buffer.view, at)))
        return true;
      optionalBytes += length;
    }
    bytes += length;
    return false;
  });
  if (excess.count === 0) {
    operations.recycle(excess);
    operations.recycle(kept);
    return null;
  }
  operations.recycle(operations.takeOpen());
  if (kept.count > 0) operations.putFirst([kept]);
  else operations.recycle(kept);
  return excess;
}
