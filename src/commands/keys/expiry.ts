// The commands on the expiration of keys: EXPIRE and TTL with their variants, and PERSIST. It also
// parses expiration times for other commands, with Redis's 64-bit overflow checks.
import { NO_EXPIRY } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, peekKey, deleteKey, setKeyExpiry } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { type DataRow, defineCommands } from "../define.ts";
import {
  EXPIRE_GT_AND_LT,
  EXPIRE_MIXED_CONDITIONS,
  invalidExpireTime,
  NOT_AN_INTEGER,
  unsupportedOption,
} from "../errors.ts";
import { INT64_MAX, INT64_MIN, parseInt64, parseSafeInteger } from "../integers.ts";

/** The condition bits for NX, XX, GT and LT. */
export const IF_NONE = 1;
export const IF_ANY = 2;
export const IF_GREATER = 4;
export const IF_LESS = 8;

const CONDITIONS = "[condition=NX|XX|GT|LT]";

/**
 * The latest expiration time that is stored, in Unix ms (the year 287396). Later times are accepted
 * up to 2^63 - 1, as in Redis, but are clamped to this value.
 */
export const EXPIRY_MS_MAX: number = Number.MAX_SAFE_INTEGER;

/** The syntax of the options that set an expiration time. */
export const EXPIRY_SYNTAX: string =
  "EX seconds:integer | PX milliseconds:integer | " +
  "EXAT unix-time-seconds:unix-time | PXAT unix-time-milliseconds:unix-time";

/** Up to this amount, multiplying by 1000 and adding a Unix time is always exact. */
const EXACT_AMOUNT_MAX = 8e12;

/**
 * Parses an amount of time and adds it to a base.
 *
 * @param unitMs The milliseconds per unit of the amount: 1 or 1000.
 * @param baseMs The current Unix time in ms for a relative time, or 0 for an absolute one.
 * @returns A Unix time in ms within +-`EXPIRY_MS_MAX`. NaN if the argument is not a 64-bit integer,
 *   and Infinity or -Infinity if the time in milliseconds does not fit in 64 bits.
 */
export function resolveExpiry(args: Args, index: number, unitMs: number, baseMs: number): number {
  const { bytes } = args;
  const offset = args.offset(index);
  const length = args.length(index);
  const amount = parseSafeInteger(bytes, offset, length);
  if (amount <= EXACT_AMOUNT_MAX && amount >= -EXACT_AMOUNT_MAX) return amount * unitMs + baseMs;
  const exact = parseInt64(bytes, offset, length);
  if (exact === undefined) return NaN;
  const relativeMs = exact * BigInt(unitMs);
  if (relativeMs < INT64_MIN) return -Infinity;
  const absoluteMs = relativeMs + BigInt(baseMs);
  if (absoluteMs > INT64_MAX) return Infinity;
  return Math.max(-EXPIRY_MS_MAX, Math.min(EXPIRY_MS_MAX, Number(absoluteMs)));
}

export const expiryCommands: readonly DataCommand[] = defineCommands("generic", [
  expireCommand("expire", 106, 1000, true, "1.0.0"),
  expireCommand("pexpire", 107, 1, true, "2.6.0"),
  expireCommand("expireat", 108, 1000, false, "1.2.0"),
  expireCommand("pexpireat", 109, 1, false, "2.6.0"),
  ttlCommand("ttl", 110, 1000, true, "1.0.0"),
  ttlCommand("pttl", 111, 1, true, "2.6.0"),
  ttlCommand("expiretime", 112, 1000, false, "7.0.0"),
  ttlCommand("pexpiretime", 113, 1, false, "7.0.0"),
  {
    name: "persist",
    id: 114,
    flags: ["write", "fast"],
    keyAccess: ["RW update"],
    summary: "Removes the TTL of a key, so that the key no longer expires.",
    syntax: "key",
    since: "2.2.0",
    events: { class: "g", name: "persist" },
    feed: "updatesTtl",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: persist,
  },
]);

function expireCommand(
  name: string,
  id: number,
  unitMs: number,
  relative: boolean,
  since: string,
): DataRow {
  const unit = unitMs === 1 ? "milliseconds" : "seconds";
  const time = relative ? `${unit}:integer` : `unix-time-${unit}:unix-time`;
  return {
    name,
    id,
    flags: ["write", "fast"],
    keyAccess: ["RW update"],
    summary: relative
      ? `Sets the time to live (TTL) of a key, in ${unit}.`
      : `Sets a key to expire at a Unix time, given in ${unit}.`,
    syntax: `key ${time} ${CONDITIONS}`,
    since,
    events: { class: "g", name: "expire" },
    feed: "updatesTtl",
    replay: { kind: "expiresKey", unit: { ms: unitMs, isRelative: relative } },
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: (context, args, reply) => expire(context, args, reply, name, unitMs, relative),
  };
}

