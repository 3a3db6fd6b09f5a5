// Entries that are longer than a frame, put together from their pieces.
import { Buffer } from "node:buffer";
import { RecordKind, type RecordReader } from "./wal-format.ts";

interface HalfEntry {
  readonly index: number;
  readonly term: number;
  readonly bytes: Buffer | null;
  filled: number;
}

/** Long entries of which not all pieces were read yet. */
export class HalfEntries {
  readonly #keepsBytes: boolean;
  readonly #byShard = new Map<number, HalfEntry>();

  constructor(keepsBytes: boolean) {
    this.#keepsBytes = keepsBytes;
  }

  /** Takes a piece in; true when it was the last one of its entry. Other records: false. */
  completes(record: RecordReader): boolean {
    return record.kind === RecordKind.piece && this.#add(record)?.filled === record.totalBytes;
  }

  /** The bytes of the entry that this piece completes, or null. */
  complete(record: RecordReader): Buffer | null {
    const half = this.#add(record);
    if (half === null || half.filled < record.totalBytes) return null;
    this.#byShard.delete(record.shard);
    return half.bytes;
  }

  #add(record: RecordReader): HalfEntry | null {
    const { shard, index, term, totalBytes, pieceOffset } = record;
    let half = this.#byShard.get(shard) ?? null;
    if (pieceOffset === 0) {
      const bytes = this.#keepsBytes ? Buffer.allocUnsafeSlow(totalBytes) : null;
      half = { index, term, bytes, filled: 0 };
      this.#byShard.set(shard, half);
    }
    // The first pieces may lie in a segment that is not needed any more: then a snapshot has the
    // entry.
    if (half === null || half.index !== index || half.term !== term) return null;
    if (half.filled !== pieceOffset) return null;
    half.bytes?.set(record.data, pieceOffset);
    half.filled += record.dataBytes;
    return half;
  }
}
