// DIGEST and DELEX: the hash of a string, and deletion on a condition.
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { RecordType } from "../../keyspace/keyspace.ts";
import { findKey, readKey, refuseWrongType, removeKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { wrongArity } from "../errors.ts";
import { digestOf, matches, refuseDigest } from "./string-match.ts";
import { matchOption } from "./string-options.ts";

/** Commands on digests of strings. */
export const stringDigestCommands: readonly DataCommand[] = defineCommands("string", [
  {
    name: "digest",
    flags: ["readonly", "fast"],
    summary: "The XXH3 hash of a string, as 16 hexadecimal digits.",
    syntax: "key",
    since: "8.4.0",
    complexity: "O(N) in the bytes of the value",
    costsByValue: true,
    apply: digest,
  },
  {
    name: "delex",
    flags: ["write", "fast"],
    keyAccess: ["RW delete variable_flags"],
    summary: "Deletes a key, or a string only if it has, or has not, a value or a digest.",
    syntax:
      "key [condition=IFEQ ifeq-value | IFNE ifne-value | " +
      "IFDEQ ifdeq-digest | IFDNE ifdne-digest]",
    since: "8.4.0",
    complexity: "O(1), O(N) in the bytes of a value that is compared",
    costsByValue: true,
    apply: delex,
  },
]);

function digest(context: CommandContext, args: Args, reply: Reply): void {
  const ref = readKey(context, args, 1);
  if (refuseWrongType(context, ref, reply)) return;
  if (ref === 0) reply.nil();
  else reply.bulkText(digestOf(context, ref));
}

function delex(context: CommandContext, args: Args, reply: Reply): void {
  if (args.count === 2) {
    reply.integer(removeKey(context, args, 1) ? 1 : 0);
    return;
  }
  if (args.count !== 4) {
    reply.error(wrongArity("delex"));
    return;
  }
  const ref = findKey(context, args, 1);
  if (ref === 0) {
    reply.integer(0);
    return;
  }
  if (context.keyspace.typeOf(ref) !== RecordType.string) {
    reply.error("ERR Key should be of string type if conditions are specified");
    return;
  }
  const option = matchOption(args, 2);
  if (option === 0) {
    reply.error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    return;
  }
  if (refuseDigest(args, 3, option, reply)) return;
  const isMet = matches(context, ref, args, 3, option);
  if (isMet) removeKey(context, args, 1);
  reply.integer(isMet ? 1 : 0);
}
