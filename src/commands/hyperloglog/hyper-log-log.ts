// A mutable copy of a HyperLogLog in a separate buffer. It uses the sparse encoding while that is
// short enough, and then the dense encoding.
import { viewOf } from "../../base/bytes.ts";
import {
  DENSE_BYTES,
  denseRegister,
  ENCODING_DENSE,
  ENCODING_SPARSE,
  HEADER_BYTES,
  REGISTERS,
  setDenseRegister,
  setEncoding,
  SPARSE_BYTES_MAX,
  writeHeader,
} from "./hll-format.ts";
import {
  coversAll,
  isLongZeros,
  isValueRun,
  RUN_VALUE_MAX,
  VALUE_RUN_LENGTH_MAX,
  runBytes,
  runLength,
  runValue,
  encodeValueRun,
  writeZeros,
} from "./sparse-runs.ts";

/** The length of the longest valid sparse value, which has a one-byte run for each register. */
const SPARSE_BYTES_POSSIBLE = HEADER_BYTES + REGISTERS;
/** The maximum number of bytes that setting one register adds to a sparse value. */
const GROWTH_BYTES_MAX = 3;
/**
 * The number of runs that are checked for merging, starting with the one before the changed run.
 */
const MERGED_RUNS_MAX = 5;

/** The results of {@link HyperLogLog.set}. */
const SET_UNCHANGED = 0;
export const SET_CHANGED = 1;
/** The value is corrupt, because its runs do not cover the register. */
export const SET_CORRUPT = -1;

/** A reusable editor for one HyperLogLog at a time, whose encoded value is `bytes[0, length)`. */
export class HyperLogLog {
  bytes: Uint8Array = new Uint8Array(SPARSE_BYTES_POSSIBLE + GROWTH_BYTES_MAX);
  view: DataView = viewOf(this.bytes);
  length = 0;
  #spare: Uint8Array = new Uint8Array(this.bytes.length);
  /** A scratch buffer for the parts of a run that is being split. */
  readonly #parts = new Uint8Array(GROWTH_BYTES_MAX + 2);
  /** Where the next search starts: a run before the last changed one, and its first register. */
  #startAt = HEADER_BYTES;
  #startRegister = 0;

  get isDense(): boolean {
    return this.bytes[4] === ENCODING_DENSE;
  }

  /** Resets the value to an empty sparse HyperLogLog. */
  clear(): void {
    writeHeader(this.bytes, ENCODING_SPARSE);
    this.length = writeZeros(this.bytes, HEADER_BYTES, REGISTERS);
    this.#restart();
  }

  /** Copies in a value with a valid header. Returns false if it is too long to be valid. */
  load(bytes: Uint8Array, at: number, length: number): boolean {
    if (length > SPARSE_BYTES_POSSIBLE) return false;
    this.bytes.set(bytes.subarray(at, at + length));
    this.length = length;
    this.#restart();
    return true;
  }

  /**
   * Raises a register to `value`, which must be at least 1. Returns one of the `SET_` constants.
   */
  set(index: number, value: number): number {
    if (this.isDense) return this.#setDense(index, value);
    if (value > RUN_VALUE_MAX) return this.#promote(index, value);
    return this.#setSparse(index, value);
  }

  /** Converts the value to the dense encoding. Returns false if the sparse value is corrupt. */
  toDense(): boolean {
    if (this.isDense) return true;
    const { bytes, length } = this;
    if (!coversAll(bytes, HEADER_BYTES, length)) return false;
    const dense = this.#spare;
    dense.set(bytes.subarray(0, HEADER_BYTES));
    dense.fill(0, HEADER_BYTES, DENSE_BYTES);
    setEncoding(dense, ENCODING_DENSE);
    let register = 0;
    for (let at = HEADER_BYTES; at < length; at += runBytes(bytes[at]!)) {
      const value = runValue(bytes[at]!);
      const end = register + runLength(bytes, at, length);
      if (value === 0) register = end;
      for (; register < end; register++) setDenseRegister(dense, 0, register, value);
    }
    this.#spare = bytes;
    this.bytes = dense;
    this.view = viewOf(dense);
    this.length = DENSE_BYTES;
    return true;
  }

