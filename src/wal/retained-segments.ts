// Retains segments that are no longer part of the write-ahead log (WAL) while lagging members may
// need their entries. The files are renamed, so that recovery never replays them.
import { Buffer } from "node:buffer";
import { viewOf } from "../base/bytes.ts";
import { failpoints } from "../base/failpoints.ts";
import type { Disk } from "../platform/disk.ts";
import { END_UNKNOWN, Segment } from "./segments.ts";
import { retainedPath, type SegmentPool } from "./segment-pool.ts";
import { readSegmentHeader } from "./wal-format.ts";
import { SECTOR_BYTES } from "./wal-types.ts";
import { invariant } from "../base/invariant.ts";

/** The share that retained files may use of the disk space that would be free without them. */
const FREE_SPACE_SHARE = 1 / 2;

/** The limits on the total size of the retained segments. */
export interface RetentionLimits {
  /** The maximum total size of the files. */
  readonly bytesMax: number;
  /** The disk space that must remain free for other uses. */
  readonly reservedBytes: number;
}

export class RetainedSegments {
  /** The retained segments, oldest first and without gaps. */
  readonly all: Segment[];
  limits: RetentionLimits;
  readonly #disk: Disk;
  readonly #pool: SegmentPool;
  readonly #isWanted: () => boolean;

  /** @param isWanted Returns whether any member may need entries that only these segments have. */
  constructor(disk: Disk, pool: SegmentPool, found: Segment[], isWanted: () => boolean) {
    this.#disk = disk;
    this.#pool = pool;
    this.all = found;
    this.#isWanted = isWanted;
    // Until limits are set, retain no more than was found at startup.
    this.limits = { bytesMax: this.bytes, reservedBytes: 0 };
  }

  /** Retains a segment that the WAL has freed, if the limits allow it. */
  add(segment: Segment): void {
    this.all.push(segment);
    this.trim();
    if (this.all.includes(segment)) this.#rename(segment);
  }

  /** Renames the files found at startup. After a crash, they may still have their WAL names. */
  renameRecovered(): void {
    for (const segment of this.all) this.#rename(segment);
  }

  /** Releases the segments that are not needed or exceed the limits, oldest first. */
  trim(): void {
    let bytes = this.bytes;
    const { bytesMax, reservedBytes } = this.limits;
    const availableBytes = this.#pool.freeBytes + bytes;
    const limitBytes = Math.min(
      bytesMax,
      availableBytes * FREE_SPACE_SHARE,
      availableBytes - reservedBytes,
    );
    const allowedBytes = this.#isWanted() ? limitBytes : 0;
    while (this.all.length > 0 && bytes > allowedBytes) {
      bytes -= this.all[0]!.header.capacityBytes;
      this.#release();
    }
  }

  /** Releases the oldest segment because the disk is full. Returns false if there is none. */
  releaseOldest(): boolean {
    if (this.all.length === 0) return false;
    this.#release();
    return true;
  }

  /** Releases a corrupt segment and all older ones, which are useless without it. */
  dropUpTo(segment: Segment): void {
    for (let left = this.all.indexOf(segment) + 1; left > 0; left--) this.#release();
  }

  get bytes(): number {
    return this.all.reduce((sum, { header }) => sum + header.capacityBytes, 0);
  }

  #release(): void {
    const segment = this.all.shift();
    invariant(segment?.isObsolete === true, "only a segment without live records is released");
    failpoints.reached?.("wal.retained.released");
    // Wait for a rename of the file that may still be in progress.
    void this.#pool.idle().then(() => this.#pool.recycle(segment.path));
  }

  #rename(segment: Segment): void {
    const path = retainedPath(segment.path);
    if (path === segment.path) return;
    const rename = async (): Promise<void> => {
      await this.#disk.rename(segment.path, path);
      segment.path = path;
      failpoints.reached?.("wal.retained.renamed");
    };
    this.#pool.run("rename", segment.path, rename);
  }
}

/**
 * Returns the chain of segments that precede the oldest segment of the WAL, oldest first.
 *
 * @param paths The files that are not part of the WAL.
 */
export async function findRetained(
  disk: Disk,
  paths: readonly string[],
  oldest: Segment | undefined,
): Promise<Segment[]> {
  const byNumber = new Map<number, Segment>();
  for (const path of paths) {
    const segment = await readSegment(disk, path);
    if (segment !== null) byNumber.set(segment.number, segment);
  }
  const found: Segment[] = [];
  for (let next = oldest; next !== undefined; next = byNumber.get(next.header.previous)) {
    if (next !== oldest) found.unshift(next);
    byNumber.delete(next.number);
  }
  return found;
}

async function readSegment(disk: Disk, path: string): Promise<Segment | null> {
  const file = await disk.open(path, { mode: "read" });
  try {
    const bytes = Buffer.alloc(SECTOR_BYTES);
    const length = await file.read(bytes, 0, SECTOR_BYTES, 0);
    const result = readSegmentHeader(bytes, viewOf(bytes), length);
    return result.kind === "header" ? new Segment(path, null, result.header, END_UNKNOWN) : null;
  } finally {
    await file.close();
  }
}
