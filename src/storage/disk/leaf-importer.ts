// The receiving side of a transfer between disk engines. It appends the entries that arrive to the
// value log, and inserts cold leaves that refer to them. The format is in
// docs/internals/snapshot-format.md.
import { coldLeafInfoOf } from "../tables/cold-page.ts";
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { DATABASE_COUNT } from "../keyspace.ts";
import { TWO_32 } from "../records/record.ts";
import type { SnapshotLoader } from "../snapshots/snapshot-loader.ts";
import { type Parser, StreamParser } from "../snapshots/stream-parser.ts";
import type { KeyspaceStore } from "../store.ts";
import { EntryAppender } from "./entry-appender.ts";
import { type ImageRows, rowsOf } from "./image-rows.ts";
import { IMAGE_HEAD_BYTES, imageIn } from "./leaf-image.ts";
import { LEAF_HEADER_BYTES, LEAF_IS_WHOLE_AT, LEAF_LENGTH_AT } from "./outgoing-leaf.ts";
import { moveLocation, readLocation } from "./value-log-usage.ts";
import {
  bodyOf,
  compressionOf,
  ENTRY_HEAD_BYTES,
  type EntryLocation,
  finishEntry,
  keyLengthOf,
  type ValueLog,
  wordAt,
} from "./value-log.ts";

/** A large value is appended in pieces of this size. */
const PIECE_BYTES = 64 * 1024;

export class LeafImporter {
  readonly #store: KeyspaceStore;
  readonly #loader: SnapshotLoader;
  readonly #log: ValueLog;
  readonly #appender: EntryAppender;
  readonly #parser: StreamParser;

  /** @param loader The loader of the snapshot's chunks, which fills the keyspace of `store`. */
  constructor(store: KeyspaceStore, loader: SnapshotLoader) {
    this.#store = store;
    this.#loader = loader;
    this.#log = store.residency!.reader.log;
    this.#appender = new EntryAppender(this.#log, store.arena.logUsage);
    this.#parser = new StreamParser(this.#parse());
  }

  /**
   * Processes the next bytes of the stream, which the caller has verified with a checksum. It must
   * call {@link flush} before the keyspace is used for anything else.
   *
   * @throws DbError `SNAPSHOT_CORRUPT` if the bytes are malformed.
   */
  add(bytes: Uint8Array): void {
    this.#parser.add(bytes);
  }

  /** Writes the entries that have arrived. Rejects with the disk's error. */
  flush(): Promise<void> {
    return this.#appender.flush();
  }

  /** Ends the transfer, whether it is complete or not. */
  release(): void {
    this.#appender.release();
  }

  *#parse(): Parser<never> {
    for (;;) {
      const header = yield LEAF_HEADER_BYTES;
      const [database, isWhole] = [header[0]!, header[LEAF_IS_WHOLE_AT] === 1];
      const length = wordAt(header, LEAF_LENGTH_AT);
      if (database >= DATABASE_COUNT || length < ENTRY_HEAD_BYTES + IMAGE_HEAD_BYTES)
        throw malformed("header");
      const received = yield length;
      let image = imageIn(received);
      const rows = rowsOf(viewOf(image));
      if (rows === null || rows.count === 0 || rows.slot >= SLOT_COUNT) throw malformed("image");
      const isUnchanged = rows.separate.length === 0 && this.#hasOwnCompression(received);
      const entry = isUnchanged ? received : plainEntryOf(image);
      if (!isUnchanged) image = entry.subarray(ENTRY_HEAD_BYTES);
      const fileUsage = rows.separate.length === 0 ? [] : yield* this.#parseValues(image, rows);
      if (!isWhole) {
        this.#loader.addRecordsOf(database, image);
        continue;
      }
      const finished = isUnchanged ? entry : this.#finished(entry, 0, IMAGE_HEAD_BYTES);
      const { writeIndex, writePosition } = this.#store;
      const { slot, depth, prefix, count, expiring, dueSeconds } = rows;
      const summary = { count, expiring, dueSeconds, fileUsage };
      const high = Math.floor(writeIndex / TWO_32) | (writePosition << 16);
      const info = coldLeafInfoOf(summary, this.#append(finished), writeIndex | 0, high);
      // The range is occupied if some of its keys changed at the sender, and so arrived earlier.
      if (!this.#loader.tryAddLeaf({ database, slot, depth, prefix }, info))
        this.#loader.addRecordsOf(database, imageIn(finished));
    }
  }

  /** Appends an image's values, updates their locations in it, and returns their `fileUsage`. */
  *#parseValues(image: Uint8Array, { separate }: ImageRows): Parser<number[]> {
    const view = viewOf(image);
    const fileUsage: number[] = [];
    for (let row = 1; row < separate.length; row += 2) {
      const keyAt = separate[row]!;
      const { length, plainLength } = readLocation(view, keyAt);
      if (length < ENTRY_HEAD_BYTES || length > limits.valueEntryBytesMax) throw malformed("value");
      let location: EntryLocation;
      if (length === plainLength && length >= limits.wholeValueEntryBytesMax) {
        location = this.#appender.reserve(length);
        for (let left = length; left > 0; left -= PIECE_BYTES) {
          this.#appender.add(yield Math.min(left, PIECE_BYTES));
        }
      } else location = this.#append(this.#recompressed(yield length));
      moveLocation(view, keyAt, location, plainLength);
      if (fileUsage.at(-2) === location.file) fileUsage[fileUsage.length - 1]! += location.length;
      else fileUsage.push(location.file, location.length);
    }
    return fileUsage;
  }

  #hasOwnCompression(entry: Uint8Array): boolean {
    return compressionOf(entry) === this.#log.compression;
  }

  /**
   * Returns a value's entry with this node's compression. A directory that has never used
   * compression must not get compressed entries, because its format does not announce them.
   */
  #recompressed(entry: Uint8Array): Uint8Array {
    if (this.#hasOwnCompression(entry)) return entry;
    const keyLength = keyLengthOf(entry, 0);
    return this.#finished(plainEntryOf(bodyOf(entry)), keyLength, keyLength);
  }

  /** Compresses an entry in place if this node does that, and fills in its header. */
  #finished(entry: Uint8Array, keyLength: number, keptBytes: number): Uint8Array {
    const unfinished = { at: 0, length: entry.length, keyLength, keptBytes };
    return entry.subarray(0, finishEntry(entry, unfinished, this.#log.compression));
  }

  #append(entry: Uint8Array): EntryLocation {
    const location = this.#appender.reserve(entry.length);
    this.#appender.add(entry);
    return location;
  }
}

/** Returns a new entry with this body, and a header that is not filled in. */
function plainEntryOf(body: Uint8Array): Uint8Array {
  const entry = Buffer.allocUnsafe(ENTRY_HEAD_BYTES + body.length);
  entry.set(body, ENTRY_HEAD_BYTES);
  return entry;
}

function malformed(part: string): DbError {
  return new DbError("SNAPSHOT_CORRUPT", `snapshot has a leaf with an invalid ${part}`);
}
