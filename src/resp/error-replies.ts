// All that is read out of an error reply: its first word, which RESP makes its code, the two errors
// that a client must tell from others of their code, and the position that `TOOOLD` names.

const MINUS = 0x2d;
const CODE_BYTES_MAX = 32;
const CODE = /^[A-Z][A-Z0-9_]*$/;

/** Redis's words, and its code for them. */
export const TOO_MANY_CLIENTS = "ERR max number of clients reached";
/** Has the code on which clients of Redis Cluster try again; the library goes to another node. */
export const NODE_STOPS = "CLUSTERDOWN this node stops: ask another one";

/** The first word, whatever it is, as Redis counts errors: `WRONGTYPE`. */
export function errorCodeOf(text: string): string {
  const space = text.indexOf(" ");
  return text.slice(0, Math.min(space < 0 ? text.length : space, CODE_BYTES_MAX));
}

/** The same of a reply in RESP; empty when it is no error. */
export function errorCodeIn(reply: Uint8Array): string {
  if (reply[0] !== MINUS) return "";
  const start = String.fromCharCode(...reply.subarray(1, 1 + CODE_BYTES_MAX));
  return errorCodeOf(start.replace("\r", " "));
}

/** Code and message for programs. What begins with no code, as a script's error may, is `ERR`. */
export function splitError(text: string): { readonly code: string; readonly message: string } {
  const space = text.indexOf(" ");
  const code = space < 0 ? text : text.slice(0, space);
  return CODE.test(code)
    ? { code, message: text.slice(space + 1) }
    : { code: "ERR", message: text };
}

/** Whether a split error is one of the two above. */
export function isSplitOf(
  { code, message }: ReturnType<typeof splitError>,
  known: typeof TOO_MANY_CLIENTS | typeof NODE_STOPS,
): boolean {
  return `${code} ${message}` === known;
}

/** The oldest position of the feed, from the message of `TOOOLD`; "0" stands for it, too. */
export function oldestIn(message: string): string {
  return /^changes before (\S+) /.exec(message)?.[1] ?? "0";
}
