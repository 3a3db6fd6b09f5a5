// What members that are behind need of the log: entries are read back from its files, and files
// that the log itself does not need stay for them.
import type { DbError } from "../base/errors.ts";
import type { Disk } from "../platform/disk.ts";
import { EntryReader, type ReadEntries } from "./entry-reader.ts";
import type { KeptLimits, KeptSegments } from "./kept-segments.ts";
import type { SegmentList } from "./segments.ts";
import type { SegmentPool } from "./segment-pool.ts";
import type { ShardTrack } from "./shard-track.ts";

export class LogHistory {
  /** Told why entries could not be read back. */
  onUnreadable: (error: DbError) => void = () => {};
  readonly #kept: KeptSegments;
  readonly #tracks: ReadonlyMap<number, ShardTrack>;
  readonly #reader: EntryReader;

  constructor(
    disk: Disk,
    pool: SegmentPool,
    parts: {
      segments: SegmentList;
      kept: KeptSegments;
      tracks: ReadonlyMap<number, ShardTrack>;
    },
  ) {
    this.#kept = parts.kept;
    this.#tracks = parts.tracks;
    this.#reader = new EntryReader(disk, pool.gate, {
      segments: () => parts.segments.readable,
      onUnreadable: (error, segment) => {
        this.#kept.dropUpTo(segment);
        this.onUnreadable(error);
      },
    });
  }

  /** Segments that are kept for members alone. */
  get keptCount(): number {
    return this.#kept.all.length;
  }

  /**
   * Reads entries back, also those that are in a snapshot, as long as their files are there.
   *
   * @param from Index of the first one.
   * @param bytesMax Bytes of their data; one entry may have more.
   * @returns Null when it is gone, or damaged.
   */
  read(shard: number, from: number, bytesMax: number): Promise<ReadEntries | null> {
    return this.#reader.read(shard, from, bytesMax);
  }

  /** Says that no member needs older entries of a shard than this one. */
  setNeeded(shard: number, index: number): void {
    const track = this.#tracks.get(shard);
    if (track !== undefined) track.neededFrom = index;
  }

  /** How much is worth keeping for those who are behind. To be said again and again. */
  keep(limits: KeptLimits): void {
    this.#kept.limits = limits;
    this.#kept.trim();
  }

  /** The disk has no room for the log: gives up a file for it. False when there is none. */
  giveRoom(): boolean {
    return this.#kept.giveRoom();
  }

  /** Resolves when nothing is read any more. */
  close(): Promise<void> {
    return this.#reader.close();
  }
}
