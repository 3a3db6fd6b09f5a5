// A segment holds the terms and columns of consecutive rows, and only ever grows. Which of its rows
// are live is recorded elsewhere, so indexes and running queries can share it.
import { MIB } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import type { IndexDefinition, TagField, TextField } from "../definition.ts";
import type { Steps } from "../documents.ts";
import { TextBytes, textOfRange } from "../text-bytes.ts";
import { STEM_GROWTH_MAX, stemOf } from "../text/stems.ts";
import { foldCase, isStopWord, syntaxOf, type WordReader } from "../text/words.ts";
import { VectorColumn } from "../vectors/vector-column.ts";
import { type Digest, type RowValues, sortText } from "./field-values.ts";
import { directoryBytesOf } from "./occurrences.ts";
import { copyInto, type Meter } from "./stepwise.ts";
import { NO_TERM, TermTable } from "./term-table.ts";

// The kinds of terms. That of a tag is the number of its field.
/** The place of an occurrence is its position and then `fieldBits` bits for its field. */
export const WORD = -1;
/** Its link starts the chain of the other words that have this stem. */
export const STEM = -2;
/** Its rows lack the field whose number is its text. */
export const MISSING = -3;
/** Its rows have a vector in the field whose number is its text. */
export const HAS_VECTOR = -4;
/** A text that a row refers to: a sort key or the reason of a failure. */
const LABEL = -5;
// These are added to the number of a tag field. They let `GROUPBY` count without the documents.
/** Its text is the stored value of its rows. A value that equals its only tag needs none. */
export const SPELLING = 0x1_0000;
/** Its rows would need a spelling that is too long, or one too many. */
export const UNLISTED = 0x2_0000;
const SPELLING_BYTES_MAX = 256;
const SPELLINGS_MAX = 4_096;

/** The link of a stop word. */
const IGNORED = -2;
/** As in Redis, this distance keeps phrases from spanning the elements of an array. */
const VALUE_GAP = 100;
/** A segment is full when its terms take this much, which bounds the size of an allocation. */
const TERM_BYTES_MAX = 48 * MIB;
const ROW_BYTES = 100;
/** The values of a numeric field that share a minimum and a maximum. */
export const BLOCK_VALUES = 256;

// The numbers that describe a row.
const KEY = 0;
export const SLOT = 1;
export const DEADLINE = 2;
/** An estimate of the row's bytes. */
export const SIZE = 3;
export const WORDS = 4;
/** How often the most frequent word occurs. */
export const REPEATS = 5;
/** The number of distinct terms and numbers. */
export const RECORDS = 6;
const FAILURE = 7;
/** It takes two numbers. */
const DIGEST = 8;
const ROW_NUMBERS = 10;

const textBytes = new TextBytes();

/** A list of numbers that grows in steps. */
export class NumberList {
  items: Float64Array = new Float64Array(0);
  length = 0;

  *makeRoom(count: number): Steps<void> {
    const items = new Float64Array(this.length + count + (this.length >> 1));
    this.items = yield* copyInto(items, this.items, this.length);
  }

  hasRoom(count: number): boolean {
    return this.length + count <= this.items.length;
  }

  push(value: number): void {
    this.items[this.length++] = value;
  }
}

/** What `Segment.append` stores. */
export interface NewRow {
  readonly key: string;
  readonly slot: number;
  readonly deadlineMs: number;
  readonly values: RowValues;
  readonly digest: Digest;
}

export class Segment {
  readonly definition: IndexDefinition;
  readonly fieldBits: number;
  readonly terms: TermTable = new TermTable(true);
  /** The link of a key is its latest complete row. */
  readonly keys: TermTable = new TermTable(false);
  /** By field: a row and a number, or a row, a longitude and a latitude, for each value. */
  readonly numbers: (NumberList | undefined)[];
  /** By numeric field: the minimum and the maximum of each block, which a range can skip. */
  readonly numberBounds: number[][];
  readonly vectors: (VectorColumn | undefined)[];
  /** It includes a row that is being appended. */
  rowCount = 0;
  /** The sum of the sizes of all rows, and of those that are live in any index. */
  size = 0;
  heldSize = 0;
  bytes = 0;
  isSealed = false;
  readonly #rows = new NumberList();
  /** By field: a row and a label. */
  readonly #sortTexts: (NumberList | undefined)[] = [];
  /** For each kind of a tag field, the number of terms, and the latest, which links the rest. */
  readonly #chains = new Map<number, { count: number; last: number }>();

