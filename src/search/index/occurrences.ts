// Reads the occurrences of a term. A frequent term also has a directory, which holds its rows apart
// from their positions, so that a query decodes only the occurrences that it needs.
import type { Buffer } from "node:buffer";
import { limits } from "../../base/limits/limits.ts";
import type { Steps } from "../documents.ts";
import { addRow, deleteRow, hasRow, lowestBit, type RowSet } from "./row-sets.ts";
import type { Segment } from "./segment.ts";
import type { Meter } from "./stepwise.ts";
import type { TermTable } from "./term-table.ts";

/** A reader decodes this many occurrences without a pause. */
const DECODED_MAX = 32_768;
/** A segment has at most this many directories, each of which takes four bits per row. */
const DIRECTORIES_MAX = 128;

/** Reads the occurrences that a term has at the reader's creation, in a set of rows. */
export class OccurrenceReader {
  /** The current batch. All readers share these arrays, so use them before yielding. */
  static readonly rows: Int32Array = new Int32Array(1_024);
  static readonly places: Int32Array = new Int32Array(1_024);
  static readonly offsets: Int32Array = new Int32Array(1_024);
  isDone = false;
  /** The offset of the next occurrence, and the row before it. */
  at: number;
  row = 0;
  /** The occurrences that were decoded for the last batch. */
  decoded = 0;
  readonly #pool: Buffer;
  readonly #end: number;
  readonly #within: RowSet;
  readonly #directory: Directory | null;

  constructor(table: TermTable, term: number, within: RowSet, directory: Directory | null) {
    this.#pool = table.pool;
    this.at = table.endOf(term);
    this.#end = table.tailOf(term);
    this.#within = within;
    this.#directory = directory;
  }

  /** Decodes the next batch, and returns its length, which can be 0. */
  read(): number {
    const { rows, places, offsets } = OccurrenceReader;
    const pool = this.#pool;
    const end = this.#end;
    const within = this.#within;
    const directory = this.#directory;
    const blocks = within.length;
    let { at, row } = this;
    let count = 0;
    let decoded = 0;
    while (at < end && count < rows.length && decoded < DECODED_MAX) {
      let byte = pool[at++]!;
      if (byte === 0) {
        at = pool[at]! | (pool[at + 1]! << 8) | (pool[at + 2]! << 16) | (pool[at + 3]! << 24);
        continue;
      }
      let value = byte & 0x7f;
      for (let shift = 7; byte >= 0x80; shift += 7) value |= ((byte = pool[at++]!) & 0x7f) << shift;
      row += value - 1;
      let block = row >>> 5;
      if (directory !== null) {
        const own = directory.rows;
        while (block < blocks && (within[block] === 0 || (within[block]! & own[block]!) === 0))
          block++;
        if (block < blocks && block > row >>> 5) {
          at = directory.offsets[block]!;
          row = 32 * block + lowestBit(own[block]!);
        }
      }
      if (block >= blocks) {
        at = end;
        break;
      }
      offsets[count] = at;
      value = (byte = pool[at++]!) & 0x7f;
      for (let shift = 7; byte >= 0x80; shift += 7) value |= ((byte = pool[at++]!) & 0x7f) << shift;
      // A branch would be mispredicted, so the next occurrence overwrites an unwanted one.
      rows[count] = row;
      places[count] = value;
      count += (within[block]! >>> row) & 1;
      decoded++;
    }
    this.isDone = at >= end;
    this.at = at;
    this.row = row;
    this.decoded = decoded;
    return count;
  }
}

/** It covers at least the rows of the query that asked for it, including dead ones. */
export interface Directory {
  rows: RowSet;
  /**
   * Two bits per row count its occurrences, so that scores need not decode them. The count is 0 if
   * it exceeds 3, or if one of them is not in `field`.
   */
  ones: RowSet;
  twos: RowSet;
  field: number;
  /** For each 32 rows with an occurrence, the offset of the first place. */
  offsets: Int32Array;
  /** Where reading continues when the term has more occurrences. */
  at: number;
  row: number;
}

/** By segment, in the order of their last use. */
const directories = new WeakMap<Segment, Map<number, Directory>>();
let allRows: RowSet = new Uint32Array(0);

/** Whether a term is worth a directory, because it has 1/128 of the rows of a full segment. */
export function isFrequent({ terms }: Segment, term: number): boolean {
  return terms.rowsOf(term) >= frequentRowsMin();
}

export function frequentRowsMin(): number {
  return Math.floor(limits.searchSegmentRowsMax / DIRECTORIES_MAX) + 1;
}

/** Returns the most that the directories of a segment can take, whichever queries arrive. */
export function directoryBytesOf({ terms, rowCount }: Segment): number {
  return Math.min(terms.frequentCount, DIRECTORIES_MAX) * 4 * 4 * ((rowCount + 31) >>> 5);
}

/** Returns the directory of a term, and adds the occurrences that it lacks. */
export function* directoryOf(segment: Segment, term: number, meter: Meter): Steps<Directory> {
  const { terms } = segment;
  const known = directories.get(segment) ?? new Map<number, Directory>();
  if (known.size === 0) directories.set(segment, known);
  const directory = known.get(term) ?? {
    rows: new Uint32Array(0),
    ones: new Uint32Array(0),
    twos: new Uint32Array(0),
    field: -1,
    offsets: new Int32Array(0),
    at: terms.endOf(term),
    row: 0,
  };
  if (!known.delete(term) && known.size >= DIRECTORIES_MAX)
    known.delete(known.keys().next().value!);
  known.set(term, directory);
  // Other queries may extend it during a pause.
  for (const end = terms.tailOf(term); ;) {
    const blocks = (segment.rowCount + 31) >>> 5;
    if (directory.rows.length < blocks) {
      directory.rows = extended(directory.rows, new Uint32Array(blocks));
      directory.ones = extended(directory.ones, new Uint32Array(blocks));
      directory.twos = extended(directory.twos, new Uint32Array(blocks));
      directory.offsets = extended(directory.offsets, new Int32Array(blocks));
    }
    if (directory.at >= end) return directory;
    if (meter.spend(blocks + 2 * extend(directory, segment, term))) yield;
  }
}

function extended<Items extends Uint32Array | Int32Array>(items: Items, larger: Items): Items {
  larger.set(items);
  return larger;
}

/** Adds a batch of occurrences, and returns their number. */
function extend(directory: Directory, { terms, fieldBits }: Segment, term: number): number {
  const { rows, places, offsets } = OccurrenceReader;
  if (allRows.length < directory.rows.length)
    allRows = new Uint32Array(2 * directory.rows.length).fill(-1);
  const reader = new OccurrenceReader(terms, term, allRows, null);
  [reader.at, reader.row] = [directory.at, directory.row];
  const { ones, twos } = directory;
  const count = reader.read();
  [directory.at, directory.row] = [reader.at, reader.row];
  for (let at = 0; at < count; at++) {
    const row = rows[at]!;
    const field = places[at]! & ((1 << fieldBits) - 1);
    if (directory.field < 0) directory.field = field;
    if (directory.rows[row >>> 5] === 0) directory.offsets[row >>> 5] = offsets[at]!;
    const known = Number(hasRow(ones, row)) + 2 * Number(hasRow(twos, row));
    const isCounted = field === directory.field && (known > 0 || !hasRow(directory.rows, row));
    const next = isCounted ? known + 1 : 0;
    (next & 1 ? addRow : deleteRow)(ones, row);
    (next & 2 ? addRow : deleteRow)(twos, row);
    addRow(directory.rows, row);
  }
  return count;
}
