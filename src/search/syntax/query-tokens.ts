// Divides the text of a query into tokens, and reads their values. Punctuation without a meaning
// separates words, like a space.
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import { SearchError } from "../documents.ts";
import type { Match } from "../query.ts";
import { numberOf, shown } from "./word-reader.ts";

type Mark =
  | "("
  | ")"
  | "["
  | "]"
  | "{"
  | "}"
  | "|"
  | ":"
  | ";"
  | "-"
  | "~"
  | "*"
  | "%"
  | '"'
  | "=>";

export interface Token {
  /** A number is a word. A comparison is an operator such as `>=` that follows a field. */
  readonly kind: Mark | "word" | "quoted" | "parameter" | "field" | "comparison" | "end";
  /** The text without `@`, `$`, quotes and stars. It still has its escapes. */
  readonly text: string;
  readonly match: Match;
  readonly offset: number;
}

/** A term needs at most this many tokens, as in `(-@a:{b}) |`. */
const TOKENS_PER_TERM = 10;
const LETTER = String.raw`(?:[\w\x80-\xff]|\\[\t-\r -/:-@[-\x60{-~])`;
const NUMBER = String.raw`[+-]?(?:(?:\d+(?:\.\d+)?|\.\d+)(?:[eE][+-]?\d+)?|[iI][nN][fF])`;
const WORD = `${NUMBER}(?!${LETTER})|${LETTER}+`;
const QUOTED = String.raw`"(?:[^"\\]|\\[^])*"|'(?:[^'\\]|\\[^])*'`;
/** Redis needs `.` and `-` in a name to be escaped, but some clients do not do so. */
const FIELD = `@(${LETTER}+(?:[.-]${LETTER}+)*)`;
const MARK = String.raw`(=>|[;\-~*%"])`;
const SPACE = /[\0-!#&,/<>?^`\x7f]*/y;
/** The groups are a wildcard pattern, a term with its stars, a field and a mark. */
const TOKEN = new RegExp(
  String.raw`w(${QUOTED})|(\*?)(${WORD}|\$${LETTER}+|${QUOTED})(\*?)|${FIELD}|${MARK}`,
  "y",
);
/** Dialect 1 has no wildcard patterns, and its quotes are marks. */
const FIRST_DIALECT_TOKEN = new RegExp(
  String.raw`((?!))|(\*?)(${WORD}|\$${LETTER}+)(\*?)|${FIELD}|${MARK}`,
  "y",
);
const COMPARISON = /\s*([=!]=|[<>]=?)/y;
const WORDS = new RegExp(`${LETTER}+`, "g");
const ESCAPE = /\\([\t-\r -/:-@[-`{-~])/g;

/** Removes the backslash from each escaped space or punctuation character. */
export function unescaped(text: string): string {
  return text.includes("\\") ? text.replaceAll(ESCAPE, "$1") : text;
}

function tooManyTerms(): SearchError {
  return new SearchError(`ERR the query has more than ${limits.searchTermsMax} terms`);
}

function termToken(before: string, term: string, after: string, offset: number): Token {
  const match = before ? (after ? "infix" : "suffix") : after ? "prefix" : "exact";
  if (term[0] === "$") return { kind: "parameter", text: term.slice(1), match, offset };
  if (term[0] !== '"' && term[0] !== "'") return { kind: "word", text: term, match, offset };
  return { kind: "quoted", text: term.slice(1, -1), match, offset };
}

function tokenize(text: string, dialect: number): Token[] {
  const pattern = dialect === 1 ? FIRST_DIALECT_TOKEN : TOKEN;
  const tokens: Token[] = [];
  const add = (kind: Token["kind"], value: string, offset: number, match: Match = "exact") =>
    tokens.push({ kind, text: value, match, offset });
  for (let at = 0, steps = 0; ; steps++) {
    if (steps > TOKENS_PER_TERM * limits.searchTermsMax) throw tooManyTerms();
    SPACE.lastIndex = at;
    SPACE.test(text);
    const offset = (pattern.lastIndex = SPACE.lastIndex);
    if (offset >= text.length) break;
    const first = text[offset]!;
    // The most frequent tokens are several times cheaper without the regular expression.
    if ("()[]{}|:".includes(first)) {
      add(first as Mark, first, offset);
      at = offset + 1;
      continue;
    }
    const found = pattern.exec(text);
    at = found === null ? offset + 1 : pattern.lastIndex;
    if (found === null) continue;
    const [, wildcard, before, term, after, field, mark] = found;
    // Two apostrophes within words are not meant as a phrase.
    if (term?.[0] === "'" && /\w/.test(text.charAt(offset - 1))) {
      throw syntaxError(termToken("", term, "", offset));
    }
    if (term !== undefined) tokens.push(termToken(before!, term, after!, offset));
    else if (mark !== undefined) add(mark as Mark, mark, offset);
    else if (wildcard !== undefined) {
      if (wildcard[1] === "$") add("parameter", wildcard.slice(2, -1), offset, "wildcard");
      else add("word", wildcard.slice(1, -1), offset, "wildcard");
    } else {
      add("field", field!, offset);
      COMPARISON.lastIndex = at;
      const operator = dialect === 1 ? undefined : COMPARISON.exec(text)?.[1];
      if (operator === undefined) continue;
      add("comparison", operator, at);
      at = COMPARISON.lastIndex;
    }
  }
  // Redis reports the last token if a query ends too early.
  add("end", tokens.at(-1)?.text ?? "", tokens.at(-1)?.offset ?? 0);
  return tokens;
}

/** A position in the tokens of a query. It enforces the limits on bytes and terms. */
export class QueryTokens {
  readonly #tokens: readonly Token[];
  /** Null in dialect 1, which has no parameters. */
  readonly #params: ReadonlyMap<string, string> | null;
  #at = 0;
  #bytes = 0;
  #terms = 0;

  constructor(text: string, dialect: number, params: ReadonlyMap<string, string>) {
    this.#countBytes(text);
    this.#tokens = tokenize(text, dialect);
    this.#params = dialect === 1 ? null : params;
  }

  peek(ahead = 0): Token {
    return this.#tokens[this.#at + ahead] ?? this.#tokens.at(-1)!;
  }

  next(): Token {
    this.#at++;
    return this.peek(-1);
  }

  /** Skips the next tokens if they have these kinds. */
  accept(...kinds: Token["kind"][]): boolean {
    if (!kinds.every((kind, ahead) => this.peek(ahead).kind === kind)) return false;
    this.#at += kinds.length;
    return true;
  }

  /** Skips the next token if it is `keyword`, which is in lower case. */
  acceptKeyword(keyword: string): boolean {
    const token = this.peek();
    return isPlainWord(token) && token.text.toLowerCase() === keyword && this.accept("word");
  }

  expect(kind: Token["kind"]): Token {
    if (this.peek().kind !== kind) throw syntaxError(this.peek());
    return this.next();
  }

  countTerm(): void {
    if (++this.#terms > limits.searchTermsMax) throw tooManyTerms();
  }

  /** Returns what a term stands for. The value of a parameter is data, and has no escapes. */
  valueOf(token: Token): string {
    if (token.kind === "word" || token.kind === "quoted") {
      return token.match === "wildcard" ? token.text : unescaped(token.text);
    }
    if (token.kind !== "parameter" || this.#params === null) throw syntaxError(token);
    const value = this.#params.get(token.text);
    if (value === undefined) throw new SearchError(`No such parameter \`${shown(token.text)}\``);
    this.#countBytes(value);
    return value;
  }

  /** Reads a word, a quoted text or a parameter, without stars. */
  value(): string {
    const token = this.next();
    if (token.match !== "exact") throw syntaxError(token);
    return this.valueOf(token);
  }

  /** Reads a number or a parameter, either of which may be negated. */
  number(): number {
    const sign = this.accept("-") ? -1 : 1;
    const token = this.peek();
    const text = this.value();
    const value = numberOf(text);
    if (!Number.isNaN(value)) return sign * value;
    if (token.kind !== "parameter") throw syntaxError(token);
    throw new SearchError(
      `Invalid numeric value (${shown(text)}) for parameter \`${shown(token.text)}\``,
    );
  }

  /** Returns the words of a quoted phrase. */
  wordsOf(token: Token): string[] {
    const words: string[] = [];
    for (const [word] of token.text.matchAll(WORDS)) {
      this.countTerm();
      words.push(unescaped(word));
    }
    return words;
  }

  #countBytes(text: string): void {
    this.#bytes += text.length;
    if (this.#bytes <= limits.searchQueryBytesMax) return;
    throw new SearchError(`ERR the query is larger than ${limitText(limits.searchQueryBytesMax)}`);
  }
}

/** Whether a token is a word or number without stars. */
export function isPlainWord(token: Token): boolean {
  return token.kind === "word" && token.match === "exact";
}

/** Returns an error in Redis's words. Redis OM recognizes its start. */
export function syntaxError(token: Token, problem = "Syntax error", advice = ""): SearchError {
  const message = `${problem} at offset ${token.offset} near ${shown(token.text)}`;
  return new SearchError(advice === "" ? message : `${message}. ${advice}`);
}
