// Setup commands set the state of a connection. Many clients send them once and continue after an
// error, so a node that cannot run one delays it or closes the connection. See
// docs/internals/sessions.md.
import type { Args } from "../../resp/args.ts";
import type { Session } from "./session.ts";
import { isKvorumLibrary } from "./session-state.ts";
import { type OpenTransaction, WatchedKeys } from "./transaction-state.ts";

/** The setup commands, by name, because a starting node has no command table yet. */
export const SETUP_COMMANDS: ReadonlySet<string> = new Set([
  ...["auth", "hello", "reset", "select", "readonly", "readwrite", "kv.consistency", "kv.trace"],
  ...["multi", "watch", "subscribe", "psubscribe", "ssubscribe", "monitor", "replconf"],
  ...["client|atomic", "client|caching", "client|no-evict", "client|no-touch", "client|reply"],
  ...["client|capa", "client|setinfo", "client|setname", "client|tracking"],
]);

/**
 * Whether the client awaits the reply to each setup command, and gives up after an error. It needs
 * that error quickly, to try another node.
 */
export function checksSetupReplies({ state }: Session): boolean {
  return state.isInProcess || isKvorumLibrary(state);
}

/**
 * Closes the connection after the current reply, because the node has failed a setup command. The
 * commands that follow it do not run.
 */
export function endAfterFailedSetup(session: Session): void {
  if (!checksSetupReplies(session)) session.isEnding = true;
}

/** Call it if a transaction has failed because of the node's state, and not of its commands. */
export function noteFailedTransaction(session: Session, { entries }: OpenTransaction): void {
  if (entries.some(({ isSetup }) => isSetup)) endAfterFailedSetup(session);
}

/**
 * Makes the next EXEC fail, unless the keys of a failed WATCH are watched by then. Closing the
 * connection would not do, because some clients resend the transaction without its WATCH.
 */
export function noteFailedWatch({ state }: Session, args: Args): void {
  (state.watched ??= new WatchedKeys()).addMissed(state.database, args);
}
