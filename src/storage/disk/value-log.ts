// The interface and the entry format of the value log, which is the set of append-only files to
// which the disk engine offloads data. See docs/internals/value-log.md.
import { Buffer } from "node:buffer";
import { crc32 } from "../../base/checksum.ts";
import { viewOf } from "../../base/bytes.ts";
import { codecOf, type Compression, COMPRESSIONS } from "../../base/compression.ts";
import { CORRUPT_VALUE_TEXT, DbError } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";
import type { Ref } from "../keyspace.ts";
import type { Arena } from "../records/arena.ts";

/** The location of an entry. File numbers start at 1. */
export interface EntryLocation {
  readonly file: number;
  readonly offset: number;
  /** The length of the whole entry, including its header. */
  readonly length: number;
}

/** The location of an entry that contains a value. */
export interface ValueLocation extends EntryLocation {
  /** The length of the entry without compression. */
  readonly plainLength: number;
}

/** Compares two locations by file and offset. */
export function byLocation(left: EntryLocation, right: EntryLocation): number {
  return left.file - right.file || left.offset - right.offset;
}

/**
 * Selects the file for new entries. Images are replaced much sooner than values, so the two are
 * kept apart. Pages count as values.
 */
export const EntryGroup = { values: 0, images: 1 } as const;
export type EntryGroup = (typeof EntryGroup)[keyof typeof EntryGroup];

export interface ValueLog {
  /** The compression for new entries. Each entry records its own compression. */
  readonly compression: Compression;
  /** Returns whether collections may be stored in pages. An offline check writes none. */
  allowsPages(): boolean;
  /**
   * Reads an entry synchronously, and verifies its checksum.
   *
   * @param isTransient Whether the next read may reuse the memory of the result.
   * @throws DbError `VALUE_CORRUPT` if the entry is corrupt or unreadable, or its file is missing.
   */
  readNow(location: EntryLocation, isTransient?: boolean): Buffer;
  /**
   * Like `readNow` if the read is expected to be fast. Otherwise returns null, and the caller
   * should use `read`.
   *
   * @returns Memory that the next read reuses.
   */
  readIfFast(location: EntryLocation): Buffer | null;
  /** Like `readNow`, without blocking the event loop. */
  read(location: EntryLocation): Promise<Buffer>;
  /** Reads entries in few system calls. The result is null for a corrupt entry. */
  readMany(locations: readonly EntryLocation[]): Promise<(Buffer | null)[]>;
  /**
   * Reads any range of a file without verifying it, and resolves to the number of bytes read.
   *
   * @throws DbError `VALUE_CORRUPT` if the range is unreadable, or its file is missing.
   */
  readRange(range: EntryLocation, target: Uint8Array): Promise<number>;
  /** Appends consecutive entries, and resolves to the location of the first. */
  append(entries: Uint8Array, group?: EntryGroup): Promise<EntryLocation>;
  /** Appends an entry synchronously. Returns null if the disk does not accept it. */
  appendNow?(entry: Uint8Array): EntryLocation | null;
  /** Reserves space for entries. The caller must promptly {@link write} or cancel all of it. */
  reserve(bytes: number, group?: EntryGroup): EntryLocation;
  /**
   * Gives up reserved space that was not written, or whose write failed. Cancel the last range
   * first, because only space at the end of a file can be used again.
   *
   * @param isReferenced Whether a record refers to the space, so that it must not be used again.
   */
  cancelReservation(location: EntryLocation, isReferenced?: boolean): void;
  write(entries: Uint8Array, location: EntryLocation): Promise<void>;
}

/** The error reply for a command that needs a corrupt value. */
export const CORRUPT_VALUE_ERROR: string =
  `ERR ${CORRUPT_VALUE_TEXT}. The server log identifies the file. If ` +
  "the cluster has other replicas, retry: the value is repaired automatically";

/** Returns the error for an entry that has a valid checksum but does not match its referrer. */
export function corruptValue({ file, offset }: EntryLocation): DbError {
  const text = `the value at offset ${offset} of value log file ${file} is corrupt`;
  return new DbError("VALUE_CORRUPT", text, { offset });
}

/** Returns whether an error means that a value log entry is corrupt or unreadable. */
export function isValueCorruption(error: unknown): error is DbError {
  return error instanceof DbError && error.code === "VALUE_CORRUPT";
}

/** Returns whether a corrupt entry was read, as opposed to a read that failed or found no file. */
export function isChecksumMismatch({ cause, facts }: DbError): boolean {
  return cause === undefined && "offset" in facts;
}

/**
 * Returns the result of a read, or null if it hits corruption. `EntryReader` reports that itself.
 */
export function unlessCorrupt<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (isValueCorruption(error)) return null;
    throw error;
  }
}

/** The header has a checksum of all following bytes, and the key length. Key and value follow. */
export const ENTRY_HEAD_BYTES = 8;
const KEY_LENGTH_AT = 4;
/** The bits above the key length identify the compression. */
const COMPRESSION_SHIFT = 30;
/** A location has 27 bits for the uncompressed length. */
const COMPRESSED_BYTES_MAX = 2 ** 27 - 1;
/** An entry that does not shrink to this fraction is not worth decompressing on each read. */
const COMPRESSED_FRACTION_MAX = 7 / 8;

