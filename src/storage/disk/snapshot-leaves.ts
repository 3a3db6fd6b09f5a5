// Provides the leaf images (value log entries with the records of a hash table leaf) to which a
// local snapshot refers instead of containing records. An image that matches the snapshot's pinned
// state is reused. Other leaves get a new image. See docs/internals/value-log.md.
import { limits } from "../../base/limits/limits.ts";
import { Buffer } from "node:buffer";
import { bufferPool } from "../../base/buffer-pool.ts";
import { compareBytes } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { slotOf } from "../../base/slot.ts";
import { type Ref, SYSTEM_DATABASE } from "../keyspace.ts";
import {
  type ColdLeafInfo,
  coldLeafInfoOf,
  imageIndexOf,
  type LeafSummary,
} from "../tables/cold-page.ts";
import type { StoredDatabase, TablePosition } from "../tables/database.ts";
import type { Pin } from "../snapshots/pins.ts";
import { TWO_32 } from "../records/record.ts";
import { RefQueue } from "../records/ref-queue.ts";
import { UNIT_BYTES } from "../records/segments.ts";
import type { KeyspaceStore } from "../store.ts";
import { DEPTH_MASK, DEPTH_SHIFT, hashEndOf, PageKind, WORD_PREFIX } from "../tables/table-page.ts";
import { markImagePending, hasImage, resolvePendingImage, nextBatchId } from "./leaf-batch.ts";
import {
  eachEntry,
  hasLocation,
  imageBytesOf,
  fitsInImage,
  type LeafRecords,
  summaryOf,
  writeImage,
} from "./leaf-image.ts";
import { leafAt } from "./leaf-walk.ts";
import { attachLocation, writeLongEntry } from "./long-entry.ts";
import { type HashedRecord, BeforeImageQueue } from "./before-image-queue.ts";
import { PinnedImages } from "./pinned-images.ts";
import { byLocation, EntryGroup, type EntryLocation, type ValueLocation } from "./value-log.ts";

/**
 * The limit for queued before-images, which are records that were replaced or removed after the
 * snapshot began. Beyond it, the snapshot stops writing leaf images.
 */
const BEFORE_IMAGE_BYTES_MAX = 128 * 1024 * 1024;
/** A leaf with more before-images has lost most of its keys, and is written as separate records. */
const LEAF_BEFORE_IMAGES_MAX = 64;
/** The bytes that are written per snapshot chunk, which takes about a millisecond. */
const STEP_BYTES = 256 * 1024;
const BUFFER_BYTES = 2 * STEP_BYTES;
/** A position after all operations of a log entry. */
const POSITION_MAX = 0xffff;

/** Bytes that are waiting to be written to their reserved location. */
interface PendingWrite {
  readonly location: EntryLocation;
  /** The entry is in `buffer`, from the offset `at`. */
  readonly buffer: Buffer;
  readonly at: number;
}

/** A value that is being written to the value log, and the identity and version of its record. */
interface SavedValue {
  readonly ref: Ref;
  readonly hash: number;
  readonly index: number;
  readonly position: number;
  readonly value: ValueLocation;
}

/** A leaf whose image is being written. */
interface PendingLeaf {
  readonly tablePosition: TablePosition;
  readonly values: readonly SavedValue[];
  /** The location of the image, or null if the leaf has changed since the state was pinned. */
  readonly image: EntryLocation | null;
}

export class SnapshotLeaves {
  /** The before-images that are in no leaf image, and must be written into the snapshot itself. */
  readonly standalone: RefQueue = new RefQueue();
  /** If false, data that is not in the value log yet is written into the snapshot itself. */
  #writes: boolean;
  readonly #store: KeyspaceStore;
  readonly #pin: Pin;
  readonly #batch = nextBatchId();
  readonly #beforeImages = new BeforeImageQueue();
  readonly #pinnedImages: PinnedImages;
  #beforeImageBytes = 0;
  /**
   * In the pin's slot, before-images up to this hash have become standalone. No image may cover
   * that range, even if the scan pauses and then finds other leaves in it.
   */
  #standaloneEnd = 0;
  #pendingWrites: PendingWrite[] = [];
  #pendingLeaves: PendingLeaf[] = [];
  /** The uncompressed size of the pending writes, which measures the work spent on them. */
  #plainBytes = 0;
  /** Set while a large value must be written before its leaf. `Pin.partial` holds its record. */
  #long: { readonly db: StoredDatabase; readonly hash: number } | null = null;
  /** The buffer for the pending writes. It is reused after they have completed. */
  #buffer = Buffer.alloc(0);
  #bufferAt = 0;

