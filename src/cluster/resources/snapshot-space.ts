// Keeps disk space for the next snapshots of the memory engine. Only snapshots shorten the
// write-ahead log (WAL), and deletions must be logged first, so a node that has lost this space
// fills its disk for good. See decision 0043.
import type { Wal } from "../../wal/wal.ts";
import type { LocalShards } from "../local-shards.ts";

/** Data leaves this many segments to the WAL, but at most this share of a very small disk. */
const LOG_SEGMENTS = 3;
const LOG_SHARE_MAX = 1 / 2;
/** A follower's data may take this share of that space, if the quorum accepts more data. */
const OVERFULL_SHARE = 1 / 3;
/** New data is accepted again when there is space for this share of a segment. */
const RESUME_SHARE = 1 / 8;
/** Snapshots are due when the WAL can grow by less than a segment and this share of its size. */
const DUE_SHARE = 1 / 4;
/** The share of the reserve file that the snapshots may depend on before new data is rejected. */
const RESERVE_SHARE = 1 / 4;
/** The next review is due when the WAL has grown by this share of the space that is left. */
const REVIEW_SHARE = 1 / 8;

/** The disk that holds the snapshots. */
export interface SnapshotDisk {
  readonly freeBytes: number;
  /** The size of the reserve file, and how much smaller it is than it should be. */
  readonly reserveBytes: number;
  readonly releasedBytes: number;
  readonly holdsLog: boolean;
}

export class SnapshotSpace {
  /** Whether new data must be rejected, because its snapshots would not fit. */
  isUsedUp = false;
  /** Whether the data has grown beyond that point, because the other replicas have more space. */
  isOverfull = false;
  /** Whether the WAL must leave `keptBytes` free. It need not if snapshots do not fit anyway. */
  isKept = false;
  keptBytes = 0;
  /** Whether the WAL is running out of space, and snapshots would free some of its segments. */
  isDue = false;
  /** By how much the WAL may grow until the next review. */
  reviewAfterBytes = 0;
  readonly #wal: Wal;
  readonly #shards: LocalShards;
  /** The free space plus the size of the snapshots and the WAL, at the last measurement. */
  #totalBytes = Infinity;
  #reviewedBytes = Infinity;
  /** If snapshots stop fitting and the total with the reserve is below this, others took space. */
  #takenBelowBytes = Infinity;
  /** The smallest size of all snapshots since they have left no spare space. */
  #usedUpBytes = Infinity;

  constructor(wal: Wal, shards: LocalShards) {
    this.#wal = wal;
    this.#shards = shards;
  }

  /** The free space needed to replace the snapshots that are out of date, one after the other. */
  get neededBytes(): number {
    let [grownBytes, replacedBytes] = [0, 0];
    for (const { maintenance, snapshots } of this.#shards.values()) {
      const [bytes, savedBytes] = [maintenance.unsavedBytes, snapshots.newest?.bytes ?? 0];
      grownBytes += Math.max(0, bytes - savedBytes);
      replacedBytes = Math.max(replacedBytes, Math.min(bytes, savedBytes));
    }
    return grownBytes + replacedBytes;
  }

  onMeasured(disk: SnapshotDisk): void {
    this.#totalBytes = disk.freeBytes + this.#ownBytes(disk);
  }

  /** Derives the free space from the sizes of the files. It is infinite before a measurement. */
  estimateFreeBytes(disk: SnapshotDisk): number {
    return Math.max(0, this.#totalBytes - this.#ownBytes(disk));
  }

  #ownBytes({ holdsLog }: SnapshotDisk): number {
    let bytes = holdsLog ? this.#wal.fileBytes : 0;
    for (const { snapshots } of this.#shards.values())
      bytes += snapshots.writtenBytes + (snapshots.newest?.bytes ?? 0);
    return bytes;
  }

  review({ freeBytes, reserveBytes, releasedBytes, holdsLog }: SnapshotDisk): void {
    const { segmentBytes } = this.#wal.options;
    let [allBytes, largestBytes, grownBytes, writtenBytes] = [0, 0, 0, 0];
    for (const { maintenance, snapshots } of this.#shards.values()) {
      const bytes = maintenance.snapshotBytes;
      allBytes += bytes;
      largestBytes = Math.max(largestBytes, bytes);
      grownBytes += Math.max(0, bytes - (snapshots.newest?.bytes ?? 0));
      writtenBytes += snapshots.writtenBytes;
    }
    // Any write can put any snapshot out of date, so the current ones count too.
    const neededBytes = Math.min(allBytes, grownBytes + largestBytes);
    const leftBytes = freeBytes + writtenBytes - neededBytes;
    const wholeBytes = this.#totalBytes + reserveBytes;
    const roomBytes = freeBytes + writtenBytes + reserveBytes;
    const fits = Math.min(neededBytes, this.#reviewedBytes) <= roomBytes;
    if (fits) this.#takenBelowBytes = wholeBytes - segmentBytes;
    // If another program has taken the space, rejecting writes early would not bring it back. The
    // free space alone does not show that, because it also drops when the WAL prepares a file.
    const didFit = fits || wholeBytes > this.#takenBelowBytes;
    this.#reviewedBytes = neededBytes;
    const logBytes = Math.min(LOG_SEGMENTS * segmentBytes, this.#totalBytes * LOG_SHARE_MAX);
    const owedBytes = (holdsLog ? logBytes : 0) + Math.min(releasedBytes, allBytes);
    const spareBytes = Math.min(
      leftBytes + reserveBytes * RESERVE_SHARE,
      this.#totalBytes - owedBytes - allBytes - largestBytes,
    );
    const resumeBytes = Math.min(segmentBytes * RESUME_SHARE, allBytes);
    this.isUsedUp = this.isUsedUp ? spareBytes < resumeBytes : didFit && spareBytes < 0;
    const hasSpare = !this.isUsedUp && spareBytes >= 0;
    this.#usedUpBytes = hasSpare ? Infinity : Math.min(this.#usedUpBytes, allBytes);
    this.isOverfull = allBytes > this.#usedUpBytes + logBytes * OVERFULL_SHARE;
    this.isKept = didFit && holdsLog;
    this.keptBytes = this.isKept ? Math.max(0, neededBytes - writtenBytes) : 0;
    this.isDue =
      this.isKept &&
      this.#wal.segmentCount > 1 &&
      leftBytes < segmentBytes + this.#wal.usedBytes * DUE_SHARE;
    this.reviewAfterBytes = Math.min(segmentBytes, Math.abs(spareBytes) * REVIEW_SHARE);
  }
}
