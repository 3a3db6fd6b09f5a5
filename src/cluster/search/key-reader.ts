// Reads the keys of one database for the indexer. Unlike a command, it does not count as a use for
// eviction or for the cache, and it leaves the time of the keyspace as it is.
import { limits } from "../../base/limits/limits.ts";
import { slotOf } from "../../base/slot.ts";
import type { IndexDefinition } from "../../search/definition.ts";
import type { DocumentCopy } from "../../search/document-copy.ts";
import type { Steps, StoredDocument } from "../../search/documents.ts";
import { TextBytes } from "../../search/text-bytes.ts";
import { NEVER } from "../../storage/collections/element-expiries.ts";
import { coldLeavesIn } from "../../storage/disk/leaf-walk.ts";
import { NO_EXPIRY, RecordType, type Ref, type ScanPosition } from "../../storage/keyspace.ts";
import { FLAG_USED } from "../../storage/records/record.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { KeyspaceStore } from "../../storage/store.ts";
import type { StoredDatabase } from "../../storage/tables/database.ts";

/** The most that is read from disk at once, unless a single value is larger. */
const LOAD_BYTES_MAX = 512 * 1024;

/** What an index needs to know about a key at some time. */
export interface KeyState {
  /** Null if the key is missing, has expired or has another type. Undefined until it is copied. */
  readonly document: StoredDocument | null | undefined;
  /** The next time at which the key or a field expires, or `Infinity`. */
  readonly deadlineMs: number;
  /** Whether the key or a field has expired, but is still stored. */
  readonly hasExpired: boolean;
}

export const NO_DOCUMENT: KeyState = { document: null, deadlineMs: Infinity, hasExpired: false };

const keyBytes = new TextBytes();

export function slotOfText(key: string): number {
  return slotOf(keyBytes.set(key).view, 0, key.length);
}

/** Reads the database that has the number 0 when this object is created. */
export class KeyReader {
  readonly keyspace: ShardKeyspace;
  readonly store: KeyspaceStore;
  readonly database: StoredDatabase;

  constructor(keyspace: ShardKeyspace) {
    this.keyspace = keyspace;
    this.store = keyspace.store;
    this.database = keyspace.store.databases[0]!;
  }

  /** Loads the leaves of the next `keys` keys of a scan. */
  *loadSpan(from: ScanPosition, keys: number): Steps<void> {
    if (!this.keyspace.hasColdValues) return;
    const { reader, leaves } = this.store.residency!;
    yield reader.cache.waitForSpace(0) ?? undefined;
    const cold = coldLeavesIn(this.store, this.database, { ...from, keys: keys + 1 });
    yield leaves.fetchAll(cold, "index") ?? undefined;
  }

  /**
   * Visits about `keys` records, including expired ones, and advances the position.
   *
   * @throws DbError `VALUE_CORRUPT`. The position is then in the slot with the corrupt leaf.
   */
  scan(at: ScanPosition, endSlot: number, keys: number, visit: (ref: Ref) => void): void {
    const { store, database } = this;
    const { cursor } = store;
    let left = keys;
    for (; at.slot < endSlot && left > 0; at.slot++, at.hash = 0) {
      // Adopting a slot copies all of its databases, which takes time even without a key here.
      if (store.adoption !== null) left--;
      const root = store.rootOf(database, at.slot);
      if (root === 0) continue;
      for (let ref = cursor.seek(root, at.hash); ref !== 0; ref = cursor.next()) {
        const isNewHash = cursor.hash !== at.hash;
        at.hash = cursor.hash;
        if (left-- <= 0 && isNewHash) return;
        visit(ref);
      }
    }
  }

