// Helpers for compact JSON, the stored form: no whitespace, canonical string escapes, no duplicate
// member names, and numbers as the client wrote them. The strings here have one character per UTF-8
// byte.
import { Buffer } from "node:buffer";
import { limits } from "../../base/limits/limits.ts";
import { type JsonBudget, tooLarge } from "./budget.ts";

/** The type names that JSON.TYPE returns. */
export type JsonType = "object" | "array" | "string" | "integer" | "number" | "boolean" | "null";

export const Char = {
  quote: 0x22,
  comma: 0x2c,
  colon: 0x3a,
  openArray: 0x5b,
  backslash: 0x5c,
  closeArray: 0x5d,
  openObject: 0x7b,
  closeObject: 0x7d,
} as const;

/** At most 4,096 numbers. This decides how replicas store a value, so it must not change. */
const VECTOR = /^\[(?:[-+.\deE]{1,32},){0,4095}[-+.\deE]{1,32}\]$/;

/** Returns the type of a value, given its compact JSON text. */
export function typeOfText(text: string): JsonType {
  const first = text[0];
  if (first === '"') return "string";
  if (first === "{") return "object";
  if (first === "[") return "array";
  if (first === "t" || first === "f") return "boolean";
  if (first === "n") return "null";
  // Only a fraction or an exponent has other characters than digits after the first one.
  for (let at = 1; at < text.length; at++)
    if ((text.charCodeAt(at) - 0x30) >>> 0 > 9) return "number";
  return "integer";
}

/** Whether a type is `integer` or `number`. */
export function isNumeric(type: JsonType): boolean {
  return type === "integer" || type === "number";
}

/** Whether compact text is an array of numbers that is short enough to be an embedding. */
export function isVector(text: string): boolean {
  return VECTOR.test(text);
}

/** Decodes UTF-8 bytes, given as one character per byte, to a JavaScript string. */
export function decodeUtf8(bytes: string): string {
  return Buffer.from(bytes, "latin1").toString();
}

/** Encodes a JavaScript string as UTF-8, with one character per byte. */
export function encodeUtf8(characters: string): string {
  return Buffer.from(characters).toString("latin1");
}

/** Returns the bytes of a JSON string, given the text between its quotes. */
export function unescaped(inside: string, budget: JsonBudget): string {
  if (!inside.includes("\\")) return inside;
  budget.surcharge(4 + (inside.length >>> 6));
  return encodeUtf8(JSON.parse(`"${decodeUtf8(inside)}"`) as string);
}

/** Escapes bytes as the contents of a JSON string, without the quotes. */
export function escaped(bytes: string): string {
  return JSON.stringify(bytes).slice(1, -1);
}

/** Returns the offset after the string whose opening quote is at `from`. */
export function endOfString(text: string, from: number): number {
  let at = from + 1;
  for (let code = text.charCodeAt(at); code !== Char.quote; code = text.charCodeAt(at)) {
    at += code === Char.backslash ? 2 : 1;
  }
  return at + 1;
}

/** Returns the offset of the comma or closing bracket after the child value at `from`. */
function endOfValue(text: string, from: number): number {
  let depth = 0;
  for (let at = from; ; at++) {
    const code = text.charCodeAt(at);
    if (code === Char.quote) at = endOfString(text, at) - 1;
    else if (code === Char.openArray || code === Char.openObject) depth++;
    else if (code === Char.closeArray || code === Char.closeObject) {
      if (depth-- === 0) return at;
    } else if (code === Char.comma && depth === 0) return at;
  }
}

/**
 * Visits the children of an array or object. Member names are passed without their quotes. The name
 * of an array element is empty.
 */
export function eachChild(
  text: string,
  budget: JsonBudget,
  visit: (child: string, name: string) => void,
): void {
  eachChildRange(text, budget, (at, from, end) =>
    visit(text.slice(from, end), from === at ? "" : text.slice(at + 1, from - 2)),
  );
}

/** Like {@link eachChild}, with the offsets of a child's start, its value and its end. */
export function eachChildRange(
  text: string,
  budget: JsonBudget,
  visit: (at: number, from: number, end: number) => void,
): void {
  budget.scan(text.length);
  const isObject = text.charCodeAt(0) === Char.openObject;
  for (let at = 1, count = 1; at < text.length - 1; count++) {
    if (count > limits.jsonPiecesMax) throw tooLarge();
    budget.spend(1);
    const from = isObject ? endOfString(text, at) + 1 : at;
    const end = endOfValue(text, from);
    if (isObject) budget.chargeHash(from - at - 3);
    visit(at, from, end);
    at = end + 1;
  }
}

/** The INDENT, NEWLINE and SPACE options of JSON.GET. */
export interface Layout {
  indent: string;
  newline: string;
  space: string;
}

/** Formats compact JSON text with the given whitespace. */
export function prettyPrint(
  text: string,
  { indent, newline, space }: Layout,
  budget: JsonBudget,
): string {
  budget.scan(text.length);
  const parts: string[] = [];
  let [from, depth] = [0, 0];
  const insert = (at: number, isLine: boolean): void => {
    budget.spend(1);
    budget.chargeOutput(isLine ? newline.length + depth * indent.length : space.length);
    parts.push(text.slice(from, at), isLine ? newline + indent.repeat(depth) : space);
    from = at;
  };
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === Char.quote) at = endOfString(text, at) - 1;
    else if (code === Char.colon || code === Char.comma) insert(at + 1, code === Char.comma);
    else if (code === Char.closeArray || code === Char.closeObject) {
      depth--;
      insert(at, true);
    } else if (code === Char.openArray || code === Char.openObject) {
      const next = text.charCodeAt(at + 1);
      if (next === Char.closeArray || next === Char.closeObject) at++;
      else {
        depth++;
        insert(at + 1, true);
      }
    }
  }
  return parts.join("") + text.slice(from);
}
