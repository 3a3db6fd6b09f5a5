// Handles a corrupt value log entry that no other replica can repair, by discarding its keys or by
// salvaging the keys of a corrupt hash table leaf. Neither action goes through the Raft log or
// assigns a version. See docs/internals/value-log.md.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { slotOf } from "../../base/slot.ts";
import { NO_EXPIRY, RecordType } from "../keyspace.ts";
import { unlinkExpiry } from "../expiry/expiry-links.ts";
import { allocateRecord } from "../records/arena.ts";
import { TYPE_COLD, WORD_VERSION_HIGH, WORD_VERSION_LOW } from "../records/record.ts";
import type { KeyspaceStore } from "../store.ts";
import { discardPage } from "./discard-page.ts";
import type { CorruptEntry } from "./entry-reader.ts";
import { eachRowOf, type StringInImage } from "./leaf-image.ts";
import { locationOf, setLocation } from "./value-log-usage.ts";
import { repairLocally, referrerOf } from "./entry-repair.ts";
import {
  bodyOf,
  ENTRY_HEAD_BYTES,
  isEntryWith,
  keyLengthOf,
  keyOf,
  unlessCorrupt,
} from "./value-log.ts";
import { absentOf } from "../tables/cold-page.ts";
import { WORD_IMAGE_VERSION } from "../tables/table-page.ts";
import { isCachedIn, replaceAbsent } from "./partial-leaf.ts";

/** A location with a greater length may itself be corrupt, so it is not read. */
const VALUE_BYTES_MAX = 64 * 1024 * 1024;

/** The number of discarded keys, and the names of those that could be identified. */
export interface DiscardedKeys {
  readonly count: number;
  readonly keys: readonly Buffer[];
  /** The string value found for each key, which may be corrupt. Null if none could be read. */
  readonly values: readonly (Buffer | null)[];
  /** If only a page was discarded, the number of elements that the one key in `keys` has lost. */
  readonly elements?: number;
}

/** A key of a corrupt leaf that still matches its stored hash. */
interface IntactKey {
  readonly key: Buffer;
  readonly value: StringInImage;
}

/**
 * Discards the keys of a corrupt entry, as if they had never existed.
 *
 * @param bytes The bytes at the entry's location, as far as they can be read.
 */
export function discardCorruptKeys(
  store: KeyspaceStore,
  corruption: CorruptEntry,
  bytes: Uint8Array,
): DiscardedKeys {
  if (repairLocally(store, corruption) !== "needed") return { count: 0, keys: [], values: [] };
  store.observer?.slotsChanged([corruption.slot]);
  if (corruption.page !== undefined) return discardPage(store, corruption);
  const { arena, residency, table, tableGrowth } = store;
  const { db, slot } = corruption;
  const { leaf, ref } = referrerOf(store, corruption)!;
  if (ref !== 0) {
    const key = Buffer.from(keyOf(arena, ref));
    const { length, plainLength } = locationOf(arena, ref);
    const isString = arena.typeOf(ref) === RecordType.string && !isSalvaged(bytes);
    const isPlain = isString && length === plainLength;
    const rest = bytes.subarray(ENTRY_HEAD_BYTES + key.length);
    const value = isPlain && rest.length > 0 ? Buffer.from(rest) : null;
    store.locateKeyOf(db, ref);
    table.remove(db, slot);
    db.keys--;
    unlinkExpiry(store, db, ref);
    arena.retire(ref);
    // All keys that were salvaged from a corrupt leaf refer to the leaf's location.
    const more = discardCorruptKeys(store, corruption, bytes);
    return { count: 1 + more.count, keys: [key, ...more.keys], values: [value, ...more.values] };
  }
  const { count, expiring } = absentOf(arena.words, leaf);
  const rows = intactKeysIn(store, slot, bytes, leaf);
  const rest = replaceAbsent(store, db, leaf, []);
  tableGrowth.shrink(db, slot, rest, residency!.leaves.keyCountOf(rest));
  db.keys -= count;
  db.keysWithExpiry -= expiring;
  const values = rows.map((row) => stringOf(store, row));
  return { count, keys: rows.map(({ key }) => key), values };
}