  /**
   * Loads the first of some keys together. Returns how many are done, and adds those whose values
   * were only on disk to `cold`.
   */
  *load(keys: readonly string[], on: IndexDefinition["on"], cold: Set<string>): Steps<number> {
    if (!this.keyspace.hasColdValues) return keys.length;
    const { store, database } = this;
    const { arena, table } = store;
    const residency = store.residency!;
    yield residency.reader.cache.waitForSpace(0) ?? undefined;
    const arrivals: Promise<void>[] = [];
    for (const key of keys) {
      const view = this.#hash(key);
      if (view === null || residency.leaves.findForKey(database, view, 0, key.length) === 0)
        continue;
      const arrival = residency.leaves.fetch(database, store.slot, store.keyHash, "index");
      if (arrival !== null) arrivals.push(arrival);
      else yield;
    }
    if (arrivals.length > 0) yield Promise.all(arrivals.splice(0));
    let [count, bytes] = [0, 0];
    for (; count < keys.length && bytes < LOAD_BYTES_MAX; count++) {
      const key = keys[count]!;
      const view = this.#hash(key);
      if (view === null || residency.leaves.findForKey(database, view, 0, key.length) !== 0)
        continue;
      const ref = table.find(database.roots[store.slot]!, store.keyHash, view, 0, key.length);
      if (ref === 0 || !arena.isCold(ref) || !this.#mayBeDocument(ref, on)) continue;
      cold.add(key);
      bytes += residency.coldBytesOf(database, view, 0, key.length, true);
      const arrival = residency.fetchValue(database, ref);
      if (arrival !== null) arrivals.push(arrival);
      else yield;
    }
    // The log's replay would not load these values. See `ReplayCost`.
    residency.leaves.mergedBytes += bytes;
    if (arrivals.length > 0) yield Promise.all(arrivals);
    return count;
  }

  /** Sets the store's slot and hash. Returns a view of the key, or null if its slot has no keys. */
  #hash(key: string): DataView | null {
    const { view } = keyBytes.set(key);
    this.store.hashKey(view, 0, key.length);
    return this.store.rootOf(this.database, this.store.slot) === 0 ? null : view;
  }

  /** A document that was lost to corruption looks like a string until its value is loaded. */
  #mayBeDocument(ref: Ref, on: IndexDefinition["on"]): boolean {
    const type = this.store.arena.typeOf(ref);
    return type === typeOf(on) || type === RecordType.string;
  }

  /**
   * Takes one step of a copy. Returns a promise if a new copy must begin when a page has arrived.
   *
   * @param wasCold Whether the value is in the cache only because {@link load} has put it there.
   * @param waits The number of promises that this key has had.
   * @throws DbError `VALUE_CORRUPT`.
   */
  read(
    key: string,
    copy: DocumentCopy,
    nowMs: number,
    wasCold: boolean,
    waits: number,
  ): KeyState | Promise<void> {
    const { store, database, keyspace } = this;
    const { arena, residency } = store;
    const { view } = keyBytes.set(key);
    store.hashKey(view, 0, key.length);
    const root = store.rootOf(database, store.slot);
    let ref = store.table.find(root, store.keyHash, view, 0, key.length);
    if (ref === 0 || !this.#mayBeDocument(ref, copy.definition.on)) return NO_DOCUMENT;
    const isCold = arena.isCold(ref);
    if (isCold) ref = residency!.loadValue(database, ref, residency!.entryOf(ref));
    if (isCold || wasCold) arena.words[ref >>> 16]![(ref & 0xffff) << 2]! &= ~FLAG_USED;
    if (arena.typeOf(ref) === RecordType.string) return NO_DOCUMENT;
    if (keyspace.pages?.hasPages !== true) return this.#stateOf(key, ref, copy, nowMs);
    let state = NO_DOCUMENT;
    const attempt = { waits: waits < limits.pageWaitsMax, leavesMax: Infinity };
    const run = (): void => void (state = this.#stateOf(key, ref, copy, nowMs));
    return keyspace.pages.attempt(attempt, run) ?? state;
  }

  #stateOf(key: string, ref: Ref, copy: DocumentCopy, nowMs: number): KeyState {
    const { store, keyspace } = this;
    if (store.isExpired(ref, nowMs)) return { ...NO_DOCUMENT, hasExpired: true };
    const expireAt = store.arena.expireAt(ref);
    let deadlineMs = expireAt === NO_EXPIRY ? Infinity : expireAt;
    let hasExpired = false;
    if (store.arena.hasExpiringElements(ref)) {
      const nextMs = store.elementExpiries.earliestAfter(ref, nowMs);
      if (nextMs !== NEVER) deadlineMs = Math.min(deadlineMs, nextMs);
      hasExpired = store.elementExpiries.earliest(ref) <= nowMs;
    }
    const document = copy.step({
      keyspace,
      key: keyBytes.bytes.subarray(0, key.length),
      keyView: keyBytes.view,
      nowMs,
      find: () => ref,
    });
    return { document, deadlineMs, hasExpired };
  }
}

function typeOf(on: IndexDefinition["on"]): number {
  return on === "HASH" ? RecordType.hash : RecordType.json;
}
