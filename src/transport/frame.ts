// Writes and parses frames, the units that peers exchange after the handshake. A frame has a
// length, a type, a checksum and a body. See docs/internals/peer-format.md for the layout.
import { viewOf } from "../base/bytes.ts";
import { crc32, crc32OfFrame } from "../base/checksum.ts";
import { Buffer } from "node:buffer";
import { invariant } from "../base/invariant.ts";
import { ProtoWriter } from "./proto.ts";

export const FRAME_HEADER_BYTES = 12;
const TYPE_AT = 4;
const CRC_AT = 8;

/** The reason why a frame was rejected. */
export type FrameFault = "oversized" | "checksum" | "malformed" | "unexpected";

/** Writes the header of the frame at `bytes[at]`. Its body of `length` bytes must be in place. */
export function writeFrameHeader(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  type: number,
  length: number,
): void {
  view.setUint32(at, length, true);
  view.setUint32(at + TYPE_AT, type, true);
  view.setInt32(at + CRC_AT, crc32OfFrame(bytes, view, at, at + FRAME_HEADER_BYTES, length), true);
}

/**
 * Writes the header of a frame whose body is split across two buffers.
 *
 * @param head Space for the header, followed by the start of the body.
 * @param rest The remainder of the body.
 */
export function writeSplitFrameHeader(head: Uint8Array, type: number, rest: Uint8Array): void {
  const view = viewOf(head);
  const headBodyBytes = head.length - FRAME_HEADER_BYTES;
  view.setUint32(0, headBodyBytes + rest.length, true);
  view.setUint32(TYPE_AT, type, true);
  const crc = crc32(head, FRAME_HEADER_BYTES, headBodyBytes, crc32(head, 0, CRC_AT));
  view.setUint32(CRC_AT, crc32(rest, 0, rest.length, crc), true);
}

/**
 * The size of a slab, a buffer that holds the frames of several event loop iterations. Bytes that
 * were passed to a socket are never overwritten.
 */
const SLAB_BYTES = 64 * 1024;
/** The slab size for a connection that sends only pings or pongs. Each peer has three of these. */
const IDLE_SLAB_BYTES = 512;

/**
 * Encodes the frames for one connection directly into the buffer that is passed to the socket, so
 * that the frames of one event loop iteration are sent in a single write.
 */
export class PeerFrameWriter {
  /** The total size of the finished frames that have not been flushed. */
  pendingBytes = 0;
  readonly #encoder: ProtoWriter = new ProtoWriter(new Uint8Array(0));
  #slab: Uint8Array = new Uint8Array(0);
  #slabView: DataView = viewOf(this.#slab);
  /** The slab's bytes from this offset to `#end` have not been flushed. */
  #start = 0;
  #end = 0;
  /** The unflushed bytes of earlier slabs that filled up. */
  #full: Uint8Array[] = [];

