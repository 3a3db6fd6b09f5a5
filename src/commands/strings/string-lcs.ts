// LCS, which finds the longest common subsequence of two strings by dynamic programming. If there
// are several, it returns the same one as Redis.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { type Ref, RecordType } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { ELEMENT_BYTES, expectWork } from "../work.ts";

export const stringLcsCommands: readonly DataCommand[] = defineCommands("string", [
  {
    name: "lcs",
    id: 22,
    flags: ["readonly"],
    summary: "Returns the longest common subsequence of two strings, its length, or its positions.",
    syntax: "key1:key key2:key [LEN] [IDX] [MINMATCHLEN min-match-len:integer] [WITHMATCHLEN]",
    since: "7.0.0",
    complexity: "O(N*M) for strings of N and M bytes",
    costsByValue: true,
    crossShard: { gathers: ["string"] },
    apply: lcs,
  },
]);

/** The size of a cell in Redis's table. Redis rejects inputs whose table would exceed 512 MiB. */
const CELL_BYTES = 4;

/** The parsed options. The object is reused for every command. */
const options = { length: false, ranges: false, rangeLengths: false, rangeLengthMin: 0 };

function lcs(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const first = readKey(context, args, 1);
  const second = readKey(context, args, 2);
  if (isWrongType(context, first) || isWrongType(context, second)) {
    reply.error("ERR The specified keys must contain string values");
    return;
  }
  const error = parseOptions(args);
  if (error !== "") {
    reply.error(error);
    return;
  }
  if (options.ranges && options.length) {
    reply.error("ERR If you want both the length and indexes, please just use IDX.");
    return;
  }
  const [one, other] = [valueOf(context, first), valueOf(context, second)];
  if ((one.length + 1) * (other.length + 1) * CELL_BYTES > limits.stringBytesMax) {
    reply.error("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
    return;
  }
  expectWork(context, (one.length * other.length * CELL_BYTES) / ELEMENT_BYTES);
  const found = new Subsequence(one, other);
  if (options.length) reply.integer(found.length);
  else if (options.ranges) replyRanges(found, reply);
  else {
    const bytes = found.bytes();
    reply.bulk(bytes, viewOf(bytes), 0, bytes.length);
  }
}

function isWrongType({ keyspace }: CommandContext, ref: Ref): boolean {
  return ref !== 0 && keyspace.typeOf(ref) !== RecordType.string;
}

/** Returns a string record's value without copying it, or an empty array if `ref` is 0. */
function valueOf({ keyspace }: CommandContext, ref: Ref): Uint8Array {
  if (ref === 0) return new Uint8Array(0);
  return keyspace.valueBytesOf(ref);
}

/** Parses the options into `options`. Returns an error message, or an empty string on success. */
function parseOptions(args: Args): string {
  options.length = false;
  options.ranges = false;
  options.rangeLengths = false;
  options.rangeLengthMin = 0;
  for (let index = 3; index < args.count; index++) {
    if (args.is(index, "LEN")) options.length = true;
    else if (args.is(index, "IDX")) options.ranges = true;
    else if (args.is(index, "WITHMATCHLEN")) options.rangeLengths = true;
    else if (args.is(index, "MINMATCHLEN") && index + 1 < args.count) {
      options.rangeLengthMin = integerArgument(args, ++index);
      if (Number.isNaN(options.rangeLengthMin)) return NOT_AN_INTEGER;
    } else return SYNTAX_ERROR;
  }
  return "";
}

function replyRanges(found: Subsequence, reply: ReplyWriter): void {
  const ranges = found.ranges().filter(({ length }) => length >= options.rangeLengthMin);
  reply.map(2);
  reply.bulkText("matches");
  reply.array(ranges.length);
  for (const { first, second, length } of ranges) {
    reply.array(options.rangeLengths ? 3 : 2);
    for (const start of [first, second]) {
      reply.array(2);
      reply.integer(start);
      reply.integer(start + length - 1);
    }
    if (options.rangeLengths) reply.integer(length);
  }
  reply.bulkText("len");
  reply.integer(found.length);
}

/** A substring that both strings contain: its offset in each string, and its length. */
interface CommonRange {
  readonly first: number;
  readonly second: number;
  readonly length: number;
}

/** The number of columns in a 16-bit word of the table. The last bit holds a carry. */
const COLUMNS = 15;
const ALL_COLUMNS: number = 2 ** COLUMNS - 1;
/** The columns of the current word that have each byte. It is all zeros between words. */
const columnsOf = new Uint16Array(256);

/**
 * The longest common subsequence of two byte strings, which must not change while it is in use.
 *
 * The table of prefix lengths has one bit per cell, which is clear if the length is greater than in
 * the previous column. One addition computes a word of cells (Crochemore et al., "A fast and
 * practical bit-vector algorithm for the longest common subsequence problem", 2001).
 */
class Subsequence {
  readonly length: number;
  readonly #first: Uint8Array;
  readonly #second: Uint8Array;
  /** The first word of every row, then the second word of every row, and so on. */
  readonly #table: Uint16Array;

  /** Takes O(N*M) time. */
  constructor(first: Uint8Array, second: Uint8Array) {
    this.#first = first;
    this.#second = second;
    this.#table = new Uint16Array(first.length * Math.ceil(second.length / COLUMNS));
    this.length = this.#fill();
  }

  /** Returns the bytes of the subsequence. */
  bytes(): Uint8Array {
    const bytes = new Uint8Array(this.length);
    let end = this.length;
    for (const { first, length } of this.ranges()) {
      end -= length;
      bytes.set(this.#first.subarray(first, first + length), end);
    }
    return bytes;
  }

  /** Returns the common substrings that form the subsequence, last one first. */
  ranges(): CommonRange[] {
    const ranges: CommonRange[] = [];
    let first = this.#first.length;
    let second = this.#second.length;
    let length = 0;
    while (first > 0 && second > 0) {
      if (this.#isEqual(first - 1, second - 1)) {
        first--;
        second--;
        length++;
        continue;
      }
      if (length > 0) ranges.push({ first, second, length });
      length = 0;
      if (this.#grows(first - 1, second - 1)) first--;
      else second--;
    }
    if (length > 0) ranges.push({ first, second, length });
    return ranges;
  }

  #isEqual(first: number, second: number): boolean {
    return this.#first[first] === this.#second[second];
  }

  #grows(first: number, second: number): boolean {
    const word = this.#table[Math.floor(second / COLUMNS) * this.#first.length + first]!;
    return ((word >>> (second % COLUMNS)) & 1) === 0;
  }

  /** Fills in the table, and returns the length of the subsequence. */
  #fill(): number {
    const [table, first, second] = [this.#table, this.#first, this.#second];
    let length = 0;
    for (let from = 0, at = 0; at < table.length; from += COLUMNS) {
      const end = Math.min(second.length, from + COLUMNS);
      for (let column = from; column < end; column++)
        columnsOf[second[column]!]! |= 1 << (column - from);
      let word = ALL_COLUMNS;
      for (let row = 0; row < first.length; row++, at++) {
        const equal = word & columnsOf[first[row]!]!;
        const carry = from === 0 ? 0 : table[at - first.length]! >>> COLUMNS;
        table[at] = word = (word + equal + carry) | (word - equal);
        word &= ALL_COLUMNS;
      }
      for (let column = from; column < end; column++) {
        columnsOf[second[column]!] = 0;
        length += (~word >>> (column - from)) & 1;
      }
    }
    return length;
  }
}
