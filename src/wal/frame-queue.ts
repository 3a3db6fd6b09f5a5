// Frames between append and disk, with their memory: one that fills, those that are full and wait,
// entries cut into pieces.
import { failpoints } from "../base/failpoints.ts";
import type { ShardTrack } from "./shard-track.ts";
import {
  ENTRY_HEADER_BYTES,
  FRAME_HEADER_BYTES,
  PIECE_HEADER_BYTES,
  writePiece,
} from "./wal-format.ts";
import { Buffer } from "node:buffer";
import { viewOf } from "../base/bytes.ts";
import { largeBuffers } from "../base/large-buffers.ts";
import { SECTOR_BYTES } from "./wal-types.ts";

/**
 * Where the frame begins in its buffer: the first frame of a segment is written with its header.
 */
export const FRAME_AT: number = SECTOR_BYTES;
const PAYLOAD_AT = FRAME_AT + FRAME_HEADER_BYTES;
const CAPACITY_MIN = 64 * 1024;
/** A buffer above this is given back when a frame uses less than a quarter of it. */
const CAPACITY_KEPT = 1024 * 1024;

/** Entries of one shard in one frame. */
class Touch {
  track: ShardTrack | null = null;
  first = 0;
  last = 0;
  bytes = 0;
  /** Index of an entry of which the frame holds a piece, or 0. */
  long = 0;
}

/** Room for a segment header, a frame header and records. Used again and again. */
export class FrameBuffer {
  bytes: Buffer = largeBuffers.take(CAPACITY_MIN);
  view: DataView = viewOf(this.bytes);
  sequence = 0;
  payloadBytes = 0;
  recordCount = 0;
  /** Synced before it counts as durable, even under relaxed sync. */
  urgent = false;
  touchCount = 0;
  readonly touches: Touch[] = [];
  /** Shards whose hard state, or snapshot mark, is in this frame. */
  readonly hardStates: ShardTrack[] = [];
  readonly marks: ShardTrack[] = [];

  /** Makes it a new, empty frame. */
  start(sequence: number): void {
    this.sequence = sequence;
    this.payloadBytes = 0;
    this.recordCount = 0;
    this.urgent = false;
    for (let slot = 0; slot < this.touchCount; slot++) this.touches[slot]!.track = null;
    this.touchCount = 0;
    this.hardStates.length = 0;
    this.marks.length = 0;
  }

  /** Takes room for one record; returns where it goes. */
  reserve(bytes: number): number {
    const at = PAYLOAD_AT + this.payloadBytes;
    // A whole sector is kept free: the frame is filled up with zeros to the end of its last one.
    const needed = at + bytes + SECTOR_BYTES;
    if (needed > this.bytes.length) this.#grow(needed);
    this.payloadBytes += bytes;
    this.recordCount++;
    return at;
  }

  /** Notes an entry of a shard. */
  touch(track: ShardTrack, index: number, bytes: number): void {
    if (track.touchSequence !== this.sequence) {
      if (this.touchCount === this.touches.length) this.touches.push(new Touch());
      track.touchSequence = this.sequence;
      track.touchSlot = this.touchCount++;
      const fresh = this.touches[track.touchSlot]!;
      fresh.track = track;
      fresh.first = index;
      fresh.last = index;
      fresh.bytes = bytes;
      fresh.long = 0;
      return;
    }
    const touch = this.touches[track.touchSlot]!;
    if (index < touch.first) touch.first = index;
    if (index > touch.last) touch.last = index;
    touch.bytes += bytes;
  }

  /** Notes a piece of an entry of a shard. */
  touchLong(track: ShardTrack, index: number): void {
    this.touch(track, index, 0);
    this.touches[track.touchSlot]!.long = index;
  }

  /** Entries of a shard from `index` on are void. */
  cutTouches(track: ShardTrack, index: number): void {
    for (let slot = 0; slot < this.touchCount; slot++) {
      const touch = this.touches[slot]!;
      if (touch.track === track && touch.last >= index) touch.last = index - 1;
    }
  }

  /** Gives memory back that the last frame did not need. */
  shrink(): void {
    const { length } = this.bytes;
    if (length <= CAPACITY_KEPT || this.payloadBytes >= length / 4) return;
    this.payloadBytes = 0;
    this.#allocate(CAPACITY_MIN);
  }

  /** Nobody needs the frame any more. */
  release(): void {
    largeBuffers.give(this.bytes);
  }

  #grow(needed: number): void {
    this.#allocate(Math.max(needed, this.bytes.length * 2));
  }

  /** Takes other memory; what was written moves along. */
  #allocate(capacity: number): void {
    const written = PAYLOAD_AT + this.payloadBytes;
    this.bytes = largeBuffers.exchange(this.bytes, written, capacity);
    this.view = viewOf(this.bytes);
  }
}

/** Buffers kept for later frames. */
const SPARE_BUFFERS = 2;

/**
 * A long entry, given out frame by frame; its last piece is in the frame that was opened behind it.
 */
