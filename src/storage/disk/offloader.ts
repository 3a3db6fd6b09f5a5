// Offloads data that was not used since the previous scan to the value log, like the CLOCK
// algorithm. It offloads batches of values, pages of large collections and whole hash table leaves
// while the keyspace continues to change.
import { limits } from "../../base/limits/limits.ts";
import type { Ref } from "../keyspace.ts";
import { HANDLE_BYTES, PageFlag } from "../collections/page-handles.ts";
import { entriesBytes } from "../collections/tree-roots.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { FLAG_LOCATION, FLAG_EXPIRING_ELEMENTS, FLAG_TREE, FLAG_USED } from "../records/record.ts";
import { UNIT_BYTES } from "../records/segments.ts";
import type { KeyspaceStore } from "../store.ts";
import { entriesEnd, entriesStart } from "../tables/table-page.ts";
import { LeafBatch, hasImage } from "./leaf-batch.ts";
import { hasLocation, fitsInImage } from "./leaf-image.ts";
import { LeafWalk } from "./leaf-walk.ts";
import { offloadLongValue } from "./long-entry.ts";
import { PageWalk } from "./page-walk.ts";
import { PageWrites } from "./page-writes.ts";
import type { Residency } from "./residency.ts";
import {
  BATCH_BYTES,
  BATCH_RECORDS,
  type LogBatch,
  EXAMINED_RECORDS_MAX,
  ValueBatch,
  writeBatches,
} from "./value-batch.ts";

/** The memory size of a record whose value is on disk, including its share of the hash table. */
const COLD_RECORD_BYTES = 72;

/** Specifies which data may be offloaded. */
export interface OffloadOptions {
  /** Whether to offload recently used data too. This is needed if all cached data is in use. */
  readonly includesUsed: boolean;
  /**
   * Whether writes are allowed. If false, only data that is already in the value log is dropped.
   */
  readonly writes: boolean;
  /** Records that must stay in memory. Their flag of use is left as it is. */
  readonly kept?: readonly Ref[];
}

const DEFAULT_OPTIONS: OffloadOptions = { includesUsed: false, writes: true };

/** The data that has been selected for offloading. */
export interface OffloadPlan {
  /** The batches that must first be written to the value log. */
  readonly batches: readonly LogBatch[];
  /** A record whose large value must first be written in pieces, or 0. */
  readonly long: Ref;
  /** The selected pages. The short ones are among the batches. */
  readonly pages: PageWrites;
  /** The memory that will be freed when all of the data has been offloaded. */
  readonly freedBytes: number;
}

/** The result of offloading. It includes data that stayed because it changed during the write. */
export interface OffloadResult {
  readonly freedBytes: number;
  /** The number of bytes written to the value log. */
  readonly writtenBytes: number;
}

export class Offloader {
  /** If true, only values are offloaded, and keys stay in memory. */
  keepsKeys = false;
  /** The total size of the data that has been selected for offloading. */
  freedBytes = 0;
  readonly #store: KeyspaceStore;
  readonly #residency: Residency;
  readonly #walk: LeafWalk;
  /** The large collections that the scan has reached. It finishes them before it continues. */
  readonly #pageWalk: PageWalk;
  /** The size of the values offloaded in the current scan. */
  #freedInScan = 0;
  #scan = 0;
  #hasOffloadedValues = false;

  constructor(store: KeyspaceStore, residency: Residency) {
    this.#store = store;
    this.#residency = residency;
    this.#walk = new LeafWalk(store);
    this.#pageWalk = new PageWalk(store, (ref) => residency.pager.usesPages(ref));
  }

  /** The number of completed scans over all records. */
  get scanCount(): number {
    return this.#walk.scanCount;
  }

