// Implements `cjson.decode`, which converts JSON to Lua values.
import { ByteSink } from "../byte-sink.ts";
import type { Pointer } from "../lua-module.ts";
import type { Lua } from "../lua.ts";
import type { JsonSettings } from "./cjson.ts";

/** The numbers that C's `strtod` accepts. */
const NUMBER = new RegExp(
  "^[+-]?(?:0x(?:[0-9a-f]+\\.?[0-9a-f]*|\\.[0-9a-f]+)(?:p[+-]?\\d+)?|inf(?:inity)?|" +
    "nan(?:\\(\\w*\\))?|(?:\\d+\\.?\\d*|\\.\\d+)(?:e[+-]?\\d+)?)",
  "i",
);
const INVALID_NUMBER = /^(?:\+|-?(?:0[x\d]|inf|nan))/i;
const HEXADECIMAL = /^0x([0-9a-f]*)\.?([0-9a-f]*)(?:p([+-]?\d+))?$/i;
/** The number of bytes that are scanned between two charges to the script's budget. */
const CHUNK_BYTES = 64 * 1024;
const SHORT_DIGITS = 15;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const ESCAPED: ReadonlyMap<number, number> = new Map(
  Object.entries({ b: 8, t: 9, n: 10, f: 12, r: 13, '"': QUOTE, "\\": BACKSLASH, "/": 0x2f }).map(
    ([letter, byte]) => [letter.charCodeAt(0), byte],
  ),
);

/** The tokens that consist of a single character. */
const PUNCTUATION: ReadonlyMap<number, string> = new Map(
  Object.entries({
    "{": "T_OBJ_BEGIN",
    "}": "T_OBJ_END",
    "[": "T_ARR_BEGIN",
    "]": "T_ARR_END",
    ":": "T_COLON",
    ",": "T_COMMA",
  }).map(([sign, name]) => [sign.charCodeAt(0), name]),
);

const LITERALS = [
  ["true", true],
  ["false", false],
  ["null", null],
] as const;

/** 1 for each byte that can be part of a number or literal. Parentheses occur in `nan(1)`. */
const IS_NUMBER_BYTE = Uint8Array.from({ length: 256 }, (_, byte) =>
  /[\w+\-.()]/.test(String.fromCharCode(byte)) ? 1 : 0,
);

/** An iterative JSON parser. One instance is reused for all scripts. */
export class JsonDecoder {
  readonly #lua: Lua;
  readonly #settings: JsonSettings;
  /** The range of the input in Lua's memory. */
  #from: Pointer = 0;
  #end: Pointer = 0;
  #at: Pointer = 0;
  // The current token: its name as used in error messages, its position and its value.
  #lexeme = "";
  #lexemeAt: Pointer = 0;
  #value: number | boolean | null = null;
  /**
   * A string without escapes is a range of the input. One with escapes is built in `#unescaped`.
   */
  #textAt: Pointer = 0;
  #textLength = 0;
  #unescaped: ByteSink | null = null;

  constructor(lua: Lua, settings: JsonSettings) {
    this.#lua = lua;
    this.#settings = settings;
  }

  /** Decodes the string at `lua.textAt` and pushes the result. */
  decode(state: Pointer): number {
    const { bytes, textAt, textLength } = this.#lua;
    if (textLength >= 2 && (bytes[textAt] === 0 || bytes[textAt + 1] === 0)) {
      this.#lua.fail(state, "JSON parser does not support UTF-16 or UTF-32", true);
    }
    this.#from = textAt;
    this.#at = textAt;
    // As in C, a zero byte ends the input.
    const length = this.#lua.textBuffer().indexOf(0);
    this.#end = textAt + (length < 0 ? textLength : length);
    this.#lua.budget.spend(textLength >> 6);
    this.#next(state);
    this.#push(state);
    if (this.#next(state) !== "T_END") this.#fail(state, "the end");
    return 1;
  }

  #fail(state: Pointer, wanted: string): never {
    const place = this.#lexemeAt - this.#from + 1;
    const message = `Expected ${wanted} but found ${this.#lexeme} at character ${place}`;
    return this.#lua.fail(state, message, true);
  }

