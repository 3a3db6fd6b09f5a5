// Finds the write-ahead log (WAL) on disk: which files belong to it, where it ends, and whether an
// invalid frame (one checksummed write) is a torn write or corruption. The frames are usually kept
// in memory for replay.ts. See docs/internals/wal-format.md.
import { DbError } from "../base/errors.ts";
import { failpoints } from "../base/failpoints.ts";
import type { Disk, DiskFile } from "../platform/disk.ts";
import { markedFrameOf } from "./end-marker.ts";
import { type FrameVisitor, type SegmentEnd, SegmentReader } from "./segment-reader.ts";
import { isSegmentName } from "./segment-pool.ts";
import { FORMAT_VERSION, FrameFlag, type SegmentHeader } from "./wal-format.ts";
import { SECTOR_BYTES, type WalTruncation } from "./wal-types.ts";

const ADVICE =
  "Restore a complete copy of the data directory. Alternatively, if other nodes have the data, " +
  "remove the data directory and start the node with --join";

/** The payload of one valid frame, which is `bytes[at, at + length)`. */
export interface FoundFrame {
  readonly sequence: number;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly at: number;
  readonly length: number;
}

/** A segment that recovery has found to be part of the WAL. */
export interface FoundSegment {
  readonly header: SegmentHeader;
  readonly path: string;
  /** The offset after its last valid frame. */
  readonly end: number;
  /** Its frames that have records, in order. Null if {@link readFrames} must read them again. */
  readonly frames: readonly FoundFrame[] | null;
}

/**
 * The result of scanning a WAL directory. `cut` is the invalid tail that was discarded, or null.
 * `WalReport` describes the other fields that both have.
 */
export interface FoundLog {
  /** The segments, oldest first. Empty if there is no WAL. */
  readonly segments: FoundSegment[];
  /** The paths of the segment files that are not part of the WAL. */
  readonly spares: readonly string[];
  readonly lastSequence: number;
  readonly frames: number;
  /** The highest segment number in any file. */
  readonly numberMax: number;
  /** The frame that the end marker names, or 0 if there is none. See {@link requireFrame}. */
  readonly markedFrame: number;
  readonly cleanShutdown: boolean;
  readonly relaxed: boolean;
  readonly cut: WalTruncation | null;
}

interface FoundFile {
  readonly reader: SegmentReader;
  readonly header: SegmentHeader | null;
  readonly corrupt: boolean;
}

/**
 * Scans all segment files in a directory. Throws `WAL_CORRUPT` or `WAL_VERSION`.
 *
 * @param keepsFrames If false, the caller must read each segment again, but needs memory for only
 *   one at a time.
 */
export async function findLog(
  disk: Disk,
  directory: string,
  keepsFrames = true,
): Promise<FoundLog> {
  const files: FoundFile[] = [];
  let markedFrame = 0;
  try {
    for (const name of await disk.list(directory)) {
      markedFrame = Math.max(markedFrame, markedFrameOf(name));
      if (!isSegmentName(name)) continue;
      const file = await disk.open(`${directory}/${name}`, { mode: "read" });
      files.push(await inspect(file));
      failpoints.reached?.("recovery.file.inspected");
    }
    return { ...(await new LogFinder(files, keepsFrames).find()), markedFrame };
  } finally {
    for (const { reader } of files) await reader.close();
  }
}

/**
 * Throws `WAL_CORRUPT` if the WAL ends before its end marker, or before frame `sequence`, which is
 * known to be durable.
 */
export function requireFrame(
  { segments, lastSequence, markedFrame }: FoundLog,
  sequence = 0,
): void {
  const last = segments.at(-1);
  if (last === undefined || lastSequence >= Math.max(sequence, markedFrame)) return;
  const what =
    lastSequence < markedFrame
      ? `its newest file is missing or has been erased, as frame-${markedFrame}.reached shows. ` +
        "kvorum restore DIRECTORY --to NEW may recover the earlier writes, which end in this file"
      : `it is truncated; it had reached frame ${sequence} when the node shut down`;
  throw corrupt(what, last.path, last.end, lastSequence + 1);
}

/** Reads the frames of a segment for which {@link findLog} did not keep them. */
export async function readFrames(
  disk: Disk,
  { header, path, end }: FoundSegment,
): Promise<readonly FoundFrame[]> {
  const file = await disk.open(path, { mode: "read" });
  try {
    const frames: FoundFrame[] = [];
    await new SegmentReader(file, await file.size()).visit(header, collectFrames(frames), end);
    return frames;
  } finally {
    await file.close();
  }
}

/** Returns a visitor that adds each frame with records to `frames`. */
function collectFrames(frames: FoundFrame[]): FrameVisitor {
  return ({ sequence, payloadBytes: length }, bytes, view, at) => {
    if (length > 0) frames.push({ sequence, bytes, view, at, length });
  };
}

