// Encodes and decodes an operation: one command as it is forwarded and stored in a Raft log entry.
// The layout is in docs/internals/entry-format.md.
import { copyBytes } from "../../base/bytes.ts";
import { noteDropped } from "../../base/dropped-memory.ts";
import { Slab, SLAB_ITEM_BYTES_MAX } from "../../base/slab.ts";
import { DbError } from "../../base/errors.ts";
import type { BufferPool } from "../../base/buffer-pool.ts";
import { STORED_DATABASES } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";

/** The flag for an operation that carries its origin, so that a retry is applied only once. */
export const OPERATION_ORIGIN = 1;
/** The flag for an operation whose client uses RESP3. */
export const OPERATION_RESP3 = 2;
/** The flag for a retry that must not run after a later write of its session. */
const OPERATION_ORDERED_RETRY = 4;
/** The flag for a script of a batch whose source is that of an earlier one. It is never logged. */
export const OPERATION_SHARED_SOURCE = 8;
/**
 * The size of the header before the origin or the arguments: length, command ID, database and
 * flags.
 */
export const OPERATION_HEADER_BYTES = 8;
/** The size of an origin: session ID, sequence number and acknowledged sequence number. */
export const OPERATION_ORIGIN_BYTES = 24;

const ID_AT = 4;
const DATABASE_AT = 6;
export const FLAGS_AT = 7;
const INITIAL_BYTES = 16 * 1024;
/** A larger buffer is not kept for reuse. */
const KEPT_BYTES_MAX = 2 * 1024 * 1024;
const HUGE_BYTES_MIN = 16 * 1024 * 1024;
const PAGE_BYTES = 4096;
const NO_BYTES = Buffer.alloc(0);
const NO_VIEW = new DataView(NO_BYTES.buffer);

/** Identifies the sender of a write, for exactly-once semantics. */
export interface OperationOrigin {
  /** The session ID. It is below 2^53, and unique across clients, nodes and restarts. */
  session: number;
  /** Increases with each operation of the session. */
  sequence: number;
  /** The client has received the replies to all operations below this sequence number. */
  acknowledged: number;
  /** The RESP version, 2 or 3. */
  protocol: number;
}

/** A growable buffer of encoded operations. */
export class OperationBuffer {
  bytes: Buffer;
  view: DataView;
  length = 0;

  /** The size to allocate for the first operation. An unused buffer has no memory. */
  #initialBytes: number;
  readonly #memory: BufferPool | null;
  /** Whether a caller still references a part of the current memory. */
  #isShared = false;
  #spare: Buffer = NO_BYTES;
  #slab: Slab | null = null;

  /**
   * @param initialBytes The initial size. The buffer grows as needed.
   * @param memory A pool to allocate from and release to. With a pool, only the result of
   *   {@link share} stays valid when more is added.
   */
  constructor(initialBytes: number = INITIAL_BYTES, memory: BufferPool | null = null) {
    this.#initialBytes = initialBytes;
    this.#memory = memory;
    this.bytes = NO_BYTES;
    this.view = NO_VIEW;
  }

  /** Ensures space for `size` more bytes, and returns the offset at which they start. */
  reserve(size: number): number {
    const at = this.length;
    if (at + size > this.bytes.length) this.#grow(at + size);
    return at;
  }

  /** Leaves `size` bytes to be written later. */
  skip(size: number): void {
    this.length = this.reserve(size) + size;
  }

  clear(): void {
    this.length = 0;
  }

  /** Returns the contents for the caller to keep. `recycle` will not reuse this memory. */
  share(): Buffer {
    this.#isShared = true;
    return this.bytes.subarray(0, this.length);
  }

