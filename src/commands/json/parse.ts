// Validates JSON input and converts it to the compact form that text.ts describes.
import { Buffer, isUtf8 } from "node:buffer";
import { limits } from "../../base/limits/limits.ts";
import { type JsonBudget, JsonCommandError, requireDepth, tooLarge } from "./budget.ts";
import { requireNumberLength } from "./numbers.ts";
import { Char, decodeUtf8, eachChild, encodeUtf8 } from "./text.ts";

/** A validated JSON value in compact form. */
export interface ParsedJson {
  readonly text: string;
  /** The nesting depth of arrays and objects. It is 0 for a scalar. */
  readonly depth: number;
}

const LITERAL = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
const ESCAPE = /\\(?:["\\/bfnrt]|u[\dA-Fa-f]{4})/y;
const LONE_SURROGATE = /[\ud800-\udfff]/u;
/** Up to this number of names, comparing all pairs is cheaper than building a set. */
const COMPARED_NAMES_MAX = 12;
const SPACE = 0x20;
const ASCII_MAX = 0x7f;

/** @throws JsonCommandError if the source is not valid JSON or exceeds a limit. */
export function parseJson(source: string, budget: JsonBudget): ParsedJson {
  if (source.length > limits.jsonBytesMax) throw tooLarge();
  // Parsing is more expensive than scanning text that is already compact.
  budget.scan(2 * source.length);
  return new Parser(source, budget).parse();
}

function hasDuplicates(names: readonly string[]): boolean {
  if (names.length > COMPARED_NAMES_MAX) return new Set(names).size < names.length;
  for (let at = 1; at < names.length; at++)
    for (let before = 0; before < at; before++) if (names[before] === names[at]) return true;
  return false;
}

/** Input that is already compact is not copied. `jsonDepthMax` limits the recursion. */
class Parser {
  readonly #source: string;
  readonly #budget: JsonBudget;
  #at = 0;
  #deepest = 0;
  /** The output so far is these parts, followed by the source from `#from` to `#at`. */
  readonly #parts: string[] = [];
  #from = 0;
  #isAscii = true;

  constructor(source: string, budget: JsonBudget) {
    this.#source = source;
    this.#budget = budget;
  }

  parse(): ParsedJson {
    const source = this.#source;
    this.#value(0);
    // Reading beyond the end would make V8 compile slower code.
    if (this.#at < source.length && !Number.isNaN(this.#peek())) this.#fail("trailing characters");
    if (!this.#isAscii && !isUtf8(Buffer.from(source, "latin1"))) {
      throw new JsonCommandError("ERR JSON must be valid UTF-8");
    }
    const text = this.#from === 0 ? source : this.#parts.join("") + source.slice(this.#from);
    return { text, depth: this.#deepest };
  }

  #value(depth: number): void {
    const code = this.#peek();
    if (code === Char.quote) this.#string(false);
    else if (code === Char.openArray) this.#array(depth + 1);
    else if (code === Char.openObject) this.#object(depth + 1);
    else {
      LITERAL.lastIndex = this.#at;
      if (!LITERAL.test(this.#source)) this.#fail("expected value");
      requireNumberLength(LITERAL.lastIndex - this.#at);
      this.#at = LITERAL.lastIndex;
    }
  }

  #array(depth: number): void {
    if (this.#opensEmpty(depth, Char.closeArray)) return;
    do this.#value(depth);
    while (this.#readSeparator(Char.closeArray));
  }

  #object(depth: number): void {
    const start = this.#at;
    const partsBefore = this.#parts.length;
    const from = this.#from;
    if (this.#opensEmpty(depth, Char.closeObject)) return;
    const names: string[] = [];
    do {
      if (names.length >= limits.jsonPiecesMax) throw tooLarge();
      if (this.#peek() !== Char.quote) this.#fail("key must be a string");
      const name = this.#string(true);
      this.#budget.chargeHash(name.length);
      names.push(name);
      if (this.#peek() !== Char.colon) this.#fail("expected `:`");
      this.#at++;
      this.#value(depth);
    } while (this.#readSeparator(Char.closeObject));
    if (!hasDuplicates(names)) return;
    // A duplicate member name keeps its first position and its last value.
    const sinceFrom = this.#parts.splice(partsBefore).join("");
    const all = sinceFrom + this.#source.slice(this.#from, this.#at);
    const members = new Map<string, string>();
    eachChild(all.slice(start - from), this.#budget, (child, name) => {
      members.set(name, `"${name}":${child}`);
    });
    this.#from = from;
    this.#replace(start, `{${[...members.values()].join(",")}}`);
  }

  #opensEmpty(depth: number, close: number): boolean {
    requireDepth(depth);
    this.#deepest = Math.max(this.#deepest, depth);
    this.#at++;
    if (this.#peek() !== close) return false;
    this.#at++;
    return true;
  }

  #readSeparator(close: number): boolean {
    const code = this.#peek();
    if (code !== Char.comma && code !== close) {
      this.#fail(`expected \`,\` or \`${String.fromCharCode(close)}\``);
    }
    this.#at++;
    return code === Char.comma;
  }

  /** Reads a string. For a member name, it returns the compact form. */
  #string(isName: boolean): string {
    const source = this.#source;
    const start = this.#at;
    let at = start + 1;
    let isCompact = true;
    for (let code; (code = source.charCodeAt(at)) !== Char.quote; at++) {
      if (code === Char.backslash) {
        ESCAPE.lastIndex = at;
        if (!ESCAPE.test(source)) this.#fail("invalid escape", at);
        if ("u/".includes(source[at + 1]!)) isCompact = false;
        at = ESCAPE.lastIndex - 1;
      } else if (code > ASCII_MAX) this.#isAscii = false;
      else if (!(code >= SPACE)) this.#fail("control character in a string", at);
    }
    this.#at = ++at;
    if (isCompact) return isName ? source.slice(start, at) : "";
    this.#budget.spend(4);
    const characters = JSON.parse(decodeUtf8(source.slice(start, at))) as string;
    // UTF-8 cannot encode a lone surrogate, and RedisJSON would not load it from an export.
    if (LONE_SURROGATE.test(characters)) this.#fail("lone surrogate in a string", start);
    const compact = encodeUtf8(JSON.stringify(characters));
    this.#replace(start, compact);
    return compact;
  }

  /** Skips whitespace and returns the next character code, or NaN at the end. */
  #peek(): number {
    const code = this.#source.charCodeAt(this.#at);
    return code > SPACE ? code : this.#skipWhitespace();
  }

  #skipWhitespace(): number {
    const source = this.#source;
    const start = this.#at;
    let code = source.charCodeAt(start);
    while (code === SPACE || code === 0x0a || code === 0x0d || code === 0x09) {
      code = source.charCodeAt(++this.#at);
    }
    if (this.#at > start) this.#replace(start, "");
    return code;
  }

  /** Outputs `text` instead of the source from `start` to the current position. */
  #replace(start: number, text: string): void {
    if (this.#parts.length % 4 === 0) this.#budget.spend(1);
    this.#parts.push(this.#source.slice(this.#from, start) + text);
    this.#from = this.#at;
  }

  #fail(what: string, position = this.#at): never {
    const source = this.#source;
    let [line, lineAt] = [1, 0];
    for (let at = 0; at < position; at++) {
      if (source.charCodeAt(at) !== 0x0a) continue;
      line++;
      lineAt = at + 1;
    }
    const reason = position < source.length ? what : "EOF while parsing";
    const column = Math.min(position + 1, source.length) - lineAt;
    throw new JsonCommandError(`ERR ${reason} at line ${line} column ${column}`);
  }
}
