// Writes a reply that was stored as RESP bytes to a client, which may use another protocol version.
import { viewOf } from "../base/bytes.ts";
import type { ReplyWriter } from "./reply-writer.ts";
import { ReplyReader, type ReplyValue } from "./reply-reader.ts";
import { SharedBulk } from "./shared-bulk.ts";

/**
 * Writes a stored reply to `reply`, converting it if the protocol versions differ.
 *
 * @param protocol The protocol version of `bytes`. Types that RESP2 does not distinguish, such as
 *   maps and arrays or doubles and strings, are not restored.
 */
export function replayReply(bytes: Uint8Array, protocol: number, reply: ReplyWriter): void {
  if (protocol === reply.protocol) reply.raw(bytes);
  else convertReplies(bytes, reply);
}

/** Parses RESP bytes, and writes their replies element by element. */
export function convertReplies(bytes: Uint8Array, reply: ReplyWriter): void {
  const reader = new ReplyReader();
  reader.push(Buffer.from(bytes));
  for (let value = reader.next(); value !== null; value = reader.next()) writeReply(value, reply);
}

/** Writes a parsed reply, or an element of one. */
export function writeReply(value: ReplyValue, reply: ReplyWriter): void {
  if (value instanceof SharedBulk) reply.bulk(value.input, value.view, value.start, value.length);
  else if ("items" in value) {
    reply[value.kind](value.items.length / (value.kind === "map" ? 2 : 1));
    for (const item of value.items) writeReply(item, reply);
  } else if ("bytes" in value) reply.bulk(value.bytes, viewOf(value.bytes), 0, value.bytes.length);
  else if (value.kind === "nil") reply.nil();
  else if (value.kind === "boolean") reply.boolean(value.value);
  else if (value.kind === "integer") reply.integerText(value.text);
  else if (value.kind === "number") (reply.bigNumber ?? reply.bulkText).call(reply, value.text);
  else reply[value.kind](value.text);
}
