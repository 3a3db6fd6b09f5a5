// Takes the values of the indexed fields from a hash or a JSON document, and checks them.
import { Buffer } from "node:buffer";
import { latin1 } from "../../base/bytes.ts";
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import { isOnMap } from "../../commands/geo/geohash.ts";
import { parseDouble } from "../../commands/sorting/parse-double.ts";
import type { Field, IndexDefinition, VectorField } from "../definition.ts";
import { SearchError, type Steps, type StoredDocument } from "../documents.ts";
import { foldCase } from "../text/words.ts";
import { vectorsOf } from "../vectors/vector-values.ts";
import type { Meter } from "./stepwise.ts";

const QUOTE = 0x22;
const COMMA = 0x2c;
const OPEN_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_BRACKET = 0x5d;
/** What each further value of a field adds to a document's size. This bounds word positions. */
const VALUE_BYTES = 8;
const NUMBER_BYTES_MAX = 1_024;

/** The values of one field. Only the list that suits its type has any. */
export interface FieldValues {
  readonly isMissing: boolean;
  readonly texts: Uint8Array[];
  /** A position is a longitude and a latitude. */
  readonly numbers: number[];
  readonly vectors: readonly Float64Array[];
}

/** The values of all fields, and roughly their bytes. */
export interface RowValues {
  readonly fields: readonly FieldValues[];
  readonly size: number;
}

/** Returns the values of a document or why it is invalid. It reads it before the first yield. */
export function* valuesOf(
  definition: IndexDefinition,
  document: StoredDocument,
  meter: Meter,
): Steps<RowValues | string> {
  try {
    return yield* readValues(definition, document, meter);
  } catch (error) {
    // A JSONPath can need too much work for one document.
    if (!(error instanceof SearchError)) throw error;
    return error.message;
  }
}

function* readValues(
  { fields }: IndexDefinition,
  document: StoredDocument,
  meter: Meter,
): Steps<RowValues | string> {
  const all: FieldValues[] = [];
  const stored: Uint8Array[][] = [];
  let textBytes = 0;
  let vectorBytes = 0;
  for (const field of fields) {
    const vectors = field.type === "VECTOR" ? vectorsOf(field, document) : [];
    if (vectors === null) return `Invalid vector in field ${field.name}`;
    const isRead = field.type !== "VECTOR" && (field.isIndexed || field.isSortable);
    const values = isRead ? storedValues(field, document) : [];
    for (const value of values) textBytes += value.length;
    for (const vector of vectors) vectorBytes += vector.length;
    if (textBytes > limits.searchDocumentBytesMax) return tooLarge();
    stored.push(values);
    all.push({ isMissing: values.length + vectors.length === 0, texts: [], numbers: [], vectors });
  }
  for (let at = 0; at < fields.length; at++) {
    const field = fields[at]!;
    let count = 0;
    for (const whole of stored[at]!) {
      for (const value of document.on === "JSON" ? elementsOf(whole) : [whole]) {
        if (count++ > 0) textBytes += VALUE_BYTES;
        if (textBytes > limits.searchDocumentBytesMax) return tooLarge();
        const plain = document.on === "JSON" ? fromJson(field, value) : value;
        if (plain === "invalid" || (plain !== null && !addValue(field, plain, all[at]!))) {
          return `Invalid ${field.type.toLowerCase()} value in field ${field.name}`;
        }
        if (meter.spend(60 + value.length)) yield;
      }
    }
  }
  return { fields: all, size: textBytes + vectorBytes };
}

function tooLarge(): string {
  return `The indexed values exceed ${limitText(limits.searchDocumentBytesMax)}`;
}

function storedValues({ path }: Field, document: StoredDocument): Uint8Array[] {
  if (document.on === "JSON") return document.select(path);
  const value = document.get(path);
  return value === null ? [] : [value];
}

/**
 * Lists the elements of a JSON array without white space, or any other value itself. A nested array
 * or object is cut short, which leaves it as invalid as it is.
 */
function* elementsOf(json: Uint8Array): Generator<Uint8Array, void, void> {
  if (json[0] !== OPEN_BRACKET) return yield json;
  let start = 1;
  let isInString = false;
  for (let at = 1; at < json.length; at++) {
    const byte = json[at];
    if (byte === BACKSLASH) at++;
    else if (byte === QUOTE) isInString = !isInString;
    else if (!isInString && (byte === COMMA || byte === CLOSE_BRACKET)) {
      if (at > start) yield json.subarray(start, at);
      start = at + 1;
    }
  }
}

/** Returns the content of a JSON string, or null if the value has another type. */
export function jsonString(json: Uint8Array): Uint8Array | null {
  if (json[0] !== QUOTE) return null;
  const bytes = Buffer.from(json.buffer, json.byteOffset, json.length);
  if (!bytes.includes(BACKSLASH)) return json.subarray(1, -1);
  return Buffer.from(JSON.parse(bytes.toString()) as string);
}

/** Converts a JSON value to what a hash would hold. As in Redis, nulls are skipped. */
function fromJson({ type }: Field, json: Uint8Array): Uint8Array | null | "invalid" {
  const first = String.fromCharCode(json[0]!);
  if (first === "n") return null;
  if (type === "NUMERIC" || (type === "TAG" && (first === "t" || first === "f"))) return json;
  return jsonString(json) ?? "invalid";
}

function addValue(field: Field, value: Uint8Array, { texts, numbers }: FieldValues): boolean {
  if (field.type === "NUMERIC") {
    numbers.push(numberOf(value));
    return !Number.isNaN(numbers.at(-1));
  }
  texts.push(value);
  if (field.type !== "GEO") return true;
  const comma = value.indexOf(COMMA);
  const split = comma < 0 ? value.indexOf(0x20) : comma;
  if (split < 0) return false;
  const longitude = numberOf(value.subarray(0, split));
  const latitude = numberOf(value.subarray(split + 1));
  numbers.push(longitude, latitude);
  return isOnMap(longitude, latitude);
}

function numberOf(text: Uint8Array): number {
  if (text.length === 0 || text.length > NUMBER_BYTES_MAX || text.includes(0)) return NaN;
  return parseDouble(text, 0, text.length, false);
}

/** Returns the text by which a value sorts. Redis ignores case only in sortable hash fields. */
export function sortText({ on }: IndexDefinition, field: Field, value: Uint8Array): string {
  const isFolded = on === "HASH" && field.isSortable && !field.isUnnormalized;
  return isFolded ? foldCase(latin1(value)) : latin1(value);
}

/** Reads the first text of a field that is not sortable, for sorting by it. */
export function firstText(field: Exclude<Field, VectorField>, from: StoredDocument): string | null {
  for (const whole of storedValues(field, from)) {
    if (from.on === "HASH") return latin1(whole);
    for (const value of elementsOf(whole)) {
      const plain = fromJson(field, value);
      if (plain !== null) return plain === "invalid" ? null : latin1(plain);
    }
  }
  return null;
}
