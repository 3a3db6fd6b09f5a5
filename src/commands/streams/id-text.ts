// Ids as clients write and read them: `1526919030474-55`.
import { viewOf } from "../../base/bytes.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { writeInteger } from "../integers.ts";
import { INVALID_ID } from "./stream-errors.ts";
import type { StreamId } from "./stream-id.ts";

const MINUS = 0x2d;
const PLUS = 0x2b;
const ZERO = 0x30;
const STAR = 0x2a;
const OPEN = 0x28;
const WORD = 0x1_0000_0000;
/** So many digits are a safe integer for sure. */
const SAFE_DIGITS_MAX = 15;
/** Upper words below this make safe integers. */
const SAFE_HIGH_END = 0x20_0000;
/** Longer texts are no ids. */
const TEXT_BYTES_MAX = 127;
/** Two numbers of twenty digits. */
const ID_TEXT_BYTES_MAX = 41;

/** What a text was. */
export const IdForm = {
  invalid: 0,
  /** An id, its sequence given or filled in. */
  whole: 1,
  /** `ms-*`: the sequence is to be found; it is 0 now. */
  anySequence: 2,
} as const;

/** How an id may be written. */
export interface IdSyntax {
  /** The sequence of an id without one: the least or the greatest. */
  readonly missingSequenceIsMax?: boolean;
  /** Whether `-` and `+` stand for the least and the greatest id. */
  readonly allowsEnds?: boolean;
  /** Whether `ms-*` is allowed. */
  readonly allowsAnySequence?: boolean;
}

const STRICT: IdSyntax = {};

/** One number of an id that is being read. */
let numberHigh = 0;
let numberLow = 0;

/** Reads an id from bytes, in every form that Redis takes; see {@link IdForm} for the result. */
export function parseId(
  bytes: Uint8Array,
  offset: number,
  length: number,
  syntax: IdSyntax,
  id: StreamId,
): number {
  if (length > TEXT_BYTES_MAX) return IdForm.invalid;
  // Texts end at a NUL, as in C.
  let end = offset;
  while (end < offset + length && bytes[end] !== 0) end++;
  if (end === offset + 1 && (bytes[offset] === MINUS || bytes[offset] === PLUS)) {
    if (syntax.allowsEnds !== true) return IdForm.invalid;
    if (bytes[offset] === MINUS) id.setMin();
    else id.setMax();
    return IdForm.whole;
  }
  let dash = offset;
  while (dash < end && bytes[dash] !== MINUS) dash++;
  if (!readNumber(bytes, offset, dash)) return IdForm.invalid;
  const [msHigh, msLow] = [numberHigh, numberLow];
  if (dash === end) {
    const word = syntax.missingSequenceIsMax === true ? 0xffff_ffff : 0;
    id.set(msHigh, msLow, word, word);
    return IdForm.whole;
  }
  if (syntax.allowsAnySequence === true && end === dash + 2 && bytes[dash + 1] === STAR) {
    id.set(msHigh, msLow, 0, 0);
    return IdForm.anySequence;
  }
  if (!readNumber(bytes, dash + 1, end)) return IdForm.invalid;
  id.set(msHigh, msLow, numberHigh, numberLow);
  return IdForm.whole;
}

/** Reads an id, by default not an end; replies with an error and says false for other text. */
export function idArgument(
  args: Args,
  index: number,
  id: StreamId,
  reply: Reply,
  syntax: IdSyntax = STRICT,
): boolean {
  const form = parseId(args.bytes, args.offset(index), args.length(index), syntax, id);
  if (form === IdForm.whole) return true;
  reply.error(INVALID_ID);
  return false;
}

/** Whether an argument is an id. */
export function isIdArgument(args: Args, index: number, id: StreamId): boolean {
  return parseId(args.bytes, args.offset(index), args.length(index), STRICT, id) !== IdForm.invalid;
}