  /**
   * Offloads one batch of about `bytes`. It must be called between commands. If the write fails, it
   * rejects with the disk's error, and the unwritten data stays in memory.
   */
  async offload(bytes: number, options: OffloadOptions = DEFAULT_OPTIONS): Promise<OffloadResult> {
    const { batches, freedBytes, long, pages } = this.select(bytes, options);
    let writtenBytes = long === 0 ? 0 : this.#residency.entryBytesOf(long);
    for (const { entries } of batches) writtenBytes += entries.length;
    // Start before the first `await`, because another command could move the record.
    const left = long === 0 ? null : offloadLongValue(this.#store, long);
    const page = pages.writeLong();
    if (page !== null) writtenBytes += pages.bytes;
    await Promise.all([writeBatches(this.#residency.reader.log, batches), left, page]);
    return { freedBytes, writtenBytes };
  }

  /** Selects the data to offload. Data that is already in the value log is dropped immediately. */
  select(bytes: number, options: OffloadOptions = DEFAULT_OPTIONS): OffloadPlan {
    const store = this.#store;
    // Free any record that has just left its table, because it is indistinguishable from a live
    // one.
    store.freePending();
    const pageWalk = this.#pageWalk;
    const selection = new OffloadSelection(store, pageWalk, options, this.#canOffloadKeys);
    const isDone = (): boolean => selection.isFull || selection.freedBytes >= bytes;
    const visitPage = (leaf: number): boolean => {
      selection.addPage(leaf);
      return !isDone();
    };
    const visitLeaf = (db: StoredDatabase, leaf: number, slot: number): number => {
      // A transaction will soon use its slots, but it may have locked all and read much of them.
      const { ownership } = store;
      if (options.includesUsed ? ownership.isMigrating(slot) : ownership.isLocked(slot)) return 1;
      let examined = selection.add(db, leaf);
      if (pageWalk.isActive && !isDone()) examined += pageWalk.run(EXAMINED_RECORDS_MAX, visitPage);
      return pageWalk.isActive || isDone() ? Infinity : examined;
    };
    if (pageWalk.isActive) pageWalk.run(EXAMINED_RECORDS_MAX, visitPage);
    if (!pageWalk.isActive && !isDone()) this.#walk.runInMemory(EXAMINED_RECORDS_MAX, visitLeaf);
    this.#freedInScan += selection.valueBytes;
    if (this.#walk.scanCount !== this.#scan) {
      this.#scan = this.#walk.scanCount;
      this.#hasOffloadedValues = this.#freedInScan > 0;
      this.#freedInScan = 0;
    }
    const { batches, freedBytes, long, pages } = selection;
    this.freedBytes += freedBytes;
    return { batches, freedBytes, long, pages };
  }

  /**
   * Whether keys may be offloaded. A key on disk costs a read in addition to that of its value, so
   * keys stay while there are values to offload, unless they take more than half of the memory.
   */
  get #canOffloadKeys(): boolean {
    if (this.keepsKeys) return false;
    if (!this.#hasOffloadedValues) return true;
    const { arena, pages } = this.#store;
    const keyBytes = arena.logUsage.coldRecords * COLD_RECORD_BYTES;
    return keyBytes * 2 > arena.liveUnits * UNIT_BYTES + arena.largeBytes + pages.liveBytes;
  }
}

/** Collects the values and leaves to offload during a scan. */
class OffloadSelection {
  freedBytes = 0;
  /** The part of `freedBytes` from values whose keys stay in memory. */
  valueBytes = 0;
  long: Ref = 0;
  readonly pages: PageWrites;
  readonly #store: KeyspaceStore;
  readonly #residency: Residency;
  readonly #pageWalk: PageWalk;
  readonly #writes: boolean;
  readonly #kept: readonly Ref[];
  /** The record flags that prevent offloading. */
  readonly #retainFlags: number;
  readonly #canOffloadKeys: boolean;
  readonly #values: Ref[] = [];
  readonly #leaves: number[] = [];
  #entryBytes = 0;

  constructor(
    store: KeyspaceStore,
    pageWalk: PageWalk,
    options: OffloadOptions,
    canOffloadKeys: boolean,
  ) {
    this.#store = store;
    this.#residency = store.residency!;
    this.#pageWalk = pageWalk;
    this.pages = new PageWrites(store, true);
    this.#writes = options.writes;
    this.#kept = options.kept ?? [];
    this.#retainFlags = FLAG_EXPIRING_ELEMENTS | (options.includesUsed ? 0 : FLAG_USED);
    this.#canOffloadKeys = canOffloadKeys;
  }

  get isFull(): boolean {
    const isFull = this.#values.length >= BATCH_RECORDS || this.#entryBytes >= BATCH_BYTES;
    return isFull || this.long !== 0 || this.pages.isFull;
  }

  /** The batches that must be written to the value log. */
  get batches(): LogBatch[] {
    const [store, residency] = [this.#store, this.#residency];
    const batches = this.pages.takeBatches();
    if (this.#values.length > 0) {
      batches.push(
        new ValueBatch(store, this.#values, (db, ref, location) => {
          // If a snapshot has since written the value, keep that location, because the leaf's image
          // (its copy in the value log) refers to it.
          residency.offload(db, ref, hasLocation(store.arena, ref) ? null : location);
        }),
      );
    }
    if (this.#leaves.length > 0) {
      batches.push(
        new LeafBatch(store, this.#leaves, (db, leaf) => {
          if (!this.#isKept(leaf)) residency.leaves.offload(db, leaf);
        }),
      );
    }
    return batches;
  }

  /** Examines a leaf that is in memory, and returns the number of records examined. */
  add(db: StoredDatabase, leaf: number): number {
    const { arena, pins } = this.#store;
    const page = arena.words[leaf >>> 16]!;
    const end = entriesEnd(page, leaf);
    /** The values that can be offloaded without their keys. */
    let unused: Ref[] | null = null;
    let isWhole = this.#canOffloadKeys;
    let leafBytes = 0;
    let examined = 0;
    for (let at = entriesStart(leaf); at < end; at += 2) {
      const ref = page[at + 1]! >>> 0;
      if (ref === 0) continue;
      examined++;
      if (this.#kept.length > 0 && this.#kept.includes(ref)) {
        isWhole = false;
        continue;
      }
      const words = arena.words[ref >>> 16]!;
      const head = words[(ref & 0xffff) << 2]!;
      if ((head & FLAG_USED) !== 0) words[(ref & 0xffff) << 2] = head & ~FLAG_USED;
      const usesPages = (head & FLAG_TREE) !== 0 && this.#pageWalk.add(ref);
      if (usesPages || (head & this.#retainFlags) !== 0 || pins.isBeingWritten(ref)) {
        isWhole = false;
        continue;
      }
      if (isWhole) leafBytes += bytesInMemory(this.#store, ref);
      // A short value has no value log entry of its own, and is offloaded only with its leaf.
      if ((head & (FLAG_LOCATION | FLAG_TREE)) === 0 || arena.isCold(ref)) continue;
      if (hasLocation(arena, ref)) (unused ??= []).push(ref);
      else if (!fitsInImage(arena, ref)) {
        (unused ??= []).push(ref);
        isWhole = false;
      }
    }
    const isSelected = examined > 0 && isWhole && this.#selectLeaf(db, leaf, leafBytes);
    if (!isSelected && unused !== null) this.#selectValues(db, unused);
    return Math.max(1, examined);
  }

  /**
   * Examines a leaf or page of a large collection. A changed leaf is offloaded even if it is in
   * use, because reading it again costs little, and happens at most once per scan.
   */
  addPage(leaf: number): void {
    const { nodes } = this.#store;
    const { handles } = nodes;
    let bytes = 0;
    if (!this.pages.isUnwritten(leaf)) {
      if (handles.leafOf(leaf) === 0) return;
      const isKept = (this.#retainFlags & FLAG_USED) !== 0 && handles.has(leaf, PageFlag.used);
      handles.setFlag(leaf, PageFlag.used, false);
      if (!isKept) bytes = nodes.dropPage(leaf);
    } else if (this.#writes) {
      const handle = nodes.isHandle(leaf) ? leaf : this.#pageWalk.makePage();
      this.pages.add(handle);
      bytes = Math.max(0, nodes.pageBytes(handles.leafOf(handle)) - HANDLE_BYTES);
    }
    this.freedBytes += bytes;
    this.valueBytes += bytes;
  }

  #selectValues(db: StoredDatabase, unused: readonly Ref[]): void {
    for (const ref of unused) {
      const bytes = bytesInMemory(this.#store, ref);
      if (hasLocation(this.#store.arena, ref)) this.#residency.offload(db, ref, null);
      else if (!this.#writes || !this.#selectValue(ref)) continue;
      this.freedBytes += bytes;
      this.valueBytes += bytes;
    }
  }

  /** Selects a value that is not yet in the value log. Returns false if it must stay in memory. */
  #selectValue(ref: Ref): boolean {
    const bytes = this.#residency.entryBytesOf(ref);
    if (bytes < limits.wholeValueEntryBytesMax) {
      this.#values.push(ref);
      this.#entryBytes += bytes;
      return true;
    }
    // Only one large value is written at a time. A later scan picks up the others.
    if (this.long !== 0 || bytes > limits.valueEntryBytesMax) return false;
    this.long = ref;
    return true;
  }

  /** Selects a whole leaf. Returns false if it must stay in memory. */
  #selectLeaf(db: StoredDatabase, leaf: number, bytes: number): boolean {
    if (hasImage(this.#store, leaf)) this.#residency.leaves.offload(db, leaf);
    else if (this.#writes) {
      this.#leaves.push(leaf);
      // The image contains everything except the values that are already in the value log.
      this.#entryBytes += bytes;
    } else return false;
    this.freedBytes += bytes;
    return true;
  }

  /**
   * Returns whether a record of the leaf cannot be offloaded after all, for example because it was
   * used during the write or is being written in pieces.
   */
  #isKept(leaf: number): boolean {
    const { arena, pins } = this.#store;
    const page = arena.words[leaf >>> 16]!;
    const end = entriesEnd(page, leaf);
    for (let at = entriesStart(leaf); at < end; at += 2) {
      const ref = page[at + 1]! >>> 0;
      if (ref === 0) continue;
      const head = arena.words[ref >>> 16]![(ref & 0xffff) << 2]!;
      if ((head & this.#retainFlags) !== 0 || pins.isBeingWritten(ref)) return true;
    }
    return false;
  }
}

function bytesInMemory({ arena }: KeyspaceStore, ref: Ref): number {
  const bytes = arena.unitsOf(ref) * UNIT_BYTES;
  return arena.isTree(ref) ? bytes + entriesBytes(arena, ref) : bytes;
}
