// The segment files of the log in order: which entries of which shards each holds, which are still
// needed, and what becomes of the others.
import type { DiskFile } from "../platform/disk.ts";
import type { SegmentContents } from "./segment-contents.ts";
import type { SegmentHeader } from "./wal-format.ts";
import { failpoints } from "../base/failpoints.ts";
import { invariant } from "../base/invariant.ts";
import type { KeptSegments } from "./kept-segments.ts";
import type { ShardTrack } from "./shard-track.ts";
import { SECTOR_BYTES } from "./wal-types.ts";

/** The position of a segment that the log did not need when it was opened: nobody has read it. */
export const END_UNKNOWN: number = Number.POSITIVE_INFINITY;

/** Entries of one shard in one segment. May name more than there are, never fewer. */
export class EntryRange {
  first: number;
  last: number;
  bytes: number;
  /** Indexes of entries of which pieces lie here: such a one is not copied forward. */
  longs: number[] = [];

  constructor(first: number, last: number, bytes: number) {
    this.first = first;
    this.last = last;
    this.bytes = bytes;
  }
}

/** A segment that is part of the log. */
export class Segment {
  path: string;
  readonly header: SegmentHeader;
  /** What lies where, up to where it was read for that; null: nobody has asked. */
  contents: SegmentContents | null = null;
  /** Open while it is written; closed segments are opened again to be read or reused. */
  file: DiskFile | null;
  /** Where the next frame goes. */
  position: number;
  /** Written since the last sync; only under relaxed sync. */
  unsynced = false;
  /** Hard states and snapshot marks that are the newest of their shard and lie here. */
  pins = 0;
  readonly ranges: Map<number, EntryRange> = new Map();

  constructor(path: string, file: DiskFile | null, header: SegmentHeader, position: number) {
    this.path = path;
    this.file = file;
    this.header = header;
    this.position = position;
  }

  get number(): number {
    return this.header.number;
  }

  /** It holds no entry, hard state or mark that counts. */
  get isSpent(): boolean {
    return this.pins === 0 && this.ranges.size === 0;
  }

  /** Bytes that frames can still take. */
  get roomBytes(): number {
    return this.header.capacityBytes - this.position;
  }

  /** Bytes that writing the rest of it takes from the disk. */
  get unfilledBytes(): number {
    const { capacityBytes, filledBytes } = this.header;
    return Math.max(0, capacityBytes - Math.max(filledBytes, this.position));
  }

  /** Notes that entries of a shard lie here. */
  addEntries(shard: number, first: number, last: number, bytes: number): void {
    if (last < first) return;
    const range = this.ranges.get(shard);
    if (range === undefined) {
      this.ranges.set(shard, new EntryRange(first, last, bytes));
      return;
    }
    range.first = Math.min(range.first, first);
    range.last = Math.max(range.last, last);
    range.bytes += bytes;
  }

  /** Notes that a piece of a long entry lies here. */
  addLongEntry(shard: number, index: number): void {
    this.addEntries(shard, index, index, 0);
    const { longs } = this.ranges.get(shard)!;
    if (!longs.includes(index)) longs.push(index);
  }

  /** Entries of a shard from `index` on are void. */
  cutEntries(shard: number, index: number): void {
    const range = this.ranges.get(shard);
    if (range === undefined || range.last < index) return;
    range.last = index - 1;
    range.longs = range.longs.filter((long) => long < index);
    if (range.last < range.first) this.ranges.delete(shard);
  }
}

/** A segment that is not needed any more, as soon as a frame that says so is durable. */
interface FreedSegment {
  readonly segment: Segment;
  readonly sequence: number;
}

/** Oldest first; the last one is written. */
export class SegmentList {
  readonly all: Segment[];
  readonly #kept: KeptSegments;
  readonly #freed: FreedSegment[] = [];
  /** Highest number that any file on this disk has, used or not. */
  #numberMax: number;

  constructor(kept: KeptSegments, segments: Segment[], numberMax: number) {
    this.#kept = kept;
    this.all = segments;
    this.#numberMax = numberMax;
  }

  get active(): Segment {
    const last = this.all[this.all.length - 1];
    invariant(last !== undefined, "a log that is written has a segment");
    return last;
  }

  get oldest(): Segment {
    return this.all[0]!;
  }

  /**
   * The oldest segment that the log needs when it ends with a given frame. Frames that were filled
   * before a segment was freed may be written after: they must not say that it is gone, since what
   * took its place (copies, a replacement, a drop) comes with a later frame.
   */
  oldestNumberAt(sequence: number): number {
    for (const freed of this.#freed) {
      if (freed.sequence > sequence) return freed.segment.number;
    }
    return this.oldest.number;
  }

  /** All that can be read, oldest first, whether the log needs it or not. */
  get readable(): readonly Segment[] {
    return [...this.#kept.all, ...this.#freed.map(({ segment }) => segment), ...this.all];
  }

  /** Freed segments wait for a durable frame. */
  get hasFreed(): boolean {
    return this.#freed.length > 0;
  }

  /** Whether any segment counts entries of a shard from `index` on. */
  holds(shard: number, index: number): boolean {
    return this.all.some(({ ranges }) => (ranges.get(shard)?.last ?? -1) >= index);
  }

  /** Appends an empty segment. */
  begin(
    spare: { path: string; file: Segment["file"]; filledBytes: number },
    capacityBytes: number,
    salt: number,
    firstSequence: number,
    durableSequence: number,
  ): Segment {
    const header = {
      number: ++this.#numberMax,
      previous: this.all[this.all.length - 1]?.number ?? 0,
      salt,
      firstSequence,
      durableSequence,
      capacityBytes,
      filledBytes: spare.filledBytes,
    };
    const segment = new Segment(spare.path, spare.file, header, SECTOR_BYTES);
    this.all.push(segment);
    failpoints.reached?.("wal.segment.begun");
    return segment;
  }

  /** Entries of a shard from `index` on are void, wherever they lie. */
  cutEntries(shard: number, index: number): void {
    for (const segment of this.all) segment.cutEntries(shard, index);
  }

  /**
   * Takes segments off the old end while nothing in them is needed. Returns whether there were any.
   */
  free(tracks: ReadonlyMap<number, ShardTrack>, openSequence: number): boolean {
    let any = false;
    while (this.all.length > 1 && !isNeeded(this.oldest, tracks)) {
      const segment = this.all.shift()!;
      invariant(segment.isSpent, "a segment is freed when it holds nothing that the log needs");
      const before = this.#freed.at(-1)?.sequence ?? 0;
      invariant(before <= openSequence, "segments are freed in the order of frames");
      this.#freed.push({ segment, sequence: openSequence });
      any = true;
    }
    return any;
  }

  /** Frames up to this one are durable: segments freed before them are not part of the log. */
  settle(durableSequence: number): void {
    while (this.#freed.length > 0 && this.#freed[0]!.sequence <= durableSequence) {
      const { segment } = this.#freed.shift()!;
      invariant(segment.isSpent, "nothing comes into a segment that was freed");
      failpoints.reached?.("wal.segment.returned");
      this.#kept.add(segment);
    }
  }
}

function isNeeded(segment: Segment, tracks: ReadonlyMap<number, ShardTrack>): boolean {
  if (segment.pins > 0) return true;
  for (const [shard, range] of segment.ranges) {
    const track = tracks.get(shard);
    if (track?.needs(range.first, range.last) === true) return true;
    segment.ranges.delete(shard);
  }
  return false;
}
