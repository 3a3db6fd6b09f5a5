// LCS: the longest common subsequence of two strings.
import { limits } from "../../base/limits/limits.ts";
import { type Ref, RecordType } from "../../keyspace/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { integerArgument, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { ELEMENT_BYTES, expectWork } from "../work.ts";
import { Subsequence } from "./subsequence.ts";

export const stringLcsCommands: readonly DataCommand[] = defineCommands("string", [
  {
    name: "lcs",
    flags: ["readonly"],
    summary: "The longest common subsequence of two strings, its length, or where it stands.",
    syntax: "key1:key key2:key [LEN] [IDX] [MINMATCHLEN min-match-len:integer] [WITHMATCHLEN]",
    since: "7.0.0",
    complexity: "O(N*M) in the bytes of the values",
    costsByValue: true,
    apply: lcs,
  },
]);

/** Bytes that Redis needs for each pair of places, and may not exceed 512 MiB with. */
const PAIR_BYTES = 4;

/** What the options ask for; one object is used again and again. */
const wanted = { length: false, ranges: false, rangeLengths: false, rangeLengthMin: 0 };

function lcs(context: CommandContext, args: Args, reply: Reply): void {
  const first = readKey(context, args, 1);
  const second = readKey(context, args, 2);
  if (isOther(context, first) || isOther(context, second)) {
    reply.error("ERR The specified keys must contain string values");
    return;
  }
  const error = parseOptions(args);
  if (error !== "") {
    reply.error(error);
    return;
  }
  if (wanted.ranges && wanted.length) {
    reply.error("ERR If you want both the length and indexes, please just use IDX.");
    return;
  }
  const firstLength = lengthOf(context, first);
  const secondLength = lengthOf(context, second);
  if ((firstLength + 1) * (secondLength + 1) * PAIR_BYTES > limits.stringBytesMax) {
    reply.error("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
    return;
  }
  expectWork(context, (firstLength * secondLength * PAIR_BYTES) / ELEMENT_BYTES);
  const { keyspace } = context;
  const found = new Subsequence(
    first === 0 ? args.bytes : keyspace.bytesOf(first),
    first === 0 ? 0 : keyspace.valueOffsetOf(first),
    firstLength,
    second === 0 ? args.bytes : keyspace.bytesOf(second),
    second === 0 ? 0 : keyspace.valueOffsetOf(second),
    secondLength,
  );
  if (wanted.length) reply.integer(found.length);
  else if (wanted.ranges) replyRanges(found, reply);
  else reply.bulk(found.bytes(), found.view, 0, found.length);
}

function isOther({ keyspace }: CommandContext, ref: Ref): boolean {
  return ref !== 0 && keyspace.typeOf(ref) !== RecordType.string;
}

function lengthOf({ keyspace }: CommandContext, ref: Ref): number {
  return ref === 0 ? 0 : keyspace.valueLengthOf(ref);
}

/** Fills `wanted`; the error, or an empty text. */
function parseOptions(args: Args): string {
  wanted.length = false;
  wanted.ranges = false;
  wanted.rangeLengths = false;
  wanted.rangeLengthMin = 0;
  for (let index = 3; index < args.count; index++) {
    if (args.is(index, "LEN")) wanted.length = true;
    else if (args.is(index, "IDX")) wanted.ranges = true;
    else if (args.is(index, "WITHMATCHLEN")) wanted.rangeLengths = true;
    else if (args.is(index, "MINMATCHLEN") && index + 1 < args.count) {
      wanted.rangeLengthMin = integerArgument(args, ++index);
      if (Number.isNaN(wanted.rangeLengthMin)) return NOT_AN_INTEGER;
    } else return SYNTAX_ERROR;
  }
  return "";
}

function replyRanges(found: Subsequence, reply: Reply): void {
  const ranges = found.ranges().filter(({ length }) => length >= wanted.rangeLengthMin);
  reply.map(2);
  reply.bulkText("matches");
  reply.array(ranges.length);
  for (const { first, second, length } of ranges) {
    reply.array(wanted.rangeLengths ? 3 : 2);
    for (const start of [first, second]) {
      reply.array(2);
      reply.integer(start);
      reply.integer(start + length - 1);
    }
    if (wanted.rangeLengths) reply.integer(length);
  }
  reply.bulkText("len");
  reply.integer(found.length);
}
