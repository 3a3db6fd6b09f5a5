// Reads and writes the metadata and the entries of a stream, which is stored as an ordered map.
// Consumer groups are in consumer-group.ts. See docs/internals/stream-format.md.
import { copyBytes, equalBytes } from "../../base/bytes.ts";
import { RecordType, type Ref } from "../../storage/keyspace.ts";
import { varintBytes, writeVarint } from "../../storage/collections/entry-cursor.ts";
import type { StreamValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { rejectWrongType } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { idText, replyId } from "./id-text.ts";
import { Int64 } from "./int64.ts";
import { idAt, isDelayedAt, StreamMapKey } from "./stream-map-key.ts";
import { StreamId } from "./stream-id.ts";

/** The offsets of the metadata fields in the key's record. */
const LAST_ID_AT = 0;
const ENTRIES_ADDED_AT = 16;
const MAX_DELETED_ID_AT = 24;
const LENGTH_AT = 40;

/**
 * A reusable accessor for one open stream at a time.
 *
 * It has one cursor, that of the map `value`, which is valid until the next change.
 */
export class StreamCursor {
  /** The last assigned ID. New entries must have a greater one. */
  readonly lastId: StreamId = new StreamId();
  /**
   * The greatest ID that XDEL, XDELEX or XACKDEL has deleted, or 0-0. Trimming does not change it.
   */
  readonly maxDeletedId: StreamId = new StreamId();
  /** The number of entries ever added. */
  readonly entriesAdded: Int64 = new Int64();
  /** The number of visible entries. */
  length = 0;
  /** The semantics version of the command that opened the stream. */
  semantics = 0;
  value!: StreamValue;
  readonly key: StreamMapKey = new StreamMapKey();
  readonly #poolIndex: number;
  readonly #id = new StreamId();

  /**
   * @param poolIndex Selects one of the keyspace's reusable map cursors. Instances that are open at
   *   the same time need different values.
   */
  constructor(poolIndex = 0) {
    this.#poolIndex = poolIndex;
  }

  /**
   * Opens the stream whose key is in argument `index`.
   *
   * @param ref The key's live record, which must be a stream, or 0 if the key does not exist.
   */
  open(context: CommandContext, args: Args, index: number, ref: Ref): void {
    this.semantics = context.semantics;
    this.value = context.keyspace.streams.get(this.#poolIndex);
    const [offset, length] = [args.offset(index), args.length(index)];
    this.value.open(context.database, args.bytes, args.view, offset, length, ref);
    this.#readMetadata(ref !== 0);
  }

  /** Uses a value that has just been opened outside the pool, such as a pinned one. */
  attach(value: StreamValue): void {
    this.value = value;
    this.#readMetadata(value.exists);
  }

  #readMetadata(exists: boolean): void {
    if (!exists) {
      this.lastId.setMin();
      this.maxDeletedId.setMin();
      this.entriesAdded.setNumber(0);
      this.length = 0;
      return;
    }
    const view = this.value.metadataView;
    const at = this.value.metadataOffset;
    this.lastId.read(view, at + LAST_ID_AT);
    this.entriesAdded.read(view, at + ENTRIES_ADDED_AT);
    this.maxDeletedId.read(view, at + MAX_DELETED_ID_AT);
    this.length = view.getUint32(at + LENGTH_AT + 4);
  }

  /** Writes the metadata to the record. Call it only after an entry change or `value.touch`. */
  storeMetadata(): void {
    const view = this.value.metadataView;
    const at = this.value.metadataOffset;
    this.lastId.write(view, at + LAST_ID_AT);
    this.entriesAdded.write(view, at + ENTRIES_ADDED_AT);
    this.maxDeletedId.write(view, at + MAX_DELETED_ID_AT);
    view.setUint32(at + LENGTH_AT, 0);
    view.setUint32(at + LENGTH_AT + 4, this.length);
  }

  /** Appends an entry with the greatest ID. Its fields and values start at argument `from`. */
  append(id: StreamId, args: Args, from: number): void {
    const { key, value } = this;
    key.entry(id);
    value.append(key.bytes, key.view, key.length, fieldValuesBytes(args, from));
    writeFieldValues(value, value.valueOffset, args, from);
    this.countAppended(id);
  }

  /** Updates the metadata after an entry has been appended to the map. */
  countAppended(id: StreamId): void {
    this.lastId.copy(id);
    this.entriesAdded.add(1);
    this.length++;
    this.storeMetadata();
  }

  /**
   * Sets `id` to the ID for a new entry, or returns false if none is left. While a delayed entry is
   * due but not yet visible, new IDs stay below its ID. Moves the cursor.
   */
  nextId(nowMs: number, id: StreamId): boolean {
    const { lastId } = this;
    const hasDelayed = this.firstDelayed(this.#id);
    id.setMs(hasDelayed ? Math.min(nowMs, this.#id.ms) : nowMs);
    if (id.compare(lastId) <= 0) {
      id.copy(lastId);
      if (!id.increment()) return false;
    }
    return !hasDelayed || id.compare(this.#id) < 0;
  }

  /** Whether an ID is less than those of all delayed entries. Moves the cursor. */
  isBelowDelayed(id: StreamId): boolean {
    return !this.firstDelayed(this.#id) || id.compare(this.#id) < 0;
  }

  /** Moves to the first delayed entry and reads its ID. Returns false if there is none. */
  firstDelayed(id: StreamId): boolean {
    if (!this.value.hasDelayed) return false;
    this.key.delayedStart().seek(this.value);
    return this.readDelayedId(id);
  }

  /** Like {@link readId}, for a scan of the delayed entries. Returns false after the last one. */
  readDelayedId(id: StreamId): boolean {
    const { value } = this;
    if (value.isAtEnd || !isDelayedAt(value.bytes, value.entryKeyOffset)) return false;
    this.readId(id);
    return true;
  }

  /** Moves to the first entry at or after `id`, or to the end. Returns true for an exact match. */
  seek(id: StreamId): boolean {
    return this.key.entry(id).seek(this.value);
  }

  /** Moves to the first entry. Returns false if there is none. */
  first(): boolean {
    return this.length > 0 && this.value.seekIndex(this.value.count - this.length);
  }

  /** Moves to the last entry. Returns false if there is none. */
  last(): boolean {
    return this.length > 0 && this.value.last();
  }

  /** Reads the ID of the current entry, which may be a delayed one. */
  readId(id: StreamId): void {
    const { bytes, entryKeyOffset } = this.value;
    idAt(bytes, entryKeyOffset + (isDelayedAt(bytes, entryKeyOffset) ? 1 : 0), id);
  }

  /** Reads the ID of the first entry, or 0-0 if there is none. */
  readFirstId(id: StreamId): void {
    if (this.first()) this.readId(id);
    else id.setMin();
  }

  /** The number of consumer groups. Moves the cursor. */
  get groupCount(): number {
    return this.key.groupsStart().countPrefixed(this.value);
  }

  /** Counts the entries in an inclusive ID range, and moves to the first of them. */
  countRange(start: StreamId, end: StreamId): number {
    const { value } = this;
    const until = end.isMax ? value.count : this.rankAfter(end);
    const from = this.key.entry(start).rank(value);
    return Math.max(0, until - from);
  }

  /** Like {@link countRange}, but moves to the position after the last of them. */
  countRangeBack(start: StreamId, end: StreamId): number {
    const { value } = this;
    const from = this.key.entry(start).rank(value);
    return Math.max(0, this.rankAfter(end) - from);
  }

  /** Moves to the first map entry after `id`, and returns its rank. */
  rankAfter(id: StreamId): number {
    const { value } = this;
    const exists = this.seek(id);
    const rank = value.index;
    if (!exists) return rank;
    value.next();
    return rank + 1;
  }

  /** Removes the current entry. The cursor is then on the next entry or at the end. */
  removeEntry(): void {
    this.value.remove();
    this.length--;
  }

  /** Points `strings` at the fields and values of the current entry, without copying them. */
  readFieldValues(strings: Args): void {
    const { bytes, valueOffset, view } = this.value;
    const count = readVarint(bytes, valueOffset);
    strings.reserve(count);
    strings.count = count;
    strings.setMemory(bytes, view);
    let at = varintEnd(bytes, valueOffset);
    for (let position = 0; position < count; position++) {
      const length = readVarint(bytes, at);
      at = varintEnd(bytes, at);
      strings.offsets[position] = at;
      strings.lengths[position] = length;
      at += length;
    }
  }

  /** Whether the current entry's fields and values equal the arguments from `from` on. */
  hasFieldValues(args: Args, from: number): boolean {
    const { bytes, valueOffset } = this.value;
    if (readVarint(bytes, valueOffset) !== args.count - from) return false;
    let at = varintEnd(bytes, valueOffset);
    for (let index = from; index < args.count; index++) {
      const length = readVarint(bytes, at);
      at = varintEnd(bytes, at);
      if (length !== args.length(index)) return false;
      if (!equalBytes(bytes, at, args.bytes, args.offset(index), length)) return false;
      at += length;
    }
    return true;
  }

  /** The size of the current entry in a RESP reply. */
  get replyBytes(): number {
    const { bytes, valueOffset } = this.value;
    this.readId(this.#id);
    const strings = readVarint(bytes, valueOffset);
    let total = arrayHeadBytes(2) + bulkBytes(idText(this.#id).length) + arrayHeadBytes(strings);
    let at = varintEnd(bytes, valueOffset);
    for (let left = strings; left > 0; left--) {
      const length = readVarint(bytes, at);
      at = varintEnd(bytes, at) + length;
      total += bulkBytes(length);
    }
    return total;
  }

  /** Replies with the current entry's ID, fields and values. The caller adds `more` elements. */
  replyEntry(reply: ReplyWriter, more = 0): void {
    reply.array(2 + more);
    this.readId(this.#id);
    replyId(this.#id, reply);
    const { bytes, view } = this.value;
    let at = this.value.valueOffset;
    const strings = readVarint(bytes, at);
    at = varintEnd(bytes, at);
    reply.array(strings);
    for (let left = strings; left > 0; left--) {
      const length = readVarint(bytes, at);
      at = varintEnd(bytes, at);
      reply.bulk(bytes, view, at, length);
      at += length;
    }
  }
}

/** Returns the stored size of the fields and values in the arguments from `from` on. */
export function fieldValuesBytes(args: Args, from: number): number {
  let size = varintBytes(args.count - from);
  for (let index = from; index < args.count; index++) {
    size += varintBytes(args.length(index)) + args.length(index);
  }
  return size;
}

/** Writes the fields and values in the arguments from `from` on at `start`. Returns their end. */
export function writeFieldValues(
  { bytes, view }: Pick<StreamValue, "bytes" | "view">,
  start: number,
  args: Args,
  from: number,
): number {
  let at = writeVarint(bytes, start, args.count - from);
  for (let index = from; index < args.count; index++) {
    const length = args.length(index);
    at = writeVarint(bytes, at, length);
    copyBytes(args.bytes, args.view, args.offset(index), bytes, view, at, length);
    at += length;
  }
  return at;
}

/** The size of a RESP header such as `*2` or `$12`, including its line ending. */
function arrayHeadBytes(count: number): number {
  return 3 + String(count).length;
}

/** The size of a bulk string in a RESP reply. */
function bulkBytes(length: number): number {
  return arrayHeadBytes(length) + length + 2;
}

/** Opens a key's stream. For a value of another type, replies WRONGTYPE and returns false. */
export function openStream(
  stream: StreamCursor,
  context: CommandContext,
  args: Args,
  index: number,
  ref: Ref,
  reply: ReplyWriter,
): boolean {
  if (rejectWrongType(context, ref, reply, RecordType.stream)) return false;
  stream.open(context, args, index, ref);
  return true;
}

/** Lengths in stored entries are varints with seven bits per byte, lowest bits first. */
const CONTINUES = 0x80;

/** Decodes the varint at offset `at`. */
export function readVarint(bytes: Uint8Array, at: number): number {
  const first = bytes[at]!;
  if (first < CONTINUES) return first;
  let value = first - CONTINUES;
  let scale = CONTINUES;
  let position = at + 1;
  for (; bytes[position]! >= CONTINUES; position++, scale *= CONTINUES) {
    value += (bytes[position]! - CONTINUES) * scale;
  }
  return value + bytes[position]! * scale;
}

/** Returns the offset after the varint at offset `at`. */
export function varintEnd(bytes: Uint8Array, at: number): number {
  let position = at;
  while (bytes[position]! >= CONTINUES) position++;
  return position + 1;
}
