// An index is derived state, so a bug in search fails a query instead of stopping the node.
// Otherwise, one query or document could stop every replica in turn.
import { strict } from "../base/invariant.ts";

/** The reply to a query that has met a bug. */
export const INTERNAL_ERROR = "ERR search failed because of an internal error, which is logged";

/**
 * Returns the text to log for an unexpected exception. Use it only around code that changes nothing
 * but an index.
 *
 * @throws The exception itself in tests and in the simulator.
 */
export function describeFault(error: unknown): string {
  if (strict.invariant !== null) throw error;
  return (error instanceof Error && error.stack) || String(error);
}
