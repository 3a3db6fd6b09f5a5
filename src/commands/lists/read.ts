// Commands that read a list: LLEN, LINDEX and LRANGE.
import { RecordType } from "../../storage/keyspace.ts";
import type { ListValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, rangeStart } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER } from "../errors.ts";
import { type ElementRange, isShortSpan, longElements } from "../long-elements.ts";
import type { ElementReply } from "../random-choice.ts";
import { rangeTo, readList, replyElement } from "./open-list.ts";

export const listReadCommands: readonly DataCommand[] = defineCommands("list", [
  {
    name: "llen",
    id: 307,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    summary: "Returns how many elements a list contains, or 0 if the key is missing.",
    syntax: "key",
    since: "1.0.0",
    apply: llen,
  },
  {
    name: "lindex",
    id: 309,
    flags: ["readonly"],
    summary: "Returns the list element at an index. A negative index counts from the end.",
    syntax: "key index:integer",
    since: "1.0.0",
    complexity: "O(log N) for N elements in the list",
    apply: lindex,
  },
  {
    name: "lrange",
    id: 308,
    flags: ["readonly"],
    summary: "Returns the list elements between two indexes, both inclusive.",
    syntax: "key start:integer stop:integer",
    since: "1.0.0",
    complexity: "O(log N + M), with N elements in the list and M returned",
    costsByValue: true,
    apply: lrange,
    long: longElements({
      type: RecordType.list,
      poolOf: ({ lists }) => lists,
      rangeOf,
      isShort: (args) => isShortSpan(args, 2),
    }),
  },
]);

const ELEMENTS: ElementReply<ListValue> = {
  writeHeader: (reply, count) => reply.array(count),
  write: replyElement,
  bytesOf: (list) => list.elementLength,
};

function llen(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const list = readList(context, args, 1, reply);
  if (list !== undefined) reply.integer(list.count);
}

function lindex(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const list = readList(context, args, 1, reply);
  if (list === undefined) return;
  if (list.count === 0) {
    reply.nil();
    return;
  }
  const index = integerArgument(args, 2);
  if (Number.isNaN(index)) reply.error(NOT_AN_INTEGER);
  else if (list.seekIndex(index < 0 ? list.count + index : index)) replyElement(list, reply);
  else reply.nil();
}

function lrange(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const start = integerArgument(args, 2);
  const stop = integerArgument(args, 3);
  if (Number.isNaN(start) || Number.isNaN(stop)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const list = readList(context, args, 1, reply);
  if (list === undefined) return;
  const from = rangeStart(start, list.count);
  const length = Math.max(0, rangeTo(stop, list.count) - from + 1);
  reply.array(length);
  for (let left = length; left > 0; left--) {
    if (left === length) list.seekIndex(from);
    else list.next();
    replyElement(list, reply);
  }
}

/**
 * Returns the range for a long LRANGE, which yields between batches. Null if an index is invalid.
 */
function rangeOf({ count }: ListValue, args: Args): ElementRange<ListValue> | null {
  const start = integerArgument(args, 2);
  const stop = integerArgument(args, 3);
  if (Number.isNaN(start) || Number.isNaN(stop)) return null;
  const first = rangeStart(start, count);
  const length = Math.max(0, rangeTo(stop, count) - first + 1);
  return { first, count: length, isBackward: false, shape: ELEMENTS };
}
