// Classifies and normalizes UTF-8 text with the tables of one Unicode version. JavaScript's own
// functions follow the version of Node.js, so they would make nodes answer differently.
import { Buffer } from "node:buffer";
import { COMPOSITES, KINDS, LOWER_CASE, MARK_RANKS, VARIANTS } from "./generated/unicode-tables.ts";

// The kinds of characters. Kind 1, which has no name here, separates words.
export const LETTER = 0;
/** A character of a script without spaces, such as Chinese. It is a word by itself. */
export const UNSPACED = 2;
/** This kind and the next belong to the character before them. */
export const MARK = 3;
/** It is left out of words, like a soft hyphen. */
const INVISIBLE = 4;
export const KIND_MASK = 7;
/** A flag beside the kind. Normalization changes only words that have such a character. */
export const VARIES = 8;

const CODES = 0x11_0000;
/** A byte that is not valid UTF-8 is read as this surrogate plus the byte. */
const INVALID = 0xdc00;
/** The only character whose lower case has two: `i` and a dot. */
const DOTTED_I = 0x130;
const DOT = 0x307;
const BREVE = 0x306;
const SYLLABLES = 0xac00;
/** Letters that people replace when they type without accents, although they have no parts. */
const PLAIN_LETTERS = "ßss æae ðd øo þth đd ħh ıi łl œoe ŧt";

function rowsOf(table: string): [code: number, values: number[]][] {
  let code = 0;
  return table.split(",").map((row) => {
    const [distance, ...values] = row.split(" ").map((digits) => parseInt(digits, 36));
    return [(code += distance!), values];
  });
}

class Tables {
  readonly kinds = new Uint8Array(CODES);
  /** 0 if a character has no lower case. */
  readonly lower = new Int32Array(0x2_0000);
  readonly parts = new Map(rowsOf(VARIANTS));
  readonly ranks = new Map(rowsOf(MARK_RANKS).map(([code, [rank]]) => [code, rank!]));
  /** The key is `first * CODES + second`. */
  readonly pairs = new Map<number, number>();
  readonly plain = new Map<number, number[]>();

  constructor() {
    const { kinds, lower, parts, pairs, plain } = this;
    const ranges = rowsOf(KINDS);
    for (const [at, [code, [kind]]] of ranges.entries()) {
      if (kind !== LETTER)
        kinds.fill(kind! < MARK ? kind! : kind! | VARIES, code, ranges[at + 1]![0]);
    }
    for (let code = 0x41; code <= 0x5a; code++) lower[code] = code + 0x20;
    for (const [code, [first]] of rowsOf(LOWER_CASE)) {
      lower[code] = first!;
      kinds[code]! |= VARIES;
    }
    for (const [code, all] of rowsOf(COMPOSITES).sort((a, b) => a[1].length - b[1].length)) {
      parts.set(code, all);
      kinds[all.at(-1)!]! |= VARIES;
      const first = all.slice(0, -1).reduce((left, right) => pairs.get(left * CODES + right) ?? 0);
      if (first !== 0) pairs.set(first * CODES + all.at(-1)!, code);
    }
    for (const letters of PLAIN_LETTERS.split(" ")) {
      const [code, ...replacement] = Array.from(letters, (letter) => letter.charCodeAt(0));
      plain.set(code!, replacement);
    }
    for (const code of [...parts.keys(), ...plain.keys()]) kinds[code]! |= VARIES;
    // These are the parts of Korean syllables.
    kinds.fill(VARIES, 0x1161, 0x1200);
  }
}

let tables: Tables | undefined;

/** Returns the kind of a character beyond ASCII, with the flag `VARIES`. */
export function kindOf(code: number): number {
  return (tables ??= new Tables()).kinds[code]!;
}

/** Decodes the character at `at`. `sizeOf` gives its bytes, also if it is an invalid byte. */
export function codeAt(bytes: Uint8Array, at: number): number {
  const first = bytes[at]!;
  if (first < 0x80) return first;
  const size = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  if (first < 0xc2 || first > 0xf4 || at + size > bytes.length) return INVALID + first;
  let code = first & (0x7f >> size);
  for (let next = at + 1; next < at + size; next++) {
    if (bytes[next]! >> 6 !== 2) return INVALID + first;
    code = (code << 6) | (bytes[next]! & 0x3f);
  }
  return sizeOf(code) === size && code < CODES ? code : INVALID + first;
}