  constructor(store: KeyspaceStore, pin: Pin, writes: boolean) {
    this.#store = store;
    this.#pin = pin;
    this.#writes = writes;
    this.#pinnedImages = new PinnedImages(store, pin);
    if (writes) store.residency!.leaves.pinnedImages = this.#pinnedImages;
  }

  /** Whether any writes are pending. */
  get isWriting(): boolean {
    return this.#plainBytes > 0 || this.#long !== null;
  }

  /** Whether the last leaf must be requested again after a large value has been written. */
  get isWaiting(): boolean {
    return this.#long !== null;
  }

  /** Whether enough writes are pending for one step. */
  get isFull(): boolean {
    return this.#plainBytes >= STEP_BYTES;
  }

  /** Takes over the before-images that the pin has collected since the last call. */
  collectBeforeImages(): void {
    const { arena } = this.#store;
    const { beforeImages } = this.#pin;
    for (let ref = beforeImages.shift(); ref !== 0; ref = beforeImages.shift()) {
      // The system database is never stored in the value log.
      if (!this.#writes || this.#pin.numberOf(arena.databaseOf(ref)) === SYSTEM_DATABASE) {
        this.standalone.push(ref);
        continue;
      }
      const view = arena.views[ref >>> 16]!;
      const keyAt = arena.keyOffset(ref);
      const keyLength = arena.keyLength(ref);
      const hash = this.#store.hashOf(view, keyAt, keyLength) >>> 0;
      this.#keep(arena.databaseOf(ref), slotOf(view, keyAt, keyLength), { ref, hash });
    }
    if (this.#beforeImageBytes > BEFORE_IMAGE_BYTES_MAX) this.#stopWritingImages();
  }

  /** Queues a before-image until the scan reaches its leaf. */
  #keep(database: number, slot: number, record: HashedRecord): void {
    this.#beforeImages.add(database, slot, record);
    this.#beforeImageBytes += this.#store.arena.unitsOf(record.ref) * UNIT_BYTES;
  }

