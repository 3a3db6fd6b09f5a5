// The encoding of a script's error that follows a write and has the code of a rejection. Leaders
// apply it, and it is removed for the client. See docs/internals/outcomes.md.
import { errorCodeOf, NOT_APPLIED_CODES } from "./error-replies.ts";

/** Log entries store this format, and nodes of 0.5.0 show it to clients, so it is fixed. */
const PREFIX = "ERR ";
const SUFFIX = " (the script's earlier writes were applied)";

/** Marks a script's error if it could be taken for a rejection, or for an already marked error. */
export function markScriptError(error: string, hasEffects: boolean): string {
  const isAmbiguous =
    (hasEffects && NOT_APPLIED_CODES.has(errorCodeOf(error))) || unmarkScriptError(error) !== null;
  return isAmbiguous ? PREFIX + error + SUFFIX : error;
}

/** Returns the script's own error, or null if the error reply is not marked. */
export function unmarkScriptError(text: string): string | null {
  const isMarked = text.startsWith(PREFIX) && text.endsWith(SUFFIX);
  return isMarked ? text.slice(PREFIX.length, -SUFFIX.length) : null;
}