  constructor(definition: IndexDefinition) {
    this.definition = definition;
    // Arrays whose kind of elements changes would make V8 compile `append` again for a new segment.
    this.numbers = definition.fields.map(() => undefined);
    this.vectors = definition.fields.map(() => undefined);
    this.numberBounds = definition.fields.map(() => [Infinity, -Infinity]);
    this.fieldBits = 32 - Math.clz32(Math.max(0, definition.fields.length - 1));
  }

  get isFull(): boolean {
    return (
      this.rowCount >= limits.searchSegmentRowsMax ||
      this.terms.bytes + this.keys.bytes >= TERM_BYTES_MAX ||
      this.numbers.some((list) => list !== undefined && list.items.byteLength >= TERM_BYTES_MAX)
    );
  }

  get(row: number, what: number): number {
    return this.#rows.items[row * ROW_NUMBERS + what]!;
  }

  keyTermOf(row: number): number {
    return this.get(row, KEY) | 0;
  }

  keyOf(row: number): string {
    return this.keys.textOf(this.keyTermOf(row));
  }

  isFailed(row: number): boolean {
    return this.get(row, FAILURE) !== NO_TERM;
  }

  failureOf(row: number): string {
    return this.terms.textOf(this.get(row, FAILURE));
  }

  /** Whether a row is known to have the values and the deadline of a new one. */
  isSame(row: number, { digest, deadlineMs }: NewRow): boolean {
    const hasValues = digest.every((part, at) => this.get(row, DIGEST + at) === part);
    return hasValues && this.get(row, DEADLINE) === deadlineMs;
  }

  /** Returns the latest row of a key, or -1. */
  rowOf(key: Uint8Array, length: number, hash: number): number {
    const term = this.keys.find(0, key, length, hash);
    return term === NO_TERM ? -1 : this.keys.linkOf(term);
  }

  /** Lists the tags of a field, or its terms of the kind `SPELLING` or `UNLISTED`. */
  *termsOf(kind: number): Generator<number, void, void> {
    const last = this.#chains.get(kind)?.last ?? NO_TERM;
    for (let term = last; term !== NO_TERM; term = this.terms.linkOf(term)) yield term;
  }

