// Compares terms with wildcard patterns and misspelled words. Both count UTF-8 characters.
import type { Steps } from "../documents.ts";
import type { Meter } from "../index/stepwise.ts";

const STAR = 0x2a;
const QUESTION_MARK = 0x3f;
const BACKSLASH = 0x5c;

/** Returns the position after the character at `at`. */
function after(bytes: Uint8Array, at: number, end: number): number {
  let next = at + 1;
  if (bytes[at]! >= 0xc0) while (next < end && next < at + 4 && bytes[next]! >> 6 === 2) next++;
  return next;
}

/** Whether the bytes from `start` to `end` match a pattern with `*`, `?` and `\`. */
export function* matchesWildcard(
  pattern: Uint8Array,
  bytes: Uint8Array,
  start: number,
  end: number,
  meter: Meter,
): Steps<boolean> {
  let next = 0;
  let afterStar = -1;
  let starEnd = start;
  for (let at = start; at < end || next < pattern.length;) {
    if (meter.spend(1)) yield;
    const symbol = next < pattern.length ? pattern[next]! : -1;
    const isEscape = symbol === BACKSLASH && next + 1 < pattern.length;
    if (symbol === STAR) {
      afterStar = ++next;
      starEnd = at;
    } else if (at === end) {
      return false;
    } else if (symbol === QUESTION_MARK) {
      at = after(bytes, at, end);
      next++;
    } else if (bytes[at] === (isEscape ? pattern[next + 1] : symbol)) {
      at++;
      next += isEscape ? 2 : 1;
    } else {
      if (afterStar < 0) return false;
      next = afterStar;
      at = starEnd = after(bytes, starEnd, end);
    }
  }
  return true;
}

/** Whether at most `edits` insertions, deletions and replacements turn `word` into the bytes. */
export function isNear(
  word: Uint8Array,
  wordStart: number,
  bytes: Uint8Array,
  start: number,
  end: number,
  edits: number,
): boolean {
  if (Math.abs(word.length - wordStart - (end - start)) > 4 * edits) return false;
  let left = wordStart;
  let right = start;
  let nextLeft = left;
  let nextRight = right;
  for (; left < word.length || right < end; left = nextLeft, right = nextRight) {
    nextLeft = left < word.length ? after(word, left, word.length) : left;
    nextRight = right < end ? after(bytes, right, end) : right;
    let isSame = nextLeft - left === nextRight - right;
    for (let at = 0; isSame && left + at < nextLeft; at++) {
      isSame = word[left + at] === bytes[right + at];
    }
    if (isSame) continue;
    return (
      edits > 0 &&
      (isNear(word, nextLeft, bytes, nextRight, end, edits - 1) ||
        isNear(word, nextLeft, bytes, right, end, edits - 1) ||
        isNear(word, left, bytes, nextRight, end, edits - 1))
    );
  }
  return true;
}
