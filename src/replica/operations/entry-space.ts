// Rejects the writes of a batch for which the write-ahead logs (WAL) have no disk space.
import { CommandId } from "../../commands/ids.ts";
import { operationCommandId, operationLength } from "../../commands/internal/operation.ts";
import { isSlotStep } from "../../commands/internal/proposal-checks.ts";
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
  CommandId.follow,
]);

function mayReject(id: number): boolean {
  if (id === CommandId.importSlots || id === CommandId.commitParts) return true;
  return !NEVER_REJECTED.has(id) && !isSlotStep(id);
}

/** Removes the writes beyond `bytesMax` from the open batch. Returns null if there are none. */
export function takeExcess(operations: OperationQueue, bytesMax: number): Batch | null {
  const { open } = operations;
  let [bytes, optionalBytes] = [0, 0];
  const [excess, kept] = operations.partition(open, (_target, _sequence, buffer, at) => {
    if (buffer !== open.logged) return false;
    const length = operationLength(buffer.view, at);
    if (mayReject(operationCommandId(buffer.view, at))) {
      // A full node admits no more writes, but logged reads could continue until they block it.
      const mayUseReserve =
        optionalBytes + length <= UNCHECKED_ENTRY_BYTES && mayWrite(buffer.bytes, at);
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
