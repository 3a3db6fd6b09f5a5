// The contents of one simulated file. It models both the page cache, which reads see, and the
// states that the disk may be in after a power failure.
import { Buffer } from "node:buffer";
import type { SimRandom } from "./sim-random.ts";

/** The unit that a drive writes atomically. */
export const SECTOR_BYTES = 512;

/**
 * Picks the probability that each unsynced sector has reached the disk. It is often exactly 0 or 1.
 */
function keepProbability(random: SimRandom): number {
  switch (random.between(0, 3)) {
    case 0:
      return 0;
    case 1:
      return 1;
    default:
      return random.fraction();
  }
}

/** The contents of consecutive sectors before a change that has not been synced. */
interface OldExtent {
  /** The file offset of the first sector. */
  readonly at: number;
  readonly length: number;
  /** A prefix of the old contents. The remaining bytes, up to `length`, were zero. */
  readonly bytes: Buffer;
  /** The number of the change that overwrote these contents. */
  readonly change: number;
}

/**
 * One file's bytes. Reads see `#bytes`. After a power failure, each dirty sector may revert to an
 * earlier version.
 */
export class SimInode {
  /** The file's number on its disk, or 0 until `DiskFile.identity` assigns one. */
  number = 0;
  #bytes: Buffer = Buffer.alloc(0);
  #size = 0;
  #durableSize = 0;
  /** Unsynced file sizes, oldest first, each with the number of the change that set it. */
  #sizes: { readonly change: number; readonly size: number }[] = [];
  /** Earlier contents that dirty sectors may still have on disk, oldest first. */
  #oldExtents: OldExtent[] = [];
  /**
   * The on-disk contents of sectors whose writes a failed sync dropped. Reads still see the dropped
   * data.
   */
  readonly #lost = new Map<number, Buffer>();
  #changes = 0;

  get size(): number {
    return this.#size;
  }

  /** The number of changes so far. A sync that starts now covers all of them. */
  get changes(): number {
    return this.#changes;
  }

