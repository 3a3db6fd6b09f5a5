// Picks keys from random positions in the hash tables, for RANDOMKEY and for eviction.
import { SLOT_COUNT } from "../../base/slot.ts";
import { DATABASE_COUNT, type Ref } from "../keyspace.ts";
import type { StoredDatabase } from "./database.ts";
import type { KeyspaceStore } from "../store.ts";

/**
 * The records examined for each wanted key with an expiration time. If that finds too few, the
 * expiration index supplies the rest.
 */
const EXAMINED_PER_KEY = 32;
/**
 * The chance of the first key after a random position depends on the gap before it, so RANDOMKEY
 * picks one of the next keys. It does not in a large database, where each may need a disk read.
 */
const CANDIDATES_MAX = 16;
const FAIR_KEYS_MAX = 16_384;

/** Called for each key of a sample, with the database number that `SELECT` uses. */
export type SampleVisitor = (database: number, ref: Ref) => void;

/** Returns a random live key, or 0. See `Keyspace.randomKey`. */
export function randomKey(
  store: KeyspaceStore,
  db: StoredDatabase,
  random1: number,
  random2: number,
  isFair: boolean,
): Ref {
  if (db.keys === 0) return 0;
  // Visit the slots from a random slot on, and the keys of each from a random hash on.
  const { ownership, cursor } = store;
  const { slots } = ownership;
  const candidates = isFair && db.keys <= FAIR_KEYS_MAX ? Math.min(db.keys, CANDIDATES_MAX) : 1;
  let skipped = Math.floor((random1 >>> 0) / SLOT_COUNT) % candidates;
  let found = 0;
  for (let step = 0; step < slots.length; step++) {
    const slot = slots[((random1 >>> 0) + step) % slots.length]!;
    // With all slots, a step is one slot. A slot that awaits adoption only looks empty.
    if (slots.length === SLOT_COUNT && store.adoption === null && db.roots[slot] === 0)
      step += db.nextSlot(slot) - slot - 1;
    if (store.rootOf(db, slot) === 0) continue;
    for (let from = random2 >>> 0, end = 2 ** 32; end > 0; end = from, from = 0) {
      for (
        cursor.seek(db.roots[slot]!, from);
        cursor.ref !== 0 && cursor.hash < end;
        cursor.next()
      ) {
        if (store.isExpired(cursor.ref)) continue;
        found = cursor.ref;
        if (skipped-- === 0) return found;
      }
    }
  }
  return found;
}

/** Visits a sample of the keys of each database. See `Keyspace.sample`. */
export function sampleKeys(
  store: KeyspaceStore,
  random1: number,
  random2: number,
  count: number,
  expiring: boolean,
  visit: SampleVisitor,
): void {
  const { databases, expiry } = store;
  let missing = 0;
  for (let number = 0; number < DATABASE_COUNT; number++) {
    const db = databases[number]!;
    const wanted = Math.min(count, expiring ? db.keysWithExpiry : db.keys);
    if (wanted === 0) continue;
    const found = sampleTable(store, db, random1, random2, wanted, expiring, (ref) => {
      visit(number, ref);
    });
    missing = Math.max(missing, wanted - found);
  }
  if (!expiring || missing === 0) return;
  expiry.pick(random1, random2, missing, (database, ref) => {
    const number = databases.indexOf(database);
    if (number < DATABASE_COUNT && !store.detached?.hidesRecord(database, ref)) visit(number, ref);
  });
}

/**
 * Visits keys from a random position on, across slots, and returns their number. It chooses only
 * among the shard's own slots, because the slots after a gap would otherwise be chosen too often.
 */
function sampleTable(
  store: KeyspaceStore,
  { roots }: StoredDatabase,
  random1: number,
  random2: number,
  count: number,
  expiring: boolean,
  visit: (ref: Ref) => void,
): number {
  const { arena, cursor, ownership } = store;
  const { slots } = ownership;
  let found = 0;
  let budget = count * (expiring ? EXAMINED_PER_KEY : 1);
  let start = random1 >>> 0;
  const end = start + slots.length;
  while (start < end && roots[slots[start % slots.length]!] === 0) start++;
  // The first slot is visited again at the end, for its keys before the start position.
  for (let step = 0; step <= slots.length && slots.length > 0; step++) {
    const slot = slots[(start + step) % slots.length]!;
    const root = roots[slot]!;
    if (root === 0 || ownership.isLocked(slot)) continue;
    const hash = step === 0 ? random2 >>> 0 : 0;
    for (let ref = cursor.seek(root, hash); ref !== 0; ref = cursor.next()) {
      if (!expiring || arena.expireAt(ref) !== 0) {
        visit(ref);
        found++;
      }
      if (found === count || --budget <= 0) return found;
    }
  }
  return found;
}
