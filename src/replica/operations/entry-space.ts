// Rejects the writes of a batch for which the write-ahead logs (WAL) have no disk space.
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
import type { OperationQueue } from "./operation-queue.ts";

/** Writes up to this size in one entry may use the reserve of the WAL, as a flush must. */
export const UNCHECKED_ENTRY_BYTES: number = 8 * 1024;

export const NO_SPACE_ERROR =
  "MISCONF the write-ahead log disk has too little space for this command: free up disk space";

/** The disk space for new entries. */
export interface EntrySpace {
  /** Returns the bytes that a quorum of these voters can still store. */
  bytesFor(voters: readonly number[]): number;
  /** How much of the reserve a shard's small writes may use until an entry fits again. */
  readonly overdraftBytesMax: number;
  onProposed(bytes: number): void;
  onRejected(): void;
}

/** These operations free space, or continue work that has already taken effect elsewhere. */
const NEVER_REJECTED: ReadonlySet<number> = new Set([
  CommandId.flushall,
  CommandId.flushdb,
  CommandId.expireKeys,
  CommandId.evictKeys,
  CommandId.releaseEntries,
  CommandId.endSessions,
  CommandId.endShard,
  CommandId.abandonShards,
]);

/** Whether a `commitTxn` step runs a flush, or only fetches the stored reply of its request. */
export function commitsNoData(args: Args): boolean {
  const last = args.count - 1;
  if (args.length(last) === 0) return true;
  const id = operationCommandId(args.view, args.offset(last));
  return id === CommandId.flushall || id === CommandId.flushdb;
}

function kindOf({ bytes, view }: OperationBuffer, at: number): "required" | "write" | "read" {
  const id = operationCommandId(view, at);
  if (id === CommandId.importSlots || id === CommandId.commitParts) return "write";
  if (id === CommandId.commitTxn || id === CommandId.cleanUpTxns) {
    const args = new Args();
    decodeOperation(bytes, view, at, args);
    if (id === CommandId.commitTxn) return commitsNoData(args) ? "required" : "write";
    // An empty cleanup confirms the leader for a quorum read.
    return args.length(1) === 0 ? "read" : "required";
  }
  if (NEVER_REJECTED.has(id) || isSlotStep(id)) return "required";
  return mayWrite(bytes, at) ? "write" : "read";
}

/** Removes the writes beyond `bytesMax` from the open batch. Returns null if there are none. */
export function takeExcess(
  operations: OperationQueue,
  bytesMax: number,
  overdraftBytes: number,
): Batch | null {
  const { open } = operations;
  const uncheckedBytes = Math.min(UNCHECKED_ENTRY_BYTES, overdraftBytes);
  let [bytes, optionalBytes] = [0, 0];
  const [excess, kept] = operations.partition(open, (_target, _sequence, buffer, at) => {
    if (buffer !== open.logged) return false;
    const length = operationLength(buffer.view, at);
    const kind = kindOf(buffer, at);
    if (kind !== "required") {
      // A full node admits no more writes, but logged reads could continue until they block it.
      const mayUseReserve = optionalBytes + length <= uncheckedBytes && kind === "write";
      if (bytes + length > bytesMax && !mayUseReserve) return true;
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
