// KV.RECORD: what is known of a key at one moment, for HTTP's headers and conditions.
import { NO_EXPIRY, RecordType } from "../../keyspace/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { readKey, replyValue } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { TYPE_NAMES } from "./keys.ts";

/** KV.RECORD, for the table. */
export const recordCommand: DataCommand = defineCommand("generic", {
  name: "kv.record",
  flags: ["readonly", "fast"],
  tips: ["nondeterministic_output"],
  summary:
    "Type, milliseconds left (-1: no expiry), version and, of a string, value of a key; or null.",
  syntax: "key",
  since: "0.1.0",
  apply: record,
});

function record(context: CommandContext, args: Args, reply: Reply): void {
  const { keyspace } = context;
  const ref = readKey(context, args, 1);
  if (ref === 0) {
    reply.nil();
    return;
  }
  const type = keyspace.typeOf(ref);
  const expireAtMs = keyspace.expireAtOf(ref);
  reply.array(4);
  reply.bulkText(TYPE_NAMES[type]!);
  reply.integer(expireAtMs === NO_EXPIRY ? -1 : Math.max(0, expireAtMs - context.nowMs));
  reply.bulkText(`${keyspace.versionIndexOf(ref)}.${keyspace.versionPositionOf(ref)}`);
  replyValue(context, type === RecordType.string ? ref : 0, reply);
}
