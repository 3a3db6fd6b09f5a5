// The type that defines and documents a built-in limit. The other files in this directory define
// the limits, grouped by topic.

/** The unit of a limit's value. */
export type LimitUnit = "bytes" | "ms" | "number";

/** Returns the value of another limit, given its name. */
export type LimitLookup = (name: string) => number;

/** A built-in limit. Work that exceeds it is rejected, delayed or handled differently. */
export interface Limit {
  /** A constant, or a function of other limits if the values must be consistent with each other. */
  readonly value: number | ((of: LimitLookup) => number);
  readonly unit: LimitUnit;
  /** What it limits, and why if that is not obvious. */
  readonly description: string;
  /** What happens when the limit is exceeded, and what the user sees. */
  readonly whenExceeded: string;
  /**
   * The range from which simulations pick a random value, so that they exceed the limit. It is
   * absent if simulations do not vary the limit directly.
   */
  readonly simulatedRange?: readonly [number, number];
  /**
   * Marks a tuning value, which the reference page omits. Leave it out if users can reach the limit
   * as an error, a refusal, or a visible timeout or cap.
   */
  readonly isInternal?: true;
}

export const KIB = 1024;
export const MIB: number = 1024 * KIB;
const GIB = 1024 * MIB;

/** Formats a byte limit for error messages and the reference page, such as `16 MiB`. */
export function limitText(bytes: number): string {
  if (bytes < KIB) return `${bytes} bytes`;
  const [unit, name] = bytes < MIB ? [KIB, "KiB"] : [MIB, "MiB"];
  return bytes % GIB === 0 ? `${bytes / GIB} GiB` : `${Number((bytes / unit).toFixed(1))} ${name}`;
}
