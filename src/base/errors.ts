// The error class for Kvorum's own failures. Expected outcomes are return values instead, bugs are
// invariant violations, and errors of the operating system may pass through with their own codes.

/**
 * The details of an error. They are safe to log, because they never contain user keys, values or
 * secrets.
 */
export type ErrorFacts = Readonly<Record<string, string | number | boolean | null>>;

/**
 * An error with a stable `code`, such as for a bad configuration, a full disk, a corrupt file or a
 * lost leader. Check `code` instead of `message`, whose wording can change between releases.
 *
 * @example
 * try {
 *   await db.incr("visits");
 * } catch (error) {
 *   if (!(error instanceof DbError) || error.code !== "UNCERTAIN") throw error;
 *   console.warn("The visit may or may not have been counted.");
 * }
 */
export class DbError extends Error {
  /** The name of the class, as it appears in stack traces. */
  override readonly name = "DbError";
  /**
   * The stable, uppercase error code. The codes are listed in docs/reference/errors.md. Test it
   * with `hasErrorCode`, so that the compiler checks the spelling.
   */
  readonly code: string;
  /** Structured details, which depend on the code. */
  readonly facts: ErrorFacts;

  /** Creates an error. `cause` is the underlying error, if there is one. */
  constructor(code: string, message: string, facts: ErrorFacts = {}, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
    this.facts = facts;
  }
}

/**
 * Returns the `code` of an error, such as `ENOENT`, or null if it has none. It avoids `instanceof`,
 * because test runners give each file a separate `Error` class.
 */
export function codeOf(error: unknown): unknown {
  return typeof error === "object" && error !== null && "code" in error ? error.code : null;
}

/** How the error reply for a corrupt value starts. The library recognizes it, so it is fixed. */
export const CORRUPT_VALUE_TEXT = "a key's value is corrupt on this node's disk";