  /** Stops writing leaf images. Before-images and their neighbors go into the snapshot itself. */
  #stopWritingImages(): void {
    const { leaves } = this.#store.residency!;
    if (leaves.pinnedImages === this.#pinnedImages) leaves.pinnedImages = null;
    this.#writes = false;
    this.#beforeImageBytes = 0;
    for (const ref of this.#beforeImages.takeAll()) this.standalone.push(ref);
  }

  /** Returns an upper bound for the number of pinned records in the range of a leaf. */
  recordsMax(db: StoredDatabase, leaf: number): number {
    const { leaves } = this.#store.residency!;
    const images = this.#beforeImages.count(db.id, this.#pin.slot);
    return leaves.keyCountOf(leaf) + Math.min(images, LEAF_BEFORE_IMAGES_MAX);
  }

  /**
   * Returns the snapshot's reference to the leaf at the pin's position. Null means that the caller
   * must write the records themselves or, if {@link isWaiting} is set, call again later.
   */
  coldInfoOf(db: StoredDatabase, leaf: number): ColdLeafInfo | null {
    const store = this.#store;
    const pin = this.#pin;
    const words = store.arena.words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    if (words[base + WORD_PREFIX]! >>> 0 !== pin.hash || pin.hash < this.#standaloneEnd)
      return null;
    if (hasImage(store, leaf) && imageIndexOf(words, base) <= pin.index) {
      return store.residency!.leaves.coldInfoOf(leaf);
    }
    if (!this.#writes || pin.numbers[pin.at] === SYSTEM_DATABASE) return null;
    const pinned = this.#pinnedImages.take(leaf);
    // A longer leaf may need more space in the chunk than `recordsMax` has asked for.
    if (pinned !== null && pinned.count <= LEAF_BEFORE_IMAGES_MAX) {
      for (const { ref } of this.#takeBeforeImages(db, hashEndOf(words, base)))
        store.arena.retire(ref);
      return pinned;
    }
    // The image of a cold or partial leaf has too many or too few writes. Load it to compare the
    // records' versions.
    const isCold = (words[base]! & 0xff) !== PageKind.leaf;
    return this.#writeLeaf(db, isCold ? store.table.loadLeaf(leaf) : leaf);
  }

  #writeLeaf(db: StoredDatabase, leaf: number): ColdLeafInfo | null {
    const { arena } = this.#store;
    const end = hashEndOf(arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2);
    const images = this.#takeBeforeImages(db, end);
    const records = this.#recordsOf(leaf, images);
    if (records.refs.length === 0) return null;
    const { leaves } = this.#store.residency!;
    const isSame = images.length === 0 && records.refs.length === leaves.keyCountOf(leaf);
    // The leaf was offloaded after the pin, but has not changed since the pin.
    if (isSame && hasImage(this.#store, leaf))
      return this.#pinnedInfoOf(leaves.coldInfoOf(leaf), leaves.locationOf(leaf));
    const isShort = images.length <= LEAF_BEFORE_IMAGES_MAX;
    if (!isShort || !records.refs.every((ref) => this.#canBeWritten(ref))) {
      for (const { ref } of images) this.standalone.push(ref);
      if (images.length > 0) this.#standaloneEnd = end;
      return null;
    }
    const long = records.refs.findIndex((ref) => this.#isLong(ref));
    if (long !== -1) {
      this.#writeLong(db, records.refs[long]!, records.hashes[long]! >>> 0, images);
      return null;
    }
    const info = this.#write(db, leaf, records, isSame);
    for (const { ref } of images) arena.retire(ref);
    return info;
  }

  /** Ends the pin's current slot. Its remaining before-images are moved to `standalone`. */
  finishSlot(db: StoredDatabase): void {
    for (const { ref } of this.#takeBeforeImages(db, Infinity)) this.standalone.push(ref);
    this.#standaloneEnd = 0;
  }

  /**
   * Dequeues the before-images from the pin's position up to the hash `end`. Earlier ones become
   * standalone. They are left from a leaf in whose middle the scan resumed, and no lookup would
   * find them in the image of another leaf.
   */
  #takeBeforeImages(db: StoredDatabase, end: number): HashedRecord[] {
    const { arena } = this.#store;
    const taken = this.#beforeImages.take(db.id, this.#pin.slot, end);
    for (const { ref } of taken) this.#beforeImageBytes -= arena.unitsOf(ref) * UNIT_BYTES;
    let passed = 0;
    for (; passed < taken.length && taken[passed]!.hash < this.#pin.hash; passed++)
      this.standalone.push(taken[passed]!.ref);
    return passed === 0 ? taken : taken.slice(passed);
  }

  /** Returns whether a record's value is in the value log, or can be written to it. */
  #canBeWritten(ref: Ref): boolean {
    const { arena, residency } = this.#store;
    if (fitsInImage(arena, ref)) return true;
    if (arena.hasExpiringElements(ref) || arena.hasDelayed(ref)) return false;
    if (residency!.pager.usesPages(ref)) return false;
    return residency!.entryBytesOf(ref) <= limits.valueEntryBytesMax;
  }

  /** Returns whether a value is not in the value log yet and must be written in pieces. */
  #isLong(ref: Ref): boolean {
    const { arena, residency } = this.#store;
    return (
      !fitsInImage(arena, ref) && residency!.entryBytesOf(ref) >= limits.wholeValueEntryBytesMax
    );
  }

  /**
   * Schedules a large value for the next {@link flush}, after which its leaf is requested again.
   */
  #writeLong(db: StoredDatabase, ref: Ref, hash: number, images: readonly HashedRecord[]): void {
    const pin = this.#pin;
    invariant(pin.partial === 0, "one record is written at a time");
    pin.partial = ref;
    pin.isPartialBeforeImage = false;
    for (const image of images) {
      if (image.ref === ref) pin.isPartialBeforeImage = true;
      else this.#keep(db.id, pin.slot, image);
    }
    this.#long = { db, hash };
  }

  /** Returns the pinned records in the range of a leaf, in table order. */
  #recordsOf(leaf: number, images: readonly HashedRecord[]): LeafRecords {
    const { arena } = this.#store;
    const words = arena.words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    const depth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    const refs: Ref[] = [];
    const hashes: number[] = [];
    eachEntry(arena, leaf, (ref, hash) => {
      if (arena.versionIndex(ref) > this.#pin.index) return;
      refs.push(ref);
      hashes.push(hash);
    });
    // The records are in order already, and few before-images have to be merged into them.
    for (const { ref, hash } of images) {
      let at = refs.length;
      for (; at > 0; at--) {
        const order = (hashes[at - 1]! >>> 0) - hash || this.#compareKeys(refs[at - 1]!, ref);
        if (order < 0) break;
        refs[at] = refs[at - 1]!;
        hashes[at] = hashes[at - 1]!;
      }
      refs[at] = ref;
      hashes[at] = hash | 0;
    }
    const prefix = words[base + WORD_PREFIX]!;
    return { slot: this.#pin.slot, depth, prefix, refs, hashes, locations: [] };
  }

  #compareKeys(left: Ref, right: Ref): number {
    const { arena } = this.#store;
    return compareBytes(
      arena.bytes[left >>> 16]!,
      arena.keyOffset(left),
      arena.keyLength(left),
      arena.bytes[right >>> 16]!,
      arena.keyOffset(right),
      arena.keyLength(right),
    );
  }

  /** @param isSame Whether no key has changed since the pin, so the leaf gets the image too. */
  #write(db: StoredDatabase, leaf: number, records: LeafRecords, isSame: boolean): ColdLeafInfo {
    const { arena, residency } = this.#store;
    const { refs, slot, depth, prefix, hashes } = records;
    const saved: SavedValue[] = [];
    const values = refs.map((ref, number) => {
      if (fitsInImage(arena, ref)) return undefined;
      const plainLength = residency!.entryBytesOf(ref);
      const buffer = this.#bufferFor(plainLength);
      const length = residency!.writeEntry(ref, buffer, 0);
      const { file, offset } = this.#add(length, EntryGroup.values);
      const value = { file, offset, length, plainLength };
      const index = arena.versionIndex(ref);
      saved.push({
        ref,
        hash: hashes[number]!,
        index,
        position: arena.versionPosition(ref),
        value,
      });
      return value;
    });
    const buffer = this.#bufferFor(imageBytesOf(arena, refs, (ref) => !fitsInImage(arena, ref)));
    const { compression } = residency!.reader.log;
    const located = { slot, depth, prefix, refs, hashes, locations: values };
    const imageBytes = writeImage(arena, located, buffer, 0, compression);
    const image = this.#add(imageBytes, EntryGroup.images);
    if (isSame) markImagePending(this.#store, leaf, this.#batch, this.#pin.index, POSITION_MAX);
    const leafPosition = { db, slot, hash: prefix };
    this.#pendingLeaves.push({
      tablePosition: leafPosition,
      values: saved,
      image: isSame ? image : null,
    });
    return this.#pinnedInfoOf(summaryOf(arena, refs, values), image);
  }

  /** Describes an image that has exactly the pinned records of its range. */
  #pinnedInfoOf(summary: LeafSummary, image: EntryLocation): ColdLeafInfo {
    const { index } = this.#pin;
    const high = Math.floor(index / TWO_32) | (POSITION_MAX << 16);
    return coldLeafInfoOf(summary, image, index | 0, high);
  }

  /**
   * Reserves a location for the entry at the start of the last `#bufferFor` buffer, and queues it.
   */
  #add(length: number, group: EntryGroup): EntryLocation {
    const location = this.#store.residency!.reader.log.reserve(length, group);
    this.#pendingWrites.push({ location, buffer: this.#buffer, at: this.#bufferAt });
    this.#bufferAt += length;
    return location;
  }

  /** Returns the next part of the shared buffer. */
  #bufferFor(length: number): Buffer {
    this.#plainBytes += length;
    if (this.#buffer.length - this.#bufferAt < length) {
      this.#buffer = Buffer.allocUnsafeSlow(Math.max(BUFFER_BYTES, length));
      this.#bufferAt = 0;
    }
    return this.#buffer.subarray(this.#bufferAt, this.#bufferAt + length);
  }