  /** Returns the first value of a numeric or sortable field. */
  sortKeyOf(row: number, field: number): number | string | null {
    const isNumeric = this.definition.fields[field]!.type === "NUMERIC";
    const list = (isNumeric ? this.numbers : this.#sortTexts)[field];
    if (list === undefined) return null;
    const { items } = list;
    let low = 0;
    let high = list.length >> 1;
    // Usually, each row has one value.
    if (row < high && items[2 * row] === row && (row === 0 || items[2 * row - 2] !== row)) {
      low = high = row;
    }
    while (low < high) {
      const middle = (low + high) >> 1;
      if (items[2 * middle]! < row) low = middle + 1;
      else high = middle;
    }
    if (2 * low === list.length || items[2 * low] !== row) return null;
    return isNumeric ? items[2 * low + 1]! : this.terms.textOf(items[2 * low + 1]!);
  }

  /** Appends a row, and returns it. If the steps are abandoned, the row is never used. */
  *append(
    { key, slot, deadlineMs, values, digest }: NewRow,
    words: WordReader,
    meter: Meter,
  ): Steps<number> {
    if (!this.keys.hasRoom(key.length)) yield* this.keys.makeRoom(key.length);
    if (!this.#rows.hasRoom(ROW_NUMBERS)) yield* this.#rows.makeRoom(ROW_NUMBERS);
    const row = this.rowCount++;
    const at = row * ROW_NUMBERS;
    const { items } = this.#rows;
    this.#rows.length += ROW_NUMBERS;
    items[at + KEY] = this.keys.intern(0, textBytes.set(key).bytes, key.length);
    items[at + SLOT] = slot;
    items[at + DEADLINE] = deadlineMs;
    items[at + DIGEST] = digest[0];
    items[at + DIGEST + 1] = digest[1];
    items[at + SIZE] = ROW_BYTES + key.length + values.size;
    this.size += items[at + SIZE]!;
    const { failure } = values;
    const { terms } = this;
    if (failure !== null) yield* terms.makeRoom(failure.length);
    items[at + FAILURE] = failure === null ? NO_TERM : this.#intern(LABEL, failure);
    for (let number = 0; number < values.fields.length; number++) {
      const field = this.definition.fields[number]!;
      const { isMissing, stored, texts, numbers, vectors } = values.fields[number]!;
      if (field.type === "TAG" && field.isIndexed && stored !== undefined)
        yield* this.#addTags(row, number, field, texts, stored, meter);
      if (isMissing ? field.indexesMissing : field.type === "VECTOR" && field.isIndexed) {
        const text = String(number);
        if (!terms.hasRoom(text.length)) yield* terms.makeRoom(text.length);
        this.#occur(this.#intern(isMissing ? MISSING : HAS_VECTOR, text), row, 0);
      }
      if (isMissing) continue;
      if (field.isSortable && texts.length > 0)
        yield* this.#addSortText(row, number, texts[0]!, meter);
      const width = field.type === "GEO" ? 2 : 1;
      for (let next = 0; next < numbers.length; next += width) {
        const list = (this.numbers[number] ??= new NumberList());
        if (!list.hasRoom(1 + width)) yield* list.makeRoom(1 + width);
        if (width === 1) this.#widenBounds(number, list.length / 2, numbers[next]!);
        list.push(row);
        list.push(numbers[next]!);
        if (width === 2) list.push(numbers[next + 1]!);
        items[at + RECORDS]!++;
        if (meter.spend(4)) yield;
      }
      if (!field.isIndexed) continue;
      if (field.type === "TEXT") yield* this.#addWords(row, number, field, texts, words, meter);
      for (let next = 0; field.type === "VECTOR" && next < vectors.length; next++) {
        (this.vectors[number] ??= new VectorColumn(field)).append(row, vectors[next]!);
        if (meter.spend(20 + field.dimensions)) yield;
      }
    }
    this.#measure();
    return row;
  }

  /** Frees the room for further rows. */
  *trim(): Steps<void> {
    yield* this.terms.trim();
    yield* this.keys.trim();
    for (const column of this.vectors) column?.seal();
    this.#measure();
  }

  #measure(): void {
    let bytes = this.terms.bytes + this.keys.bytes + this.#rows.items.byteLength;
    for (const list of this.numbers) bytes += list?.items.byteLength ?? 0;
    for (const list of this.#sortTexts) bytes += list?.items.byteLength ?? 0;
    for (const column of this.vectors) bytes += column?.bytes ?? 0;
    this.bytes = bytes + directoryBytesOf(this);
  }

  *#addSortText(row: number, at: number, value: Uint8Array, meter: Meter): Steps<void> {
    const text = sortText(this.definition, this.definition.fields[at]!, value);
    if (meter.spend(text.length)) yield;
    const list = (this.#sortTexts[at] ??= new NumberList());
    if (!list.hasRoom(2)) yield* list.makeRoom(2);
    if (!this.terms.hasRoom(text.length)) yield* this.terms.makeRoom(text.length);
    list.push(row);
    list.push(this.#intern(LABEL, text));
    if (meter.spend(value.length)) yield;
  }

  #widenBounds(field: number, position: number, value: number): void {
    const bounds = this.numberBounds[field]!;
    const at = 2 * Math.floor(position / BLOCK_VALUES);
    if (at === bounds.length) bounds.push(value, value);
    bounds[at] = Math.min(bounds[at]!, value);
    bounds[at + 1] = Math.max(bounds[at + 1]!, value);
  }

  *#addWords(
    row: number,
    at: number,
    field: TextField,
    texts: readonly Uint8Array[],
    words: WordReader,
    meter: Meter,
  ): Steps<void> {
    const { terms } = this;
    const { items } = this.#rows;
    const rowAt = row * ROW_NUMBERS;
    let position = 0;
    for (const text of texts) {
      if (text.length === 0 && field.indexesEmpty) {
        yield* terms.makeRoom(0);
        this.#occur(this.#intern(WORD, ""), row, (position << this.fieldBits) | at);
      }
      words.start(text, syntaxOf(this.definition));
      for (let start = 0; words.next(); start = words.at) {
        if (meter.spend(20 + words.at - start)) yield;
        if (words.needsFolding) {
          words.fold(this.definition);
          if (meter.spend(30 + 4 * words.length)) yield;
        }
        const { word, length } = words;
        if (length === 0) continue;
        const room = length + STEM_GROWTH_MAX;
        if (!terms.hasRoom(room)) yield* terms.makeRoom(room);
        const { count } = terms;
        const term = terms.intern(WORD, word, length);
        const isNew = terms.count > count;
        if (isNew) this.#classify(term);
        if (terms.linkOf(term) !== IGNORED) {
          const repeats = this.#occur(term, row, (position++ << this.fieldBits) | at);
          if (repeats > items[rowAt + REPEATS]!) items[rowAt + REPEATS] = repeats;
          items[rowAt + WORDS]!++;
        }
        if (isNew && meter.spend(100 + length)) yield;
      }
      position += VALUE_GAP - 1;
      if (meter.spend(10)) yield;
    }
  }

  /** Marks a new word as a stop word, or adds it to its stem. */
  #classify(term: number): void {
    const { terms } = this;
    const word = terms.textOf(term);
    if (isStopWord(this.definition, word)) return terms.setLink(term, IGNORED);
    const stem = stemOf(this.definition, word);
    if (stem === word) return;
    const stemTerm = this.#intern(STEM, stem);
    terms.setLink(term, terms.linkOf(stemTerm));
    terms.setLink(stemTerm, term);
  }

