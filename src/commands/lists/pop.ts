// Commands that pop list elements. LPOP and RPOP take one key. BLPOP, BRPOP, LMPOP and BLMPOP pop
// from the first non-empty list among several keys.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { type DataRow, defineCommands } from "../define.ts";
import { NOT_POSITIVE, wrongArity } from "../errors.ts";
import { keysAndTimeoutWaits, multiPopVariants, popFromFirst } from "../multi-key-pop.ts";
import { expectWork } from "../work.ts";
import { type ListEnd, openList, popElements } from "./open-list.ts";

/** The properties that LPOP and RPOP share. */
const plain = {
  flags: ["write", "fast"],
  keyAccess: ["RW access delete"],
  syntax: "key [count:integer]",
  since: "1.0.0",
  complexity: "O(N) for N elements returned",
  costsByValue: "counted",
  feed: "sameCommand",
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
  memory: ["returnsCount"],
} as const satisfies Partial<DataRow>;

/** The properties that BLPOP and BRPOP share. */
const blocking = {
  flags: ["write", "blocking"],
  keyAccess: ["RW access delete"],
  syntax: "key [key ...] timeout:double",
  since: "2.0.0",
  complexity: "O(N) for N keys",
  waits: keysAndTimeoutWaits,
  feed: "popsFirst",
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
  memory: ["returnsValue"],
} as const satisfies Partial<DataRow>;

/** LPOP, RPOP and their blocking forms. */
export const listPopCommands: readonly DataCommand[] = defineCommands("list", [
  {
    ...plain,
    name: "lpop",
    id: 305,
    summary: "Removes one or more elements from the front of a list and returns them.",
    events: { class: "l", name: "lpop" },
    apply: (context, args, reply) => pop(context, args, reply, "lpop", "left"),
  },
  {
    ...plain,
    name: "rpop",
    id: 306,
    summary: "Removes one or more elements from the end of a list and returns them.",
    events: { class: "l", name: "rpop" },
    apply: (context, args, reply) => pop(context, args, reply, "rpop", "right"),
  },
  {
    ...blocking,
    name: "blpop",
    id: 318,
    summary:
      "Pops the first element of the first non-empty list. Blocks while all the lists are empty.",
    events: { class: "l", name: "lpop", keys: "all" },
    crossShard: "popsFirst",
    apply: popFirst("left"),
  },
  {
    ...blocking,
    name: "brpop",
    id: 319,
    summary:
      "Pops the last element of the first non-empty list. Blocks while all the lists are empty.",
    events: { class: "l", name: "rpop", keys: "all" },
    crossShard: "popsFirst",
    apply: popFirst("right"),
  },
]);

function pop(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  name: string,
  end: ListEnd,
): void {
  if (args.count > 3) {
    reply.error(wrongArity(name));
    return;
  }
  const isCounted = args.count === 3;
  const count = isCounted ? integerArgument(args, 2) : 1;
  if (!(count >= 0)) {
    reply.error(NOT_POSITIVE);
    return;
  }
  const list = openList(context, args, 1, reply);
  if (list === undefined) return;
  if (list.count === 0) {
    if (isCounted) reply.nilArray();
    else reply.nil();
    return;
  }
  const taken = Math.min(count, list.count);
  expectWork(context, taken);
  if (isCounted) reply.array(taken);
  popElements(context, list, end, taken, reply);
  context.events?.modified(1);
}

function popFirst(end: ListEnd): DataCommand["apply"] {
  return popFromFirst((context, args, index, reply) => {
    const list = openList(context, args, index, reply);
    if (list === undefined) return;
    reply.array(2);
    reply.bulk(args.bytes, args.view, args.offset(index), args.length(index));
    popElements(context, list, end, 1, reply);
  });
}

const POP_EVENTS = { class: "l", names: ["lpop", "rpop"] } as const;
const MULTI_POP = {
  keyAccess: ["RW access delete"],
  since: "7.0.0",
  complexity: "O(N+M) for N keys and M elements returned",
  costsByValue: true,
  feed: "popsFirst",
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
  memory: ["returnsCountOrFew"],
} as const;

const forms = multiPopVariants(
  ["LEFT", "RIGHT"],
  POP_EVENTS,
  (context, args, index, request, reply) => {
    const list = openList(context, args, index, reply);
    if (list === undefined) return;
    const count = Math.min(request.count, list.count);
    reply.array(2);
    reply.bulk(args.bytes, args.view, args.offset(index), args.length(index));
    reply.array(count);
    expectWork(context, count);
    popElements(context, list, request.isSecond ? "right" : "left", count, reply);
  },
);

/** LMPOP and BLMPOP, which pop several elements from the first non-empty list. */
export const listMultiPopCommands: readonly DataCommand[] = defineCommands("list", [
  {
    ...MULTI_POP,
    ...forms.plain,
    name: "lmpop",
    id: 317,
    summary: "Pops elements from either end of the first non-empty list.",
    syntax: "numkeys:integer key [key ...] LEFT|RIGHT [COUNT count:integer]",
    crossShard: "popsFirst",
  },
  {
    ...MULTI_POP,
    ...forms.blocking,
    name: "blmpop",
    id: 322,
    summary: "Works like LMPOP, but blocks while all the lists are empty.",
    syntax: "timeout:double numkeys:integer key [key ...] LEFT|RIGHT [COUNT count:integer]",
    crossShard: "popsFirst",
  },
]);