async function inspect(file: DiskFile): Promise<FoundFile> {
  const reader = new SegmentReader(file, await file.size());
  const { result, frameFollows } = await reader.inspect();
  if (result.kind === "version") {
    const details = { file: file.path, version: result.version, known: FORMAT_VERSION };
    throw new DbError("WAL_VERSION", `${file.path} was written by a newer release`, details);
  }
  const header = result.kind === "header" ? result.header : null;
  const isCorrupt = result.kind === "damaged" || (result.kind === "empty" && frameFollows);
  return { reader, header, corrupt: isCorrupt };
}

/** The valid frames of a segment, and where they end. */
interface ScannedSegment {
  readonly end: SegmentEnd;
  readonly frames: readonly FoundFrame[] | null;
  /** The flags and `oldestSegment` of the last valid frame, or 0 if there is none. */
  readonly flags: number;
  readonly oldestSegment: number;
}

/** A file with a valid segment header. Its frames are read on first use. */
class SegmentCandidate {
  readonly header: SegmentHeader;
  readonly reader: SegmentReader;
  readonly #keepsFrames: boolean;
  #contents: Promise<ScannedSegment> | null = null;

  constructor(header: SegmentHeader, reader: SegmentReader, keepsFrames: boolean) {
    this.header = header;
    this.reader = reader;
    this.#keepsFrames = keepsFrames;
  }

  contents(): Promise<ScannedSegment> {
    this.#contents ??= this.#read();
    return this.#contents;
  }

  async #read(): Promise<ScannedSegment> {
    const frames: FoundFrame[] | null = this.#keepsFrames ? [] : null;
    const note = frames === null ? null : collectFrames(frames);
    let flags = 0;
    let oldestSegment = 0;
    const end = await this.reader.visit(this.header, (frame, ...place) => {
      flags = frame.flags;
      oldestSegment = frame.oldestSegment;
      note?.(frame, ...place);
    });
    return { end, frames, flags, oldestSegment };
  }
}

type FoundEnd = Pick<FoundLog, "lastSequence" | "frames" | "cut" | "segments">;

class LogFinder {
  readonly #files: FoundFile[];
  readonly #keepsFrames: boolean;
  readonly #byNumber = new Map<number, SegmentCandidate>();
  #numberMax = 0;
  #oldest = 0;
  #lastFlags = 0;

  constructor(files: FoundFile[], keepsFrames: boolean) {
    this.#files = files;
    this.#keepsFrames = keepsFrames;
  }