const START: IdSyntax = { allowsEnds: true };
const END: IdSyntax = { allowsEnds: true, missingSequenceIsMax: true };
const OPEN_START: IdSyntax = {};
const OPEN_END: IdSyntax = { missingSequenceIsMax: true };

/**
 * Reads an end of a range, `(` in front leaving the id itself out; what is in `id` then belongs to
 * the range. Replies with an error and says false for another text.
 */
export function intervalArgument(
  args: Args,
  index: number,
  isStart: boolean,
  id: StreamId,
  reply: Reply,
): boolean {
  const { bytes } = args;
  const offset = args.offset(index);
  const length = args.length(index);
  if (length < 2 || bytes[offset] !== OPEN) {
    return idArgument(args, index, id, reply, isStart ? START : END);
  }
  const syntax = isStart ? OPEN_START : OPEN_END;
  if (parseId(bytes, offset + 1, length - 1, syntax, id) === IdForm.invalid) {
    reply.error(INVALID_ID);
    return false;
  }
  if (isStart ? id.increment() : id.decrement()) return true;
  reply.error(`ERR invalid ${isStart ? "start" : "end"} ID for the interval`);
  return false;
}

/** Reads an unsigned 64-bit number into `numberHigh` and `numberLow`; false when it is none. */
function readNumber(bytes: Uint8Array, offset: number, end: number): boolean {
  if (end - offset > SAFE_DIGITS_MAX) return readOddNumber(bytes, offset, end);
  let value = 0;
  for (let at = offset; at < end; at++) {
    const digit = bytes[at]! - ZERO;
    if (digit < 0 || digit > 9) return readOddNumber(bytes, offset, end);
    value = value * 10 + digit;
  }
  numberHigh = Math.floor(value / WORD);
  numberLow = value >>> 0;
  return end > offset;
}

const C_NUMBER = /^[\t-\r ]*([+-]?)(\d+)$/;
const STRICT_NEGATIVE = /^-[1-9]/;
const INT64_END = 2n ** 63n;

/**
 * Reads long numbers, and what C's `strtoull` takes besides: space in front, a sign.
 * Negative ones count from 2^64 down, but those that are plain 64-bit integers are refused.
 */
function readOddNumber(bytes: Uint8Array, offset: number, end: number): boolean {
  const text = Buffer.from(bytes.subarray(offset, end)).toString("latin1");
  const match = C_NUMBER.exec(text);
  if (match === null) return false;
  let value = BigInt(match[2]!);
  if (value !== BigInt.asUintN(64, value)) return false;
  if (match[1] === "-") {
    if (STRICT_NEGATIVE.test(text) && value <= INT64_END) return false;
    value = BigInt.asUintN(64, -value);
  }
  numberHigh = Number(value >> 32n);
  numberLow = Number(BigInt.asUintN(32, value));
  return true;
}

/** Where an id's text lies on its way into a reply; used within one call only. */
const text: Uint8Array = new Uint8Array(ID_TEXT_BYTES_MAX);
const textView: DataView = viewOf(text);

/** Replies with an id as a bulk string. */
export function replyId(id: StreamId, reply: Reply): void {
  reply.bulk(text, textView, 0, writeId(id));
}

/** An id as text. */
export function idText(id: StreamId): string {
  return Buffer.from(text.subarray(0, writeId(id))).toString("latin1");
}

/** Writes an id into `text`; returns its length. */
function writeId(id: StreamId): number {
  let at = writeNumber(0, id.msHigh, id.msLow);
  text[at++] = MINUS;
  return writeNumber(at, id.seqHigh, id.seqLow);
}

/** Writes a number into `text`; returns where the next byte goes. */
function writeNumber(start: number, high: number, low: number): number {
  if (high >= SAFE_HIGH_END) {
    const digits = ((BigInt(high) << 32n) + BigInt(low)).toString();
    for (let at = 0; at < digits.length; at++) text[start + at] = digits.charCodeAt(at);
    return start + digits.length;
  }
  return writeInteger(text, high * WORD + low, start);
}
