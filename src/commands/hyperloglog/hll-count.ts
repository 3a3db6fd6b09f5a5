// Estimates the cardinality of a HyperLogLog as Redis does, with the estimator from Otmar Ertl,
// "New cardinality estimation algorithms for HyperLogLog sketches" (arXiv:1702.01284).
import { kernel, RESULT_AT, SOURCE_AT } from "../kernel.ts";
import {
  DENSE_BYTES,
  ENCODING_DENSE,
  encodingOf,
  HEADER_BYTES,
  REGISTER_MAX,
  REGISTERS,
} from "./hll-format.ts";
import type { HyperLogLog } from "./hyper-log-log.ts";

/** 1 / (2 ln 2). */
const ALPHA = 0.5 / Math.LN2;

const PACKED_BYTES: number = DENSE_BYTES - HEADER_BYTES;

/**
 * The registers into which HyperLogLogs are merged. They are in the kernel's memory, in the dense
 * encoding, so each use must start with `clear`.
 */
export class RegisterSet {
  #isEmpty = true;

  clear(): void {
    this.#isEmpty = true;
    kernel().bytes.fill(0, RESULT_AT, RESULT_AT + PACKED_BYTES);
  }

  /**
   * Merges a value with a valid header, keeping each register's maximum. Returns false if the value
   * is corrupt.
   */
  merge(bytes: Uint8Array, at: number, length: number): boolean {
    const { bytes: merged, loops } = kernel();
    const end = at + length;
    const wasEmpty = this.#isEmpty;
    this.#isEmpty = false;
    if (encodingOf(bytes, at, length) === ENCODING_DENSE) {
      merged.set(bytes.subarray(at + HEADER_BYTES, end), wasEmpty ? RESULT_AT : SOURCE_AT);
      if (!wasEmpty) loops.mergeRegisters(PACKED_BYTES);
      return true;
    }
    // Each run covers a register and takes at most two bytes.
    if (length - HEADER_BYTES > 2 * REGISTERS) return false;
    merged.set(bytes.subarray(at + HEADER_BYTES, end), SOURCE_AT);
    return loops.mergeRuns(length - HEADER_BYTES) === 1;
  }

  /** Raises the registers of `target`, which must have been merged, to the merged values. */
  copyTo(target: HyperLogLog): void {
    const { bytes, view } = kernel();
    for (let register = 0; register < REGISTERS && !target.isDense; register += 4) {
      // Three bytes hold four registers.
      let word = view.getInt32(RESULT_AT + (register >>> 2) * 3, true) & 0xffffff;
      for (let index = register; word !== 0; word >>>= 6, index++) {
        if ((word & 63) > 0) target.set(index, word & 63);
      }
    }
    if (target.isDense)
      target.bytes.set(bytes.subarray(RESULT_AT, RESULT_AT + PACKED_BYTES), HEADER_BYTES);
  }

  /**
   * Returns the estimated cardinality, or Infinity for register values that real data cannot
   * produce.
   */
  estimate(): number {
    const { view, loops } = kernel();
    loops.countRegisters(PACKED_BYTES);
    const countOf = (value: number): number => view.getInt32(SOURCE_AT + 4 * value, true);
    let zeros = REGISTERS;
    for (let value = 1; value < 64; value++) zeros -= countOf(value);
    let sum = REGISTERS * tau(1 - countOf(REGISTER_MAX) / REGISTERS);
    for (let value = REGISTER_MAX - 1; value >= 1; value--) sum = (sum + countOf(value)) * 0.5;
    sum += REGISTERS * sigma(zeros / REGISTERS);
    return Math.round((ALPHA * REGISTERS * REGISTERS) / sum);
  }
}

function sigma(from: number): number {
  if (from === 1) return Infinity;
  let power = from;
  let weight = 1;
  let sum = from;
  for (let before = -1; before !== sum;) {
    before = sum;
    power *= power;
    sum += power * weight;
    weight += weight;
  }
  return sum;
}

function tau(from: number): number {
  if (from === 0 || from === 1) return 0;
  let root = from;
  let weight = 1;
  let sum = 1 - from;
  for (let before = -1; before !== sum;) {
    before = sum;
    root = Math.sqrt(root);
    weight *= 0.5;
    sum -= (1 - root) ** 2 * weight;
  }
  return sum / 3;
}