  /**
   * Like {@link share}, for a caller that keeps many results for a long time, drops the oldest
   * first, and counts only their lengths. Contents that fill less than half of the buffer are
   * copied.
   */
  retain(): Uint8Array {
    const { bytes, view, length } = this;
    if (length > SLAB_ITEM_BYTES_MAX) {
      if (length > bytes.length / 2) return this.share();
      const used = bytes.subarray(0, length);
      return this.#memory?.copyOf(used) ?? new Uint8Array(used);
    }
    return (this.#slab ??= new Slab()).copy(bytes, view, length);
  }

  /**
   * Hands back a result of {@link share} that is no longer used, so that the buffer can reuse its
   * memory when it grows.
   */
  reclaim(share: Buffer): void {
    if (share.buffer.byteLength <= KEPT_BYTES_MAX) this.#spare = Buffer.from(share.buffer);
  }

  /** Empties the buffer, and drops its memory if that is shared or too large to keep. */
  recycle(): void {
    if (this.#isShared) {
      // The next contents will probably have about the same length.
      const wanted = Math.min(this.length * 1.25, KEPT_BYTES_MAX);
      this.#initialBytes = Math.ceil(wanted / PAGE_BYTES) * PAGE_BYTES;
    }
    if (this.#isShared || this.bytes.length > KEPT_BYTES_MAX) this.#use(NO_BYTES, NO_VIEW);
    this.length = 0;
  }

  #grow(needed: number): void {
    // Without spare space, the next operation would copy a huge one again.
    const roomy = needed > HUGE_BYTES_MIN ? needed + KEPT_BYTES_MAX : needed;
    const wanted = Math.max(roomy, this.bytes.length * 2, this.#initialBytes);
    const spare = this.#spare.length >= needed ? this.#spare : null;
    this.#spare = NO_BYTES;
    const grown = spare ?? this.#memory?.acquire(wanted) ?? Buffer.allocUnsafeSlow(wanted);
    this.bytes.copy(grown, 0, 0, this.length);
    this.#use(grown, new DataView(grown.buffer));
  }

  /** Switches to other memory. The previous memory returns to the pool unless it is shared. */
  #use(bytes: Buffer, view: DataView): void {
    const { length } = this.bytes;
    if (!this.#isShared) this.#memory?.release(this.bytes);
    this.#isShared = false;
    this.bytes = bytes;
    this.view = view;
    if (length > HUGE_BYTES_MIN && !this.#memory) noteDropped(length);
  }
}

/**
 * Appends an operation's header and reserves space for its arguments. Returns the offset of the
 * arguments, each of which needs a 4-byte length prefix. The caller must update `buffer.length`.
 *
 * @param size The size of the arguments, including their length prefixes.
 */
export function beginOperation(
  buffer: OperationBuffer,
  commandId: number,
  database: number,
  flags: number,
  argumentCount: number,
  size: number,
): number {
  const head = OPERATION_HEADER_BYTES + 4;
  const at = buffer.reserve(head + size);
  const { bytes, view } = buffer;
  view.setUint32(at, head + size, true);
  view.setUint16(at + ID_AT, commandId, true);
  bytes[at + DATABASE_AT] = database;
  bytes[at + FLAGS_AT] = flags;
  view.setUint32(at + OPERATION_HEADER_BYTES, argumentCount, true);
  return at + head;
}

/**
 * Returns the encoded size of an operation with these arguments. Argument 0, the command name, is
 * not encoded.
 */
export function operationBytes({ count, lengths }: Args): number {
  let size = OPERATION_HEADER_BYTES + 4;
  for (let i = 1; i < count; i++) size += 4 + lengths[i]!;
  return size;
}

/** Appends an operation with all arguments except argument 0, the command name. */
export function encodeOperation(
  buffer: OperationBuffer,
  commandId: number,
  database: number,
  flags: number,
  args: Args,
): void {
  const count = args.count;
  const offsets = args.offsets;
  const lengths = args.lengths;
  let size = 0;
  for (let i = 1; i < count; i++) size += 4 + lengths[i]!;
  let at = beginOperation(buffer, commandId, database, flags, count - 1, size);
  const { bytes, view } = buffer;
  for (let i = 1; i < count; i++) {
    const length = lengths[i]!;
    view.setUint32(at, length, true);
    copyBytes(args.bytes, args.view, offsets[i]!, bytes, view, at + 4, length);
    at += 4 + length;
  }
  buffer.length = at;
}

const scratch: OperationBuffer = new OperationBuffer();

/** Encodes an operation into a new buffer, which may come from Node's buffer pool. */
export function encodedOperation(
  commandId: number,
  database: number,
  args: Args,
  flags = 0,
): Buffer {
  const size = operationBytes(args);
  if (size > SLAB_ITEM_BYTES_MAX) {
    const own = new OperationBuffer(size);
    encodeOperation(own, commandId, database, flags, args);
    return own.share();
  }
  encodeOperation(scratch, commandId, database, flags, args);
  const bytes = Buffer.from(scratch.bytes.subarray(0, scratch.length));
  scratch.clear();
  return bytes;
}

/**
 * Appends an encoded operation and inserts `origin` into it. The operation is copied unchanged if
 * `origin` is null or it already has one.
 */
export function encodeWithOrigin(
  buffer: OperationBuffer,
  source: Uint8Array,
  sourceView: DataView,
  at: number,
  length: number,
  origin: OperationOrigin | null,
): void {
  const extra = origin === null || hasOrigin(source, at) ? 0 : OPERATION_ORIGIN_BYTES;
  const to = buffer.reserve(length + extra);
  const { bytes, view } = buffer;
  const head = OPERATION_HEADER_BYTES;
  copyBytes(source, sourceView, at, bytes, view, to, head);
  copyBytes(source, sourceView, at + head, bytes, view, to + head + extra, length - head);
  buffer.length = to + length + extra;
  if (extra === 0) return;
  view.setUint32(to, length + extra, true);
  bytes[to + FLAGS_AT] = OPERATION_ORIGIN | (origin!.protocol === 3 ? OPERATION_RESP3 : 0);
  view.setFloat64(to + head, origin!.session, true);
  view.setFloat64(to + head + 8, origin!.sequence, true);
  view.setFloat64(to + head + 16, origin!.acknowledged, true);
}

/**
 * Returns the offset of the first argument of the operation at `at`, after its 4-byte length. The
 * result is beyond the end of `bytes` if there is no argument or `bytes` is truncated.
 */
export function firstArgumentAt(bytes: Uint8Array, at: number): number {
  if (at + OPERATION_HEADER_BYTES > bytes.length) return Number.POSITIVE_INFINITY;
  return argumentsAt(at, bytes[at + FLAGS_AT]!) + 8;
}

/** Returns the number of arguments of the operation at `at`, excluding the command name. */
export function operationArgumentCount(view: DataView, at: number): number {
  return view.getInt32(argumentsAt(at, view.getUint8(at + FLAGS_AT)), true);
}

/**
 * Returns the offset of an operation's argument count, which follows the origin if there is one.
 */
function argumentsAt(at: number, flags: number): number {
  const origin = (flags & OPERATION_ORIGIN) === 0 ? 0 : OPERATION_ORIGIN_BYTES;
  return at + OPERATION_HEADER_BYTES + origin;
}

/** Returns the flags of the operation at `at`. */
export function operationFlags(bytes: Uint8Array, at: number): number {
  return bytes[at + FLAGS_AT]!;
}

/**
 * Whether the operation at `at` carries its origin, which means that it may arrive more than once.
 */
export function hasOrigin(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + FLAGS_AT]! & OPERATION_ORIGIN) !== 0;
}

/** Whether the operation at `at` must not run after a later write of its session. */
export function isOrderedRetry(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + FLAGS_AT]! & OPERATION_ORDERED_RETRY) !== 0;
}

