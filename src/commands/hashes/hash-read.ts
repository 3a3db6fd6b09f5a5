// Commands that read hash fields: HGET, HMGET, HGETALL, HKEYS, HVALS, HLEN, HSTRLEN and HEXISTS.
import { RecordType } from "../../storage/keyspace.ts";
import type { HashValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand, LongReadSpec } from "../command.ts";
import { defineCommands } from "../define.ts";
import { longElements, longLookups, wholeValue } from "../long-elements.ts";
import type { ElementReply } from "../random-choice.ts";
import {
  FIELDS,
  findField,
  readFields,
  readHash,
  replyField,
  replyFieldValue,
  replyPair,
} from "./open-hash.ts";

export const hashReadCommands: readonly DataCommand[] = defineCommands("hash", [
  {
    name: "hget",
    id: 354,
    flags: ["readonly", "fast"],
    summary: "Returns the value of one hash field, or null if the field is missing.",
    syntax: "key field",
    since: "2.0.0",
    apply: hget,
  },
  {
    name: "hmget",
    id: 355,
    flags: ["readonly", "fast"],
    summary: "Returns the values of the given hash fields, with null for each missing field.",
    syntax: "key field [field ...]",
    since: "2.0.0",
    complexity: "O(N) for N fields given",
    apply: hmget,
    long: longLookups({
      type: RecordType.hash,
      poolOf: ({ hashes }) => hashes,
      prepare: (hash) => hash.hideExpired(),
      replyFor,
    }),
  },
  {
    name: "hgetall",
    id: 356,
    flags: ["readonly"],
    tips: ["nondeterministic_output_order"],
    summary: "Returns every field of a hash together with its value.",
    syntax: "key",
    since: "2.0.0",
    complexity: "O(N) for N fields in the hash",
    costsByValue: true,
    apply: hgetall,
    long: longHash({
      writeHeader: (reply, count) => reply.map(count),
      write: replyPair,
      bytesOf: (hash) => hash.fieldLength + hash.valueLength,
    }),
  },
  {
    name: "hkeys",
    id: 361,
    flags: ["readonly"],
    tips: ["nondeterministic_output_order"],
    summary: "Returns the name of every field of a hash.",
    syntax: "key",
    since: "2.0.0",
    complexity: "O(N) for N fields in the hash",
    costsByValue: true,
    apply: hkeys,
    long: longHash(FIELDS),
  },
  {
    name: "hvals",
    id: 362,
    flags: ["readonly"],
    tips: ["nondeterministic_output_order"],
    summary: "Returns the value of every field of a hash.",
    syntax: "key",
    since: "2.0.0",
    complexity: "O(N) for N fields in the hash",
    costsByValue: true,
    apply: hvals,
    long: longHash({
      writeHeader: (reply, count) => reply.array(count),
      write: replyFieldValue,
      bytesOf: (hash) => hash.valueLength,
    }),
  },
  {
    name: "hlen",
    id: 358,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    summary: "Returns how many fields a hash contains.",
    syntax: "key",
    since: "2.0.0",
    apply: hlen,
  },
  {
    name: "hstrlen",
    id: 359,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    summary: "Returns the length in bytes of a hash field's value, or 0 if the field is missing.",
    syntax: "key field",
    since: "3.2.0",
    apply: hstrlen,
  },
  {
    name: "hexists",
    id: 360,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    summary: "Returns 1 if a hash contains the field, or 0 if it does not.",
    syntax: "key field",
    since: "2.0.0",
    apply: hexists,
  },
]);

function hget(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = readHash(context, args, reply);
  if (hash === null) return;
  if (findField(hash, args, 2)) replyFieldValue(hash, reply);
  else reply.nil();
}

function hmget(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = readHash(context, args, reply);
  if (hash === null) return;
  hash.expectNames(args, 2);
  reply.array(args.count - 2);
  for (let index = 2; index < args.count; index++) replyFor(hash, args, index, reply);
}

/** Replies with the value of the field in an argument, or null. Returns the value's length. */
function replyFor(hash: HashValue, args: Args, index: number, reply: ReplyWriter): number {
  if (!findField(hash, args, index)) {
    reply.nil();
    return 0;
  }
  replyFieldValue(hash, reply);
  return hash.valueLength;
}

function hgetall(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = readFields(context, args, reply);
  if (hash === null) return;
  reply.map(hash.count);
  for (let more = hash.first(); more; more = hash.next()) replyPair(hash, reply);
}

function hkeys(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = readFields(context, args, reply);
  if (hash === null) return;
  reply.array(hash.count);
  for (let more = hash.first(); more; more = hash.next()) replyField(hash, reply);
}

function hvals(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = readFields(context, args, reply);
  if (hash === null) return;
  reply.array(hash.count);
  for (let more = hash.first(); more; more = hash.next()) replyFieldValue(hash, reply);
}

function hlen(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = readFields(context, args, reply);
  if (hash !== null) reply.integer(hash.count);
}

function hstrlen(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = readHash(context, args, reply);
  if (hash !== null) reply.integer(findField(hash, args, 2) ? hash.valueLength : 0);
}

function hexists(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = readHash(context, args, reply);
  if (hash !== null) reply.integer(findField(hash, args, 2) ? 1 : 0);
}

function longHash(shape: ElementReply<HashValue>): LongReadSpec {
  return longElements({
    type: RecordType.hash,
    poolOf: ({ hashes }) => hashes,
    rangeOf(hash) {
      hash.hideExpired();
      return wholeValue(hash, shape);
    },
  });
}