interface PieceRun {
  readonly track: ShardTrack;
  readonly term: number;
  readonly index: number;
  readonly type: number;
  readonly data: Uint8Array;
  /** Bytes of data in each of its frames. */
  readonly pieceBytes: number;
  /** Where the last piece, which is not of this run, begins. */
  readonly end: number;
  offset: number;
  sequence: number;
}

/** The frames that are not on their way yet, in order. */
export class FrameQueue {
  /** The frame that is being filled. */
  open: FrameBuffer = new FrameBuffer();
  /** Bytes that wait, the open frame's and the unsent part of long entries included. */
  pendingBytes = 0;
  readonly #frameBytesMax: number;
  readonly #waiting: (FrameBuffer | PieceRun)[] = [];
  readonly #spare: FrameBuffer[] = [];

  /**
   * @param frameBytesMax Payload limit of a frame in bytes.
   * @param sequence Number of the first frame.
   */
  constructor(frameBytesMax: number, sequence: number) {
    this.#frameBytesMax = frameBytesMax;
    this.open.start(sequence);
  }

  get empty(): boolean {
    return this.#waiting.length === 0 && this.open.recordCount === 0;
  }

  /** Takes room for one record of at most a frame; returns where it goes in the open frame. */
  reserve(bytes: number): number {
    const open = this.open;
    if (open.payloadBytes + bytes > this.#frameBytesMax && open.recordCount > 0) {
      this.#waiting.push(open);
      this.#openNext(open.sequence + 1);
    }
    this.pendingBytes += bytes;
    return this.open.reserve(bytes);
  }

  /** Whether an entry with that much data goes into one frame. */
  fits(dataBytes: number): boolean {
    return dataBytes + ENTRY_HEADER_BYTES <= this.#frameBytesMax;
  }

  /**
   * Queues an entry that is longer than a frame. `data` is kept until it is written: never change
   * it.
   */
  addLong(track: ShardTrack, term: number, index: number, type: number, data: Uint8Array): void {
    const pieceBytes = this.#frameBytesMax - PIECE_HEADER_BYTES;
    const runFrames = Math.ceil(data.length / pieceBytes) - 1;
    const end = runFrames * pieceBytes;
    let sequence = this.open.sequence;
    if (this.open.recordCount > 0) {
      this.#waiting.push(this.open);
      sequence++;
      this.#openNext(sequence + runFrames);
    } else {
      this.open.start(sequence + runFrames);
    }
    this.#waiting.push({ track, term, index, type, data, pieceBytes, end, offset: 0, sequence });
    this.pendingBytes += end + runFrames * PIECE_HEADER_BYTES;
    this.#addPiece(this.open, track, term, index, type, data, end, data.length - end);
    this.pendingBytes += data.length - end + PIECE_HEADER_BYTES;
  }

  /** The next frame to write, or null. Its bytes count as pending until {@link release}. */
  take(): FrameBuffer | null {
    const head = this.#waiting[0];
    if (head === undefined) return this.open.recordCount === 0 ? null : this.takeOpen();
    if (head instanceof FrameBuffer) {
      this.#waiting.shift();
      return head;
    }
    const frame = this.#spare.pop() ?? new FrameBuffer();
    frame.start(head.sequence++);
    const { track, term, index, type, data, offset, pieceBytes } = head;
    this.#addPiece(frame, track, term, index, type, data, offset, pieceBytes);
    head.offset += pieceBytes;
    if (head.offset === head.end) this.#waiting.shift();
    return frame;
  }

  /** The open frame, even when it is empty; nothing else may wait. */
  takeOpen(): FrameBuffer {
    const frame = this.open;
    this.#openNext(frame.sequence + 1);
    return frame;
  }

  /** A frame was written: its memory is used again. */
  release(frame: FrameBuffer): void {
    failpoints.reached?.("wal.frame.done");
    this.pendingBytes -= frame.payloadBytes;
    frame.shrink();
    frame.start(0);
    if (this.#spare.length < SPARE_BUFFERS) this.#spare.push(frame);
    else frame.release();
  }

  /** Entries of a shard from `index` on are void: frames that wait must not claim to hold them. */
  cutTouches(track: ShardTrack, index: number): void {
    this.open.cutTouches(track, index);
    for (const waiting of this.#waiting) {
      if (waiting instanceof FrameBuffer) waiting.cutTouches(track, index);
    }
  }

  #openNext(sequence: number): void {
    this.open = this.#spare.pop() ?? new FrameBuffer();
    this.open.start(sequence);
  }

  #addPiece(
    frame: FrameBuffer,
    track: ShardTrack,
    term: number,
    index: number,
    type: number,
    data: Uint8Array,
    offset: number,
    length: number,
  ): void {
    const at = frame.reserve(PIECE_HEADER_BYTES + length);
    writePiece(frame.bytes, frame.view, at, track.shard, term, index, type, data, offset, length);
    frame.touchLong(track, index);
  }
}
