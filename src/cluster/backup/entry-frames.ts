// The checksummed framing of Raft log entries, which is used both between a node and a backup and
// in the backup's files. For the layout, see docs/internals/backups.md.
import { bufferPool } from "../../base/buffer-pool.ts";
import { viewOf } from "../../base/bytes.ts";
import { crc32 } from "../../base/checksum.ts";
import { DbError } from "../../base/errors.ts";
import type { Entry, EntryType } from "../../raft/types.ts";

/** The size of a frame header: checksum, length of the entry, index, term and type. */
const HEADER_BYTES = 25;
const CHECKED_FROM = 4;

/**
 * A Raft log entry with its frame. Both `data` and `bytes` are views of the bytes that were read.
 */
export interface EntryFrame extends Entry {
  readonly checksum: number;
  readonly bytes: Uint8Array;
}

/** Encodes entries as consecutive frames in a buffer that may be released to the pool. */
export function framesOf(entries: readonly Entry[]): Buffer {
  const length = entries.reduce((sum, { data }) => sum + HEADER_BYTES + data.length, 0);
  const bytes = bufferPool.acquire(length).subarray(0, length);
  let at = 0;
  for (const { index, term, type, data } of entries) {
    bytes.writeUInt32LE(data.length, at + 4);
    bytes.writeDoubleLE(index, at + 8);
    bytes.writeDoubleLE(term, at + 16);
    bytes[at + 24] = type;
    bytes.set(data, at + HEADER_BYTES);
    const frameBytes = HEADER_BYTES + data.length;
    bytes.writeUInt32LE(crc32(bytes, at + CHECKED_FROM, frameBytes - CHECKED_FROM), at);
    at += frameBytes;
  }
  return bytes;
}

/** Parses frames from a byte stream that arrives in pieces of any size. */
export class EntryFrameReader {
  readonly #source: string;
  /** The pieces of the incomplete frame at the end of the input. */
  #pending: Uint8Array[] = [];
  #pendingBytes = 0;
  #neededBytes = HEADER_BYTES;

  /** @param source The name of the input, for error messages. */
  constructor(source: string) {
    this.#source = source;
  }

  /**
   * Adds input, and returns the frames that it completes.
   *
   * @param piece The reader keeps a reference to it, so the caller must not modify it.
   * @throws DbError `BACKUP_DAMAGED` if a checksum is invalid.
   */
  add(piece: Uint8Array): EntryFrame[] {
    // Copy only the bytes that complete the pending frame.
    const missing = this.#neededBytes - this.#pendingBytes;
    if (this.#pendingBytes > 0 && piece.length > missing)
      return [...this.add(piece.subarray(0, missing)), ...this.add(piece.subarray(missing))];
    this.#pending.push(piece);
    this.#pendingBytes += piece.length;
    if (this.#pendingBytes < this.#neededBytes) return [];
    const bytes = this.#pending.length === 1 ? piece : Buffer.concat(this.#pending);
    const view = viewOf(bytes);
    const frames: EntryFrame[] = [];
    let at = 0;
    for (;;) {
      const left = bytes.length - at;
      this.#neededBytes = HEADER_BYTES + (left < HEADER_BYTES ? 0 : view.getUint32(at + 4, true));
      if (left < this.#neededBytes) break;
      frames.push(this.#frameOf(bytes.subarray(at, at + this.#neededBytes), view, at));
      at += this.#neededBytes;
    }
    this.#pending = at === bytes.length ? [] : [bytes.subarray(at)];
    this.#pendingBytes = bytes.length - at;
    return frames;
  }

  /**
   * Ends the input.
   *
   * @throws DbError `BACKUP_DAMAGED` if the input ends in the middle of a frame.
   */
  finish(): void {
    if (this.#pendingBytes > 0) throw this.#corruptionError("ends in the middle of a log entry");
  }

  #frameOf(bytes: Uint8Array, view: DataView, at: number): EntryFrame {
    const checksum = view.getUint32(at, true);
    if (crc32(bytes, CHECKED_FROM, bytes.length - CHECKED_FROM) !== checksum) {
      throw this.#corruptionError("contains a log entry with an invalid checksum");
    }
    const [index, term] = [view.getFloat64(at + 8, true), view.getFloat64(at + 16, true)];
    const type = view.getUint8(at + 24) as EntryType;
    return { index, term, type, data: bytes.subarray(HEADER_BYTES), checksum, bytes };
  }

  #corruptionError(what: string): DbError {
    return new DbError("BACKUP_DAMAGED", `${this.#source} ${what}`, { file: this.#source });
  }
}
