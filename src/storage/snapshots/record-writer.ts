// Writes records as items of a snapshot chunk, in pieces if they do not fit. The caller chooses the
// records and their order.
import { copyBytes, setUint53, viewOf } from "../../base/bytes.ts";
import { RecordType, type Ref } from "../keyspace.ts";
import type { Arena } from "../records/arena.ts";
import { PlainReader } from "../collections/plain-reader.ts";
import { isPaged, isTreeInsertionOrdered, plainValueBytes } from "../collections/tree-roots.ts";
import {
  CHUNK_HEADER_BYTES,
  EXPIRY_BYTES,
  ChunkItem,
  ITEM_INSERTION_ORDERED,
  ITEM_HAS_EXPIRY,
  ITEM_LENGTH_SHIFT,
  PIECE_LENGTH_BYTES,
  RECORD_HEADER_BYTES,
} from "./format.ts";
import { PagedWriter } from "./paged-writer.ts";
import { FIELD_BYTES, TWO_32 } from "../records/record.ts";
import type { KeyspaceStore } from "../store.ts";
import {
  ENTRY_IS_INSERTION_ORDERED,
  ENTRY_IS_TREE,
  entryFlagsOf,
  locationOf,
} from "../disk/value-log-usage.ts";

/** The results of writing a record: all of it, only its start, or nothing for lack of space. */
export const WROTE = 1;
export const STARTED = 2;
export const NO_SPACE = 0;

const NO_BYTES = new Uint8Array(0);
const NO_VIEW = viewOf(NO_BYTES);

/** Writes records into one chunk after another. */
export class RecordWriter {
  target: Uint8Array = NO_BYTES;
  view: DataView = NO_VIEW;
  /** The offset of the next item. */
  at = 0;
  /**
   * Whether the caller calls {@link readAhead} between pieces, and the records are pinned. A piece
   * may then end before the chunk is full.
   */
  readsAhead = false;
  /** Whether collections with pages are written page by page. It requires `readsAhead`. */
  writesPages = false;
  /** From this size on, a collection with pages is written as in a local snapshot. */
  referredBytesMin: number = Infinity;
  readonly #store: KeyspaceStore;
  readonly #arena: Arena;
  readonly #reader: PlainReader;
  readonly #isLocal: boolean;
  /** The source of the started record's bytes if it is written page by page. */
  #paged: PagedWriter | null = null;
  /** Whether the next piece is the first of a collection whose pages have not been read ahead. */
  #isUnread = false;

  /** @param isLocal Whether values that are in the value log are written as their locations. */
  constructor(store: KeyspaceStore, isLocal = false) {
    this.#store = store;
    this.#arena = store.arena;
    this.#isLocal = isLocal;
    this.#reader = new PlainReader(store);
  }

  /** Starts a new chunk, leaving space for its header. */
  begin(target: Uint8Array): void {
    this.target = target;
    this.view = viewOf(target);
    this.at = CHUNK_HEADER_BYTES;
  }

  get freeBytes(): number {
    return this.target.length - this.at;
  }

  /** Returns the size of a record's item if it is written in one piece. */
  bytesOf(ref: Ref): number {
    const arena = this.#arena;
    const expiryBytes = arena.expireAt(ref) === 0 ? 0 : EXPIRY_BYTES;
    const pieceBytes = isStoredAsTree(arena, ref) ? PIECE_LENGTH_BYTES : 0;
    const bodyBytes = arena.keyLength(ref) + plainValueBytes(arena, ref);
    return RECORD_HEADER_BYTES + expiryBytes + pieceBytes + bodyBytes;
  }

  /** Returns the size of the item that {@link writeKeyOnly} writes. */
  keyOnlyBytesOf(ref: Ref): number {
    const expiryBytes = this.#arena.expireAt(ref) === 0 ? 0 : EXPIRY_BYTES;
    return RECORD_HEADER_BYTES + expiryBytes + this.#arena.keyLength(ref);
  }

  /** Writes a record with an empty string as its value. The caller must ensure that it fits. */
  writeKeyOnly(ref: Ref, number: number): void {
    const arena = this.#arena;
    const { target, view, at } = this;
    const [expireAt, keyLength] = [arena.expireAt(ref), arena.keyLength(ref)];
    view.setUint8(at, ChunkItem.record);
    view.setUint8(at + 1, RecordType.string);
    view.setUint8(at + 2, number);
    view.setUint8(at + 3, expireAt === 0 ? 0 : ITEM_HAS_EXPIRY);
    view.setUint32(at + 4, keyLength, true);
    view.setUint32(at + 8, 0, true);
    setUint53(view, at + 12, arena.versionIndex(ref));
    view.setUint16(at + 18, arena.versionPosition(ref), true);
    if (expireAt !== 0) setUint53(view, at + RECORD_HEADER_BYTES, expireAt);
    this.at = at + RECORD_HEADER_BYTES + (expireAt === 0 ? 0 : EXPIRY_BYTES);
    const [bytes, source] = [arena.bytes[ref >>> 16]!, arena.views[ref >>> 16]!];
    copyBytes(bytes, source, arena.keyOffset(ref), target, view, this.at, keyLength);
    this.at += keyLength;
  }

