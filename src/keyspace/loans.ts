// How keys of one shard are lent to another one, which works with them as if they were its own.
// Which step comes when is in `commands/log/loans.ts`.
import type { Keyspace } from "./keyspace.ts";
import type { SlotLock } from "./ownership.ts";

/**
 * Names of keys that are lent together, each in all databases in which it is: ranges of one memory,
 * over which `view` is, too.
 */
export interface LentNames {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly offsets: readonly number[];
  readonly lengths: readonly number[];
  /**
   * The first ones, so many, are what clients call their keys; the others are names in the system's
   * own database, such as tokens of writes.
   */
  readonly keys: number;
}

/** Lends keys, and takes them back. The bytes in between mean something to a workbench alone. */
export interface KeyLoans {
  /** Slots stand still: nobody writes to them, nothing in them expires or is evicted. */
  lock(lock: SlotLock): void;
  unlock(lock: SlotLock): void;
  /**
   * The records of keys as they are, with the last removals in their slots.
   *
   * @param isBrief Nobody will look at the values: most come as empty strings.
   * @param knownMs Keys that have expired later than this are left out.
   * @returns Null when that would be more than `limitBytes`.
   */
  read(
    names: LentNames,
    limitBytes: number,
    isBrief?: boolean,
    knownMs?: number,
  ): Uint8Array | null;
  /** Somebody uses these keys, which counts when keys are evicted. */
  noteUse(names: LentNames): void;
  /** When time alone first changes one of the keys, in Unix ms; `Infinity`: never. */
  dueAt(names: LentNames): number;
  /** Whether nothing was written to the keys after a version and position; in doubt false. */
  areSame(names: LentNames, version: number, position: number): boolean;
  /** Does to the keys what {@link Workbench.changesOf} tells, as the write that runs now. */
  take(changes: Uint8Array): void;
}

/** What an operation has asked for beyond the keys that were put in. */
export interface Strays {
  readonly keys: readonly Uint8Array[];
  /** It walks through all keys, or counts them. */
  readonly wantsAll: boolean;
}

/**
 * A small keyspace for one operation on keys from everywhere: they are put in, the operation runs,
 * and what it changed is told for each shard.
 */
export interface Workbench {
  readonly keyspace: Keyspace;
  /** The operation has asked for a key that was not put in, or for all keys. */
  readonly isAstray: boolean;
  /** The same in detail: some of them, where there are many. */
  readonly strays: Strays;
  /** It has emptied or swapped databases. */
  readonly hasWholeChanges: boolean;
  /** Puts in what {@link KeyLoans.read} gave; `names` may be used from then on. */
  add(names: LentNames, content: Uint8Array): void;
  /** All keys of all shards are put in: the operation may walk through them. */
  holdAll(): void;
  /** Whether a key was put in, there or not. */
  has(view: DataView, offset: number, length: number): boolean;
  /** What happened to some of the keys; empty: nothing. */
  changesOf(names: LentNames): Uint8Array;
  /**
   * Empties it for the next operation.
   *
   * @param isStrange It may hold keys that were not put in.
   */
  clear(isStrange?: boolean): void;
}
