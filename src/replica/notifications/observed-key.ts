// Captures the state of one key before a command runs, so that keyspace notification rules can
// compare it with the state afterward.
import { type Keyspace, NO_EXPIRY, RecordType, type Ref } from "../../storage/keyspace.ts";
import { type ExpiringValue, expiringPoolOf } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { CommandContext } from "../../commands/command.ts";
import { StreamCursor } from "../../commands/streams/stream-cursor.ts";

/** The state of a key. A key that has expired, or whose elements all have, may still be stored. */
type KeyLiveness = "missing" | "live" | "expired" | "fieldsExpired";

/** Counts something in a key's value. The change of the count shows what a command did. */
export type Measure = (context: CommandContext, args: Args, index: number) => number;

const stream = new StreamCursor();
/** The number of positions that operations can have in one Raft log entry. */
const POSITIONS = 2 ** 16;
/** After a restore, a whole version index and a position do not fit in one number. */
const INDEXES = 2 ** 36;

/** A key, identified by its argument, with its state before the command. */
export class ObservedKey {
  readonly context: CommandContext;
  readonly args: Args;
  readonly index: number;
  readonly database: number;
  /**
   * The state before the command. It is updated as events are emitted, so that none is repeated.
   */
  was: KeyLiveness;
  /** The event class of the key's type, if that type has elements that can expire. */
  readonly letter: "h" | "s" | "z" = "h";
  /** The `RecordType` before the command. It is updated as events are emitted. */
  type: number = RecordType.none;
  /** The number of members that had expired but were still stored, at the last check. */
  #hidden = 0;
  readonly #measure: Measure | null;
  readonly #measured: number;

  constructor(
    context: CommandContext,
    args: Args,
    index: number,
    database: number = context.database,
    measure: Measure | null = null,
  ) {
    this.context = context;
    this.args = args;
    this.index = index;
    this.database = database;
    this.was = stateOf(context.keyspace, database, args, index);
    this.#measure = measure;
    this.#measured = this.#count();
    if (this.was === "missing") return;
    const type = (this.type = this.typeNow);
    if (type !== RecordType.set && type !== RecordType.zset) return;
    this.letter = type === RecordType.set ? "s" : "z";
    this.#hidden = this.#countHidden();
  }

  /** Whether expired members have been removed since the last call. */
  takeSwept(): boolean {
    if (this.#hidden === 0) return false;
    const before = this.#hidden;
    this.#hidden = this.#countHidden();
    return this.#hidden < before;
  }

  /** Whether the key exists now. */
  get isLive(): boolean {
    return this.#now === "live";
  }

  /** Whether the key is no longer stored at all, not even as an expired key. */
  get isGone(): boolean {
    return this.#now === "missing";
  }

  /** Whether the key now has a TTL, even one that has passed. */
  get hasExpiry(): boolean {
    const { keyspace } = this.context;
    const ref = storedRecord(keyspace, this.database, this.args, this.index);
    return ref !== 0 && keyspace.expireAtOf(ref) !== NO_EXPIRY;
  }

  /** The current `RecordType` of the key, even if it has expired. */
  get typeNow(): number {
    const { keyspace } = this.context;
    const ref = storedRecord(keyspace, this.database, this.args, this.index);
    return ref === 0 ? RecordType.none : keyspace.typeOf(ref);
  }

  /** The name of the key. It is valid only while the command runs. */
  get name(): Uint8Array {
    return this.args.bytesAt(this.index);
  }

  /** A number that changes with every write to the key. It is 0 if the key is not stored at all. */
  get version(): number {
    const { keyspace } = this.context;
    const ref = storedRecord(keyspace, this.database, this.args, this.index);
    if (ref === 0) return 0;
    return (
      (1 + (keyspace.versionIndexOf(ref) % INDEXES)) * POSITIONS + keyspace.versionPositionOf(ref)
    );
  }

  /** How much the measured count has increased since before the command. */
  get growth(): number {
    return this.#count() - this.#measured;
  }

  get #now(): KeyLiveness {
    return stateOf(this.context.keyspace, this.database, this.args, this.index);
  }

  #countHidden(): number {
    return openTimed(this.context.keyspace, this.database, this.args, this.index)?.hiddenCount ?? 0;
  }

  #count(): number {
    return this.#measure?.(this.context, this.args, this.index) ?? 0;
  }
}

function stateOf(keyspace: Keyspace, database: number, args: Args, index: number): KeyLiveness {
  if (keyspace.peek(database, args.view, args.offset(index), args.length(index)) !== 0) {
    return "live";
  }
  const ref = storedRecord(keyspace, database, args, index);
  if (ref === 0) return "missing";
  const expireAtMs = keyspace.expireAtOf(ref);
  const isOver = expireAtMs !== NO_EXPIRY && expireAtMs <= keyspace.nowMs;
  return isOver ? "expired" : "fieldsExpired";
}

/** Returns the record of a key, even if it has expired. */
function storedRecord(keyspace: Keyspace, database: number, args: Args, index: number): Ref {
  const { nowMs } = keyspace;
  // Nothing has expired at time 0.
  keyspace.nowMs = 0;
  const ref = keyspace.peek(database, args.view, args.offset(index), args.length(index));
  keyspace.nowMs = nowMs;
  return ref;
}

/** Counts the elements of a hash, set, sorted set or stream. Returns 0 for other types. */
export const elements: Measure = (context, args, index) => {
  const { keyspace, database } = context;
  const [offset, length] = [args.offset(index), args.length(index)];
  const ref = keyspace.peek(database, args.view, offset, length);
  const type = ref === 0 ? RecordType.none : keyspace.typeOf(ref);
  if (type === RecordType.stream) {
    stream.open(context, args, index, ref);
    return stream.length;
  }
  return openTimed(keyspace, database, args, index)?.count ?? 0;
};

/** Opens the value of a live key, if its type has elements that can expire. */
export function openTimed(
  keyspace: Keyspace,
  database: number,
  args: Args,
  index: number,
): ExpiringValue | undefined {
  const [offset, length] = [args.offset(index), args.length(index)];
  const ref = keyspace.peek(database, args.view, offset, length);
  const value = ref === 0 ? undefined : expiringPoolOf(keyspace, keyspace.typeOf(ref))?.get(0);
  value?.open(database, args.bytes, args.view, offset, length, ref);
  return value;
}
