// Checks client-side caching. A client caches a value until it receives an invalidation, so every
// value that is still cached after the writes have stopped must be current.
import type { Finding, CheckResult } from "./history.ts";

/** A value that a client still had in its cache after all writes had stopped. */
export interface CachedValue {
  readonly key: string;
  /** The number of the connection that cached the value. */
  readonly connection: number;
  readonly cached: string | null;
  readonly value: string | null;
}

/**
 * Reports each cached value that differs from the key's current value.
 * @param cachedCount The total number of values that were cached during the run.
 */
export function checkClientCaches(cachedCount: number, last: readonly CachedValue[]): CheckResult {
  const findings = last
    .filter(({ cached, value }) => cached !== value)
    .map(({ key, connection, cached, value }): Finding => {
      const text = `connection ${connection} has ${cached} for ${key}, which is ${value}`;
      return { rule: "stale value still cached", text };
    });
  return { checkedCount: cachedCount, findings, undecided: [] };
}
