// Parses error replies: the error code (by RESP convention, the first word), the errors that a
// client must distinguish from others with the same code, and the position in the change feed's
// `TOOOLD` error.

const MINUS = 0x2d;
const CODE_BYTES_MAX = 32;
const CODE = /^[A-Z][A-Z0-9_]*$/;

/** The error for too many connections. The text and code are those of Redis. */
export const TOO_MANY_CLIENTS = "ERR max number of clients reached";
/**
 * The error of a node that is shutting down. Redis Cluster clients retry on this code. Kvorum's
 * library recognizes the exact text and switches to another node, so the text is fixed.
 */
export const NODE_STOPPING = "CLUSTERDOWN this node stops: ask another one";

/**
 * The codes which guarantee that a command had no effect, so that clients and proxies may send it
 * again.
 */
export const NOT_APPLIED_CODES: ReadonlySet<string> = new Set([
  ...["ASK", "BUSY", "CLUSTERDOWN", "EXECABORT", "LOADING", "MASTERDOWN", "MAX_CLIENTS"],
  ...["MISCONF", "MOVED", "NOSCRIPT", "OOM", "READONLY", "TOKENUSED", "TOO_LARGE", "TRYAGAIN"],
]);

/** The error with which KV.EXPECT rolls back its transaction. */
export const REPLY_DIFFERS = "CONFLICT a reply differs from its preview";

/** Returns the first word of an error, such as `WRONGTYPE`, by which Redis counts errors. */
export function errorCodeOf(text: string): string {
  const space = text.indexOf(" ");
  return text.slice(0, Math.min(space < 0 ? text.length : space, CODE_BYTES_MAX));
}

/** Returns the error code of a RESP-encoded reply, or an empty string if it is not an error. */
export function errorCodeIn(reply: Uint8Array): string {
  if (reply[0] !== MINUS) return "";
  const start = String.fromCharCode(...reply.subarray(1, 1 + CODE_BYTES_MAX));
  return errorCodeOf(start.replace("\r", " "));
}

/** Splits an error into code and message. An error without a code, as from a script, gets `ERR`. */
export function splitError(text: string): { readonly code: string; readonly message: string } {
  const space = text.indexOf(" ");
  const code = space < 0 ? text : text.slice(0, space);
  return CODE.test(code)
    ? { code, message: text.slice(space + 1) }
    : { code: "ERR", message: text };
}

/** Returns whether a result of {@link splitError} is the error `known`. */
export function isKnownError(
  { code, message }: ReturnType<typeof splitError>,
  known: typeof TOO_MANY_CLIENTS | typeof NODE_STOPPING,
): boolean {
  return `${code} ${message}` === known;
}

/**
 * Returns the change feed's oldest position from a `TOOOLD` message. If the message has none,
 * returns "0", which a reader can also use to start at the oldest change.
 */
export function oldestPositionIn(message: string): string {
  return /^changes before (\S+) /.exec(message)?.[1] ?? "0";
}