  async find(): Promise<Omit<FoundLog, "markedFrame">> {
    for (const { header, reader } of this.#files) {
      if (header === null) continue;
      if (this.#byNumber.has(header.number)) {
        throw corrupt("two files have the same segment number", reader.path, 0, 0);
      }
      this.#byNumber.set(header.number, new SegmentCandidate(header, reader, this.#keepsFrames));
      this.#numberMax = Math.max(this.#numberMax, header.number);
    }
    const found = await this.#findEnd();
    failpoints.reached?.("recovery.end.found");
    await this.#checkHeaderless(found.segments, found.lastSequence);
    const kept = new Set(found.segments.map((segment) => segment.path));
    const spares = this.#files.map(({ reader }) => reader.path).filter((path) => !kept.has(path));
    const cleanShutdown = found.segments.length === 0 || (this.#lastFlags & FrameFlag.close) !== 0;
    const relaxed = (this.#lastFlags & FrameFlag.relaxed) !== 0;
    return { ...found, spares, numberMax: this.#numberMax, cleanShutdown, relaxed };
  }

  async #findEnd(): Promise<FoundEnd> {
    const { chain, beyond } = await this.#longestChain();
    const found = await this.#walk(chain, beyond);
    const last = found.segments.at(-1);
    if (found.cut === null || last === undefined) return found;
    if (last.header === chain.at(-1)?.header) return found;
    // With relaxed syncing, the WAL may end before its newest segment. The `oldestSegment` of that
    // segment is then invalid, so build the chain again from the actual end.
    const shorter = await this.#chain(last.header.number);
    return { ...(await this.#walk(shorter.chain, [])), cut: found.cut };
  }

  /**
   * Returns the newest complete chain of segments, and the segments `beyond` a missing one. With
   * relaxed syncing, the missing segment may never have reached the disk. `#walk` determines
   * whether any durable frame was lost.
   */
  async #longestChain(): Promise<{ chain: SegmentCandidate[]; beyond: SegmentCandidate[] }> {
    const beyond: SegmentCandidate[] = [];
    let last = this.#numberMax;
    for (;;) {
      const { chain, missing } = await this.#chain(last);
      if (missing === 0) return { chain, beyond };
      beyond.unshift(...chain);
      const below = [...this.#byNumber.keys()].filter((number) => number < missing);
      if (below.length === 0) throw missingSegment(chain[0]!, missing);
      last = Math.max(...below);
    }
  }

  /**
   * Returns the segments from the oldest needed one up to segment `last`. `missing` is the number
   * of a needed segment that does not exist, or 0.
   */
  async #chain(last: number): Promise<{ chain: SegmentCandidate[]; missing: number }> {
    const chain: SegmentCandidate[] = [];
    let segment = this.#byNumber.get(last);
    let needs = 0;
    while (segment !== undefined) {
      chain.unshift(segment);
      const { header } = segment;
      // The last valid frame names the oldest needed segment. A segment may have no valid frame.
      if (needs === 0) needs = (await segment.contents()).oldestSegment;
      if (header.previous === 0 || (needs !== 0 && header.number <= needs)) break;
      segment = this.#byNumber.get(header.previous);
      if (segment === undefined) return { chain, missing: header.previous };
    }
    this.#oldest = needs;
    return { chain, missing: 0 };
  }

  /** Reads the segments of `chain` up to the end of the WAL. */
  async #walk(chain: SegmentCandidate[], beyond: SegmentCandidate[]): Promise<FoundEnd> {
    const segments: FoundSegment[] = [];
    let frames = 0;
    let lastSequence = 0;
    for (const [at, segment] of chain.entries()) {
      const { header, reader } = segment;
      const { path } = reader;
      if (reader.fileBytes < Math.min(header.filledBytes, header.capacityBytes)) {
        throw corrupt("a segment is truncated", path, reader.fileBytes, lastSequence + 1);
      }
      const { end, flags, frames: keptFrames } = await segment.contents();
      if (end.frames > 0) this.#lastFlags = flags;
      frames += end.frames;
      segments.push({ header, path, end: end.offset, frames: keptFrames });
      lastSequence = end.nextSequence - 1;
      const next = chain[at + 1];
      if (next !== undefined && next.header.firstSequence === end.nextSequence) continue;
      const rest = [...chain.slice(at), ...beyond];
      await this.#checkAfterEnd(rest, end.offset, end.nextSequence);
      if (!end.corrupt && rest.length === 1) break;
      const cut = {
        file: path,
        offset: end.offset,
        sequence: end.nextSequence,
        bytes: Math.max(end.corruptBytes, SECTOR_BYTES),
        unsealed: !end.corruptIsEmpty,
      };
      return { segments: this.#nonEmpty(segments, frames), lastSequence, frames, cut };
    }
    return { segments: this.#nonEmpty(segments, frames), lastSequence, frames, cut: null };
  }

  #nonEmpty(segments: FoundSegment[], frames: number): FoundSegment[] {
    return frames === 0 ? [] : segments;
  }

  /** Throws `WAL_CORRUPT` if a later header or frame proves that frame `sequence` was durable. */
  async #checkAfterEnd(rest: SegmentCandidate[], offset: number, sequence: number): Promise<void> {
    for (const [at, segment] of rest.entries()) {
      const { header, reader } = segment;
      const from = at === 0 ? offset + SECTOR_BYTES : SECTOR_BYTES;
      const begun = at > 0 && header.durableSequence >= sequence;
      if (!begun && !(await reader.provesDurable(from, sequence, header.salt, header.number)))
        continue;
      const before = rest[at - 1]?.header.number;
      const isNext = at === 0 || header.previous === before;
      if (!isNext) throw missingSegment(segment, header.previous);
      throw corrupt("invalid frame", rest[0]!.reader.path, offset, sequence);
    }
  }

  /**
   * Throws `WAL_CORRUPT` if a file with an invalid header is a newer segment with durable frames.
   */
  async #checkHeaderless(segments: FoundSegment[], lastSequence: number): Promise<void> {
    for (const { reader, corrupt: isCorrupt } of this.#files) {
      if (!isCorrupt) continue;
      const number = Math.max(this.#oldest, segments.at(-1)?.header.number ?? 0);
      if (await reader.provesDurable(SECTOR_BYTES, lastSequence + 1, null, number)) {
        throw corrupt("invalid segment header", reader.path, 0, lastSequence + 1);
      }
    }
  }
}

function missingSegment(after: SegmentCandidate, missing: number): DbError {
  const { header, reader } = after;
  return corrupt("a segment is missing", reader.path, 0, header.firstSequence, { missing });
}

function corrupt(
  what: string,
  file: string,
  offset: number,
  sequence: number,
  more: Record<string, number> = {},
): DbError {
  const details = { file, offset, sequence, ...more };
  const place = `${file}, offset ${offset}, frame ${sequence}`;
  return new DbError(
    "WAL_CORRUPT",
    `the write-ahead log is corrupt: ${what} (${place}). ${ADVICE}`,
    details,
  );
}
