// LPOS, which finds the indexes of an element in a list.
import type { ListValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { INT64_MIN, parseInt64 } from "../integers.ts";
import { seekEndElement, equalsArgument, readList } from "./open-list.ts";

const RANK_OUT_OF_RANGE =
  "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";
const RANK_ZERO =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use " +
  "negative to start from the end of the list";
const COUNT_NEGATIVE = "ERR COUNT can't be negative";
const LENGTH_NEGATIVE = "ERR MAXLEN can't be negative";

export const listSearchCommands: readonly DataCommand[] = defineCommands("list", [
  {
    name: "lpos",
    id: 314,
    flags: ["readonly"],
    summary: "Searches a list for an element and returns the index of one or more matches.",
    syntax: "key element [RANK rank:integer] [COUNT num-matches:integer] [MAXLEN len:integer]",
    since: "6.0.6",
    complexity: "O(N) for N elements in the list",
    costsByValue: true,
    apply: lpos,
  },
]);

/** The parsed options, valid only within one call. */
const search = {
  /** The first match to return, counted from 1. Matches are counted from the end if `backwards`. */
  rank: 1,
  backwards: false,
  /** The maximum number of matches. NaN without COUNT, in which case the reply is not an array. */
  count: NaN,
  /** The maximum number of elements to compare. */
  lengthMax: Infinity,
};

/** The result buffer for a call without COUNT. */
const single: Uint32Array = new Uint32Array(1);

function lpos(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const error = parseOptions(args);
  if (error !== undefined) {
    reply.error(error);
    return;
  }
  const list = readList(context, args, 1, reply);
  if (list === undefined) return;
  const isSingle = Number.isNaN(search.count);
  const found = isSingle
    ? single
    : new Uint32Array(Math.min(search.count, search.lengthMax, list.count));
  const count = collect(list, args, found);
  if (!isSingle) reply.array(count);
  else if (count === 0) reply.nil();
  for (let place = 0; place < count; place++) reply.integer(found[place]!);
}

/** Fills `found` with the indexes of elements that equal argument 2. Returns how many it found. */
function collect(list: ListValue, args: Args, found: Uint32Array): number {
  const { backwards, lengthMax } = search;
  const elements = list.count;
  let matches = 0;
  let count = 0;
  let more = seekEndElement(list, backwards ? "right" : "left");
  for (let compared = 0; more && compared < lengthMax && count < found.length; compared++) {
    if (equalsArgument(list, args, 2) && ++matches >= search.rank) {
      found[count++] = backwards ? elements - 1 - compared : compared;
    }
    more = backwards ? list.previous() : list.next();
  }
  return count;
}

/** Parses the options from argument 3 on into `search`. Returns an error message, or undefined. */
function parseOptions(args: Args): string | undefined {
  search.rank = 1;
  search.backwards = false;
  search.count = NaN;
  search.lengthMax = Infinity;
  for (let index = 3; index < args.count; index += 2) {
    if (index + 1 === args.count) return SYNTAX_ERROR;
    const error = parseOption(args, index);
    if (error !== undefined) return error;
  }
  return undefined;
}

function parseOption(args: Args, index: number): string | undefined {
  const value = integerArgument(args, index + 1);
  if (args.is(index, "RANK")) return setRank(args, index + 1, value);
  if (args.is(index, "COUNT")) {
    if (!(value >= 0)) return COUNT_NEGATIVE;
    search.count = value === 0 ? Infinity : value;
    return undefined;
  }
  if (!args.is(index, "MAXLEN")) return SYNTAX_ERROR;
  if (!(value >= 0)) return LENGTH_NEGATIVE;
  search.lengthMax = value === 0 ? Infinity : value;
  return undefined;
}

function setRank(args: Args, index: number, rank: number): string | undefined {
  if (Number.isNaN(rank)) return NOT_AN_INTEGER;
  if (rank === 0) return RANK_ZERO;
  // As a double, INT64_MIN cannot be distinguished from its neighbors, so parse the exact value.
  if (rank <= Number(INT64_MIN)) {
    const exact = parseInt64(args.bytes, args.offset(index), args.length(index));
    if (exact === INT64_MIN) return RANK_OUT_OF_RANGE;
  }
  search.rank = Math.abs(rank);
  search.backwards = rank < 0;
  return undefined;
}
