// DIGEST, DELEX and DELIFEQ, and the conditions on a string's value that DELEX shares with SET:
// IFEQ, IFNE, IFDEQ and IFDNE.
import { equalBytes } from "../../base/bytes.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import { findKey, readKey, rejectWrongType, deleteKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { wrongArity } from "../errors.ts";
import { matchOption, OPTION_IFDEQ, OPTION_IFDNE, OPTION_IFEQ } from "./string-options.ts";
import { xxh3 } from "./xxh3.ts";

export const stringDigestCommands: readonly DataCommand[] = defineCommands("string", [
  {
    name: "digest",
    id: 25,
    flags: ["readonly", "fast"],
    summary: "Returns the XXH3 hash of a string as 16 hexadecimal digits.",
    syntax: "key",
    since: "8.4.0",
    complexity: "O(N) for N bytes in the value",
    costsByValue: true,
    apply: digest,
  },
  {
    name: "delex",
    id: 24,
    flags: ["write", "fast"],
    keyAccess: ["RW delete variable_flags"],
    summary:
      "Deletes a key. With a condition, deletes a string only if its value or digest matches, or " +
      "only if it differs.",
    syntax:
      "key [condition=IFEQ ifeq-value | IFNE ifne-value | " +
      "IFDEQ ifdeq-digest | IFDNE ifdne-digest]",
    since: "8.4.0",
    complexity: "O(1), or O(N) if a value of N bytes is compared",
    costsByValue: true,
    events: { class: "g", name: "del" },
    feed: "removes",
    replay: "unchanged",
    redisReplica: "resync",
    blind: false,
    memory: [],
    apply: delex,
  },
  {
    name: "delifeq",
    id: 27,
    flags: ["write", "fast"],
    keyAccess: ["RW access delete"],
    summary:
      "Deletes a string only if it equals the given value. This is Valkey's form of DELEX with " +
      "IFEQ.",
    syntax: "key value",
    since: "9.0.0",
    complexity: "O(N) for N bytes in the value",
    events: { class: "g", name: "del" },
    feed: "removes",
    replay: "unchanged",
    redisReplica: "resync",
    blind: false,
    memory: [],
    apply: delifeq,
  },
]);

function digest(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = readKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  if (ref === 0) reply.nil();
  else reply.bulkText(digestOf(context, ref));
}

function delex(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count === 2) {
    reply.integer(deleteKey(context, args, 1) ? 1 : 0);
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
  if (rejectInvalidDigest(args, 3, option, reply)) return;
  const isMet = matches(context, ref, args, 3, option);
  if (isMet) deleteKey(context, args, 1);
  reply.integer(isMet ? 1 : 0);
}

function delifeq(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = findKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  const isMet = ref !== 0 && matches(context, ref, args, 2, OPTION_IFEQ);
  if (isMet) deleteKey(context, args, 1);
  reply.integer(isMet ? 1 : 0);
}

/** The number of hexadecimal digits in a digest. */
const DIGEST_DIGITS = 16;
const OPTION_DIGEST = OPTION_IFDEQ | OPTION_IFDNE;

/** Returns the digest of a string record as 16 lowercase hexadecimal digits. */
function digestOf({ keyspace }: CommandContext, ref: Ref): string {
  const at = keyspace.valueOffsetOf(ref);
  const hash = xxh3(keyspace.viewOf(ref), at, keyspace.valueLengthOf(ref));
  return hash.toString(16).padStart(DIGEST_DIGITS, "0");
}

/**
 * Replies with an error and returns true if `option` compares digests and argument `index` does not
 * have 16 characters.
 */
export function rejectInvalidDigest(
  args: Args,
  index: number,
  option: number,
  reply: ReplyWriter,
): boolean {
  if ((option & OPTION_DIGEST) === 0 || args.length(index) === DIGEST_DIGITS) return false;
  reply.error("ERR must be exactly 16 hexadecimal characters");
  return true;
}

/** Whether a string record meets the condition `option`, one of `OPTION_MATCH`, for an argument. */
export function matches(
  context: CommandContext,
  ref: Ref,
  args: Args,
  index: number,
  option: number,
): boolean {
  if ((option & OPTION_DIGEST) !== 0) {
    const isEqual = args.text(index).toLowerCase() === digestOf(context, ref);
    return isEqual === (option === OPTION_IFDEQ);
  }
  return equalsArgument(context, ref, args, index) === (option === OPTION_IFEQ);
}

/** Whether the value of a string record equals an argument. */
function equalsArgument(
  { keyspace }: CommandContext,
  ref: Ref,
  args: Args,
  index: number,
): boolean {
  const length = keyspace.valueLengthOf(ref);
  if (args.length(index) !== length) return false;
  const at = keyspace.valueOffsetOf(ref);
  return equalBytes(keyspace.bytesOf(ref), at, args.bytes, args.offset(index), length);
}
