// The rows of a segment that are current in one index, with their totals and deadlines.
import { addRow, countRows, deleteRow, hasRow, nextRow, type RowSet, without } from "./row-sets.ts";
import { DEADLINE, RECORDS, type Segment, SIZE, SLOT, WORDS } from "./segment.ts";

/** Rows in a block, for which the earliest deadline is kept. */
const BLOCK_ROWS = 256;
const NONE = -1;
const UNKNOWN = -2;
const TOTALS = ["count", "failures", "words", "records", "size"] as const;

/** A segment at one instant. */
export interface SegmentView {
  readonly segment: Segment;
  /** The live rows that queries can find. It must not be changed. */
  readonly rows: RowSet;
  /** All of them are below this row. */
  readonly rowsEnd: number;
  readonly documents: number;
}

export class LiveRows {
  readonly segment: Segment;
  /** The live rows, including failed ones. */
  rows: RowSet = new Uint32Array(1);
  count = 0;
  failures = 0;
  words = 0;
  records = 0;
  size = 0;
  #failed: RowSet = new Uint32Array(1);
  #rowsEnd = 0;
  #lastFailed = NONE;
  /** Lower bounds of the deadlines, in total and by block. A search for due rows raises them. */
  #earliestMs = Infinity;
  readonly #blockEarliestMs: number[] = [];
  #view: SegmentView | null = null;

  constructor(segment: Segment) {
    this.segment = segment;
  }

  /** The number of rows that queries can find. */
  get documents(): number {
    return this.count - (this.segment.definition.skipsInvalid ? 0 : this.failures);
  }

  /** A copy of the set of failed rows. */
  get failedRows(): RowSet {
    return this.#failed.slice();
  }

  has(row: number): boolean {
    return row >= 0 && row < this.#rowsEnd && hasRow(this.rows, row);
  }

  /** Rows must be added in ascending order. */
  add(row: number): void {
    const { segment } = this;
    if (row >>> 5 >= this.rows.length) {
      this.rows = lengthened(this.rows, row);
      this.#failed = lengthened(this.#failed, row);
    }
    this.#rowsEnd = row + 1;
    addRow(this.rows, row);
    this.#count(row, 1);
    if (segment.isFailed(row)) {
      addRow(this.#failed, row);
      if (this.#lastFailed !== UNKNOWN) this.#considerFailed(row);
    }
    const deadlineMs = segment.get(row, DEADLINE);
    if (deadlineMs === Infinity) return;
    const blocks = this.#blockEarliestMs;
    const block = Math.floor(row / BLOCK_ROWS);
    while (blocks.length <= block) blocks.push(Infinity);
    blocks[block] = Math.min(blocks[block]!, deadlineMs);
    this.#earliestMs = Math.min(this.#earliestMs, deadlineMs);
  }

  delete(row: number): void {
    deleteRow(this.rows, row);
    deleteRow(this.#failed, row);
    this.#count(row, -1);
    if (row === this.#lastFailed) this.#lastFailed = UNKNOWN;
  }

  /** Moves the rows of the flagged slots to a new object. A split cannot pause while this runs. */
  takeSlots(slots: Uint8Array): LiveRows {
    const { segment, rows } = this;
    const taken = new LiveRows(segment);
    taken.rows = new Uint32Array(rows.length);
    for (let at = 0; at < rows.length; at++) taken.#takeWord(at, rows[at]!, slots);
    this.rows = without(rows, taken.rows);
    const failed = without(this.#failed, taken.rows);
    [taken.#failed, this.#failed] = [without(this.#failed, failed), failed];
    taken.failures = countRows(taken.#failed);
    taken.count = countRows(taken.rows);
    for (const total of TOTALS) this[total] -= taken[total];
    if (taken.failures > 0) taken.#lastFailed = this.#lastFailed = UNKNOWN;
    taken.#rowsEnd = this.#rowsEnd;
    taken.#earliestMs = this.#earliestMs;
    taken.#blockEarliestMs.push(...this.#blockEarliestMs);
    this.#view = null;
    return taken;
  }

  /** Adds those of 32 rows that are in the flagged slots. */
  #takeWord(at: number, bits: number, slots: Uint8Array): void {
    const { segment } = this;
    for (let rest = bits | 0; rest !== 0; rest &= rest - 1) {
      const row = at * 32 + 31 - Math.clz32(rest & -rest);
      if (slots[segment.get(row, SLOT) | 0] === 0) continue;
      this.rows[at]! |= rest & -rest;
      this.words += segment.get(row, WORDS);
      this.records += segment.get(row, RECORDS);
      this.size += segment.get(row, SIZE);
    }
  }

  /** Adds the keys that are due, until there are `max`. */
  addDueKeys(nowMs: number, max: number, keys: string[]): void {
    if (this.#earliestMs > nowMs) return;
    const blocks = this.#blockEarliestMs;
    for (let block = 0; block < blocks.length; block++) {
      if (blocks[block]! > nowMs) continue;
      let earliestMs = Infinity;
      for (let row = block * BLOCK_ROWS; row < (block + 1) * BLOCK_ROWS; row++) {
        if (!this.has(row)) continue;
        if (keys.length >= max) return;
        const deadlineMs = this.segment.get(row, DEADLINE);
        if (deadlineMs <= nowMs) keys.push(this.segment.keyOf(row));
        earliestMs = Math.min(earliestMs, deadlineMs);
      }
      blocks[block] = earliestMs;
    }
    this.#earliestMs = Math.min(...blocks);
  }

  /** Returns the failed row with the greatest key, or -1. */
  lastFailedRow(): number {
    if (this.#lastFailed === UNKNOWN) {
      this.#lastFailed = NONE;
      for (let row = nextRow(this.#failed, 0); row >= 0; row = nextRow(this.#failed, row + 1)) {
        this.#considerFailed(row);
      }
    }
    return this.#lastFailed;
  }

  view(): SegmentView {
    const { segment, documents } = this;
    if (this.#view !== null) return this.#view;
    const rowsEnd = this.#rowsEnd;
    const live = this.rows.subarray(0, (rowsEnd + 31) >>> 5);
    const rows = segment.definition.skipsInvalid ? live.slice() : without(live, this.#failed);
    return (this.#view = { segment, rows, rowsEnd, documents });
  }

  #considerFailed(row: number): void {
    const { segment } = this;
    const last = this.#lastFailed;
    if (
      last === NONE ||
      segment.keys.compare(segment.keyTermOf(row), segment.keyTermOf(last)) > 0
    ) {
      this.#lastFailed = row;
    }
  }

  #count(row: number, sign: number): void {
    const { segment } = this;
    if (segment.isFailed(row)) this.failures += sign;
    this.count += sign;
    this.words += sign * segment.get(row, WORDS);
    this.records += sign * segment.get(row, RECORDS);
    this.size += sign * segment.get(row, SIZE);
    segment.heldSize += sign * segment.get(row, SIZE);
    this.#view = null;
  }
}

function lengthened(set: RowSet, row: number): RowSet {
  const longer = new Uint32Array(2 * (row >>> 5));
  longer.set(set);
  return longer;
}
