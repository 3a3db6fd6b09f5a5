// Cuts an excerpt from a text whose matches are known.

/** A part of an excerpt. It is plain text, which must be escaped like any other for HTML. */
export interface ExcerptPart {
  /** The document's text, or `…` where some was left out. */
  readonly text: string;
  /** Whether the query has matched it. */
  readonly isMatch: boolean;
}

/** Only this many matches are compared, which bounds the time for a long text. */
const MATCHES_MAX = 100;

/**
 * Returns about `length` characters around the best group of matches.
 *
 * @param pieces The text, in which every second piece is a match.
 */
export function excerptOf(pieces: readonly string[], length: number): ExcerptPart[] {
  let size = 0;
  const parts = pieces.map((text, at) => {
    return { text, isMatch: at % 2 === 1, start: size, end: (size += text.length) };
  });
  const matches = parts.filter(({ isMatch }) => isMatch).slice(0, MATCHES_MAX);
  const weights = matches.map(({ start }, at) => {
    const near = matches.slice(at).filter(({ end }) => end <= start + length * 0.75);
    return [...new Set(near.map(({ text }) => text.toLowerCase()))].join("").length;
  });
  const { start = 0, end = 0 } = matches[weights.indexOf(Math.max(...weights))] ?? {};
  const whole = pieces.join("");
  const first = Math.max(0, Math.min(start - Math.floor(length / 4), size - length));
  const from = first === 0 ? 0 : cutOf(whole, first, whole.indexOf(" ", first - 1) + 1, start);
  const last = Math.min(size, Math.max(end, from + length));
  const to = last === size ? size : cutOf(whole, last, whole.lastIndexOf(" ", last), end);
  const shown = parts.map(({ text, isMatch, start: at }) => {
    return { text: text.slice(Math.max(0, from - at), Math.max(0, to - at)), isMatch };
  });
  const gap = (isCut: boolean): ExcerptPart => ({ text: isCut ? "…" : "", isMatch: false });
  return [gap(from > 0), ...shown, gap(to < size)].filter(({ text }) => text !== "");
}

/** Prefers the space if it lies between `at` and the match, and never divides a surrogate pair. */
function cutOf(text: string, at: number, space: number, match: number): number {
  if (space > 0 && (space - at) * (match - space) >= 0) return space;
  return text.codePointAt(at - 1)! > 0xffff ? at - 1 : at;
}
