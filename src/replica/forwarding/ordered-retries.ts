// Answers a retried write before it leaves its shard, if only that shard knows that the write has
// run or has been overtaken. See docs/internals/retried-writes.md.
import {
  hasOrigin,
  isOrderedRetry,
  type OperationBuffer,
  operationLength,
  type OperationOrigin,
  readOrigin,
} from "../../commands/internal/operation.ts";
import { entrySupports } from "../../base/features.ts";
import type { ShardState } from "../apply/applier.ts";
import { OVERTAKEN_ERROR, REPLY_DISCARDED } from "../apply/session-table.ts";
import { Batch } from "../operations/batch.ts";
import { uncertainFailure } from "../outcome.ts";
import { failureFor } from "../read-failure.ts";

const OVERTAKEN_REPLY = Buffer.from(`-${OVERTAKEN_ERROR}\r\n`);
const SHARD_REMOVED = uncertainFailure("the reply was lost, and its shard has since been removed");

/** Answers the decided retries in a batch that a shard returns. Returns the other operations. */
export function answerRetries(batch: Batch, state: ShardState): Batch {
  const [decided, others] = divide(batch, (buffer, at) => replyTo(buffer, at, state) !== null);
  decided?.forEachStored((_kind, buffer, at, _length, target, sequence) => {
    target.rawReply(sequence, replyTo(buffer, at, state)!);
  });
  return others;
}

/** Returns null if the retry may continue in another shard. */
function replyTo(
  { bytes, view }: OperationBuffer,
  at: number,
  { sessions, context }: ShardState,
): Uint8Array | null {
  const origin: OperationOrigin = { session: 0, sequence: 0, acknowledged: 0, protocol: 2 };
  readOrigin(bytes, view, at, origin);
  const stored = sessions.peekReply(origin.session, origin.sequence);
  if (stored?.length === 0) {
    const operation = bytes.subarray(at, at + operationLength(view, at));
    return Buffer.from(`-${failureFor(REPLY_DISCARDED, operation).error}\r\n`);
  }
  if (stored !== null || !entrySupports(context.semantics, "orderedRetries")) return stored;
  return sessions.hasLaterReply(origin.session, origin.sequence) ? OVERTAKEN_REPLY : null;
}

/** Fails the retries that a removed shard can no longer check. Returns the other operations. */
export function failOrderedRetries(batch: Batch): Batch {
  const [retries, others] = divide(batch, () => true);
  retries?.forEach((_kind, { bytes }, at, length, target, sequence) => {
    target.failReply(sequence, failureFor(SHARD_REMOVED, bytes.subarray(at, at + length)));
  });
  return others;
}

/** Whether a batch has a retry that must not run after a later write of its session. */
export function hasOrderedRetry(batch: Batch): boolean {
  let count = 0;
  batch.forEachStored((_kind, { bytes }, at) => {
    if (isOrderedRetry(bytes, at)) count++;
  });
  return count > 0;
}

/** Separates the chosen ordered retries. It copies nothing if there are none, which is usual. */
function divide(
  batch: Batch,
  isChosen: (buffer: OperationBuffer, at: number) => boolean,
): [chosen: Batch | null, others: Batch] {
  if (!hasOrderedRetry(batch)) return [null, batch];
  const parts: [Batch, Batch] = [new Batch(), new Batch()];
  batch.partition(
    ...parts,
    (_target, _sequence, buffer, at) =>
      isOrderedRetry(buffer.bytes, at) && hasOrigin(buffer.bytes, at) && isChosen(buffer, at),
  );
  return parts;
}
