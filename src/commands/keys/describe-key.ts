// Writes the reply of DEBUG OBJECT, which describes how one replica stores a key.
import { argsOf } from "../../resp/args-builder.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { CORRUPT_VALUE_ERROR, unlessCorrupt } from "../../storage/disk/value-log.ts";
import { findKey } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { encodingOf } from "./encoding.ts";

export function describeKey(context: CommandContext, key: Uint8Array, reply: ReplyWriter): void {
  const args = argsOf(["DEBUG", "OBJECT", key]);
  const ref = unlessCorrupt(() => findKey(context, args, 2));
  const encoding = ref ? unlessCorrupt(() => encodingOf(context, args, 2, ref)) : null;
  if (ref === null || encoding === null) {
    reply.error(ref === 0 ? "ERR no such key" : CORRUPT_VALUE_ERROR);
    return;
  }
  const fields = {
    refcount: 1,
    encoding,
    serializedlength: context.keyspace.valueLengthOf(ref),
    lru: 0,
    lru_seconds_idle: 0,
  };
  const words = Object.entries(fields).map(([name, value]) => `${name}:${value}`);
  reply.simple(`Value at:0x${ref.toString(16)} ${words.join(" ")}`);
}
