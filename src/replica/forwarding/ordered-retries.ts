// Stops a retried write from leaving its shard if a later write of its session has run there,
// because its next shard would not know that. See docs/internals/retried-writes.md.
import {
  hasOrigin,
  isOrderedRetry,
  type OperationBuffer,
  type OperationOrigin,
  readOrigin,
} from "../../commands/internal/operation.ts";
import { Semantics } from "../../commands/semantics.ts";
import type { Applier } from "../apply/applier.ts";
import { OVERTAKEN_ERROR } from "../apply/session-table.ts";
import { Batch } from "../operations/batch.ts";
import { uncertainFailure } from "../outcome.ts";
import { failureFor } from "../read-failure.ts";

const OVERTAKEN_REPLY = Buffer.from(`-${OVERTAKEN_ERROR}\r\n`);
const SHARD_REMOVED = uncertainFailure("the reply was lost, and its shard has since been removed");

/** Refuses the overtaken retries in a batch that a shard returns. Returns the other operations. */
export function refuseOvertaken(batch: Batch, { sessions, context }: Applier): Batch {
  if (context.semantics < Semantics.txnMarkers) return batch;
  const origin: OperationOrigin = { session: 0, sequence: 0, acknowledged: 0, protocol: 2 };
  const [overtaken, others] = divide(batch, ({ bytes, view }, at) => {
    readOrigin(bytes, view, at, origin);
    const { session, sequence } = origin;
    return sessions.isNew(session, sequence) && sessions.hasLaterReply(session, sequence);
  });
  overtaken?.replyTargets.forEach((_kind, target, sequence) => {
    target.rawReply(sequence, OVERTAKEN_REPLY);
  });
  return others;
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
