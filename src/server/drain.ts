// Drains a server before shutdown: it stops accepting work and finishes the commands in progress.
import { sleep } from "../platform/clock.ts";
import type { RespServer } from "./core/resp-server.ts";
import { isKvorumLibrary } from "./core/session-state.ts";
import type { Session } from "./core/session.ts";

/** The interval at which to check whether all commands have been answered. */
const POLL_MS = 10;
/**
 * A client that has sent nothing during this many checks most likely has no command in flight.
 * Elapsed time would not show that, because timers run before sockets are read after a stall.
 */
const IDLE_POLLS = 10;
/** A client that was active this recently may only be slow to send its next command. */
const ACTIVE_MS = 500;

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
  const pollsMs = [clock.monotonicMs()];
  /** When each session last waited for a reply, after which it is likely to send a command. */
  const waitedMs = new Map<Session, number>();
  const isBusy = (session: Session): boolean => {
    const { openOperations, state } = session;
    const nowMs = pollsMs.at(-1)!;
    if (openOperations > 0) waitedMs.set(session, nowMs);
    const activeMs = Math.max(state.lastInteractionMs, waitedMs.get(session) ?? -Infinity);
    const idleFromMs = Math.min(pollsMs.at(-1 - IDLE_POLLS) ?? -Infinity, nowMs - ACTIVE_MS);
    return openOperations > 0 || (isKvorumLibrary(state) && activeMs > idleFromMs);
  };
  const busyCount = (): number => [...sessions.values()].filter(isBusy).length;
  while (busyCount() > 0 && clock.monotonicMs() < startMs + limitMs) {
    await sleep(scheduler, POLL_MS);
    pollsMs.push(clock.monotonicMs());
  }
}
