// Splits the RESP replies of shards into their elements without copying, and joins elements. The
// input must be well formed.

const LF = 0x0a;
const MINUS = 0x2d;
/** The length of the header of an array with two elements. */
export const PAIR_HEAD_BYTES = 4;
/** The most that the type, the length and the line ends add to a bulk string. */
const FRAMING_BYTES_MAX = 16;
const [BULK, VERBATIM, BULK_ERROR, ARRAY, SET, PUSH, MAP] = Buffer.from("$=!*~>%");

/** A bulk string in a reply, both with its RESP framing (`whole`) and without it (`content`). */
export interface ReplyString {
  readonly whole: Uint8Array;
  readonly content: Uint8Array;
}

/** Returns the number after the type byte at `at`, or -1 if it is negative. */
export function numberAt(reply: Uint8Array, at = 0): number {
  let value = 0;
  if (reply[at + 1] === MINUS) return -1;
  for (let offset = at + 1; reply[offset]! >= 0x30; offset++)
    value = value * 10 + reply[offset]! - 0x30;
  return value;
}

/** Most lines are so short that a loop is faster than a call into C++. */
function afterLine(reply: Uint8Array, at: number): number {
  let next = at;
  while (next < reply.length && reply[next++] !== LF);
  return next;
}

/** Returns the bulk string that starts at `at`. */
export function stringAt(reply: Uint8Array, at: number): ReplyString {
  const from = afterLine(reply, at);
  const end = from + numberAt(reply, at);
  return { whole: reply.subarray(at, end + 2), content: reply.subarray(from, end) };
}

/** Returns the end offset of the RESP2 or RESP3 value that starts at `at`. */
export function endOf(reply: Uint8Array, at: number): number {
  let next = at;
  for (let left = 1; left > 0; left--) {
    const type = reply[next]!;
    const length = numberAt(reply, next);
    next = afterLine(reply, next);
    if (length < 0) continue;
    if (type === BULK || type === VERBATIM || type === BULK_ERROR) next += length + 2;
    else if (type === ARRAY || type === SET || type === PUSH) left += length;
    else if (type === MAP) left += 2 * length;
  }
  return next;
}

/** Returns the encoded elements of a reply that consists of one array. */
export function itemsOf(reply: Uint8Array): Uint8Array[] {
  const items: Uint8Array[] = [];
  for (let at = reply.indexOf(LF) + 1; at < reply.length;) {
    const end = endOf(reply, at);
    items.push(reply.subarray(at, end));
    at = end;
  }
  return items;
}

/** Returns the elements of the array of bulk strings that starts at `at`. */
export function stringsAt(reply: Uint8Array, at = 0): ReplyString[] {
  const strings: ReplyString[] = [];
  let next = reply.indexOf(LF, at) + 1;
  for (let left = numberAt(reply, at); left > 0; left--) {
    const string = stringAt(reply, next);
    strings.push(string);
    next += string.whole.length;
  }
  return strings;
}

/**
 * Returns the array of the bulk strings that `keeps` accepts. It allocates nothing for each string,
 * because there may be millions.
 */
export function filterStrings(
  reply: Uint8Array,
  keeps: (offset: number, length: number) => boolean,
): Buffer {
  const kept = Buffer.allocUnsafe(reply.length);
  let [count, size] = [0, 0];
  for (let at = reply.indexOf(LF) + 1; at < reply.length;) {
    const length = numberAt(reply, at);
    let from = at;
    while (reply[from++] !== LF);
    const end = from + length + 2;
    if (keeps(from, length)) {
      count++;
      while (at < end) kept[size++] = reply[at++]!;
    }
    at = end;
  }
  return Buffer.concat([Buffer.from(`*${count}\r\n`), kept.subarray(0, size)]);
}

/** Joins encoded elements into an array. */
export function arrayOf(items: readonly Uint8Array[]): Buffer {
  return Buffer.concat([Buffer.from(`*${items.length}\r\n`), ...items]);
}

/** Joins bulk strings into an array. */
export function arrayOfStrings(strings: readonly ReplyString[]): Buffer {
  return arrayOf(strings.map(({ whole }) => whole));
}

/** Encodes an array of bulk strings. */
export function arrayOfContents(contents: readonly Uint8Array[]): Buffer {
  const size = contents.reduce((sum, { length }) => sum + length + FRAMING_BYTES_MAX, 0);
  const array = Buffer.allocUnsafe(FRAMING_BYTES_MAX + size);
  let at = array.write(`*${contents.length}`, "latin1");
  const add = (text: string): void => {
    for (let nth = 0; nth < text.length; nth++) array[at++] = text.charCodeAt(nth);
  };
  for (const content of contents) {
    add(`\r\n$${content.length}\r\n`);
    array.set(content, at);
    at += content.length;
  }
  add("\r\n");
  return array.subarray(0, at);
}

/** Splits a reply of `SCAN`. With `withType`, each key's `whole` includes the type after it. */
export function scanPageOf(
  reply: Uint8Array,
  withType = false,
): { cursor: string; keys: ReplyString[] } {
  const { whole, content } = stringAt(reply, PAIR_HEAD_BYTES);
  const strings = stringsAt(reply, PAIR_HEAD_BYTES + whole.length);
  const keys = withType ? pairsOf(strings) : strings;
  return { cursor: Buffer.from(content).toString(), keys };
}

/** Extends every other string of one reply over the string that follows it. */
function pairsOf(strings: readonly ReplyString[]): ReplyString[] {
  return Array.from({ length: strings.length / 2 }, (_, at) => {
    const { whole, content } = strings[2 * at]!;
    const length = whole.length + strings[2 * at + 1]!.whole.length;
    return { whole: new Uint8Array(whole.buffer, whole.byteOffset, length), content };
  });
}

/** Returns only the cursor of a reply of `SCAN`. */
export function scanCursorOf(reply: Uint8Array): string {
  return Buffer.from(stringAt(reply, PAIR_HEAD_BYTES).content).toString();
}

/** Builds a reply of `SCAN` from keys that {@link scanPageOf} has returned. */
export function scanReply(cursor: string, keys: readonly ReplyString[], withType: boolean): Buffer {
  const count = withType ? 2 * keys.length : keys.length;
  const head = Buffer.from(`*2\r\n$${cursor.length}\r\n${cursor}\r\n*${count}\r\n`);
  return Buffer.concat([head, ...keys.map(({ whole }) => whole)]);
}
