// Offloads data that was not used since the previous scan to the value log, like the CLOCK
// algorithm. It offloads batches of values, pages of large collections and the records of hash
// table leaves while the keyspace continues to change.
import { limits } from "../../base/limits/limits.ts";
import type { Ref } from "../keyspace.ts";
import { HANDLE_BYTES, PageFlag } from "../collections/page-handles.ts";
import { entriesBytes } from "../collections/tree-roots.ts";
import type { StoredDatabase, TablePosition } from "../tables/database.ts";
import { FLAG_LOCATION, FLAG_EXPIRING_ELEMENTS, FLAG_TREE, FLAG_USED } from "../records/record.ts";
import type { Arena } from "../records/arena.ts";
import { UNIT_BYTES } from "../records/segments.ts";
import type { KeyspaceStore } from "../store.ts";
import { entriesEnd, entriesStart, isWholeLeaf } from "../tables/table-page.ts";
import { LeafBatch, hasImage } from "./leaf-batch.ts";
import { hasLocation, fitsInImage, cachedOf } from "./leaf-image.ts";
import { LeafWalk, leafAt, positionOfLeaf } from "./leaf-walk.ts";
import { offloadLongValue, attachLocation } from "./long-entry.ts";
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
import { LeafMark, markOf, MERGES_MAX, savedAmong, setMark } from "./partial-leaf.ts";
import { locationOf } from "./value-log-usage.ts";

/** The nodes of a loaded tree are assumed to have at least this size on average. */
const NODE_BYTES_MIN = 64;

/** The memory size of a record whose value is on disk, including its share of the hash table. */
const COLD_RECORD_BYTES = 72;

/**
 * The leaves that were loaded last stay whole, so that a write in flight does not need a second
 * read. There is one for this many bytes of records in memory, up to a limit.
 */
const BYTES_PER_RECENT_LEAF = 8192;
const RECENT_LEAVES_MAX = 4096;