/** An entry whose body is written, but whose header is not. */
export interface UnfinishedEntry {
  readonly at: number;
  readonly length: number;
  readonly keyLength: number;
  /** The bytes after the header that identify the entry, and are therefore never compressed. */
  readonly keptBytes: number;
}

/** Compresses an entry in place if worthwhile, fills in its header, and returns its length. */
export function finishEntry(
  bytes: Uint8Array,
  { at, length: plainLength, keyLength, keptBytes }: UnfinishedEntry,
  compression: Compression,
  view: DataView = viewOf(bytes),
): number {
  let [length, word] = [plainLength, keyLength];
  if (compression !== "no" && plainLength <= COMPRESSED_BYTES_MAX) {
    const from = ENTRY_HEAD_BYTES + keptBytes;
    const rest = codecOf(compression).compress(bytes.subarray(at + from, at + plainLength));
    if (from + rest.length <= plainLength * COMPRESSED_FRACTION_MAX) {
      bytes.set(rest, at + from);
      length = from + rest.length;
      word |= COMPRESSIONS.indexOf(compression) << COMPRESSION_SHIFT;
    }
  }
  view.setInt32(at + KEY_LENGTH_AT, word, true);
  view.setUint32(at, checksumOf(bytes, at, length), true);
  return length;
}

/** Returns the compression that an entry specifies, or undefined if it is unknown. */
export function compressionOf(entry: Uint8Array): Compression | undefined {
  return COMPRESSIONS[wordAt(entry, KEY_LENGTH_AT) >>> COMPRESSION_SHIFT];
}

/** Returns the bytes after the header of a valid entry, decompressed if necessary. */
export function bodyOf(entry: Uint8Array, keptBytes: number = keyLengthOf(entry, 0)): Uint8Array {
  const compression = compressionOf(entry);
  if (compression === "no") return entry.subarray(ENTRY_HEAD_BYTES);
  invariant(compression !== undefined, "an entry specifies a known compression");
  const from = ENTRY_HEAD_BYTES + keptBytes;
  const rest = codecOf(compression).decompress(entry.subarray(from));
  return Buffer.concat([entry.subarray(ENTRY_HEAD_BYTES, from), rest]);
}

/** Builds the header of an entry whose key and value are added in pieces, in order. */
export class EntryHeaderBuilder {
  readonly head: Buffer = Buffer.alloc(ENTRY_HEAD_BYTES);
  #checksum: number;

  constructor(length: number, keyLength: number) {
    this.head.writeUInt32LE(keyLength, KEY_LENGTH_AT);
    this.#checksum = crc32(this.head, KEY_LENGTH_AT, ENTRY_HEAD_BYTES - KEY_LENGTH_AT, length);
  }

  add(piece: Uint8Array): void {
    this.#checksum = crc32(piece, 0, piece.length, this.#checksum);
    this.head.writeUInt32LE(this.#checksum);
  }
}

/** Returns whether an entry is complete and matches its checksum. */
export function isEntryValid(bytes: Uint8Array, at: number, length: number): boolean {
  if (length < ENTRY_HEAD_BYTES || at + length > bytes.length) return false;
  const isWhole = wordAt(bytes, at) === checksumOf(bytes, at, length);
  return isWhole && keyLengthOf(bytes, at) <= length - ENTRY_HEAD_BYTES;
}

/** Returns the length of an entry's key. */
export function keyLengthOf(bytes: Uint8Array, at: number): number {
  return wordAt(bytes, at + KEY_LENGTH_AT) & ((1 << COMPRESSION_SHIFT) - 1);
}

/** Reads an unsigned little-endian 32-bit number, without the cost of creating a `DataView`. */
export function wordAt(bytes: Uint8Array, at: number): number {
  const low = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16);
  return (low | (bytes[at + 3]! << 24)) >>> 0;
}

/** The entry's length seeds the checksum, so that no other range of the file can pass for it. */
function checksumOf(bytes: Uint8Array, at: number, length: number): number {
  return crc32(bytes, at + KEY_LENGTH_AT, length - KEY_LENGTH_AT, length);
}

/** Returns a view of a record's key, which is valid until the record moves. */
export function keyOf(arena: Arena, ref: Ref): Buffer {
  const at = arena.keyOffset(ref);
  return arena.bytes[ref >>> 16]!.subarray(at, at + arena.keyLength(ref));
}

/** Returns whether the entry at `at` has the same key as a record. */
export function isEntryOf(arena: Arena, ref: Ref, bytes: Uint8Array, at: number): boolean {
  const length = arena.keyLength(ref);
  if (keyLengthOf(bytes, at) !== length) return false;
  // Creating views for `equals` takes longer than comparing a typical key.
  const [memory, keyAt] = [arena.bytes[ref >>> 16]!, arena.keyOffset(ref)];
  for (let index = 0; index < length; index++)
    if (memory[keyAt + index] !== bytes[at + ENTRY_HEAD_BYTES + index]) return false;
  return true;
}

/** Returns whether the entry at `at` has this key. */
export function isEntryWith(key: Buffer, bytes: Uint8Array, at: number): boolean {
  const keyAt = at + ENTRY_HEAD_BYTES;
  return key.equals(bytes.subarray(keyAt, keyAt + keyLengthOf(bytes, at)));
}
