// Exact vector search. A scan of the rounded vectors rules out most rows, and the original
// documents decide between the others.
import { invariant } from "../../base/invariant.ts";
import type { VectorField } from "../definition.ts";
import type { DocumentSource, Steps } from "../documents.ts";
import { type BoundsSink, DistanceBounds } from "./distance-bounds.ts";
import { Heap } from "./heap.ts";
import type { VectorColumn } from "./vector-column.ts";
import { distanceOf, vectorsOf } from "./vector-values.ts";

/** The vectors of one segment. */
export interface ScanPart {
  readonly column: VectorColumn;
  /** A bitset of the rows to consider. */
  readonly rows: Uint32Array;
  keyOf(row: number): string;
}

/** A row of `parts[part]`, with the distance of its nearest vector. */
export interface Neighbor {
  readonly part: number;
  readonly row: number;
  readonly key: string;
  readonly distance: number;
}

interface Candidate {
  readonly part: number;
  readonly row: number;
  lower: number;
  upper: number;
}

/** Rough costs in nanoseconds, which decide when to pause. */
const COST = {
  step: 500_000,
  code: 0.25,
  vector: 50,
  row: 1_000,
  load: 5_000,
  HASH: 15,
  JSON: 500,
};

/** Collects the rows that can be among the `k` nearest within a radius. */
class Candidates implements BoundsSink {
  readonly byLower = new Heap<Candidate>((a, b) => a.lower < b.lower);
  readonly #k: number;
  /** The `k` smallest upper bounds, with the largest on top. */
  readonly #uppers = new Heap<number>((a, b) => a > b);
  /** The last row, which may have further vectors. */
  #open: Candidate | null = null;
  part = 0;
  limit: number;

  constructor(k: number, radius: number) {
    this.#k = k;
    this.limit = radius;
  }

  add(row: number, lower: number, upper: number): void {
    if (this.#open?.row !== row) this.closeRow();
    const open = (this.#open ??= { part: this.part, row, lower, upper });
    open.lower = Math.min(open.lower, lower);
    open.upper = Math.min(open.upper, upper);
  }

  closeRow(): void {
    const open = this.#open;
    if (open === null) return;
    this.#open = null;
    this.byLower.push(open);
    if (this.#k === Infinity || open.upper >= this.limit) return;
    this.#uppers.push(open.upper);
    if (this.#uppers.size > this.#k) this.#uppers.pop();
    if (this.#uppers.size === this.#k) this.limit = this.#uppers.top!;
  }
}

class Search {
  readonly #field: VectorField;
  readonly #vector: Float64Array;
  readonly #parts: readonly ScanPart[];
  readonly #documents: DocumentSource;
  #cost = 0;

  constructor(
    field: VectorField,
    vector: Float64Array,
    parts: readonly ScanPart[],
    documents: DocumentSource,
  ) {
    this.#field = field;
    this.#vector = vector;
    this.#parts = parts;
    this.#documents = documents;
  }

  *run(k: number, radius: number): Steps<Neighbor[]> {
    if (k === 0) return [];
    const candidates = new Candidates(k, radius);
    yield* this.#scan(candidates);
    const best = new Heap<Neighbor>(isFarther);
    while (candidates.byLower.size > 0) {
      const { part, row, lower, upper } = candidates.byLower.pop();
      if (best.size === k && lower > best.top!.distance) break;
      const key = this.#parts[part]!.keyOf(row);
      const distance = lower === upper ? lower : yield* this.#distanceTo(key);
      if (distance <= radius) best.push({ part, row, key, distance });
      if (best.size > k) best.pop();
      if (this.#isPauseDue(COST.row)) yield;
    }
    const neighbors: Neighbor[] = [];
    while (best.size > 0) {
      neighbors.push(best.pop());
      if (this.#isPauseDue(COST.row)) yield;
    }
    return neighbors.toReversed();
  }

  *#scan(candidates: Candidates): Steps<void> {
    const bounds = new DistanceBounds(this.#field, this.#vector);
    const vectorCost = COST.vector + COST.code * this.#field.dimensions;
    for (const [part, { column, rows }] of this.#parts.entries()) {
      candidates.part = part;
      for (const block of column.blocks) {
        bounds.scan(block, rows, candidates);
        if (this.#isPauseDue(block.count * vectorCost)) yield;
      }
      candidates.closeRow();
    }
  }

  *#distanceTo(key: string): Steps<number> {
    const document = yield* this.#documents.load(key);
    const vectors = vectorsOf(this.#field, document) ?? [];
    invariant(vectors.length > 0, "an indexed document has its vector");
    this.#cost += COST.load + vectors.length * this.#field.dimensions * COST[document.on];
    let least = Infinity;
    for (const each of vectors)
      least = Math.min(least, distanceOf(this.#field, this.#vector, each));
    return least;
  }

  #isPauseDue(cost: number): boolean {
    this.#cost += cost;
    if (this.#cost < COST.step) return false;
    this.#cost = 0;
    return true;
  }
}

function isFarther(a: Neighbor, b: Neighbor): boolean {
  return a.distance === b.distance ? a.key > b.key : a.distance > b.distance;
}

/** Returns the `k` nearest rows, by ascending distance and then by key. */
export function nearest(
  field: VectorField,
  vector: Float64Array,
  k: number,
  parts: readonly ScanPart[],
  documents: DocumentSource,
): Steps<Neighbor[]> {
  return new Search(field, vector, parts, documents).run(k, Infinity);
}

/** Returns the rows at a distance of at most `radius`, in the same order. */
export function within(
  field: VectorField,
  vector: Float64Array,
  radius: number,
  parts: readonly ScanPart[],
  documents: DocumentSource,
): Steps<Neighbor[]> {
  return new Search(field, vector, parts, documents).run(Infinity, radius);
}
