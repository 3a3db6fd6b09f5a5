// Finds the keys that a write may change, and captures their state before it runs.
import { latin1 } from "../../base/bytes.ts";
import { integerArgument } from "../../commands/arguments.ts";
import type { CommandContext, DataCommand } from "../../commands/command.ts";
import { DESTINATION_KEY, visitKeys } from "../../commands/table.ts";
import type { Args } from "../../resp/args.ts";
import { DATABASE_COUNT, NO_EXPIRY, RecordType, type Ref } from "../../storage/keyspace.ts";
import { type ExpiringValue, expiringPoolOf } from "../../storage/values.ts";

/** The state of a key. A key that has expired, or whose elements all have, may still be stored. */
export type KeyLiveness = "missing" | "live" | "expired" | "fieldsExpired";

/** The number of positions that operations can have in one Raft log entry. */
const POSITIONS = 2 ** 16;
/** After a restore, a whole version index and a position do not fit in one number. */
const INDEXES = 2 ** 36;

/**
 * Returns the keys by argument index. Repeated keys share one object. The target of `MOVE` has the
 * index of its database.
 */
export function writtenKeys(
  { events, keys }: DataCommand,
  context: CommandContext,
  args: Args,
): ReadonlyMap<number, WrittenKey> {
  const found = new Map<number, WrittenKey>();
  if (typeof events !== "object") return found;
  const keyAt = (index: number, databaseAt = 0): WrittenKey => {
    const database = databaseAt === 0 ? -1 : integerArgument(args, databaseAt);
    const isValid = database >= 0 && database < DATABASE_COUNT;
    return new WrittenKey(context, args, index, isValid ? database : context.database);
  };
  if (events.keys === undefined) return found.set(keys.first, keyAt(keys.first));
  if (events.keys === "moved") return found.set(1, keyAt(1)).set(2, keyAt(1, 2));
  if (events.keys === "copied") return found.set(2, keyAt(2, lastOptionAt(args, ["DB"], 3)));
  if (events.keys === "destination") {
    const { storeAt, namedBy } = keys;
    const index = storeAt?.(args, 2) ?? lastOptionAt(args, namedBy!.words, namedBy!.from);
    return index === 0 ? found : found.set(index, keyAt(index));
  }
  const byName = new Map<string, WrittenKey>();
  visitKeys(keys, args, (index, ordinal) => {
    // Dead letters are added by nested commands, which have their own events.
    if (ordinal === DESTINATION_KEY) return true;
    const name = latin1(args.bytesAt(index));
    if (!byName.has(name)) byName.set(name, keyAt(index));
    found.set(index, byName.get(name)!);
    return true;
  });
  return found;
}

/** Returns the index of an option's value, or 0 if it is absent. The last occurrence wins. */
function lastOptionAt(args: Args, words: readonly string[], from: number): number {
  let found = 0;
  for (let index = from; index < args.count - 1; index++) {
    if (words.some((word) => args.is(index, word))) found = ++index;
  }
  return found;
}

/** A key, identified by its argument, with its state before the command. */
export class WrittenKey {
  readonly database: number;
  /** The state and the `RecordType` are updated as events are emitted, so that none is repeated. */
  was: KeyLiveness;
  type: number;
  /** The event class of the key's type, if that type has elements that can expire. */
  readonly letter: "h" | "s" | "z";
  readonly #context: CommandContext;
  readonly #args: Args;
  readonly #index: number;
  /** The number of members that had expired but were still stored, at the last check. */
  #hidden: number;

  constructor(context: CommandContext, args: Args, index: number, database: number) {
    this.#context = context;
    this.#args = args;
    this.#index = index;
    this.database = database;
    this.was = this.state;
    this.type = this.was === "missing" ? RecordType.none : this.typeNow;
    this.letter = this.type === RecordType.set ? "s" : this.type === RecordType.zset ? "z" : "h";
    this.#hidden = this.letter === "h" ? 0 : (this.open()?.hiddenCount ?? 0);
  }

  /** The name of the key. It is valid only while the command runs. */
  get name(): Uint8Array {
    return this.#args.bytesAt(this.#index);
  }

  get state(): KeyLiveness {
    if (this.#peek() !== 0) return "live";
    const { keyspace } = this.#context;
    const ref = this.#stored();
    if (ref === 0) return "missing";
    const expireAtMs = keyspace.expireAtOf(ref);
    return expireAtMs !== NO_EXPIRY && expireAtMs <= keyspace.nowMs ? "expired" : "fieldsExpired";
  }

  /** The current `RecordType` of the key, even if it has expired. */
  get typeNow(): number {
    const ref = this.#stored();
    return ref === 0 ? RecordType.none : this.#context.keyspace.typeOf(ref);
  }

  /** A number that changes with every write to the key. It is 0 if the key is not stored at all. */
  get version(): number {
    const { keyspace } = this.#context;
    const ref = this.#stored();
    if (ref === 0) return 0;
    return (
      (1 + (keyspace.versionIndexOf(ref) % INDEXES)) * POSITIONS + keyspace.versionPositionOf(ref)
    );
  }

  /** Whether expired members have been removed since the last call. */
  takeSwept(): boolean {
    const before = this.#hidden;
    if (before > 0) this.#hidden = this.open()?.hiddenCount ?? 0;
    return this.#hidden < before;
  }

  /** Opens the value of a live key, if its type has elements that can expire. */
  open(): ExpiringValue | undefined {
    const [{ keyspace }, args, index, ref] = [this.#context, this.#args, this.#index, this.#peek()];
    const value = ref === 0 ? undefined : expiringPoolOf(keyspace, keyspace.typeOf(ref))?.get(0);
    value?.open(this.database, args.bytes, args.view, args.offset(index), args.length(index), ref);
    return value;
  }

  #peek(): Ref {
    const [{ keyspace }, args, index] = [this.#context, this.#args, this.#index];
    return keyspace.peek(this.database, args.view, args.offset(index), args.length(index));
  }

  /** Returns the record of the key, even if it has expired. */
  #stored(): Ref {
    const { keyspace } = this.#context;
    const { nowMs } = keyspace;
    // Nothing has expired at time 0.
    keyspace.nowMs = 0;
    const ref = this.#peek();
    keyspace.nowMs = nowMs;
    return ref;
  }
}
