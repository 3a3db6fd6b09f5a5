// The encoder for collections of named values: the fields of hashes and stream entries, the keys of
// `mset` and the members of sorted sets.
import { DbError } from "../../base/errors.ts";
import type { Word } from "../../resp/values.ts";
import { isRecord, kindOf, tagOf } from "./checks.ts";

/** Named values, as an object or a `Map`. */
export type Fields<Value> =
  | Readonly<Record<string, Value>>
  | ReadonlyMap<string | Uint8Array, Value>;

/** Visits the names and values. @throws DbError `BAD_CALL` for another kind of collection. */
export function eachField<Value>(
  call: string,
  fields: Fields<Value>,
  visit: (name: Word, value: Value) => unknown,
): void {
  if (showsItsData(fields))
    for (const name of Object.keys(fields)) visit(name, fields[name] as Value);
  else if (tagOf(fields) === "Map") fields.forEach((value, name) => visit(name, value));
  else {
    const kind = isRecord(fields) ? "an instance without public fields" : kindOf(fields);
    throw new DbError("BAD_CALL", `${call} takes an object or a Map, not ${kind}`);
  }
}

/** Returns the names and values as alternating arguments. @throws DbError `BAD_CALL` */
export function fieldWords(call: string, fields: Fields<Word>): Word[] {
  // `flat` and `flatMap` take ten times as long as a loop.
  const words: Word[] = [];
  eachField(call, fields, (name, value) => words.push(name, value));
  return words;
}

/**
 * Whether a value is an object whose data are its own properties. An instance of a class that has
 * none keeps its data elsewhere.
 */
export function showsItsData(value: unknown): value is Readonly<Record<string, unknown>> {
  if (!isRecord(value)) return false;
  const prototype = Object.getPrototypeOf(value) as object | null;
  const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null;
  return isPlain || Object.keys(value).length > 0;
}
