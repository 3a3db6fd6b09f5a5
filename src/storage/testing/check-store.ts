// Verifies the internal invariants of a keyspace by reading all its records and pages. For tests.
import { compareBytes } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { SLOT_COUNT, slotOf } from "../../base/slot.ts";
import { SYSTEM_DATABASE } from "../keyspace.ts";
import { isTxnLock } from "../ownership.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { dueSecondsOf } from "../tables/cold-page.ts";
import { dueAt, keyStringOf } from "../expiry/expiry-links.ts";
import { OWN_BUFFER_CLASS, PAGE_BYTES } from "../records/pages.ts";
import {
  FLAG_BEFORE_IMAGE,
  RESERVED_UNITS,
  TYPE_MASK,
  WORD_DEAD_UNITS,
  WORD_NEXT,
  WORD_PREVIOUS,
} from "../records/record.ts";
import { SegmentKind, STRIPE_UNITS } from "../records/segments.ts";
import type { KeyspaceStore } from "../store.ts";
import {
  countEntries,
  CLASS_SHIFT,
  DEPTH_MASK,
  DEPTH_SHIFT,
  bucketWord,
  PAGE_HEADER_WORDS,
  PageKind,
  WORD_CAPACITY,
  WORD_COUNT,
  WORD_PREFIX,
  WORD_SLOT,
} from "../tables/table-page.ts";
import { checkCollection } from "./check-trees.ts";
import { absentOf } from "../tables/cold-page.ts";

/** The totals found in the tables, for comparison with the keyspace's counters. */
interface StoreTotals {
  sharedUnits: number;
  pageBytes: number;
  nodeBytes: number;
  /** The number of expiring keys, of collections with expiring elements, and of indexed records. */
  expiring: number;
  timedHashes: number;
  linked: number;
  /** The number of values that are only in the value log. */
  cold: number;
}

/** Throws `InvariantError` if the keyspace is inconsistent. Not allowed during tentative writes. */
export function checkStore(store: KeyspaceStore): void {
  store.freePending();
  const totals: StoreTotals = {
    sharedUnits: 0,
    pageBytes: 0,
    nodeBytes: 0,
    expiring: 0,
    timedHashes: 0,
    linked: 0,
    cold: 0,
  };
  for (const database of store.byId) {
    // A partly freed database refers to records that have been freed.
    if (database !== undefined && !database.dropped) checkDatabase(store, database, totals);
  }
  const isWhole = !store.byId.some((database) => database?.dropped === true);
  const images = checkSegments(store);
  if (!isWhole) return;
  invariant(
    totals.sharedUnits + images === store.arena.liveUnits,
    `units in tables and images are those counted: ${totals.sharedUnits} + ${images}, ` +
      `${store.arena.liveUnits}`,
  );
  invariant(
    totals.pageBytes === store.pages.liveBytes,
    "the size of the table pages matches its counter",
  );
  if (store.pins.count === 0 && !store.nodes.hasTreesToFree) {
    const { nodes } = store;
    for (const handle of nodes.releasedDuringIo) {
      const leaf = nodes.handles.leafOf(handle);
      invariant(nodes.handles.isBusy(handle), "a released page is freed when its I/O ends");
      totals.nodeBytes += nodes.pageBytes(handle) + (leaf === 0 ? 0 : nodes.pageBytes(leaf));
    }
    // A long read of one value retains nodes without a pin of the whole store.
    for (const ref of nodes.listHeld()) {
      const leaf = nodes.isHandle(ref) ? nodes.handles.leafOf(ref) : 0;
      totals.nodeBytes += nodes.pageBytes(ref) + (leaf === 0 ? 0 : nodes.pageBytes(leaf));
    }
    invariant(
      totals.nodeBytes === store.nodes.pages.liveBytes,
      "the size of the tree pages matches its counter",
    );
  }
  invariant(
    totals.linked === store.expiry.count,
    "the expiration index contains exactly the expiring records",
  );
  if (store.pins.count === 0) {
    invariant(
      totals.cold === store.arena.logUsage.coldRecords,
      "the number of cold values matches its counter",
    );
  }
}

function checkDatabase(store: KeyspaceStore, database: StoredDatabase, totals: StoreTotals): void {
  let keys = 0;
  const { expiring, timedHashes } = totals;
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const root = database.roots[slot]!;
    if (root === 0) continue;
    const inSlot = checkRoot(store, database, slot, root, totals);
    invariant(inSlot > 0, "a slot without keys has no pages");
    invariant(inSlot === countEntries(store.arena.words, root), "a table has its number of keys");
    if (store.detached?.hides(database, slot) !== true) keys += inSlot;
  }
  invariant(keys === database.keys, "the number of keys in a database matches its counter");
  invariant(
    totals.expiring - expiring === database.keysWithExpiry,
    "the number of expiring keys matches its counter",
  );
  const timed = totals.timedHashes - timedHashes;
  invariant(
    timed === database.expiringHashes + database.expiringSets,
    "the number of collections with expiring elements matches its counter",
  );
}

