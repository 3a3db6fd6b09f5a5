// Generates the keys, values and encoded requests of the benchmarks. They are the same for every
// server.
import { createHash } from "node:crypto";
import { bulkArray } from "../../src/resp/testing/encoding.ts";

/** The size of every key: `key:` and twelve digits, as in `redis-benchmark -r`. */
export const KEY_BYTES = 16;

/**
 * Returns key number `index` (below 10^12) in redis-benchmark's format, such as `key:000000000042`.
 */
export function keyOf(index: number): string {
  return `key:${String(index).padStart(12, "0")}`;
}

/** Returns a seeded xorshift32 generator of integers from 0 to 2^32 - 1. */
export function randomSource(seed: number): () => number {
  let state = seed >>> 0 || 0x9e3779b9;
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>>= 0);
  };
}

const NOISE_BYTES = 1 << 20;
let noise: string | undefined;

/** Returns `length` printable bytes that depend on `salt`, and have no repetition to compress. */
export function valueOf(length: number, salt: number): string {
  noise ??= createHash("shake128", { outputLength: NOISE_BYTES }).digest("base64");
  const start = (salt * 7_919) % (noise.length - length);
  return noise.slice(start, start + length);
}

/** Encodes a command as a RESP array of bulk strings. */
export function respCommand(...args: string[]): string {
  return bulkArray(args);
}

/** The exponent that YCSB uses. */
const ZIPF_EXPONENT = 0.99;
/** A prime greater than any key count in use, so that stepping by it visits every key once. */
export const SCATTER_PRIME = 15_485_863;

/**
 * Returns a function that maps 32 random bits to a key number with a Zipf distribution. The popular
 * keys are scattered, so that they are not neighbors in a sorted store.
 */
export function zipf(keys: number): (random: number) => number {
  let total = 0;
  const sums = Float64Array.from(
    { length: keys },
    (_, rank) => (total += (rank + 1) ** -ZIPF_EXPONENT),
  );
  return (random) => {
    const point = (random / 2 ** 32) * total;
    let [low, high] = [0, keys - 1];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (sums[middle]! > point) high = middle;
      else low = middle + 1;
    }
    return (low * SCATTER_PRIME) % keys;
  };
}