  /** Copies bytes into `target` and returns how many were copied. */
  read(target: Uint8Array, offset: number, length: number, position: number): number {
    const bytes = Math.max(0, Math.min(length, this.#size - position));
    target.set(this.#bytes.subarray(position, position + bytes), offset);
    return bytes;
  }

  /**
   * Writes to the page cache. The data is durable after {@link sync}, and may survive a crash
   * without it.
   */
  write(source: Uint8Array, position: number): void {
    const end = position + source.length;
    this.#reserve(end);
    this.#saveOldExtent(position, end);
    this.#bytes.set(source, position);
    this.#resize(Math.max(this.#size, end));
  }

  /** Writes directly to the disk, as with `O_DSYNC`. */
  writeDurable(source: Uint8Array, position: number): void {
    const end = position + source.length;
    this.#reserve(end);
    this.#bytes.set(source, position);
    this.#size = Math.max(this.#size, end);
    this.#changes++;
    if (this.#oldExtents.length > 0 || this.#lost.size > 0) this.#markDurable(position, end);
    this.#durableSize = Math.max(this.#durableSize, end);
    this.#sizes = this.#sizes.map((each) => ({ ...each, size: Math.max(each.size, end) }));
  }

  truncate(length: number): void {
    this.#reserve(length);
    if (length < this.#size) {
      this.#saveOldExtent(length, this.#size);
      this.#bytes.fill(0, length, this.#size);
    }
    this.#resize(length);
  }

  #resize(size: number): void {
    if (size === this.#size) return;
    this.#size = size;
    this.#sizes.push({ change: this.#changes, size });
  }

  /** Makes the first `upTo` changes durable. Later changes stay unsynced. */
  sync(upTo: number = this.#changes): void {
    if (this.#oldExtents.length > 0)
      this.#oldExtents = this.#oldExtents.filter((old) => old.change > upTo);
    const covered = this.#sizes.findLast(({ change }) => change <= upTo);
    if (covered === undefined) return;
    this.#durableSize = covered.size;
    this.#sizes = this.#sizes.filter(({ change }) => change > upTo);
  }

  /**
   * Models a failed sync, after which the kernel drops the dirty pages. Each dirty sector either
   * reached the disk anyway, reverts immediately, or stays readable until a crash. Later syncs do
   * not write it.
   */
  loseUnsynced(random: SimRandom): void {
    const keep = keepProbability(random);
    const isEvicted = random.chance(0.5);
    for (const [sector, versions] of this.#dirtySectors()) {
      if (sector * SECTOR_BYTES >= this.#size || random.chance(keep)) continue;
      const bytes = sectorOf(versions[random.between(0, versions.length - 1)]!, sector);
      if (isEvicted) this.#bytes.set(bytes, sector * SECTOR_BYTES);
      else this.#lost.set(sector, bytes);
    }
    this.#bytes.fill(0, this.#size);
    this.#oldExtents = [];
  }

  /** Applies a torn write: each of its sectors independently reaches the disk or does not. */
  tear(source: Uint8Array, position: number, random: SimRandom): void {
    const keep = keepProbability(random);
    const end = position + source.length;
    for (let at = position; at < end;) {
      const sectorEnd = Math.min(end, (sectorAt(at) + 1) * SECTOR_BYTES);
      if (random.chance(keep)) {
        this.writeDurable(source.subarray(at - position, sectorEnd - position), at);
      }
      at = sectorEnd;
    }
  }

  /**
   * Models a power failure: each dirty sector becomes one of the versions that it had since the
   * last sync.
   */
  crash(random: SimRandom): void {
    const keep = keepProbability(random);
    let sizeMin = this.#durableSize;
    for (const [sector, versions] of this.#dirtySectors()) {
      const at = sector * SECTOR_BYTES;
      if (random.chance(keep)) {
        if (at < this.#size) sizeMin = Math.max(sizeMin, Math.min(this.#size, at + SECTOR_BYTES));
        continue;
      }
      const old = versions[random.between(0, versions.length - 1)]!;
      this.#bytes.set(sectorOf(old, sector), at);
    }
    for (const [sector, bytes] of this.#lost) this.#bytes.set(bytes, sector * SECTOR_BYTES);
    this.#lost.clear();
    const sizes = [sizeMin, Math.max(sizeMin, this.#size)];
    this.#size = sizes[random.between(0, 1)]!;
    this.#bytes.fill(0, this.#size);
    this.#oldExtents = [];
    this.#sizes = [];
    this.#durableSize = this.#size;
  }

  /** Flips one bit on the disk. */
  flipBit(position: number, bit: number): void {
    this.#bytes[position] = this.#bytes[position]! ^ (1 << bit);
  }

  /** Returns a copy of the contents, as reads see them. */
  contents(): Buffer {
    return Buffer.from(this.#bytes.subarray(0, this.#size));
  }

  #reserve(length: number): void {
    const needed = (sectorAt(length) + 1) * SECTOR_BYTES;
    if (needed <= this.#bytes.length) return;
    const grown = Buffer.alloc(Math.max(needed, this.#bytes.length * 2));
    this.#bytes.copy(grown);
    this.#bytes = grown;
  }

  /**
   * Saves the sectors that a change is about to overwrite. Bytes past the end of the file are zero.
   */
  #saveOldExtent(from: number, end: number): void {
    const change = ++this.#changes;
    if (end <= from) return;
    const at = sectorAt(from) * SECTOR_BYTES;
    const length = sectorsEnd(end) - at;
    const bytes = Buffer.from(
      this.#bytes.subarray(at, Math.min(at + length, sectorsEnd(this.#size))),
    );
    if (this.#lost.size > 0) this.#consumeLost(at, bytes);
    this.#oldExtents.push({ at, length, bytes, change });
  }

  /**
   * Handles a write to sectors that a failed sync dropped: their old version is what is on disk,
   * not what reads saw.
   */
  #consumeLost(at: number, bytes: Buffer): void {
    for (let offset = 0; offset < bytes.length; offset += SECTOR_BYTES) {
      const sector = sectorAt(at + offset);
      const lost = this.#lost.get(sector);
      if (lost !== undefined) bytes.set(lost, offset);
      this.#lost.delete(sector);
    }
  }

  /** Marks the sectors in a range as durable. */
  #markDurable(from: number, end: number): void {
    const first = sectorAt(from) * SECTOR_BYTES;
    const rangeEnd = sectorsEnd(end);
    for (const sector of this.#lost.keys()) {
      const at = sector * SECTOR_BYTES;
      if (at >= first && at < rangeEnd) this.#lost.delete(sector);
    }
    this.#oldExtents = this.#oldExtents.flatMap((old) => {
      if (old.at >= rangeEnd || old.at + old.length <= first) return [old];
      return [
        sliceExtent(old, old.at, first),
        sliceExtent(old, rangeEnd, old.at + old.length),
      ].filter(({ length }) => length > 0);
    });
  }

  /** Returns the earlier versions that each dirty sector may have on disk. */
  #dirtySectors(): Map<number, OldExtent[]> {
    const sectors = new Map<number, OldExtent[]>();
    for (const old of this.#oldExtents) {
      for (let at = old.at; at < old.at + old.length; at += SECTOR_BYTES) {
        const versions = sectors.get(sectorAt(at));
        if (versions === undefined) sectors.set(sectorAt(at), [old]);
        else versions.push(old);
      }
    }
    return sectors;
  }
}

function sectorAt(position: number): number {
  return Math.floor(position / SECTOR_BYTES);
}

/** Rounds `position` up to a sector boundary. */
function sectorsEnd(position: number): number {
  return Math.ceil(position / SECTOR_BYTES) * SECTOR_BYTES;
}

/**
 * Returns the part of an extent between two file offsets. Its length is not positive if the range
 * is empty.
 */
function sliceExtent(old: OldExtent, from: number, to: number): OldExtent {
  const bytes = old.bytes.subarray(Math.max(0, from - old.at), Math.max(0, to - old.at));
  return { at: from, length: to - from, bytes, change: old.change };
}

/** Returns the bytes of one sector of an extent. */
function sectorOf(old: OldExtent, sector: number): Buffer {
  const bytes = Buffer.alloc(SECTOR_BYTES);
  const from = sector * SECTOR_BYTES - old.at;
  bytes.set(old.bytes.subarray(from, from + SECTOR_BYTES));
  return bytes;
}
