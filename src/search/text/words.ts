// Divides text into words, folds their case and accents, and finds stop words.
import { Buffer } from "node:buffer";
import { latin1 } from "../../base/bytes.ts";
import type { IndexDefinition } from "../definition.ts";
import * as unicode from "./unicode.ts";

/** A longer word is never a stop word, which saves folding it again. */
const STOP_WORD_BYTES_MAX = 4_096;
/** Of a longer word, only the case is folded, which is much faster. */
const NORMALIZED_BYTES_MAX = 256;
/** After this many bytes, a reader returns an empty word, so that its caller can pause. */
const READ_BYTES_MAX = 4_096;
const NOT_ASCII = /[\x80-\xff]/;

const DEFAULT_STOP_WORDS: ReadonlySet<string> = new Set(
  (
    "a an and are as at be but by for if in into is it no not of on or such that the their then " +
    "there these they this to was will with"
  ).split(" "),
);
const stopWordSets = new WeakMap<IndexDefinition, ReadonlySet<string>>();

// The role of a byte is one of these, or its lower case if it is an ASCII character of a word.
const BETWEEN_WORDS = 0x80;
const ESCAPE = 0x81;
const MULTIBYTE = 0x82;

function rolesOf(letters: RegExp, escape = ""): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, byte) => {
    const character = String.fromCharCode(byte);
    if (byte >= 0x80) return MULTIBYTE;
    if (character === escape) return ESCAPE;
    return letters.test(character) ? character.toLowerCase().charCodeAt(0) : BETWEEN_WORDS;
  });
}

/** Which ASCII characters belong to words. Other characters are treated alike in every syntax. */
const SYNTAXES = {
  plain: rolesOf(/\w/),
  escaped: rolesOf(/\w/, "\\"),
  /** A query's term, whose escapes have been removed. */
  literal: rolesOf(/[^]/),
};
const AFTER_UNSPACED = rolesOf(/(?!)/);

export type WordSyntax = "plain" | "escaped" | "literal";

/** Returns the syntax of an index's documents. */
export function syntaxOf({ isPlainText }: IndexDefinition): WordSyntax {
  return isPlainText === true ? "plain" : "escaped";
}

/** Converts a tag or a sort key to lower case. */
export function foldCase(text: string): string {
  if (!NOT_ASCII.test(text)) return text.toLowerCase();
  return latin1(unicode.lowerCase(Buffer.from(text, "latin1")));
}

function folded({ isPlainText }: IndexDefinition, word: Uint8Array): Uint8Array {
  if (word.length > NORMALIZED_BYTES_MAX) return unicode.lowerCase(word);
  return unicode.normalized(word, isPlainText === true);
}

/** Returns a word or a pattern as an index stores it. */
export function foldWord(definition: IndexDefinition, word: string): string {
  if (!NOT_ASCII.test(word)) return word.toLowerCase();
  return latin1(folded(definition, Buffer.from(word, "latin1")));
}

/** Whether the index ignores a word, which need not be folded. */
export function isStopWord(definition: IndexDefinition, word: string): boolean {
  const { stopWords } = definition;
  if (word.length > STOP_WORD_BYTES_MAX || stopWords?.length === 0) return false;
  if (stopWords === null) return DEFAULT_STOP_WORDS.has(foldWord(definition, word));
  let words = stopWordSets.get(definition);
  if (words === undefined) {
    words = new Set(stopWords.map((each) => foldWord(definition, each)));
    stopWordSets.set(definition, words);
  }
  return words.has(foldWord(definition, word));
}

/** Reads the words of a text, without the backslashes of escapes. It folds ASCII letters. */
export class WordReader {
  /** The current word is the first `length` bytes. It can be empty, and must then be skipped. */
  word: Uint8Array = new Uint8Array(64);
  length = 0;
  /** Whether the word is incomplete without a call of `fold`. */
  needsFolding = false;
  /** Whether the word is one character of a script without spaces. */
  isUnspaced = false;
  /** The word's range in the text. */
  from = 0;
  at = 0;
  #text: Uint8Array = this.word;
  #roles = SYNTAXES.plain;
  /** The length of an unfinished word, and the union of its characters' flags. */
  #begunLength = 0;
  #begunFlags = 0;
  /** The part of a long word that is already in lower case. */
  #loweredLength = 0;

  start(text: Uint8Array, syntax: WordSyntax): void {
    this.#text = text;
    this.#roles = SYNTAXES[syntax];
    this.at = this.#begunLength = this.#begunFlags = 0;
  }

