// Loads the absent records of cold and partial hash table leaves when they are needed, and drops
// records from memory once the value log has them in their leaf's image.
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import { type KeySpan, NO_EXPIRY, type Ref } from "../keyspace.ts";
import {
  type ColdLeafInfo,
  coldLeafInfoOf,
  IMAGE_PENDING,
  imageOf,
  absentOf,
  type SavedLeaf,
} from "../tables/cold-page.ts";
import type { StoredDatabase, TablePosition } from "../tables/database.ts";
import { FLAG_TIME, FLAG_TREE } from "../records/record.ts";
import type { RecordStore } from "../record-store.ts";
import {
  entriesEnd,
  entriesStart,
  leafOf,
  PAGE_DATABASE_SHIFT,
  PAGE_HEADER_WORDS,
  isWholeLeaf,
  WORD_COUNT,
  WORD_IMAGE_VERSION,
  WORD_SLOT,
  WORD_EXPIRING,
} from "../tables/table-page.ts";
import type { EntryReader, OwnedEntry } from "./entry-reader.ts";
import { imageIn, isImageOf, readImage, cachedOf, summaryOf } from "./leaf-image.ts";
import { coldLeavesIn, positionOfLeaf } from "./leaf-walk.ts";
import { byLocation, type EntryLocation, keyOf } from "./value-log.ts";
import { LeafMark, needsMerge, setMark } from "./partial-leaf.ts";
import { LoadedLeaves } from "./loaded-leaves.ts";
import type { PinnedImages } from "./pinned-images.ts";
import { UNIT_BYTES } from "../records/segments.ts";
import { entriesBytes } from "../collections/tree-roots.ts";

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

/**
 * What a leaf is loaded for: all its records, one of them, a new image with its changes, or a
 * search index.
 */
type LoadPurpose = "leaf" | "record" | "merge" | "index";

export class LeafResidency {
  /** The number of leaf loads, and the number and size of the loads for merges and indexes. */
  loadCount = 0;
  mergeCount = 0;
  mergedBytes = 0;
  readonly loaded: LoadedLeaves;
  /** Set while a local snapshot is writing images. */
  pinnedImages: PinnedImages | null = null;
  readonly #store: RecordStore;
  readonly #reader: EntryReader;
  readonly #stats: CacheStats;
  /** Scratch space for the hash and the reference of each loaded record. */
  #entries = new Int32Array(0);

  constructor(store: RecordStore, reader: EntryReader, stats: CacheStats) {
    this.#store = store;
    this.#reader = reader;
    this.#stats = stats;
    this.loaded = new LoadedLeaves(store);
    store.table.loadLeaf = (cold) => this.loadNow(cold);
  }

  /** Returns the cold or partial leaf for a hash, or 0 if the leaf is whole or does not exist. */
  find(db: StoredDatabase, slot: number, hash: number): number {
    const root = db.roots[slot]!;
    if (root === 0) return 0;
    const { words } = this.#store.arena;
    const leaf = leafOf(words, root, hash);
    return isWholeLeaf(words, leaf) ? 0 : leaf;
  }

  /** Returns the leaf that a lookup of the last hashed key would have to load, or 0. */
  findForKey(db: StoredDatabase, view: DataView, offset: number, length: number): number {
    const { keyHash, slot, table } = this.#store;
    const leaf = this.find(db, slot, keyHash);
    return leaf === 0 || table.findCached(leaf, keyHash, view, offset, length) !== 0 ? 0 : leaf;
  }

  /**
   * Loads the whole leaf of the last hashed key, for a write that may remove the key.
   *
   * @throws DbError `VALUE_CORRUPT` if the leaf is corrupt.
   */
  loadForRemoval(db: StoredDatabase): void {
    const { arena, keyHash, slot } = this.#store;
    const root = this.#store.rootOf(db, slot);
    if (root === 0) return;
    const leaf = leafOf(arena.words, root, keyHash);
    setMark(arena, isWholeLeaf(arena.words, leaf) ? leaf : this.loadNow(leaf), LeafMark.needed);
  }