/** Sets the flag for {@link isOrderedRetry}, which has no effect below feature level 14. */
export function markOrderedRetry(bytes: Uint8Array, at: number): void {
  bytes[at + FLAGS_AT]! |= OPERATION_ORDERED_RETRY;
}

/** Returns the size in bytes of the operation at `at`. The next operation follows directly. */
export function operationLength(view: DataView, at: number): number {
  return view.getInt32(at, true);
}

/** Returns the command ID of the operation at `at`. */
export function operationCommandId(view: DataView, at: number): number {
  return view.getUint16(at + ID_AT, true);
}

/** Returns whether the operation at `at` has a command ID. It is false past the end of `bytes`. */
export function hasCommandId(bytes: Uint8Array, at: number, id: number): boolean {
  return bytes[at + ID_AT] === (id & 0xff) && bytes[at + ID_AT + 1] === id >>> 8;
}

/**
 * Returns the command ID, database and flags of the operation at `at` as one number, or -1 past the
 * end.
 */
export function operationKind(bytes: Uint8Array, view: DataView, at: number): number {
  return at + OPERATION_HEADER_BYTES <= bytes.length ? view.getInt32(at + ID_AT, true) : -1;
}

/** Returns the database of the operation at `at`. */
export function operationDatabase(bytes: Uint8Array, at: number): number {
  return bytes[at + DATABASE_AT]!;
}

