// SETBIT and GETBIT, which write and read one bit of a string.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument, readKey, rejectWrongType } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { editString } from "../strings/string-edit.ts";
import { BAD_BIT_OFFSET, bitOffsetArgument } from "./bit-arguments.ts";

const BAD_BIT = "ERR bit is not an integer or out of range";

export const singleBitCommands: readonly DataCommand[] = defineCommands("bitmap", [
  {
    name: "setbit",
    id: 41,
    flags: ["write", "denyoom"],
    keyAccess: ["RW access update"],
    summary:
      "Sets one bit of a string and returns its previous value. The string grows if necessary.",
    syntax: "key offset:integer value:integer",
    since: "2.2.0",
    complexity: "O(1), or O(N) if the string grows to N bytes",
    costsByValue: true,
    events: { class: "$", name: "setbit" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["padsToBit"],
    apply: setbit,
  },
  {
    name: "getbit",
    id: 42,
    flags: ["readonly", "fast"],
    summary: "Returns one bit of a string, or 0 if the offset is past the end.",
    syntax: "key offset:integer",
    since: "2.2.0",
    apply: getbit,
  },
]);

function setbit(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const offset = bitOffsetArgument(args, 2);
  if (Number.isNaN(offset)) {
    reply.error(BAD_BIT_OFFSET);
    return;
  }
  const bit = integerArgument(args, 3);
  if (bit !== 0 && bit !== 1) {
    reply.error(BAD_BIT);
    return;
  }
  const ref = findKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  const old = bitAt(context, ref, offset);
  const at = offset >>> 3;
  const grows = ref === 0 || at >= context.keyspace.valueLengthOf(ref);
  if (grows || bit !== old) {
    const edited = editString(context, args, ref, at + 1);
    const bytes = context.keyspace.bytesToChange(edited, at, 1);
    bytes[context.keyspace.valueOffsetOf(edited) + at]! ^= (bit ^ old) << (7 - (offset & 7));
    context.events?.modified(1);
  }
  reply.integer(old);
}

function getbit(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const offset = bitOffsetArgument(args, 2);
  if (Number.isNaN(offset)) {
    reply.error(BAD_BIT_OFFSET);
    return;
  }
  const ref = readKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  reply.integer(bitAt(context, ref, offset));
}

/** Returns one bit of a string record, or 0 if `ref` is 0 or the offset is past the end. */
function bitAt({ keyspace }: CommandContext, ref: number, offset: number): number {
  const at = offset >>> 3;
  if (ref === 0 || at >= keyspace.valueLengthOf(ref)) return 0;
  const byte = keyspace.bytesOf(ref)[keyspace.valueOffsetOf(ref) + at]!;
  return (byte >>> (7 - (offset & 7))) & 1;
}