  /** Returns whether a leaf's image is known to be corrupt, and is not being repaired. */
  isLost(leaf: number): boolean {
    return this.#reader.corruptionAt(this.locationOf(leaf)) !== undefined;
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
  loadNow(cold: number): number {
    const words = this.#store.arena.words[cold >>> 16]!;
    const base = (cold & 0xffff) << 2;
    const isExpected = (entry: Uint8Array): boolean => isImageOf(words, base, entry);
    const ownerOf = (): TablePosition => positionOfLeaf(this.#store, cold);
    const entry = this.#reader.readNow(imageOf(words, base), isExpected, ownerOf, true);
    this.#stats.awaited++;
    return this.#install(cold, entry, "record");
  }

  /**
   * Like `#loadNow`, but on the only replica of a shard, a corrupt leaf stays cold instead of
   * causing an error. A `skippingCursor` then sees only its cached records.
   */
  loadUnlessLost(cold: number): number {
    try {
      return this.loadNow(cold);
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
  fetch(
    db: StoredDatabase,
    slot: number,
    hash: number,
    purpose: LoadPurpose = "leaf",
  ): Promise<void> | null {
    const cold = this.find(db, slot, hash);
    if (cold === 0) return null;
    const location = this.locationOf(cold);
    const words = this.#store.arena.words[cold >>> 16]!;
    const base = (cold & 0xffff) << 2;
    const entryNow = this.#reader.readIfFast(location, (found) => isImageOf(words, base, found));
    if (entryNow !== null) {
      this.#stats.fetched++;
      this.#install(cold, entryNow, purpose);
      return null;
    }
    // Copy the header, because the page may have been reused by the time the read completes.
    const header = words.slice(base, base + PAGE_HEADER_WORDS);
    return this.#reader.fetch(
      { db, slot, hash, location },
      (entry) => isImageOf(header, 0, entry),
      (entry) => this.#onImageRead(db, slot, hash, location, entry, purpose),
      this.bytesOf(cold),
    );
  }

  /** Like `fetch`, for many leaves. */
  fetchAll(
    positions: readonly TablePosition[],
    purpose: LoadPurpose = "leaf",
  ): Promise<void> | null {
    const pending: Promise<void>[] = [];
    for (const { db, slot, hash } of positions) {
      const arrival = this.fetch(db, slot, hash | 0, purpose);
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
      this.#install(leaf, entry, "leaf");
    }
    return bytes;
  }

  /** Installs an image from `EntryReader.readAll`, if it is the one that its leaf refers to. */
  onBatchRead({ db, slot, hash, location }: OwnedEntry, entry: Uint8Array): void {
    const cold = this.#store.contains(db) ? this.find(db, slot, hash | 0) : 0;
    const { words } = this.#store.arena;
    if (cold !== 0 && isImageOf(words[cold >>> 16]!, (cold & 0xffff) << 2, entry))
      this.#onImageRead(db, slot, hash | 0, location, entry, "leaf");
  }

  /** Installs an image that was read, unless its leaf has been loaded or offloaded again since. */
  #onImageRead(
    db: StoredDatabase,
    slot: number,
    hash: number,
    { file, offset }: EntryLocation,
    entry: Uint8Array,
    purpose: LoadPurpose,
  ): void {
    if (!this.#store.contains(db)) return;
    const cold = this.find(db, slot, hash);
    if (cold === 0) return;
    const now = this.locationOf(cold);
    if (now.file !== file || now.offset !== offset) return;
    this.#stats.fetched++;
    this.#install(cold, entry, purpose);
  }

  #install(cold: number, entry: Uint8Array, purpose: LoadPurpose): number {
    const { arena, byId, table } = this.#store;
    const words = arena.words[cold >>> 16]!;
    const base = (cold & 0xffff) << 2;
    const db = byId[words[base]! >>> PAGE_DATABASE_SHIFT]!;
    const count = words[base + WORD_COUNT]!;
    if (this.#entries.length < count * 2) this.#entries = new Int32Array(count * 2);
    if (failpoints.reached !== null && needsMerge(this.#store, cold))
      failpoints.reached?.("keys.merging");
    this.pinnedImages?.beforeLoad(cold);
    const image = imageIn(entry);
    readImage(arena, image, db.id, this.#entries);
    this.#adoptEntries(cold, count);
    const leaf = table.makeWhole(db, cold, this.#entries, count);
    setMark(arena, leaf, purpose === "leaf" ? LeafMark.needed : LeafMark.loaded);
    if (purpose !== "leaf") this.loaded.push(leaf);
    if (purpose === "merge" || purpose === "index") {
      this.mergeCount++;
      this.mergedBytes += image.length;
    }
    this.loadCount++;
    this.#reader.cache.onLoad(image.length);
    failpoints.reached?.("keys.loaded");
    return leaf;
  }

  /** Replaces the loaded records that a leaf has cached, and indexes the others' expiration. */
  #adoptEntries(leaf: number, count: number): void {
    const { arena, expiry, nowMs, ownership } = this.#store;
    const entries = this.#entries;
    const words = arena.words[leaf >>> 16]!;
    // The keys of a migrating slot enter the expiration index only if the migration is aborted.
    const mayExpire =
      words[((leaf & 0xffff) << 2) + WORD_EXPIRING] !== 0 &&
      !ownership.isMigrating(words[((leaf & 0xffff) << 2) + WORD_SLOT]! & 0xffff);
    let next = entriesStart(leaf);
    for (let at = 0; at < count * 2; at += 2) {
      if (!mayExpire && words[next + 1] === 0) break;
      const ref = entries[at + 1]! >>> 0;
      const cached = words[next] === entries[at] ? words[next + 1]! >>> 0 : 0;
      // Keys need to be compared only if the next record has the same hash.
      const isAmbiguous = cached !== 0 && at + 2 < count * 2 && entries[at + 2] === entries[at];
      if (isAmbiguous ? keyOf(arena, ref).equals(keyOf(arena, cached)) : cached !== 0) {
        arena.retire(ref);
        entries[at + 1] = cached;
        next += 2;
        continue;
      }
      const expireAt = mayExpire ? arena.expireAt(ref) : NO_EXPIRY;
      if (expireAt !== NO_EXPIRY) expiry.link(ref, expireAt, nowMs);
    }
    invariant(words[next + 1] === 0, "the image of a partial leaf has the keys that are cached");
  }

  /** Drops all records of a leaf. It must be called between commands. */
  offload(db: StoredDatabase, leaf: SavedLeaf): void {
    this.drop(db, leaf, cachedOf(this.#store.arena, leaf));
  }

  /**
   * Drops records from memory, which replaces their leaf's page. Call it only between commands.
   *
   * @param refs Records that are `savedAmong` those of the leaf, in table order.
   * @returns The memory that the records took.
   */
  drop(db: StoredDatabase, leaf: number, refs: readonly Ref[]): number {
    const { arena, expiry, isTentative, tableGrowth } = this.#store;
    invariant(!isTentative, "nothing is offloaded during tentative writes");
    if (refs.length === 0) return 0;
    let bytes = arena.liveUnits * UNIT_BYTES + arena.largeBytes;
    const info = this.#infoWithout(leaf, refs);
    const page = arena.words[leaf >>> 16]!;
    const end = entriesEnd(page, leaf);
    const cached: number[] = [];
    let dropped = 0;
    for (let at = entriesStart(leaf); at < end; at += 2) {
      const ref = page[at + 1]! >>> 0;
      if (ref === 0) continue;
      if (dropped === refs.length || ref !== refs[dropped]) {
        cached.push(page[at]!, page[at + 1]!);
        continue;
      }
      dropped++;
      const head = arena.words[ref >>> 16]![(ref & 0xffff) << 2]!;
      if ((head & FLAG_TIME) !== 0) expiry.unlink(ref);
      if ((head & FLAG_TREE) !== 0) {
        bytes += entriesBytes(arena, ref);
        this.#store.freeOffloadedTrees(ref);
      }
      arena.retire(ref);
    }
    invariant(dropped === refs.length, "the dropped records are in their leaf");
    tableGrowth.makeCold(db, leaf, info, cached);
    this.#store.table.changes++;
    if (cached.length === 0) failpoints.reached?.("keys.offloaded");
    else failpoints.reached?.("keys.trimmed");
    return bytes - arena.liveUnits * UNIT_BYTES - arena.largeBytes;
  }

  /** Returns the metadata that a leaf's cold page has, or would have if the leaf were offloaded. */
  coldInfoOf(leaf: SavedLeaf): ColdLeafInfo {
    return this.#infoWithout(leaf, cachedOf(this.#store.arena, leaf));
  }

  /** Describes the records that are absent from a leaf once `refs` have been dropped. */
  #infoWithout(leaf: number, refs: readonly Ref[]): ColdLeafInfo {
    const { arena } = this.#store;
    const words = arena.words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    const image = imageOf(words, base);
    invariant(
      image.file !== 0 && image.file !== IMAGE_PENDING,
      "a leaf is offloaded only if the value log has its image",
    );
    const absent = isWholeLeaf(arena.words, leaf) ? undefined : absentOf(arena.words, leaf);
    const summary =
      absent !== undefined && refs.length === 0 ? absent : summaryOf(arena, refs, [], absent);
    const versionAt = base + WORD_IMAGE_VERSION;
    return coldLeafInfoOf(summary, image, words[versionAt]!, words[versionAt + 1]!);
  }
}

async function allOf(arrivals: readonly Promise<void>[]): Promise<void> {
  await Promise.all(arrivals);
}
