// Parses JSON paths: JSONPath, which starts with `$`, and the older dot syntax of RedisJSON, which
// is the same without the `$`. select.ts evaluates the parsed paths.
import { limits } from "../../base/limits/limits.ts";
import { pathTooLong } from "../reworded-errors.ts";
import { JsonBudget, JsonCommandError, requireDepth } from "./budget.ts";
import { parseJson } from "./parse.ts";
import { escaped } from "./text.ts";

/** One selector of a path. Names are escaped as in compact JSON, without the quotes. */
export type PathStep =
  | { readonly kind: "names"; readonly names: readonly string[] }
  | { readonly kind: "indexes"; readonly indexes: readonly number[] }
  | { readonly kind: "slice"; readonly from: number; readonly to: number; readonly by: number }
  | { readonly kind: "filter"; readonly condition: FilterCondition }
  /** `children` is `*`. `descent` is `..`, which selects a value and all its descendants. */
  | { readonly kind: "children" | "descent" };

/** A filter operand: a compact JSON literal, or a path from the current value (`@`) or root. */
export type FilterOperand =
  | string
  | { readonly isFromRoot: boolean; readonly steps: readonly PathStep[] };

const COMPARISONS = ["==", "!=", "<=", ">=", "=~", "<", ">"] as const;

/** The expression of a filter, which is evaluated for each candidate value. */
export type FilterCondition =
  | { readonly kind: "any" | "all"; readonly parts: readonly FilterCondition[] }
  | { readonly kind: "not"; readonly part: FilterCondition }
  | { readonly kind: "exists"; readonly term: FilterOperand }
  | {
      readonly kind: (typeof COMPARISONS)[number];
      readonly left: FilterOperand;
      readonly right: FilterOperand;
    };

/** A parsed path. `given` is the text that the client sent. */
export interface JsonPath {
  readonly given: string;
  /** The path in the form that starts with `$`. */
  readonly full: string;
  /** True for a path without `$`. Commands then reply for one value instead of with an array. */
  readonly isDotSyntax: boolean;
  readonly steps: readonly PathStep[];
}

