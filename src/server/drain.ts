// The end of a server's work: nothing new is taken, what is under way is answered.
import { sleep } from "../platform/clock.ts";
import type { RespServer } from "./core/resp-server.ts";
import type { Session } from "./core/session.ts";

/** How our library names itself. */
const LIBRARY_NAME = "kvorum";
/** How often to look whether all is answered, in milliseconds. */
const STEP_MS = 10;
/** Who was silent for so long has most likely nothing on its way to us, in milliseconds. */
const SILENT_MS = 100;

/**
 * Takes no more connections and commands, and waits until those under way are answered.
 *
 * @param limitMs How long to wait at most.
 */
export async function drain(server: RespServer, limitMs: number): Promise<void> {
  const { clock, scheduler, sessions } = server;
  const startMs = clock.monotonicMs();
  const closing = server.stopListening();
  for (const session of sessions.values()) {
    // Our library goes on elsewhere; other clients would take the refusal for the command's. What
    // they send from now on is not read, and their connections end.
    if (isOurLibrary(session)) server.users.sendAway(session);
    else session.holds.hold();
  }
  server.unblockAll();
  await closing;
  // Our library leaves when it is told to. If we went first, what it has just sent would have no
  // reply, and its caller would have to take it for a write that may have happened.
  const isDone = (session: Session): boolean => {
    if (session.openOperations > 0) return false;
    const heardMs = Math.max(startMs, session.state.lastInteractionMs);
    return !isOurLibrary(session) || clock.monotonicMs() - heardMs >= SILENT_MS;
  };
  while (![...sessions.values()].every(isDone) && clock.monotonicMs() < startMs + limitMs) {
    await sleep(scheduler, STEP_MS);
  }
}

function isOurLibrary({ state }: Session): boolean {
  return state.libraryName === LIBRARY_NAME;
}
