// Tracks the hash fields that a command's keyspace notifications list: those that it affects, and
// those that are removed as expired. It is used only if notifications with fields are enabled.
import { unlessCorrupt } from "../../storage/disk/value-log.ts";
import { limits } from "../../base/limits/limits.ts";
import type { CommandContext, DataCommand } from "../../commands/command.ts";
import { type KeyListener, RecordType } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { openTimed, type ObservedKey } from "./observed-key.ts";

type FieldNames = readonly Uint8Array[];

/**
 * Returns the argument indexes of the fields that a command affects if it succeeds. It is called
 * before the command runs.
 */
export type FindFields = (key: ObservedKey) => readonly number[];

export const NO_FIELDS: FieldNames = [];

/** Inspects the keys of a command before it runs, and listens to the keyspace while it runs. */
export class ObservedFields implements KeyListener {
  /** Copies of the affected fields' names, in the order of the arguments. */
  readonly touched: FieldNames;
  readonly #keys: readonly ObservedKey[];
  /** The expired fields for which no event has been emitted yet. */
  readonly #expired = new Map<ObservedKey, Uint8Array[]>();
  /** The previous listener of the keyspace, to which all calls are passed on. */
  #previousListener: KeyListener | null = null;
  /** The index of the key that last had a field expire. Commands process their keys in order. */
  #keyIndex = 0;

  constructor(keys: readonly ObservedKey[], find: FindFields | undefined) {
    this.#keys = keys;
    const [first] = keys;
    this.touched =
      unlessCorrupt(() => find?.(first!))?.map((index) =>
        Uint8Array.from(first!.args.bytesAt(index)),
      ) ?? [];
    for (const key of keys) {
      // If all fields have expired, the hash is removed as a whole, and the keyspace reports no
      // fields.
      const isFullyExpired = key.was === "fieldsExpired" && key.type === RecordType.hash;
      if (isFullyExpired) this.#expired.set(key, storedFields(key));
    }
  }

  run(command: DataCommand, context: CommandContext, args: Args, reply: ReplyWriter): void {
    const { keyspace } = context;
    this.#previousListener = keyspace.listener;
    keyspace.listener = this;
    try {
      command.apply(context, args, reply);
    } finally {
      keyspace.listener = this.#previousListener;
    }
  }

  /** Whether expired fields were removed from a hash that also has live ones. */
  hasSwept(key: ObservedKey): boolean {
    return key.was === "live" && this.#expired.has(key);
  }

  /**
   * Removes and returns a key's expired fields, in groups of limited size for one event each. There
   * is always at least one group.
   */
  takeExpired(key: ObservedKey): FieldNames[] {
    const parts: Uint8Array[][] = [[]];
    let bytes = 0;
    for (const field of this.#expired.get(key) ?? NO_FIELDS) {
      if (bytes > 0 && bytes + field.length > limits.expiredFieldsBytesMax) {
        parts.push([]);
        bytes = 0;
      }
      parts.at(-1)!.push(field);
      bytes += field.length;
    }
    this.#expired.delete(key);
    return parts;
  }

  fieldExpired(database: number, name: Uint8Array, field: Uint8Array, type: number): void {
    this.#previousListener?.fieldExpired(database, name, field, type);
    const key = type === RecordType.hash ? this.#find(name) : undefined;
    if (key === undefined) return;
    const fields = this.#expired.get(key);
    if (fields === undefined) this.#expired.set(key, [field]);
    else fields.push(field);
  }

  get wantsPuts(): boolean {
    return this.#previousListener?.wantsPuts === true;
  }

  put(database: number, key: Uint8Array): void {
    this.#previousListener?.put(database, key);
  }

  removed(database: number, key: Uint8Array): void {
    this.#previousListener?.removed(database, key);
  }

  expired(database: number, key: Uint8Array): void {
    this.#previousListener?.expired(database, key);
  }

  #find(name: Uint8Array): ObservedKey | undefined {
    for (; this.#keyIndex < this.#keys.length; this.#keyIndex++) {
      const key = this.#keys[this.#keyIndex]!;
      if (Buffer.compare(key.name, name) === 0) return key;
    }
    return undefined;
  }
}

/** Returns all fields of a hash, including the expired ones. */
function storedFields({ context: { keyspace }, database, args, index }: ObservedKey): Uint8Array[] {
  const { nowMs } = keyspace;
  // Nothing has expired at time 0.
  keyspace.nowMs = 0;
  const fields: Uint8Array[] = [];
  const hash = openTimed(keyspace, database, args, index)!;
  // The removal of the hash does not need its pages, so a corrupt one only shortens the event.
  unlessCorrupt(() => {
    for (let more = hash.first(); more; more = hash.next()) fields.push(Uint8Array.from(hash.name));
  });
  keyspace.nowMs = nowMs;
  return fields;
}