  *#addTags(
    row: number,
    at: number,
    { separator, isCaseSensitive, indexesEmpty }: TagField,
    texts: readonly Uint8Array[],
    stored: Uint8Array | null,
    meter: Meter,
  ): Steps<void> {
    const trims = separator !== "";
    const { terms } = this;
    let count = 0;
    let tag = "";
    for (const text of texts) {
      for (let next = 0; next <= text.length;) {
        const found = separator === "" ? -1 : text.indexOf(separator.charCodeAt(0), next);
        let start = next;
        let end = found < 0 ? text.length : found;
        if (meter.spend(100 + end - start)) yield;
        next = end + 1;
        if (trims) while (start < end && isSpace(text[start]!)) start++;
        if (trims) while (start < end && isSpace(text[end - 1]!)) end--;
        if (start === end && !indexesEmpty) continue;
        tag = textOfRange(text, start, end);
        if (!isCaseSensitive) tag = foldCase(tag);
        if (meter.spend(tag.length)) yield;
        if (!terms.hasRoom(tag.length)) yield* terms.makeRoom(tag.length);
        this.#occur(this.#internChained(at, tag), row, 0);
        count++;
      }
    }
    const spelling =
      stored === null || stored.length > SPELLING_BYTES_MAX
        ? null
        : textOfRange(stored, 0, stored.length);
    if (count === 1 && spelling === (this.definition.on === "JSON" ? `"${tag}"` : tag)) return;
    const isListed =
      spelling !== null &&
      ((this.#chains.get(SPELLING + at)?.count ?? 0) < SPELLINGS_MAX ||
        this.terms.find(SPELLING + at, stored!, spelling.length) !== NO_TERM);
    const text = isListed ? spelling : "";
    if (!terms.hasRoom(text.length)) yield* terms.makeRoom(text.length);
    terms.addOccurrence(this.#internChained((isListed ? SPELLING : UNLISTED) + at, text), row, 0);
  }

  #internChained(kind: number, text: string): number {
    const known = this.terms.count;
    const term = this.#intern(kind, text);
    if (this.terms.count === known) return term;
    const { count, last } = this.#chains.get(kind) ?? { count: 0, last: NO_TERM };
    this.terms.setLink(term, last);
    this.#chains.set(kind, { count: count + 1, last: term });
    return term;
  }

  /** There must be room for the term. */
  #intern(kind: number, text: string): number {
    return this.terms.intern(kind, textBytes.set(text).bytes, text.length);
  }

  #occur(term: number, row: number, place: number): number {
    const repeats = this.terms.addOccurrence(term, row, place);
    if (repeats === 1) this.#rows.items[row * ROW_NUMBERS + RECORDS]!++;
    return repeats;
  }
}

function isSpace(byte: number): boolean {
  return byte === 0x20 || (byte >= 0x09 && byte <= 0x0d);
}
