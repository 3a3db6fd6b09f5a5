// Reads vectors from documents and query parameters, and defines the distance between two vectors.
import { Buffer } from "node:buffer";
import { limits } from "../../base/limits/limits.ts";
import { brainFloatOf, halfOf } from "../../commands/rdb/narrow-floats.ts";
import type { VectorField, VectorType } from "../definition.ts";
import type { StoredDocument } from "../documents.ts";

interface ElementType {
  readonly bytes: number;
  read(view: DataView, at: number): number;
  /** Returns the nearest value of the type. It is not finite if the number is out of range. */
  round(value: number): number;
}

const ELEMENT_TYPES: Record<VectorType, ElementType> = {
  FLOAT64: { bytes: 8, read: (view, at) => view.getFloat64(at, true), round: (value) => value },
  FLOAT32: { bytes: 4, read: (view, at) => view.getFloat32(at, true), round: Math.fround },
  FLOAT16: {
    bytes: 2,
    read: (view, at) => halfOf(view.getUint16(at, true)),
    round: (value) => roundFloat(value, 10, 15),
  },
  BFLOAT16: {
    bytes: 2,
    read: (view, at) => brainFloatOf(view.getUint16(at, true)),
    round: (value) => roundFloat(value, 7, 127),
  },
  INT8: { bytes: 1, read: (view, at) => view.getInt8(at), round: (value) => toByte(value, -128) },
  UINT8: { bytes: 1, read: (view, at) => view.getUint8(at), round: (value) => toByte(value, 0) },
};

/** No stored JSON number is this long, so longer texts are rejected without parsing them. */
export const NUMBER_BYTES_MAX = 64;
/** Sums of squares in this range can be multiplied without overflow or loss of precision. */
const SQUARES_MIN = 1e-150;
const SQUARES_MAX = 1e150;

function roundFloat(value: number, fractionBits: number, exponentMax: number): number {
  const exponent = Math.max(Math.floor(Math.log2(Math.abs(value))), 1 - exponentMax);
  // Doubles of this size are as far apart as the type's values, so the addition rounds to even.
  const shift = 1.5 * 2 ** (52 + exponent - fractionBits);
  const rounded = value + shift - shift;
  return Math.abs(rounded) < 2 ** (exponentMax + 1) ? rounded : Number.NaN;
}

function toByte(value: number, min: number): number {
  const rounded = Math.round(value);
  return rounded >= min && rounded <= min + 255 ? rounded : Number.NaN;
}

/** Decodes little-endian elements. Returns null if the size is wrong or a number is not finite. */
export function vectorOfBytes(field: VectorField, bytes: Uint8Array): Float64Array | null {
  const type = ELEMENT_TYPES[field.vectorType];
  if (bytes.length !== field.dimensions * type.bytes) return null;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const vector = new Float64Array(field.dimensions);
  for (let at = 0; at < vector.length; at++) {
    const value = type.read(view, at * type.bytes);
    if (!Number.isFinite(value)) return null;
    vector[at] = value;
  }
  return vector;
}

function vectorOfJson(field: VectorField, text: string): Float64Array | null {
  const values: unknown = JSON.parse(text);
  if (!Array.isArray(values) || values.length !== field.dimensions) return null;
  const type = ELEMENT_TYPES[field.vectorType];
  const vector = new Float64Array(field.dimensions);
  for (let at = 0; at < vector.length; at++) {
    const value: unknown = values[at];
    if (typeof value !== "number") return null;
    vector[at] = type.round(value);
    if (!Number.isFinite(vector[at])) return null;
  }
  return vector;
}

/**
 * Returns a document's vectors for a field, or null if one is invalid or there are too many. A
 * JSONPath can select several, and JSON's null counts as missing.
 */
export function vectorsOf(field: VectorField, document: StoredDocument): Float64Array[] | null {
  if (document.on === "HASH") {
    const bytes = document.get(field.path);
    if (bytes === null) return [];
    const vector = vectorOfBytes(field, bytes);
    return vector === null ? null : [vector];
  }
  const vectors: Float64Array[] = [];
  for (const { buffer, byteOffset, length } of document.select(field.path)) {
    if (length > field.dimensions * NUMBER_BYTES_MAX) return null;
    const text = Buffer.from(buffer, byteOffset, length).toString("latin1");
    if (text === "null") continue;
    const vector = vectorOfJson(field, text);
    if (vector === null) return null;
    if (vectors.push(vector) * field.dimensions > limits.searchVectorNumbersMax) return null;
  }
  return vectors;
}

/** Returns the largest absolute value of a vector's elements. */
export function largestOf(vector: Float64Array): number {
  let largest = 0;
  for (let at = 0; at < vector.length; at++) {
    const size = Math.abs(vector[at]!);
    if (size > largest) largest = size;
  }
  return largest;
}

function scaledToOne(vector: Float64Array): Float64Array {
  const largest = largestOf(vector);
  return vector.map((value) => value / largest);
}

function dot(a: Float64Array, b: Float64Array): number {
  let sum = 0;
  for (let at = 0; at < a.length; at++) sum += a[at]! * b[at]!;
  return sum;
}

function cosine(a: Float64Array, b: Float64Array): number {
  const [aa, bb] = [dot(a, a), dot(b, b)];
  if (Math.min(aa, bb) > SQUARES_MIN && Math.max(aa, bb) < SQUARES_MAX) {
    return Math.max(-1, Math.min(1, dot(a, b) / Math.sqrt(aa * bb)));
  }
  return largestOf(a) === 0 || largestOf(b) === 0 ? 0 : cosine(scaledToOne(a), scaledToOne(b));
}

function innerProduct(a: Float64Array, b: Float64Array): number {
  const product = dot(a, b);
  if (Number.isFinite(product)) return product;
  return dot(scaledToOne(a), scaledToOne(b)) * largestOf(a) * largestOf(b);
}

/**
 * Returns 1 minus the cosine, 1 minus the inner product, or the squared Euclidean distance. The
 * cosine with a zero vector is 0. The result can be infinite, but is never NaN.
 */
export function distanceOf(field: VectorField, a: Float64Array, b: Float64Array): number {
  if (field.metric === "COSINE") return 1 - cosine(a, b);
  if (field.metric === "IP") return 1 - innerProduct(a, b);
  let sum = 0;
  for (let at = 0; at < a.length; at++) {
    const difference = a[at]! - b[at]!;
    sum += difference * difference;
  }
  return sum;
}
