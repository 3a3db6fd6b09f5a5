// A module whose coverage a test measures. The test refers to its line numbers.
import { inspect } from "node:util";

interface Signed {
  readonly value: number;
}

/** Names the sign of a number. */
export function describeSign({ value }: Signed): string {
  // A comment is not code.
  if (value === 0) return "zero";
  if (value < 0) {
    return `negative: ${inspect(value)}`;
  }
  return "positive";
}
/** Returns twice the value. */
export function double(value: number): number {
  return value * 2;
}