  /**
   * Starts a frame. The caller must write at most `bodyBytesMax` bytes to the returned encoder, and
   * then call `end`.
   */
  begin(bodyBytesMax: number): ProtoWriter {
    const needed = FRAME_HEADER_BYTES + bodyBytesMax;
    if (this.#slab.length - this.#end < needed) this.#replaceSlab(needed);
    const encoder = this.#encoder;
    encoder.pos = this.#end + FRAME_HEADER_BYTES;
    return encoder;
  }

  /** Finishes the frame by writing its header. */
  end(type: number): void {
    const encoder = this.#encoder;
    invariant(encoder.buf === this.#slab, "a message fits into the bytes reserved for it");
    const bodyBytes = encoder.pos - this.#end - FRAME_HEADER_BYTES;
    writeFrameHeader(this.#slab, this.#slabView, this.#end, type, bodyBytes);
    this.#end = encoder.pos;
    this.pendingBytes += FRAME_HEADER_BYTES + bodyBytes;
  }

  /** Passes all finished frames to `write`, in one call unless a slab has filled up. */
  flush(write: (bytes: Uint8Array) => void): void {
    if (this.pendingBytes === 0) return;
    this.pendingBytes = 0;
    if (this.#full.length > 0) {
      for (const bytes of this.#full) write(bytes);
      this.#full = [];
    }
    const from = this.#start;
    this.#start = this.#end;
    if (from < this.#end) write(this.#slab.subarray(from, this.#end));
  }

  /** Frees the slab, unless it is small or has unflushed frames. */
  release(): void {
    if (this.pendingBytes > 0 || this.#slab.length <= IDLE_SLAB_BYTES) return;
    this.#useSlab(new Uint8Array(0));
  }

  #replaceSlab(needed: number): void {
    if (this.#start < this.#end) this.#full.push(this.#slab.subarray(this.#start, this.#end));
    const isIdle = needed === FRAME_HEADER_BYTES && this.#slab.length < SLAB_BYTES;
    this.#useSlab(Buffer.allocUnsafeSlow(isIdle ? IDLE_SLAB_BYTES : Math.max(SLAB_BYTES, needed)));
  }

  #useSlab(slab: Uint8Array): void {
    this.#slab = slab;
    this.#slabView = viewOf(slab);
    this.#start = 0;
    this.#end = 0;
    this.#encoder.buf = slab;
    this.#encoder.dataView = this.#slabView;
    this.#encoder.length = slab.length;
  }
}

const PARTIAL_BYTES_MIN = 4096;

/** Receives the frames that a {@link PeerFrameReader} parses. */
export interface FrameSink {
  /**
   * Handles one frame. Its body is `bytes[from, to)`, which is valid only during the call. `view`
   * covers the same memory as `bytes`.
   *
   * @returns False to stop the reader, which then drops all further input.
   */
  onFrame(type: number, bytes: Uint8Array, view: DataView, from: number, to: number): boolean;
}

/** Splits a connection's input into frames. It buffers bytes only while a frame is incomplete. */
export class PeerFrameReader {
  readonly #bodyBytesMax: number;
  readonly #sink: FrameSink;
  #stopped = false;
  /** The bytes received so far of an incomplete frame. */
  #partial: Uint8Array = new Uint8Array(0);
  #partialView: DataView = viewOf(this.#partial);
  #partialLength = 0;

  /** @param bodyBytesMax A frame with a longer body is rejected as soon as its header is read. */
  constructor(bodyBytesMax: number, sink: FrameSink) {
    this.#bodyBytesMax = bodyBytesMax;
    this.#sink = sink;
  }

  /** The number of buffered bytes of an incomplete frame. */
  get bufferedBytes(): number {
    return this.#partialLength;
  }

  /**
   * Parses `bytes[from, to)`. `view` must cover the same memory from the same start.
   *
   * @returns Null, or the fault in the stream. After a fault, the connection must be closed.
   */
  push(bytes: Uint8Array, view: DataView, from: number, to: number): FrameFault | null {
    let at = from;
    while (at < to && !this.#stopped) {
      const spaceBytes = this.#partialLength > 0 ? -1 : to - at - FRAME_HEADER_BYTES;
      const length = spaceBytes < 0 ? 0 : view.getUint32(at, true);
      if (length > this.#bodyBytesMax) return this.#stop("oversized");
      const isWhole = length <= spaceBytes;
      const next = isWhole ? at + FRAME_HEADER_BYTES + length : this.#fillPartial(bytes, at, to);
      const fault = isWhole ? this.#read(bytes, view, at, length) : this.#maybeReadPartial();
      if (fault !== null) return this.#stop(fault);
      at = next;
    }
    return null;
  }

  /** Frees the buffer, unless it holds an incomplete frame. */
  release(): void {
    if (this.#partialLength === 0 && this.#partial.length > 0) this.#reserve(0);
  }

  /** Appends input to the incomplete frame, up to the end of its header or body. */
  #fillPartial(bytes: Uint8Array, from: number, to: number): number {
    const wanted = this.#wantedBytes();
    this.#reserve(wanted);
    const taken = Math.min(wanted - this.#partialLength, to - from);
    this.#partial.set(bytes.subarray(from, from + taken), this.#partialLength);
    this.#partialLength += taken;
    return from + taken;
  }

  #wantedBytes(): number {
    if (this.#partialLength < FRAME_HEADER_BYTES) return FRAME_HEADER_BYTES;
    return FRAME_HEADER_BYTES + this.#partialView.getUint32(0, true);
  }

  #maybeReadPartial(): FrameFault | null {
    if (this.#partialLength < FRAME_HEADER_BYTES) return null;
    const length = this.#partialView.getUint32(0, true);
    if (length > this.#bodyBytesMax) return "oversized";
    if (this.#partialLength < FRAME_HEADER_BYTES + length) return null;
    this.#partialLength = 0;
    return this.#read(this.#partial, this.#partialView, 0, length);
  }

  /** Grows the buffer to at least `wanted` bytes and keeps its contents. 0 frees the buffer. */
  #reserve(wanted: number): void {
    if (wanted > 0 && this.#partial.length >= wanted) return;
    const grown = wanted === 0 ? new Uint8Array(0) : newBuffer(wanted);
    grown.set(this.#partial.subarray(0, this.#partialLength), 0);
    this.#partial = grown;
    this.#partialView = viewOf(grown);
  }

  #read(bytes: Uint8Array, view: DataView, at: number, length: number): FrameFault | null {
    const bodyAt = at + FRAME_HEADER_BYTES;
    const crc = crc32OfFrame(bytes, view, at, bodyAt, length);
    if (crc !== view.getInt32(at + CRC_AT, true)) return "checksum";
    const type = view.getUint32(at + TYPE_AT, true);
    if (type > 0xff) return "malformed";
    this.#stopped = !this.#sink.onFrame(type, bytes, view, bodyAt, bodyAt + length);
    return null;
  }

  #stop(fault: FrameFault): FrameFault {
    this.#stopped = true;
    return fault;
  }
}

function newBuffer(bytesMin: number): Uint8Array {
  let bytes = PARTIAL_BYTES_MIN;
  while (bytes < bytesMin) bytes *= 2;
  return Buffer.allocUnsafeSlow(bytes);
}
