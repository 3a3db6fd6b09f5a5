// The encoder and decoder for JSON documents, jobs and sessions. `JSON.stringify` turns what it
// cannot represent into null or `{}`, and `JSON.parse` rounds large integers.
import { DbError } from "../../base/errors.ts";
import { isRecord, kindOf, tagOf } from "./checks.ts";
import { showsItsData } from "./fields.ts";

/** Far more than a document may have, and far less than the call stack holds. */
const DEPTH_MAX = 1_000;
/** Finds every integer that may be unsafe, and a few strings that look like one. */
const LONG_INTEGER = /(?:^|[:,[\s])-?\d{16}/;
/** Most texts fail this test, which is faster because it can skip characters. */
const LONG_DIGITS = /\d{16}/;
/** Deeper values, which include all circular ones, are left to `JsonWriter`. */
const PLAIN_DEPTH_MAX = 32;
const NOT_PLAIN = Symbol("not plain");
const MAY_NEED_ESCAPES = /[^ !#-[\]-~]/;

/**
 * Returns the JSON text of a value. As in `JSON.stringify`, `toJSON` is used, and members that are
 * `undefined` are omitted. A `bigint` becomes an integer, and a typed array becomes an array.
 *
 * @throws DbError `BAD_CALL` if a part of the value would be lost or changed.
 */
export function encodeJson(value: unknown): string {
  const copy = plainCopyOf(value, 0);
  return copy === NOT_PLAIN ? new JsonWriter().write(value) : JSON.stringify(copy);
}

/**
 * Copies a value for which `JSON.stringify` gives the same text as the slower `JsonWriter`. Without
 * the copy, a getter could return an unchecked value the second time.
 */
function plainCopyOf(value: unknown, depth: number): unknown {
  if (typeof value === "string" || typeof value === "boolean" || value === null) return value;
  if (typeof value === "number")
    return Math.abs(value) <= Number.MAX_SAFE_INTEGER && !Object.is(value, -0) ? value : NOT_PLAIN;
  if (typeof value !== "object" || depth === PLAIN_DEPTH_MAX || "toJSON" in value) return NOT_PLAIN;
  if (Array.isArray(value)) {
    const items = new Array<unknown>(value.length);
    for (let at = 0; at < items.length; at++)
      if ((items[at] = plainCopyOf(value[at], depth + 1)) === NOT_PLAIN) return NOT_PLAIN;
    return items;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype || !isRecord(value)) return NOT_PLAIN;
  const members = { ...value };
  for (const name in members) {
    const member = members[name];
    if (typeof member === "string" || member === undefined) continue;
    const copy = Object.hasOwn(members, name) ? plainCopyOf(member, depth + 1) : NOT_PLAIN;
    if (copy === NOT_PLAIN) return NOT_PLAIN;
    if (copy !== member) members[name] = copy;
  }
  return members;
}

class JsonWriter {
  readonly #parents: object[] = [];
  readonly #path: (string | number)[] = [];

  write(given: unknown): string {
    const value = hasJsonForm(given) ? this.#jsonFormOf(given) : given;
    if (typeof value === "string") return stringText(value);
    if (typeof value === "number" && Number.isFinite(value)) return numberText(value);
    if (value === null || typeof value === "boolean" || typeof value === "bigint")
      return String(value);
    if (typeof value !== "object") throw this.#error(kindOf(value));
    if (this.#parents.includes(value)) throw this.#error("a circular reference");
    if (this.#parents.push(value) > DEPTH_MAX) throw this.#error("so many levels of nesting");
    const text = isList(value) ? this.#list(value) : this.#object(value);
    this.#parents.pop();
    return text;
  }

  #jsonFormOf(value: { toJSON(name: string): unknown }): unknown {
    const form = value.toJSON(String(this.#path.at(-1) ?? ""));
    if (form === null && tagOf(value) === "Date") throw this.#error("an invalid Date");
    return form;
  }

  #list(list: ArrayLike<unknown>): string {
    let text = "";
    for (let at = 0; at < list.length; at++)
      text += (at === 0 ? "" : ",") + this.#child(at, list[at]);
    return `[${text}]`;
  }

  #object(object: object): string {
    if (!showsItsData(object))
      throw this.#error(isRecord(object) ? "an instance without public fields" : kindOf(object));
    let text = "";
    for (const name of Object.keys(object)) {
      const member = object[name];
      if (member === undefined) continue;
      text += `${text === "" ? "" : ","}${stringText(name)}:${this.#child(name, member)}`;
    }
    return `{${text}}`;
  }

  #child(step: string | number, value: unknown): string {
    this.#path.push(step);
    const text = this.write(value);
    this.#path.pop();
    return text;
  }

  #error(what: string): DbError {
    const path = this.#path.slice(0, 10).map((step) => `[${JSON.stringify(step)}]`);
    const advice = "Convert it to a plain object, an array, a string, a finite number or null";
    return new DbError("BAD_CALL", `JSON cannot represent ${what} at $${path.join("")}. ${advice}`);
  }
}

/** Some applications give `bigint` a `toJSON`, which is not needed here. */
function hasJsonForm(value: unknown): value is { toJSON(name: string): unknown } {
  return typeof value === "object" && typeof (value as { toJSON?: unknown })?.toJSON === "function";
}

function isList(value: object): value is ArrayLike<unknown> {
  return Array.isArray(value) || (ArrayBuffer.isView(value) && "length" in value);
}

/** For the short strings that most documents have, the test is faster than the call into C++. */
function stringText(value: string): string {
  return value.length < 100 && !MAY_NEED_ESCAPES.test(value) ? `"${value}"` : JSON.stringify(value);
}

/** An unsafe integer gets an exponent, so that it is read back as a number, not as a `bigint`. */
function numberText(value: number): string {
  if (Math.abs(value) > Number.MAX_SAFE_INTEGER) return value.toExponential();
  return Object.is(value, -0) ? "-0" : String(value);
}

/**
 * Parses JSON. An integer beyond 2^53 becomes a `bigint`, as in the replies of commands.
 *
 * @throws SyntaxError
 */
export function decodeJson(text: string): unknown {
  const mayBeInexact = LONG_DIGITS.test(text) && LONG_INTEGER.test(text);
  return mayBeInexact ? JSON.parse(text, withExactInteger) : JSON.parse(text);
}

function withExactInteger(_name: string, value: unknown, context?: { source?: string }): unknown {
  if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
  const source = context!.source!;
  return /^-?\d+$/.test(source) ? BigInt(source) : value;
}

/** Like {@link decodeJson}, but returns undefined for a reply that is missing or is not JSON. */
export function tryDecodeJson(text: unknown): unknown {
  if (typeof text !== "string") return undefined;
  try {
    return decodeJson(text);
  } catch (error) {
    if ((error as Error).name === "SyntaxError") return undefined;
    throw error;
  }
}