  /**
   * Writes a record. For a tree or a record larger than a chunk, it writes only the start, and the
   * caller continues with {@link writePiece}.
   *
   * @param number The database number that `SELECT` uses.
   */
  write(ref: Ref, number: number): number {
    const arena = this.#arena;
    if (this.#isLocal && arena.hasLocationField(ref) && locationOf(arena, ref).file !== 0) {
      const bytes = this.keyOnlyBytesOf(ref) + FIELD_BYTES;
      const fits = bytes <= this.target.length - CHUNK_HEADER_BYTES;
      if (fits) return bytes > this.freeBytes ? NO_SPACE : this.#writeLogged(ref, number);
    }
    const { target, view, at } = this;
    const expireAt = arena.expireAt(ref);
    const keyLength = arena.keyLength(ref);
    const valueLength = plainValueBytes(arena, ref);
    const headerBytes = RECORD_HEADER_BYTES + (expireAt === 0 ? 0 : EXPIRY_BYTES);
    const need = headerBytes + keyLength + valueLength;
    // Trees are copied leaf by leaf, so they use the path for records that do not fit.
    const isTree = isStoredAsTree(arena, ref);
    const isInPieces = isTree || need > target.length - CHUNK_HEADER_BYTES;
    if (this.freeBytes < (isInPieces ? headerBytes + PIECE_LENGTH_BYTES + 1 : need))
      return NO_SPACE;
    const isReferred = valueLength >= this.referredBytesMin;
    const isByPage = (this.writesPages || isReferred) && isPaged(arena, ref);
    const treeItem = isByPage ? ChunkItem.paged : ChunkItem.tree;
    view.setUint8(at, isTree ? treeItem : isInPieces ? ChunkItem.start : ChunkItem.record);
    view.setUint8(at + 1, arena.kindOf(ref));
    view.setUint8(at + 2, number);
    const isInsertionOrdered = isTree && isStoredInInsertionOrder(arena, ref);
    const flags =
      (expireAt === 0 ? 0 : ITEM_HAS_EXPIRY) | (isInsertionOrdered ? ITEM_INSERTION_ORDERED : 0);
    view.setUint8(at + 3, flags | (Math.floor(valueLength / TWO_32) << ITEM_LENGTH_SHIFT));
    view.setUint32(at + 4, keyLength, true);
    view.setUint32(at + 8, valueLength, true);
    setUint53(view, at + 12, arena.versionIndex(ref));
    view.setUint16(at + 18, arena.versionPosition(ref), true);
    if (expireAt !== 0) setUint53(view, at + RECORD_HEADER_BYTES, expireAt);
    this.at = at + headerBytes;
    if (isInPieces) {
      this.#isUnread = this.readsAhead && !this.#isLocal && isPaged(arena, ref);
      if (isByPage) this.#paged = new PagedWriter(this.#store, ref, this.#isLocal || isReferred);
      else this.#reader.open(ref);
      return STARTED;
    }
    if (arena.isCold(ref)) {
      this.#reader.open(ref);
      this.#reader.read(target, this.at, this.#reader.rest);
      this.at += keyLength + valueLength;
      return WROTE;
    }
    copyBytes(
      arena.bytes[ref >>> 16]!,
      arena.views[ref >>> 16]!,
      arena.keyOffset(ref),
      target,
      view,
      this.at,
      keyLength + valueLength,
    );
    this.at += keyLength + valueLength;
    return WROTE;
  }

  /** Writes the key and the location field of a record. */
  #writeLogged(ref: Ref, number: number): number {
    const arena = this.#arena;
    const start = this.at;
    this.writeKeyOnly(ref, number);
    this.view.setUint8(start, ChunkItem.logged);
    this.view.setUint8(start + 1, arena.typeOf(ref));
    const keyAt = arena.keyOffset(ref);
    const field = arena.bytes[ref >>> 16]!.subarray(keyAt - FIELD_BYTES, keyAt);
    this.target.set(field, this.at);
    this.at += FIELD_BYTES;
    return WROTE;
  }

  /** Writes as much of a started record as fits. Returns false if some of it is left. */
  writePiece(ref: Ref): boolean {
    const [paged, reader] = [this.#paged, this.#reader];
    const from = this.at + PIECE_LENGTH_BYTES;
    let length = this.#isUnread ? 0 : this.target.length - from;
    this.#isUnread = false;
    if (paged !== null) length = paged.read(this.target, from, length);
    else {
      length = Math.min(length, reader.rest);
      reader.moved(ref);
      reader.read(this.target, from, length);
    }
    this.view.setUint32(this.at, length, true);
    this.at = from + length;
    if (paged?.isDone === true) this.#paged = null;
    return paged?.isDone ?? reader.rest === 0;
  }

  /** Loads the pages for the next piece of a started record. Returns null if they are in memory. */
  readAhead(ref: Ref): Promise<void> | null {
    if (this.#paged !== null) return this.#paged.readAhead();
    this.#reader.moved(ref);
    return this.#reader.readAhead();
  }
}

/** Returns whether a value is a tree, or would be one if it were in memory. */
function isStoredAsTree(arena: Arena, ref: Ref): boolean {
  return arena.isCold(ref) ? (entryFlagsOf(arena, ref) & ENTRY_IS_TREE) !== 0 : arena.isTree(ref);
}

function isStoredInInsertionOrder(arena: Arena, ref: Ref): boolean {
  return arena.isCold(ref)
    ? (entryFlagsOf(arena, ref) & ENTRY_IS_INSERTION_ORDERED) !== 0
    : isTreeInsertionOrdered(arena, ref);
}