/**
 * Returns whether the bytes at a value's location are a leaf image (an entry with a leaf's records,
 * whose key length is 0). If so, the key was salvaged from that leaf.
 */
function isSalvaged(bytes: Uint8Array): boolean {
  return bytes.length >= ENTRY_HEAD_BYTES && keyLengthOf(bytes, 0) === 0;
}

function stringOf(store: KeyspaceStore, { key, value }: IntactKey): Buffer | null {
  if (value === null) return null;
  if (value instanceof Uint8Array) return Buffer.from(value);
  if (value.length > VALUE_BYTES_MAX) return null;
  const entry = unlessCorrupt(() => store.residency!.reader.log.readNow(value));
  if (entry === null || !isEntryWith(key, entry, 0)) return null;
  return Buffer.from(bodyOf(entry).subarray(key.length));
}

/**
 * Converts a corrupt leaf into valid keys with corrupt values, so that each key can be overwritten
 * or deleted. This requires all keys to be intact, because otherwise some would silently disappear.
 *
 * @param wanted A key that must be among them, or null.
 * @returns The keys, or null if nothing was changed.
 */
export function salvageKeys(
  store: KeyspaceStore,
  corruption: CorruptEntry,
  bytes: Uint8Array,
  wanted: Uint8Array | null,
): Buffer[] | null {
  const { arena, pins } = store;
  const { db, slot, location } = corruption;
  // The keys' versions are unknown, and a snapshot or long read needs them to identify its records.
  if (store.isTentative || pins.count > 0) return null;
  const referrer = referrerOf(store, corruption);
  if (referrer?.ref !== 0) return null;
  const { leaf } = referrer;
  const { count, expiring } = absentOf(arena.words, leaf);
  const [page, versionAt] = [
    arena.words[leaf >>> 16]!,
    ((leaf & 0xffff) << 2) + WORD_IMAGE_VERSION,
  ];
  const rows = intactKeysIn(store, slot, bytes, leaf);
  const isWanted =
    wanted === null ||
    isCachedIn(arena, leaf, wanted) ||
    rows.some(({ key }) => key.equals(wanted));
  if (rows.length !== count || !isWanted) return null;
  const refs = rows.map(({ key }) => {
    const ref = allocateRecord(arena, db.id, TYPE_COLD, key.length, 0, NO_EXPIRY, true);
    const [words, base] = [arena.words[ref >>> 16]!, (ref & 0xffff) << 2];
    words[base + WORD_VERSION_LOW] = page[versionAt]!;
    words[base + WORD_VERSION_HIGH] = page[versionAt + 1]!;
    arena.bytes[ref >>> 16]!.set(key, arena.keyOffset(ref));
    setLocation(arena, ref, { ...location, plainLength: location.length }, RecordType.string);
    arena.logUsage.add(arena, ref);
    return ref;
  });
  replaceAbsent(store, db, leaf, refs);
  store.observer?.slotsChanged([slot]);
  db.keysWithExpiry -= expiring;
  return rows.map(({ key }) => key);
}

/**
 * Returns the intact absent keys of a corrupt leaf. The hash stored with a key is its checksum.
 */
function intactKeysIn(
  store: KeyspaceStore,
  slot: number,
  bytes: Uint8Array,
  leaf: number,
): IntactKey[] {
  const rows: IntactKey[] = [];
  eachRowOf(bytes, store.residency!.leaves.keyCountOf(leaf), (key, hash, value) => {
    const view = viewOf(key);
    const isIntact =
      store.hashOf(view, 0, key.length) === hash && slotOf(view, 0, key.length) === slot;
    if (isIntact && !isCachedIn(store.arena, leaf, key))
      rows.push({ key: Buffer.from(key), value });
  });
  return rows;
}
