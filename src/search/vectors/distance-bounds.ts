// Bounds the distances between a query and the vectors of a block, without reading the originals.
// docs/internals/search.md derives the bounds.
import type { VectorField } from "../definition.ts";
import { sharedKernel, WINDOW_BYTES } from "./kernel.ts";
import { prefetch, selectedEntries, selectedFloors } from "./selection.ts";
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
import type { Vector } from "./vector-values.ts";

/** Covers the relative rounding errors here and in `distanceOf`, which are below 1e-11. */
const SLACK = 1e-9;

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

  constructor(field: VectorField, vector: Vector) {
    this.#metric = field.metric;
    this.#codes = new Int16Array(strideOf(field.dimensions));
    const max = Math.min(0x7fff, Math.floor(0x7fff_ffff / CODE_MAX / field.dimensions));
    quantize(vector, max, { codes: this.#codes, measures: this.#measures }, 0);
  }

  /**
   * Reports those of the `count` selected vectors whose distances may be within the sink's limit.
   * With `hasFloors`, it reports the bounds of their ranks.
   */
  scan(block: VectorBlock, count: number, hasFloors: boolean, sink: BoundsSink): void {
    const batch = Math.floor(WINDOW_BYTES / this.#codes.length);
    if (2 * count < block.count) {
      prefetch(block.codes, this.#codes.length, count);
      prefetch(block.measures, MEASURES, count);
    }
    for (let from = 0; from < count; from += batch) {
      this.#multiply(block, from, Math.min(count, from + batch));
      this.#report(block, from, Math.min(count, from + batch), hasFloors, sink);
    }
  }

  #multiply({ codes }: VectorBlock, from: number, to: number): void {
    const stride = this.#codes.length;
    const kernel = sharedKernel();
    for (let start = from, end = from + 1; start < to; start = end++) {
      const first = selectedEntries[start]!;
      while (end < to && selectedEntries[end] === first + end - start) end++;
      const run = codes.subarray(first * stride, (first + end - start) * stride);
      kernel.window.set(run, (start - from) * stride);
    }
    kernel.query.set(this.#codes);
    kernel.multiply(to - from, stride);
  }

  #report(
    block: VectorBlock,
    from: number,
    to: number,
    hasFloors: boolean,
    sink: BoundsSink,
  ): void {
    const products = sharedKernel().results;
    const { rows, measures } = block;
    const metric = this.#metric;
    const step = this.#measures[STEP]!;
    const error = this.#measures[ERROR]!;
    const length = this.#measures[LENGTH]!;
    // The cosine with a zero query is exactly 0.
    const errorFactor = step === 0 ? 0 : 1 + error;
    const errorBase = step === 0 ? 0 : error + SLACK;
    for (let at = from; at < to; at++) {
      const entry = selectedEntries[at]!;
      let middle = products[at - from]! * step * measures[entry * MEASURES + STEP]!;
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
      const floor = hasFloors ? selectedFloors[at]! : -Infinity;
      if (Number.isNaN(lower)) sink.add(rows[entry]!, floor, Infinity);
      else
        sink.add(rows[entry]!, Math.max(floor, lower), Math.max(floor, base - (middle - margin)));
    }
  }
}
