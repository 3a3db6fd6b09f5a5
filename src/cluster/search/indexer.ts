// Keeps one index equal to one database. It collects what has changed, and reads that again in
// short steps. See docs/internals/search.md.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { SLOT_COUNT, slotOf } from "../../base/slot.ts";
import type { IndexDefinition } from "../../search/definition.ts";
import { DocumentCopy } from "../../search/document-copy.ts";
import type { Steps } from "../../search/documents.ts";
import { describeFault } from "../../search/faults.ts";
import { SearchIndex } from "../../search/index/search-index.ts";
import { unlessCorrupt } from "../../storage/disk/value-log.ts";
import { keyStringOf } from "../../storage/expiry/expiry-links.ts";
import type { Ref, ScanPosition } from "../../storage/keyspace.ts";
import { type KeyReader, type KeyState, NO_DOCUMENT } from "./key-reader.ts";

/**
 * An index and its pending work. Rows are up to date, except those of dirty keys, of stale or
 * unscanned slots, and those whose deadline has passed.
 */
export class Indexer {
  readonly definition: IndexDefinition;
  readonly index: SearchIndex;
  /** What the next step has to wait for, or null. The caller clears it. */
  arrival: Promise<unknown> | null = null;
  /** Counts the reads that have found corruption. */
  corruptReads = 0;
  /** An exception in a change of the index, which must then be discarded, and its document. */
  fault: { readonly error: string; readonly key: string | null } | null = null;
  readonly #reader: KeyReader;
  #dirty = new Set<string>();
  /** Flags for the slots whose rows must be removed, or null if there are none. */
  #stale: Uint8Array | null = null;
  /** Flags for the slots whose keys must be found, or null if there are none. */
  #unscanned: Uint8Array | null = null;
  readonly #scanAt: ScanPosition = { slot: 0, hash: 0 };
  #isBuilt = false;
  readonly #unreadableKeys = new Set<string>();
  readonly #unreadableSlots = new Set<number>();
  /** The time of the last query. Only a query makes data expire in the index. */
  #nowMs = 1;
  /** The keys that were indexed without their expired data, which an earlier time brings back. */
  readonly #expired = new Set<string>();
  #round: Steps<void> | null = null;
  /** The unfinished change of the index, and whether a query has to wait for it. */
  #change: Steps<void> | null = null;
  #isChangeNeeded = false;
  #changedKey: string | null = null;
  /** The key whose copy has paused last. It is reset if that copy is no longer valid. */
  #copiedKey: string | null = null;

  /** @param isReplaying Whether the keys are yet to arrive, so that no build is trivial. */
  constructor(
    reader: KeyReader,
    definition: IndexDefinition,
    isReplaying: boolean,
    index?: SearchIndex,
  ) {
    this.#reader = reader;
    this.definition = definition;
    this.index = index ?? new SearchIndex(definition);
    if (index !== undefined) return;
    if (reader.database.keys > 0 || isReplaying)
      this.#unscanned = new Uint8Array(SLOT_COUNT).fill(1);
    else this.#isBuilt = true;
  }

  /** Whether the first scan has ended. */
  get isBuilt(): boolean {
    return this.#isBuilt;
  }

