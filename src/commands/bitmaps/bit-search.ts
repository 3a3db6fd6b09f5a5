// BITCOUNT and BITPOS, which count the set bits of a string and find the first 0 or 1 bit.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, rangeEnd, rangeStart, readKey, rejectWrongType } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { unitArgument } from "./bit-arguments.ts";
import { BLOCK_BYTES, WordBlock } from "./word-block.ts";

const NOT_A_BIT = "ERR The bit argument must be 1 or 0.";

export const bitSearchCommands: readonly DataCommand[] = defineCommands("bitmap", [
  {
    name: "bitcount",
    id: 43,
    flags: ["readonly"],
    summary: "Returns how many bits are 1 in a string, or in a range of its bytes or bits.",
    syntax: "key [start:integer [end:integer [index-unit=BYTE|BIT]]]",
    since: "2.6.0",
    complexity: "O(N) for N bytes in the range",
    costsByValue: true,
    apply: bitcount,
  },
  {
    name: "bitpos",
    id: 44,
    flags: ["readonly"],
    summary: "Returns the position of the first 1 bit or 0 bit in a string, or in a range of it.",
    syntax: "key bit:integer [start:integer [end:integer [index-unit=BYTE|BIT]]]",
    since: "2.8.7",
    complexity: "O(N) for N bytes in the range",
    costsByValue: true,
    apply: bitpos,
  },
]);

function bitcount(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 5) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const start = args.count > 2 ? integerArgument(args, 2) : 0;
  const end = args.count > 3 ? integerArgument(args, 3) : -1;
  if (Number.isNaN(start) || Number.isNaN(end)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const unit = args.count === 5 ? unitArgument(args, 4) : 8;
  if (unit === 0) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const ref = readKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  // Two negative offsets in the wrong order are an empty range, even if both would be clamped to 0.
  if (ref === 0 || (start < 0 && end < 0 && start > end)) {
    reply.integer(0);
    return;
  }
  const { keyspace } = context;
  const total = keyspace.valueLengthOf(ref) * (8 / unit);
  const first = rangeStart(start, total);
  const last = rangeEnd(end, total);
  const at = keyspace.valueOffsetOf(ref);
  const bytes = keyspace.bytesOf(ref);
  reply.integer(first > last ? 0 : countBits(bytes, at, first * unit, last * unit + unit - 1));
}

function bitpos(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const bit = integerArgument(args, 2);
  if (bit !== 0 && bit !== 1) {
    reply.error(Number.isNaN(bit) ? NOT_AN_INTEGER : NOT_A_BIT);
    return;
  }
  const start = args.count > 3 ? integerArgument(args, 3) : 0;
  if (Number.isNaN(start) && args.count <= 6) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const unit = args.count === 6 ? unitArgument(args, 5) : 8;
  if (unit === 0 || args.count > 6) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const end = args.count > 4 ? integerArgument(args, 4) : -1;
  if (Number.isNaN(end)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const ref = readKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  if (ref === 0) {
    reply.integer(bit === 1 ? -1 : 0);
    return;
  }
  const total = context.keyspace.valueLengthOf(ref) * (8 / unit);
  const first = rangeStart(start, total);
  const last = rangeEnd(end, total);
  const found =
    first > last ? -1 : findBit(context, ref, bit, first * unit, last * unit + unit - 1);
  // If no end is given, the string counts as padded with zero bits.
  const isPastEnd = found === -1 && first <= last && bit === 0 && args.count < 5;
  reply.integer(isPastEnd ? total * unit : found);
}

/** Returns the position of the first bit in `[from, to]` that equals `bit`, or -1. */
function findBit(
  { keyspace }: CommandContext,
  ref: number,
  bit: number,
  from: number,
  to: number,
): number {
  const base = keyspace.valueOffsetOf(ref);
  const bytes = keyspace.bytesOf(ref);
  const view = keyspace.viewOf(ref);
  const flip = bit === 1 ? 0 : 0xff;
  const emptyWord = bit === 1 ? 0 : -1;
  const last = Math.floor(to / 8);
  let at = Math.floor(from / 8);
  let wanted = (bytes[base + at]! ^ flip) & (0xff >>> (from % 8));
  while (wanted === 0 && at < last) {
    at++;
    while (at + 4 <= last && view.getInt32(base + at, true) === emptyWord) at += 4;
    wanted = bytes[base + at]! ^ flip;
  }
  if (wanted === 0) return -1;
  const position = at * 8 + Math.clz32(wanted) - 24;
  return position > to ? -1 : position;
}

/** Counts the set bits in `[from, to]` of the value that starts at byte `base`. */
function countBits(bytes: Uint8Array, base: number, from: number, to: number): number {
  const first = base + Math.floor(from / 8);
  const last = base + Math.floor(to / 8);
  const before = bytes[first]! & ~(0xff >>> (from % 8));
  const after = bytes[last]! & (0x7f >>> (to % 8));
  return countInBytes(bytes, first, last + 1) - countInWord(before) - countInWord(after);
}

const block = new WordBlock();

function countInBytes(bytes: Uint8Array, from: number, end: number): number {
  let count = 0;
  for (let at = from; at < end; at += BLOCK_BYTES) {
    count += countInWords(block.words, block.load(bytes, at, end, Math.min(BLOCK_BYTES, end - at)));
  }
  return count;
}

/**
 * Counts set bits, eight words per step. Pairs of per-nibble counts are added before they are
 * widened to bytes.
 */
function countInWords(words: Int32Array, length: number): number {
  let count = 0;
  let at = 0;
  for (; at + 8 <= length; at += 8) {
    const sum =
      byByte(byNibble(words[at]!) + byNibble(words[at + 1]!)) +
      byByte(byNibble(words[at + 2]!) + byNibble(words[at + 3]!)) +
      byByte(byNibble(words[at + 4]!) + byNibble(words[at + 5]!)) +
      byByte(byNibble(words[at + 6]!) + byNibble(words[at + 7]!));
    // Each byte is at most 64, so their sum can reach 256. Add them in pairs to avoid an overflow.
    const pairs = (sum & 0x00ff00ff) + ((sum >>> 8) & 0x00ff00ff);
    count += (pairs & 0xffff) + (pairs >>> 16);
  }
  for (; at < length; at++) count += countInWord(words[at]!);
  return count;
}

function countInWord(word: number): number {
  return Math.imul(byByte(byNibble(word)), 0x01010101) >>> 24;
}

/** Replaces each nibble of a word with the number of its set bits. */
function byNibble(word: number): number {
  const pairs = word - ((word >>> 1) & 0x55555555);
  return (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333);
}

/** Adds adjacent per-nibble counts to form per-byte counts. */
function byByte(nibbles: number): number {
  return (nibbles & 0x0f0f0f0f) + ((nibbles >>> 4) & 0x0f0f0f0f);
}
