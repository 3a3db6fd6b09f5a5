// Commands that edit the contents of a list: LSET, LINSERT, LREM and LTRIM.
import type { ListValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument, rangeStart, setKeyExpiry } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { BAD_INDEX, NO_SUCH_KEY, NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { equalsArgument, openList, rangeTo } from "./open-list.ts";

export const listEditCommands: readonly DataCommand[] = defineCommands("list", [
  {
    name: "lset",
    id: 310,
    flags: ["write", "denyoom"],
    keyAccess: ["RW update"],
    summary: "Replaces the list element at an index.",
    syntax: "key index:integer element",
    since: "1.0.0",
    complexity: "O(log N) for N elements in the list",
    events: { class: "l", name: "lset" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: lset,
  },
  {
    name: "linsert",
    id: 311,
    flags: ["write", "denyoom"],
    keyAccess: ["RW insert"],
    summary: "Inserts an element before or after the first list element that equals the pivot.",
    syntax: "key BEFORE|AFTER pivot element",
    since: "2.2.0",
    complexity: "O(N) for N elements before the pivot",
    costsByValue: true,
    events: { class: "l", name: "linsert" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: linsert,
  },
  {
    name: "lrem",
    id: 312,
    flags: ["write"],
    keyAccess: ["RW delete"],
    summary:
      "Removes list elements that equal a value: all of them (count 0), the first ones (positive " +
      "count) or the last ones (negative count).",
    syntax: "key count:integer element",
    since: "1.0.0",
    complexity: "O(N) for N elements in the list",
    costsByValue: true,
    events: { class: "l", name: "lrem" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["removesMany"],
    apply: lrem,
  },
  {
    name: "ltrim",
    id: 313,
    flags: ["write"],
    keyAccess: ["RW delete"],
    summary: "Keeps only the list elements between two indexes, both inclusive.",
    syntax: "key start:integer stop:integer",
    since: "1.0.0",
    complexity: "O(N) for N elements removed",
    costsByValue: true,
    events: { class: "l", name: "ltrim" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: ltrim,
  },
]);

function lset(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const list = openList(context, args, 1, reply);
  if (list === undefined) return;
  if (list.count === 0) {
    reply.error(NO_SUCH_KEY);
    return;
  }
  const index = integerArgument(args, 2);
  if (Number.isNaN(index)) {
    reply.error(NOT_AN_INTEGER);
  } else if (list.seekIndex(index < 0 ? list.count + index : index)) {
    list.replace(args.bytes, args.view, args.offset(3), args.length(3));
    context.events?.modified(1);
    reply.ok();
  } else {
    reply.error(BAD_INDEX);
  }
}

function linsert(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const isAfter = args.is(2, "AFTER");
  if (!isAfter && !args.is(2, "BEFORE")) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const list = openList(context, args, 1, reply);
  if (list === undefined) return;
  if (list.count === 0) {
    reply.integer(0);
    return;
  }
  let more = list.first();
  while (more && !equalsArgument(list, args, 3)) more = list.next();
  if (!more) {
    reply.integer(-1);
    return;
  }
  if (isAfter) list.next();
  list.insert(args.bytes, args.view, args.offset(4), args.length(4));
  reply.integer(list.count);
  context.events?.modified(1);
}

function lrem(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const count = integerArgument(args, 2);
  if (Number.isNaN(count)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const list = openList(context, args, 1, reply);
  if (list === undefined) return;
  if (count < 0) reply.integer(removeBackwards(list, args, -count));
  else reply.integer(removeForwards(list, args, count === 0 ? Infinity : count));
  context.events?.modified(1);
}

/** Removes the first `countMax` elements that equal argument 3. Returns how many it removed. */
function removeForwards(list: ListValue, args: Args, countMax: number): number {
  let removed = 0;
  let more = list.first();
  while (more && removed < countMax) {
    if (equalsArgument(list, args, 3)) {
      list.remove();
      removed++;
      more = !list.isAtEnd;
    } else {
      more = list.next();
    }
  }
  return removed;
}

/** Removes the last `countMax` elements that equal argument 3. Returns how many it removed. */
function removeBackwards(list: ListValue, args: Args, countMax: number): number {
  let removed = 0;
  let more = list.last();
  while (more && removed < countMax) {
    if (equalsArgument(list, args, 3)) {
      list.remove();
      removed++;
    }
    // After a removal, the cursor is on the following element, so this steps back in both cases.
    more = list.previous();
  }
  return removed;
}

function ltrim(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const start = integerArgument(args, 2);
  const stop = integerArgument(args, 3);
  if (Number.isNaN(start) || Number.isNaN(stop)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const list = openList(context, args, 1, reply);
  if (list === undefined) return;
  const { count } = list;
  const from = rangeStart(start, count);
  const to = rangeTo(stop, count);
  if (count > 0 && from > to) {
    list.removeKey();
  } else if (count > 0) {
    if (to < count - 1) list.removeRange(to + 1, count - 1 - to);
    if (from > 0) list.removeRange(0, from);
    if (list.count === count) {
      // An LTRIM that removes nothing still triggers WATCH, so give the key a new version.
      setKeyExpiry(context, args, context.keyspace.expireAtOf(findKey(context, args, 1)));
    }
  }
  context.events?.modified(1);
  reply.ok();
}