/** Returns the number of bytes of a character that `codeAt` has decoded. */
export function sizeOf(code: number): number {
  if (code < 0x800) return code < 0x80 ? 1 : 2;
  return code > 0xffff ? 4 : code >= 0xd800 && code <= 0xdfff ? 1 : 3;
}

/** Encodes a character, and returns the position after it. */
function put(bytes: Uint8Array, at: number, code: number): number {
  const size = sizeOf(code);
  bytes[at] = size === 1 ? code : (0xf00 >> size) | (code >> (6 * size - 6));
  for (let next = 1; next < size; next++) {
    bytes[at + next] = 0x80 | ((code >> (6 * (size - next - 1))) & 0x3f);
  }
  return at + size;
}

/** Converts text to lower case. Invalid bytes stay as they are. */
export function lowerCase(text: Uint8Array): Buffer {
  const { lower } = (tables ??= new Tables());
  const result = Buffer.allocUnsafe(2 * text.length);
  let length = 0;
  for (let at = 0; at < text.length;) {
    const code = codeAt(text, at);
    at += sizeOf(code);
    length = put(result, length, (code < lower.length && lower[code]!) || code);
    if (code === DOTTED_I) length = put(result, length, DOT);
  }
  return result.subarray(0, length);
}

/** Whether a mark is optional in writing. The Cyrillic breve makes another letter. */
function isAccent(code: number, base: number): boolean {
  if (code === BREVE && base >= 0x400 && base < 0x500) return false;
  const isSemitic = (code >= 0x591 && code <= 0x5c7) || (code >= 0x64b && code <= 0x670);
  return isSemitic || (code >= 0x300 && code <= 0x36f);
}

/** Returns the character that two others form. */
function composed({ pairs }: Tables, first: number, second: number): number | undefined {
  if (first >= 0x1100 && first <= 0x1112 && second >= 0x1161 && second <= 0x1175) {
    return SYLLABLES + ((first - 0x1100) * 21 + second - 0x1161) * 28;
  }
  const isOpenSyllable = first >= SYLLABLES && first <= 0xd7a3 && (first - SYLLABLES) % 28 === 0;
  if (isOpenSyllable && second >= 0x11a8 && second <= 0x11c2) return first + second - 0x11a7;
  if (first === 0x69 && second === DOT) return first;
  return second < 0x300 ? undefined : pairs.get(first * CODES + second);
}

/**
 * Converts a word to lower case, and gives equivalent spellings the same bytes, which are close to
 * NFC. The time is quadratic in the number of consecutive marks.
 */
export function normalized(word: Uint8Array, dropsAccents: boolean): Buffer {
  const all = (tables ??= new Tables());
  const { kinds, lower, parts, ranks, plain } = all;
  const codes: number[] = [];
  const add = (code: number): void => {
    const kind = kinds[code]! & KIND_MASK;
    let at = codes.length;
    if (kind === MARK) {
      if (dropsAccents && isAccent(code, codes.at(-1) ?? 0)) return;
      const rank = ranks.get(code) ?? Infinity;
      for (; at > 0 && (ranks.get(codes[at - 1]!) ?? 0) > rank; at--) codes[at] = codes[at - 1]!;
    }
    if (dropsAccents && plain.has(code)) codes.push(...plain.get(code)!);
    else if (kind !== INVISIBLE) codes[at] = code;
  };
  for (let at = 0; at < word.length;) {
    const given = codeAt(word, at);
    at += sizeOf(given);
    const code = (given < lower.length && lower[given]!) || given;
    if ((kinds[code]! & VARIES) === 0) codes.push(code);
    else for (const part of parts.get(code) ?? [code]) add(part);
  }
  const result = Buffer.allocUnsafe(4 * codes.length);
  let length = 0;
  for (let at = 0; at < codes.length;) {
    let code = codes[at++]!;
    for (; at < codes.length; at++) {
      const both = composed(all, code, codes[at]!);
      if (both === undefined) break;
      code = both;
    }
    length = put(result, length, code);
  }
  return result.subarray(0, length);
}
