// Reads and builds the RESP replies of rules. A guessed reply can have an unexpected type or RESP
// version, so the readers accept any well-formed reply.
import { viewOf } from "../../../base/bytes.ts";
import type { RangeList } from "../../../commands/sorting/range-list.ts";
import { itemsOf, numberAt, stringAt } from "../../../resp/reply-parts.ts";
import { RespWriter } from "../../../resp/writer.ts";

const [MINUS, DOLLAR, COMMA, PLUS, STAR, COLON, LF] = Buffer.from("-$,+*:\n");
const AGGREGATES = Buffer.from("*~%");
const writer = new RespWriter(4096);

export const NOTHING: Uint8Array = new Uint8Array(0);

/** Whether a reply is an error. */
export function isError(reply: Uint8Array): boolean {
  return reply[0] === MINUS;
}

/** Returns the elements of an array or set, or the keys and values of a map. Others have none. */
export function elementsOf(reply: Uint8Array = NOTHING): Uint8Array[] {
  return reply.length > 0 && AGGREGATES.includes(reply[0]!) ? itemsOf(reply) : [];
}

/** Returns the content of a string or a double, or null for any other reply. */
export function contentOf(reply: Uint8Array = NOTHING): Uint8Array | null {
  if (reply[0] === COMMA || reply[0] === PLUS) return reply.subarray(1, -2);
  return reply[0] === DOLLAR && numberAt(reply) >= 0 ? stringAt(reply, 0).content : null;
}

/** Returns the contents of an array of strings. */
export function contentsOf(reply?: Uint8Array): Uint8Array[] {
  return elementsOf(reply).map((element) => contentOf(element) ?? NOTHING);
}

/**
 * Adds the strings and nulls of an array, up to its first status. An integer repeats the element
 * with that index.
 */
export function addRanges(ranges: RangeList, reply: Uint8Array): void {
  if (reply[0] !== STAR) return;
  const [view, first] = [viewOf(reply), ranges.count];
  for (let at = reply.indexOf(LF!) + 1; at < reply.length && reply[at] !== PLUS;) {
    const type = reply[at];
    const number = numberAt(reply, at);
    do at++;
    while (at < reply.length && reply[at - 1] !== LF);
    if (type === DOLLAR && number >= 0) {
      ranges.add(reply, view, at, number);
      at += number + 2;
    } else if (type === COLON && number >= 0 && first + number < ranges.count)
      ranges.add(reply, view, ranges.offsetAt(first + number), ranges.lengthAt(first + number));
    else ranges.addMissing();
  }
}

/** Encodes an integer. */
export function integerReply(value: number): Uint8Array {
  return Buffer.from(`:${value}\r\n`);
}

/** Encodes an error whose message has one line. */
export function errorReply(message: string): Uint8Array {
  return Buffer.from(`-${message}\r\n`);
}

/** Adds up integer replies. */
export function sumOf(replies: readonly Uint8Array[]): number {
  return replies.reduce((sum, reply) => sum + numberAt(reply), 0);
}

/** Joins a header and encoded elements. As on one shard, a reply that is too large is an error. */
export function joined(
  protocol: number,
  elements: readonly Uint8Array[],
  writeHeader: (reply: RespWriter) => void,
): Uint8Array {
  writer.reset(protocol);
  writeHeader(writer);
  for (const element of elements) writer.raw(element);
  return writer.take();
}
