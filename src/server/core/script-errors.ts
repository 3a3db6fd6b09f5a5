// Gives a client the error that its script has raised or returned, without the leader's mark.
import { unmarkScriptError } from "../../resp/script-error-mark.ts";
import type { RespWriter } from "../../resp/writer.ts";
import { isKvorumLibrary, type SessionState } from "./session-state.ts";

const MINUS = 0x2d;

/** Whether a reply in several pieces must pass through {@link restoreScriptError}. */
export function mayBeScriptError(state: SessionState, pieces: readonly Buffer[]): boolean {
  return state.hasSentScripts && pieces[0]?.[0] === MINUS;
}

/** Removes the mark from the reply at offset `from`, unless the client needs it. */
export function restoreScriptError(state: SessionState, writer: RespWriter, from: number): void {
  const { bytes, length } = writer;
  if (from >= length || bytes[from] !== MINUS) return;
  const error = unmarkScriptError(bytes.toString("latin1", from + 1, length - 2));
  if (error === null || needsMark(state)) return;
  writer.length = from;
  writer.raw(Buffer.from(`-${error}\r\n`, "latin1"));
}

/** The library and the HTTP API learn from the mark that the script must not run again. */
function needsMark(state: SessionState): boolean {
  return state.isInProcess || isKvorumLibrary(state);
}
