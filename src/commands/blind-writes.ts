// Identifies blind writes, which replace or remove values without reading them. They need only
// their keys in memory, so the values may be on disk or even corrupt.
import type { Args } from "../resp/args.ts";
import type { CommandContext, KeyRequirements } from "./command.ts";

const EXPIRY_OPTIONS = ["EX", "PX", "EXAT", "PXAT"];

/**
 * Whether a command needs the values of its keys in memory. An observer always needs them, because
 * it inspects the previous values to report events.
 */
export function needsValues(
  { observer }: CommandContext,
  need: KeyRequirements,
  args: Args,
): boolean {
  return observer !== null || !isBlind(need, args);
}

/** Whether a command replaces or removes values without reading them. */
export function isBlind({ blind }: KeyRequirements, args: Args): boolean {
  if (blind !== "ifPlain") return blind === true;
  return args.count === 3 || (args.count === 5 && EXPIRY_OPTIONS.some((word) => args.is(3, word)));
}

/**
 * Like {@link isBlind}, but for prefetching, which does not decode the arguments. It assumes that
 * two options of `SET` are an expiration time.
 */
export function isLikelyBlind({ blind }: KeyRequirements, argumentCount: number): boolean {
  return blind === "ifPlain" ? argumentCount === 3 || argumentCount === 5 : blind === true;
}
