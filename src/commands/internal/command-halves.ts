// Internal writes that do one shard's half of a command with two keys, where no client command has
// the same effect and events. See docs/internals/cross-shard-commands.md.
import type { Args } from "../../resp/args.ts";
import { argsFrom, argumentsOf } from "../../resp/args-builder.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RecordType } from "../../storage/keyspace.ts";
import {
  applyObserved,
  findKey,
  FIRST_KEY,
  integerArgument,
  rejectWrongType,
} from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { eventRanks } from "./event-ranks.ts";
import { internalCommand } from "../define.ts";
import { acquireLock } from "../locks/lock-commands.ts";
import { addMovedMember } from "../sets/set-expiry.ts";
import {
  addDeadLetter,
  collectDeadLetters,
  hasFreeDeadLetterId,
  rejectBadDeadLetterKey,
} from "../streams/dead-letters.ts";
import { xnackCommand } from "../streams/xnack.ts";
import { xreadgroupCommand } from "../streams/xreadgroup.ts";
import { packNames, unpackNames } from "./txn-format.ts";
import { replyBytes } from "./txn-steps.ts";

const NO_SOURCES = { first: 1, last: 0 };
const shared = { since: "0.5.0", flags: ["write"], keys: FIRST_KEY } as const;

export const commandHalves: readonly DataCommand[] = [
  internalCommand("set", {
    ...shared,
    name: "kvorum.receive-member",
    arity: 4,
    keys: { first: 2, last: 2, step: 1 },
    summary: "Internal: adds the member of SMOVE to its destination.",
    events: { class: "s", name: "sadd" },
    feed: "receivesMember",
    apply: receiveMember,
  }),
  internalCommand("stream", {
    ...shared,
    name: "kvorum.take-dead-letters",
    arity: -10,
    summary: "Internal: runs XNACK or XREADGROUP on one stream, and returns its dead letters.",
    complexity: "That of the command",
    costsByValue: true,
    apply: takeDeadLetters,
  }),
  internalCommand("stream", {
    ...shared,
    name: "kvorum.add-dead-letters",
    arity: -2,
    summary: "Internal: adds dead letters from other shards to a stream.",
    complexity: "O(M log N) for M dead letters and N entries",
    apply: addDeadLetters,
  }),
  internalCommand("string", {
    ...shared,
    name: "kvorum.lock-above",
    arity: 5,
    summary: "Internal: runs KV.LOCK with the value of its counter, which follows the lease.",
    events: { class: "$", name: "set" },
    feed: "stores",
    apply(context, args, reply) {
      acquireLock(context, args, reply, () => integerArgument(args, 4));
    },
  }),
];

/** The arguments are those of `SMOVE`, with the member's expiration time in place of the source. */
function receiveMember(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = findKey(context, args, 2);
  if (rejectWrongType(context, ref, reply, RecordType.set)) return;
  addMovedMember(context, args, ref, integerArgument(args, 1));
  reply.ok();
}

/**
 * The arguments are the stream, the maximum number of dead letters, and the command with its name.
 * Replies with the command's reply and an array of encoded dead letters.
 */
function takeDeadLetters(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const command = args.is(3, "XNACK") ? xnackCommand : xreadgroupCommand;
  reply.array(2);
  const letters = collectDeadLetters(integerArgument(args, 2), () =>
    applyObserved(command, context, argsFrom(args, 3), reply),
  );
  reply.array(letters.length);
  for (const letter of letters) replyBytes(reply, packNames(argumentsOf(letter, 0)));
}

/**
 * The arguments are the stream and encoded dead letters. Replies with -1 if the stream still has a
 * free ID afterward, and otherwise with the number of dead letters that were added.
 */
function addDeadLetters(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (rejectBadDeadLetterKey(context, args, 1, NO_SOURCES, reply)) return;
  let index = 2;
  for (; index < args.count && hasFreeDeadLetterId(context, args, 1); index++) {
    addDeadLetter(context, args.bytesAt(1), unpackNames(args.bytesAt(index)));
    eventRanks.advance();
  }
  reply.integer(hasFreeDeadLetterId(context, args, 1) ? -1 : index - 2);
}