function checkRoot(
  store: KeyspaceStore,
  database: StoredDatabase,
  slot: number,
  root: number,
  totals: StoreTotals,
): number {
  const words = store.arena.words[root >>> 16]!;
  const base = (root & 0xffff) << 2;
  if ((words[base]! & 0xff) !== PageKind.directory) {
    return checkLeaf(store, database, slot, root, totals);
  }
  totals.pageBytes += pageBytes(store, root);
  const depth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
  let keys = 0;
  let full = 0;
  for (let index = 0; index < 1 << depth;) {
    const leaf = words[base + PAGE_HEADER_WORDS + index]! >>> 0;
    const leafWords = store.arena.words[leaf >>> 16]!;
    const leafBase = (leaf & 0xffff) << 2;
    const leafDepth = (leafWords[leafBase]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    const prefix = leafWords[leafBase + WORD_PREFIX]! >>> 0;
    invariant(
      prefix === (index * 2 ** (32 - depth)) >>> 0,
      "a leaf's prefix matches its position in the directory",
    );
    for (let copy = 0; copy < 1 << (depth - leafDepth); copy++) {
      invariant(
        words[base + PAGE_HEADER_WORDS + index + copy]! >>> 0 === leaf,
        "all directory entries of a leaf's range point to it",
      );
    }
    if (leafDepth === depth) full++;
    keys += checkLeaf(store, database, slot, leaf, totals);
    index += 1 << (depth - leafDepth);
  }
  invariant(full === words[base + WORD_COUNT], "a directory counts its leaves of full depth");
  invariant(full > 0, "a directory is no deeper than its deepest leaf");
  return keys;
}

function checkLeaf(
  store: KeyspaceStore,
  database: StoredDatabase,
  slot: number,
  leaf: number,
  totals: StoreTotals,
): number {
  const words = store.arena.words[leaf >>> 16]!;
  const base = (leaf & 0xffff) << 2;
  const kind = words[base]! & 0xff;
  const absent = kind === PageKind.leaf ? null : absentOf(store.arena.words, leaf);
  invariant(words[base]! >>> 16 === database.id, "a page stores the ID of its database");
  invariant((words[base + WORD_SLOT]! & 0xffff) === slot, "a page stores its slot");
  invariant(
    absent === null ||
      (dueSecondsOf(words, base) || Infinity) * 1000 >= store.tableGrowth.coldDue.earliestMs,
    "no cold leaf expires before the earliest expiration",
  );
  totals.pageBytes += pageBytes(store, leaf);
  if (absent !== null) {
    const expected = absent.count === words[base + WORD_COUNT] ? PageKind.cold : PageKind.partial;
    invariant(kind === expected, "a leaf with absent records is partial if it has others");
    invariant(absent.count > 0, "a cold or partial leaf has at least one absent record");
    totals.expiring += absent.expiring;
  }
  const start = base + PAGE_HEADER_WORDS;
  const end = start + words[base + WORD_CAPACITY]! * 2;
  invariant(words[end - 1] === 0, "the last position of a leaf is empty");
  let count = absent?.count ?? 0;
  let previous = 0;
  let lastGap = start - 2;
  for (let at = start; at < end; at += 2) {
    const ref = words[at + 1]! >>> 0;
    if (ref === 0) {
      lastGap = at;
      continue;
    }
    const bucket = bucketWord(words, base, words[at]!);
    invariant(bucket <= at && bucket > lastGap, "there is no gap between an entry and its bucket");
    checkRecord(store, database, slot, words[at]!, ref, totals);
    if (previous !== 0) checkOrder(store, words[previous]!, words[previous + 1]!, words[at]!, ref);
    previous = at;
    count++;
  }
  invariant(count === words[base + WORD_COUNT], "a leaf's entry count matches its entries");
  return count;
}

function checkOrder(
  store: KeyspaceStore,
  hash: number,
  ref: number,
  nextHash: number,
  next: number,
): void {
  if (hash !== nextHash) {
    invariant(hash >>> 0 < nextHash >>> 0, "entries are in hash order");
    return;
  }
  const { arena } = store;
  const order = compareBytes(
    arena.bytes[ref >>> 16]!,
    arena.keyOffset(ref),
    arena.keyLength(ref),
    arena.bytes[next >>> 16]!,
    arena.keyOffset(next),
    arena.keyLength(next),
  );
  invariant(order < 0, "entries with equal hashes are in key order");
}

function checkRecord(
  store: KeyspaceStore,
  database: StoredDatabase,
  slot: number,
  hash: number,
  ref: number,
  totals: StoreTotals,
): void {
  const { arena } = store;
  const offset = arena.keyOffset(ref);
  const length = arena.keyLength(ref);
  invariant(arena.databaseOf(ref) === database.id, "a record stores the ID of its database");
  invariant(
    slotOf(arena.views[ref >>> 16]!, offset, length) === slot,
    "a record is in the table of its slot",
  );
  invariant(
    store.hashOf(arena.views[ref >>> 16]!, offset, length) === hash,
    "an entry has the hash of its key",
  );
  const units = arena.unitsOf(ref);
  if (!arena.isLarge(ref, units)) totals.sharedUnits += units;
  totals.nodeBytes += checkCollection(store, ref);
  if (arena.isCold(ref)) totals.cold++;
  const isListed = database.timetable.size > 0 && database.timetable.has(keyStringOf(store, ref));
  invariant(
    isListed === (arena.hasDelayed(ref) && store.detached?.hides(database, slot) !== true),
    "the timetable has exactly the streams with delayed entries",
  );
  const hasTimedFields = arena.hasExpiringElements(ref);
  if (hasTimedFields) totals.timedHashes++;
  if (arena.expireAt(ref) !== 0) totals.expiring++;
  else if (!hasTimedFields) return;
  const words = arena.words[ref >>> 16]!;
  const base = (ref & 0xffff) << 2;
  if (isMigrating(store, slot) && database !== store.databases[SYSTEM_DATABASE]) {
    invariant(
      words[base + WORD_PREVIOUS] === 0,
      "keys of migrating slots are not in the expiration index",
    );
    return;
  }
  // A key that a split has given away leaves the index when it expires, and is freed later.
  if (words[base + WORD_PREVIOUS] === 0 && store.detached?.hides(database, slot) === true) return;
  totals.linked++;
  invariant(
    dueAt(store, ref) >= store.expiry.earliestMs,
    "no record expires before the earliest expiration",
  );
  const next = words[base + WORD_NEXT]! >>> 0;
  const previous = words[base + WORD_PREVIOUS]! >>> 0;
  invariant(previous !== 0, "an expiring record is in the expiration index");
  if (next !== 0) {
    const back = arena.words[next >>> 16]![((next & 0xffff) << 2) + WORD_PREVIOUS]! >>> 0;
    invariant(back === ref, "the next record in an expiration list links back");
  }
  if (previous >= RESERVED_UNITS) {
    const forth = arena.words[previous >>> 16]![((previous & 0xffff) << 2) + WORD_NEXT]! >>> 0;
    invariant(forth === ref, "the previous record in an expiration list links forward");
  }
}

/** Checks all record segments, and returns the number of units in before-images. */
function checkSegments(store: KeyspaceStore): number {
  const { arena } = store;
  let imageUnits = 0;
  let dead = 0;
  for (const [first, kind] of arena.segments.kinds.entries()) {
    if (kind !== SegmentKind.records) continue;
    let at = arena.startOf(first);
    let deadHere = 0;
    const used = arena.endOf(first);
    while (at < used) {
      const ref = first * STRIPE_UNITS + at;
      const words = arena.words[ref >>> 16]!;
      const base = (ref & 0xffff) << 2;
      const units = arena.unitsOf(ref);
      invariant(units > 0, "every record has a nonzero size");
      if ((words[base]! & TYPE_MASK) === 0) deadHere += words[base + WORD_DEAD_UNITS]!;
      else if ((words[base]! & FLAG_BEFORE_IMAGE) !== 0) {
        imageUnits += units;
      }
      at += units;
    }
    invariant(
      at === used && used <= arena.segments.units[first]!,
      "records fill a segment without gaps",
    );
    invariant(
      deadHere === arena.deadUnitsOf[first],
      "the dead units of a segment match its counter",
    );
    dead += deadHere;
  }
  invariant(dead === arena.deadUnits, "the total of dead units matches its counter");
  return imageUnits;
}

function pageBytes(store: KeyspaceStore, page: number): number {
  const pageClass =
    store.arena.words[page >>> 16]![((page & 0xffff) << 2) + WORD_SLOT]! >>> CLASS_SHIFT;
  return pageClass === OWN_BUFFER_CLASS ? store.pages.ownBytes(page) : PAGE_BYTES[pageClass]!;
}

/** Returns whether a slot is locked for a migration, as opposed to a cross-shard transaction. */
function isMigrating({ ownership }: KeyspaceStore, slot: number): boolean {
  if (!ownership.isLocked(slot)) return false;
  return [...ownership.locks].some(({ move, slots }) => !isTxnLock(move) && slots.includes(slot));
}
