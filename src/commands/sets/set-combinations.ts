// Commands that combine sets: SINTER, SUNION, SDIFF, and their STORE and CARD variants.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, clearDestination } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { BAD_KEY_COUNT, SYNTAX_ERROR } from "../errors.ts";
import { rejectExcessiveWork } from "../work.ts";
import { replyList, sortIntegers } from "./integer-order.ts";
import { MemberList } from "./member-list.ts";
import { openSetAt } from "./open-set.ts";
import { intersect, subtract, unite } from "./set-algebra.ts";
import { SetSources } from "./set-sources.ts";

const TOO_MANY_KEYS = "ERR Number of keys can't be greater than number of args";
const NEGATIVE_LIMIT = "ERR LIMIT can't be negative";

/** An intersection, union or difference. */
interface MultiSetOperation {
  /** Returns an upper bound on the number of members that the operation examines. */
  readonly work: (sources: SetSources) => number;
  /** Appends the members of the result to a list. */
  readonly collect: (context: CommandContext, sources: SetSources, list: MemberList) => void;
}

const INTERSECTION: MultiSetOperation = {
  work: (sources) => sources.sizeMin * sources.count,
  collect: (_context, sources, list) => intersect(sources, list, Infinity),
};
const UNION: MultiSetOperation = {
  work: (sources) => sources.sizeSum,
  collect: (context, sources, list) => unite(sources, list, context.random32()),
};
const DIFFERENCE: MultiSetOperation = {
  work: (sources) => Math.min(sources.sizeSum, sources.sizeOf(0) * sources.count),
  collect: (_context, sources, list) => subtract(sources, list),
};

export const setCombinationCommands: readonly DataCommand[] = defineCommands("set", [
  {
    name: "sinter",
    id: 410,
    flags: ["readonly"],
    tips: ["nondeterministic_output_order"],
    summary: "Returns the members that all of the given sets have in common (their intersection).",
    syntax: "key [key ...]",
    since: "1.0.0",
    complexity: "O(N*M) for M sets, of which the smallest has N members",
    costsByValue: true,
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set"], subsetOf: "smallest" },
    apply: (context, args, reply) => replyResult(context, args, INTERSECTION, reply),
  },
  {
    name: "sintercard",
    id: 411,
    flags: ["readonly", "movablekeys"],
    summary: "Counts the members in the intersection of sets, up to an optional limit.",
    syntax: "numkeys:integer key [key ...] [LIMIT limit:integer]",
    since: "7.0.0",
    complexity: "O(N*M) for M sets, of which the smallest has N members",
    costsByValue: true,
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set"], subsetOf: "smallest" },
    apply: (context, args, reply) => count(context, args, INTERSECTION, reply),
  },
  {
    name: "sunioncard",
    id: 418,
    flags: ["readonly", "movablekeys"],
    summary:
      "Counts the members in the union of sets, up to an optional limit. The count is exact even " +
      "with APPROX.",
    syntax: "numkeys:integer key [key ...] [APPROX] [LIMIT limit:integer]",
    since: "8.10.0",
    complexity: "O(N) for N members in all sets",
    costsByValue: true,
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set"] },
    apply: (context, args, reply) => count(context, args, UNION, reply),
  },
  {
    name: "sdiffcard",
    id: 419,
    flags: ["readonly", "movablekeys"],
    summary:
      "Counts the members of the first set that are in none of the others, up to an optional " +
      "limit.",
    syntax: "numkeys:integer key [key ...] [LIMIT limit:integer]",
    since: "8.10.0",
    complexity: "O(N) for N members in all sets",
    costsByValue: true,
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set"], subsetOf: "first" },
    apply: (context, args, reply) => count(context, args, DIFFERENCE, reply),
  },
  {
    name: "sinterstore",
    id: 412,
    flags: ["write", "denyoom"],
    keyAccess: ["RW update", "RO access"],
    summary: "Computes the intersection of sets and writes it to the destination key.",
    syntax: "destination:key key [key ...]",
    since: "1.0.0",
    complexity: "O(N*M) for M sets, of which the smallest has N members",
    costsByValue: true,
    events: { class: "s", name: "sinterstore" },
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["collects", "reportsCopies", "stores"],
    crossShard: { gathers: ["set"], subsetOf: "smallest" },
    apply: (context, args, reply) => store(context, args, INTERSECTION, reply),
  },
  {
    name: "sunion",
    id: 413,
    flags: ["readonly"],
    tips: ["nondeterministic_output_order"],
    summary: "Returns the members that are in at least one of the given sets (their union).",
    syntax: "key [key ...]",
    since: "1.0.0",
    complexity: "O(N) for N members in all sets",
    costsByValue: true,
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set"] },
    apply: (context, args, reply) => replyResult(context, args, UNION, reply),
  },
  {
    name: "sunionstore",
    id: 414,
    flags: ["write", "denyoom"],
    keyAccess: ["OW update", "RO access"],
    summary: "Computes the union of sets and writes it to the destination key.",
    syntax: "destination:key key [key ...]",
    since: "1.0.0",
    complexity: "O(N) for N members in all sets",
    costsByValue: true,
    events: { class: "s", name: "sunionstore" },
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["collects", "reportsCopies", "stores"],
    crossShard: { gathers: ["set"] },
    apply: (context, args, reply) => store(context, args, UNION, reply),
  },
  {
    name: "sdiff",
    id: 415,
    flags: ["readonly"],
    tips: ["nondeterministic_output_order"],
    summary:
      "Returns the members of the first set that are in none of the others (the difference).",
    syntax: "key [key ...]",
    since: "1.0.0",
    complexity: "O(N) for N members in all sets",
    costsByValue: true,
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set"], subsetOf: "first" },
    apply: (context, args, reply) => replyResult(context, args, DIFFERENCE, reply),
  },
  {
    name: "sdiffstore",
    id: 416,
    flags: ["write", "denyoom"],
    keyAccess: ["OW update", "RO access"],
    summary: "Computes the difference of sets like SDIFF and writes it to the destination key.",
    syntax: "destination:key key [key ...]",
    since: "1.0.0",
    complexity: "O(N) for N members in all sets",
    costsByValue: true,
    events: { class: "s", name: "sdiffstore" },
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["collects", "reportsCopies", "stores"],
    crossShard: { gathers: ["set"], subsetOf: "first" },
    apply: (context, args, reply) => store(context, args, DIFFERENCE, reply),
  },
]);