function ttlCommand(
  name: string,
  id: number,
  unitMs: number,
  relative: boolean,
  since: string,
): DataRow {
  const unit = unitMs === 1 ? "milliseconds" : "seconds";
  return {
    name,
    id,
    flags: ["readonly", "fast"],
    ...(relative ? { tips: ["nondeterministic_output"] } : {}),
    summary: relative
      ? `Returns a key's remaining TTL in ${unit}, -1 if it has no TTL, or -2 if it is missing.`
      : `Returns the Unix time in ${unit} at which a key expires, -1 if it has no TTL, or -2 if ` +
        "it is missing.",
    syntax: "key",
    since,
    apply: (context, args, reply) => {
      replyExpiry(context, args, reply, unitMs, relative ? context.nowMs : 0);
    },
  };
}

function expire(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  name: string,
  unitMs: number,
  relative: boolean,
): void {
  const conditions = args.count === 3 ? 0 : parseConditions(args, reply);
  if (conditions < 0) return;
  const expireAtMs = resolveExpiry(args, 2, unitMs, relative ? context.nowMs : 0);
  if (Number.isNaN(expireAtMs)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  if (!Number.isFinite(expireAtMs)) {
    reply.error(invalidExpireTime(name));
    return;
  }
  const ref = findKey(context, args, 1);
  if (ref === 0 || !allowsExpiry(conditions, context.keyspace.expireAtOf(ref), expireAtMs)) {
    reply.integer(0);
    return;
  }
  if (expireAtMs <= context.keyspace.nowMs) deleteKey(context, args, 1);
  else {
    setKeyExpiry(context, args, expireAtMs);
    context.events?.modified(1);
  }
  reply.integer(1);
}

/** Parses the conditions from argument 3 on into bits. Returns -1 after replying with an error. */
function parseConditions(args: Args, reply: ReplyWriter): number {
  let bits = 0;
  for (let index = 3; index < args.count; index++) {
    if (args.is(index, "NX")) bits |= IF_NONE;
    else if (args.is(index, "XX")) bits |= IF_ANY;
    else if (args.is(index, "GT")) bits |= IF_GREATER;
    else if (args.is(index, "LT")) bits |= IF_LESS;
    else {
      reply.error(unsupportedOption(args, index));
      return -1;
    }
  }
  if ((bits & IF_NONE) !== 0 && bits !== IF_NONE) {
    reply.error(EXPIRE_MIXED_CONDITIONS);
    return -1;
  }
  if ((bits & IF_GREATER) !== 0 && (bits & IF_LESS) !== 0) {
    reply.error(EXPIRE_GT_AND_LT);
    return -1;
  }
  return bits;
}

/**
 * Whether the conditions allow changing the expiration time of a key or field. No TTL counts as an
 * infinite TTL.
 */
export function allowsExpiry(conditions: number, currentMs: number, wantedMs: number): boolean {
  const never = currentMs === NO_EXPIRY;
  if ((conditions & IF_NONE) !== 0 && !never) return false;
  if ((conditions & IF_ANY) !== 0 && never) return false;
  if ((conditions & IF_GREATER) !== 0 && (never || wantedMs <= currentMs)) return false;
  return (conditions & IF_LESS) === 0 || never || wantedMs < currentMs;
}

function replyExpiry(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  unitMs: number,
  baseMs: number,
): void {
  const ref = peekKey(context, args, 1);
  if (ref === 0) {
    reply.integer(-2);
    return;
  }
  const expireAtMs = context.keyspace.expireAtOf(ref);
  if (expireAtMs === NO_EXPIRY) {
    reply.integer(-1);
    return;
  }
  const timeMs = expireAtMs - baseMs;
  reply.integer(unitMs === 1 ? timeMs : Math.floor((timeMs + 500) / 1000));
}

function persist(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = findKey(context, args, 1);
  const expires = ref !== 0 && context.keyspace.expireAtOf(ref) !== NO_EXPIRY;
  if (expires) setKeyExpiry(context, args, NO_EXPIRY);
  context.events?.modified(1);
  reply.integer(expires ? 1 : 0);
}
