// Segments that the log does not need any more, kept for members that are behind. Their files have
// another name, so that a start never takes them for the log.
import { Buffer } from "node:buffer";
import { viewOf } from "../base/bytes.ts";
import { failpoints } from "../base/failpoints.ts";
import type { Disk } from "../platform/disk.ts";
import { END_UNKNOWN, Segment } from "./segments.ts";
import { keptPath, type SegmentPool } from "./segment-pool.ts";
import { readSegmentHeader } from "./wal-format.ts";
import { SECTOR_BYTES } from "./wal-types.ts";
import { invariant } from "../base/invariant.ts";

/** Kept files take at most this part of the room that the disk would have without them. */
const ROOM_PART = 1 / 2;

/** How much is worth keeping. */
export interface KeptLimits {
  /** Bytes of files. */
  readonly bytesMax: number;
  /** Room on the disk that others will need. */
  readonly reservedBytes: number;
}

export class KeptSegments {
  /** Oldest first, without gaps. */
  readonly all: Segment[];
  limits: KeptLimits;
  readonly #disk: Disk;
  readonly #pool: SegmentPool;
  readonly #isWanted: () => boolean;

  /** @param isWanted Whether any member may need entries that only these have. */
  constructor(disk: Disk, pool: SegmentPool, found: Segment[], isWanted: () => boolean) {
    this.#disk = disk;
    this.#pool = pool;
    this.all = found;
    this.#isWanted = isWanted;
    // Until the owner says more, it does not get more than was found.
    this.limits = { bytesMax: this.#bytes, reservedBytes: 0 };
  }

  /** The log has given up a segment. */
  add(segment: Segment): void {
    this.all.push(segment);
    this.trim();
    if (this.all.includes(segment)) this.#rename(segment);
  }

  /** What was found may have the names of files that the log uses: a crash came between. */
  begin(): void {
    for (const segment of this.all) this.#rename(segment);
  }

  /** Gives up what nobody needs, or what is too much, the oldest first. */
  trim(): void {
    let bytes = this.#bytes;
    const { bytesMax, reservedBytes } = this.limits;
    const roomBytes = this.#pool.freeBytes + bytes;
    const worth = Math.min(bytesMax, roomBytes * ROOM_PART, roomBytes - reservedBytes);
    const most = this.#isWanted() ? worth : 0;
    while (this.all.length > 0 && bytes > most) {
      bytes -= this.all[0]!.header.capacityBytes;
      this.#release();
    }
  }

  /** The disk is full: gives up the oldest one. False when there is none. */
  giveRoom(): boolean {
    if (this.all.length === 0) return false;
    this.#release();
    return true;
  }

  /** One of them is damaged: it and the older ones serve nobody. */
  dropUpTo(segment: Segment): void {
    for (let left = this.all.indexOf(segment) + 1; left > 0; left--) this.#release();
  }

  get #bytes(): number {
    return this.all.reduce((sum, { header }) => sum + header.capacityBytes, 0);
  }

  #release(): void {
    const segment = this.all.shift();
    invariant(segment?.isSpent === true, "only a file that the log does not need is given back");
    failpoints.reached?.("wal.kept.released");
    // Its new name may be on its way.
    void this.#pool.gate.idle().then(() => this.#pool.giveBack(segment.path));
  }

  #rename(segment: Segment): void {
    const path = keptPath(segment.path);
    if (path === segment.path) return;
    const rename = async (): Promise<void> => {
      await this.#disk.rename(segment.path, path);
      segment.path = path;
      failpoints.reached?.("wal.kept.renamed");
    };
    this.#pool.run("rename", segment.path, rename);
  }
}

/**
 * Finds the segments from which the log went on to its oldest one.
 *
 * @param paths Files that the log does not need.
 */
export async function findKept(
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