/** Reads the origin of an operation that has one. */
export function readOrigin(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  origin: OperationOrigin,
): void {
  const from = at + OPERATION_HEADER_BYTES;
  origin.session = view.getFloat64(from, true);
  origin.sequence = view.getFloat64(from + 8, true);
  origin.acknowledged = view.getFloat64(from + 16, true);
  origin.protocol = (bytes[at + FLAGS_AT]! & OPERATION_RESP3) === 0 ? 2 : 3;
}

/**
 * Points `args` at the arguments of the operation at `at`. Argument 0 is an empty range.
 *
 * @param bytes The whole entry and nothing after it. `view` must cover the same memory from the
 *   same start.
 * @returns The offset of the next operation.
 * @throws DbError `BAD_ENTRY` if the lengths are inconsistent or the database does not exist.
 *   Nothing outside `bytes` is read. The caller must validate the command ID.
 */
export function decodeOperation(bytes: Uint8Array, view: DataView, at: number, args: Args): number {
  const end = bytes.length;
  if (at + OPERATION_HEADER_BYTES + 4 > end) throw badOperation(at, "header beyond the end");
  // Read lengths as signed numbers, for which arithmetic is faster. No valid length is above 2^31.
  const length = view.getInt32(at, true);
  const next = at + length;
  if (next > end) throw badOperation(at, "length beyond the end");
  if (bytes[at + DATABASE_AT]! >= STORED_DATABASES) throw badOperation(at, "no such database");
  let cursor = argumentsAt(at, bytes[at + FLAGS_AT]!);
  if (cursor + 4 > next) throw badOperation(at, "no arguments");
  const count = view.getInt32(cursor, true) + 1;
  cursor += 4;
  if (count < 1 || (count - 1) * 4 > next - cursor) throw badOperation(at, "too many arguments");
  args.setMemory(bytes, view);
  args.reserve(count);
  args.count = count;
  const offsets = args.offsets;
  const lengths = args.lengths;
  offsets[0] = cursor;
  lengths[0] = 0;
  for (let i = 1; i < count; i++) {
    if (cursor + 4 > next) throw badOperation(at, "argument beyond the end");
    const size = view.getInt32(cursor, true);
    cursor += 4;
    if (size < 0 || size > next - cursor) throw badOperation(at, "argument beyond the end");
    offsets[i] = cursor;
    lengths[i] = size;
    cursor += size;
  }
  if (cursor !== next) throw badOperation(at, "bytes left over");
  return next;
}

function badOperation(at: number, what: string): DbError {
  return new DbError("BAD_ENTRY", `operation in a Raft log entry is corrupt: ${what}`, { at });
}
