// Decides whether an atomic transaction or script is rolled back, and builds its single error.
import type { DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { sha1Hex } from "../../lua/sha1.ts";
import type { Args } from "../../resp/args.ts";
import { REPLY_DIFFERS } from "../../resp/error-replies.ts";
import type { RespWriter } from "../../resp/writer.ts";

const ERROR_TYPE = 0x2d;
const LINE_END_BYTES = 2;
/** Null, or an array with nothing else in RESP or JSON: the replies of JSON writes that miss. */
const NO_MATCH = /^(\*0|(\*1\r\n)?(\$-1|_)|\$2\r\n\[\]|\$6\r\n\[null\])\r\n$/;
const NO_MATCH_ERROR = "ERR the path does not exist, or its value has another type";

/** The failure that causes a rollback. */
export interface AtomicFailure {
  /** The original error. It keeps its code, so that clients can still distinguish errors. */
  readonly error: string;
  /** A description of the failed command or script. Empty if only its position is known. */
  readonly culprit: string;
  /** The position in the transaction, starting at 1. It is 0 outside a transaction. */
  readonly position: number;
}

/** The end of a preview, which is rolled back like a failure, but keeps its replies. */
export const PREVIEW_END: AtomicFailure = { error: "", culprit: "", position: 0 };

/**
 * Runs `expectCommand`, and returns the failure or null.
 *
 * @param from The offset of the previous reply.
 */
export function examineReply(
  reply: RespWriter,
  from: number,
  args: Args,
  position: number,
): AtomicFailure | null {
  const previous = reply.bytes.subarray(from, reply.length);
  if (args.is(1, "MATCH")) {
    const isEmpty = NO_MATCH.test(String.fromCharCode(...previous.subarray(0, 16)));
    reply.ok();
    return isEmpty ? { error: NO_MATCH_ERROR, culprit: "", position: position - 1 } : null;
  }
  const digest = sha1Hex(previous);
  if (args.length(1) === 0) {
    reply.bulkText(digest);
    return PREVIEW_END;
  }
  reply.ok();
  return args.text(1) === digest ? null : { error: REPLY_DIFFERS, culprit: "", position };
}

/**
 * If the reply at offset `from` is an error, removes it from the writer and returns it. Else null.
 */
export function takeError(reply: RespWriter, from: number): string | null {
  if (reply.overflowed || reply.length <= from || reply.bytes[from] !== ERROR_TYPE) return null;
  const line = reply.take(from);
  return line.toString("latin1", 1, line.length - LINE_END_BYTES);
}

/**
 * Returns a command's name for the error. It is empty for a command that the session ran itself,
 * because only its reply is available here.
 */
export function commandCulprit({ id, name }: DataCommand): string {
  return id === CommandId.rawReply ? "" : displayName(name);
}

/** Describes a script for the error. `lastCommand` is empty if it has called no command. */
export function scriptCulprit(lastCommand: string): string {
  if (lastCommand === "") return "a script";
  return `a script whose last command was ${displayName(lastCommand)}`;
}

function displayName(name: string): string {
  return name.replace("|", " ").toUpperCase();
}

/** Replaces the replies so far with the error for the client. */
export function replyRollback(reply: RespWriter, failure: AtomicFailure): void {
  if (failure === PREVIEW_END) return;
  const { error, culprit, position } = failure;
  const step = `at command ${position} of the transaction${culprit === "" ? "" : ", "}`;
  reply.take();
  reply.error(`${error} (${position === 0 ? "in " : step}${culprit}; nothing was done)`);
}
