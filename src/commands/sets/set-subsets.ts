// SPOP, SRANDMEMBER and SSCAN, which remove or return a subset of a set's members.
import type { SetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_POSITIVE, SYNTAX_ERROR } from "../errors.ts";
import {
  chooseIndexes,
  type ElementReply,
  parseRandomCount,
  randomIndex,
  replyRandomElements,
} from "../random-choice.ts";
import { removeExpiredMembers } from "../element-expiry/expiry-commands.ts";
import { expectWork } from "../work.ts";
import { replyMembers } from "./integer-order.ts";
import { openSet, readSet, replyMember } from "./open-set.ts";
import { sscan } from "./set-scan.ts";

export const setSubsetCommands: readonly DataCommand[] = defineCommands("set", [
  {
    name: "spop",
    id: 407,
    flags: ["write", "fast"],
    keyAccess: ["RW access delete"],
    tips: ["nondeterministic_output"],
    summary: "Removes randomly chosen members from a set and returns them.",
    syntax: "key [count:integer]",
    since: "1.0.0",
    complexity: "O(N log M) for N members returned out of M",
    costsByValue: true,
    events: { class: "s", name: "spop" },
    feed: "alreadyRecorded",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["returnsCount"],
    apply: spop,
  },
  {
    name: "srandmember",
    id: 408,
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Returns randomly chosen members of a set. With a negative count, members can repeat.",
    syntax: "key [count:integer]",
    since: "1.0.0",
    complexity: "O(N log M) for N members returned out of M",
    costsByValue: true,
    apply: srandmember,
  },
  {
    name: "sscan",
    id: 417,
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Iterates over a set with a cursor, returning one batch of members per call.",
    syntax: "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer]",
    since: "2.8.0",
    complexity: "O(1) per call with the default COUNT, O(N) for a full iteration",
    costsByValue: true,
    apply: sscan,
  },
]);

const MEMBERS: ElementReply<SetValue> = {
  writeHeader: (reply, count) => reply.array(count),
  write: replyMember,
  bytesOf: (set) => set.memberLength,
};

function spop(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hasCount = args.count > 2;
  if (args.count > 3) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const count = hasCount ? integerArgument(args, 2) : 1;
  if (!(count >= 0)) {
    reply.error(NOT_POSITIVE);
    return;
  }
  const set = openSet(context, args, reply);
  if (set === null) return;
  expectWork(context, Math.min(count, set.count));
  if (count > 0 && count < set.count) removeExpiredMembers(context, set);
  if (hasCount && count >= set.count) popAll(context, set, reply);
  else if (hasCount) popSome(context, args, set, count, reply);
  else if (set.seekIndex(randomIndex(context, set.count))) popCurrent(context, args, set, reply);
  else reply.nil();
  context.events?.modified(1);
}

function popCurrent(
  { recorder }: CommandContext,
  args: Args,
  set: SetValue,
  reply: ReplyWriter,
): void {
  replyMember(set, reply);
  recorder?.onRandomPop(args, set.bytes, set.view, set.memberOffset, set.memberLength);
  set.remove();
}

function popAll(context: CommandContext, set: SetValue, reply: ReplyWriter): void {
  reply.set(set.count);
  if (set.count === 0) return;
  replyMembers(context, set, reply);
  set.removeKey();
}

function popSome(
  context: CommandContext,
  args: Args,
  set: SetValue,
  count: number,
  reply: ReplyWriter,
): void {
  const chosen = chooseIndexes(context, count, set.count);
  reply.set(count);
  // Remove the highest index first, so that the remaining indexes stay valid.
  for (let place = count - 1; place >= 0; place--) {
    set.seekIndex(chosen[place]!);
    popCurrent(context, args, set, reply);
  }
}

function srandmember(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const hasCount = args.count === 3;
  const count = hasCount ? parseRandomCount(args, 2, false, reply) : 1;
  if (Number.isNaN(count)) return;
  const set = readSet(context, args, reply);
  if (set === null) return;
  if (hasCount && count >= set.count) {
    expectWork(context, set.count);
    reply.array(set.count);
    replyMembers(context, set, reply);
  } else if (hasCount) replyRandomElements(context, set, count, MEMBERS, reply);
  else if (set.seekIndex(randomIndex(context, set.count))) replyMember(set, reply);
  else reply.nil();
}