/** The characters that RedisJSON or RFC 9535 allows in an unquoted name. */
const STRICT_NAME = /[\w#-%+\-/:^`~\x80-\xff]+/y;
const STRICT_INTEGER = /-?(?:0|[1-9]\d*)/y;
const NAME = /[\w#-%+\-/:;@^`{}~\x80-\xff]+/y;
const INTEGER = /[+-]?\d+/y;
const NOT_ASCII = /[\x80-\xff]/;
/** A path that starts with a space or with `$ ` would be misread as a path in the dot syntax. */
const SPACE_AT_START = /^\$? /;
const LITERAL = /-?\d[\d.eE+-]*|true|false|null/y;
const SHOWN_BYTES = 128;
/** The parsed paths of each syntax. Applications use the same few paths repeatedly. */
const caches = Array.from({ length: 3 }, () => new Map<string, JsonPath>());
const CACHED_PATHS_MAX = 1024;
const CACHED_PATH_BYTES_MAX = 128;

/** @throws JsonCommandError if the path is invalid or too long. */
export function parsePath(given: string, budget: JsonBudget): JsonPath {
  if (given.length > limits.jsonPathBytesMax) throw new JsonCommandError(pathTooLong());
  // Charge the full cost even on a cache hit, because the caches of the replicas differ.
  budget.spend(1 + (given.length >>> 2));
  const cache = caches[budget.isLegacy ? 2 : Number(budget.isStrict)]!;
  // The validity of a filter depends on configurable limits, unless it is too short to reach them.
  const safeBytes = Math.min(CACHED_PATH_BYTES_MAX, limits.jsonDepthMax, limits.jsonNumberBytesMax);
  const isCached = given.length <= (given.includes("?") ? safeBytes : CACHED_PATH_BYTES_MAX);
  const found = isCached ? cache.get(given) : undefined;
  if (found !== undefined) return found;
  if (!budget.isLegacy && SPACE_AT_START.test(given)) {
    throw new JsonCommandError(
      "ERR bad path: it must not have a space before or after its first `$`",
    );
  }
  const isDotSyntax = given !== "$" && !given.startsWith("$.") && !given.startsWith("$[");
  const start = given.startsWith(".") || given.startsWith("[") ? "$" : "$.";
  const full = given === "." ? "$" : (isDotSyntax ? start : "") + given;
  const path = { given, full, isDotSyntax, steps: new PathReader(full, budget).read() };
  if (isCached) {
    if (cache.size === CACHED_PATHS_MAX) cache.clear();
    cache.set(given, path);
  }
  return path;
}

/** Returns the start of the error message for a path that selects nothing. */
export function missingPath({ full }: JsonPath): string {
  return `ERR Path '${full.slice(0, SHOWN_BYTES)}' does not exist`;
}

class PathReader {
  readonly #text: string;
  readonly #isLegacy: boolean;
  readonly #isStrict: boolean;
  #at = 1;

  constructor(text: string, { isLegacy, isStrict }: JsonBudget) {
    this.#text = text;
    this.#isLegacy = isLegacy;
    this.#isStrict = isStrict;
  }

  read(): PathStep[] {
    const steps = this.#steps(0);
    if (this.#at < this.#text.length) this.#fail("`.` or `[`");
    return steps;
  }

  #steps(depth: number): PathStep[] {
    const steps: PathStep[] = [];
    for (;;) {
      if (!this.#isLegacy) this.#acceptAfterSpaces("");
      const isDescent = this.#accept("..");
      if (isDescent) steps.push({ kind: "descent" });
      const hasDot = isDescent || this.#accept(".");
      if (!this.#isLegacy) this.#acceptAfterSpaces("");
      if (this.#accept("[")) steps.push(this.#bracket(depth));
      else if (!hasDot) return steps;
      else if (this.#accept("*")) steps.push({ kind: "children" });
      else steps.push({ kind: "names", names: [this.#name()] });
    }
  }

  #name(): string {
    const name = this.#match(this.#isStrict ? STRICT_NAME : NAME) ?? this.#fail("a name");
    // The name may become part of a document, which must be valid UTF-8.
    if (!this.#isLegacy && NOT_ASCII.test(name)) this.#compact(`"${name}"`);
    return name;
  }

  #bracket(depth: number): PathStep {
    let step: PathStep;
    if (this.#acceptAfterSpaces("*")) step = { kind: "children" };
    else if (this.#acceptAfterSpaces("?"))
      step = { kind: "filter", condition: this.#any(depth + 1) };
    else if (this.#isAtQuote) {
      const names: string[] = [];
      do names.push(this.#string().slice(1, -1));
      while (this.#acceptAfterSpaces(","));
      step = { kind: "names", names };
    } else step = this.#numbers();
    if (!this.#acceptAfterSpaces("]")) this.#fail("`]`");
    return step;
  }

  #numbers(): PathStep {
    const first = this.#integer();
    if (this.#acceptAfterSpaces(":")) {
      const to = this.#integer() ?? Infinity;
      const by = (this.#acceptAfterSpaces(":") ? this.#integer() : null) ?? 1;
      if (by < 1) this.#fail("a step above 0");
      return { kind: "slice", from: first ?? 0, to, by };
    }
    const indexes = [first ?? this.#fail("an index, a name in quotes, `*` or `?`")];
    while (this.#acceptAfterSpaces(",")) indexes.push(this.#integer() ?? this.#fail("an index"));
    return { kind: "indexes", indexes };
  }

  #any(depth: number): FilterCondition {
    const parts: FilterCondition[] = [];
    do {
      const all: FilterCondition[] = [];
      do all.push(this.#single(depth));
      while (this.#acceptAfterSpaces("&&"));
      parts.push(all.length === 1 ? all[0]! : { kind: "all", parts: all });
    } while (this.#acceptAfterSpaces("||"));
    return parts.length === 1 ? parts[0]! : { kind: "any", parts };
  }

  #single(depth: number): FilterCondition {
    requireDepth(depth);
    if (this.#acceptAfterSpaces("!")) return { kind: "not", part: this.#single(depth + 1) };
    if (this.#acceptAfterSpaces("(")) {
      const inner = this.#any(depth + 1);
      if (!this.#acceptAfterSpaces(")")) this.#fail("`)`");
      return inner;
    }
    const left = this.#term(depth);
    const kind = COMPARISONS.find((sign) => this.#acceptAfterSpaces(sign));
    if (kind === undefined) return { kind: "exists", term: left };
    return { kind, left, right: this.#term(depth, kind === "=~") };
  }

  #term(depth: number, isPattern = false): FilterOperand {
    const isFromRoot = this.#acceptAfterSpaces("$");
    if (isFromRoot || this.#accept("@")) return { isFromRoot, steps: this.#steps(depth) };
    if (this.#isAtQuote) return this.#string(isPattern);
    return this.#compact(this.#match(LITERAL) ?? this.#fail("`@`, `$` or a value"));
  }

  get #isAtQuote(): boolean {
    return this.#text[this.#at] === '"' || this.#text[this.#at] === "'";
  }

  /** Reads a string in either kind of quotes, and returns it as compact JSON. */
  #string(isPattern = false): string {
    const text = this.#text;
    this.#acceptAfterSpaces("");
    if (!this.#isAtQuote) this.#fail("a name in quotes");
    const quote = text[this.#at++];
    let inside = "";
    for (let character; (character = text[this.#at++]) !== quote;) {
      const next = text[this.#at] ?? "";
      if (character === undefined) this.#fail("the end of the string");
      if (character === "\\" && this.#isStrict) this.#checkEscape(next, quote!, isPattern);
      if (character !== "\\" || !`"'\\/bfnrtu`.includes(next)) inside += escaped(character);
      else {
        inside += next === "'" ? next : character + next;
        this.#at++;
      }
    }
    return this.#compact(`"${inside}"`);
  }

  /**
   * In a pattern, a backslash that starts no JSON escape stands for itself, so that `"\d"` works.
   * `"\b"` is rejected, because it looks like a word boundary but would be read as a backspace.
   */
  #checkEscape(letter: string, quote: string, isPattern: boolean): void {
    if (isPattern && letter === "b") this.#fail("`\\\\b` for a word boundary");
    if (!isPattern && letter !== quote && !"\\/bfnrtu".includes(letter)) this.#fail("an escape");
  }

  #compact(json: string): string {
    return parseJson(json, new JsonBudget(null)).text;
  }

  #integer(): number | null {
    this.#acceptAfterSpaces("");
    const digits = this.#match(this.#isStrict ? STRICT_INTEGER : INTEGER);
    return digits === null ? null : Number(digits);
  }

  #match(expression: RegExp): string | null {
    expression.lastIndex = this.#at;
    const found = expression.exec(this.#text)?.[0] ?? null;
    this.#at += found?.length ?? 0;
    return found;
  }

  /** Skips spaces, then advances past `word` if it comes next. */
  #acceptAfterSpaces(word: string): boolean {
    while (this.#text[this.#at] === " ") this.#at++;
    return this.#accept(word);
  }

  #accept(word: string): boolean {
    const isNext = this.#text.startsWith(word, this.#at);
    if (isNext) this.#at += word.length;
    return isNext;
  }

  #fail(expected: string): never {
    const shown = this.#text.slice(0, SHOWN_BYTES);
    throw new JsonCommandError(
      `ERR bad path '${shown}': expected ${expected} at byte ${this.#at + 1}`,
    );
  }
}
