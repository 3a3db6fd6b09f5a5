// The index of one shard for one definition: a list of segments, and the live rows of each.
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import type { IndexDefinition } from "../definition.ts";
import type { Steps, StoredDocument } from "../documents.ts";
import { TextBytes } from "../text-bytes.ts";
import { WordReader } from "../text/words.ts";
import { digestOf, NO_DIGEST, valuesOf } from "./field-values.ts";
import { LiveRows, type SegmentView } from "./live-rows.ts";
import { nextRow } from "./row-sets.ts";
import { Segment } from "./segment.ts";
import { Meter } from "./stepwise.ts";
import { hashOf } from "./term-table.ts";

/** An open segment is not compacted while it has fewer rows and a smaller size than this. */
const COMPACTED_ROWS_MIN = 128;
const COMPACTED_SIZE_MIN = 64 * 1024;

const keyBytes = new TextBytes();

/** A document that could not be indexed completely. */
export interface IndexFailure {
  readonly key: string;
  readonly reason: string;
}

/** An index at one instant. */
export interface IndexSnapshot {
  readonly definition: IndexDefinition;
  readonly views: readonly SegmentView[];
  /** Without `SKIPINVALID`, it excludes the documents with invalid values, the `failures`. */
  readonly documents: number;
  readonly failures: number;
  /** The failure with the greatest key, which does not depend on the order of writes. */
  readonly lastFailure: IndexFailure | null;
  readonly failed: readonly Pick<SegmentView, "segment" | "rows">[];
  readonly words: number;
  readonly records: number;
  /** An upper bound, because each segment counts its own terms, including dead ones. */
  readonly terms: number;
  readonly bytes: number;
}

export class SearchIndex {
  readonly definition: IndexDefinition;
  /** Only the last can be open. Each has a live row, unless a `put` is writing to it. */
  #parts: LiveRows[] = [];
  #writing: { key: string; slot: number; part: LiveRows | null; isCanceled: boolean } | null = null;
  readonly #words = new WordReader();

  constructor(definition: IndexDefinition) {
    this.definition = definition;
  }

  /** The memory of the index. Indexes that share a segment divide its bytes. */
  get bytes(): number {
    let bytes = 0;
    for (const { segment, size } of this.#parts) {
      bytes += size === 0 ? 0 : (segment.bytes * size) / segment.heldSize;
    }
    return Math.round(bytes);
  }

  /** The memory that would remain after compacting all segments. */
  get liveBytes(): number {
    let bytes = 0;
    for (const { segment, size } of this.#parts) {
      bytes += size === 0 ? 0 : (segment.bytes * size) / segment.size;
    }
    return Math.round(bytes);
  }

  /** The number of live rows, including failed ones. */
  get rowCount(): number {
    return this.#parts.reduce((sum, { count }) => sum + count, 0);
  }

  get failures(): number {
    return this.#parts.reduce((sum, { failures }) => sum + failures, 0);
  }

  get needsCompaction(): boolean {
    return this.#parts.some(isWasteful);
  }

  /**
   * Replaces the row of a key when the steps end, unless the key or its slot is removed first. The
   * document must not change meanwhile. Starting another `put` abandons this one.
   */
  *put(key: string, slot: number, deadlineMs: number, document: StoredDocument): Steps<void> {
    const writing = { key, slot, part: null as LiveRows | null, isCanceled: false };
    const wasAbandoned = this.#writing !== null;
    this.#writing = writing;
    if (wasAbandoned) this.#dropEmptyParts();
    const steps = this.#append(writing, key, deadlineMs, document);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) {
      yield step.value;
      invariant(this.#writing === writing, "an index is written by one put at a time");
    }
    const { part } = writing;
    if (part !== null && !writing.isCanceled) {
      this.#delete(key);
      part.segment.keys.setLink(part.segment.keyTermOf(step.value), step.value);
      part.add(step.value);
    }
    this.#writing = null;
    if (part?.size === 0) this.#dropEmptyParts();
  }

