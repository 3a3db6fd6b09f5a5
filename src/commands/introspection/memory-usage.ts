// MEMORY USAGE; the other subcommands of MEMORY are the server's.
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { findKey, integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";

/** How many parts of a page of parts are looked at, unless SAMPLES says. */
const SAMPLES = 5;
const OPTIONS_AT = 3;

/** MEMORY USAGE. */
export const memoryUsageCommand: DataCommand = defineCommand("generic", {
  name: "memory|usage",
  flags: ["readonly"],
  keyAccess: ["RO"],
  group: "server",
  summary: "Bytes that a key takes with its value; of big values a part is looked at.",
  syntax: "key [SAMPLES count:integer]",
  since: "4.0.0",
  complexity: "O(N) in the samples",
  costsByValue: true,
  apply: memoryUsage,
});

function memoryUsage(context: CommandContext, args: Args, reply: Reply): void {
  let samples = SAMPLES;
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
  const ref = findKey(context, args, 2);
  if (ref === 0) reply.nil();
  else reply.integer(context.keyspace.bytesOfKey(ref, samples === 0 ? Infinity : samples));
}
