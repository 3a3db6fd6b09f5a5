// Ranks vectors with the help of their sketches, whose differing bits estimate an angle. A rank
// depends only on the vector and the query. See docs/internals/search.md.
import type { VectorField } from "../definition.ts";
import { countBits, type RowSet } from "../index/row-sets.ts";
import { SKETCH_BITS, SKETCH_WORDS, sharedKernel } from "./kernel.ts";
import { isWanted, prefetch, selectedEntries, selectedFloors, selectRows } from "./selection.ts";
import { hasSketches, LENGTH, MEASURES, sketchOf, type VectorBlock } from "./vector-column.ts";
import { lengthOf, type Vector } from "./vector-values.ts";

const EFFORT_DEFAULT = 10;
const EFFORT_EXACT = 1_000;
/** If less than this share of a block is wanted, copying only those sketches is faster. */
const SPARSE_SHARE = 1 / 24;
/** Covers the rounding errors of a Euclidean floor, relative to the squared lengths. */
const SLACK = 1e-9;
const tables = new Map<number, Float64Array>();

/**
 * Returns the standard deviations by which a sketch may overestimate an angle without affecting a
 * result, or null if the search is exact.
 *
 * @param effort The query's `EF_RUNTIME`.
 */
export function marginOf(field: VectorField, vector: Vector, effort?: number): number | null {
  const wanted = effort ?? field.tuning["EF_RUNTIME"] ?? EFFORT_DEFAULT;
  if (!hasSketches(field) || wanted >= EFFORT_EXACT || !(lengthOf(vector) > 0)) return null;
  return 1.5 + 0.25 * (31 - Math.clz32(Math.max(1, wanted / EFFORT_DEFAULT)));
}

/** Returns the greatest plausible cosine for each number of differing bits. */
function ceilingsOf(margin: number): Float64Array {
  const w = (margin * margin) / SKETCH_BITS;
  const ceilingOf = (bits: number): number => {
    // This is the lower end of Wilson's interval for the share of differing bits.
    const p = bits / SKETCH_BITS;
    const angle = (Math.PI * (p + w / 2 - Math.sqrt(w * p * (1 - p) + (w * w) / 4))) / (1 + w);
    // `Math.cos` can differ between versions of Node.js.
    let cosine = 1;
    for (let n = 30; n > 0; n -= 2) cosine = 1 - (cosine * angle * angle) / (n * (n - 1));
    return cosine;
  };
  let table = tables.get(margin);
  table ??= new Float64Array(SKETCH_BITS + 1).map((_, bits) => ceilingOf(bits));
  tables.set(margin, table);
  return table;
}

/** The sketch of a query. A vector's *floor* is its distance at the greatest plausible cosine. */
export class SketchProbe {
  readonly #metric: VectorField["metric"];
  readonly #length: number;
  readonly #sketch: Int32Array;
  readonly #ceilings: Float64Array;
  readonly #estimates = ceilingsOf(0);

  constructor(field: VectorField, vector: Vector, margin: number) {
    this.#metric = field.metric;
    this.#length = lengthOf(vector);
    this.#sketch = sketchOf(vector, this.#length).slice();
    this.#ceilings = ceilingsOf(margin);
  }

  /** Returns the greater of a vector's distance and its floor. */
  rankOf(vector: Vector, distance: number): number {
    const length = lengthOf(vector);
    const sketch = sketchOf(vector, length);
    let bits = 0;
    for (let at = 0; at < SKETCH_WORDS; at++) bits += countBits(sketch[at]! ^ this.#sketch[at]!);
    return Math.max(distance, this.#distanceAt(this.#ceilings[bits]!, length));
  }

  /** Returns `entry << 16 | bits` for the wanted vectors whose floors may be within the limit. */
  compare(block: VectorBlock, wanted: RowSet, limit: number): number[] {
    const kernel = sharedKernel();
    const { words, results } = kernel;
    const { rows, sketches } = block;
    const end = Math.min(wanted.length, (rows[block.count - 1]! >>> 5) + 1);
    let wantedRows = 0;
    for (let at = rows[0]! >>> 5; at < end; at++) wantedRows += countBits(wanted[at]!);
    const isSparse = wantedRows < block.count * SPARSE_SHARE;
    const count = isSparse ? selectRows(block, wanted) : block.count;
    if (isSparse) gather(sketches, count, words);
    else words.set(sketches);
    kernel.sketch.set(this.#sketch);
    const found: number[] = [];
    for (let at = 0, all = kernel.compare(count, this.#bitsMax(block, limit)); at < all; at++) {
      const result = results[at]!;
      if (isSparse) found.push((selectedEntries[result >>> 16]! << 16) | (result & 0xffff));
      else if (isWanted(wanted, rows[result >>> 16]!)) found.push(result);
    }
    return found;
  }

  /**
   * Moves the vectors whose floors are within the limit from `found` to the selection, and returns
   * their number. With `onlyLikely`, those whose estimates exceed the limit stay in `found`.
   */
  select({ measures }: VectorBlock, found: number[], limit: number, onlyLikely: boolean): number {
    const needsLength = this.#metric !== "COSINE";
    let selected = 0;
    let left = 0;
    for (const each of found) {
      const length = needsLength ? measures[(each >>> 16) * MEASURES + LENGTH]! : 1;
      const floor = this.#distanceAt(this.#ceilings[each & 0xffff]!, length);
      if (floor > limit) continue;
      if (onlyLikely && this.#distanceAt(this.#estimates[each & 0xffff]!, length) > limit) {
        found[left++] = each;
      } else {
        selectedFloors[selected] = floor;
        selectedEntries[selected++] = each >>> 16;
      }
    }
    found.length = left;
    return selected;
  }

  /** A vector without a usable length has no floor. */
  #distanceAt(cosine: number, length: number): number {
    if (this.#metric === "COSINE") return 1 - cosine;
    if (Number.isNaN(length)) return -Infinity;
    const own = this.#length;
    const product = cosine * own * length;
    return this.#metric === "IP" ? 1 - product : own * own + length * length - 2 * product;
  }

  /** Returns a number of bits beyond which all floors of a block exceed the limit. */
  #bitsMax({ shortest, longest }: VectorBlock, limit: number): number {
    const own = this.#length;
    const isL2 = this.#metric === "L2";
    const safeLimit = isL2 ? limit + SLACK * (own * own + longest * longest) : limit;
    let low = 0;
    for (let high = SKETCH_BITS; low < high;) {
      const middle = (low + high + 1) >> 1;
      const cosine = this.#ceilings[middle]!;
      const ideal = isL2 ? cosine * own : cosine < 0 ? shortest : longest;
      const length = Math.max(shortest, Math.min(longest, ideal));
      if (this.#distanceAt(cosine, length) > safeLimit) high = middle - 1;
      else low = middle;
    }
    return low;
  }
}

/** Copies the selected sketches. */
function gather(sketches: Int32Array, count: number, words: Int32Array): void {
  prefetch(sketches, SKETCH_WORDS, count);
  for (let at = 0; at < count; at++) {
    const from = selectedEntries[at]! * SKETCH_WORDS;
    for (let word = 0; word < SKETCH_WORDS; word++)
      words[at * SKETCH_WORDS + word] = sketches[from + word]!;
  }
}
