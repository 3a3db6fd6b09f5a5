// Converts the several forms in which calls accept keys and TTLs into command arguments.
import { isBytes } from "../resp/values.ts";
import { requireNoSurplus } from "./input/argument-limits.ts";
import { anArray, aNumber, check, checked, isRecord, tagOf } from "./input/checks.ts";
import { checkOptions } from "./input/options.ts";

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

const aDuration = check(
  "a number of milliseconds, { seconds } or { ms }",
  (ttl) => isRecord(ttl) && Object.keys(ttl).length === 1,
);

/** Returns a TTL in whole milliseconds. @throws DbError `BAD_CALL` */
export function millisecondsOf(ttl: number | Duration): number {
  if (typeof ttl === "number") return Math.ceil(checked("the TTL", ttl, aNumber));
  const units = checked("the TTL", ttl, aDuration) as { seconds?: number; ms?: number };
  checkOptions("the TTL", units, { seconds: aNumber, ms: aNumber });
  return millisecondsOf(units.seconds === undefined ? units.ms! : units.seconds * 1000);
}

/** Returns the keys of `mget`, which JavaScript programs may also pass as separate arguments. */
export function keysOf<Key extends string | Uint8Array>(
  first: readonly Key[] | Key,
  more: readonly Key[],
): readonly Key[] {
  if (typeof first === "string" || isBytes(first)) return [first, ...more];
  requireNoSurplus("mget with an array", 1, first, ...more);
  const keys: readonly Key[] = first;
  return tagOf(keys) === "Set" ? [...keys] : checked("the keys of mget", keys, anArray);
}
