// Commands that change part of a string: APPEND, SETRANGE.
import { limits } from "../../base/limits/limits.ts";
import { copyBytes } from "../../base/bytes.ts";
import type { Ref } from "../../keyspace/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { findKey, integerArgument, refuseWrongType } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { BAD_OFFSET, NOT_AN_INTEGER, TOO_LONG } from "../errors.ts";
import { editString, extend, remakeString } from "./string-room.ts";

/** Commands that change part of a string. */
export const stringEditCommands: readonly DataCommand[] = defineCommands("string", [
  {
    name: "append",
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW insert"],
    summary: "Adds bytes to the end of a string; a missing key counts as empty.",
    syntax: "key value",
    since: "2.0.0",
    complexity: "O(N) in the bytes of the result",
    costsByValue: true,
    apply: append,
  },
  {
    name: "setrange",
    flags: ["write", "denyoom"],
    keyAccess: ["RW update"],
    summary: "Overwrites bytes of a string from an offset on, filling a gap with zero bytes.",
    syntax: "key offset:integer value",
    since: "2.2.0",
    complexity: "O(N) in the bytes of the result",
    costsByValue: true,
    apply: setrange,
  },
]);

function append(context: CommandContext, args: Args, reply: Reply): void {
  const ref = findKey(context, args, 1);
  if (refuseWrongType(context, ref, reply)) return;
  const oldLength = ref === 0 ? 0 : context.keyspace.valueLengthOf(ref);
  const added = args.length(2);
  if (ref !== 0 && oldLength + added > limits.stringBytesMax) {
    reply.error(TOO_LONG);
    return;
  }
  const grown = ref === 0 ? remakeString(context, args, added) : extend(context, args, ref, added);
  putArgument(context, args, 2, grown, oldLength);
  reply.integer(oldLength + added);
}

function setrange(context: CommandContext, args: Args, reply: Reply): void {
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
  if (refuseWrongType(context, ref, reply)) return;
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
}

/** Copies an argument's bytes into a record's value at `at`. */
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
    keyspace.bytesOf(ref),
    keyspace.viewOf(ref),
    keyspace.valueOffsetOf(ref) + at,
    args.length(index),
  );
}