  /** Whether only compaction is left to do. */
  get isCurrent(): boolean {
    if (this.#unscanned !== null || this.#stale !== null) return false;
    if (injectedBugs.searchIgnoresDirtyKeys && this.#isBuilt) return true;
    if (this.#dirty.size > 0 || this.#isChangeNeeded) return false;
    return this.index.dueKeys(this.#nowMs, 1).length === 0;
  }

  get hasWork(): boolean {
    if (this.#round !== null || this.#dirty.size > 0 || !this.#isBuilt) return true;
    return !this.isCurrent || this.index.needsCompaction;
  }

  get isScanning(): boolean {
    return this.#unscanned !== null;
  }

  get dirtyCount(): number {
    return this.#dirty.size;
  }

  /** Whether documents may be missing because of corruption. */
  get isUnreadable(): boolean {
    return this.#unreadableKeys.size + this.#unreadableSlots.size > 0;
  }

  /** The fraction of the shard's slots that have been scanned. It is 1 only after a build. */
  get progress(): number {
    const { ownership } = this.#reader.store;
    const left = this.#unscanned?.filter((flag, slot) => flag === 1 && ownership.has(slot)).length;
    if (left === undefined && this.#isBuilt) return 1;
    return Math.min(0.99, 1 - (left ?? 0) / Math.max(1, ownership.count));
  }

  // ---- changes

  /** Marks a key as dirty if it has one of the prefixes. Returns whether that adds work. */
  keyChanged(ref: Ref, isRemoved: boolean): boolean {
    if (!this.#hasPrefix(ref)) return false;
    const { store } = this.#reader;
    const { arena } = store;
    if (this.#unscanned !== null) {
      const slot = slotOf(arena.views[ref >>> 16]!, arena.keyOffset(ref), arena.keyLength(ref));
      if (this.#isAheadOfScan(slot)) return false;
    }
    const key = keyStringOf(store, ref);
    // Eviction must see at once what it has freed, however far indexing is behind.
    if (isRemoved) this.index.remove(key);
    this.#dirty.add(key);
    if (key === this.#copiedKey) this.#copiedKey = null;
    if (this.#dirty.size > limits.searchDirtyKeysMax) {
      // So many keys are in nearly all slots, and finding their slots would take long.
      this.#dirty = new Set();
      this.#markSlots(Array.from({ length: SLOT_COUNT }, (_, slot) => slot));
    }
    return true;
  }

  slotsChanged(slots: readonly number[]): void {
    if (slots.length > 0) this.#markSlots(slots);
  }

  #markSlots(slots: Iterable<number>): void {
    const stale = (this.#stale ??= new Uint8Array(SLOT_COUNT));
    const unscanned = (this.#unscanned ??= new Uint8Array(SLOT_COUNT));
    this.#copiedKey = null;
    for (const slot of slots) {
      stale[slot] = unscanned[slot] = 1;
      if (slot === this.#scanAt.slot) this.#scanAt.hash = 0;
      this.#unreadableSlots.delete(slot);
    }
  }

  /** Sets the time for which the index must be current. */
  setTime(nowMs: number): void {
    if (nowMs < this.#nowMs) {
      for (const key of this.#expired) this.#dirty.add(key);
      this.#copiedKey = null;
    }
    this.#nowMs = nowMs;
  }

  /** Reads the corrupt data again, because nothing reports its repair. */
  retryUnreadable(): void {
    for (const key of this.#unreadableKeys) this.#dirty.add(key);
    this.slotsChanged([...this.#unreadableSlots]);
  }

  /** Moves the rows and pending work of some slots to a split's target. Null after a fault. */
  splitOff(reader: KeyReader, slots: Uint8Array): Indexer | null {
    // A change reads nothing, so it never waits.
    while (this.#change !== null) this.step();
    if (this.fault !== null) return null;
    const target = new Indexer(reader, this.definition, false, this.index.splitOff(slots));
    target.#isBuilt = this.#isBuilt;
    target.#nowMs = this.#nowMs;
    moveKeys(this.#dirty, target.#dirty, slots);
    moveKeys(this.#unreadableKeys, target.#dirty, slots);
    moveKeys(this.#expired, target.#expired, slots);
    const pending: number[] = [];
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (slots[slot] === 0) continue;
      if (this.#unreadableSlots.delete(slot) || this.#unscanned?.[slot] === 1) pending.push(slot);
    }
    target.slotsChanged(pending);
    if (pending.length === 0 && target.#dirty.size === 0) target.#isBuilt = true;
    return target;
  }

  // ---- steps

  /** Does a little work. It must not be called during tentative writes, or before `arrival`. */
  step(): void {
    if (this.#change !== null) return this.#continueChange();
    const { done, value } = (this.#round ??= this.#runRound()).next();
    if (done === true) this.#round = null;
    else this.arrival = value ?? null;
  }

  #continueChange(): void {
    try {
      if (this.#change!.next().done !== true) return;
    } catch (error) {
      this.fault = { error: describeFault(error), key: this.#changedKey };
    }
    this.#change = null;
    this.#isChangeNeeded = false;
  }

  /** The round must yield after this call. It continues when the change has ended. */
  #beginChange(change: Steps<void>, isNeeded: boolean, key: string | null = null): void {
    this.#changedKey = key;
    this.#change = change;
    this.#isChangeNeeded = isNeeded;
    this.#continueChange();
  }

  /** Gives each kind of work a turn, so that a stream of writes starves none of them. */
  *#runRound(): Steps<void> {
    const count = limits.searchRoundKeys;
    if (this.#stale !== null) yield* this.#removeStale(this.#stale);
    if (this.#unscanned !== null) yield* this.#scan(count);
    if (this.#dirty.size < count)
      for (const key of this.index.dueKeys(this.#nowMs, count)) this.#dirty.add(key);
    const keys: string[] = [];
    for (const key of this.#dirty) if (keys.push(key) === 2 * count) break;
    yield* this.#indexKeys(keys);
    if (this.#unscanned === null && this.#dirty.size <= count) this.#isBuilt = true;
    if (this.index.needsCompaction) yield* this.#indexKeys(this.index.keysToCompact(count));
  }

  *#removeStale(slots: Uint8Array): Steps<void> {
    this.#stale = null;
    this.#beginChange(this.index.removeSlots(slots), true);
    yield;
    for (const keys of [this.#unreadableKeys, this.#expired]) {
      for (const key of keys) {
        if (slots[slotOfKey(key)] === 1) keys.delete(key);
        yield;
      }
    }
  }

  /** Marks the documents among the next keys of the unscanned slots as dirty. */
  *#scan(count: number): Steps<void> {
    const [at, unscanned, reader] = [this.#scanAt, this.#unscanned!, this.#reader];
    if (unscanned[at.slot] !== 1) [at.slot, at.hash] = [unscanned.indexOf(1), 0];
    yield* reader.loadSpan(at, count);
    // The rows that this scan leads to must not be removed after it.
    if (this.#stale !== null) return;
    const [from, end] = [at.slot, unscanned.indexOf(0, at.slot)];
    const visit = (ref: Ref): void => {
      if (this.#hasPrefix(ref)) this.#dirty.add(keyStringOf(reader.store, ref));
    };
    if (
      unlessCorrupt(() => reader.scan(at, end === -1 ? SLOT_COUNT : end, count, visit)) === null
    ) {
      this.corruptReads++;
      this.#unreadableSlots.add(at.slot++);
      at.hash = 0;
    }
    unscanned.fill(0, from, at.slot);
    if (unscanned[at.slot] !== 1 && !unscanned.includes(1)) this.#unscanned = null;
    yield;
  }

  *#indexKeys(keys: string[]): Steps<void> {
    const cold = new Set<string>();
    while (keys.length > 0) {
      const loaded = yield* this.#reader.load(keys, this.definition.on, cold);
      for (const key of keys.splice(0, loaded)) {
        yield* this.#indexKey(key, cold.has(key));
        yield;
      }
    }
  }

  /** Reads a key, and begins to replace its row. A key that changes meanwhile stays dirty. */
  *#indexKey(key: string, wasCold: boolean): Steps<void> {
    const bytes = Buffer.from(key, "latin1");
    const slot = slotOf(viewOf(bytes), 0, bytes.length);
    let [copy, nowMs, waits] = [new DocumentCopy(this.definition), this.#nowMs, 0];
    const read = (): KeyState | Promise<void> =>
      this.#reader.read(bytes, copy, nowMs, wasCold, waits);
    let state: KeyState | Promise<void> | null;
    for (;;) {
      // A key ahead of the scan must have no row, because its changes are not recorded.
      const isSkipped = this.#isAheadOfScan(slot) || !this.#reader.store.ownership.has(slot);
      state = isSkipped ? NO_DOCUMENT : unlessCorrupt(read);
      if (state instanceof Promise) {
        yield state;
        [copy, nowMs, waits] = [new DocumentCopy(this.definition), this.#nowMs, waits + 1];
        continue;
      }
      if (state === null || state.document !== undefined) break;
      this.#copiedKey = key;
      yield;
      if (this.#copiedKey === null) return;
    }
    const wasDirty = this.#dirty.delete(key);
    const { document, deadlineMs, hasExpired } = state ?? NO_DOCUMENT;
    if (state === null) this.corruptReads++;
    setMember(this.#unreadableKeys, key, state === null);
    setMember(this.#expired, key, hasExpired);
    if (document === null) this.index.remove(key);
    else this.#beginChange(this.index.put(key, slot, deadlineMs, document!), wasDirty, key);
  }

  #isAheadOfScan(slot: number): boolean {
    const at = this.#scanAt;
    return this.#unscanned?.[slot] === 1 && (slot !== at.slot || at.hash === 0);
  }

  #hasPrefix(ref: Ref): boolean {
    const { arena } = this.#reader.store;
    const bytes = arena.bytes[ref >>> 16]!;
    const offset = arena.keyOffset(ref);
    const length = arena.keyLength(ref);
    for (const prefix of this.definition.prefixes) {
      if (prefix.length > length) continue;
      let at = 0;
      while (at < prefix.length && prefix.charCodeAt(at) === bytes[offset + at]) at++;
      if (at === prefix.length) return true;
    }
    return false;
  }
}

function slotOfKey(key: string): number {
  return slotOf(viewOf(Buffer.from(key, "latin1")), 0, key.length);
}

function moveKeys(from: Set<string>, to: Set<string>, slots: Uint8Array): void {
  for (const key of from) {
    if (slots[slotOfKey(key)] === 0) continue;
    from.delete(key);
    to.add(key);
  }
}

function setMember(keys: Set<string>, key: string, isMember: boolean): void {
  if (isMember) keys.add(key);
  else if (keys.size > 0) keys.delete(key);
}
