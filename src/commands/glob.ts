// Matches bytes against Redis's glob patterns: `*`, `?`, `[a-z]`, `[^a]`, `\x`. The algorithm is
// iterative, so it needs no stack and never takes exponential time.

const STAR = 0x2a;
const QUESTION = 0x3f;
const OPEN = 0x5b;
const CLOSE = 0x5d;
const CARET = 0x5e;
const DASH = 0x2d;
const BACKSLASH = 0x5c;

/**
 * The most steps that one match may take, a few tenths of a second. Only crafted texts and patterns
 * of many kilobytes need more.
 */
export const GLOB_STEPS_MAX: number = 2 ** 26;

/** The steps of the current match, counted as pattern bytes examined. */
let steps = 0;

/**
 * Whether a text matches a glob pattern, both given as ranges of bytes.
 *
 * The rules are those of Redis's `stringmatchlen`, including its quirks: an unclosed bracket ends
 * with the pattern, `[a-]` is a range up to `]`, and an empty text matches only the empty pattern,
 * not `*` (commands treat a single `*` as no pattern). Bytes are compared as unsigned values.
 *
 * A text that takes more than `GLOB_STEPS_MAX` steps does not match.
 *
 * @remarks It takes at most text length x pattern length steps. After a mismatch, only the last `*`
 *   is retried, because it covers everything that an earlier one could match. It does not allocate.
 */
export function globMatches(
  pattern: Uint8Array,
  patternOffset: number,
  patternLength: number,
  text: Uint8Array,
  textOffset: number,
  textLength: number,
): boolean {
  if (textLength === 0) return patternLength === 0;
  const patternEnd = patternOffset + patternLength;
  const textEnd = textOffset + textLength;
  let at = patternOffset;
  let textAt = textOffset;
  /**
   * The pattern offset after the last star (-1 if there is none), and the text offset to retry
   * from.
   */
  let starAt = -1;
  let retryAt = 0;
  steps = 0;
  while (textAt < textEnd) {
    if (++steps > GLOB_STEPS_MAX) return false;
    if (at < patternEnd && pattern[at] === STAR) {
      do at++;
      while (at < patternEnd && pattern[at] === STAR);
      if (at === patternEnd) return true;
      starAt = at;
      retryAt = textAt;
      continue;
    }
    const next = at < patternEnd ? matchOne(pattern, at, patternEnd, text[textAt]!) : -1;
    if (next >= 0) {
      at = next;
      textAt++;
      continue;
    }
    if (starAt < 0) return false;
    at = starAt;
    textAt = retryAt = skipMismatches(pattern[at]!, text, retryAt + 1, textEnd);
  }
  while (at < patternEnd && pattern[at] === STAR) at++;
  return at === patternEnd;
}

/** Skips the bytes at which a pattern item fails if it is a literal, at one step each. */
function skipMismatches(item: number, text: Uint8Array, from: number, end: number): number {
  if (item === QUESTION || item === OPEN || item === BACKSLASH) return from;
  let at = from;
  while (at < end && text[at] !== item) at++;
  steps += at - from;
  return at;
}

/** Whether a pattern is a single `*`, which commands treat as matching everything. */
export function isMatchAll(pattern: Uint8Array, offset: number, length: number): boolean {
  return length === 1 && pattern[offset] === STAR;
}

/**
 * Matches one byte against the pattern item at `at`. Returns the offset of the next item, or -1 on
 * a mismatch.
 */
function matchOne(pattern: Uint8Array, at: number, end: number, byte: number): number {
  const first = pattern[at]!;
  if (first === QUESTION) return at + 1;
  if (first === OPEN) return matchClass(pattern, at + 1, end, byte);
  const literal = first === BACKSLASH && at + 1 < end ? at + 1 : at;
  return pattern[literal] === byte ? literal + 1 : -1;
}

/**
 * Matches one byte against the character class whose content starts at `start`. Returns the offset
 * after the class, or -1 on a mismatch.
 */
function matchClass(pattern: Uint8Array, start: number, end: number, byte: number): number {
  const negated = start < end && pattern[start] === CARET;
  let at = negated ? start + 1 : start;
  let found = false;
  while (at < end) {
    const first = pattern[at]!;
    if (first === BACKSLASH && at + 1 < end) {
      if (pattern[at + 1] === byte) found = true;
      at += 2;
    } else if (first === CLOSE) {
      break;
    } else if (at + 2 < end && pattern[at + 1] === DASH) {
      const last = pattern[at + 2]!;
      if (byte >= Math.min(first, last) && byte <= Math.max(first, last)) found = true;
      at += 3;
    } else {
      if (first === byte) found = true;
      at++;
    }
  }
  steps += at - start;
  if (found === negated) return -1;
  return at < end ? at + 1 : end;
}
