// How slots with all their keys leave one shard's keyspace and come into another's. Which step
// comes when, and what is to be done when one comes twice, is in `commands/log/slots.ts`.
import type { KeyVisitor } from "./keyspace.ts";
import type { SlotLock } from "./ownership.ts";

/** A slot that comes, with its new version: see `SlotOwnership.movesOf`. */
export interface SlotArrival {
  readonly slot: number;
  readonly moves: number;
}

/** Changes which slots a keyspace has. Not within a working set. */
export interface SlotMoves {
  /** Slots stand still: nothing in them expires or is evicted, and nobody writes to them. */
  lock(lock: SlotLock): void;
  /** The slots of a lock stay, and go on. */
  unlock(lock: SlotLock): void;
  /** Bytes that {@link read} would give. O(keys in the slots). */
  bytesOf(slots: readonly number[]): number;
  /** All keys of some slots, of all databases that clients can select: as one snapshot chunk. */
  read(slots: readonly number[]): Uint8Array;
  /**
   * Makes slots the keyspace's own.
   *
   * @param version The highest version in the keyspace that had them: later ones here are higher.
   * @param content What {@link read} gave there.
   */
  take(arrivals: readonly SlotArrival[], version: number, content: Uint8Array): void;
  /**
   * The slots of a lock have arrived elsewhere: their keys go.
   *
   * @param moves The version that they have there; absent: one more than each had here.
   */
  leave(lock: SlotLock, moves?: number): void;
  /** A move will never happen: its slots are where they were, and count as moved. */
  decline(arrivals: readonly SlotArrival[], shard: number): void;
  /** Visits the live keys of one slot of any database, in no order, until the visitor stops it. */
  visit(database: number, slot: number, visit: KeyVisitor): void;
}
