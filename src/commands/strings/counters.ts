// Commands that increment strings: INCR, DECR, INCRBY and DECRBY, which are exact for 64 bits, and
// INCRBYFLOAT.
import { KEEP_EXPIRY, NO_EXPIRY, type Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, rejectWrongType, storeBytes, storeText } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import {
  DECREMENT_OVERFLOW,
  FLOAT_OVERFLOW,
  INCREMENT_OVERFLOW,
  NOT_A_FLOAT,
  NOT_AN_INTEGER,
} from "../errors.ts";
import {
  INT64_MAX,
  INT64_MIN,
  NUMBER_BYTES,
  NUMBER_VIEW,
  parseInt64,
  parseSafeInteger,
  writeAscii,
  writeInteger,
} from "../integers.ts";
import {
  addLongDoubles,
  formatLongDouble,
  parseLongDouble,
  parseLongDoubleBytes,
} from "../long-double.ts";

export const counterCommands: readonly DataCommand[] = defineCommands("string", [
  {
    name: "incr",
    id: 12,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW access update"],
    summary: "Adds 1 to the integer stored at a key. A missing key counts as 0.",
    syntax: "key",
    since: "1.0.0",
    events: { class: "$", name: "incrby" },
    feed: "increments",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: (context, args, reply) => addNumber(context, args, reply, 1),
  },
  {
    name: "decr",
    id: 13,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW access update"],
    summary: "Subtracts 1 from the integer stored at a key. A missing key counts as 0.",
    syntax: "key",
    since: "1.0.0",
    events: { class: "$", name: "incrby" },
    feed: "increments",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: (context, args, reply) => addNumber(context, args, reply, -1),
  },
  {
    name: "incrby",
    id: 14,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW access update"],
    summary: "Adds an amount to the integer stored at a key. A missing key counts as 0.",
    syntax: "key increment:integer",
    since: "1.0.0",
    events: { class: "$", name: "incrby" },
    feed: "increments",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: incrby,
  },
  {
    name: "decrby",
    id: 15,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW access update"],
    summary: "Subtracts an amount from the integer stored at a key. A missing key counts as 0.",
    syntax: "key decrement:integer",
    since: "1.0.0",
    events: { class: "$", name: "incrby" },
    feed: "increments",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: decrby,
  },
  {
    name: "incrbyfloat",
    id: 16,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW access update"],
    summary:
      "Adds a floating-point amount to the number stored at a key. A missing key counts as 0.",
    syntax: "key increment:double",
    since: "2.6.0",
    events: { class: "$", name: "incrbyfloat" },
    feed: "increments",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: incrbyfloat,
  },
]);

function incrby(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const increment = parseSafeInteger(args.bytes, args.offset(2), args.length(2));
  if (!Number.isNaN(increment)) {
    addNumber(context, args, reply, increment);
    return;
  }
  const exact = parseInt64(args.bytes, args.offset(2), args.length(2));
  if (exact === undefined) reply.error(NOT_AN_INTEGER);
  else addExact(context, args, reply, exact);
}

function decrby(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const decrement = parseSafeInteger(args.bytes, args.offset(2), args.length(2));
  if (!Number.isNaN(decrement)) {
    addNumber(context, args, reply, -decrement);
    return;
  }
  const exact = parseInt64(args.bytes, args.offset(2), args.length(2));
  if (exact === undefined) reply.error(NOT_AN_INTEGER);
  else if (exact === INT64_MIN) reply.error(DECREMENT_OVERFLOW);
  else addExact(context, args, reply, -exact);
}

/** Adds a safe integer. Falls back to `addExact` if the value or the sum is not a safe integer. */
function addNumber(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  increment: number,
): void {
  const keyspace = context.keyspace;
  const ref = findKey(context, args, 1);
  let value = 0;
  if (ref !== 0) {
    if (rejectWrongType(context, ref, reply)) return;
    value = parseSafeInteger(
      keyspace.bytesOf(ref),
      keyspace.valueOffsetOf(ref),
      keyspace.valueLengthOf(ref),
    );
  }
  const sum = value + increment;
  if (!Number.isSafeInteger(sum)) {
    addExact(context, args, reply, BigInt(increment));
    return;
  }
  storeDigits(context, args, ref, writeInteger(NUMBER_BYTES, sum));
  context.events?.modified(1);
  reply.integer(sum);
}

function addExact(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  increment: bigint,
): void {
  const keyspace = context.keyspace;
  const ref = findKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  const value =
    ref === 0
      ? 0n
      : parseInt64(keyspace.bytesOf(ref), keyspace.valueOffsetOf(ref), keyspace.valueLengthOf(ref));
  if (value === undefined) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const sum = value + increment;
  if (sum > INT64_MAX || sum < INT64_MIN) {
    reply.error(INCREMENT_OVERFLOW);
    return;
  }
  const text = sum.toString();
  storeDigits(context, args, ref, writeAscii(NUMBER_BYTES, text));
  context.events?.modified(1);
  reply.integerText(text);
}

function storeDigits(context: CommandContext, args: Args, ref: Ref, length: number): void {
  if (ref !== 0 && context.keyspace.overwriteString(ref, NUMBER_BYTES, NUMBER_VIEW, 0, length))
    return;
  storeBytes(
    context,
    args,
    1,
    NUMBER_BYTES,
    NUMBER_VIEW,
    length,
    ref === 0 ? NO_EXPIRY : KEEP_EXPIRY,
  );
}

function incrbyfloat(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const keyspace = context.keyspace;
  const ref = findKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  const value =
    ref === 0
      ? parseLongDouble("0")
      : parseLongDoubleBytes(
          keyspace.bytesOf(ref),
          keyspace.valueOffsetOf(ref),
          keyspace.valueLengthOf(ref),
        );
  const increment = parseLongDoubleBytes(args.bytes, args.offset(2), args.length(2));
  if (value === undefined || increment === undefined) {
    reply.error(NOT_A_FLOAT);
    return;
  }
  const bothFinite = value !== "infinite" && increment !== "infinite";
  const sum = bothFinite ? addLongDoubles(value, increment) : "infinite";
  if (sum === "infinite") {
    reply.error(FLOAT_OVERFLOW);
    return;
  }
  const text = formatLongDouble(sum);
  storeText(context, args, text, ref === 0 ? NO_EXPIRY : KEEP_EXPIRY);
  context.events?.modified(1);
  reply.bulkText(text);
}
