// Encodes and decodes the header of a normal Raft log entry: its times, random seeds and number of
// operations. See docs/internals/entry-format.md.
import { WIDE_ZERO } from "../../base/zero.ts";
import { DbError } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";
import { FIRST_SEMANTICS, LATEST_SEMANTICS } from "../../base/features.ts";

/** The offset of the first operation in an entry. */
export const ENTRY_HEADER_BYTES = 32;
/** The format without a hybrid logical timestamp. COMPAT(data 0.6.0) */
const PLAIN_FORMAT = 1;
const HLC_FORMAT = 2;
/** With a timestamp, the upper bound is stored as a 16-bit distance from the entry's time. */
const HEADROOM_MS_MAX = 65_535;
/** The work limit is stored in units of this many elements. */
const WORK_UNIT_ELEMENTS = 65_536;
const WORK_UNITS_MAX = 65_535;

/**
 * The fields of a header. {@link readEntryHeader} fills them in, so that one object can be reused.
 */
export interface EntryHeader {
  operations: number;
  /** The entry's time in Unix ms, from the leader's `ShardClock`. Writes see no other clock. */
  timeMs: number;
  /**
   * The latest time, in Unix ms, at which a leader may serve reads until a later entry raises it.
   */
  upperBoundMs: number;
  /** The hybrid logical timestamp in Unix ms, or 0 if the entry has none. See `HybridClock`. */
  hlcMs: number;
  seed1: number;
  seed2: number;
  /**
   * The number of elements that one command may process. See {@link roundWorkMax}. `Infinity` means
   * no limit.
   */
  workMax: number;
  /** The command semantics version. See `base/features.ts`. */
  semantics: number;
}

/** Returns a header with default values, to be filled in. */
export function emptyHeader(): EntryHeader {
  return {
    operations: 0,
    timeMs: WIDE_ZERO,
    upperBoundMs: WIDE_ZERO,
    hlcMs: WIDE_ZERO,
    seed1: WIDE_ZERO,
    seed2: WIDE_ZERO,
    workMax: Infinity,
    semantics: FIRST_SEMANTICS,
  };
}

/**
 * Rounds a work limit up to a value that a header can store, or down to the largest such value. The
 * leader must enforce exactly this value, because all other replicas read it from the entry.
 */
export function roundWorkMax(elements: number): number {
  if (elements === Infinity) return Infinity;
  const units = Math.min(Math.ceil(elements / WORK_UNIT_ELEMENTS), WORK_UNITS_MAX);
  return units * WORK_UNIT_ELEMENTS;
}

/** Writes a header to the start of `view`. */
export function writeEntryHeader(view: DataView, header: EntryHeader): void {
  const { timeMs, upperBoundMs, hlcMs } = header;
  view.setUint8(0, HLC_FORMAT);
  const isLimited = header.workMax !== Infinity;
  const units = header.workMax / WORK_UNIT_ELEMENTS;
  invariant(!isLimited || Number.isInteger(units), "the work limit is a whole number of units");
  view.setUint8(1, header.semantics);
  view.setUint16(2, isLimited ? units : 0, true);
  view.setUint32(4, header.operations, true);
  view.setFloat64(8, timeMs, true);
  // The distance can be negative, because `adoptTimeOfSteps` can raise the time of an entry with
  // scripts to that of another shard.
  view.setUint16(16, Math.min(Math.max(0, upperBoundMs - timeMs), HEADROOM_MS_MAX), true);
  view.setUint32(18, hlcMs >>> 0, true);
  view.setUint16(22, hlcMs / 2 ** 32, true);
  view.setUint32(24, header.seed1, true);
  view.setUint32(28, header.seed2, true);
}

/**
 * Decodes the header at the start of `view`.
 *
 * @throws DbError `BAD_ENTRY` if it is too short, or if this release does not support its format.
 */
export function readEntryHeader(view: DataView, header: EntryHeader): void {
  const format = view.byteLength > 0 ? view.getUint8(0) : -1;
  const isKnown = format === PLAIN_FORMAT || format === HLC_FORMAT;
  if (view.byteLength < ENTRY_HEADER_BYTES || !isKnown) {
    throw new DbError("BAD_ENTRY", "a Raft log entry has an unknown format", {
      format,
      bytes: view.byteLength,
    });
  }
  header.semantics = view.getUint8(1);
  if (header.semantics > LATEST_SEMANTICS) {
    throw new DbError("BAD_ENTRY", "a Raft log entry was written by a newer release", {
      semantics: header.semantics,
      known: LATEST_SEMANTICS,
    });
  }
  const units = view.getUint16(2, true);
  header.workMax = units === 0 ? Infinity : units * WORK_UNIT_ELEMENTS;
  header.operations = view.getUint32(4, true);
  header.timeMs = view.getFloat64(8, true);
  if (format === PLAIN_FORMAT) {
    header.upperBoundMs = view.getFloat64(16, true);
    header.hlcMs = 0;
  } else {
    header.upperBoundMs = header.timeMs + view.getUint16(16, true);
    header.hlcMs = view.getUint32(18, true) + view.getUint16(22, true) * 2 ** 32;
  }
  header.seed1 = view.getUint32(24, true);
  header.seed2 = view.getUint32(28, true);
}
