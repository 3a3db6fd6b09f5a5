// `db.limit`: a rate limit that all clients share. It wraps CL.THROTTLE, with millisecond precision
// and named options and results.
import { type DatabaseLink, RetryPolicy } from "./link.ts";
import { aCount, aDurationMs, checked, integerFrom } from "./input/checks.ts";
import { checkOptions, type OptionChecks } from "./input/options.ts";

/** A rate limit of `count` requests per `perMs` milliseconds. */
export interface RateLimit {
  /** The number of requests that are allowed per period. It must be a positive integer. */
  readonly count: number;
  /** The length of the period in milliseconds. */
  readonly perMs: number;
  /** The maximum number of requests that are allowed in a burst. Default: `count`. */
  readonly burst?: number;
  /** How many requests this call counts as. With 0, it only checks the limit. Default: 1. */
  readonly cost?: number;
}

/** The result of `Database.limit`. */
export interface LimitVerdict {
  /** Whether the request is allowed. A rejected request consumes nothing. */
  readonly isAllowed: boolean;
  /** The number of further requests that would be allowed now. */
  readonly remaining: number;
  /**
   * Milliseconds until the same call would be allowed. It is 0 if the call was allowed, and
   * `Infinity` if `cost` exceeds `burst`.
   */
  readonly retryAfterMs: number;
  /** Milliseconds until the full burst is available again. */
  readonly resetAfterMs: number;
}

type ThrottleReply = [isRefused: number, limit: number, left: number, retry: number, reset: number];

/** The server's errors would refer to arguments with other names and bounds. */
const CHECKS: OptionChecks<RateLimit> = {
  count: integerFrom(1),
  perMs: aDurationMs,
  burst: integerFrom(1),
  cost: aCount,
};

/** See `Database.limit`. */
export async function consumeRateLimit(
  link: DatabaseLink,
  key: string | Uint8Array,
  limit: RateLimit,
): Promise<LimitVerdict> {
  checkOptions("db.limit", limit, CHECKS);
  const { count, perMs, burst = count, cost = 1 } = limit;
  checked("count", count, CHECKS.count);
  const periodMs = Math.ceil(checked("perMs", perMs, CHECKS.perMs));
  const command = ["CL.THROTTLE", key, burst - 1, count, periodMs, cost, "MS"];
  const reply = (await link.call(command, RetryPolicy.ifNotRun, false)) as ThrottleReply;
  const [isRejected, , remaining, retryMs, resetAfterMs] = reply;
  const retryAfterMs = isRejected === 0 ? 0 : retryMs === -1 ? Infinity : retryMs;
  return { isAllowed: isRejected === 0, remaining, retryAfterMs, resetAfterMs };
}
