// The bytes of the log: segment headers, frame headers, records. Drawn in
// docs/internals/wal-format.md.
import { getUint53, setUint53 } from "../base/bytes.ts";
import { crc32 } from "../base/checksum.ts";
import { SECTOR_BYTES } from "./wal-types.ts";
import { invariant } from "../base/invariant.ts";

/** Version of everything in this file; a later release reads this one. */
export const FORMAT_VERSION = 1;
/** "KVWS" and "KVWF", as bytes in this order. */
const SEGMENT_MAGIC = 0x5357_564b;
const FRAME_MAGIC = 0x4657_564b;
/** The checksum is the first field, and covers everything after itself. */
const CRC_BYTES = 4;

/** Bytes of a frame before its records. */
export const FRAME_HEADER_BYTES = 64;
/** No frame has more payload, whatever the settings of the run that wrote it. */
export const FRAME_PAYLOAD_LIMIT: number = 16 * 1024 * 1024;

/** What a frame is besides its records; bits. */
export const FrameFlag = {
  /** Empty: says that the frame before it was acknowledged. */
  seal: 1,
  /** First frame of a run. */
  open: 2,
  /** Last frame of a run that was closed in order. */
  close: 4,
  /** The run does not sync every frame. */
  relaxed: 8,
} as const;

/** The first sector of a segment. */
export interface SegmentHeader {
  readonly number: number;
  /**
   * Number of the segment that the log comes from, 0 when it begins here. Numbers may leave gaps.
   */
  readonly previous: number;
  /** Random: frames of earlier uses of the file have another one and are dead. */
  readonly salt: number;
  /** Sequence of the first frame in it. */
  readonly firstSequence: number;
  /** All frames up to this one were durable when the segment was begun. */
  readonly durableSequence: number;
  readonly capacityBytes: number;
  /** Length of the file when the segment was begun: it is never shorter. */
  readonly filledBytes: number;
}

/** Reads of a frame's fixed part. */
export interface FrameHeader {
  salt: number;
  flags: number;
  sequence: number;
  /** All frames up to this one were durable when this one was issued. */
  durableSequence: number;
  /** Segments before this one are not part of the log any more. */
  oldestSegment: number;
  segment: number;
  payloadBytes: number;
  recordCount: number;
}

/** What the first sector of a file turned out to be. */
export type SegmentHeaderResult =
  | { kind: "header"; header: SegmentHeader }
  | { kind: "empty" }
  | { kind: "damaged" }
  | { kind: "version"; version: number };

/** Fills one sector with a segment header. */
export function writeSegmentHeader(bytes: Uint8Array, view: DataView, header: SegmentHeader): void {
  bytes.fill(0, 0, SECTOR_BYTES);
  view.setUint32(4, SEGMENT_MAGIC, true);
  view.setUint16(8, FORMAT_VERSION, true);
  view.setUint32(12, header.salt, true);
  setUint53(view, 16, header.number);
  setUint53(view, 24, header.firstSequence);
  setUint53(view, 32, header.capacityBytes);
  setUint53(view, 40, header.filledBytes);
  setUint53(view, 48, header.previous);
  setUint53(view, 56, header.durableSequence);
  view.setUint32(0, crc32(bytes, CRC_BYTES, SECTOR_BYTES - CRC_BYTES), true);
}

/** Reads a file's first sector; `length` is how much of it there is. */
export function readSegmentHeader(
  bytes: Uint8Array,
  view: DataView,
  length: number,
): SegmentHeaderResult {
  if (length < SECTOR_BYTES || isZero(bytes, 0, SECTOR_BYTES)) return { kind: "empty" };
  const sound = view.getUint32(0, true) === crc32(bytes, CRC_BYTES, SECTOR_BYTES - CRC_BYTES);
  if (!sound || view.getUint32(4, true) !== SEGMENT_MAGIC) return { kind: "damaged" };
  const version = view.getUint16(8, true);
  if (version !== FORMAT_VERSION) return { kind: "version", version };
  const header = {
    salt: view.getUint32(12, true),
    number: getUint53(view, 16),
    firstSequence: getUint53(view, 24),
    capacityBytes: getUint53(view, 32),
    filledBytes: getUint53(view, 40),
    previous: getUint53(view, 48),
    durableSequence: getUint53(view, 56),
  };
  return { kind: "header", header };
}

