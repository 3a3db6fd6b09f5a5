// Loads cold hash table leaves, whose records are only in the value log, when they are needed.
// Drops leaves from memory once the value log has their image (the entry that contains their
// records).
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import { type KeySpan, NO_EXPIRY } from "../keyspace.ts";
import { type ColdLeafInfo, readColdInfo, IMAGE_PENDING, imageOf } from "../tables/cold-page.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { FLAG_TIME, FLAG_TREE, FLAG_USED } from "../records/record.ts";
import type { KeyspaceStore } from "../store.ts";
import {
  entriesEnd,
  entriesStart,
  leafOf,
  PAGE_DATABASE_SHIFT,
  PAGE_HEADER_WORDS,
  isColdLeaf,
  PageKind,
  WORD_COUNT,
  WORD_IMAGE_VERSION,
  WORD_SLOT,
} from "../tables/table-page.ts";
import type { EntryReader, OwnedEntry } from "./entry-reader.ts";
import { imageIn, isImageOf, readImage, summaryOfLeaf } from "./leaf-image.ts";
import { coldLeavesIn, type TablePosition, positionOfLeaf } from "./leaf-walk.ts";
import { byLocation, type EntryLocation } from "./value-log.ts";

/** The maximum memory size of a record from an image, unless its key is long. */
const RECORD_BYTES = 192;

/** Counts how often the data that commands needed was in memory, or had to be read. */
export interface CacheStats {
  /** The values that were in memory. */
  hits: number;
  /** The values and leaves that were loaded in advance. */
  fetched: number;
  /** The reads that blocked a running command, because its keys were not known in advance. */
  awaited: number;
}

export class LeafResidency {
  /** The number of leaves that have been loaded. */
  loadCount = 0;
  readonly #store: KeyspaceStore;
  readonly #reader: EntryReader;
  readonly #stats: CacheStats;
  /** Scratch space for the hash and the reference of each loaded record. */
  #entries = new Int32Array(0);

  constructor(store: KeyspaceStore, reader: EntryReader, stats: CacheStats) {
    this.#store = store;
    this.#reader = reader;
    this.#stats = stats;
    store.table.loadLeaf = (cold) => this.#loadNow(cold);
  }

  /** Returns the cold leaf for a hash, or 0 if the leaf is in memory or does not exist. */
  find(db: StoredDatabase, slot: number, hash: number): number {
    const root = db.roots[slot]!;
    if (root === 0) return 0;
    const { words } = this.#store.arena;
    const leaf = leafOf(words, root, hash);
    return isColdLeaf(words, leaf) ? leaf : 0;
  }

