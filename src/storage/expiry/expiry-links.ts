// Keeps the expiration index, the timetables of delayed stream entries and the per-database
// counters up to date as records enter and leave their tables.
import { Wakeup } from "../../base/wakeups.ts";
import type { Timetable } from "./timetable.ts";
import { NO_EXPIRY, RecordType, type Ref, SYSTEM_DATABASE } from "../keyspace.ts";
import { NEVER } from "../collections/element-expiries.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { TWO_32, WORD_EXPIRY_HIGH, WORD_EXPIRY_LOW } from "../records/record.ts";
import { UNIT_BYTES } from "../records/segments.ts";
import type { RecordStore } from "../record-store.ts";

/** The approximate size of a record's hash table entry. */
const ENTRY_BYTES = 16;

/**
 * Returns the time at which the index must process a record: the earliest expiration time of its
 * key and its elements.
 */
export function dueAt(
  { arena, elementExpiries, isTentative, undo }: RecordStore,
  ref: Ref,
): number {
  const expireAt = arena.expireAt(ref);
  if (!arena.hasExpiringElements(ref)) return expireAt;
  // A rollback passes through the records that it discards. Their values may be half written, and
  // their nodes have been freed.
  const first = !isTentative && undo.created.has(ref) ? NEVER : elementExpiries.earliest(ref);
  return expireAt === NO_EXPIRY ? first : Math.min(expireAt, first);
}

/** Returns the key of a record as a Latin-1 string, which is the form that timetables use. */
export function keyStringOf({ arena }: RecordStore, ref: Ref): string {
  const at = arena.keyOffset(ref);
  return arena.bytes[ref >>> 16]!.toString("latin1", at, at + arena.keyLength(ref));
}

/** Counts a key with an expiration time as added (1) or removed (-1). */
function countExpiringKey(
  { arena }: RecordStore,
  db: StoredDatabase,
  ref: Ref,
  change: 1 | -1,
): void {
  db.keysWithExpiry += change;
  if (db.id !== SYSTEM_DATABASE) return;
  db.tokenBytes += change * (arena.unitsOf(ref) * UNIT_BYTES + ENTRY_BYTES);
}

/** Counts a collection with expiring elements as added (1) or removed (-1). */
function countExpiringCollection(
  { arena }: RecordStore,
  db: StoredDatabase,
  ref: Ref,
  change: 1 | -1,
): void {
  if (arena.typeOf(ref) === RecordType.hash) db.expiringHashes += change;
  else db.expiringSets += change;
}

/** Registers a complete record that has been inserted into its table. */
export function linkExpiry(store: RecordStore, db: StoredDatabase, ref: Ref): void {
  const { arena } = store;
  if (arena.hasDelayed(ref)) scheduleRelease(store, db.timetable, ref);
  const expires = arena.expireAt(ref) !== NO_EXPIRY;
  const hasExpiringElements = arena.hasExpiringElements(ref);
  if (expires) countExpiringKey(store, db, ref, 1);
  if (hasExpiringElements) countExpiringCollection(store, db, ref, 1);
  if (expires || hasExpiringElements) store.expiry.link(ref, dueAt(store, ref), store.nowMs);
}

/**
 * The keys of a migrating slot stay out of the index until it is unlocked. Call this after linking
 * a record that may be in one, as a repair or the rollback of a probe does.
 */
export function unlinkIfMigrating(
  store: RecordStore,
  db: StoredDatabase,
  slot: number,
  ref: Ref,
): void {
  if (db.id === SYSTEM_DATABASE || !store.arena.hasTimeField(ref)) return;
  if (store.ownership.isMigrating(slot)) store.expiry.unlink(ref);
}

/** Unregisters a record that is leaving its table. */
export function unlinkExpiry(store: RecordStore, db: StoredDatabase, ref: Ref): void {
  const { arena } = store;
  if (arena.hasDelayed(ref)) db.timetable.delete(keyStringOf(store, ref));
  if (!arena.hasTimeField(ref)) return;
  store.expiry.unlink(ref);
  if (arena.expireAt(ref) !== NO_EXPIRY) countExpiringKey(store, db, ref, -1);
  if (arena.hasExpiringElements(ref)) countExpiringCollection(store, db, ref, -1);
}

/**
 * Registers a record that replaces `old`, which may be 0. If the new record has expiring elements,
 * its value cannot be read yet, so it inherits the position of `old` in the index. A caller that
 * changes those elements' times must call {@link relinkFields}.
 */
export function replaceExpiry(store: RecordStore, db: StoredDatabase, old: Ref, ref: Ref): void {
  const { arena } = store;
  const hasExpiringElements = arena.hasExpiringElements(ref);
  if (hasExpiringElements) {
    countExpiringCollection(store, db, ref, 1);
    if (old !== 0 && arena.hasTimeField(old)) store.expiry.replace(old, ref);
  }
  if (old !== 0) unlinkExpiry(store, db, old);
  if (arena.hasDelayed(ref)) scheduleRelease(store, db.timetable, ref);
  const expireAt = arena.expireAt(ref);
  if (expireAt === NO_EXPIRY) return;
  if (!hasExpiringElements) store.expiry.link(ref, expireAt, store.nowMs);
  countExpiringKey(store, db, ref, 1);
}

/** Adds or repositions a record with expiring elements in the index, after its times changed. */
export function relinkFields(store: RecordStore, ref: Ref): void {
  store.expiry.unlink(ref);
  store.expiry.link(ref, dueAt(store, ref), store.nowMs);
}

/** Changes the expiration time of a record in place. The record must have a time field. */
export function changeExpiry(
  store: RecordStore,
  db: StoredDatabase,
  ref: Ref,
  expireAtMs: number,
): void {
  const { arena, expiry } = store;
  const before = arena.expireAt(ref);
  if (before === expireAtMs) return;
  const words = arena.words[ref >>> 16]!;
  const base = (ref & 0xffff) << 2;
  words[base + WORD_EXPIRY_LOW] = expireAtMs;
  words[base + WORD_EXPIRY_HIGH] = Math.floor(expireAtMs / TWO_32);
  if (expireAtMs === NO_EXPIRY) countExpiringKey(store, db, ref, -1);
  else if (before === NO_EXPIRY) countExpiringKey(store, db, ref, 1);
  if (arena.hasExpiringElements(ref)) relinkFields(store, ref);
  else if (expireAtMs === NO_EXPIRY) expiry.unlink(ref);
  else if (before === NO_EXPIRY) expiry.link(ref, expireAtMs, store.nowMs);
  else expiry.change(ref, before, expireAtMs, store.nowMs);
}

/** Adds a stream with delayed entries to the timetable of its database. */
export function scheduleRelease(store: RecordStore, timetable: Timetable, ref: number): void {
  timetable.set(keyStringOf(store, ref));
  store.wakeups.raise(Wakeup.timers);
}
