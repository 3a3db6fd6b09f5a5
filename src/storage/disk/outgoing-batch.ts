// Turns a batch of captured leaves into the bytes of a transfer between disk engines: it reads
// their images, then their values, and has corrupt entries repaired.
import type { Buffer } from "node:buffer";
import { bufferPool } from "../../base/buffer-pool.ts";
import { equalBytes, viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Pin } from "../snapshots/pins.ts";
import type { KeyspaceStore } from "../store.ts";
import { leafOf } from "../tables/table-page.ts";
import type { OwnedEntry } from "./entry-reader.ts";
import { gatherEntries, readInPieces, type WantedEntry } from "./gather-entries.ts";
import { filteredImage, rowsOf } from "./image-rows.ts";
import { imageIn, isImageOf } from "./leaf-image.ts";
import {
  captureLeaf,
  COPIED_FILE,
  LEAF_HEADER_BYTES,
  LEAF_IS_WHOLE_AT,
  LEAF_LENGTH_AT,
  type OutgoingLeaf,
} from "./outgoing-leaf.ts";
import { readLocation } from "./value-log-usage.ts";
import {
  corruptValue,
  ENTRY_HEAD_BYTES,
  type EntryLocation,
  isValueCorruption,
  keyLengthOf,
  wordAt,
} from "./value-log.ts";

/** How often the entries of a batch are repaired and read again before the transfer fails. */
const REPAIRS_MAX = 4;

/** An entry of the leaf with the index `leaf` in the batch. */
interface LeafEntry extends WantedEntry {
  readonly leaf: number;
  readonly hash: number;
}

/** A value, and where its key is in the uncompressed image. */
interface LeafValue extends LeafEntry {
  readonly image: Uint8Array;
  readonly keyAt: number;
}

/** The positions of a batch's parts in its output. */
interface Layout {
  readonly bytes: number;
  readonly leavesAt: readonly number[];
  readonly values: readonly LeafValue[];
  /** The large values, which take no space in the output. They are inserted at their `at`. */
  readonly long: readonly LeafEntry[];
}

export class OutgoingBatch {
  /** The approximate size of the output, and the part of it that was copied from memory. */
  bytes = 0;
  copiedBytes = 0;
  readonly #store: KeyspaceStore;
  readonly #pin: Pin;
  readonly #leaves: OutgoingLeaf[] = [];
  /** The files that count as referenced until the batch is released. */
  readonly #held = new Set<number>();
  /** The buffers into which images have been read. */
  readonly #images: Buffer[] = [];
  #output: Buffer | null = null;
  #long: readonly LeafEntry[] = [];

  constructor(store: KeyspaceStore, pin: Pin) {
    this.#store = store;
    this.#pin = pin;
  }

  /** The number of records. It is exact after {@link read}. */
  get records(): number {
    return this.#leaves.reduce((sum, { count }) => sum + count, 0);
  }

  add(leaf: OutgoingLeaf): void {
    const { entry, stored, copied, fileUsage } = leaf;
    this.#leaves.push(leaf);
    this.#hold(leaf);
    this.copiedBytes += (entry?.length ?? 0) + copied.length;
    this.bytes += entry?.length ?? stored!.location.length;
    for (let at = 1; at < fileUsage.length; at += 2) this.bytes += fileUsage[at]!;
  }

