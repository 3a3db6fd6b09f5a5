// Bounds the distances between a query and the vectors of a block, without reading the originals.
// docs/internals/search.md derives the bounds.
import type { VectorField } from "../definition.ts";
import { sharedKernel, WINDOW_VECTORS } from "./kernel.ts";
import {
  CODE_MAX,
  ERROR,
  LENGTH,
  MEASURES,
  quantize,
  STEP,
  strideOf,
  type VectorBlock,
} from "./vector-column.ts";

/** Covers the relative rounding errors here and in `distanceOf`, which are below 1e-11. */
const SLACK = 1e-9;
/** The position in its block of each vector in the kernel's window. */
const entries = new Uint16Array(WINDOW_VECTORS);

/** Receives the rows that a scan cannot rule out. */
export interface BoundsSink {
  /** Distances above this are of no interest. */
  readonly limit: number;
  add(row: number, lower: number, upper: number): void;
}

/** A query, rounded to 16 bits per dimension. */
export class DistanceBounds {
  readonly #metric: VectorField["metric"];
  readonly #codes: Int16Array;
  readonly #measures = new Float64Array(MEASURES);

  constructor(field: VectorField, vector: Float64Array) {
    this.#metric = field.metric;
    this.#codes = new Int16Array(strideOf(field.dimensions));
    const max = Math.min(0x7fff, Math.floor(0x7fff_ffff / CODE_MAX / field.dimensions));
    quantize(vector, max, { codes: this.#codes, measures: this.#measures }, 0);
  }

  /** Reports each vector of a row in the bitset whose distance may be within the sink's limit. */
  scan(block: VectorBlock, wanted: Uint32Array, sink: BoundsSink): void {
    const stride = this.#codes.length;
    const kernel = sharedKernel();
    const count = gather(block, wanted, stride, kernel.window);
    if (count === 0) return;
    kernel.query.set(this.#codes);
    kernel.multiply(count, stride);
    const { products } = kernel;
    const { rows, measures } = block;
    const metric = this.#metric;
    const step = this.#measures[STEP]!;
    const error = this.#measures[ERROR]!;
    const length = this.#measures[LENGTH]!;
    // The cosine with a zero query is exactly 0.
    const errorFactor = step === 0 ? 0 : 1 + error;
    const errorBase = step === 0 ? 0 : error + SLACK;
    for (let at = 0; at < count; at++) {
      const entry = entries[at]!;
      let middle = products[at]! * step * measures[entry * MEASURES + STEP]!;
      let margin = measures[entry * MEASURES + ERROR]! * errorFactor + errorBase;
      let base = 1;
      if (metric !== "COSINE") {
        const other = measures[entry * MEASURES + LENGTH]!;
        middle *= length * other;
        margin *= length * other;
        if (metric === "L2") {
          base = length * length + other * other;
          middle *= 2;
          margin = 2 * margin + base * SLACK;
        }
      }
      const lower = base - (middle + margin);
      if (lower > sink.limit) continue;
      if (Number.isNaN(lower)) sink.add(rows[entry]!, -Infinity, Infinity);
      else sink.add(rows[entry]!, lower, base - (middle - margin));
    }
  }
}

/** Copies the vectors of the wanted rows into the window, and returns their number. */
function gather(
  block: VectorBlock,
  wanted: Uint32Array,
  stride: number,
  window: Int8Array,
): number {
  const { rows, codes, count } = block;
  let gathered = 0;
  for (let entry = 0; entry < count; entry++) {
    const start = entry;
    for (; entry < count; entry++) {
      const row = rows[entry]!;
      if (row >>> 5 >= wanted.length || (wanted[row >>> 5]! & (1 << row)) === 0) break;
      entries[gathered++] = entry;
    }
    if (entry === start) continue;
    window.set(codes.subarray(start * stride, entry * stride), (gathered - entry + start) * stride);
  }
  return gathered;
}
