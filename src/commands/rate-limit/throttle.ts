// CL.THROTTLE, a rate limiter that uses the generic cell rate algorithm (GCRA) and replies like
// redis-cell. Its only state is the time at which all admitted requests are paid for (the
// theoretical arrival time).
import { limits } from "../../base/limits/limits.ts";
import type { Ref } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, rejectWrongType, storeText } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { parseSafeInteger } from "../integers.ts";
import { errorFor } from "../../old-data/commands/error-texts.ts";
import { NO_LIMIT, TOO_SLOW } from "../reworded-errors.ts";
import { entrySupports } from "../../base/features.ts";

export const throttleCommand: DataCommand = defineCommand("string", {
  name: "cl.throttle",
  id: 641,
  flags: ["write", "denyoom", "fast"],
  keyAccess: ["RW access update"],
  tips: ["nondeterministic_output"],
  summary:
    "Counts a request against a rate limit. Returns whether it was rejected and how much quota " +
    "remains.",
  syntax: "key max-burst:integer count:integer period:integer [quantity:integer] [MS]",
  since: "0.3.0",
  events: { class: "$", name: "set" },
  feed: "stores",
  replay: "unchanged",
  redisReplica: "resync",
  blind: false,
  memory: [],
  apply: throttle,
});

const BAD_RATE = "ERR count and period must be above 0, max-burst and quantity 0 or more";

const NS_PER_MS = 1_000_000n;
// COMPAT(data 0.3.0)
/** Unix nanoseconds, as redis-cell stores them. Release 0.3.0 could add a fraction: `17+1/3`. */
const STATE = /^(\d{1,22})(?:\+(\d{1,16})\/([1-9]\d{0,15}))?$/;
const STATE_BYTES_MAX = 56;

/** The parsed arguments. Times are in ticks of 1/`count` ns, so that all of them are integers. */
interface ThrottleRequest {
  readonly count: bigint;
  /** The largest quantity that is admitted at once: max-burst plus one. */
  readonly limit: number;
  /** The cost of a quantity of one, and the cost of this request. */
  readonly interval: bigint;
  readonly cost: bigint;
  /** The unit of the period, and of the times in the reply. */
  readonly unit: bigint;
}

function throttle(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const request = requestOf(args);
  if (typeof request === "string") {
    reply.error(request);
    return;
  }
  const { count, limit, interval, cost, unit } = request;
  const perMs = NS_PER_MS * count;
  const now = BigInt(context.nowMs) * perMs;
  const tolerance = BigInt(limit) * interval;
  if (roundedUp(now + tolerance, perMs) > Number.MAX_SAFE_INTEGER) {
    reply.error(errorFor(context, TOO_SLOW));
    return;
  }
  const ref = findKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  const paidAt = ref === 0 ? now : storedTime(context, ref, count);
  if (paidAt === null) {
    reply.error(errorFor(context, NO_LIMIT));
    return;
  }
  const isCurrent = entrySupports(context.semantics, "redis8");
  const stored = paidAt > now ? paidAt - now : 0n;
  const before = isCurrent ? withinLimit(stored, request) : stored;
  const excess = before + cost - tolerance;
  const isRejected = excess > 0n;
  const debt = isRejected ? before : before + cost;
  if (debt !== before) {
    const time = isCurrent ? wholeNanoseconds(now + before, cost, count) : now + debt;
    storeText(context, args, textOf(time, count), roundedUp(now + debt, perMs));
    context.events?.set(1, true);
  }
  reply.array(5);
  reply.integer(isRejected ? 1 : 0);
  reply.integer(limit);
  reply.integer(debt < tolerance ? Number((tolerance - debt) / interval) : 0);
  // A quantity above the whole limit is never admitted, so it has no retry time.
  reply.integer(isRejected && cost <= tolerance ? roundedUp(excess, unit) : -1);
  reply.integer(roundedUp(debt, unit));
}

/**
 * Moves the time in the string at argument 1 forward if it is a rate limit, and keeps the key's
 * expiration. A rate limit has no type of its own, but expires at the time that it contains.
 */
export function shiftRateLimit(context: CommandContext, args: Args, ref: Ref, ms: number): void {
  const expireAtMs = context.keyspace.expireAtOf(ref);
  const paidAt = storedTime(context, ref, 1n);
  if (paidAt === null || roundedUp(paidAt, NS_PER_MS) !== expireAtMs) return;
  storeText(context, args, textOf(paidAt + BigInt(ms) * NS_PER_MS, 1n), expireAtMs);
}

/**
 * Caps the debt, which is how far the stored time is ahead of now. A debt above the whole limit
 * (plus an allowance for clock skew) was incurred under other parameters. The state does not record
 * those, so the request is treated as the last one that fits.
 */
function withinLimit(debt: bigint, { count, limit, interval, cost }: ThrottleRequest): bigint {
  const tolerance = BigInt(limit) * interval;
  if (debt <= tolerance + BigInt(limits.throttleSkewMsMax) * NS_PER_MS * count) return debt;
  return tolerance - (cost > 0n && cost <= tolerance ? cost : interval);
}

/**
 * Adds a cost to a time, in ticks. It rounds down, so that a full burst always fits, but every
 * request costs at least one nanosecond.
 */
function wholeNanoseconds(time: bigint, cost: bigint, count: bigint): bigint {
  return ((time + (cost < count ? count : cost)) / count) * count;
}

function requestOf(args: Args): ThrottleRequest | string {
  const isInMs = args.count > 5 && args.is(args.count - 1, "MS");
  const end = isInMs ? args.count - 1 : args.count;
  if (end > 6) return SYNTAX_ERROR;
  const at = (index: number): number =>
    parseSafeInteger(args.bytes, args.offset(index), args.length(index));
  const [burst, count, period, quantity] = [at(2), at(3), at(4), end === 6 ? at(5) : 1];
  // The reply contains max-burst plus one, which must also be a safe integer.
  if (!Number.isSafeInteger(burst + 1) || Number.isNaN(count + period + quantity)) {
    return NOT_AN_INTEGER;
  }
  if (burst < 0 || count <= 0 || period <= 0 || quantity < 0) return BAD_RATE;
  const unitNs = isInMs ? NS_PER_MS : 1000n * NS_PER_MS;
  const interval = BigInt(period) * unitNs;
  return {
    count: BigInt(count),
    limit: burst + 1,
    interval,
    cost: BigInt(quantity) * interval,
    unit: unitNs * BigInt(count),
  };
}

/**
 * Returns the stored time in ticks, rounded up if it was written with another count. Returns null
 * if the string is not a valid time.
 */
function storedTime({ keyspace }: CommandContext, ref: Ref, count: bigint): bigint | null {
  const length = keyspace.valueLengthOf(ref);
  if (length > STATE_BYTES_MAX) return null;
  const at = keyspace.valueOffsetOf(ref);
  const state = STATE.exec(String.fromCharCode(...keyspace.bytesOf(ref).subarray(at, at + length)));
  if (state === null) return null;
  const [, ns, part = "0", parts = "1"] = state;
  const time = BigInt(ns!) * count + (BigInt(part) * count + BigInt(parts) - 1n) / BigInt(parts);
  return roundedUp(time, NS_PER_MS * count) > Number.MAX_SAFE_INTEGER ? null : time;
}

function textOf(time: bigint, count: bigint): string {
  const part = time % count;
  return part === 0n ? `${time / count}` : `${time / count}+${part}/${count}`;
}

function roundedUp(ticks: bigint, unit: bigint): number {
  return Number((ticks + unit - 1n) / unit);
}
