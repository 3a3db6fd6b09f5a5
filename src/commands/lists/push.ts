// Commands that add elements at the ends of a list: LPUSH, RPUSH, LPUSHX and RPUSHX.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { type DataRow, defineCommands } from "../define.ts";
import { type ListEnd, openList, push } from "./open-list.ts";

const shared = {
  flags: ["write", "denyoom", "fast"],
  keyAccess: ["RW insert"],
  syntax: "key element [element ...]",
  complexity: "O(1) per element",
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
  memory: [],
} as const satisfies Partial<DataRow>;

export const listPushCommands: readonly DataCommand[] = defineCommands("list", [
  {
    ...shared,
    name: "lpush",
    id: 301,
    summary: "Inserts elements one by one at the front of a list, creating the list if necessary.",
    since: "1.0.0",
    events: { class: "l", name: "lpush" },
    feed: "sameCommand",
    apply: (context, args, reply) => pushAll(context, args, reply, "left", false),
  },
  {
    ...shared,
    name: "rpush",
    id: 302,
    summary: "Inserts elements at the end of a list, creating the list if necessary.",
    since: "1.0.0",
    events: { class: "l", name: "rpush" },
    feed: "sameCommand",
    apply: (context, args, reply) => pushAll(context, args, reply, "right", false),
  },
  {
    ...shared,
    name: "lpushx",
    id: 303,
    summary: "Inserts elements at the front of a list, but only if the list exists.",
    since: "2.2.0",
    events: { class: "l", name: "lpush" },
    feed: { kind: "sameAs", name: "LPUSH" },
    apply: (context, args, reply) => pushAll(context, args, reply, "left", true),
  },
  {
    ...shared,
    name: "rpushx",
    id: 304,
    summary: "Inserts elements at the end of a list, but only if the list exists.",
    since: "2.2.0",
    events: { class: "l", name: "rpush" },
    feed: { kind: "sameAs", name: "RPUSH" },
    apply: (context, args, reply) => pushAll(context, args, reply, "right", true),
  },
]);

function pushAll(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  end: ListEnd,
  mustExist: boolean,
): void {
  const list = openList(context, args, 1, reply);
  if (list === undefined) return;
  if (mustExist && list.count === 0) {
    reply.integer(0);
    return;
  }
  if (end === "right" && args.count > 3) list.pushAll(args, 2);
  else {
    for (let index = 2; index < args.count; index++)
      push(list, end, args.bytes, args.view, args.offset(index), args.length(index));
  }
  reply.integer(list.count);
  context.events?.modified(1);
}
