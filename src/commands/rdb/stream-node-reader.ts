// Reads the entries of one stream node in a DUMP payload. A node is a listpack that starts with the
// field names that its entries may share (Redis's master entry).
import { copyBytes } from "../../base/bytes.ts";
import { Args } from "../../resp/args.ts";
import { OperationBuffer } from "../internal/operation.ts";
import { LATEST_SEMANTICS } from "../../base/features.ts";
import { Int64 } from "../streams/int64.ts";
import { StreamId } from "../streams/stream-id.ts";
import { ByteRange } from "./byte-range.ts";
import { ListpackReader } from "./listpack-reader.ts";
import { ENTRY_IS_DELETED, ENTRY_SHARES_FIELDS } from "./rdb-format.ts";

/** The elements before the shared fields: the counts of entries, deleted entries and fields. */
const HEAD_ELEMENTS = 3;
/** The elements that start each entry: flags, milliseconds and sequence number. */
const ENTRY_HEAD_ELEMENTS = 3;
/** The fields and values of the entry that any reader has read last. */
const copies = new OperationBuffer();

/** Iterates over the entries of a node. It never reads outside the node. */
export class StreamNodeReader {
  /** The ID of the current entry, and its fields and values until any reader moves on. */
  readonly id: StreamId = new StreamId();
  readonly fieldValues: Args = new Args(16);
  /** The total size of the current entry's fields and values. */
  fieldValueBytes = 0;
  isCorrupt = false;
  readonly #elements: ListpackReader;
  /** A second cursor in the same listpack, for the shared fields. */
  readonly #fields: ListpackReader;
  readonly #element = new ByteRange();
  readonly #node = new ByteRange();
  readonly #nodeId = new StreamId();
  readonly #number = new Int64();
  readonly #delta = new Int64();
  readonly #needsStrings: boolean;
  #fieldCount = 0;
  /** The number of entries that remain, and the number of deleted ones among them. */
  #left = 0;
  #deletedLeft = 0;

  /** @param needsStrings Whether to fill `fieldValues`. */
  constructor(semantics: number = LATEST_SEMANTICS, needsStrings = true) {
    this.#needsStrings = needsStrings;
    this.#elements = new ListpackReader(semantics);
    this.#fields = new ListpackReader(semantics);
  }

  /** Starts reading a node. The IDs of its entries are relative to `id`. */
  open({ bytes, length, offset, view }: ByteRange, id: StreamId): void {
    this.#node.set(bytes, view, offset, length);
    this.#nodeId.copy(id);
    this.#elements.open(bytes, view, offset, length);
    this.isCorrupt = false;
    const count = this.#count();
    this.#deletedLeft = this.#count();
    this.#left = count + this.#deletedLeft;
    this.#fieldCount = this.#count();
    for (let left = this.#fieldCount; left > 0 && this.#next(); left--);
    // A node must have at least one live entry, and a zero ends the shared fields.
    if (count === 0 || this.#count() !== 0) this.isCorrupt = true;
  }

  /** Reads the next live entry. Returns false after the last one, or if the node is corrupt. */
  next(): boolean {
    while (!this.isCorrupt && this.#left > 0) {
      this.#left--;
      const flags = this.#count();
      this.#readId();
      this.#readFieldValues((flags & ENTRY_SHARES_FIELDS) !== 0);
      if (flags > (ENTRY_IS_DELETED | ENTRY_SHARES_FIELDS)) this.isCorrupt = true;
      if ((flags & ENTRY_IS_DELETED) === 0) return !this.isCorrupt;
      this.#deletedLeft--;
    }
    copies.recycle();
    this.isCorrupt ||= this.#deletedLeft !== 0 || this.#elements.next(this.#element);
    this.isCorrupt ||= this.#elements.isCorrupt;
    return false;
  }

  #readId(): void {
    const { id } = this;
    const node = this.#nodeId;
    const ms = this.#numberFrom(node.msHigh, node.msLow);
    id.set(ms.high, ms.low, 0, 0);
    const sequence = this.#numberFrom(node.seqHigh, node.seqLow);
    id.set(id.msHigh, id.msLow, sequence.high, sequence.low);
  }

  /** Reads the next element as a delta, and returns it added to the given base. */
  #numberFrom(high: number, low: number): Int64 {
    const delta = this.#delta;
    this.#readInteger(delta);
    this.#number.set(high, low);
    this.#number.addWide(delta);
    return this.#number;
  }

  /** Copies the fields and values into one contiguous buffer. */
  #readFieldValues(sharesFields: boolean): void {
    const { fieldValues } = this;
    copies.clear();
    fieldValues.count = this.fieldValueBytes = 0;
    const count = sharesFields ? this.#fieldCount : this.#count();
    const fields = sharesFields ? this.#fields : this.#elements;
    if (sharesFields) this.#openFields();
    for (let left = count; left > 0 && !this.isCorrupt; left--) {
      this.#addString(fields);
      this.#addString(this.#elements);
    }
    fieldValues.setMemory(copies.bytes, copies.view);
    const elements = ENTRY_HEAD_ELEMENTS + (sharesFields ? count : 1 + 2 * count);
    if (count === 0 || this.#count() !== elements) this.isCorrupt = true;
  }

  #openFields(): void {
    const { bytes, length, offset, view } = this.#node;
    this.#fields.open(bytes, view, offset, length);
    for (let left = HEAD_ELEMENTS; left > 0; left--)
      if (this.#fields.nextSmallInteger() < 0) this.#fields.next(this.#element);
  }

  #addString(from: ListpackReader): void {
    const element = this.#element;
    if (from.next(element)) this.fieldValueBytes += element.length;
    else this.isCorrupt = true;
    if (this.isCorrupt || !this.#needsStrings) return;
    const { fieldValues } = this;
    const { bytes, length, offset, view } = element;
    const at = copies.reserve(length);
    copyBytes(bytes, view, offset, copies.bytes, copies.view, at, length);
    copies.length = at + length;
    fieldValues.reserve(fieldValues.count + 1);
    fieldValues.offsets[fieldValues.count] = at;
    fieldValues.lengths[fieldValues.count] = length;
    fieldValues.count++;
  }

  #next(): boolean {
    this.isCorrupt ||= !this.#elements.next(this.#element);
    return !this.isCorrupt;
  }

  #readInteger(value: Int64): void {
    const small = this.#elements.nextSmallInteger();
    if (small >= 0) return value.set(0, small);
    if (!this.#next()) return;
    const { bytes, length, offset } = this.#element;
    if (!value.parseBytes(bytes, offset, length)) this.isCorrupt = true;
  }

  /** Reads a count of items that take at least one byte each. Returns 0 if it is corrupt. */
  #count(): number {
    const number = this.#number;
    this.#readInteger(number);
    if (number.high !== 0 || number.low > this.#node.length) this.isCorrupt = true;
    return this.isCorrupt ? 0 : number.low;
  }
}