  /** Keeps a leaf's files, because the pin does not protect what its scan has passed. */
  #hold({ stored, fileUsage }: OutgoingLeaf): void {
    if (stored !== null) this.#holdFile(stored.location.file);
    for (let at = 0; at < fileUsage.length; at += 2) this.#holdFile(fileUsage[at]!);
  }

  #holdFile(file: number): void {
    if (this.#held.has(file)) return;
    this.#held.add(file);
    this.#store.arena.logUsage.change(file, 1);
  }

  release(): void {
    for (const file of this.#held) this.#store.arena.logUsage.change(file, -1);
    this.#held.clear();
  }

  /**
   * Reads everything except large values.
   *
   * @throws DbError `VALUE_CORRUPT` if an entry is corrupt and its pinned data is not restored.
   */
  async read(): Promise<void> {
    for (let repairs = 0; ; repairs++) {
      let failed = await this.#readImages();
      if (failed.length === 0 && !this.#pin.isReleased) failed = await this.#readValues();
      if (failed.length === 0 || this.#pin.isReleased) return;
      await Promise.all(failed.map((each) => this.#repair(each)));
      if (this.#pin.isReleased) return;
      if (repairs === REPAIRS_MAX) throw this.#errorOf(failed[0]!);
      for (const each of failed) this.#recapture(each);
    }
  }

  /** Reads the stored images, and returns those that are corrupt. */
  async #readImages(): Promise<LeafEntry[]> {
    const wanted: LeafEntry[] = [];
    let bytes = 0;
    for (const [leaf, { entry, stored, position }] of this.#leaves.entries()) {
      if (entry !== null) continue;
      const { file, offset, length } = stored!.location;
      wanted.push({ file, offset, length, at: bytes, leaf, hash: position.hash });
      bytes += length;
    }
    const images = bufferPool.acquire(bytes);
    this.#images.push(images);
    const failed = new Set(await gatherEntries(this.#store.residency!.reader.log, wanted, images));
    for (const each of wanted) {
      const leaf = this.#leaves[each.leaf]!;
      const { header, needsFilter } = leaf.stored!;
      const entry = images.subarray(each.at, each.at + each.length);
      if (!isImageOf(header, 0, entry)) failed.add(each);
      if (failed.has(each)) continue;
      leaf.entry = needsFilter ? filteredImage(entry, leaf.position.hash, this.#pin.index) : entry;
      leaf.count = wordAt(leaf.entry, ENTRY_HEAD_BYTES + 8);
    }
    return [...failed];
  }

  #layOut(): Layout {
    const leavesAt: number[] = [];
    const values: LeafValue[] = [];
    const long: LeafValue[] = [];
    let at = 0;
    for (const [leaf, { entry, count, fileUsage }] of this.#leaves.entries()) {
      leavesAt.push(at);
      if (count > 0) at += LEAF_HEADER_BYTES + entry!.length;
      if (fileUsage.length === 0) continue;
      const image = imageIn(entry!);
      const view = viewOf(image);
      const separate = rowsOf(view)?.separate;
      invariant(separate !== undefined, "an image with a valid checksum is well-formed");
      for (let row = 0; row < separate.length; row += 2) {
        const [hash, keyAt] = [separate[row]!, separate[row + 1]!];
        const { file, offset, length } = readLocation(view, keyAt);
        const isLong = file !== COPIED_FILE && length >= limits.wholeValueEntryBytesMax;
        (isLong ? long : values).push({ file, offset, length, at, leaf, hash, image, keyAt });
        if (!isLong) at += length;
      }
    }
    return { bytes: at, leavesAt, values, long };
  }

  /** Builds the output, and returns the values that are corrupt. */
  async #readValues(): Promise<LeafEntry[]> {
    const { bytes, leavesAt, values, long } = this.#layOut();
    const output = bufferPool.acquire(bytes).subarray(0, bytes);
    for (const [number, { entry, count, database, isWhole }] of this.#leaves.entries()) {
      if (count === 0) continue;
      const at = leavesAt[number]!;
      output[at] = database;
      output[at + LEAF_IS_WHOLE_AT] = isWhole ? 1 : 0;
      output.writeUInt32LE(entry!.length, at + LEAF_LENGTH_AT);
      output.set(entry!, at + LEAF_HEADER_BYTES);
    }
    const stored = values.filter(({ file, offset, length, at, leaf }) => {
      if (file === COPIED_FILE)
        this.#leaves[leaf]!.copied.copy(output, at, offset, offset + length);
      return file !== COPIED_FILE;
    });
    const failed = new Set(await gatherEntries(this.#store.residency!.reader.log, stored, output));
    for (const each of stored) if (!hasKeyOf(output, each.at, each)) failed.add(each);
    [this.#output, this.#long] = [output, long];
    return [...failed];
  }

  /** Reads an entry again. If it is corrupt, this reports it and waits for its repair. */
  async #repair(entry: LeafEntry | LeafValue): Promise<void> {
    const { stored } = this.#leaves[entry.leaf]!;
    const isExpected = (bytes: Buffer): boolean =>
      "keyAt" in entry ? hasKeyOf(bytes, 0, entry) : isImageOf(stored!.header, 0, bytes);
    await this.#store.residency!.reader.fetch(this.#ownedOf(entry), isExpected, () => {});
  }

  #ownedOf({ file, offset, length, leaf, hash }: LeafEntry): OwnedEntry {
    return { ...this.#leaves[leaf]!.position, hash, location: { file, offset, length } };
  }

  #errorOf(entry: EntryLocation): Error {
    return this.#store.residency!.reader.corruptionAt(entry)?.error ?? corruptValue(entry);
  }

  /**
   * Captures a leaf again after a repair. The pinned records that it still has are a subset of
   * those that it had, so it is usable if their number is the same.
   */
  #recapture(failed: LeafEntry): void {
    const store = this.#store;
    const before = this.#leaves[failed.leaf]!;
    const { db, slot, hash } = before.position;
    const isRepaired = store.residency!.reader.corruptionAt(failed) === undefined;
    const isUsable = isRepaired && before.isWhole && store.contains(db);
    store.freePending();
    const root = isUsable ? this.#pin.rootOf(db, slot) : 0;
    const leaf = root === 0 ? 0 : leafOf(store.arena.words, root, hash | 0);
    const now = leaf === 0 ? null : captureLeaf(store, leaf, this.#pin.index, before);
    const isSame =
      now !== null &&
      now.depth === before.depth &&
      now.count === before.count &&
      now.stored?.needsFilter !== true;
    if (!isSame) throw this.#errorOf(failed);
    this.#leaves[failed.leaf] = now;
    this.#hold(now);
  }

  /** Yields the output after {@link read}. A piece is valid until the next one is requested. */
  async *pieces(): AsyncGenerator<Buffer> {
    const output = this.#output;
    if (output === null) return;
    for (const images of this.#images.splice(0)) bufferPool.release(images);
    let from = 0;
    for (const long of this.#long) {
      yield output.subarray(from, long.at);
      from = long.at;
      try {
        yield* readInPieces(this.#store.residency!.reader.log, long);
      } catch (error) {
        // Part of the value has been sent, so only the next transfer benefits from the repair.
        if (isValueCorruption(error) && !this.#pin.isReleased) await this.#repair(long);
        throw error;
      }
    }
    yield output.subarray(from);
    bufferPool.release(output);
  }
}

/** Returns whether the entry that was read for a value has its key, and so is not stale. */
function hasKeyOf(output: Buffer, at: number, { image, keyAt }: LeafValue): boolean {
  const length = keyLengthOf(output, at);
  return (
    keyAt + length <= image.length &&
    equalBytes(output, at + ENTRY_HEAD_BYTES, image, keyAt, length)
  );
}