  /** Pushes the value that starts with the current token, including nested values. */
  #push(state: Pointer): void {
    const { module, budget } = this.#lua;
    // For each open table, the index of its current item, or -1 for an object.
    const open: number[] = [];
    for (;;) {
      budget.spend(1);
      if (!this.#begin(state, open)) continue;
      // A value is complete. It may also complete the tables that contain it.
      for (;;) {
        const index = open.pop();
        if (index === undefined) return;
        if (index < 0) module._lua_rawset(state, -3);
        else module._lua_rawseti(state, -2, index);
        this.#next(state);
        if (this.#lexeme === (index < 0 ? "T_OBJ_END" : "T_ARR_END")) continue;
        if (this.#lexeme !== "T_COMMA") {
          this.#fail(state, index < 0 ? "comma or object end" : "comma or array end");
        }
        this.#next(state);
        open.push(index < 0 ? index : index + 1);
        if (index < 0) this.#key(state);
        break;
      }
    }
  }

  /**
   * Pushes one value. Returns false if it opened a table, whose first item then starts at the
   * current token.
   */
  #begin(state: Pointer, open: number[]): boolean {
    const { module } = this.#lua;
    switch (this.#lexeme) {
      case "T_STRING":
        this.#pushText(state);
        return true;
      case "T_NUMBER":
        module._lua_pushnumber(state, this.#value as number);
        return true;
      case "T_BOOLEAN":
        module._lua_pushboolean(state, this.#value === true ? 1 : 0);
        return true;
      case "T_NULL":
        module._lua_pushlightuserdata(state, 0);
        return true;
      case "T_OBJ_BEGIN":
      case "T_ARR_BEGIN": {
        const isObject = this.#lexeme === "T_OBJ_BEGIN";
        this.#checkDepth(state, open.length + 1);
        module._lua_createtable(state, 0, 0);
        if (this.#next(state) === (isObject ? "T_OBJ_END" : "T_ARR_END")) return true;
        open.push(isObject ? -1 : 1);
        if (isObject) this.#key(state);
        return false;
      }
      default:
        return this.#fail(state, "value");
    }
  }

  #checkDepth(state: Pointer, depth: number): void {
    const isDeep = depth > this.#settings.decodeDepthMax;
    if (!isDeep && this.#lua.module._lua_checkstack(state, 3) !== 0) return;
    const place = this.#at - this.#from;
    const message = `Found too many nested data structures (${depth}) at character ${place}`;
    this.#lua.fail(state, message, true);
  }

  /** Pushes an object's key, and advances to the first token of its value. */
  #key(state: Pointer): void {
    if (this.#lexeme !== "T_STRING") this.#fail(state, "object key string");
    this.#pushText(state);
    if (this.#next(state) !== "T_COLON") this.#fail(state, "colon");
    this.#next(state);
  }

  #pushText(state: Pointer): void {
    if (this.#unescaped === null) {
      this.#lua.module._lua_pushlstring(state, this.#textAt, this.#textLength);
    } else this.#unescaped.push(state);
  }

  /** Reads the next token and returns its name. */
  #next(state: Pointer): string {
    const { bytes } = this.#lua;
    this.#skipSpace();
    const at = this.#at;
    this.#lexemeAt = at;
    const sign = at < this.#end ? bytes[at]! : 0;
    const type = at < this.#end ? PUNCTUATION.get(sign) : "T_END";
    if (type !== undefined) {
      this.#lexeme = type;
      if (type !== "T_END") this.#at++;
    } else if (sign === QUOTE) this.#string(state);
    else this.#word(at);
    return this.#lexeme;
  }

  #skipSpace(): void {
    const { bytes, budget } = this.#lua;
    let at = this.#at;
    for (; at < this.#end; at++) {
      const byte = bytes[at];
      if (byte !== 0x20 && byte !== 0x0a && byte !== 0x0d && byte !== 0x09) break;
      if (at % CHUNK_BYTES === 0) budget.spend(CHUNK_BYTES >> 3);
    }
    this.#at = at;
  }

  /** Reads `true`, `false`, `null` or a number. */
  #word(at: Pointer): void {
    const { bytes, budget } = this.#lua;
    let end = at;
    // A fast path, because most numbers are short and have only digits.
    let digits = 0;
    while (end < this.#end && IS_NUMBER_BYTE[bytes[end]!] === 1) {
      digits = digits * 10 + bytes[end]! - 0x30;
      if (bytes[end]! < 0x30 || bytes[end]! > 0x39) digits = NaN;
      if (++end % CHUNK_BYTES === 0) budget.spend(CHUNK_BYTES >> 3);
    }
    if (end > at && end - at <= SHORT_DIGITS && !Number.isNaN(digits) && bytes[at] !== 0x30) {
      this.#lexeme = "T_NUMBER";
      this.#value = digits;
      this.#at = end;
      return;
    }
    this.#lua.textAt = at;
    this.#lua.textLength = end - at;
    const text = this.#lua.text();
    for (const [word, value] of LITERALS) {
      if (!text.startsWith(word)) continue;
      this.#at += word.length;
      this.#lexeme = value === null ? "T_NULL" : "T_BOOLEAN";
      this.#value = value;
      return;
    }
    const isInvalid = INVALID_NUMBER.test(text);
    const found = NUMBER.exec(text)?.[0];
    if (!/^[-\d]/.test(text) && !(isInvalid && this.#settings.decodesInvalid)) {
      this.#lexeme = "invalid token";
    } else if (found === undefined || (isInvalid && !this.#settings.decodesInvalid)) {
      this.#lexeme = "invalid number";
    } else {
      this.#lexeme = "T_NUMBER";
      this.#value = numberOf(found);
      this.#at += found.length;
    }
  }

  #string(state: Pointer): void {
    const { bytes, budget } = this.#lua;
    this.#unescaped = null;
    let from = this.#at + 1;
    for (let at = from; ; at++) {
      if (at % CHUNK_BYTES === 0) budget.spend(CHUNK_BYTES >> 3);
      if (at >= this.#end) return this.#setInvalid("unexpected end of string", at);
      const byte = bytes[at]!;
      if (byte === QUOTE) {
        this.#textAt = from;
        this.#textLength = at - from;
        this.#unescaped?.append(bytes, from, at - from);
        this.#at = at + 1;
        this.#lexeme = "T_STRING";
        return;
      }
      if (byte !== BACKSLASH) continue;
      this.#unescaped ??= new ByteSink(this.#lua, state);
      this.#unescaped.append(bytes, from, at - from);
      const letter = at + 1 < this.#end ? bytes[at + 1]! : 0;
      const plain = ESCAPED.get(letter);
      if (plain !== undefined) {
        this.#unescaped.put(plain);
        from = at + 2;
      } else if (letter === 0x75) {
        const character = this.#characterAt(at);
        if (character === null) return this.#setInvalid("invalid unicode escape code", at);
        this.#unescaped.write(character);
        // A character of four bytes comes from two escapes.
        from = at + (character.length === 4 ? 12 : 6);
      } else return this.#setInvalid("invalid escape code", at);
      at = from - 1;
    }
  }

  #setInvalid(problem: string, at: Pointer): void {
    this.#lexeme = problem;
    this.#lexemeAt = at;
  }

  /**
   * Decodes `\uXXXX` or a surrogate pair to UTF-8, with one character per byte. Null if it is
   * invalid.
   */
  #characterAt(at: Pointer): string | null {
    const first = this.#unitAt(at);
    if (first === null || (first >= 0xdc00 && first < 0xe000)) return null;
    const isPair = first >= 0xd800 && first < 0xdc00;
    const second = isPair ? this.#unitAt(at + 6) : null;
    if (isPair && (second === null || second < 0xdc00 || second >= 0xe000)) return null;
    const units = second === null ? [first] : [first, second];
    return Buffer.from(String.fromCharCode(...units)).toString("latin1");
  }

  #unitAt(at: Pointer): number | null {
    const length = Math.max(Math.min(6, this.#end - at), 0);
    const text = Buffer.from(this.#lua.bytes.buffer, at, length).toString("latin1");
    const found = /^\\u([0-9a-fA-F]{4})$/.exec(text);
    return found === null ? null : Number.parseInt(found[1]!, 16);
  }
}

function numberOf(text: string): number {
  if (!Number.isNaN(Number(text)) && !/x/i.test(text)) return Number(text);
  const digits = text.replace(/^[+-]/, "");
  const sign = text.startsWith("-") ? -1 : 1;
  if (/^i/i.test(digits)) return sign * Infinity;
  if (/^n/i.test(digits)) return NaN;
  const [, whole, part = "", exponent = "0"] = HEXADECIMAL.exec(digits) ?? [];
  if (whole === undefined) return sign * Number(digits);
  return sign * Number(`0x${whole}${part}`) * 2 ** (Number(exponent) - 4 * part.length);
}