  #restart(): void {
    this.#startAt = HEADER_BYTES;
    this.#startRegister = 0;
  }

  #setDense(index: number, value: number): number {
    if (value <= denseRegister(this.bytes, 0, index)) return SET_UNCHANGED;
    setDenseRegister(this.bytes, 0, index, value);
    return SET_CHANGED;
  }

  #promote(index: number, value: number): number {
    return this.toDense() ? this.#setDense(index, value) : SET_CORRUPT;
  }

  #setSparse(index: number, value: number): number {
    const { bytes } = this;
    if (index < this.#startRegister) this.#restart();
    let at = this.#startAt;
    let first = this.#startRegister;
    let length = 0;
    let previous = -1;
    let previousFirst = 0;
    let startAt = at;
    let startRegister = first;
    for (const end = this.length; at < end; at += runBytes(bytes[at]!), first += length) {
      length = runLength(bytes, at, end);
      if (index < first + length) break;
      if (previous !== -1) {
        startAt = previous;
        startRegister = previousFirst;
      }
      previous = at;
      previousFirst = first;
    }
    this.#startAt = startAt;
    this.#startRegister = startRegister;
    if (at >= this.length) return SET_CORRUPT;
    if (previous === -1 && at > HEADER_BYTES) {
      // The search started at this run, but merging needs the previous run, so start over.
      this.#restart();
      return this.#setSparse(index, value);
    }
    const run = bytes[at]!;
    if (runValue(run) >= value) return SET_UNCHANGED;
    if (length === 1 && !isLongZeros(run)) bytes[at] = encodeValueRun(value, 1);
    else if (!this.#split(at, index - first, length, value)) return this.#promote(index, value);
    this.#mergeRuns(previous === -1 ? HEADER_BYTES : previous);
    return SET_CHANGED;
  }

  /**
   * Splits a run into the parts before, at and after one register. Returns false if the value would
   * become too long.
   */
  #split(at: number, before: number, length: number, value: number): boolean {
    const { bytes } = this;
    const parts = this.#parts;
    const run = bytes[at]!;
    let end = before === 0 ? 0 : this.#writePart(0, run, before);
    parts[end++] = encodeValueRun(value, 1);
    const after = length - before - 1;
    if (after > 0) end = this.#writePart(end, run, after);
    const next = at + runBytes(run);
    const growth = end - runBytes(run);
    if (growth > 0 && this.length + growth > SPARSE_BYTES_MAX) return false;
    if (next < this.length) bytes.copyWithin(next + growth, next, this.length);
    for (let part = 0; part < end; part++) bytes[at + part] = parts[part]!;
    this.length += growth;
    return true;
  }

  /**
   * Writes a run of `length` registers with the value of `run` to `#parts`, and returns its end.
   */
  #writePart(at: number, run: number, length: number): number {
    if (!isValueRun(run)) return writeZeros(this.#parts, at, length);
    this.#parts[at] = encodeValueRun(runValue(run), length);
    return at + 1;
  }

  /** Merges adjacent runs that have the same value and fit in one run. */
  #mergeRuns(from: number): void {
    const { bytes } = this;
    let at = from;
    for (let step = 0; step < MERGED_RUNS_MAX && at < this.length; step++) {
      const run = bytes[at]!;
      const next = at + 1 < this.length ? bytes[at + 1]! : 0;
      const joined = (run & 3) + (next & 3) + 2;
      const fits = isValueRun(run) && isValueRun(next) && joined <= VALUE_RUN_LENGTH_MAX;
      if (fits && runValue(run) === runValue(next)) {
        bytes[at] = encodeValueRun(runValue(run), joined);
        bytes.copyWithin(at + 1, at + 2, this.length);
        this.length--;
      } else {
        at += runBytes(run);
      }
    }
  }
}