/** Completes a frame at `at`: header before the payload, zeros up to the next sector, checksum. */
export function writeFrame(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  header: FrameHeader,
): void {
  view.setUint32(at + 4, FRAME_MAGIC, true);
  view.setUint32(at + 8, FORMAT_VERSION | (header.flags << 8), true);
  view.setUint32(at + 12, header.salt, true);
  setUint53(view, at + 16, header.sequence);
  setUint53(view, at + 24, header.durableSequence);
  setUint53(view, at + 32, header.oldestSegment);
  setUint53(view, at + 40, header.segment);
  view.setUint32(at + 48, header.payloadBytes, true);
  view.setUint32(at + 52, header.recordCount, true);
  setUint53(view, at + 56, 0);
  const covered = FRAME_HEADER_BYTES + header.payloadBytes;
  view.setUint32(at, crc32(bytes, at + CRC_BYTES, covered - CRC_BYTES), true);
  bytes.fill(0, at + covered, at + frameDiskBytes(header.payloadBytes));
}

/** A header to read into again and again. */
export function emptyFrameHeader(): FrameHeader {
  return {
    salt: 0,
    flags: 0,
    sequence: 0,
    durableSequence: 0,
    oldestSegment: 0,
    segment: 0,
    payloadBytes: 0,
    recordCount: 0,
  };
}

/** Reads the fixed part of a frame, unchecked. False when the magic or version is another. */
export function readFrameHeader(view: DataView, at: number, into: FrameHeader): boolean {
  into.flags = view.getUint8(at + 9);
  into.salt = view.getUint32(at + 12, true);
  into.sequence = getUint53(view, at + 16);
  into.durableSequence = getUint53(view, at + 24);
  into.oldestSegment = getUint53(view, at + 32);
  into.segment = getUint53(view, at + 40);
  into.payloadBytes = view.getUint32(at + 48, true);
  into.recordCount = view.getUint32(at + 52, true);
  return beginsFrame(view, at);
}

/** Whether a frame's magic and version stand there. */
export function beginsFrame(view: DataView, at: number): boolean {
  return view.getUint32(at + 4, true) === FRAME_MAGIC && view.getUint8(at + 8) === FORMAT_VERSION;
}

/** Whether the checksum of a frame holds; header and payload must be in memory. */
export function isFrameSound(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  payloadBytes: number,
): boolean {
  const covered = FRAME_HEADER_BYTES + payloadBytes - CRC_BYTES;
  return view.getUint32(at, true) === crc32(bytes, at + CRC_BYTES, covered);
}

/** Bytes a frame takes on disk: whole sectors. */
export function frameDiskBytes(payloadBytes: number): number {
  const bytes = FRAME_HEADER_BYTES + payloadBytes;
  return Math.ceil(bytes / SECTOR_BYTES) * SECTOR_BYTES;
}

/** Whether a range holds only zeros. */
export function isZero(bytes: Uint8Array, from: number, length: number): boolean {
  for (let at = from; at < from + length; at++) if (bytes[at] !== 0) return false;
  return true;
}

/** What a record is. */
export const RecordKind = {
  entry: 1,
  /**
   * A live entry of an old segment, repeated: it belongs where its index says and replaces nothing.
   */
  copy: 2,
  /** A part of an entry that is too long for one frame; parts of one entry follow each other. */
  piece: 3,
  hardState: 4,
  mark: 5,
  drop: 6,
} as const;

/** The mark says that entries after it are void too. */
const MARK_REPLACES_LOG = 1;
/** The mark is a repetition: it belongs before the entries it is found behind. */
const MARK_COPIED = 2;

const PREFIX_BYTES = 8;
export const ENTRY_HEADER_BYTES = 32;
export const PIECE_HEADER_BYTES = 48;
export const HARD_STATE_BYTES = 40;
export const MARK_BYTES = 32;
export const DROP_BYTES = 16;

/** Up to here a loop beats `TypedArray.set`. */
const LOOP_BYTES_MAX = 48;

/** Kind, entry type or flags, bytes of data. */
function writePrefix(
  view: DataView,
  at: number,
  kind: number,
  detail: number,
  length: number,
): void {
  view.setUint32(at, kind | (detail << 8), true);
  view.setUint32(at + 4, length, true);
}

function writeData(bytes: Uint8Array, at: number, data: Uint8Array): void {
  if (data.length > LOOP_BYTES_MAX) {
    bytes.set(data, at);
    return;
  }
  for (let from = 0; from < data.length; from++) bytes[at + from] = data[from]!;
}

/** An entry, whole: `ENTRY_HEADER_BYTES` and the data. `kind` is `entry` or `copy`. */
export function writeEntry(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  kind: number,
  shard: number,
  term: number,
  index: number,
  type: number,
  data: Uint8Array,
): void {
  writePrefix(view, at, kind, type, data.length);
  setUint53(view, at + 8, shard);
  setUint53(view, at + 16, term);
  setUint53(view, at + 24, index);
  writeData(bytes, at + ENTRY_HEADER_BYTES, data);
}

