// Reads and verifies the frames (checksummed writes) of one write-ahead log segment, and reports
// whether the bytes after the last valid frame look like a corrupt frame. See
// docs/internals/wal-format.md.
import { Buffer } from "node:buffer";
import { viewOf } from "../base/bytes.ts";
import { injectedBugs } from "../base/injected-bugs.ts";
import type { DiskFile } from "../platform/disk.ts";
import { readAhead } from "../platform/read-ahead.ts";
import type { FramePosition } from "./segment-index.ts";
import {
  beginsFrame,
  emptyFrameHeader,
  FRAME_HEADER_BYTES,
  FRAME_PAYLOAD_LIMIT,
  frameDiskBytes,
  FrameFlag,
  type FrameHeader,
  isFrameValid,
  isZero,
  readFrameHeader,
  readSegmentHeader,
  type SegmentHeader,
  type SegmentHeaderResult,
} from "./wal-format.ts";
import { SECTOR_BYTES } from "./wal-types.ts";

const WINDOW_BYTES = 1024 * 1024;

/**
 * Receives one valid frame. `header` is valid only during the call. `bytes` and `view` are never
 * overwritten and may be retained, which keeps about 1 MiB of the file in memory.
 */
export type FrameVisitor = (
  header: FrameHeader,
  bytes: Buffer,
  view: DataView,
  payloadAt: number,
  offset: number,
) => void;

/** Describes where the valid frames of a segment end. */
export interface SegmentEnd {
  /** The offset after the last valid frame. */
  readonly offset: number;
  readonly nextSequence: number;
  readonly frames: number;
  /** True if the bytes at `offset` look like the next frame, but are invalid. */
  readonly corrupt: boolean;
  /** The size of the invalid frame if its header is plausible, otherwise one sector. */
  readonly corruptBytes: number;
  /** True if the header of the invalid frame indicates that it has no records. */
  readonly corruptIsEmpty: boolean;
}

/** The subset of a file's methods that reading needs. */
export type ReadableFile = Pick<DiskFile, "path" | "read" | "close">;

/** Reads the header and frames of one segment file. */
export class SegmentReader {
  readonly path: string;
  readonly fileBytes: number;
  readonly #file: ReadableFile;
  readonly #frame = emptyFrameHeader();

