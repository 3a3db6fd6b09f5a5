// Writes a snapshot as chunks, one at a time, while the keyspace continues to change. A pin (see
// pins.ts) keeps the state at the start of the snapshot readable.
import { ByteWriter } from "../../base/byte-cursor.ts";
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { type Ref, SYSTEM_DATABASE } from "../keyspace.ts";
import type { SlotRun } from "../ownership.ts";
import type { Pin } from "./pins.ts";
import type { RefQueue } from "../records/ref-queue.ts";
import { NO_SPACE, RecordWriter, STARTED, WROTE } from "./record-writer.ts";
import {
  CHUNK_BYTES_MIN,
  CHUNK_VERSION,
  CHUNK_VERSION_BY_HASH,
  END_ITEM_BYTES,
  shardItemOf,
  ChunkItem,
  leafItemBytes,
  PART_HEADER_BYTES,
  PIECE_LENGTH_BYTES,
  putLeaf,
  putShard,
  putSlotRuns,
  REMOVAL_BYTES,
  REMOVALS_HEADER_BYTES,
  writeChunkHeader,
  type ShardItem,
  SLOT_RUN_BYTES,
  SLOTS_HEADER_BYTES,
} from "./format.ts";
import type { KeyspaceStore } from "../store.ts";
import {
  DEPTH_MASK,
  DEPTH_SHIFT,
  hashEndOf,
  isWholeLeaf,
  leafOf,
  PageKind,
  WORD_COUNT,
  WORD_PREFIX,
} from "../tables/table-page.ts";
import { imageIndexOf } from "../tables/cold-page.ts";
import { hasImage } from "../disk/leaf-batch.ts";
import { LeafExporter } from "../disk/leaf-exporter.ts";
import { KeyReadAhead } from "../disk/read-ahead.ts";
import { SnapshotLeaves } from "../disk/snapshot-leaves.ts";
import { TableCursor, PREFETCH_ENTRIES } from "../tables/table-cursor.ts";
import { setUint53 } from "../../base/bytes.ts";

/**
 * The maximum records examined per call. It bounds the time if most records are newer than the pin.
 */
const STEPS_MAX = 8192;

/**
 * A call may load one leaf into a full cache for this many bytes of the cache's margin. If it
 * stopped at the first one, a snapshot under write load would advance by one leaf per call.
 */
const MARGIN_BYTES_PER_LOAD = 4096;

const HASH_MAX = 0xffffffff;
/** An additional result of writing: the leaf must be written as separate records. */
const AS_RECORDS = 3;

/** Produces the chunks of a snapshot of the keyspace, as it was when this object was created. */
export class KeyspaceSnapshot {
  /** The version of the last log entry that the state includes. See `Keyspace.writeVersion`. */
  readonly index: number;
  /**
   * For a transfer between disk engines, the source of the leaves that are sent beside the chunks.
   * The caller takes its bytes first, and requests a chunk only if there are none.
   */
  readonly exporter: LeafExporter | null;
  readonly #version: number;
  readonly #store: KeyspaceStore;
  readonly #pin: Pin;
  readonly #cursor: TableCursor;
  /**
   * For a local snapshot, writes and references leaf images, which are value log entries with the
   * records of a hash table leaf. Null if the snapshot is for another node.
   */
  readonly #leaves: SnapshotLeaves | null;
  /**
   * The before-images (pinned records that have left their tables) to write as separate records.
   */
  readonly #beforeImages: RefQueue;
  readonly #removals: Float64Array;
  readonly #lastFlushIndex: number;
  readonly #keys: number[];
  /** The shard's ownership data. Null if it is in its initial state. */
  readonly #shard: ShardItem | null;
  readonly #slotRuns: readonly SlotRun[];
  #runAt = 0;
  #removalSlot = 0;
  #chunks = 0;
  #records = 0;
  #isEnded = false;
  /**
   * Whether the cache is full after this stream loaded leaves that were offloaded since the pin.
   */
  #hasFilledCache = false;
  readonly #out: RecordWriter;
  readonly #ahead: KeyReadAhead | null;
  /** Loads changed partial leaves, and the reads for which the scan is waiting. */
  readonly #merger: KeyReadAhead;
  #merging: Promise<unknown> | null = null;

