// Commands that increment hash fields: HINCRBY, which is exact for 64 bits, and HINCRBYFLOAT.
import { KEEP_EXPIRY } from "../../storage/keyspace.ts";
import type { HashValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { FLOAT_OVERFLOW, INCREMENT_OVERFLOW, NOT_A_FLOAT, NOT_AN_INTEGER } from "../errors.ts";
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
import { addLongDoubles, formatLongDouble, parseLongDoubleBytes } from "../long-double.ts";
import { findField, openHash } from "./open-hash.ts";

const FIELD_NOT_AN_INTEGER = "ERR hash value is not an integer";
const FIELD_NOT_A_FLOAT = "ERR hash value is not a float";
const INFINITE_INCREMENT = "ERR value is NaN or Infinity";

export const hashCounterCommands: readonly DataCommand[] = defineCommands("hash", [
  {
    name: "hincrby",
    id: 363,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW access update"],
    summary: "Adds an integer to the value of a hash field. A missing field counts as 0.",
    syntax: "key field increment:integer",
    since: "2.0.0",
    events: { class: "h", name: "hincrby" },
    feed: "incrementsField",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: hincrby,
  },
  {
    name: "hincrbyfloat",
    id: 364,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW access update"],
    summary:
      "Adds a floating-point number to the value of a hash field. A missing field counts as 0.",
    syntax: "key field increment:double",
    since: "2.6.0",
    events: { class: "h", name: "hincrbyfloat" },
    feed: "incrementsField",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: hincrbyfloat,
  },
]);

function hincrby(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const increment = parseSafeInteger(args.bytes, args.offset(3), args.length(3));
  const isExact = !Number.isNaN(increment);
  const long = isExact ? 0n : parseInt64(args.bytes, args.offset(3), args.length(3));
  if (long === undefined) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const hash = openHash(context, args, reply);
  if (hash === null) return;
  const exists = findField(hash, args, 2);
  const value = exists ? parseSafeInteger(hash.bytes, hash.valueOffset, hash.valueLength) : 0;
  const sum = value + increment;
  if (Number.isSafeInteger(sum)) {
    putText(context, hash, args, writeInteger(NUMBER_BYTES, sum));
    reply.integer(sum);
    return;
  }
  const exact = exists ? parseInt64(hash.bytes, hash.valueOffset, hash.valueLength) : 0n;
  if (exact === undefined) reply.error(FIELD_NOT_AN_INTEGER);
  else putExact(context, hash, args, exact + (isExact ? BigInt(increment) : long), reply);
}

/** Stores `sum` in the field in argument 2 and replies with it, unless it overflows 64 bits. */
function putExact(
  context: CommandContext,
  hash: HashValue,
  args: Args,
  sum: bigint,
  reply: ReplyWriter,
): void {
  if (sum > INT64_MAX || sum < INT64_MIN) {
    reply.error(INCREMENT_OVERFLOW);
    return;
  }
  const text = sum.toString();
  putText(context, hash, args, writeAscii(NUMBER_BYTES, text));
  reply.integerText(text);
}

function hincrbyfloat(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const increment = parseLongDoubleBytes(args.bytes, args.offset(3), args.length(3));
  if (increment === undefined || increment === "infinite") {
    reply.error(increment === undefined ? NOT_A_FLOAT : INFINITE_INCREMENT);
    return;
  }
  const hash = openHash(context, args, reply);
  if (hash === null) return;
  const value = findField(hash, args, 2)
    ? parseLongDoubleBytes(hash.bytes, hash.valueOffset, hash.valueLength)
    : { mantissa: 0n, exponent: 0 };
  if (value === undefined) {
    reply.error(FIELD_NOT_A_FLOAT);
    return;
  }
  const sum = value === "infinite" ? value : addLongDoubles(value, increment);
  if (sum === "infinite") {
    reply.error(FLOAT_OVERFLOW);
    return;
  }
  const length = writeAscii(NUMBER_BYTES, formatLongDouble(sum));
  putText(context, hash, args, length);
  reply.bulk(NUMBER_BYTES, NUMBER_VIEW, 0, length);
}

/** Sets the field in argument 2 to the start of `NUMBER_BYTES`, and keeps its TTL. */
function putText(context: CommandContext, hash: HashValue, args: Args, length: number): void {
  const [offset, nameLength, { bytes, view }] = [args.offset(2), args.length(2), args];
  hash.put(bytes, view, offset, nameLength, NUMBER_BYTES, NUMBER_VIEW, 0, length, KEEP_EXPIRY);
  context.events?.addField(2);
  context.events?.modified(1);
}
