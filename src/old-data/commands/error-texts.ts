// The wording of some errors before feature level 11 (docs/internals/feature-levels.md). Never edit
// these texts. Every replica computes the reply of a write and may store it for retries, so a log
// entry must produce the same bytes in every release, or replicas would diverge.
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import type { CommandContext } from "../../commands/command.ts";
import * as errors from "../../commands/reworded-errors.ts";
import { commandSupports } from "../../base/features.ts";

/** Returns `error`, or its legacy wording if the log entry is from before feature level 11. */
export function errorFor(context: CommandContext, error: string): string {
  if (commandSupports(context, "redis8")) return error;
  return LEGACY_TEXTS.get(error) ?? legacyLimitText(error) ?? error;
}

/** Maps each current text to its legacy text. */
const LEGACY_TEXTS = new Map<string, string>([
  [
    errors.TOO_MUCH_WORK,
    "ERR this would hold up all nodes: it looks at more elements than 'command-work-max' " +
      "allows; take fewer or smaller keys at a time",
  ],
  [
    errors.TOKEN_USED,
    "TOKENUSED this token belongs to another write, which has run: give each write its own",
  ],
  [errors.BAD_WAIT, "ERR WAIT takes a number of milliseconds, or 0 to wait for ever"],
  [errors.BAD_COUNTER, "ERR COUNTER takes another key, which is missing or holds a fence"],
  [errors.LOCK_LOST, "LOCK_LOST the lock is not held with this fence: stop what it protects"],
  [errors.TOO_SLOW, "ERR this limit would take more than 285000 years to fill: lower max-burst"],
  [errors.NO_LIMIT, "ERR the key holds a string that is no rate limit: use another key"],
  [
    errors.NOT_STATIC,
    "ERR wrong static path: only a path of single names and indexes makes a value",
  ],
  [
    errors.PASSES_DELAYED,
    "ERR The ID is not below that of the first delayed entry, which would be out of order: " +
      "take a smaller one, or XDEL what XDELAYED lists",
  ],
  [
    errors.NO_DELAYED_ID,
    "ERR With DELAY or AT give * as the ID; or, to copy an entry that XDELAYED lists, its ID " +
      "and AT with the milliseconds of that",
  ],
  [
    errors.LAST_ID_IS_LATER,
    "ERR The last ID of the stream is later than the time of DELAY or AT, so the entry would " +
      "be out of order: take a later time, or another stream",
  ],
  [errors.BAD_TIME, "ERR DELAY and AT take milliseconds from 0 on, for a time below 2^53"],
  [
    errors.NO_ID_FREE,
    "ERR No ID is free between the last one and that of the first delayed entry: try again " +
      "when that is visible",
  ],
  [
    errors.DEAD_LETTER_IS_SOURCE,
    "ERR DEADLETTER must name another stream than those that are read",
  ],
  [
    errors.TRIES_WITHOUT_CLAIM,
    "ERR TRIES is about entries that are claimed: add CLAIM min-idle-time",
  ],
  [errors.SECOND_PAUSE, "ERR XNACK takes one of DELAY, AT and BACKOFF, once"],
  [errors.BAD_PAUSE, "ERR a pause is whole milliseconds, 0 or more"],
]);

/** These texts contain limits, which can change after this module is loaded. */
function legacyLimitText(error: string): string | undefined {
  if (error === errors.tooMuchJson()) {
    const most = limitText(limits.jsonOutputBytesMax);
    return `ERR this would make more than ${most} of JSON: select fewer values`;
  }
  if (error === errors.documentTooLarge()) {
    return (
      `ERR a JSON document may have ${limitText(limits.jsonBytesMax)} in ` +
      `${limits.jsonPiecesMax} pieces at most: divide it among several keys`
    );
  }
  if (error === errors.pathTooLong()) {
    return `ERR a path may have ${limitText(limits.jsonPathBytesMax)} at most`;
  }
  return undefined;
}
