// APPEND and SETRANGE, which change part of a string. Also provides `editString`, with which
// commands modify or grow a string in place if possible.
import { limits } from "../../base/limits/limits.ts";
import { copyBytes } from "../../base/bytes.ts";
import { NO_EXPIRY, RecordType, type Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument, rejectWrongType } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { BAD_OFFSET, NOT_AN_INTEGER, TOO_LONG } from "../errors.ts";

export const stringEditCommands: readonly DataCommand[] = defineCommands("string", [
  {
    name: "append",
    id: 17,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW insert"],
    summary: "Adds bytes to the end of a string. A missing key counts as an empty string.",
    syntax: "key value",
    since: "2.0.0",
    complexity: "O(N) for N bytes in the result",
    costsByValue: true,
    events: { class: "$", name: "append" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: append,
  },
  {
    name: "setrange",
    id: 20,
    flags: ["write", "denyoom"],
    keyAccess: ["RW update"],
    summary:
      "Overwrites part of a string, starting at an offset. Any gap is filled with zero bytes.",
    syntax: "key offset:integer value",
    since: "2.2.0",
    complexity: "O(N) for N bytes in the result",
    costsByValue: true,
    events: { class: "$", name: "setrange" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["padsToByte"],
    apply: setrange,
  },
]);

function append(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = findKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  const oldLength = ref === 0 ? 0 : context.keyspace.valueLengthOf(ref);
  const added = args.length(2);
  if (ref !== 0 && oldLength + added > limits.stringBytesMax) {
    reply.error(TOO_LONG);
    return;
  }
  const grown = ref === 0 ? createString(context, args, added) : extend(context, args, ref, added);
  putArgument(context, args, 2, grown, oldLength);
  reply.integer(oldLength + added);
  context.events?.modified(1);
}

function setrange(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const offset = integerArgument(args, 2);
  if (Number.isNaN(offset)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  if (offset < 0) {
    reply.error(BAD_OFFSET);
    return;
  }
  const ref = findKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  const end = offset + args.length(3);
  if (args.length(3) === 0) {
    reply.integer(ref === 0 ? 0 : context.keyspace.valueLengthOf(ref));
    return;
  }
  if (end > limits.stringBytesMax) {
    reply.error(TOO_LONG);
    return;
  }
  const edited = editString(context, args, ref, end);
  putArgument(context, args, 3, edited, offset);
  reply.integer(context.keyspace.valueLengthOf(edited));
  context.events?.modified(1);
}

/** Copies an argument into a record's value at offset `at`. */
function putArgument(
  context: CommandContext,
  args: Args,
  index: number,
  ref: Ref,
  at: number,
): void {
  const keyspace = context.keyspace;
  copyBytes(
    args.bytes,
    args.view,
    args.offset(index),
    keyspace.bytesToChange(ref, at, args.length(index)),
    keyspace.viewOf(ref),
    keyspace.valueOffsetOf(ref) + at,
    args.length(index),
  );
}

/**
 * Returns a record for the string key in argument 1, which the caller must modify immediately
 * through `bytesToChange`. The record keeps its TTL and gets a new version. Added bytes are zero.
 *
 * @param ref The key's record, or 0 to create the key.
 * @param length The minimum length of the value. A longer value is not truncated.
 * @remarks Nothing is copied if the record has enough capacity and no reader needs its old state.
 */
export function editString(context: CommandContext, args: Args, ref: Ref, length: number): Ref {
  const { keyspace } = context;
  const oldLength = ref === 0 ? 0 : keyspace.valueLengthOf(ref);
  const added = Math.max(0, length - oldLength);
  const edited =
    ref === 0 ? createString(context, args, length) : extend(context, args, ref, added);
  if (added > 0) {
    const end = keyspace.valueOffsetOf(edited) + length;
    keyspace.bytesOf(edited).fill(0, end - added, end);
  }
  return edited;
}

/** Creates a string record for the key in argument 1. The caller must fill its `length` bytes. */
function createString(context: CommandContext, args: Args, length: number): Ref {
  return context.keyspace.create(
    context.database,
    args.bytes,
    args.view,
    args.offset(1),
    args.length(1),
    RecordType.string,
    length,
    NO_EXPIRY,
  );
}

/** Extends a string by `added` bytes, which the caller must fill. */
function extend(context: CommandContext, args: Args, ref: Ref, added: number): Ref {
  return context.keyspace.extend(
    context.database,
    args.bytes,
    args.view,
    args.offset(1),
    args.length(1),
    ref,
    added,
  );
}