  /**
   * @param isLocal Whether the snapshot is only for this node, so it may refer to the value log.
   * @param writesLeaves Whether data that is not in the value log is written there, not into
   *   chunks. If the snapshot is not local, the value log is that of the receiver.
   */
  constructor(store: KeyspaceStore, isLocal: boolean, writesLeaves: boolean) {
    invariant(!store.isTentative, "no state is pinned during tentative writes");
    store.freePending();
    const numbers: number[] = [];
    for (const [number, database] of store.databases.entries()) {
      if (database.keys > 0) numbers.push(number);
    }
    this.index = store.writeIndex;
    this.#version = store.keepsFieldOrder ? CHUNK_VERSION : CHUNK_VERSION_BY_HASH;
    this.#store = store;
    const databases = numbers.map((number) => store.databases[number]!);
    this.#pin = store.pins.addSnapshot(store.writeIndex, databases, numbers);
    this.#cursor = new TableCursor(store.arena, null);
    this.#leaves = isLocal ? new SnapshotLeaves(store, this.#pin, writesLeaves) : null;
    this.#beforeImages = this.#leaves?.standalone ?? this.#pin.beforeImages;
    this.#out = new RecordWriter(store, isLocal);
    this.#out.readsAhead = true;
    this.#out.writesPages = isLocal || writesLeaves;
    this.exporter = writesLeaves && !isLocal ? new LeafExporter(store, this.#pin) : null;
    this.#ahead = isLocal || writesLeaves ? null : new KeyReadAhead(store, this.#pin, true);
    this.#merger = new KeyReadAhead(store, this.#pin, false);
    this.#removals = store.removals.slice();
    this.#lastFlushIndex = store.lastFlushIndex;
    this.#keys = store.databases.map((database) => database.keys);
    const { ownership } = store;
    this.#shard = ownership.isInitial ? null : shardItemOf(ownership);
    this.#slotRuns = ownership.runs();
  }

  /**
   * Must be called before each chunk. It reads the data for that chunk from the value log, and
   * writes the entries that the previous chunk refers to. Returns null if there is nothing to wait
   * for.
   */
  prepare(): Promise<void> | null {
    if (this.#isEnded || this.#pin.isReleased) return null;
    const merging = this.#merging;
    this.#merging = null;
    if (merging !== null) return Promise.all([merging, this.prepare()]).then(() => undefined);
    if (this.#leaves === null) {
      const { partial } = this.#pin;
      const isDue = partial !== 0 && this.exporter?.wantsLeaves !== false;
      const pages = isDue ? this.#out.readAhead(partial) : null;
      const rest = this.exporter === null ? this.#ahead!.read() : this.exporter.prepare();
      return pages === null ? rest : Promise.all([pages, rest]).then(() => undefined);
    }
    const space = this.#hasFilledCache ? this.#store.residency!.reader.cache.waitForSpace(0) : null;
    this.#hasFilledCache = false;
    const written = this.#leaves.flush();
    return space === null ? written : Promise.all([written, space]).then(() => undefined);
  }

  /**
   * Fills a buffer with the next chunk.
   *
   * @param target At least 1 KiB. 64 KiB or more is recommended.
   * @returns The size of the chunk, or 0 if the snapshot is complete or has been released.
   * @remarks Not allowed during tentative writes. Takes about 0.2 ms per 64 KiB.
   */
  next(target: Uint8Array): number {
    const store = this.#store;
    invariant(!store.isTentative, "no snapshot is written during tentative writes");
    invariant(target.length >= CHUNK_BYTES_MIN, "a chunk buffer has at least 1 KiB");
    if (this.#isEnded || this.#pin.isReleased) return 0;
    store.freePending();
    invariant(
      this.#leaves?.isWriting !== true,
      "the writes of the previous chunk are flushed before the next chunk",
    );
    this.#leaves?.collectBeforeImages();
    this.#out.begin(target);
    if (this.#chunks === 0) this.#writeHead();
    const isHeadWritten = this.#writeSlots() && this.#writeRemovals();
    if (isHeadWritten && this.#continuePartial() && this.#writeBeforeImages() && this.#walk())
      this.#writeEnd();
    this.exporter?.endStep();
    const length = this.#out.at;
    writeChunkHeader(this.#out.view, this.#chunks++, length, this.#version);
    return length;
  }

  /**
   * Writes the locations of pages instead of their contents for collections from this size on. The
   * chunks must then be loaded into a keyspace with the same value log.
   */
  referToPages(bytesMin: number): void {
    this.#out.referredBytesMin = bytesMin;
  }

  /** Releases the pinned state. This is needed only if the stream is not read to its end. */
  release(): void {
    this.#leaves?.release();
    this.exporter?.release();
    this.#store.pins.remove(this.#pin);
  }

  #writeHead(): void {
    const out = new ByteWriter(this.#out.target, this.#out.at);
    const hasSystem = this.#keys[SYSTEM_DATABASE]! > 0;
    out.u8(ChunkItem.head).u8(Number(hasSystem)).u53(this.index).u53(this.#lastFlushIndex);
    for (let number = 0; number < SYSTEM_DATABASE; number++) out.u53(this.#keys[number]!);
    if (hasSystem) out.u53(this.#keys[SYSTEM_DATABASE]!);
    if (this.#shard !== null) putShard(out, this.#shard);
    this.#out.at = out.at;
  }

  /** Writes the slot ownership. Returns false if the chunk is full. */
  #writeSlots(): boolean {
    const runs = this.#slotRuns;
    if (this.#runAt === runs.length) return true;
    const count = Math.floor((this.#out.freeBytes - SLOTS_HEADER_BYTES) / SLOT_RUN_BYTES);
    if (count <= 0) return false;
    const some = runs.slice(this.#runAt, this.#runAt + count);
    this.#out.at = putSlotRuns(new ByteWriter(this.#out.target, this.#out.at), some).at;
    this.#runAt += some.length;
    return this.#runAt === runs.length;
  }

  /** Writes the last removal of each slot. Returns false if the chunk is full. */
  #writeRemovals(): boolean {
    if (this.#removalSlot === SLOT_COUNT) return true;
    const view = this.#out.view;
    const start = this.#out.at;
    let at = start + REMOVALS_HEADER_BYTES;
    let count = 0;
    for (; this.#removalSlot < SLOT_COUNT; this.#removalSlot++) {
      const index = this.#removals[this.#removalSlot]!;
      if (index === 0) continue;
      if (at + REMOVAL_BYTES > this.#out.target.length) break;
      view.setUint16(at, this.#removalSlot, true);
      setUint53(view, at + 2, index);
      at += REMOVAL_BYTES;
      count++;
    }
    if (count > 0) {
      view.setUint16(start, ChunkItem.removals, true);
      view.setUint16(start + 2, count, true);
      this.#out.at = at;
    }
    return this.#removalSlot === SLOT_COUNT;
  }

  /** Continues a record that spans several chunks. Returns false if the chunk is full. */
  #continuePartial(): boolean {
    const pin = this.#pin;
    if (pin.partial === 0) return true;
    this.#out.view.setUint32(this.#out.at, ChunkItem.part, true);
    this.#out.at += PART_HEADER_BYTES - PIECE_LENGTH_BYTES;
    return this.#writePiece();
  }

  /** Writes as much of the partly written record as fits. Returns false if some of it is left. */
  #writePiece(): boolean {
    const pin = this.#pin;
    if (!this.#out.writePiece(pin.partial)) return false;
    this.#records++;
    if (pin.isPartialBeforeImage) this.#store.arena.retire(pin.partial);
    pin.partial = 0;
    return true;
  }

  /** Writes the queued before-images. Returns false if the chunk is full. */
  #writeBeforeImages(): boolean {
    const { arena } = this.#store;
    const pin = this.#pin;
    const images = this.#beforeImages;
    for (let ref = images.peek(); ref !== 0; ref = images.peek()) {
      const outcome = this.#writeRecord(ref, pin.numberOf(arena.databaseOf(ref)));
      if (outcome === NO_SPACE) return false;
      images.shift();
      if (outcome === STARTED) {
        pin.isPartialBeforeImage = true;
        if (!this.#writePiece()) return false;
      } else {
        arena.retire(ref);
      }
    }
    return true;
  }

  /** Scans the tables. Returns false if the chunk is full or the call has done enough work. */
  #walk(): boolean {
    const pin = this.#pin;
    const { arena, residency, tableGrowth } = this.#store;
    const { words } = arena;
    // All copies from `#writeGroup` have been written.
    pin.reloadsUpTo = pin.index;
    let steps = STEPS_MAX;
    let loads = limits.cacheMarginBytesMin / MARGIN_BYTES_PER_LOAD;
    while (pin.at < pin.databases.length) {
      const root = pin.rootOf(pin.databases[pin.at]!, pin.slot);
      // Advance only here, so that the database is not freed while one of its records spans chunks.
      if (root === 0 || pin.hash > HASH_MAX) {
        this.#leaves?.finishSlot(pin.databases[pin.at]!);
        pin.nextSlot();
        continue;
      }
      if (this.#leaves !== null && this.#tryWriteCold(leafOf(words, root, pin.hash | 0))) continue;
      const { coldLeaves } = tableGrowth;
      this.#merging = this.#merger.mergeChanges(root);
      if (this.#merging !== null) return false;
      const leaf = leafOf(words, pin.databases[pin.at]!.roots[pin.slot]!, pin.hash | 0);
      const page = words[leaf >>> 16]!;
      const base = (leaf & 0xffff) << 2;
      const end = hashEndOf(page, base);
      steps -= 1 + page[base + WORD_COUNT]!;
      const outcome =
        this.#leaves === null ? this.#exportLeaf(leaf) : this.#writeLeaf(this.#leaves, leaf);
      if (outcome === NO_SPACE) return false;
      if (outcome === AS_RECORDS && !this.#walkLeaf(end)) return false;
      pin.hash = end;
      const hasRead = this.#leaves !== null && tableGrowth.coldLeaves < coldLeaves;
      if (hasRead && residency!.reader.cache.isFull) {
        this.#hasFilledCache = true;
        if (--loads <= 0) return false;
      }
      if (steps <= 0 || this.#leaves?.isFull === true) return false;
      if (this.#ahead?.isExhausted() === true || this.exporter?.isFull === true) return false;
    }
    if (this.exporter?.isDrained === false) return false;
    return this.#beforeImages.length === 0 && this.#leaves?.isWriting !== true;
  }

  /**
   * The fast path for most leaves of a large shard, which have been on disk since before the pin.
   * Writes the reference and moves past the leaf, or returns false.
   */
  #tryWriteCold(leaf: number): boolean {
    const pin = this.#pin;
    const out = this.#out;
    const words = this.#store.arena.words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    const prefix = words[base + WORD_PREFIX]!;
    if ((words[base]! & 0xff) === PageKind.leaf || prefix >>> 0 !== pin.hash) return false;
    if (!hasImage(this.#store, leaf) || imageIndexOf(words, base) > pin.index) return false;
    const info = this.#store.residency!.leaves.coldInfoOf(leaf);
    const bytes = leafItemBytes(info.fileUsage.length / 2);
    if (bytes > out.freeBytes) return false;
    const depth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    putLeaf(
      out.view,
      out.at,
      { database: pin.numbers[pin.at]!, slot: pin.slot, depth, prefix },
      info,
    );
    out.at += bytes;
    this.#records += info.count;
    pin.hash = hashEndOf(words, base);
    failpoints.reached?.("snapshot.coldLeaf.referenced");
    return true;
  }

  /** Passes a leaf to the exporter, if there is one. The system database always stays in memory. */
  #exportLeaf(leaf: number): number {
    const isSystem = this.#pin.numbers[this.#pin.at] === SYSTEM_DATABASE;
    return !isSystem && this.exporter?.addLeaf(leaf) === true ? WROTE : AS_RECORDS;
  }

  /** Writes a reference to an image of the leaf as it was when the state was pinned. */
  #writeLeaf(leaves: SnapshotLeaves, leaf: number): number {
    const { words: memories } = this.#store.arena;
    const pin = this.#pin;
    const words = memories[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    // In the worst case, each record has its value in a different file.
    const bytesMax = leafItemBytes(leaves.recordsMax(pin.databases[pin.at]!, leaf));
    if (bytesMax > this.#out.freeBytes) {
      return bytesMax > this.#out.target.length / 2 ? AS_RECORDS : NO_SPACE;
    }
    const depth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    const range = {
      database: pin.numbers[pin.at]!,
      slot: pin.slot,
      depth,
      prefix: words[base + WORD_PREFIX]!,
    };
    const info = leaves.coldInfoOf(pin.databases[pin.at]!, leaf);
    if (info === null) return leaves.isWaiting ? NO_SPACE : AS_RECORDS;
    putLeaf(this.#out.view, this.#out.at, range, info);
    this.#out.at += leafItemBytes(info.fileUsage.length / 2);
    this.#records += info.count;
    failpoints.reached?.("snapshot.leaf.referenced");
    return WROTE;
  }

  /** Writes a leaf's records from the pin's position up to the hash `end`. */
  #walkLeaf(end: number): boolean {
    const pin = this.#pin;
    const { arena, table } = this.#store;
    const db = pin.databases[pin.at]!;
    const leaf = leafOf(arena.words, pin.rootOf(db, pin.slot), pin.hash | 0);
    const isCold = !isWholeLeaf(arena.words, leaf);
    if (isCold) table.loadLeaf(leaf);
    let ref = this.#cursor.seek(pin.rootOf(db, pin.slot), pin.hash);
    let untouched = 0;
    while (ref !== 0 && this.#cursor.hash < end) {
      const hash = this.#cursor.hash;
      if (untouched-- === 0) {
        this.#cursor.prefetch();
        untouched = PREFETCH_ENTRIES - 1;
      }
      if (!this.#writeGroup(hash)) return false;
      pin.hash = hash + 1;
      if (pin.partial !== 0 && !this.#writePiece()) return false;
      if (this.#beforeImages.length > 0) return false;
      ref = this.#cursor.ref;
    }
    return true;
  }

  /**
   * Writes the records that have the cursor's hash. Returns false if the first does not fit. Once
   * one is written, the scan moves past the hash, so any others that do not fit are copied to the
   * before-images.
   */
  #writeGroup(hash: number): boolean {
    const { arena } = this.#store;
    const pin = this.#pin;
    const number = pin.numbers[pin.at]!;
    let isFull = false;
    let isBegun = false;
    for (
      let ref: Ref = this.#cursor.ref;
      ref !== 0 && this.#cursor.hash === hash;
      ref = this.#cursor.next()
    ) {
      if (arena.versionIndex(ref) > pin.index) continue;
      const outcome = isFull ? NO_SPACE : this.#writeRecord(ref, number);
      if (outcome === NO_SPACE) {
        if (!isBegun) return false;
        this.#beforeImages.push(arena.copy(ref));
        // The copy needs the record's trees, even if they are offloaded.
        pin.reloadsUpTo = undefined;
      }
      if (outcome !== WROTE) isFull = true;
      isBegun = true;
    }
    return true;
  }

  /** Writes a record, or only its start if it must be written in pieces. */
  #writeRecord(ref: Ref, number: number): number {
    if (this.exporter !== null && this.#store.arena.isCold(ref)) {
      if (this.exporter.isFull) return NO_SPACE;
      this.exporter.addRecord(ref, number);
      return WROTE;
    }
    const outcome = this.#out.write(ref, number);
    if (outcome === WROTE) this.#records++;
    if (outcome === STARTED) {
      this.#pin.partial = ref;
      this.#pin.isPartialBeforeImage = false;
    }
    return outcome;
  }

  #writeEnd(): void {
    if (this.#out.freeBytes < END_ITEM_BYTES) return;
    this.#out.view.setUint16(this.#out.at, ChunkItem.end, true);
    setUint53(this.#out.view, this.#out.at + 2, this.#records + (this.exporter?.records ?? 0));
    this.#out.at += END_ITEM_BYTES;
    this.#isEnded = true;
    this.release();
  }
}
