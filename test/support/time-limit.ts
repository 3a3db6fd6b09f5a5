// Time limits of tests. The documented limits apply as written only with `STRICT_TIMES=1`, which
// the release tier sets, because they need an idle machine.

/** Something that takes this many times its limit is broken, even on a busy machine. */
const TOLERANCE = 4;

/** The limit to compare with, in milliseconds. */
export function timeLimit(limitMs: number): number {
  return process.env["STRICT_TIMES"] === "1" ? limitMs : limitMs * TOLERANCE;
}

/**
 * A test stopped waiting for a process or a reply. The test runner may rerun a file that fails with
 * nothing else, so never throw this for a wrong result.
 */
export class TimeoutError extends Error {
  override readonly name = "TimeoutError";
}
