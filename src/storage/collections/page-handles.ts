// The handles that stand for pages in the trees of large collections. A page is a leaf that belongs
// in the value log. See docs/internals/paged-collections.md.
import { copyBytes } from "../../base/bytes.ts";
import type { EntryLocation } from "../disk/value-log.ts";
import type { Arena } from "../records/arena.ts";
import type { EntryCursor } from "./entry-cursor.ts";

/** The size class in the header of a handle, which distinguishes it from a leaf. */
export const HANDLE_CLASS = 254;
export const HANDLE_BYTES = 64;
/** The number of bytes from the start of its page that a handle has a copy of. */
export const PAGE_START_BYTES = 24;

/** The word offsets after the header, which has the same layout and values as that of the leaf. */
const WORD_FILE = 4;
const WORD_OFFSET = 5;
const WORD_LENGTH = 6;
const WORD_CHECKSUM = 7;
const WORD_LEAF = 8;
const WORD_FLAGS = 9;
const START_AT = 40;

/** The flags of a handle. */
export const PageFlag = {
  /** A command has used the page since the last scan for data to offload. */
  used: 1,
  /** The page is being written. */
  writing: 2,
  /** No tree needs the handle anymore, but a read or write is still in flight. */
  released: 4,
} as const;
/** The bits above the flags count the reads and writes in flight. */
const ONE_USER = 0x100;

/** Where a page is stored, and the checksum that identifies its contents on every replica. */
export interface StoredPage extends EntryLocation {
  readonly checksum: number;
}

/**
 * Accesses the fields of handles. The contents of a page never change: a write copies them into an
 * ordinary leaf, which replaces the handle.
 */
export class PageHandles {
  /** The number of handles that exist. */
  count = 0;
  readonly #arena: Arena;

  constructor(arena: Arena) {
    this.#arena = arena;
  }

  /** Fills in a new handle, whose page is neither in memory nor on disk yet. */
  initialize(handle: number, bytes: Uint8Array, view: DataView, from: number, used: number): void {
    const [memory, base] = [handle >>> 16, (handle & 0xffff) << 2];
    const { words, bytes: own, views } = this.#arena;
    words[memory]!.fill(0, base + WORD_FILE, base + HANDLE_BYTES / 4);
    const length = Math.min(used, PAGE_START_BYTES);
    copyBytes(bytes, view, from, own[memory]!, views[memory]!, (base << 2) + START_AT, length);
    this.count++;
  }

  /** Returns the first bytes of a page, padded with zeros. */
  startOf(handle: number): Buffer {
    const at = ((handle & 0xffff) << 4) + START_AT;
    return this.#arena.bytes[handle >>> 16]!.subarray(at, at + PAGE_START_BYTES);
  }

  /**
   * Reads the first entry of a page without loading it. Only the bytes before `entries.to` are
   * available, which include at least the first 14 bytes of the key.
   */
  readStart(handle: number, entries: EntryCursor): void {
    const { bytes, views } = this.#arena;
    const at = ((handle & 0xffff) << 4) + START_AT;
    entries.setRun(bytes[handle >>> 16]!, views[handle >>> 16]!, at, at + PAGE_START_BYTES);
    entries.read(at);
  }

  /** Returns the leaf that has the contents of a page, or 0 if the page is only on disk. */
  leafOf(handle: number): number {
    return this.#get(handle, WORD_LEAF);
  }

  setLeaf(handle: number, leaf: number): void {
    this.#set(handle, WORD_LEAF, leaf);
  }

  /** Returns the file that has a page, or 0 if it has not been written. */
  fileOf(handle: number): number {
    return this.#get(handle, WORD_FILE);
  }

  storedOf(handle: number): StoredPage {
    return {
      file: this.#get(handle, WORD_FILE),
      offset: this.#get(handle, WORD_OFFSET),
      length: this.#get(handle, WORD_LENGTH),
      checksum: this.#get(handle, WORD_CHECKSUM),
    };
  }

  /** Sets the location of a page, and counts it as referenced instead of the previous one. */
  setStored(handle: number, { file, offset, length }: EntryLocation, checksum: number): void {
    this.clearStored(handle);
    this.#set(handle, WORD_FILE, file);
    this.#set(handle, WORD_OFFSET, offset);
    this.#set(handle, WORD_LENGTH, length);
    this.#set(handle, WORD_CHECKSUM, checksum);
    this.#arena.logUsage.change(file, length);
  }

  clearStored(handle: number): void {
    this.#arena.logUsage.change(this.fileOf(handle), -this.#get(handle, WORD_LENGTH));
    this.#set(handle, WORD_FILE, 0);
  }

  has(handle: number, flag: number): boolean {
    return (this.#get(handle, WORD_FLAGS) & flag) !== 0;
  }

  setFlag(handle: number, flag: number, isSet: boolean): void {
    const flags = this.#get(handle, WORD_FLAGS);
    this.#set(handle, WORD_FLAGS, isSet ? flags | flag : flags & ~flag);
  }

  /** Returns whether a read or write of a page is in flight. */
  isBusy(handle: number): boolean {
    return this.#get(handle, WORD_FLAGS) >= ONE_USER;
  }

  /** Counts a read or write as started (1) or ended (-1). */
  countUser(handle: number, change: 1 | -1): void {
    this.#set(handle, WORD_FLAGS, this.#get(handle, WORD_FLAGS) + change * ONE_USER);
  }

  #get(handle: number, word: number): number {
    return this.#arena.words[handle >>> 16]![((handle & 0xffff) << 2) + word]! >>> 0;
  }

  #set(handle: number, word: number, value: number): void {
    this.#arena.words[handle >>> 16]![((handle & 0xffff) << 2) + word] = value;
  }
}
