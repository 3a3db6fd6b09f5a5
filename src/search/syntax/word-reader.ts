// Reads the arguments of a search command one by one, and has the checks that its parsers share.
import { JsonBudget, JsonCommandError } from "../../commands/json/budget.ts";
import { parsePath } from "../../commands/json/path.ts";
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import { SearchError } from "../documents.ts";
import { LANGUAGES } from "../text/stems.ts";

const SHOWN_BYTES = 128;
/** No keyword or number is longer. */
const KEYWORD_BYTES_MAX = 400;
const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITE = /^[+-]?inf(?:inity)?$/i;

/** Shortens a client's text for an error reply, which cannot contain line breaks. */
export function shown(text: string): string {
  return text.slice(0, SHOWN_BYTES).replaceAll(/[^ -~\x80-\xff]/g, " ");
}

/** Returns the error for a feature of Redis that would change results if it were ignored. */
export function unsupported(feature: string): SearchError {
  return new SearchError(`ERR ${shown(feature)} is not supported`);
}

/** Returns a word in upper case, for comparison with keywords. */
export function keywordOf(word: string): string {
  return word.length > KEYWORD_BYTES_MAX || /[\x80-\xff]/.test(word) ? word : word.toUpperCase();
}

/** Parses a decimal number or `inf`. Returns NaN for any other text. */
export function numberOf(text: string): number {
  if (text.length > KEYWORD_BYTES_MAX) return NaN;
  if (INFINITE.test(text)) return text.startsWith("-") ? -Infinity : Infinity;
  return DECIMAL.test(text) ? Number(text) : NaN;
}

/** Throws if the words have more than `max` bytes. `subject` names them in the error reply. */
export function requireBytes(words: readonly string[], max: number, subject: string): void {
  if (words.reduce((bytes, word) => bytes + word.length, 0) <= max) return;
  throw new SearchError(`ERR ${subject} is larger than ${limitText(max)}`);
}

/** Throws unless the text is a JSONPath. */
export function requireJsonPath(path: string): void {
  try {
    parsePath(path, new JsonBudget(null));
  } catch (error) {
    if (!(error instanceof JsonCommandError)) throw error;
    throw new SearchError(`Invalid JSONPath '${shown(path)}'`);
  }
}

/** Returns the argument of `LANGUAGE` in lower case. */
export function languageOf(word: string): string {
  const language = LANGUAGES.find((each) => keywordOf(each) === keywordOf(word));
  if (language === undefined) throw unsupported(`LANGUAGE ${word}`);
  return language;
}

/** A position in a list of arguments. `option` names the option in error replies. */
export class WordReader {
  readonly #words: readonly string[];
  #at = 0;

  constructor(words: readonly string[]) {
    if (words.length > 2 * limits.searchTermsMax) {
      throw new SearchError(`ERR the command has more than ${2 * limits.searchTermsMax} arguments`);
    }
    requireBytes(words, 2 * limits.searchQueryBytesMax, "the command");
    this.#words = words;
  }

  /** The number of words that have been read. */
  get position(): number {
    return this.#at;
  }

  get isDone(): boolean {
    return this.#at >= this.#words.length;
  }

  /** Skips the next word if it is `keyword`, which is in upper case. */
  accept(keyword: string): boolean {
    const word = this.#words[this.#at];
    if (word?.length !== keyword.length || keywordOf(word) !== keyword) return false;
    this.#at++;
    return true;
  }

  next(option: string): string {
    const word = this.#words[this.#at];
    if (word === undefined) throw badArguments(option, "Expected an argument, but none provided");
    this.#at++;
    return word;
  }

  number(option: string, min: number = -Infinity, max: number = Infinity): number {
    const value = numberOf(this.next(option));
    if (Number.isNaN(value)) throw badArguments(option, NOT_CONVERTIBLE);
    if (value < min || value > max)
      throw badArguments(option, "Value is outside acceptable bounds");
    return value;
  }

  integer(option: string, min = 0, max: number = Infinity): number {
    const value = this.number(option, min, max);
    if (!Number.isInteger(value)) throw badArguments(option, NOT_CONVERTIBLE);
    return value;
  }

  /** Reads a count, and as many words. */
  list(option: string): string[] {
    if (!this.isDone && Number.isNaN(numberOf(this.#words[this.#at]!))) {
      throw badArguments(option, `${NOT_CONVERTIBLE}. The number of arguments comes first`);
    }
    const count = this.integer(option);
    if (count > this.#words.length - this.#at) {
      throw badArguments(option, "Expected an argument, but none provided");
    }
    this.#at += count;
    return this.#words.slice(this.#at - count, this.#at);
  }
}

const NOT_CONVERTIBLE = "Could not convert argument to expected type";

function badArguments(option: string, reason: string): SearchError {
  return new SearchError(`Bad arguments for ${option}: ${reason}`);
}
