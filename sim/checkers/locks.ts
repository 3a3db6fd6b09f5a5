// Checks locks and rate limits against the replies that clients received. Fencing tokens increase,
// a lock lease has one holder, and a rate limit is never exceeded.
import type { Finding, CheckResult } from "./history.ts";

/**
 * One acquisition of a lock, by an owner that is used only once. `fence` is its fencing token.
 * `invokedAt` and `returnedAt` are real time.
 */
export interface LockAcquisition {
  readonly key: string;
  readonly owner: string;
  readonly fence: number;
  readonly invokedAt: number;
  readonly returnedAt: number;
  /**
   * The time on the shard clock (the replicated clock by which keys expire) until which the lease
   * is known to have lasted, or 0 if unknown.
   */
  leasedUntil: number;
  /** When the owner invoked the release, or Infinity if it never did. */
  releasedAt: number;
}

/** A request that the rate limit allowed, at the shard clock time `atMs`. */
export interface AllowedRequest {
  readonly atMs: number;
  readonly cost: number;
}

/** Checks every pair of acquisitions of the same lock. */
export function checkLocks(acquisitions: readonly LockAcquisition[]): CheckResult {
  const findings: Finding[] = [];
  const sorted = acquisitions.toSorted((left, right) => left.fence - right.fence);
  for (const [at, earlier] of sorted.entries()) {
    for (const later of sorted.slice(at + 1)) {
      const rule = later.key === earlier.key ? violatedRule(earlier, later) : null;
      if (rule !== null) findings.push({ rule, text: `${show(earlier)}\n${show(later)}` });
    }
  }
  return { checkedCount: acquisitions.length, findings, undecided: [] };
}

function violatedRule(earlier: LockAcquisition, later: LockAcquisition): string | null {
  if (earlier.fence === later.fence) return "duplicate fencing token";
  if (later.returnedAt < earlier.invokedAt) return "fencing token decreased";
  // A fencing token is never less than the shard clock time at which it is issued.
  const isWithinLease = later.fence < earlier.leasedUntil;
  return isWithinLease && later.returnedAt < earlier.releasedAt ? "two holders at once" : null;
}

function show({ key, owner, fence, invokedAt, returnedAt, ...end }: LockAcquisition): string {
  const rest = `leased until ${end.leasedUntil}, released at ${end.releasedAt}`;
  return `${owner} got ${key} with ${fence} in ${invokedAt}..${returnedAt}, ${rest}`;
}

/**
 * Checks that no time span admits more than the burst size plus the refill during that span.
 *
 * @param intervalMs The time that it takes to refill one unit.
 */
export function checkRateLimit(
  requests: readonly AllowedRequest[],
  burst: number,
  intervalMs: number,
): CheckResult {
  const findings: Finding[] = [];
  const sorted = requests.toSorted((left, right) => left.atMs - right.atMs);
  for (const [at, first] of sorted.entries()) {
    let passed = 0;
    const last = sorted.slice(at).find(({ atMs, cost }) => {
      passed += cost;
      return (passed - burst) * intervalMs > atMs - first.atMs;
    });
    if (last === undefined) continue;
    const text = `${passed} passed from ${first.atMs} to ${last.atMs}`;
    findings.push({ rule: "rate limit exceeded", text });
  }
  return { checkedCount: requests.length, findings, undecided: [] };
}