  /** Advances to the next word, or returns false at the end of the text. */
  next(): boolean {
    const text = this.#text;
    let { at, word } = this;
    if (at >= text.length) return false;
    const end = Math.min(text.length, at + READ_BYTES_MAX);
    let roles = this.#roles;
    let length = this.#begunLength;
    let flags = this.#begunFlags;
    if (length === 0) {
      while (at < end && roles[text[at]!] === BETWEEN_WORDS) at++;
      this.from = at;
      this.isUnspaced = false;
      this.#loweredLength = 0;
    } else if (this.isUnspaced) roles = AFTER_UNSPACED;
    // Most words need only this loop, which is faster than the next.
    for (const stop = Math.min(end, at + word.length - length); at < stop; at++) {
      const byte = roles[text[at]!]!;
      if (byte >= BETWEEN_WORDS) break;
      word[length++] = byte;
    }
    for (; at < end; at++) {
      let byte = roles[text[at]!]!;
      if (byte === BETWEEN_WORDS) break;
      if (byte === MULTIBYTE) {
        const code = unicode.codeAt(text, at);
        const last = at + unicode.sizeOf(code) - 1;
        const own = unicode.kindOf(code);
        const kind = own & unicode.KIND_MASK;
        if (length > 0) {
          if (kind < unicode.MARK && (kind !== unicode.LETTER || this.isUnspaced)) break;
        } else if (kind === unicode.UNSPACED) {
          this.isUnspaced = true;
          roles = AFTER_UNSPACED;
        } else if (kind !== unicode.LETTER) {
          this.from = (at = last) + 1;
          continue;
        }
        flags |= own;
        if (length + 4 > word.length) word = this.#grow();
        while (at < last) word[length++] = text[at++]!;
        byte = text[at]!;
      } else if (byte === ESCAPE) {
        if (at + 1 === text.length || text[at + 1]! >= 0x80) continue;
        byte = SYNTAXES.literal[text[++at]!]!;
      }
      if (length === word.length) word = this.#grow();
      word[length++] = byte;
    }
    this.at = at;
    const isFinished = at < end || at >= text.length;
    if (!isFinished && length > NORMALIZED_BYTES_MAX && (flags & unicode.VARIES) !== 0) {
      const from = this.#loweredLength;
      length = this.#loweredLength = this.#put(
        unicode.lowerCase(word.subarray(from, length)),
        from,
      );
    }
    this.#begunLength = isFinished ? 0 : length;
    this.#begunFlags = isFinished ? 0 : flags;
    this.length = isFinished ? length : 0;
    this.needsFolding = isFinished && (flags & unicode.VARIES) !== 0;
    return true;
  }

  #grow(): Uint8Array {
    const larger = new Uint8Array(this.word.length * 2);
    larger.set(this.word);
    return (this.word = larger);
  }

  /** Folds the characters beyond ASCII. It is separate, because it is much slower. */
  fold(definition: IndexDefinition): void {
    const from = this.#loweredLength;
    const rest = this.word.subarray(from, this.length);
    this.length = this.#put(from > 0 ? unicode.lowerCase(rest) : folded(definition, rest), from);
  }

  /** Replaces the end of the word, and returns its new length. */
  #put(bytes: Uint8Array, from: number): number {
    while (from + bytes.length > this.word.length) this.#grow();
    this.word.set(bytes, from);
    return from + bytes.length;
  }
}

/** A word of a query, as it was written. */
export interface QueryWord {
  readonly text: string;
  readonly isUnspaced: boolean;
  /** Whether it directly follows another character of a script without spaces. */
  readonly continuesRun: boolean;
}

/** Lists the words in a text. Escapes stay in them. */
export function* wordsIn(text: string, syntax: WordSyntax): Generator<QueryWord, void, void> {
  const reader = new WordReader();
  reader.start(Buffer.from(text, "latin1"), syntax);
  for (let runEnd = -1; reader.next();) {
    const { from, at, length, isUnspaced } = reader;
    if (length === 0) continue;
    yield { text: text.slice(from, at), isUnspaced, continuesRun: isUnspaced && from === runEnd };
    runEnd = isUnspaced ? at : -1;
  }
}

/**
 * Divides an ordinary JavaScript string as `PLAINTEXT` does, for the parameters of a query. A run
 * of Chinese or Japanese characters stays together, and the server searches it as a phrase.
 */
export function splitText(text: string): string[] {
  const parts: string[] = [];
  for (const word of wordsIn(latin1(Buffer.from(text)), "plain")) {
    parts.push((word.continuesRun ? parts.pop()! : "") + word.text);
  }
  return parts.map((part) => Buffer.from(part, "latin1").toString());
}
