// Takes the values of the indexed fields from a hash or a JSON document, and checks them.
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { bufferOf, latin1 } from "../../base/bytes.ts";
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import { isOnMap } from "../../commands/geo/geohash.ts";
import { parseDouble } from "../../commands/sorting/parse-double.ts";
import type { Field, IndexDefinition, VectorField } from "../definition.ts";
import { SearchError, type Steps, type StoredDocument } from "../documents.ts";
import { foldCase } from "../text/words.ts";
import { type Vector, vectorsOf } from "../vectors/vector-values.ts";
import type { Meter } from "./stepwise.ts";

const QUOTE = 0x22;
const COMMA = 0x2c;
const OPEN_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
/** What each further value of a field adds to a document's size. This bounds word positions. */
export const VALUE_BYTES = 8;
const NUMBER_BYTES_MAX = 1_024;
const DIGESTED_BYTES_MIN = 256;

/** 96 bits of a cryptographic hash. */
export type Digest = readonly [number, number];
/** It equals no digest, not even itself. */
export const NO_DIGEST: Digest = [NaN, NaN];

/** The values of one field. Only the list that suits its type has any. */
export interface FieldValues {
  isMissing: boolean;
  /** The first stored value of a tag field, even if it is invalid. It is null if it is unknown. */
  stored: Uint8Array | undefined | null;
  readonly texts: Uint8Array[];
  /** A position is a longitude and a latitude. */
  readonly numbers: number[];
  vectors: readonly Vector[];
  /** What the field adds to the size that `searchDocumentBytesMax` limits. */
  bytes: number;
  /** Why a value was left out. */
  failure: string | null;
}

/** The values of all fields, unless a failure hides the document, and roughly their bytes. */
export interface RowValues {
  readonly fields: readonly FieldValues[];
  readonly size: number;
  /** Whether a digest is cheaper than indexing the values again. */
  readonly isWorthDigest: boolean;
  readonly failure: string | null;
}

/** Returns the values of a document, and why the first of them that is left out is invalid. */
export function* valuesOf(
  { fields, skipsInvalid }: IndexDefinition,
  document: StoredDocument,
  meter: Meter,
): Steps<RowValues> {
  const all: FieldValues[] = [];
  let failure: string | null = null;
  let bytes = 0;
  while (all.length < fields.length) {
    const field = fields[all.length]!;
    let values = noValues();
    try {
      const arrays = readField(field, document, values);
      if (arrays !== null) yield* addElements(field, arrays, values, meter);
    } catch (error) {
      // A JSONPath can need too much work, or select too much.
      if (!(error instanceof SearchError)) throw error;
      values = { ...noValues(), failure: error.message + causedBy(field, skipsInvalid) };
    }
    all.push(values);
    if (meter.spend(60 + values.bytes + values.vectors.length * (values.vectors[0]?.length ?? 0)))
      yield;
    failure ??= values.failure;
    if ((bytes += values.bytes) > limits.searchDocumentBytesMax) {
      const largest = all.reduce((a, b) => (b.bytes > a.bytes ? b : a));
      const at = all.indexOf(largest);
      failure ??= tooLarge() + causedBy(fields[at]!, skipsInvalid);
      bytes -= largest.bytes;
      all[at] = noValues();
    }
    if (failure !== null && !skipsInvalid)
      return { fields: [], size: 0, isWorthDigest: false, failure };
  }
  const isWorthDigest = bytes >= DIGESTED_BYTES_MIN;
  for (const { vectors } of all) for (const vector of vectors) bytes += vector.length;
  return { fields: all, size: bytes, isWorthDigest, failure };
}

function causedBy({ name }: Field, skipsInvalid: boolean | undefined): string {
  return skipsInvalid ? ` with field ${name}` : "";
}

function noValues(): FieldValues {
  const stored = null;
  return { isMissing: true, stored, texts: [], numbers: [], vectors: [], bytes: 0, failure: null };
}

/** Adds a field's vectors or its only value. Returns the JSON texts if it has several values. */
function readField(field: Field, document: StoredDocument, into: FieldValues): Uint8Array[] | null {
  if (field.type === "VECTOR") {
    const vectors = vectorsOf(field, document);
    if (vectors === null) into.failure = `Invalid vector in field ${field.name}`;
    else into.vectors = vectors;
    into.isMissing = into.vectors.length === 0;
    return null;
  }
  const stored = field.isIndexed || field.isSortable ? storedValues(field, document) : [];
  const first = stored[0];
  const isJson = document.on === "JSON";
  // The copy of a document lacks the members of objects.
  if (field.type === "TAG") into.stored = isJson && first?.[0] === OPEN_BRACE ? null : first;
  for (const whole of stored) into.bytes += whole.length;
  if (first === undefined || into.bytes > limits.searchDocumentBytesMax) return null;
  into.isMissing = false;
  if (isJson && (stored.length > 1 || first[0] === OPEN_BRACKET)) return stored;
  addPlain(field, isJson ? fromJson(field, first) : first, into);
  return null;
}