/** A record without these flags is stored entirely in the image of its leaf. */
const SEPARATE_FLAGS = FLAG_LOCATION | FLAG_TREE | FLAG_EXPIRING_ELEMENTS;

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
  /** The partial leaves that must be loaded, because changed records in them are to be dropped. */
  readonly merges: readonly TablePosition[];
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
    const { batches, freedBytes, long, merges, pages } = this.select(bytes, options);
    let writtenBytes = long === 0 ? 0 : this.#residency.entryBytesOf(long);
    for (const { entries } of batches) writtenBytes += entries.length;
    // Start before the first `await`, because another command could move the record.
    const left = long === 0 ? null : offloadLongValue(this.#store, long);
    const page = pages.writeLong();
    if (page !== null) writtenBytes += pages.bytes;
    await Promise.all([writeBatches(this.#residency.reader.log, batches), left, page]);
    if (merges.length > 0) writtenBytes += await this.#merge(merges, options);
    // Until its tree is freed, an offloaded collection counts as cached, and more would have to go.
    this.#store.nodes.freeSome(EXAMINED_RECORDS_MAX);
    return { freedBytes, writtenBytes };
  }

  /** Writes new images for partial leaves, and returns the number of bytes written. */
  async #merge(positions: readonly TablePosition[], options: OffloadOptions): Promise<number> {
    const { leaves, reader } = this.#residency;
    // Waiting for a repair would stop the offloading of all shards.
    if (leaves.fetchAll(positions, "merge") !== null) await reader.untilRead();
    this.#store.freePending();
    const selection = new OffloadSelection(this.#store, this.#pageWalk, options, true);
    for (const position of positions) selection.addLoaded(leafAt(this.#store, position));
    const { batches } = selection;
    const bytes = batches.reduce((sum, { entries }) => sum + entries.length, 0);
    await writeBatches(reader.log, batches);
    return bytes;
  }

  /** Drops the value that a read has loaded. For a key or a page, it drops other clean data too. */
  dropValue(
    database: number,
    view: DataView,
    at: number,
    length: number,
    loadedBytes: number,
  ): void {
    const [store, residency] = [this.#store, this.#residency];
    const { arena, databases, pins, table } = store;
    const db = databases[database]!;
    store.hashKey(view, at, length);
    const isKnown = residency.leaves.findForKey(db, view, at, length) === 0;
    const ref = isKnown
      ? table.find(store.rootOf(db, store.slot), store.keyHash, view, at, length)
      : 0;
    const isLoaded = ref !== 0 && !arena.isCold(ref) && hasLocation(arena, ref);
    const isWhole = isLoaded && !arena.hasExpiringElements(ref) && !arena.hasDelayed(ref);
    const leftBytes = loadedBytes - (isWhole ? locationOf(arena, ref).plainLength : 0);
    if (isWhole && !pins.isBeingWritten(ref)) residency.offload(db, ref, null);
    if (leftBytes > 0) this.select(leftBytes, { includesUsed: true, writes: false });
    // Trees are otherwise freed in the background. The last one that was dropped is freed first.
    store.nodes.freeSome(Math.ceil(loadedBytes / NODE_BYTES_MIN));
  }

  /** Selects the unused records of the leaves that were loaded for other records. */
  #selectLoaded(selection: OffloadSelection, isDone: () => boolean): void {
    const { loaded } = this.#residency.leaves;
    const recordBytes = this.#store.arena.liveUnits * UNIT_BYTES;
    const recent = Math.min(RECENT_LEAVES_MAX, Math.floor(recordBytes / BYTES_PER_RECENT_LEAF));
    let left = EXAMINED_RECORDS_MAX;
    for (let count = loaded.length - recent; count > 0 && left > 0 && !isDone(); count--) {
      left -= selection.addLoaded(loaded.shift());
    }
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
    if (this.#canOffloadKeys) this.#selectLoaded(selection, isDone);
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
    this.freedBytes += selection.freedBytes;
    return selection.toPlan();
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
  /** The values that are written so that their leaves can get images. They stay in memory. */
  readonly #loadedValues: Ref[] = [];
  readonly #merges: TablePosition[] = [];
  /** The loaded leaves that are selected. The queue or the scan may reach them again. */
  readonly #seen = new Set<number>();
  #entryBytes = 0;
  /** The number and the combined flags of the records that `#unusedOf` has examined last. */
  #examined = 0;
  #flags = 0;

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
    return isFull || this.long !== 0 || this.pages.isFull || this.#merges.length >= MERGES_MAX;
  }

  toPlan(): OffloadPlan {
    const { batches, freedBytes, long, pages } = this;
    return { batches, freedBytes, long, merges: this.#merges, pages };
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
    if (this.#loadedValues.length > 0) {
      batches.push(
        new ValueBatch(store, this.#loadedValues, (_db, ref, location) => {
          if (!hasLocation(store.arena, ref)) attachLocation(store, ref, location);
        }),
      );
    }
    if (this.#leaves.length > 0) {
      batches.push(
        new LeafBatch(store, this.#leaves, (db, leaf) => {
          const isNeeded = this.#respectsUse && markOf(store.arena, leaf) === LeafMark.needed;
          if (!isNeeded) residency.leaves.drop(db, leaf, this.#unusedOf(leaf));
        }),
      );
    }
    return batches;
  }

  get #respectsUse(): boolean {
    return (this.#retainFlags & FLAG_USED) !== 0;
  }

  /** Returns the records of a leaf that need not stay in memory. */
  #unusedOf(leaf: number): Ref[] {
    const { arena, pins } = this.#store;
    const page = arena.words[leaf >>> 16]!;
    const end = entriesEnd(page, leaf);
    const unused: Ref[] = [];
    const retainFlags = this.#retainFlags;
    const mayBeHeld = pins.count > 0 || this.#kept.length > 0;
    let examined = 0;
    let flags = 0;
    for (let at = entriesStart(leaf); at < end; at += 2) {
      const ref = page[at + 1]! >>> 0;
      if (ref === 0) continue;
      const head = arena.words[ref >>> 16]![(ref & 0xffff) << 2]!;
      examined++;
      flags |= head;
      if ((head & retainFlags) !== 0) continue;
      if ((head & FLAG_TREE) !== 0 && this.#residency.pager.usesPages(ref)) continue;
      if (!mayBeHeld || !(pins.isBeingWritten(ref) || this.#kept.includes(ref))) unused.push(ref);
    }
    this.#examined = examined;
    this.#flags = flags;
    return unused;
  }

  /** Returns the records of the leaf that was examined last which an image cannot contain yet. */
  #unwrittenOf(leaf: number): Ref[] {
    const { arena } = this.#store;
    if ((this.#flags & SEPARATE_FLAGS) === 0) return [];
    return cachedOf(arena, leaf).filter((ref) => !fitsInImage(arena, ref));
  }

  /**
   * Examines a leaf, if any, that was loaded for single records. Its changes are written now, while
   * that needs no read. Returns the number of records examined.
   */
  addLoaded(leaf: number): number {
    const store = this.#store;
    const { arena, ownership } = store;
    if (leaf === 0 || !isWholeLeaf(arena.words, leaf)) return 1;
    const mark = markOf(arena, leaf);
    if (mark !== LeafMark.loaded && mark !== LeafMark.valuesWritten) return 1;
    const { db, slot } = positionOfLeaf(store, leaf);
    if (ownership.isLocked(slot) || this.#seen.has(leaf)) return 1;
    const unused = this.#unusedOf(leaf);
    if (unused.length === 0) return 1;
    if (hasImage(store, leaf)) this.#drop(db, leaf, unused);
    else if (this.#writes) this.#addChanged(db, leaf, unused);
    else this.#drop(db, leaf, savedAmong(arena, leaf, unused));
    return unused.length;
  }

  #addChanged(db: StoredDatabase, leaf: number, unused: readonly Ref[]): void {
    const { arena } = this.#store;
    const unwritten = this.#unwrittenOf(leaf);
    if (!unwritten.every((ref) => this.#fitsInBatch(ref))) return;
    if (unwritten.length > 0 && markOf(arena, leaf) === LeafMark.valuesWritten) {
      // A value changes faster than the leaf can be written.
      this.#drop(db, leaf, savedAmong(arena, leaf, unused));
      return;
    }
    this.#seen.add(leaf);
    if (unwritten.length === 0) this.#selectLeaf(leaf, unused);
    else {
      for (const ref of unwritten) this.#entryBytes += this.#residency.entryBytesOf(ref);
      this.#loadedValues.push(...unwritten);
      setMark(arena, leaf, LeafMark.valuesWritten);
      this.#residency.leaves.loaded.push(leaf);
    }
  }

  /** Returns whether a value can be written to the value log as one entry, in one step. */
  #fitsInBatch(ref: Ref): boolean {
    const { arena } = this.#store;
    if (arena.hasExpiringElements(ref) || arena.hasDelayed(ref)) return false;
    if (this.#residency.pager.usesPages(ref)) return false;
    return this.#residency.entryBytesOf(ref) < limits.wholeValueEntryBytesMax;
  }

  /** Examines a whole or partial leaf for the scan, and returns the number of records examined. */
  add(db: StoredDatabase, leaf: number): number {
    const { arena } = this.#store;
    const { freedBytes } = this;
    if (this.#canOffloadKeys) this.addLoaded(leaf);
    if (this.freedBytes > freedBytes || (this.#seen.size > 0 && this.#seen.has(leaf))) return 1;
    const unused = this.#unusedOf(leaf);
    const step = this.#stepFor(leaf, unused);
    const hasSeparate = (this.#flags & SEPARATE_FLAGS) !== 0;
    // The flags of use must still be there when the new image has been written.
    if (step === "write") this.#selectLeaf(leaf, unused);
    else if (step === "merge") {
      this.#merges.push(positionOfLeaf(this.#store, leaf));
      this.freedBytes += bytesOfAll(this.#store, unused);
    } else {
      if ((this.#flags & (FLAG_USED | FLAG_TREE)) !== 0) this.#age(leaf);
      if (step === "drop") {
        const saved = this.#writes ? unused : savedAmong(arena, leaf, unused);
        if (hasSeparate && saved.length < this.#residency.leaves.keyCountOf(leaf)) {
          const withValues = saved.filter((ref) => hasOwnValue(arena, ref));
          this.valueBytes += bytesOfAll(this.#store, withValues);
        }
        this.#drop(db, leaf, saved);
      } else if (hasSeparate) this.#selectValues(db, unused);
    }
    return Math.max(1, this.#examined);
  }

  /** Decides how the unused records of a leaf leave memory, or that only their values do. */
  #stepFor(leaf: number, unused: readonly Ref[]): "drop" | "write" | "merge" | "values" {
    const { arena } = this.#store;
    const isWhole = isWholeLeaf(arena.words, leaf);
    if (isWhole) {
      const mark = markOf(arena, leaf);
      setMark(arena, leaf, this.#examined);
      if (mark < 0 && this.#respectsUse) return "values";
      // A leaf that gains or loses keys is needed whole, and one that is mostly used frees little.
      const mayBePartial = mark === this.#examined && unused.length * 2 >= this.#examined;
      if (unused.length < this.#examined && !mayBePartial) return "values";
    }
    if (!this.#canOffloadKeys || unused.length === 0) return "values";
    const unwritten = this.#unwrittenOf(leaf);
    if (isWhole && !unwritten.every((ref) => this.#fitsInBatch(ref))) return "values";
    if (hasImage(this.#store, leaf) || savedAmong(arena, leaf, unused).length === unused.length)
      return "drop";
    if (!this.#writes) return savedAmong(arena, leaf, unused).length > 0 ? "drop" : "values";
    if (unwritten.length > 0) return "values";
    if (isWhole) return "write";
    const { leaves, reader } = this.#residency;
    return reader.isCorrupt(leaves.locationOf(leaf)) ? "values" : "merge";
  }

  /** Clears the flags of use in a leaf, and queues the pages of its records for the scan. */
  #age(leaf: number): void {
    const { words: memories } = this.#store.arena;
    const page = memories[leaf >>> 16]!;
    const end = entriesEnd(page, leaf);
    for (let at = entriesStart(leaf); at < end; at += 2) {
      const ref = page[at + 1]! >>> 0;
      if (ref === 0 || (this.#kept.length > 0 && this.#kept.includes(ref))) continue;
      const head = (memories[ref >>> 16]![(ref & 0xffff) << 2]! &= ~FLAG_USED);
      if ((head & FLAG_TREE) !== 0) this.#pageWalk.add(ref);
    }
  }

  #drop(db: StoredDatabase, leaf: number, refs: readonly Ref[]): void {
    this.freedBytes += this.#residency.leaves.drop(db, leaf, refs);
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
      if (!hasOwnValue(this.#store.arena, ref)) continue;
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

  /** Selects a whole leaf to get a new image, after which its unused records are dropped. */
  #selectLeaf(leaf: number, unused: readonly Ref[]): void {
    const bytes = bytesOfAll(this.#store, unused);
    this.#leaves.push(leaf);
    this.#entryBytes += (bytes / unused.length) * this.#residency.leaves.keyCountOf(leaf);
    this.freedBytes += bytes;
  }
}

/** Returns whether a value is in memory and can leave it without its key, unlike a short one. */
function hasOwnValue(arena: Arena, ref: Ref): boolean {
  const head = arena.words[ref >>> 16]![(ref & 0xffff) << 2]!;
  if ((head & (FLAG_LOCATION | FLAG_TREE)) === 0 || arena.isCold(ref)) return false;
  return hasLocation(arena, ref) || !fitsInImage(arena, ref);
}

function bytesOfAll(store: KeyspaceStore, refs: readonly Ref[]): number {
  let bytes = 0;
  for (let at = 0; at < refs.length; at++) bytes += bytesInMemory(store, refs[at]!);
  return bytes;
}

function bytesInMemory({ arena }: KeyspaceStore, ref: Ref): number {
  const bytes = arena.unitsOf(ref) * UNIT_BYTES;
  return arena.isTree(ref) ? bytes + entriesBytes(arena, ref) : bytes;
}
