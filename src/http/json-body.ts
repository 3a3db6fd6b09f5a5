// Parses untrusted JSON request bodies. Nesting depth and value count are limited before parsing.
import type { z } from "zod";
import { Problem } from "./problem.ts";

/** The maximum nesting depth of a body. */
export const DEPTH_MAX = 32;
/** The maximum number of values in a body. Parsing more would block the event loop. */
export const VALUES_MAX = 1_000_000;
const COMMA = 0x2c;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
/** Brackets and braces differ only in this bit: `[` 5b and `{` 7b, `]` 5d and `}` 7d. */
const CASE_BIT = 0x20;
const OPEN = 0x7b;
const CLOSE = 0x7d;
const MINUS = 0x2d;
const DIGIT_0 = 0x30;
const DIGIT_9 = 0x39;
/** Integers with fewer digits are always exact in JavaScript. */
const INEXACT_DIGITS_MIN = 16;
const INTEGER = /^[1-9]\d*$/;
/** A lookup table with 1 for each byte that can occur in a JSON number. */
const isNumberByte = Uint8Array.from({ length: 256 }, (_, byte) =>
  "0123456789.eE+-".includes(String.fromCharCode(byte)) ? 1 : 0,
);
const quote = Buffer.from('"');

/**
 * Parses a body, or returns undefined if it is empty. Integers that JavaScript would round become
 * strings, because keys and values are stored as text and IDs are often that long.
 *
 * @throws Problem if the body is not valid JSON or exceeds a limit.
 */
export function parseJson(bytes: Buffer): unknown {
  if (bytes.length === 0) return undefined;
  const exact = withQuotes(bytes, longNumbers(bytes));
  try {
    return JSON.parse(exact.toString("utf8"));
  } catch (error) {
    // Omit the parser's message, because it quotes part of the body, which may be a secret.
    throw new Problem(
      "ERR",
      `the body is not valid JSON (${error instanceof Error ? error.name : ""})`,
    );
  }
}

/**
 * Checks a part of a request against its schema.
 *
 * @param where The name of that part in error messages.
 * @throws Problem
 */
export function validate<T>(schema: z.ZodType<T>, value: unknown, where: string): T {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  throw validationProblem(result.error, where);
}

/** Describes the first reason for which the part `where` of a request is invalid. */
export function validationProblem({ issues }: z.ZodError, where: string): Problem {
  const first = issues[0]!;
  const place = [where, ...first.path.map(String)].join(".");
  return new Problem("ERR", `${place}: ${first.message}`);
}

/**
 * Returns alternating start and end offsets of the integers that JavaScript would round.
 *
 * @throws Problem if the body is nested too deeply or has too many values.
 */
function longNumbers(bytes: Buffer): readonly number[] {
  const found: number[] = [];
  let depth = 0;
  let values = 0;
  let inString = false;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at]!;
    if (inString) {
      if (byte === BACKSLASH) at++;
      else if (byte === QUOTE) inString = false;
    } else if (byte === QUOTE) inString = true;
    else if (byte >= DIGIT_0 && byte <= DIGIT_9) {
      const end = numberEnd(bytes, at);
      if (end - at >= INEXACT_DIGITS_MIN && isRounded(bytes.toString("latin1", at, end))) {
        found.push(bytes[at - 1] === MINUS ? at - 1 : at, end);
      }
      at = end - 1;
    } else if (byte === COMMA) values++;
    else if ((byte | CASE_BIT) === OPEN) {
      depth++;
      values++;
    } else if ((byte | CASE_BIT) === CLOSE) depth--;
    if (values > VALUES_MAX)
      throw new Problem("ERR", `the body has more than ${VALUES_MAX} values`);
    if (depth > DEPTH_MAX)
      throw new Problem("ERR", `the body is nested deeper than ${DEPTH_MAX} levels`);
  }
  return found;
}

function numberEnd(bytes: Buffer, start: number): number {
  let end = start + 1;
  while (end < bytes.length && isNumberByte[bytes[end]!] === 1) end++;
  return end;
}

function isRounded(text: string): boolean {
  return INTEGER.test(text) && !Number.isSafeInteger(Number(text));
}

/** Puts quotes around each range. `offsets` has alternating start and end offsets. */
function withQuotes(bytes: Buffer, offsets: readonly number[]): Buffer {
  if (offsets.length === 0) return bytes;
  const starts = [0, ...offsets];
  const pieces = starts.map((start, at) => bytes.subarray(start, starts[at + 1]));
  return Buffer.concat(pieces.flatMap((piece, at) => (at === 0 ? [piece] : [quote, piece])));
}
