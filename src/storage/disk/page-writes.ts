// Writes pages to the value log. A page never changes, so a write only has to keep its handle from
// being freed.
import type { Buffer } from "node:buffer";
import { bufferPool } from "../../base/buffer-pool.ts";
import { limits } from "../../base/limits/limits.ts";
import { PageFlag } from "../collections/page-handles.ts";
import type { KeyspaceStore } from "../store.ts";
import { writeInPieces } from "./long-entry.ts";
import { PAGE_HEAD_BYTES, PAGE_MARK, writePageEntry } from "./page-entry.ts";
import { BATCH_BYTES, type LogBatch, writeBatches } from "./value-batch.ts";
import type { EntryLocation } from "./value-log.ts";

/** Collects the pages for one step of writing: a batch of short ones, and at most one long one. */
export class PageWrites {
  /** The size of the pages that have been added. */
  bytes = 0;
  readonly #store: KeyspaceStore;
  readonly #drops: boolean;
  readonly #short: number[] = [];
  #long = 0;

  /** @param drops Whether the pages leave memory once they are written, unless they are used. */
  constructor(store: KeyspaceStore, drops: boolean) {
    this.#store = store;
    this.#drops = drops;
  }

  /** Whether no more pages may be added. */
  get isFull(): boolean {
    return this.bytes >= BATCH_BYTES || this.#long !== 0;
  }

  /** Returns whether a leaf or handle has contents that are neither on disk nor being written. */
  isUnwritten(leaf: number): boolean {
    const { nodes } = this.#store;
    if (!nodes.isHandle(leaf)) return true;
    return nodes.handles.fileOf(leaf) === 0 && !nodes.handles.has(leaf, PageFlag.writing);
  }

  add(handle: number): void {
    const bytes = this.#store.nodes.usedBytes(handle);
    this.#store.nodes.handles.setFlag(handle, PageFlag.used, !this.#drops);
    this.bytes += bytes;
    if (bytes < limits.wholeValueEntryBytesMax) this.#short.push(handle);
    else this.#long = handle;
  }

  /** Returns the short pages as a batch, or none. It must be written before any command runs. */
  takeBatches(): LogBatch[] {
    if (this.#short.length === 0) return [];
    return [new PageBatch(this.#store, this.#short.splice(0), this.#drops)];
  }

  /** Starts to write the long page, if there is one. Rejects with the disk's error. */
  writeLong(): Promise<void> | null {
    return this.#long === 0 ? null : writeLongPage(this.#store, this.#long, this.#drops);
  }

  /** Writes all pages. Rejects with the disk's error, and the pages then stay in memory. */
  async write(): Promise<void> {
    const { log } = this.#store.residency!.reader;
    await Promise.all([writeBatches(log, this.takeBatches()), this.writeLong()]);
  }
}

/** Writes pages that no command can reach yet, and drops them from memory. */
export async function offloadPages(
  store: KeyspaceStore,
  handles: readonly number[],
): Promise<void> {
  for (let at = 0; at < handles.length;) {
    const writes = new PageWrites(store, true);
    while (at < handles.length && !writes.isFull) writes.add(handles[at++]!);
    await writes.write();
  }
}

class PageBatch implements LogBatch {
  readonly entries: Buffer;
  readonly #store: KeyspaceStore;
  readonly #drops: boolean;
  readonly #pages: { handle: number; length: number; checksum: number }[] = [];

  constructor(store: KeyspaceStore, handles: readonly number[], drops: boolean) {
    this.#store = store;
    this.#drops = drops;
    const { nodes } = store;
    const { compression } = store.residency!.reader.log;
    const bytes = handles.reduce((sum, each) => sum + PAGE_HEAD_BYTES + nodes.usedBytes(each), 0);
    const buffer = bufferPool.acquire(bytes);
    let at = 0;
    for (const handle of handles) {
      const { length, checksum } = writePageEntry(
        beginWrite(store, handle),
        buffer,
        at,
        compression,
      );
      this.#pages.push({ handle, length, checksum });
      at += length;
    }
    this.entries = buffer.subarray(0, at);
  }

  onWritten(first: EntryLocation): void {
    let { offset } = first;
    for (const { handle, length, checksum } of this.#pages) {
      this.#store.nodes.handles.setStored(handle, { file: first.file, offset, length }, checksum);
      endWrite(this.#store, handle, this.#drops);
      offset += length;
    }
  }

  onFailed(): void {
    for (const { handle } of this.#pages) endWrite(this.#store, handle, false);
  }
}

async function writeLongPage(store: KeyspaceStore, handle: number, drops: boolean): Promise<void> {
  const contents = beginWrite(store, handle);
  try {
    let at = -PAGE_MARK.length;
    const written = await writeInPieces(store, PAGE_HEAD_BYTES + contents.length, 0, (piece) => {
      if (at < 0) piece.set(PAGE_MARK);
      contents.copy(piece, Math.max(0, -at), Math.max(0, at), at + piece.length);
      at += piece.length;
      return true;
    });
    store.nodes.handles.setStored(handle, written!, written!.checksum);
  } finally {
    endWrite(store, handle, drops);
  }
}

/** Marks a page as being written, and returns its contents. */
function beginWrite({ nodes }: KeyspaceStore, handle: number): Buffer {
  nodes.beginIo(handle);
  nodes.handles.setFlag(handle, PageFlag.writing, true);
  return nodes.bodyOf(nodes.handles.leafOf(handle));
}

function endWrite({ nodes }: KeyspaceStore, handle: number, drops: boolean): void {
  const { handles } = nodes;
  const isKept = handles.has(handle, PageFlag.released) || handles.has(handle, PageFlag.used);
  handles.setFlag(handle, PageFlag.writing, false);
  nodes.endIo(handle);
  if (drops && !isKept) nodes.dropPage(handle);
}