  constructor(file: ReadableFile, fileBytes: number) {
    this.#file = file;
    this.path = file.path;
    this.fileBytes = fileBytes;
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  /** Parses the segment header, and checks whether a frame appears to start after it. */
  async inspect(): Promise<{ result: SegmentHeaderResult; frameFollows: boolean }> {
    const { bytes, view } = await this.#load(0, 2 * SECTOR_BYTES);
    const result = readSegmentHeader(bytes, view, Math.min(this.fileBytes, SECTOR_BYTES));
    return { result, frameFollows: beginsFrame(view, SECTOR_BYTES) };
  }

  /**
   * Calls `onFrame` for each valid frame in order, up to the first invalid one.
   *
   * @param end Frames that start at or after this offset are skipped.
   * @param from The position of the first frame to visit.
   * @param reuse Whether the bytes of a frame are valid only during its call.
   */
  async visit(
    segment: SegmentHeader,
    onFrame: FrameVisitor,
    end: number = Number.POSITIVE_INFINITY,
    from: FramePosition = { offset: SECTOR_BYTES, sequence: segment.firstSequence },
    reuse = false,
  ): Promise<SegmentEnd> {
    const limit = Math.min(segment.capacityBytes, this.fileBytes, end);
    const windows = new WindowReader(this.#file, from.offset, limit, reuse);
    const frame = this.#frame;
    let { offset, sequence } = from;
    try {
      while (offset + SECTOR_BYTES <= limit) {
        const head =
          windows.peek(offset, FRAME_HEADER_BYTES) ??
          (await windows.find(offset, FRAME_HEADER_BYTES));
        if (head === null || !this.#isNext(head, segment, offset, sequence, limit)) break;
        const length = FRAME_HEADER_BYTES + frame.payloadBytes;
        const whole = windows.peek(offset, length) ?? (await windows.find(offset, length));
        if (whole === null) break;
        const { bytes, view, at } = whole;
        const isValid = isFrameValid(bytes, view, offset - at, frame.payloadBytes);
        if (!isValid && !injectedBugs.tornTailAccepted) break;
        onFrame(frame, bytes, view, offset - at + FRAME_HEADER_BYTES, offset);
        offset += frameDiskBytes(frame.payloadBytes);
        sequence++;
      }
    } finally {
      await windows.close();
    }
    const frames = sequence - from.sequence;
    const isCorrupt =
      offset + SECTOR_BYTES <= limit && (await this.#looksCorrupt(segment, offset, sequence));
    return {
      offset,
      nextSequence: sequence,
      frames,
      corrupt: isCorrupt,
      corruptBytes: isCorrupt ? this.#plausibleBytes(offset, limit) : 0,
      corruptIsEmpty: isCorrupt && looksEmpty(frame),
    };
  }

  /**
   * Returns whether a frame at or after offset `from` was issued when frame `sequence` was
   * already durable. If so, an invalid frame `sequence` is corruption, not a torn write.
   *
   * @param salt The random value that identifies the segment's frames. If null, frames of any
   *   segment with a number above `segmentNumber` count.
   */
  async provesDurable(
    from: number,
    sequence: number,
    salt: number | null,
    segmentNumber: number,
  ): Promise<boolean> {
    const frame = this.#frame;
    let start = from;
    const pieces = readAhead(this.#file, from, this.fileBytes, WINDOW_BYTES, true);
    for await (const piece of pieces) {
      const view = viewOf(piece);
      for (let at = 0; at + SECTOR_BYTES <= piece.length; at += SECTOR_BYTES) {
        if (!beginsFrame(view, at)) continue;
        readFrameHeader(view, at, frame);
        const ours = salt === null ? frame.segment > segmentNumber : frame.salt === salt;
        if (!ours || frame.sequence <= sequence || frame.durableSequence < sequence) continue;
        // The header of a torn frame is proof too, if its fields confirm each other.
        const isConsistent =
          frame.segment === segmentNumber && frame.durableSequence === frame.sequence - 1;
        if (isConsistent || (await this.#isValid(start + at))) return true;
      }
      start += piece.length;
    }
    return false;
  }

  /**
   * Returns whether the header at `offset` is that of the expected next frame, and the frame fits.
   */
  #isNext(
    { view, at }: FileWindow,
    segment: SegmentHeader,
    offset: number,
    sequence: number,
    limit: number,
  ): boolean {
    const frame = this.#frame;
    const known = readFrameHeader(view, offset - at, frame);
    if (!known || frame.salt !== segment.salt || frame.sequence !== sequence) return false;
    return frame.segment === segment.number && this.#fits(offset, limit);
  }

  /** Returns whether the frame whose header was just read ends at or before `limit`. */
  #fits(offset: number, limit: number): boolean {
    const { payloadBytes } = this.#frame;
    return payloadBytes <= FRAME_PAYLOAD_LIMIT && offset + frameDiskBytes(payloadBytes) <= limit;
  }

  /** Returns whether the frame whose header was just read is complete and has a valid checksum. */
  async #isValid(offset: number): Promise<boolean> {
    if (!this.#fits(offset, this.fileBytes)) return false;
    const { payloadBytes } = this.#frame;
    const { bytes, view } = await this.#load(offset, FRAME_HEADER_BYTES + payloadBytes);
    return isFrameValid(bytes, view, 0, payloadBytes);
  }

  /**
   * Distinguishes a corrupt frame from zeros and from remnants of an earlier use of the file. In a
   * corrupt frame, at least two of magic, salt and sequence number have the expected values.
   */
  async #looksCorrupt(segment: SegmentHeader, offset: number, sequence: number): Promise<boolean> {
    const { bytes, view } = await this.#load(offset, SECTOR_BYTES);
    if (isZero(bytes, 0, SECTOR_BYTES)) return false;
    const frame = this.#frame;
    const magic = readFrameHeader(view, 0, frame) ? 1 : 0;
    const salt = frame.salt === segment.salt ? 1 : 0;
    const number = frame.sequence === sequence ? 1 : 0;
    return magic + salt + number >= 2;
  }

  #plausibleBytes(offset: number, limit: number): number {
    return this.#fits(offset, limit) ? frameDiskBytes(this.#frame.payloadBytes) : SECTOR_BYTES;
  }

  /** Reads a range of the file. Bytes beyond its end are zero. */
  async #load(offset: number, length: number): Promise<FileWindow> {
    const bytes = Buffer.alloc(length);
    const availableBytes = Math.min(length, Math.max(0, this.fileBytes - offset));
    await this.#file.read(bytes, 0, availableBytes, offset);
    return windowOf(bytes, offset);
  }
}

/** A range of a file in memory. `at` is the file offset of its first byte. */
interface FileWindow {
  readonly bytes: Buffer;
  readonly view: DataView;
  readonly at: number;
}

function windowOf(bytes: Buffer, at: number): FileWindow {
  return { bytes, view: viewOf(bytes), at };
}

/** Reads a file sequentially with readahead, in windows that start at sector boundaries. */
class WindowReader {
  readonly #pieces: AsyncGenerator<Buffer, void, void>;
  #window: FileWindow;

  constructor(file: ReadableFile, from: number, to: number, reuse = false) {
    this.#pieces = readAhead(file, from, to, WINDOW_BYTES, reuse);
    this.#window = windowOf(Buffer.alloc(0), from);
  }

  /** Returns the current window if it contains the whole range, otherwise null. */
  peek(offset: number, length: number): FileWindow | null {
    const { at, bytes } = this.#window;
    return offset >= at && offset + length <= at + bytes.length ? this.#window : null;
  }

  /**
   * Returns a window that contains the whole range, which must not start before the current window.
   * A range that spans windows is copied into its own. Returns null if the file ends too early.
   */
  async find(offset: number, length: number): Promise<FileWindow | null> {
    while (offset >= this.#end) if (!(await this.#step())) return null;
    const found = this.peek(offset, length);
    if (found !== null) return found;
    const bytes = Buffer.allocUnsafeSlow(length);
    let done = this.#window.bytes.copy(bytes, 0, offset - this.#window.at);
    while (done < length) {
      if (!(await this.#step())) return null;
      done += this.#window.bytes.copy(bytes, done);
    }
    return windowOf(bytes, offset);
  }

  async close(): Promise<void> {
    await this.#pieces.return();
  }

  get #end(): number {
    return this.#window.at + this.#window.bytes.length;
  }

  /** Advances to the next window. Returns false at the end. */
  async #step(): Promise<boolean> {
    const { value } = await this.#pieces.next();
    if (value === undefined) return false;
    this.#window = windowOf(value, this.#end);
    return true;
  }
}

/**
 * Returns whether two of three fields indicate an empty frame. The third may be the corrupt one.
 */
function looksEmpty(frame: FrameHeader): boolean {
  const flag = (frame.flags & (FrameFlag.seal | FrameFlag.open | FrameFlag.close)) === 0 ? 0 : 1;
  const payload = frame.payloadBytes === 0 ? 1 : 0;
  const records = frame.recordCount === 0 ? 1 : 0;
  return flag + payload + records >= 2;
}