/** `length` bytes of an entry from `offset` on: `PIECE_HEADER_BYTES` and the data. */
export function writePiece(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  shard: number,
  term: number,
  index: number,
  type: number,
  data: Uint8Array,
  offset: number,
  length: number,
): void {
  writePrefix(view, at, RecordKind.piece, type, length);
  setUint53(view, at + 8, shard);
  setUint53(view, at + 16, term);
  setUint53(view, at + 24, index);
  setUint53(view, at + 32, data.length);
  setUint53(view, at + 40, offset);
  bytes.set(data.subarray(offset, offset + length), at + PIECE_HEADER_BYTES);
}

/** Writes a shard's term, vote and commit index. */
export function writeHardState(
  view: DataView,
  at: number,
  shard: number,
  term: number,
  vote: number,
  commit: number,
): void {
  writePrefix(view, at, RecordKind.hardState, 0, 0);
  setUint53(view, at + 8, shard);
  setUint53(view, at + 16, term);
  setUint53(view, at + 24, vote);
  setUint53(view, at + 32, commit);
}

/** Writes that entries up to an index are in a snapshot. */
export function writeMark(
  view: DataView,
  at: number,
  shard: number,
  index: number,
  term: number,
  replacesLog: boolean,
  copied: boolean,
): void {
  const flags = (replacesLog ? MARK_REPLACES_LOG : 0) | (copied ? MARK_COPIED : 0);
  writePrefix(view, at, RecordKind.mark, flags, 0);
  setUint53(view, at + 8, shard);
  setUint53(view, at + 16, term);
  setUint53(view, at + 24, index);
}

/** Writes that a shard has left the node. */
export function writeDrop(view: DataView, at: number, shard: number): void {
  writePrefix(view, at, RecordKind.drop, 0, 0);
  setUint53(view, at + 8, shard);
}

/** Walks the records of one payload; its fields are those of the record it stands on. */
export class RecordReader {
  kind = 0;
  /** Entry type; 0 for other records. */
  type = 0;
  shard = 0;
  term = 0;
  index = 0;
  vote = 0;
  commit = 0;
  replacesLog = false;
  copied = false;
  /** Of a piece: bytes of the whole entry, and where in it this piece belongs. */
  totalBytes = 0;
  pieceOffset = 0;
  #bytes: Uint8Array = new Uint8Array(0);
  #view: DataView = new DataView(new ArrayBuffer(0));
  #at = 0;
  #end = 0;
  #dataAt = 0;
  #dataBytes = 0;

  /** Stands before the first record of `bytes[at, at + length)`. */
  start(bytes: Uint8Array, view: DataView, at: number, length: number): void {
    this.#bytes = bytes;
    this.#view = view;
    this.#at = at;
    this.#end = at + length;
  }

  /** The bytes of an entry or piece: a view, valid as long as the payload. */
  get data(): Uint8Array {
    return this.#bytes.subarray(this.#dataAt, this.#dataAt + this.#dataBytes);
  }

  get dataBytes(): number {
    return this.#dataBytes;
  }

  /** Goes to the next record; false at the end. The checksum was right, so bad bytes are a bug. */
  next(): boolean {
    const view = this.#view;
    const at = this.#at;
    if (at === this.#end) return false;
    invariant(at + DROP_BYTES <= this.#end, "a frame ends where a record ends");
    const prefix = view.getUint32(at, true);
    this.kind = prefix & 0xff;
    const detail = (prefix >>> 8) & 0xff;
    this.#dataBytes = view.getUint32(at + 4, true);
    this.shard = getUint53(view, at + PREFIX_BYTES);
    this.type = detail;
    const headerBytes = this.#readFields(view, at, detail);
    this.#dataAt = at + headerBytes;
    this.#at = this.#dataAt + this.#dataBytes;
    invariant(this.#at <= this.#end, "a frame ends where a record ends");
    return true;
  }

  #readFields(view: DataView, at: number, detail: number): number {
    if (this.kind === RecordKind.drop) return DROP_BYTES;
    this.term = getUint53(view, at + 16);
    switch (this.kind) {
      case RecordKind.entry:
      case RecordKind.copy:
        this.index = getUint53(view, at + 24);
        return ENTRY_HEADER_BYTES;
      case RecordKind.piece:
        this.index = getUint53(view, at + 24);
        this.totalBytes = getUint53(view, at + 32);
        this.pieceOffset = getUint53(view, at + 40);
        return PIECE_HEADER_BYTES;
      case RecordKind.hardState:
        this.vote = getUint53(view, at + 24);
        this.commit = getUint53(view, at + 32);
        return HARD_STATE_BYTES;
      case RecordKind.mark:
        this.index = getUint53(view, at + 24);
        this.replacesLog = (detail & MARK_REPLACES_LOG) !== 0;
        this.copied = (detail & MARK_COPIED) !== 0;
        return MARK_BYTES;
      default:
        invariant(false, "a record has a kind that this release or an earlier one wrote");
    }
  }
}
