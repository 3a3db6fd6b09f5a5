// Compares vector search with a plain scan on seeded hostile data, and counts the documents that it
// reads on ordinary data.
import { describe, expect, test } from "vitest";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import type { VectorField } from "../definition.ts";
import type { DocumentSource, Steps, StoredDocument } from "../documents.ts";
import { Kernel } from "./kernel.ts";
import { hashDocument, jsonDocument, vectorField } from "./testing/fields.ts";
import { VectorColumn } from "./vector-column.ts";
import { nearest, type Neighbor, type ScanPart, within } from "./vector-scan.ts";
import { distanceOf, vectorsOf } from "./vector-values.ts";

const METRICS = ["COSINE", "IP", "L2"] as const;
const MAGNITUDES = {
  FLOAT64: [5e-324, 1e-310, 1e-160, 1e-149, 1e-75, 1e-9, 1, 1e75, 1e149, 1e155, 8e307],
  FLOAT32: [1e-45, 1e-20, 1, 1e19, 1e38],
  FLOAT16: [1e-7, 1, 30_000],
  BFLOAT16: [1e-39, 1, 1e38],
  INT8: [1, 127],
  UINT8: [1, 255],
};

class Dice {
  readonly #random: SimRandom;
  constructor(seed: number) {
    this.#random = new SimRandom(seed);
  }
  below = (count: number): number => this.#random.uint32() % count;
  signed = (): number => this.#random.uint32() / 2 ** 31 - 1;
  pick = <Item>(items: readonly Item[]): Item => items[this.below(items.length)]!;
}

class Collection implements DocumentSource {
  readonly parts: (ScanPart & { keys: string[] })[];
  readonly #documents = new Map<string, StoredDocument>();
  readonly #wanted: (Omit<Neighbor, "distance"> & { vectors: Float64Array[] })[] = [];
  readonly field: VectorField;
  reads = 0;

  constructor(field: VectorField, parts: number, rows: number) {
    this.field = field;
    this.parts = Array.from({ length: parts }, () => {
      const keys: string[] = [];
      const column = new VectorColumn(field);
      return { column, keys, rows: new Uint32Array(rows / 32 + 1), keyOf: (row) => keys[row]! };
    });
  }

  add(part: number, key: string, document: StoredDocument, isWanted = true): void {
    const { column, keys, rows } = this.parts[part]!;
    const row = keys.push(key) - 1;
    const vectors = vectorsOf(this.field, document)!;
    for (const vector of vectors) column.append(row, vector);
    if (!isWanted) return;
    rows[row >> 5]! |= 1 << row;
    this.#documents.set(key, document);
    if (vectors.length > 0) this.#wanted.push({ part, row, key, vectors });
  }

  *load(key: string): Steps<StoredDocument> {
    this.reads++;
    yield;
    return this.#documents.get(key)!;
  }

  plainScan(query: Float64Array): Neighbor[] {
    const all = this.#wanted.map(({ part, row, key, vectors }) => {
      const distances = vectors.map((vector) => distanceOf(this.field, query, vector));
      return { part, row, key, distance: Math.min(...distances) };
    });
    return all.sort((a, b) => a.distance - b.distance || (a.key < b.key ? -1 : 1));
  }

  nearest(query: Float64Array, k: number): Neighbor[] {
    return finish(nearest(this.field, query, k, this.parts, this));
  }
}

function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Returns a source of vectors with many zeros, duplicates, near-duplicates and outliers. */
function hostileVectors(dice: Dice, { dimensions, vectorType }: VectorField): () => number[] {
  const magnitudes = [dice.pick(MAGNITUDES[vectorType]), dice.pick(MAGNITUDES[vectorType])];
  const center = Array.from({ length: dimensions }, dice.signed);
  const shapes: ((at: number) => number)[] = [
    dice.signed,
    () => 0,
    () => 1,
    () => dice.below(3) - 1,
    (at) => center[at]!,
    (at) => center[at]! * (1 - 1e-3 * dice.below(3)),
    (at) => center[at]! * (1 - 1e-15 * dice.below(3)),
    // The rounding errors of these point the same way, which is the worst case of the bound.
    (at) => (at === 0 ? 1 : 0.499 / 127),
    (at) => (at === 0 ? 1 : 0.501 / 127),
    (at) => (at === 0 ? 0 : 1),
  ];
  return () => {
    const [shape, magnitude] = [dice.pick(shapes), dice.pick(magnitudes)];
    const vector = center.map((_, at) => shape(at) * magnitude);
    return vectorType === "UINT8" ? vector.map(Math.abs) : vector;
  };
}

