// OBJECT ENCODING, FREQ, IDLETIME and REFCOUNT, and MEMORY USAGE. The server implements the other
// subcommands of OBJECT and MEMORY.
import type { Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, peekKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand, defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { encodingOf } from "./encoding.ts";

const POLICY_SWITCH_NOTE =
  "Please note that when switching between policies at runtime LRU and LFU data will take some " +
  "time to adjust.";
const NO_FREQUENCY =
  "ERR An LFU maxmemory policy is not selected, access frequency not tracked. " +
  POLICY_SWITCH_NOTE;
const NO_IDLE_TIME =
  "ERR An LFU maxmemory policy is selected, idle time not tracked. " + POLICY_SWITCH_NOTE;

const shared = {
  flags: ["readonly"],
  keyAccess: ["RO"],
  tips: ["nondeterministic_output"],
  syntax: "key",
} as const;

/** The subcommands of OBJECT except HELP, which the server implements. */
export const objectSubcommands: readonly DataCommand[] = defineCommands("generic", [
  {
    ...shared,
    name: "object|encoding",
    id: 126,
    summary:
      "Returns the name of the encoding that Redis would use for a value of this type and size.",
    since: "2.2.3",
    apply: (context, args, reply) =>
      replyForKey(context, args, reply, (ref) => reply.bulkText(encodingOf(context, args, 2, ref))),
  },
  {
    ...shared,
    name: "object|freq",
    id: 127,
    summary:
      "Returns a key's logarithmic access counter, which is tracked under an LFU eviction policy.",
    since: "4.0.0",
    apply: (context, args, reply) =>
      replyForKey(context, args, reply, (ref) => {
        const frequency = context.keyspace.frequencyOf(ref);
        if (frequency < 0) reply.error(NO_FREQUENCY);
        else reply.integer(frequency);
      }),
  },
  {
    ...shared,
    name: "object|idletime",
    id: 128,
    summary:
      "Returns the seconds since a key was last accessed, or 0 without an LRU eviction policy.",
    since: "2.2.3",
    apply: (context, args, reply) =>
      replyForKey(context, args, reply, (ref) => {
        const { keyspace } = context;
        if (keyspace.frequencyOf(ref) >= 0) reply.error(NO_IDLE_TIME);
        else reply.integer(Math.max(0, keyspace.idleSecondsOf(ref)));
      }),
  },
  {
    ...shared,
    name: "object|refcount",
    id: 129,
    summary: "Returns how many keys share a value, which is always 1.",
    since: "2.2.3",
    apply: (context, args, reply) => replyForKey(context, args, reply, () => reply.integer(1)),
  },
]);

/** Replies with null if the key does not exist, and otherwise calls `replyWith` with its record. */
function replyForKey(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  replyWith: (ref: Ref) => void,
): void {
  const ref = peekKey(context, args, 2);
  if (ref === 0) reply.nil();
  else replyWith(ref);
}

/** The default of SAMPLES: how many children of an inner tree page are examined. */
export const USAGE_SAMPLES = 5;
const OPTIONS_AT = 3;

export const memoryUsageCommand: DataCommand = defineCommand("generic", {
  name: "memory|usage",
  id: 134,
  flags: ["readonly"],
  keyAccess: ["RO"],
  group: "server",
  summary:
    "Returns how many bytes a key and its value use. Large values are estimated by sampling.",
  syntax: "key [SAMPLES count:integer]",
  since: "4.0.0",
  complexity: "O(N) for N samples",
  costsByValue: true,
  apply: memoryUsage,
});

function memoryUsage(context: CommandContext, args: Args, reply: ReplyWriter): void {
  let samples = USAGE_SAMPLES;
  for (let at = OPTIONS_AT; at < args.count; at++) {
    if (!args.is(at, "SAMPLES") || at + 1 === args.count) {
      reply.error(SYNTAX_ERROR);
      return;
    }
    samples = integerArgument(args, ++at);
    if (!(samples >= 0)) {
      reply.error(Number.isNaN(samples) ? NOT_AN_INTEGER : SYNTAX_ERROR);
      return;
    }
  }
  // Measuring a key is neither an access for eviction nor a keyspace hit.
  const ref = context.keyspace.peek(context.database, args.view, args.offset(2), args.length(2));
  if (ref === 0) reply.nil();
  else reply.integer(context.keyspace.bytesOfKey(ref, samples === 0 ? Infinity : samples));
}