  remove(key: string): void {
    if (this.#writing?.key === key) this.#writing.isCanceled = true;
    this.#delete(key);
  }

  /** Removes the rows of the slots whose flags are not 0. */
  *removeSlots(slots: Uint8Array): Steps<void> {
    this.#cancelWriting(slots);
    const meter = new Meter();
    for (const part of [...this.#parts]) {
      const { size } = part.takeSlots(slots);
      part.segment.heldSize -= size;
      if (meter.spend(4 * part.segment.rowCount)) yield;
    }
    this.#dropEmptyParts();
  }

  /** Moves the rows of the flagged slots to a new index, which shares their segments. */
  splitOff(slots: Uint8Array): SearchIndex {
    this.#cancelWriting(slots);
    const target = new SearchIndex(this.definition);
    for (const part of this.#parts) {
      const moved = part.takeSlots(slots);
      if (moved.size === 0) continue;
      part.segment.isSealed = true;
      target.#parts.push(moved);
    }
    this.#dropEmptyParts();
    return target;
  }

  /** Returns up to `max` keys whose deadlines are not after `nowMs`. */
  dueKeys(nowMs: number, max: number): string[] {
    const keys: string[] = [];
    for (const part of this.#parts) part.addDueKeys(nowMs, max, keys);
    return keys;
  }

  /** Returns up to `max` keys of a mostly dead segment, which is freed once all are put again. */
  keysToCompact(max: number): string[] {
    const keys: string[] = [];
    for (const { segment, rows } of this.#parts.filter(isWasteful)) {
      segment.isSealed = true;
      for (let row = nextRow(rows, 0); row >= 0; row = nextRow(rows, row + 1)) {
        if (keys.length >= max) return keys;
        keys.push(segment.keyOf(row));
      }
    }
    return keys;
  }

  snapshot(): IndexSnapshot {
    const views: SegmentView[] = [];
    const failed: IndexSnapshot["failed"][number][] = [];
    const totals = { documents: 0, failures: 0, words: 0, records: 0, terms: 0 };
    let lastFailure: IndexSnapshot["lastFailure"] = null;
    for (const part of this.#parts) {
      if (part.documents > 0) views.push(part.view());
      totals.documents += part.documents;
      totals.failures += part.failures;
      totals.words += part.words;
      totals.records += part.records;
      totals.terms += part.segment.terms.count;
      if (part.failures === 0) continue;
      failed.push({ segment: part.segment, rows: part.failedRows });
      const row = part.lastFailedRow();
      const key = part.segment.keyOf(row);
      if (lastFailure === null || key > lastFailure.key) {
        lastFailure = { key, reason: part.segment.failureOf(row) };
      }
    }
    const { definition, bytes } = this;
    return { definition, views, lastFailure, failed, bytes, ...totals };
  }

  /** Sets `writing.part` and returns the new row, unless the existing row can stay. */
  *#append(
    writing: { readonly slot: number; part: LiveRows | null },
    key: string,
    deadlineMs: number,
    document: StoredDocument,
  ): Steps<number> {
    const meter = new Meter();
    const values = yield* valuesOf(this.definition, document, meter);
    const digest = values.isWorthDigest ? yield* digestOf(values, meter) : NO_DIGEST;
    const row = { key, slot: writing.slot, deadlineMs, values, digest };
    const old = digest === NO_DIGEST ? null : this.#find(key);
    // Compaction puts the keys of a wasteful segment again, in order to move them.
    if (old !== null && !isWasteful(old.part) && old.part.segment.isSame(old.row, row)) return -1;
    let part = this.#parts.at(-1);
    if (part !== undefined && !part.segment.isSealed && part.segment.isFull) {
      part.segment.isSealed = true;
      yield* part.segment.trim();
    }
    if (part === undefined || part.segment.isSealed) {
      this.#parts.push((part = new LiveRows(new Segment(this.definition))));
    }
    writing.part = part;
    return yield* part.segment.append(row, this.#words, meter);
  }

  #cancelWriting(slots: Uint8Array): void {
    if (this.#writing !== null && slots[this.#writing.slot] !== 0) this.#writing.isCanceled = true;
  }

  #find(key: string): { readonly part: LiveRows; readonly row: number } | null {
    const { bytes } = keyBytes.set(key);
    const hash = hashOf(0, bytes, key.length);
    for (const part of this.#parts) {
      const row = part.segment.rowOf(bytes, key.length, hash);
      if (part.has(row)) return { part, row };
    }
    return null;
  }

  #delete(key: string): void {
    const old = this.#find(key);
    old?.part.delete(old.row);
    if (old?.part.size === 0) this.#dropEmptyParts();
  }

  #dropEmptyParts(): void {
    this.#parts = this.#parts.filter((part) => part.size > 0 || part === this.#writing?.part);
  }
}

/** Whether more than half of a segment is dead. */
function isWasteful({ segment, size }: LiveRows): boolean {
  if (size === 0 || 2 * size >= segment.size) return false;
  const rowsMin = Math.min(COMPACTED_ROWS_MIN, limits.searchSegmentRowsMax);
  return segment.isSealed || segment.rowCount >= rowsMin || segment.size >= COMPACTED_SIZE_MIN;
}
