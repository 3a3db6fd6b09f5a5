// Parses and formats stream IDs in the text form that clients use, such as `1526919030474-55`.
import { viewOf } from "../../base/bytes.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { writeInteger } from "../integers.ts";
import { INVALID_ID } from "./stream-errors.ts";
import { type IdList, StreamId } from "./stream-id.ts";

const MINUS = 0x2d;
const PLUS = 0x2b;
const ZERO = 0x30;
const STAR = 0x2a;
const OPEN = 0x28;
const WORD = 0x1_0000_0000;
/** A number with at most this many digits is always a safe integer. */
const SAFE_DIGITS_MAX = 15;
/** A 64-bit number whose upper word is below this is a safe integer. */
const SAFE_HIGH_END = 0x20_0000;
/** A longer text is never a valid ID. */
const TEXT_BYTES_MAX = 127;
/** Two numbers of 20 digits, and a dash. */
const ID_TEXT_BYTES_MAX = 41;

/** The result of parsing an ID. */
export const IdForm = {
  invalid: 0,
  /** A complete ID, whose sequence number was given or defaulted. */
  whole: 1,
  /** `ms-*`. The sequence number is set to 0, and the caller must assign it. */
  anySequence: 2,
} as const;

/** The forms of an ID that a command accepts. */
export interface IdSyntax {
  /** Whether a missing sequence number defaults to the maximum instead of 0. */
  readonly missingSequenceIsMax?: boolean;
  /** Whether `-` and `+` are accepted as the minimum and the maximum ID. */
  readonly allowsEnds?: boolean;
  /** Whether `ms-*` is allowed. */
  readonly allowsAnySequence?: boolean;
}

const STRICT: IdSyntax = {};

/** The upper and lower word of the number that `readNumber` parsed last. */
let numberHigh = 0;
let numberLow = 0;

/** Parses an ID into `id`, in every form that Redis accepts. Returns an {@link IdForm}. */
export function parseId(
  bytes: Uint8Array,
  offset: number,
  length: number,
  syntax: IdSyntax,
  id: StreamId,
): number {
  if (length > TEXT_BYTES_MAX) return IdForm.invalid;
  // The text ends at a NUL byte, as in C.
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

/** Parses an ID argument into `id`. If it is invalid, replies with an error and returns false. */
export function idArgument(
  args: Args,
  index: number,
  id: StreamId,
  reply: ReplyWriter,
  syntax: IdSyntax = STRICT,
): boolean {
  const form = parseId(args.bytes, args.offset(index), args.length(index), syntax, id);
  if (form === IdForm.whole) return true;
  reply.error(INVALID_ID);
  return false;
}

const listedId = new StreamId();

/** Like {@link idArgument}, but sets `ids` to the arguments from `from` on. */
export function idArguments(args: Args, from: number, ids: IdList, reply: ReplyWriter): boolean {
  for (ids.clear(); from + ids.count < args.count; ids.push(listedId))
    if (!idArgument(args, from + ids.count, listedId, reply)) return false;
  return true;
}

/** Parses an ID argument into `id`, and returns whether it is valid. */
export function isIdArgument(args: Args, index: number, id: StreamId): boolean {
  return parseId(args.bytes, args.offset(index), args.length(index), STRICT, id) !== IdForm.invalid;
}

const START: IdSyntax = { allowsEnds: true };
const END: IdSyntax = { allowsEnds: true, missingSequenceIsMax: true };
const OPEN_START: IdSyntax = {};
const OPEN_END: IdSyntax = { missingSequenceIsMax: true };

/**
 * Parses a range bound into `id`. An exclusive bound, which starts with `(`, is converted to an
 * inclusive one. If the bound is invalid, replies with an error and returns false.
 */
export function intervalArgument(
  args: Args,
  index: number,
  isStart: boolean,
  id: StreamId,
  reply: ReplyWriter,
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

/** Parses an unsigned 64-bit number into `numberHigh` and `numberLow`. False if invalid. */
function readNumber(bytes: Uint8Array, offset: number, end: number): boolean {
  if (end - offset > SAFE_DIGITS_MAX) return readNumberSlow(bytes, offset, end);
  let value = 0;
  for (let at = offset; at < end; at++) {
    const digit = bytes[at]! - ZERO;
    if (digit < 0 || digit > 9) return readNumberSlow(bytes, offset, end);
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
 * The slow path, for long numbers and for the leading whitespace and sign that C's `strtoull`
 * accepts. Negative numbers wrap around 2^64, but those that are canonical signed 64-bit integers
 * are rejected.
 */
function readNumberSlow(bytes: Uint8Array, offset: number, end: number): boolean {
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

/** A scratch buffer for the text of an ID, valid only within one call. */
const text: Uint8Array = new Uint8Array(ID_TEXT_BYTES_MAX);
const textView: DataView = viewOf(text);

/** Replies with an ID as a bulk string. */
export function replyId(id: StreamId, reply: ReplyWriter): void {
  reply.bulk(text, textView, 0, writeId(id));
}

/** Formats an ID as `ms-sequence`. */
export function idText(id: StreamId): string {
  return Buffer.from(text.subarray(0, writeId(id))).toString("latin1");
}

/** Writes an ID into `text`, and returns its length. */
function writeId(id: StreamId): number {
  let at = writeNumber(0, id.msHigh, id.msLow);
  text[at++] = MINUS;
  return writeNumber(at, id.seqHigh, id.seqLow);
}

/** Writes a 64-bit number into `text`, and returns the offset after it. */
function writeNumber(start: number, high: number, low: number): number {
  if (high >= SAFE_HIGH_END) {
    const digits = ((BigInt(high) << 32n) + BigInt(low)).toString();
    for (let at = 0; at < digits.length; at++) text[start + at] = digits.charCodeAt(at);
    return start + digits.length;
  }
  return writeInteger(text, high * WORD + low, start);
}
