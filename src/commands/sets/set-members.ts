// The basic set commands: SADD, SREM, SMOVE, SISMEMBER, SMISMEMBER, SCARD and SMEMBERS.
import { RecordType } from "../../storage/keyspace.ts";
import type { SetValue } from "../../storage/values.ts";
import { BUILT_COUNT_MIN } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, rejectWrongType } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { longElements, longLookups, wholeValue } from "../long-elements.ts";
import type { ElementReply } from "../random-choice.ts";
import { mayBeAscending, replyMembers } from "./integer-order.ts";
import { addMember, findMember, openSet, openSetAt, readSet, replyMember } from "./open-set.ts";
import { addMovedMember } from "./set-expiry.ts";

export const setMemberCommands: readonly DataCommand[] = defineCommands("set", [
  {
    name: "sadd",
    id: 401,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW insert"],
    summary: "Adds members to a set and returns how many of them are new.",
    syntax: "key member [member ...]",
    since: "1.0.0",
    complexity: "O(N) for N members given",
    events: { class: "s", name: "sadd" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: sadd,
  },
  {
    name: "srem",
    id: 402,
    flags: ["write", "fast"],
    keyAccess: ["RW delete"],
    summary: "Removes members from a set. Removing the last member also deletes the key.",
    syntax: "key member [member ...]",
    since: "1.0.0",
    complexity: "O(N) for N members given",
    events: { class: "s", name: "srem" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: srem,
  },
  {
    name: "smove",
    id: 403,
    flags: ["write", "fast"],
    keyAccess: ["RW access delete", "RW insert"],
    summary: "Removes a member from the source set and adds it to the destination set.",
    syntax: "source:key destination:key member",
    since: "1.0.0",
    events: { class: "s", name: "sadd", keys: "all" },
    feed: "movesMember",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    crossShard: "movesMember",
    apply: smove,
  },
  {
    name: "sismember",
    id: 404,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    summary: "Returns 1 if a set contains the member, or 0 if it does not.",
    syntax: "key member",
    since: "1.0.0",
    apply: sismember,
  },
  {
    name: "smismember",
    id: 405,
    flags: ["readonly", "fast"],
    summary: "Returns 1 or 0 for each given member, depending on whether the set contains it.",
    syntax: "key member [member ...]",
    since: "6.2.0",
    complexity: "O(N) for N members given",
    apply: smismember,
    long: longLookups({
      type: RecordType.set,
      poolOf: ({ sets }) => sets,
      replyFor(set, args, index, reply) {
        reply.integer(findMember(set, args, index) ? 1 : 0);
        return 0;
      },
    }),
  },
  {
    name: "scard",
    id: 406,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    summary: "Returns how many members a set contains.",
    syntax: "key",
    since: "1.0.0",
    apply: scard,
  },
  {
    name: "smembers",
    id: 409,
    flags: ["readonly"],
    tips: ["nondeterministic_output_order"],
    summary: "Returns every member of a set.",
    syntax: "key",
    since: "1.0.0",
    complexity: "O(N) for N members in the set",
    costsByValue: true,
    apply: smembers,
    long: longElements({
      type: RecordType.set,
      maySort: mayBeAscending,
      poolOf: ({ sets }) => sets,
      rangeOf: (set) => wholeValue(set, MEMBERS),
    }),
  },
]);

const MEMBERS: ElementReply<SetValue> = {
  writeHeader: (reply, count) => reply.set(count),
  write: replyMember,
  bytesOf: (set) => set.memberLength,
};

function sadd(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = openSet(context, args, reply);
  if (set === null) return;
  set.expectNames(args, 2);
  let added = 0;
  if (args.count - 2 >= BUILT_COUNT_MIN && set.count === 0 && set.sortNames(args, 2, 1)) {
    set.build();
    added = set.count;
  } else {
    for (let index = 2; index < args.count; index++) if (addMember(set, args, index)) added++;
  }
  context.events?.modified(1);
  reply.integer(added);
}

function srem(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = openSet(context, args, reply);
  if (set === null) return;
  set.expectNames(args, 2);
  const swept = args.count > 3 ? set.removeNames(args, 2) : -1;
  let removed = Math.max(swept, 0);
  for (let index = swept < 0 ? 2 : args.count; index < args.count; index++) {
    if (!findMember(set, args, index)) continue;
    set.remove();
    removed++;
  }
  context.events?.modified(1);
  reply.integer(removed);
}

function smove(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const source = findKey(context, args, 1);
  const target = findKey(context, args, 2);
  if (source === 0) {
    reply.integer(0);
    return;
  }
  if (rejectWrongType(context, source, reply, RecordType.set)) return;
  if (rejectWrongType(context, target, reply, RecordType.set)) return;
  const set = openSetAt(context, 0, args, 1, source);
  const exists = findMember(set, args, 3);
  if (exists && source !== target) {
    const { expireAt } = set;
    set.remove();
    // Look up and open the destination again, because the removal may have invalidated it.
    context.events?.modified(1, "srem");
    addMovedMember(context, args, findKey(context, args, 2), expireAt);
  }
  reply.integer(exists ? 1 : 0);
}

function sismember(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = readSet(context, args, reply);
  if (set !== null) reply.integer(findMember(set, args, 2) ? 1 : 0);
}

function smismember(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = readSet(context, args, reply);
  if (set === null) return;
  set.expectNames(args, 2);
  reply.array(args.count - 2);
  for (let index = 2; index < args.count; index++) {
    reply.integer(findMember(set, args, index) ? 1 : 0);
  }
}

function scard(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = readSet(context, args, reply);
  if (set !== null) reply.integer(set.count);
}

function smembers(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = readSet(context, args, reply);
  if (set === null) return;
  reply.set(set.count);
  replyMembers(context, set, reply);
}
