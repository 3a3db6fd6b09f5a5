// Divides text into words, folds their case, and finds stop words and stems.
import { Buffer, isUtf8 } from "node:buffer";
import { stem } from "porter2";
import { latin1 } from "../../base/bytes.ts";
import type { IndexDefinition } from "../definition.ts";

const BACKSLASH = 0x5c;
/** Redis does not stem shorter words, and no English word is longer. */
const STEMMED_BYTES_MIN = 4;
const STEMMED_BYTES_MAX = 64;
/** A longer word is never a stop word, which saves folding it again. */
const STOP_WORD_BYTES_MAX = 4_096;
/** After this many bytes, a reader returns an empty word, so that its caller can pause. */
const READ_BYTES_MAX = 4_096;

const DEFAULT_STOP_WORDS: ReadonlySet<string> = new Set(
  (
    "a an and are as at be but by for if in into is it no not of on or such that the their then " +
    "there these they this to was will with"
  ).split(" "),
);
const stopWordSets = new WeakMap<readonly string[], ReadonlySet<string>>();

/** Any ASCII character but a letter, a digit, `_` and `\` ends a word. */
const SEPARATORS = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number(byte < 0x80 && !/[\w\\]/.test(String.fromCharCode(byte))),
);

/** Converts UTF-8 text to lower case. In other bytes, only ASCII letters change. */
export function foldCase(text: string): string {
  if (!/[\x80-\xff]/.test(text)) return text.toLowerCase();
  const bytes = Buffer.from(text, "latin1");
  if (!isUtf8(bytes)) return latin1(bytes.map(foldByte));
  // The lower case of a sigma depends on its position, which would break prefix queries.
  return latin1(Buffer.from(bytes.toString().toLowerCase().replaceAll("ς", "σ")));
}

function foldByte(byte: number): number {
  return byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte;
}

/** Whether the index ignores a word, which may be in any case. */
export function isStopWord({ stopWords }: IndexDefinition, word: string): boolean {
  if (word.length > STOP_WORD_BYTES_MAX) return false;
  if (stopWords === null) return DEFAULT_STOP_WORDS.has(foldCase(word));
  let words = stopWordSets.get(stopWords);
  if (words === undefined) stopWordSets.set(stopWords, (words = new Set(stopWords.map(foldCase))));
  return words.has(foldCase(word));
}

/** Returns the English stem of a word in lower case. */
export function stemOf(word: string): string {
  return word.length < STEMMED_BYTES_MIN || word.length > STEMMED_BYTES_MAX ? word : stem(word);
}

/** Reads the words of a text, without the backslashes of escapes. It folds ASCII letters. */
export class WordReader {
  /** The current word is the first `length` bytes. It can be empty, and must then be skipped. */
  word: Uint8Array = new Uint8Array(64);
  length = 0;
  isAscii = true;
  /** The number of bytes that were read. */
  at = 0;
  #text: Uint8Array = this.word;
  /** The length of an unfinished word, and the union of its bits. */
  #begunLength = 0;
  #begunBits = 0;

  start(text: Uint8Array): void {
    this.#text = text;
    this.at = this.#begunLength = this.#begunBits = 0;
  }

  /** Advances to the next word, or returns false at the end of the text. */
  next(): boolean {
    const text = this.#text;
    let { at, word } = this;
    if (at >= text.length) return false;
    const end = Math.min(text.length, at + READ_BYTES_MAX);
    let length = this.#begunLength;
    let allBits = this.#begunBits;
    if (length === 0) while (at < end && SEPARATORS[text[at]!] === 1) at++;
    for (; at < end; at++) {
      let byte = text[at]!;
      if (SEPARATORS[byte] === 1) break;
      if (byte === BACKSLASH) {
        if (++at === text.length) break;
        byte = text[at]!;
      }
      if (length === word.length) word = this.#grow();
      word[length++] = foldByte(byte);
      allBits |= byte;
    }
    this.at = at;
    const isFinished = at < end || at >= text.length;
    this.#begunLength = isFinished ? 0 : length;
    this.#begunBits = isFinished ? 0 : allBits;
    this.length = isFinished ? length : 0;
    this.isAscii = !isFinished || allBits < 0x80;
    return true;
  }

  #grow(): Uint8Array {
    const larger = new Uint8Array(this.word.length * 2);
    larger.set(this.word);
    return (this.word = larger);
  }

  /** Folds the case of a word that is not ASCII. It is separate, because it is much slower. */
  foldUnicode(): void {
    const folded = foldCase(latin1(this.word.subarray(0, this.length)));
    while (folded.length > this.word.length) this.#grow();
    this.word.set(Buffer.from(folded, "latin1"));
    this.length = folded.length;
  }
}