function ordinary(metric: VectorField["metric"], rows: number, dimensions: number) {
  const dice = new Dice(1);
  const next = (): Float32Array => new Float32Array(dimensions).map(dice.signed);
  const collection = new Collection(vectorField(dimensions, "FLOAT32", metric), 1, rows);
  const add = (): void => {
    const key = `${collection.parts[0]!.keys.length}`;
    collection.add(0, key, hashDocument(new Uint8Array(next().buffer)));
  };
  for (let row = 0; row < rows; row++) add();
  return { collection, nextQuery: () => Float64Array.from(next()) };
}

describe.each(METRICS)("%s", (metric) => {
  const types = Object.keys(MAGNITUDES) as VectorField["vectorType"][];
  test.each(types)("equals a plain scan on hostile %s vectors", (type) => {
    for (let seed = 1; seed <= (type === "FLOAT64" ? 40 : 5); seed++) {
      const dice = new Dice(seed * 100 + types.indexOf(type));
      const field = vectorField(dice.pick([1, 2, 3, 15, 16, 17, 50]), type, metric);
      const [next, collection] = [hostileVectors(dice, field), new Collection(field, 3, 80)];
      for (let at = 0; at < 80; at++) {
        const document = jsonDocument(...Array.from({ length: dice.pick([0, 1, 1, 3]) }, next));
        collection.add(dice.below(3), `${dice.below(100)}:${at}`, document, dice.below(4) > 0);
      }
      collection.parts[0]!.column.seal();
      for (let count = 0; count < 5; count++) {
        const query = vectorsOf(field, jsonDocument(next()))![0]!;
        const all = collection.plainScan(query);
        const [k, radius] = [dice.pick([0, 1, 2, 10, 100]), dice.pick(all).distance];
        expect(collection.nearest(query, k), `seed ${seed}`).toEqual(all.slice(0, k));
        const found = finish(within(field, query, radius, collection.parts, collection));
        expect(found, `seed ${seed}`).toEqual(all.filter(({ distance }) => distance <= radius));
      }
    }
  });

  test("does not overflow with the most dimensions, and finds rows that span blocks", () => {
    const field = vectorField(8_192, "INT8", metric);
    const collection = new Collection(field, 1, 8);
    const vectorOf = (ones: number): number[] => new Array(8_192).fill(-1).fill(1, 0, ones);
    for (let row = 0; row < 8; row++) {
      const vectors = [row, 8_192 - 100 * Math.abs(row - 5), 8_000 - 100 * row].map(vectorOf);
      collection.add(0, `${row}`, jsonDocument(...vectors));
    }
    const query = Float64Array.from(vectorOf(8_192));
    expect(collection.nearest(query, 3)).toEqual(collection.plainScan(query).slice(0, 3));
  });

  test("reads few originals of ordinary vectors", () => {
    const { collection, nextQuery } = ordinary(metric, 3_000, 384);
    for (let count = 0; count < 5; count++) {
      const query = nextQuery();
      expect(collection.nearest(query, 10)).toEqual(collection.plainScan(query).slice(0, 10));
    }
    expect(collection.reads / 5).toBeLessThan(20);
    expect(collection.parts[0]!.column.bytes / 3_000).toBeLessThan(384 * 1.15);
  });
});

test("a zero query needs no originals for its cosines", () => {
  const { collection } = ordinary("COSINE", 100, 8);
  const query = new Float64Array(8);
  expect(collection.nearest(query, 3).map(({ key }) => key)).toEqual(["0", "1", "10"]);
  expect(collection.reads).toBe(0);
});

test("a paused scan is unaffected by other scans and by new rows", () => {
  const { collection, nextQuery } = ordinary("L2", 20_000, 4);
  const query = nextQuery();
  const steps = nearest(collection.field, query, 5, collection.parts, collection);
  expect([steps.next().done, collection.reads]).toEqual([false, 0]);
  collection.nearest(nextQuery(), 5);
  const { column } = collection.parts[0]!;
  for (let row = 20_000; row < 22_000; row++) column.append(row, query);
  column.seal();
  expect(finish(steps)).toEqual(collection.plainScan(query).slice(0, 5));
});

test("the kernel computes the same products without SIMD", () => {
  const [simd, plain] = [true, false].map((allowsSimd) => {
    const [kernel, dice] = [new Kernel(allowsSimd), new Dice(1)];
    kernel.window.set(Array.from({ length: 48 * 20 }, () => dice.signed() * 127));
    kernel.query.set(Array.from({ length: 48 }, () => dice.signed() * 32_767));
    kernel.multiply(20, 48);
    return Array.from(kernel.products.subarray(0, 20));
  });
  expect(simd).toEqual(plain);
  expect(simd).not.toContain(0);
});
