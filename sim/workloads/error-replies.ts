// Decides which error replies a correct cluster may return. Any other error is a finding, because a
// checker would otherwise accept it as an operation that had no effect.
import { limitDefinitions, limits } from "../../src/base/limits/limits.ts";
import { REPLY_NOT_STORED } from "../../src/commands/internal/once.ts";
import { errorCodeOf } from "../../src/resp/error-replies.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";

/** The error for a retry with a token if the write was executed, but its reply was not stored. */
export const APPLIED_ERROR: string = Buffer.from(REPLY_NOT_STORED).toString("latin1").slice(1, -2);

/** The error of the limit on the replies that a leader queues for one node. */
export const QUEUED_REPLIES_ERROR: RegExp = /^ERR too many large replies are queued /;

/** The errors of the size limits. A workload with large commands or replies expects them. */
export const SIZE_LIMIT_ERRORS: readonly RegExp[] = [
  /^ERR the (command|transaction) is too large/,
  QUEUED_REPLIES_ERROR,
  /^TOO_LARGE /,
];

/** The codes with which any command may fail while the cluster is unavailable or out of space. */
const AVAILABILITY_CODES: ReadonlySet<string> = new Set([
  ...["BUSY", "CLUSTERDOWN", "LOADING", "MISCONF", "OOM", "TRYAGAIN", "UNCERTAIN"],
]);
const ABORTED_BECAUSE_OF = "EXECABORT Transaction discarded because of: ";
/** This error follows that of a queued command, which is checked by itself. */
const ABORTED_EARLIER = "EXECABORT Transaction discarded because of previous errors.";

/**
 * Returns the errors in a reply that are not about availability and match none of `expected`.
 * `APPLIED_ERROR` is accepted only for a command with a token, whatever is expected.
 */
export function unexpectedErrorsIn(
  reply: ReplyValue,
  expected: readonly RegExp[],
  hasToken = false,
): string[] {
  if ("items" in reply) return reply.items.flatMap((item) => unexpectedErrorsIn(item, expected));
  if (reply.kind !== "error") return [];
  const { text } = reply;
  if (text === ABORTED_EARLIER) return [];
  if (text === APPLIED_ERROR) return hasToken ? [] : [text];
  const cause = text.startsWith(ABORTED_BECAUSE_OF) ? text.slice(ABORTED_BECAUSE_OF.length) : text;
  if (AVAILABILITY_CODES.has(errorCodeOf(cause))) return [];
  // With a lowered chunk size, an ordinary reply counts as large.
  const hasSmallChunks =
    limits.replyChunkBytes <= limitDefinitions.replyChunkBytes.simulatedRange![1];
  if (hasSmallChunks && isReplyQueueFull(cause)) return [];
  return expected.some((pattern) => pattern.test(cause)) ? [] : [text];
}

/** The errors of a write, and of a resent logged read, that a full table of replies rejects. */
const REPLY_TABLE_FULL = /BUSY too many replies to forwarded|CLUSTERDOWN the reply to this read/;

/** Whether the run has lowered the limit on a shard's stored replies so far that they reach it. */
export function hasSmallReplyTable(): boolean {
  return limits.sessionTableBytesMax <= limitDefinitions.sessionTableBytesMax.simulatedRange![1];
}

/** Whether an error is due to that lowered limit. */
export function isReplyTableFull(error: string): boolean {
  return hasSmallReplyTable() && REPLY_TABLE_FULL.test(error);
}

/** Whether a read was rejected because the run has lowered the limit on queued large replies. */
export function isReplyQueueFull(error: string): boolean {
  const isLowered =
    limits.pendingReplyBytesMax <= limitDefinitions.pendingReplyBytesMax.simulatedRange![1];
  return isLowered && QUEUED_REPLIES_ERROR.test(error);
}
