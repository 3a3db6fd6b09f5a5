// Vector fields and documents for tests.
import { Buffer } from "node:buffer";
import type { VectorField, VectorType } from "../../definition.ts";
import type { StoredDocument } from "../../documents.ts";

export function vectorField(
  dimensions: number,
  vectorType: VectorType = "FLOAT32",
  metric: VectorField["metric"] = "COSINE",
): VectorField {
  const flags = { isSortable: false, isUnnormalized: false, indexesMissing: false };
  const vector = { dimensions, vectorType, metric, algorithm: "FLAT", tuning: {} } as const;
  return { type: "VECTOR", path: "v", name: "v", isIndexed: true, ...flags, ...vector };
}

/** Returns a document in which every path selects the given values. */
export function jsonDocument(...values: readonly unknown[]): StoredDocument {
  const texts = values.map((value) => Buffer.from(JSON.stringify(value)));
  return { on: "JSON", select: () => texts };
}

/** Returns a hash in which every field has the given value. */
export function hashDocument(value: Uint8Array | null): StoredDocument {
  return {
    on: "HASH",
    get: () => value,
    entries() {
      throw new Error("vector search reads only its own field");
    },
  };
}
