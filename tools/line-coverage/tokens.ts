// Finds the tokens of generated JavaScript and their positions in the sources. Coverage is counted
// in these tokens, so comments, types, imports and lines with only brackets do not count.
import { SourceMap, type SourceMapPayload } from "node:module";

/** A name, keyword or literal of the generated code that the source map locates. */
export interface Token {
  /** The position in the generated code, which is what V8's ranges refer to. */
  readonly offset: number;
  readonly source: string;
  /** The line in the source, starting at 1. */
  readonly line: number;
  readonly column: number;
  /** The name of the function or method that this token declares, if any. */
  readonly declares: string | null;
}

/** A range of generated code, and how often it ran. */
export type CountedRange = readonly [start: number, end: number, count: number];

const WORD = /[\w$#"'`]+/g;
/** V8 counts these keywords as executed even if the function that they precede is not. */
const MODIFIERS = new Set(["export", "static"]);
const COMMENT = /^\s*(?:\/\/|\/\*|\*[ /])/;
const IMPORT_OR_EXPORT_LIST = /^(?:import [^;]*|export \{[^}]*\});$/gm;
/** Matches a line up to the name of the function or method that it declares. */
const DECLARATION = /^ *(?:(?:export|static|async|function\*?|get|set) |\*)*[\w$#]+(?=\(.*\) \{$)/;

/** Returns the tokens of code that esbuild has printed, in the order of their offsets. */
export function tokensOf(code: string, payload: SourceMapPayload): Token[] {
  const map = new SourceMap(payload);
  const tokens: Token[] = [];
  const blanked = code.replaceAll(IMPORT_OR_EXPORT_LIST, (list) => list.replaceAll(/./g, " "));
  let lineOffset = 0;
  for (const [row, text] of blanked.split("\n").entries()) {
    const declaration = DECLARATION.exec(text);
    for (const { 0: word, index } of COMMENT.test(text) ? [] : text.matchAll(WORD)) {
      const entry = map.findEntry(row, index);
      if (!("originalSource" in entry) || MODIFIERS.has(word)) continue;
      if (entry.generatedLine !== row || entry.generatedColumn !== index) continue;
      tokens.push({
        offset: lineOffset + index,
        source: entry.originalSource,
        line: entry.originalLine + 1,
        column: entry.originalColumn,
        declares: declaration?.[0].length === index + word.length ? word : null,
      });
    }
    lineOffset += text.length + 1;
  }
  return tokens;
}

/** Returns the tokens that ran. The innermost range around a token has its count. */
export function executedTokens(
  tokens: readonly Token[],
  length: number,
  ranges: readonly CountedRange[],
): Token[] {
  const hasRun = new Uint8Array(length);
  const outerFirst = ranges.toSorted((one, other) => one[0] - other[0] || other[1] - one[1]);
  for (const [start, end, count] of outerFirst) hasRun.fill(count > 0 ? 1 : 0, start, end);
  return tokens.filter(({ offset }) => hasRun[offset] === 1);
}
