// Converts the several forms in which calls accept keys and TTLs into command arguments.
import { isBytes } from "../resp/values.ts";

/** A TTL with an explicit unit. */
export type Duration =
  | {
      /** The TTL in seconds. */
      readonly seconds: number;
    }
  | {
      /** The TTL in milliseconds. */
      readonly ms: number;
    };

/**
 * Returns a TTL in whole milliseconds. An invalid one becomes NaN, which the server rejects. In the
 * durations of date libraries, `seconds` is only one component, so they are converted to a number.
 */
export function millisecondsOf(ttl: number | Duration): number {
  const fields = Object.keys(Object(ttl) as object).length === 1 ? { ...(ttl as Duration) } : {};
  const { seconds, ms = ttl } = fields as { seconds?: number; ms?: number };
  return Math.ceil(seconds === undefined ? (ms as number) : seconds * 1000);
}

/** Returns the keys of `mget`, which JavaScript programs may also pass as separate arguments. */
export function keysOf<Key extends string | Uint8Array>(
  first: readonly Key[] | Key,
  more: readonly Key[],
): readonly Key[] {
  return typeof first === "string" || isBytes(first) ? [first, ...more] : first;
}
