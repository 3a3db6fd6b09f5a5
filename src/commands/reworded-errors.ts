// Errors whose wording changed with feature level 11. A data command must reply with one of them
// through `errorFor` in error-texts.ts, which gives older log entries the older text.
import { limitText } from "../base/limits/limit.ts";
import { limits } from "../base/limits/limits.ts";

/** The command exceeds `command-work-max` and has changed nothing. */
export const TOO_MUCH_WORK: string =
  "ERR the command would block all replicas because it processes more elements than " +
  "'command-work-max' allows: use fewer or smaller keys per command";
export const TOKEN_USED: string =
  "TOKENUSED this idempotency token was already used for a different write: use a new token " +
  "for each write";

export const BAD_WAIT =
  "ERR WAIT must be a positive number of milliseconds, or 0 to wait indefinitely";
export const BAD_COUNTER: string =
  "ERR COUNTER must be a key other than the lock, and must either not exist or contain a " +
  "fencing token";
export const LOCK_LOST =
  "LOCK_LOST the lock is not held with this fencing token: stop the work that the lock protects";

export const TOO_SLOW =
  "ERR this rate limit would take more than 285000 years to refill: lower max-burst";
export const NO_LIMIT =
  "ERR the key contains a string that is not the state of a rate limit: use another key";

export const NOT_STATIC =
  "ERR wrong static path: to create a value, each step of the path must be a single name or index";

export const PASSES_DELAYED: string =
  "ERR The ID must be smaller than the ID of the first delayed entry: use a smaller ID, or " +
  "use XDEL to delete the entries that XDELAYED lists";
export const NO_DELAYED_ID: string =
  "ERR With DELAY or AT, the ID must be *. To copy an entry that XDELAYED lists, use its ID, " +
  "which must not exist in this stream, and set AT to the milliseconds part of that ID";
export const LAST_ID_IS_LATER: string =
  "ERR The entry would be out of order because the last ID of the stream is later than the " +
  "DELAY or AT time: use a later time or another stream";
export const BAD_TIME =
  "ERR DELAY and AT must be 0 or more milliseconds, and the resulting time must be less than 2^53";
export const NO_ID_FREE: string =
  "ERR No ID is available between the last ID of the stream and the first delayed entry: try " +
  "again after that entry becomes visible";
export const DEAD_LETTER_IS_SOURCE =
  "ERR The DEADLETTER stream must be different from the source streams";
export const TRIES_WITHOUT_CLAIM =
  "ERR TRIES applies only to claimed entries: add CLAIM min-idle-time";
export const SECOND_PAUSE = "ERR XNACK accepts only one DELAY, AT or BACKOFF option";
export const BAD_PAUSE =
  "ERR DELAY, AT and BACKOFF require a whole number of milliseconds, 0 or more";

/** For a JSON command that exceeds `jsonOutputBytesMax`. */
export function tooMuchJson(): string {
  const most = limitText(limits.jsonOutputBytesMax);
  return `ERR the command would produce more than ${most} of JSON: select fewer values`;
}

/** For a JSON document that exceeds `jsonBytesMax` or `jsonPiecesMax`. */
export function documentTooLarge(): string {
  return (
    `ERR a JSON document is limited to ${limitText(limits.jsonBytesMax)} and ` +
    `${limits.jsonPiecesMax} separately stored pieces: split it across several keys`
  );
}

/** For a JSON path that exceeds `jsonPathBytesMax`. */
export function pathTooLong(): string {
  return `ERR the JSON path is longer than the limit of ${limitText(limits.jsonPathBytesMax)}`;
}