  /** Performs the pending writes. Returns null if there are none. Rejects with the disk's error. */
  flush(): Promise<void> | null {
    return this.isWriting ? this.#flush() : null;
  }

  async #flush(): Promise<void> {
    const [pending, expected] = [this.#pendingWrites, this.#pendingLeaves];
    this.#pendingWrites = [];
    this.#pendingLeaves = [];
    this.#plainBytes = 0;
    this.#bufferAt = 0;
    pending.sort((left, right) => byLocation(left.location, right.location));
    await this.#finish(pending, expected);
    if (this.#long !== null) await this.#finishLong(this.#long);
  }

  async #finishLong({ db, hash }: { db: StoredDatabase; hash: number }): Promise<void> {
    const [store, pin] = [this.#store, this.#pin];
    const location = pin.isReleased ? null : await writeLongEntry(store, pin);
    this.#long = null;
    if (location === null) return;
    const { partial, isPartialBeforeImage } = pin;
    attachLocation(store, partial, location);
    pin.partial = 0;
    if (isPartialBeforeImage) this.#keep(db.id, pin.slot, { ref: partial, hash });
  }

  async #finish(pending: readonly PendingWrite[], expected: readonly PendingLeaf[]): Promise<void> {
    const { log } = this.#store.residency!.reader;
    for (let from = 0; from < pending.length;) {
      const { location } = pending[from]!;
      let { length } = location;
      let to = from + 1;
      // Combine entries that are adjacent in a file into one write.
      for (; to < pending.length; to++) {
        const next = pending[to]!;
        const isNext =
          next.location.file === location.file && next.location.offset === location.offset + length;
        if (!isNext) break;
        length += next.location.length;
      }
      const all = bufferPool.acquire(length);
      for (const { location: own, buffer, at } of pending.slice(from, to))
        buffer.copy(all, own.offset - location.offset, at, at + own.length);
      try {
        await log.write(all.subarray(0, length), { ...location, length });
      } catch (error) {
        this.#cancel(pending.slice(from));
        throw error;
      }
      bufferPool.release(all);
      from = to;
    }
    this.#store.freePending();
    for (const each of expected) this.#attachLocations(each);
  }