/** Adds the valid values among JSON texts and their elements, until they are too large. */
function* addElements(
  field: Field,
  texts: readonly Uint8Array[],
  into: FieldValues,
  meter: Meter,
): Steps<void> {
  let count = 0;
  for (const whole of texts) {
    for (const value of elementsOf(whole)) {
      if (count++ > 0 && (into.bytes += VALUE_BYTES) > limits.searchDocumentBytesMax) return;
      addPlain(field, fromJson(field, value), into);
      if (meter.spend(60 + value.length)) yield;
    }
  }
}

function addPlain(field: Field, plain: Uint8Array | null | "invalid", into: FieldValues): void {
  if (plain === "invalid" || (plain !== null && !addValue(field, plain, into)))
    into.failure ??= `Invalid ${field.type.toLowerCase()} value in field ${field.name}`;
  into.isMissing = into.failure !== null && into.texts.length + into.numbers.length === 0;
}

/** The reason of a failure because of `searchDocumentBytesMax`. */
export function tooLarge(): string {
  return `The indexed values exceed ${limitText(limits.searchDocumentBytesMax)}`;
}

/** Returns the value of a hash field, or the JSON text of each match of a path. */
export function storedValues({ path }: Field, document: StoredDocument): Uint8Array[] {
  if (document.on === "JSON") return document.select(path);
  const value = document.get(path);
  return value === null ? [] : [value];
}

/** Lists the elements of a JSON array without white space, or any other value itself. */
export function* elementsOf(json: Uint8Array): Generator<Uint8Array, void, void> {
  if (json[0] !== OPEN_BRACKET) return yield json;
  let start = 1;
  let depth = 0;
  let isInString = false;
  for (let at = 1; at < json.length; at++) {
    const byte = json[at];
    if (byte === BACKSLASH) at++;
    else if (byte === QUOTE) isInString = !isInString;
    else if (isInString) continue;
    else if (byte === OPEN_BRACKET || byte === OPEN_BRACE) depth++;
    else if (depth > 0) depth -= Number(byte === CLOSE_BRACKET || byte === CLOSE_BRACE);
    else if (byte === COMMA || byte === CLOSE_BRACKET) {
      if (at > start) yield json.subarray(start, at);
      start = at + 1;
    }
  }
}

/** Returns the content of a JSON string, or null if the value has another type. */
export function jsonString(json: Uint8Array): Uint8Array | null {
  if (json[0] !== QUOTE) return null;
  if (!json.includes(BACKSLASH)) return json.subarray(1, -1);
  return Buffer.from(JSON.parse(bufferOf(json).toString()) as string);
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
    const number = numberOf(value);
    if (Number.isNaN(number)) return false;
    numbers.push(number);
    return true;
  }
  if (field.type === "GEO" && !addPosition(value, numbers)) return false;
  texts.push(value);
  return true;
}

function addPosition(value: Uint8Array, numbers: number[]): boolean {
  const comma = value.indexOf(COMMA);
  const split = comma < 0 ? value.indexOf(0x20) : comma;
  if (split < 0) return false;
  const longitude = numberOf(value.subarray(0, split));
  const latitude = numberOf(value.subarray(split + 1));
  if (!isOnMap(longitude, latitude)) return false;
  numbers.push(longitude, latitude);
  return true;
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
      if (plain !== null && plain !== "invalid") return latin1(plain);
    }
  }
  return null;
}

/** Returns two numbers that identify the values. */
export function* digestOf({ fields, failure }: RowValues, meter: Meter): Steps<Digest> {
  const hash = createHash("sha256").update(JSON.stringify(failure));
  for (const { isMissing, stored, texts, numbers, vectors } of fields) {
    const shape = [Number(isMissing), texts.length, numbers.length, vectors.length];
    shape.push(stored === null ? -1 : (stored?.length ?? -2));
    hash.update(
      new Float64Array(
        shape.concat(
          numbers,
          texts.map(({ length }) => length),
        ),
      ),
    );
    for (const values of [texts, vectors, stored ? [stored] : []]) {
      for (const value of values) {
        hash.update(value);
        if (meter.spend(20 + (value.byteLength >> 2))) yield;
      }
    }
  }
  const bytes = hash.digest();
  return [bytes.readUIntLE(0, 6), bytes.readUIntLE(6, 6)];
}
