// BITCOUNT and BITPOS, which count the set bits of a string and find the first 0 or 1 bit.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, rangeEnd, rangeStart, readKey, rejectWrongType } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { BLOCK_BYTES, kernel, RESULT_AT } from "../kernel.ts";
import { unitArgument } from "./bit-arguments.ts";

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
  const view = keyspace.viewOf(ref);
  reply.integer(first > last ? 0 : countBits(view, at, first * unit, last * unit + unit - 1));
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
    at = skipWords(view, base + at, base + last, emptyWord) - base;
    wanted = bytes[base + at]! ^ flip;
  }
  if (wanted === 0) return -1;
  const position = at * 8 + Math.clz32(wanted) - 24;
  return position > to ? -1 : position;
}

/** Skips groups of four words that equal `word`, without passing the byte at `last`. */
function skipWords(view: DataView, from: number, last: number, word: number): number {
  let at = from;
  for (; at + 16 <= last; at += 16) {
    const first = (view.getInt32(at, true) ^ word) | (view.getInt32(at + 4, true) ^ word);
    const second = (view.getInt32(at + 8, true) ^ word) | (view.getInt32(at + 12, true) ^ word);
    if ((first | second) !== 0) break;
  }
  return at;
}

/** Counts the set bits in `[from, to]` of the value that starts at byte `base`. */
function countBits(view: DataView, base: number, from: number, to: number): number {
  const first = base + Math.floor(from / 8);
  const end = base + Math.floor(to / 8) + 1;
  const { bytes, loops } = kernel();
  let count = 0;
  for (let at = first; at < end; at += BLOCK_BYTES) {
    const size = Math.min(BLOCK_BYTES, end - at);
    kernel().load(RESULT_AT, view, at, size);
    if (at === first) bytes[RESULT_AT]! &= 0xff >>> (from & 7);
    if (at + size === end) bytes[RESULT_AT + size - 1]! &= ~(0x7f >>> (to & 7));
    count += loops.countBits(size);
  }
  return count;
}