/** The scratch list for results. Each command clears it at its end, which frees large buffers. */
const list: MemberList = new MemberList();

function collect(context: CommandContext, sources: SetSources, operation: MultiSetOperation): void {
  // A command that was interrupted to wait for a page has left members in the list.
  list.clear();
  operation.collect(context, sources, list);
}

function replyResult(
  context: CommandContext,
  args: Args,
  operation: MultiSetOperation,
  reply: ReplyWriter,
): void {
  const sources = SetSources.find(context, args, 1, args.count - 1, true, reply);
  if (sources === null || rejectExcessiveWork(context, operation.work(sources), reply)) return;
  collect(context, sources, operation);
  sortIntegers(context, list);
  reply.set(list.count);
  replyList(list, reply);
  list.clear();
}

/** The destination can also be a source, so the result is copied before the key is deleted. */
function store(
  context: CommandContext,
  args: Args,
  operation: MultiSetOperation,
  reply: ReplyWriter,
): void {
  const sources = SetSources.find(context, args, 2, args.count - 2, false, reply);
  if (sources === null || rejectExcessiveWork(context, operation.work(sources), reply)) return;
  collect(context, sources, operation);
  clearDestination(context, args, 1, list.count);
  const set = openSetAt(context, 0, args, 1, 0);
  if (list.count > 0 && set.sortNames(list, 0, 1)) set.build();
  else {
    for (let index = 0; index < list.count; index++)
      set.add(list.bytes, list.view, list.offset(index), list.length(index));
  }
  context.events?.stored(1);
  reply.integer(list.count);
  list.clear();
}

function count(
  context: CommandContext,
  args: Args,
  operation: MultiSetOperation,
  reply: ReplyWriter,
): void {
  const keys = integerArgument(args, 1);
  if (!(keys > 0)) {
    reply.error(BAD_KEY_COUNT);
    return;
  }
  if (keys > args.count - 2) {
    reply.error(TOO_MANY_KEYS);
    return;
  }
  let limit = 0;
  for (let index = 2 + keys; index < args.count; index++) {
    if (operation === UNION && args.is(index, "APPROX")) continue;
    if (!args.is(index, "LIMIT") || index + 1 === args.count) {
      reply.error(SYNTAX_ERROR);
      return;
    }
    limit = integerArgument(args, ++index);
    if (!(limit >= 0)) {
      reply.error(NEGATIVE_LIMIT);
      return;
    }
  }
  const sources = SetSources.find(context, args, 2, keys, true, reply);
  if (sources === null || rejectExcessiveWork(context, operation.work(sources), reply)) return;
  const most = limit === 0 ? Infinity : limit;
  if (operation === INTERSECTION) {
    reply.integer(intersect(sources, null, most));
    return;
  }
  collect(context, sources, operation);
  reply.integer(Math.min(list.count, most));
  list.clear();
}
