// The sender's state for one snapshot transfer: it splits the snapshot into chunks, limits the
// unacknowledged chunks to a window, keeps them for retransmission, and tracks progress.
import { bufferPool } from "../../base/buffer-pool.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import type { ReplicaSnapshotStream } from "../../replica/snapshots/snapshot-stream.ts";
import type { SnapshotChunk } from "../../transport/peer-message.ts";
import { TransferSpeed } from "./transfer-view.ts";

/** The maximum size of a chunk's data. */
const CHUNK_BYTES = 256 * 1024;

/**
 * The values that the chunks of a transfer carry in addition to their data. `indexMin` is the
 * lowest snapshot index from which the sender's Raft log can continue.
 */
export interface TransferInfo {
  readonly id: number;
  readonly term: number;
  readonly indexMin: number;
  /** An estimate of the snapshot's size. */
  readonly totalBytes: number;
}

export type OutgoingStream = Pick<ReplicaSnapshotStream, "meta" | "prepare" | "next" | "release">;

export class OutgoingSnapshot {
  readonly stream: OutgoingStream;
  readonly info: TransferInfo;
  readonly speed: TransferSpeed = new TransferSpeed();
  /** Whether the values for the stream's next piece of data are being read from disk. */
  isPreparing = false;
  /** Whether the transfer is yielding to other work before the next chunk. */
  isPausing = false;
  /** How many bytes the receiver has loaded from its snapshot file. 0 until it starts loading. */
  loadedBytes = 0;
  ackedBytes = 0;
  /** The number of chunks that the receiver has acknowledged. */
  ackedChunks = 0;
  /**
   * The chunks that were created and are not acknowledged yet, from sequence number `ackedChunks`
   * on.
   */
  readonly #unacked: SnapshotChunk[] = [];
  /** The sequence number of the next chunk to send. */
  #next = 0;
  /** The part of the stream's last piece that did not fit in a chunk. */
  #remainder: Uint8Array | null = null;
  #isEnded = false;

  constructor(stream: OutgoingStream, info: TransferInfo) {
    this.stream = stream;
    this.info = info;
  }

  /** Whether the last chunk has been created, so that only the unacknowledged chunks use memory. */
  get isEnded(): boolean {
    return this.#isEnded;
  }

  /** Whether the receiver has acknowledged all data. The last chunk is empty. */
  get isAcknowledged(): boolean {
    return this.#isEnded && this.#unacked.length <= 1;
  }

  /** Whether the next chunk needs a new piece from the stream. */
  get needsPiece(): boolean {
    return (
      this.#isWindowOpen &&
      this.#next === this.ackedChunks + this.#unacked.length &&
      this.#remainder === null
    );
  }

  /** Returns the next chunk to send, or null if the window is full or all chunks have been sent. */
  next(): SnapshotChunk | null {
    const made = this.#unacked[this.#next - this.ackedChunks];
    if (made !== undefined) return made;
    if (!this.#isWindowOpen) return null;
    invariant(
      this.#next === this.ackedChunks + this.#unacked.length,
      "chunks are created with consecutive sequence numbers",
    );
    const piece = this.#remainder ?? this.#nextPiece();
    const { meta } = this.stream;
    const { id, term, indexMin, totalBytes } = this.info;
    const isFirst = this.#next === 0;
    const chunk: SnapshotChunk = {
      kind: "snapshotChunk",
      shard: meta.shard,
      stream: id,
      sequence: this.#next,
      term,
      last: piece === null,
      metadata: isFirst ? { index: meta.index, term: meta.term, conf: meta.conf } : null,
      totalBytes: isFirst ? totalBytes : 0,
      indexMin: isFirst ? indexMin : 0,
      data: piece === null ? new Uint8Array(0) : piece.subarray(0, CHUNK_BYTES),
    };
    this.#remainder =
      piece !== null && piece.length > CHUNK_BYTES ? piece.subarray(CHUNK_BYTES) : null;
    this.#isEnded = piece === null;
    this.#unacked.push(chunk);
    return chunk;
  }

  /** Reads the stream into a pooled buffer, because new ones cause frequent garbage collections. */
  #nextPiece(): Uint8Array | null {
    const buffer = bufferPool.acquire(CHUNK_BYTES).subarray(0, CHUNK_BYTES);
    const piece = this.stream.next(buffer);
    if (piece?.buffer !== buffer.buffer) bufferPool.release(buffer);
    return piece;
  }

  /** Records that the chunk from {@link next} has been sent. */
  onSent(): void {
    invariant(
      this.#next < this.ackedChunks + this.#unacked.length,
      "only a chunk that has been created is sent",
    );
    this.#next++;
  }

  /** Records that the receiver has `count` chunks. Returns true if that is more than before. */
  acknowledge(count: number): boolean {
    if (count <= this.ackedChunks || count > this.ackedChunks + this.#unacked.length) return false;
    const ackedChunks = this.#unacked.splice(0, count - this.ackedChunks);
    for (const { data } of ackedChunks) {
      this.ackedBytes += data.length;
      bufferPool.release(data);
    }
    this.ackedChunks = count;
    this.#next = Math.max(this.#next, count);
    return true;
  }

  /** Sends the unacknowledged chunks again, because they may have been lost. */
  rewind(): void {
    this.#next = this.ackedChunks;
  }

  get #isWindowOpen(): boolean {
    return !this.#isEnded && this.#unacked.length * CHUNK_BYTES < limits.transferWindowBytes;
  }
}