  #cancel(writes: readonly PendingWrite[]): void {
    for (const { location } of writes.toReversed())
      this.#store.residency!.reader.log.cancelReservation(location);
  }

  #attachLocations({ tablePosition, values, image }: PendingLeaf): void {
    const store = this.#store;
    const { arena } = store;
    const expecting = image === null ? 0 : resolvePendingImage(store, tablePosition, this.#batch);
    const leaf = expecting === 0 ? leafAt(store, tablePosition) : expecting;
    if (leaf === 0 || (expecting === 0 && values.length === 0)) return;
    let found = 0;
    eachEntry(arena, leaf, (ref, hash) => {
      const saved = values.find((each) => each.ref === ref && each.hash === hash);
      if (saved === undefined || hasLocation(arena, ref)) return;
      const { index, position, value } = saved;
      if (arena.versionIndex(ref) !== index || arena.versionPosition(ref) !== position) return;
      attachLocation(store, ref, value);
      found++;
    });
    // A value that was offloaded during the write has a different location than in the image.
    const isWhole = expecting !== 0 && found === values.length;
    if (isWhole) store.tableGrowth.setImage(leaf, image!);
  }

  /** Frees all before-images that this object retains, and cancels writes that have not started. */
  release(): void {
    const { arena } = this.#store;
    this.#cancel(this.#pendingWrites);
    this.#pendingWrites = [];
    this.#pendingLeaves = [];
    this.#stopWritingImages();
    for (let ref = this.standalone.shift(); ref !== 0; ref = this.standalone.shift())
      arena.retire(ref);
  }
}
