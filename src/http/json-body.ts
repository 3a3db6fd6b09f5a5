// Parses untrusted JSON request bodies. A scan before the parser limits their size, and finds what
// `JSON.parse` would silently change or drop.
import { isUtf8 } from "node:buffer";
import { Problem } from "./problem.ts";
import { quotedName } from "./validation.ts";

/** The maximum nesting depth of a body. */
export const DEPTH_MAX = 32;
/** The maximum number of values in a body. Parsing more would block the event loop. */
export const VALUES_MAX = 1_000_000;
const COMMA = 0x2c;
const COLON = 0x3a;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const LETTER_U = 0x75;
/** Brackets and braces differ only in this bit: `[` 5b and `{` 7b, `]` 5d and `}` 7d. */
const CASE_BIT = 0x20;
const OPEN = 0x7b;
const CLOSE = 0x7d;
const MINUS = 0x2d;
const DIGIT_0 = 0x30;
const DIGIT_9 = 0x39;
/** Without an exponent, a shorter number is always exact in JavaScript. */
const INEXACT_LENGTH_MIN = 16;
/** After this many bytes of a string, a call into C++ finds its end faster than a loop. */
const LOOP_BYTES_MAX = 128;
const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i;
const INTEGER = /^-?\d+$/;
/** A lookup table with 1 for each byte that can occur in a JSON number. */
const isNumberByte = Uint8Array.from({ length: 256 }, (_, byte) =>
  "0123456789.eE+-".includes(String.fromCharCode(byte)) ? 1 : 0,
);
const quote = Buffer.from('"');

/** Why a string with half of a surrogate pair is rejected. */
export const NOT_UNICODE = "a string has a lone surrogate, which UTF-8 cannot encode";

/**
 * Parses a body, or returns undefined if it is empty. Numbers that JavaScript would round become
 * strings, because keys and values are stored as text and IDs are often that long.
 *
 * @param allowsLoneSurrogates Set it if the caller checks each string itself.
 * @throws Problem if the body is not valid JSON, exceeds a limit, or cannot be kept as it is.
 */
export function parseJson(bytes: Buffer, allowsLoneSurrogates = false): unknown {
  if (bytes.length === 0) return undefined;
  if (!isUtf8(bytes))
    throw new Problem("ERR", 'the body is not valid UTF-8. Send binary data as {"base64": "..."}');
  const { rounded, hasLoneSurrogate } = scan(bytes, DEPTH_MAX, VALUES_MAX);
  if (hasLoneSurrogate && !allowsLoneSurrogates) throw new Problem("ERR", `body: ${NOT_UNICODE}`);
  return parseText(withQuotes(bytes, rounded).toString());
}

/** @throws Problem if a valid JSON document would lose a member, because its name is repeated. */
export function requireUniqueNames(bytes: Buffer): void {
  scan(bytes, Infinity, Infinity);
}

function parseText(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    // Omit the parser's message, because it quotes part of the body, which may be a secret.
    throw error instanceof SyntaxError ? notJson() : error;
  }
}

function notJson(): Problem {
  return new Problem("ERR", "the body is not valid JSON");
}

interface Scan {
  /** Alternating start and end offsets of the numbers that JavaScript would round. */
  readonly rounded: number[];
  hasLoneSurrogate: boolean;
}

/** @throws Problem if the body exceeds a limit, or an object has two members with one name. */
function scan(bytes: Buffer, depthMax: number, valuesMax: number): Scan {
  const found: Scan = { rounded: [], hasLoneSurrogate: false };
  /** The member names of each open object or array. */
  const open: (Set<string> | null)[] = [];
  let values = 0;
  let scalars = 0;
  /** The offset of the last string, or -1 after it was used as a name. */
  let stringAt = -1;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!;
    if (byte === QUOTE) {
      scalars++;
      stringAt = at;
      let hasCodeUnit = false;
      for (at++; at < bytes.length && bytes[at] !== QUOTE; at++) {
        if (bytes[at] === BACKSLASH) hasCodeUnit = bytes[++at] === LETTER_U || hasCodeUnit;
        else if (at - stringAt === LOOP_BYTES_MAX) at = plainEnd(bytes, at) - 1;
      }
      if (hasCodeUnit && !stringIn(bytes, stringAt, at + 1).isWellFormed())
        found.hasLoneSurrogate = true;
    } else if (byte === COLON) {
      if (stringAt < 0 || open.length === 0) throw notJson();
      const names = (open[open.length - 1] ??= new Set());
      const name = stringIn(bytes, stringAt, at);
      if (names.has(name)) throw new Problem("ERR", `body: ${quotedName(name)} occurs twice`);
      names.add(name);
      stringAt = -1;
    } else if (byte >= DIGIT_0 && byte <= DIGIT_9) {
      const start = bytes[at - 1] === MINUS ? at - 1 : at;
      let end = at + 1;
      let isPlain = true;
      for (; end < bytes.length && isNumberByte[bytes[end]!] === 1; end++)
        if (bytes[end]! > DIGIT_9) isPlain = false;
      const mayRound = !isPlain || end - at >= INEXACT_LENGTH_MIN;
      if (mayRound && isRounded(bytes.toString("latin1", start, end)))
        found.rounded.push(start, end);
      scalars++;
      at = end - 1;
    } else if (byte === COMMA) values++;
    else if ((byte | CASE_BIT) === OPEN) {
      open.push(null);
      values++;
    } else if ((byte | CASE_BIT) === CLOSE) open.pop();
    // Each value has at most one name. Without this check, a body without commas has no limit.
    if (scalars > 2 * values + 1) throw notJson();
    if (values > valuesMax) throw new Problem("ERR", `the body has more than ${valuesMax} values`);
    if (open.length > depthMax)
      throw new Problem("ERR", `the body is nested deeper than ${depthMax} levels`);
  }
  return found;
}

/** Skips the bytes of a string that are neither quotes nor backslashes, from one such byte on. */
function plainEnd(bytes: Buffer, from: number): number {
  const end = Math.max(from + 1, bytes.indexOf(QUOTE, from));
  const escapeAt = bytes.subarray(from, end).indexOf(BACKSLASH);
  return escapeAt < 0 ? end : from + escapeAt;
}

function stringIn(bytes: Buffer, start: number, end: number): string {
  return parseText(bytes.toString("utf8", start, end)) as string;
}

/** Whether JavaScript would write a JSON number with another value, or could not count with it. */
function isRounded(text: string): boolean {
  if (!NUMBER.test(text)) return false;
  const value = Number(text);
  if (INTEGER.test(text)) return !Number.isSafeInteger(value);
  return digitsOf(String(value)) !== digitsOf(text);
}

/** Returns the significant digits of a number's text. */
function digitsOf(text: string): string {
  const [mantissa = ""] = text.split(/e/i, 1);
  return /[1-9](?:\d*[1-9])?/.exec(mantissa.replace(".", ""))?.[0] ?? "";
}

/** Puts quotes around each range. `offsets` has alternating start and end offsets. */
function withQuotes(bytes: Buffer, offsets: readonly number[]): Buffer {
  if (offsets.length === 0) return bytes;
  const starts = [0, ...offsets];
  const pieces = starts.map((start, at) => bytes.subarray(start, starts[at + 1]));
  return Buffer.concat(pieces.flatMap((piece, at) => (at === 0 ? [piece] : [quote, piece])));
}