  /** Returns the location of a cold leaf's image. */
  locationOf(cold: number): EntryLocation {
    return imageOf(this.#store.arena.words[cold >>> 16]!, (cold & 0xffff) << 2);
  }

  /** Estimates the memory that the records of a cold leaf would take. */
  bytesOf(cold: number): number {
    const { length } = this.locationOf(cold);
    if (this.#reader.log.compression === "no") return length;
    return Math.max(length, this.keyCountOf(cold) * RECORD_BYTES);
  }

  /** Returns the number of keys in a leaf, cold or not. */
  keyCountOf(leaf: number): number {
    return this.#store.arena.words[leaf >>> 16]![((leaf & 0xffff) << 2) + WORD_COUNT]!;
  }

  /** Loads a leaf synchronously, which blocks the event loop. */
  #loadNow(cold: number): number {
    const words = this.#store.arena.words[cold >>> 16]!;
    const base = (cold & 0xffff) << 2;
    const isExpected = (entry: Uint8Array): boolean => isImageOf(words, base, entry);
    const ownerOf = (): TablePosition => positionOfLeaf(this.#store, cold);
    const entry = this.#reader.readNow(imageOf(words, base), isExpected, ownerOf, true);
    this.#stats.awaited++;
    return this.#install(cold, entry);
  }

  /**
   * Like `#loadNow`, but on the only replica of a shard, a corrupt leaf stays cold instead of
   * causing an error. A `skippingCursor` then sees it as empty.
   */
  loadUnlessLost(cold: number): number {
    try {
      return this.#loadNow(cold);
    } catch (error) {
      if (this.#reader.isBeyondRepair(error)) return cold;
      throw error;
    }
  }

  /**
   * Loads the leaf for a hash, synchronously only if reads are fast (`readIfFast`). Returns null if
   * it is now in memory, or is corrupt and is not being repaired. Otherwise, resolves when it is
   * loaded or found to be unreadable.
   */
  fetch(db: StoredDatabase, slot: number, hash: number): Promise<void> | null {
    const cold = this.find(db, slot, hash);
    if (cold === 0) return null;
    const location = this.locationOf(cold);
    const words = this.#store.arena.words[cold >>> 16]!;
    const base = (cold & 0xffff) << 2;
    const entryNow = this.#reader.readIfFast(location, (found) => isImageOf(words, base, found));
    if (entryNow !== null) {
      this.#stats.fetched++;
      this.#install(cold, entryNow);
      return null;
    }
    // Copy the header, because the page may have been reused by the time the read completes.
    const header = words.slice(base, base + PAGE_HEADER_WORDS);
    return this.#reader.fetch(
      { db, slot, hash, location },
      (entry) => isImageOf(header, 0, entry),
      (entry) => this.#onImageRead(db, slot, hash, location, entry),
      this.bytesOf(cold),
    );
  }

  /** Like `fetch`, for many leaves. */
  fetchAll(positions: readonly TablePosition[]): Promise<void> | null {
    const pending: Promise<void>[] = [];
    for (const { db, slot, hash } of positions) {
      const arrival = this.fetch(db, slot, hash | 0);
      if (arrival !== null) pending.push(arrival);
    }
    return pending.length === 0 ? null : allOf(pending);
  }

  /** Like `fetch`, for the leaves that a scan over a span of keys will reach. */
  fetchSpan(db: StoredDatabase, span: KeySpan): Promise<void> | null {
    return this.fetchAll(coldLeavesIn(this.#store, db, span));
  }

  /**
   * Loads leaves that are close together on disk with large reads. Nothing else may use the
   * keyspace until this resolves.
   *
   * @returns The approximate memory that the leaves take.
   */
  async loadInBulk(positions: readonly TablePosition[]): Promise<number> {
    const cold = positions.map(({ db, slot, hash }) => this.find(db, slot, hash | 0));
    const wanted = cold.map((leaf) => ({ leaf, location: this.locationOf(leaf) }));
    const bytes = cold.reduce((sum, leaf) => sum + this.bytesOf(leaf), 0);
    wanted.sort((left, right) => byLocation(left.location, right.location));
    const entries = await this.#reader.log.readMany(wanted.map(({ location }) => location));
    for (const [number, entry] of entries.entries()) {
      const { leaf } = wanted[number]!;
      const words = this.#store.arena.words[leaf >>> 16]!;
      // A corrupt leaf stays cold, and is reported when it is needed.
      if (entry === null || !isImageOf(words, (leaf & 0xffff) << 2, entry)) continue;
      this.#install(leaf, entry);
    }
    return bytes;
  }

  /** Installs an image from `EntryReader.readAll`, if it is the one that its leaf refers to. */
  onBatchRead({ db, slot, hash, location }: OwnedEntry, entry: Uint8Array): void {
    const cold = this.#store.contains(db) ? this.find(db, slot, hash | 0) : 0;
    const { words } = this.#store.arena;
    if (cold !== 0 && isImageOf(words[cold >>> 16]!, (cold & 0xffff) << 2, entry))
      this.#onImageRead(db, slot, hash | 0, location, entry);
  }

  /** Installs an image that was read, unless its leaf has been loaded or offloaded again since. */
  #onImageRead(
    db: StoredDatabase,
    slot: number,
    hash: number,
    { file, offset }: EntryLocation,
    entry: Uint8Array,
  ): void {
    if (!this.#store.contains(db)) return;
    const cold = this.find(db, slot, hash);
    if (cold === 0) return;
    const now = this.locationOf(cold);
    if (now.file !== file || now.offset !== offset) return;
    this.#stats.fetched++;
    this.#install(cold, entry);
  }

  #install(cold: number, entry: Uint8Array): number {
    const { arena, byId, expiry, nowMs, tableGrowth } = this.#store;
    const words = arena.words[cold >>> 16]!;
    const base = (cold & 0xffff) << 2;
    const db = byId[words[base]! >>> PAGE_DATABASE_SHIFT]!;
    const count = words[base + WORD_COUNT]!;
    if (this.#entries.length < count * 2) this.#entries = new Int32Array(count * 2);
    const image = imageIn(entry);
    readImage(arena, image, db.id, this.#entries);
    // The keys of a migrating slot enter the expiration index only if the migration is aborted.
    const mayExpire = !this.#store.ownership.isMigrating(words[base + WORD_SLOT]! & 0xffff);
    for (let at = 1; at < count * 2; at += 2) {
      const ref = this.#entries[at]! >>> 0;
      const expireAt = arena.expireAt(ref);
      if (mayExpire && expireAt !== NO_EXPIRY) expiry.link(ref, expireAt, nowMs);
    }
    const first = this.#entries[1]! >>> 0;
    // Mark a record as used, so that the next offload scan keeps the leaf. A write needs the leaf
    // again when it is applied.
    if (count > 0) arena.words[first >>> 16]![(first & 0xffff) << 2]! |= FLAG_USED;
    const leaf = tableGrowth.replaceCold(db, cold, this.#entries, count);
    this.loadCount++;
    this.#reader.cache.onLoad(image.length);
    failpoints.reached?.("keys.loaded");
    return leaf;
  }

  /** Drops the records of a leaf that has a current image. It must be called between commands. */
  offload(db: StoredDatabase, leaf: number): void {
    const { arena, expiry, isTentative, tableGrowth } = this.#store;
    invariant(!isTentative, "nothing is offloaded during tentative writes");
    const info = this.coldInfoOf(leaf);
    const page = arena.words[leaf >>> 16]!;
    const end = entriesEnd(page, leaf);
    for (let at = entriesStart(leaf); at < end; at += 2) {
      const ref = page[at + 1]! >>> 0;
      if (ref === 0) continue;
      const head = arena.words[ref >>> 16]![(ref & 0xffff) << 2]!;
      if ((head & FLAG_TIME) !== 0) expiry.unlink(ref);
      if ((head & FLAG_TREE) !== 0) this.#store.freeTreesLater(ref);
      arena.retire(ref);
    }
    tableGrowth.makeCold(db, leaf, info);
    failpoints.reached?.("keys.offloaded");
  }

  /** Returns the metadata that a leaf's cold page has, or would have if the leaf were offloaded. */
  coldInfoOf(leaf: number): ColdLeafInfo {
    const { arena } = this.#store;
    const words = arena.words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    if ((words[base]! & 0xff) === PageKind.cold) return readColdInfo(words, base);
    const image = imageOf(words, base);
    invariant(
      image.file !== 0 && image.file !== IMAGE_PENDING,
      "a leaf is offloaded only if the value log has its image",
    );
    const { count, expiring, dueSeconds, fileUsage } = summaryOfLeaf(arena, leaf);
    return {
      count,
      expiring,
      dueSeconds,
      fileUsage,
      image,
      versionLow: words[base + WORD_IMAGE_VERSION]!,
      versionHigh: words[base + WORD_IMAGE_VERSION + 1]!,
    };
  }
}

async function allOf(arrivals: readonly Promise<void>[]): Promise<void> {
  await Promise.all(arrivals);
}
