// The reply of an operation that runs a pipeline is an array with one reply for each command. From
// feature level 15, a status byte before it tells the session table to keep every short one.
import { arrayOf, itemsOf, numberAt } from "../../resp/reply-parts.ts";
import { TxnStatus } from "./txn-format.ts";

/** The reply to a command is always stored for a retry if it has at most this size. */
export const SHORT_REPLY_BYTES_MAX = 256;
/** A script's reply is wrapped in a bulk string. */
const ITEM_BYTES_MAX = SHORT_REPLY_BYTES_MAX + "$256\r\n\r\n".length;
/** No pipeline has more commands. All replicas must use the same value. */
const ITEMS_MAX = 1_024;
/** The most that the short replies of one pipeline can add up to. */
export const PIPELINE_REPLY_BYTES_MAX: number = ITEMS_MAX * ITEM_BYTES_MAX;

const STAR = 0x2a;
export const PIPELINE_MARK: Uint8Array = Uint8Array.of(TxnStatus.pipeline);
/** Replaces the reply of one command. It has the form of a RESP line. */
const LOST_ITEM = Uint8Array.of(TxnStatus.outcomeUnknown, 0x0d, 0x0a);
/** A stored reply without bytes means that the operation has run, but its reply is unknown. */
const LOST_REPLY = new Uint8Array(0);

/** Marks the reply of a pipeline, unless it is stored in any case. */
export function markPipeline(reply: Uint8Array): Uint8Array {
  const needsMark = reply.length > SHORT_REPLY_BYTES_MAX && reply[0] === STAR;
  return needsMark ? Buffer.concat([PIPELINE_MARK, reply]) : reply;
}

/** Removes the mark from a reply that may have one. */
export function unmarkPipeline(reply: Uint8Array): Uint8Array {
  return reply[0] === TxnStatus.pipeline ? reply.subarray(1) : reply;
}

/** Returns what is stored if a long reply does not fit: the short replies in it, if it has any. */
export function withoutLongReplies(reply: Uint8Array): Uint8Array {
  if (reply[0] !== TxnStatus.pipeline || numberAt(reply, 1) > ITEMS_MAX) return LOST_REPLY;
  const items = itemsOf(unmarkPipeline(reply));
  const kept = items.map((item) => (item.length > ITEM_BYTES_MAX ? LOST_ITEM : item));
  return Buffer.concat([PIPELINE_MARK, arrayOf(kept)]);
}

/** Whether an element of a pipeline's reply was too long to store. */
export function isLostItem(item: Uint8Array): boolean {
  return item[0] === TxnStatus.outcomeUnknown;
}
