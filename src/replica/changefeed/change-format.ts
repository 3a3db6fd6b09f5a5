// The stored encoding of a change in the change feed. A change is a single-key command that has the
// same effect on a target database. See docs/internals/change-feed.md.
import { copyBytes, latin1, viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { OperationBuffer } from "../../commands/internal/operation.ts";
import { isJoinedInFeed } from "../../commands/internal/txn-format.ts";
import type { Args } from "../../resp/args.ts";
import { versionText } from "../../storage/reserved-versions.ts";

/** The event names. Their indexes are stored in files, so only append to this list. */
export const EVENTS = [
  "set",
  "del",
  "expired",
  "evicted",
  "restore",
  "flushdb",
  "flushall",
  "swapdb",
  "copy",
  "expire",
  "persist",
  "rename_from",
  "rename_to",
  "move_from",
  "move_to",
  "copy_to",
  "sortstore",
  "incrby",
  "incrbyfloat",
  "append",
  "setrange",
  "setbit",
  "pfadd",
  "lpush",
  "rpush",
  "lpop",
  "rpop",
  "lset",
  "linsert",
  "lrem",
  "ltrim",
  "hset",
  "hincrby",
  "hincrbyfloat",
  "hdel",
  "hexpire",
  "hpersist",
  "hexpired",
  "sadd",
  "srem",
  "spop",
  "sinterstore",
  "sunionstore",
  "sdiffstore",
  "zadd",
  "zincr",
  "zrem",
  "zremrangebyrank",
  "zremrangebyscore",
  "zremrangebylex",
  "zpopmin",
  "zpopmax",
  "zrangestore",
  "zunionstore",
  "zinterstore",
  "zdiffstore",
  "geosearchstore",
  "georadiusstore",
  "xadd",
  "xdel",
  "xtrim",
  "xsetid",
  "xgroup-create",
  "xgroup-setid",
  "xgroup-destroy",
  "xgroup-createconsumer",
  "xgroup-delconsumer",
  "xclaim",
  "xack",
  "xcfgset",
  "xidmprecord",
  "sexpire",
  "spersist",
  "sexpired",
  "zexpire",
  "zpersist",
  "zexpired",
  "xnack",
  "xdelay",
  "json.set",
  "json.mset",
  "json.merge",
  "json.del",
  "json.numincrby",
  "json.nummultby",
  "json.strappend",
  "json.toggle",
  "json.clear",
  "json.arrappend",
  "json.arrinsert",
  "json.arrpop",
  "json.arrtrim",
  "xidmpforget",
  "commit",
  "part",
] as const;

export type EventName = (typeof EVENTS)[number];

/** The stored number of each event, by name. */
export const EVENT = Object.fromEntries(EVENTS.map((name, number) => [name, number])) as Readonly<
  Record<EventName, number>
>;

/** A change to one key, or to whole databases. */
export interface RecordedChange {
  /** The name of the event, as in Redis's keyspace notifications. */
  readonly event: string;
  readonly database: number;
  /** Null if the change applies to whole databases. */
  readonly key: Uint8Array | null;
  /** The command that repeats the change on a target. Null if it would be too large. */
  readonly command: readonly Uint8Array[] | null;
  /**
   * The key's version after the change, in the form of `If-Match`. A transaction has one version.
   */
  readonly version: string;
}

/** Special values of `keyArg`: the change has no key, or it has only a key and no command. */
export const NO_KEY = 0;
export const ONLY_KEY = 255;

const EVENT_AT = 4;
const DATABASE_AT = 5;
const KEY_ARG_AT = 6;
const VERSION_AT = 8;
const POSITION_AT = 14;
const ARGS_AT = 16;

/** A command name, packed as four characters per integer for fast copying. */
export interface PackedName {
  readonly length: number;
  readonly quads: Int32Array;
}

/** Packs a command name for {@link ChangeWriter.wholeCommand}. */
export function packName(text: string): PackedName {
  const bytes = Buffer.from(text.padEnd(text.length + 3));
  const length = Math.ceil(text.length / 4);
  return {
    length: text.length,
    quads: Int32Array.from({ length }, (_, at) => bytes.readInt32LE(4 * at)),
  };
}

function writeHead(
  view: DataView,
  at: number,
  packed: number,
  version: number,
  position: number,
): void {
  view.setUint32(at + EVENT_AT, packed, true);
  view.setUint32(at + VERSION_AT, version >>> 0, true);
  view.setInt32(at + VERSION_AT + 4, (version * 2 ** -32) | (position << 16), true);
}

/** Appends changes to a buffer. Call `begin`, write the command's arguments, and call `end`. */
export class ChangeWriter {
  readonly buffer: OperationBuffer = new OperationBuffer();
  /** The number of changes written. */
  count = 0;
  /**
   * If the buffer would exceed this size, `overflowed` is set and the change is dropped. The
   * contents are then incomplete and must not be used.
   */
  bytesMax: number = Infinity;
  overflowed = false;
  #at = 0;

  /** @param keyArg The index of the argument that is the key. The command name has index 0. */
  begin(event: number, database: number, keyArg: number, version: number, position: number): void {
    const { buffer } = this;
    const at = (this.#at = buffer.reserve(ARGS_AT));
    writeHead(buffer.view, at, event | (database << 8) | (keyArg << 16), version, position);
    buffer.length = at + ARGS_AT;
  }

  range(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    const { buffer } = this;
    const at = buffer.reserve(4 + length);
    buffer.view.setUint32(at, length, true);
    copyBytes(bytes, view, offset, buffer.bytes, buffer.view, at + 4, length);
    buffer.length = at + 4 + length;
  }

  argument(args: Args, index: number): void {
    this.range(args.bytes, args.view, args.offset(index), args.length(index));
  }

  /** Writes the arguments from index `from` up to, but not including, `end`. */
  arguments(args: Args, from: number, end: number = args.count): void {
    for (let index = from; index < end; index++) this.argument(args, index);
  }

  /**
   * The fast path for the most common change: a command name followed by all arguments, key first.
   */
  wholeCommand(
    event: number,
    database: number,
    version: number,
    position: number,
    name: PackedName,
    args: Args,
  ): void {
    const { buffer } = this;
    const { count, offsets, lengths } = args;
    const { length: nameLength, quads } = name;
    let size = ARGS_AT + 4 + nameLength;
    for (let index = 1; index < count; index++) size += 4 + lengths[index]!;
    const from = buffer.reserve(size);
    const { bytes, view } = buffer;
    view.setUint32(from, size, true);
    writeHead(view, from, event | (database << 8) | (1 << 16), version, position);
    let at = from + ARGS_AT;
    view.setUint32(at, nameLength, true);
    // The padding of the last integer is overwritten by the length of the key.
    for (let place = 0; place < quads.length; place++) {
      view.setInt32(at + 4 + 4 * place, quads[place]!, true);
    }
    at += 4 + nameLength;
    for (let index = 1; index < count; index++) {
      const length = lengths[index]!;
      view.setUint32(at, length, true);
      copyBytes(args.bytes, args.view, offsets[index]!, bytes, view, at + 4, length);
      at += 4 + length;
    }
    this.count++;
    if (at <= this.bytesMax) buffer.length = at;
    else this.overflowed = true;
  }

  bytesArgument(bytes: Uint8Array): void {
    this.range(bytes, viewOf(bytes), 0, bytes.length);
  }

  /** Writes an ASCII string as an argument. */
  text(text: string): void {
    const { buffer } = this;
    const at = buffer.reserve(4 + text.length);
    const { bytes, view } = buffer;
    view.setUint32(at, text.length, true);
    for (let i = 0; i < text.length; i++) bytes[at + 4 + i] = text.charCodeAt(i);
    buffer.length = at + 4 + text.length;
  }

  end(): void {
    const { view, length } = this.buffer;
    view.setUint32(this.#at, length - this.#at, true);
    this.count++;
    if (length <= this.bytesMax) return;
    this.overflowed = true;
    this.buffer.length = this.#at;
  }

  /** Replaces the database of each change from offset `from` on. Null removes the change. */
  mapDatabases(from: number, map: (database: number) => number | null): void {
    const { bytes, view, length } = this.buffer;
    let end = from;
    for (let at = from, next = 0; at < length; at = next) {
      next = nextChangeAt(view, at);
      const database = map(changeDatabase(view, at));
      if (database === null) {
        this.count--;
        continue;
      }
      view.setUint8(at + DATABASE_AT, database);
      bytes.copyWithin(end, at, next);
      end += next - at;
    }
    this.buffer.length = end;
  }
}

/** Whether the record at `at` marks a step of a cross-shard transaction, and changes nothing. */
export function isMarker(view: DataView, at: number): boolean {
  const event = view.getUint8(at + EVENT_AT);
  return event === EVENT.commit || event === EVENT.part;
}

/**
 * Decodes the marker of a transaction that the feed joins. Only a commit has a `partCount`. Returns
 * null for any other record.
 */
export function joinedMarkerAt(
  bytes: Uint8Array,
  view: DataView,
  at: number,
): { readonly txn: string; readonly partCount: number | null } | null {
  if (!isMarker(view, at)) return null;
  const [txn = "", count] = readChange(bytes, view, at).command!.map((word) => latin1(word));
  if (!isJoinedInFeed({ number: Number(txn.slice(txn.indexOf(".") + 1)) })) return null;
  return { txn, partCount: count === undefined ? null : Number(count) };
}

/** Returns the offset of the change that follows the one at `at`. */
export function nextChangeAt(view: DataView, at: number): number {
  return at + view.getUint32(at, true);
}

/** Whether two changes of the same entry come from the same operation. */
export function isOfSameOperation(view: DataView, left: number, right: number): boolean {
  return view.getUint16(left + POSITION_AT, true) === view.getUint16(right + POSITION_AT, true);
}

/** Returns the database of the change at `at`. */
export function changeDatabase(view: DataView, at: number): number {
  return view.getUint8(at + DATABASE_AT);
}

/**
 * Returns the offset of a change's key, which follows its 4-byte length. Returns 0 if it has none.
 */
export function changeKeyAt(view: DataView, at: number): number {
  const keyArg = view.getUint8(at + KEY_ARG_AT);
  if (keyArg === NO_KEY) return 0;
  let argAt = at + ARGS_AT;
  for (let left = keyArg === ONLY_KEY ? 0 : keyArg; left > 0; left--) {
    argAt += 4 + view.getUint32(argAt, true);
  }
  return argAt + 4;
}

/** Decodes the change at `at`. The result refers to `bytes` without copying. */
export function readChange(bytes: Uint8Array, view: DataView, at: number): RecordedChange {
  const end = nextChangeAt(view, at);
  const args: Uint8Array[] = [];
  for (let argAt = at + ARGS_AT; argAt < end;) {
    const argEnd = argAt + 4 + view.getUint32(argAt, true);
    args.push(bytes.subarray(argAt + 4, argEnd));
    argAt = argEnd;
  }
  const keyArg = view.getUint8(at + KEY_ARG_AT);
  const key = keyArg === NO_KEY ? null : args[keyArg === ONLY_KEY ? 0 : keyArg];
  invariant(key !== undefined, "the key index of a change refers to one of its arguments");
  const high = view.getUint16(at + VERSION_AT + 4, true);
  const version = view.getUint32(at + VERSION_AT, true) + high * 2 ** 32;
  return {
    // A node of a newer release may have written an event that is unknown here.
    event: EVENTS[view.getUint8(at + EVENT_AT)] ?? "change",
    database: changeDatabase(view, at),
    key,
    command: keyArg === ONLY_KEY ? null : args,
    version: versionText(version, view.getUint16(at + POSITION_AT, true)),
  };
}
