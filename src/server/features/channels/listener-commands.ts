// What clients may do that listen in RESP2, where a message looks like a reply.

/** All that is left to them. */
export const LISTENER_COMMANDS: ReadonlySet<string> = new Set([
  ...["subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe"],
  ...["ping", "quit", "reset"],
]);

/** The error for anything else, in Redis's words. */
export function listenerError(command: string): string {
  const allowed = "(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET";
  return `ERR Can't execute '${command}': only ${allowed} are allowed in this context`;
}
