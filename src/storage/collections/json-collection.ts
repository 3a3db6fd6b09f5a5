// The storage of a JSON document: an ordered map whose keys and values are passed as Latin-1
// strings, one character per byte. commands/json interprets them. See
// docs/internals/json-format.md.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { RecordType } from "../keyspace.ts";
import type { RecordStore } from "../record-store.ts";
import { type CollectionKind, PACKED_BYTES_MAX } from "./collection.ts";
import { encodedSize } from "./entry-cursor.ts";
import { SearchKey } from "./search-key.ts";
import { TypedCollection } from "./typed-collection.ts";

export const JSON_KIND: CollectionKind = {
  type: RecordType.json,
  format: { hasKeys: true, hasValues: true },
  isInsertionOrdered: false,
  allowsEmpty: true,
};

/** Up to this length, a loop is faster than a call into Node.js's native code. */
const SHORT_TEXT = 12;
const KEY_BYTES = 256;

/**
 * An ordered map of byte strings, with a cursor.
 *
 * @example
 * const map = keyspace.documents.get(0);
 * map.open(database, args.bytes, args.view, args.offset(1), args.length(1), ref);
 * for (map.seek(prefix); !map.isAtEnd && map.hasPrefix(prefix); map.next()) visit(map.value);
 */
export class JsonCollection extends TypedCollection {
  readonly #target = new SearchKey(0);
  readonly #key = Buffer.alloc(KEY_BYTES);
  readonly #keyView = viewOf(this.#key);

  constructor(store: RecordStore) {
    super(store, JSON_KIND);
  }

  /** The total size of the entries, which is the same for both layouts. */
  get entryBytes(): number {
    const { collection, entries } = this;
    return collection.isTree ? collection.tree.bytes : entries.to - entries.from;
  }

  /** The value of the current entry. */
  get value(): string {
    return this.#text(this.entries.valueAt, this.entries.valueLength);
  }

  get valueLength(): number {
    return this.entries.valueLength;
  }

  /** Copies the value of the current entry, and returns the offset after it. */
  copyValue(target: Uint8Array, offset: number): number {
    const { bytes, valueAt, valueLength } = this.entries;
    for (let at = 0; at < valueLength; at++) target[offset + at] = bytes[valueAt + at]!;
    return offset + valueLength;
  }

  /** Returns the key of the current entry, starting at byte `from`. */
  keyFrom(from: number): string {
    return this.#text(this.entries.keyAt + from, this.entries.keyLength - from);
  }

  /** Returns whether the key of the current entry starts with `prefix`. */
  hasPrefix(prefix: string): boolean {
    const { bytes, keyAt, keyLength } = this.entries;
    if (keyLength < prefix.length) return false;
    for (let at = 0; at < prefix.length; at++) {
      if (bytes[keyAt + at] !== prefix.charCodeAt(at)) return false;
    }
    return true;
  }

  /**
   * Moves to the first entry not less than `key`, or to the end. Returns whether it has that key.
   */
  seek(key: string): boolean {
    const { collection } = this;
    this.#setTarget(key);
    if (collection.count === 0) return false;
    if (collection.seek(this.#target)) return true;
    // If the cursor is at the end of a leaf, move it to the first entry of the next leaf.
    if (collection.isTree) collection.tree.skipLeafEnd();
    return false;
  }

  /** Inserts or overwrites the value of a key. */
  put(key: string, value: string): void {
    if (this.seek(key)) this.collection.resizeValue(0, value.length);
    else this.collection.insertEntry(this.#target, 0, value.length);
    write(this.entries.bytes as Buffer, this.entries.valueAt, value);
  }

  /** Appends keys that are in order and greater than all others, a leaf at a time. */
  appendAll(all: readonly (readonly [key: string, value: string])[]): void {
    const { collection } = this;
    let size = this.entryBytes;
    for (const [key, value] of all) size += this.entries.entryBytes(key.length, value.length);
    if (all.length < 3 || size <= PACKED_BYTES_MAX) {
      for (const [key, value] of all) this.#append(key, value);
      return;
    }
    // An entry of this size turns the collection into a tree while there is little to move.
    if (!collection.isTree) this.#append(all[0]![0], "", PACKED_BYTES_MAX);
    this.put(...all[0]!);
    let text = "";
    for (const [key, value] of all.slice(1, -1))
      text += varintOf(2 * key.length) + varintOf(value.length) + key + value;
    const [{ tree }, bytes] = [collection, Buffer.from(text, "latin1")];
    for (let at = 0; (at = tree.appendMany(bytes, at)) < bytes.length; at += size)
      tree.append(bytes, at, (size = encodedSize(JSON_KIND.format, bytes, at, bytes.length)));
    // This also stores the tree in the record.
    this.#append(...all.at(-1)!);
  }

  #append(key: string, value: string, length = value.length): void {
    this.#setTarget(key);
    this.collection.seekEnd();
    this.collection.insertEntry(this.#target, 0, length);
    write(this.entries.bytes as Buffer, this.entries.valueAt, value);
  }

  /** Removes all entries in O(1). The key and its expiration time remain. */
  clear(): void {
    if (this.collection.count > 0) this.collection.clear();
  }

  #setTarget(key: string): void {
    const fits = key.length <= KEY_BYTES;
    const bytes = fits ? this.#key : Buffer.alloc(key.length);
    write(bytes, 0, key);
    this.#target.set(0, 0, bytes, fits ? this.#keyView : viewOf(bytes), 0, key.length);
  }

  #text(from: number, length: number): string {
    // The arena's memory consists of `Buffer` objects.
    const bytes = this.entries.bytes as Buffer & { latin1Slice(from: number, to: number): string };
    // `toString` would first check its arguments, which takes as long as copying a piece.
    if (length > SHORT_TEXT) return bytes.latin1Slice(from, from + length);
    let text = "";
    for (let at = from; at < from + length; at++) text += String.fromCharCode(bytes[at]!);
    return text;
  }
}

function varintOf(value: number): string {
  if (value < 0x80) return String.fromCharCode(value);
  return String.fromCharCode((value & 0x7f) | 0x80) + varintOf(value >>> 7);
}

function write(bytes: Buffer, offset: number, text: string): void {
  if (text.length > SHORT_TEXT) bytes.write(text, offset, "latin1");
  else for (let at = 0; at < text.length; at++) bytes[offset + at] = text.charCodeAt(at);
}
