// Drains a server before shutdown: it stops accepting work and finishes the commands in progress.
import { sleep } from "../platform/clock.ts";
import type { RespServer } from "./core/resp-server.ts";
import { isKvorumLibrary } from "./core/session-state.ts";
import type { Session } from "./core/session.ts";

/** The interval at which to check whether all commands have been answered. */
const POLL_MS = 10;
/** A client that has sent nothing for this long most likely has no command in flight. */
const IDLE_MS = 100;

/**
 * Stops accepting connections and commands, and waits until the commands in progress have replies.
 *
 * @param limitMs The maximum time to wait.
 */
export async function drain(server: RespServer, limitMs: number): Promise<void> {
  const { clock, scheduler, sessions } = server;
  const startMs = clock.monotonicMs();
  const closing = server.stopListening();
  for (const session of sessions.values()) {
    // The Kvorum library retries a rejected command on another node, but other clients would treat
    // the rejection as the command's result. So their further input is left unread until their
    // connections are closed.
    if (isKvorumLibrary(session.state)) server.users.rejectForShutdown(session);
    else session.holds.hold();
  }
  server.parts.unblockAll();
  await closing;
  // The Kvorum library disconnects when it receives the rejection. If the server closed first, a
  // command in flight would get no reply, and its caller would have to treat it as a write with an
  // uncertain outcome.
  const isDone = (session: Session): boolean => {
    if (session.openOperations > 0) return false;
    const lastInputMs = Math.max(startMs, session.state.lastInteractionMs);
    return !isKvorumLibrary(session.state) || clock.monotonicMs() - lastInputMs >= IDLE_MS;
  };
  while (![...sessions.values()].every(isDone) && clock.monotonicMs() < startMs + limitMs) {
    await sleep(scheduler, POLL_MS);
  }
}
