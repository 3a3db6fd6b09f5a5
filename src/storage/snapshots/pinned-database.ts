// A point-in-time view of one database, for reads that take several event loop iterations.
import { equalBytes } from "../../base/bytes.ts";
import { invariant, strict } from "../../base/invariant.ts";
import { slotOf } from "../../base/slot.ts";
import type { KeyVisitor, Ref } from "../keyspace.ts";
import type { StoredDatabase } from "../tables/database.ts";
import type { Pin } from "./pins.ts";
import type { KeyspaceStore } from "../store.ts";
import { TableCursor } from "../tables/table-cursor.ts";
import { KeyReadAhead } from "../disk/read-ahead.ts";
import { isEntryWith } from "../disk/value-log.ts";
import { locationOf } from "../disk/value-log-usage.ts";

const HASH_MAX = 0xffffffff;
const TWO_32 = 2 ** 32;

/**
 * One database as it was when this object was created, including which keys had expired. It is read
 * in steps while the keyspace continues to change, either by scanning or by lookups, but not both.
 * The view consists of the table's records with an old version, and the records that have since
 * left the table, which a pin (see pins.ts) retains as before-images.
 */
export class PinnedDatabase {
  readonly #store: KeyspaceStore;
  readonly #database: StoredDatabase;
  readonly #pin: Pin;
  readonly #cursor: TableCursor;
  readonly #ahead: KeyReadAhead;
  readonly #nowMs: number;
  /** The before-images that `find` has indexed, by slot and hash. */
  readonly #beforeImages = new Map<number, Ref[]>();

  constructor(store: KeyspaceStore, number: number) {
    invariant(!store.isTentative, "no state is pinned during tentative writes");
    store.freePending();
    this.#store = store;
    this.#database = store.databases[number]!;
    this.#nowMs = store.nowMs;
    this.#cursor = new TableCursor(store.arena, store.table);
    this.#pin = store.pins.add(store.writeIndex, [this.#database], [number]);
    this.#ahead = new KeyReadAhead(store, this.#pin, false);
  }

  /** Returns the record of a key, or 0. It is valid until the next change of the keyspace. */
  find(bytes: Uint8Array, view: DataView, offset: number, length: number): Ref {
    const store = this.#store;
    const slot = slotOf(view, offset, length);
    const hash = store.hashOf(view, offset, length);
    const root = this.#pin.rootOf(this.#database, slot);
    const ref = store.table.find(root, hash, view, offset, length);
    if (ref === 0 || !this.#isOld(ref)) {
      this.#indexBeforeImages();
      const images = this.#beforeImages.get(positionOf(slot, hash)) ?? [];
      const position = images.findIndex((image) => this.#hasKey(image, bytes, offset, length));
      if (position === -1 || this.#isExpired(images[position]!)) return 0;
      if (store.arena.isCold(images[position]!)) {
        images[position] = store.residency!.loadBeforeImage(this.#database, images[position]!);
      }
      return images[position]!;
    }
    if (this.#isExpired(ref)) return 0;
    [store.slot, store.keyHash] = [slot, hash];
    return store.withValue(this.#database, ref);
  }

  /**
   * Loads a key's before-image without blocking. Returns undefined if the key has none, and null if
   * it is in memory or known to be corrupt.
   */
  fetchBeforeImage(key: Buffer, view: DataView): Promise<void> | null | undefined {
    const { arena, residency } = this.#store;
    const [slot, hash] = [slotOf(view, 0, key.length), this.#store.hashOf(view, 0, key.length)];
    this.#indexBeforeImages();
    const images = this.#beforeImages.get(positionOf(slot, hash)) ?? [];
    const at = images.findIndex((image) => this.#hasKey(image, key, 0, key.length));
    if (at === -1) return undefined;
    const ref = images[at]!;
    if (!arena.isCold(ref)) return null;
    const owned = { db: this.#database, slot, hash, location: locationOf(arena, ref) };
    const onRead = (entry: Buffer): void => {
      if (this.#pin.isReleased || images[at] !== ref) return;
      images[at] = residency!.loadBeforeImage(this.#database, ref, entry);
    };
    return residency!.reader.fetch(owned, (entry) => isEntryWith(key, entry, 0), onRead);
  }

  /** Loads the keys for the next steps of the scan. Returns null if they are in memory. */
  prepare(): Promise<void> | null {
    return this.#pin.isReleased ? null : this.#ahead.read();
  }

  /**
   * Continues the scan for about `limit` records, or until the visitor stops this step, after which
   * a few more keys may follow. Each live key is visited once, in no particular order. It must not
   * run during tentative writes, and the visitor must not change the keyspace. Returns whether
   * there may be more keys.
   */
  walk(limit: number, visit: KeyVisitor): boolean {
    strict.invariant?.(!this.#store.isTentative, "no view is scanned during tentative writes");
    const pin = this.#pin;
    let steps = limit;
    this.#store.freePending();
    for (let ref = pin.beforeImages.peek(); ref !== 0; ref = pin.beforeImages.peek()) {
      if (steps-- <= 0) return true;
      const continues = this.#isExpired(ref) || visit(ref);
      pin.beforeImages.shift();
      this.#store.arena.retire(ref);
      if (!continues) return true;
    }
    while (pin.at === 0) {
      const root = pin.rootOf(this.#database, pin.slot);
      if (root !== 0 && pin.hash <= HASH_MAX) this.#cursor.seek(root, pin.hash);
      else this.#cursor.ref = 0;
      while (this.#cursor.ref !== 0) {
        if (steps <= 0) return true;
        // Finish each hash, because records before the pin's position are no longer retained for
        // it.
        const { hash } = this.#cursor;
        pin.hash = hash + 1;
        let continues = true;
        for (let ref = this.#cursor.ref; ref !== 0 && this.#cursor.hash === hash; steps--) {
          if (this.#isOld(ref) && !this.#isExpired(ref) && !visit(ref)) continues = false;
          ref = this.#cursor.next();
        }
        if (!continues) return true;
      }
      pin.nextSlot();
    }
    return false;
  }

  /** Releases the pinned state. This must be the last call. */
  release(): void {
    if (this.#pin.isReleased) return;
    for (const refs of this.#beforeImages.values()) {
      for (const ref of refs) this.#store.arena.retire(ref);
    }
    this.#beforeImages.clear();
    this.#store.pins.remove(this.#pin);
  }

  #isOld(ref: Ref): boolean {
    return this.#store.arena.versionIndex(ref) <= this.#pin.index;
  }

  #isExpired(ref: Ref): boolean {
    return this.#store.isExpired(ref, this.#nowMs);
  }

  #hasKey(ref: Ref, bytes: Uint8Array, offset: number, length: number): boolean {
    const { arena } = this.#store;
    if (arena.keyLength(ref) !== length) return false;
    return equalBytes(arena.bytes[ref >>> 16]!, arena.keyOffset(ref), bytes, offset, length);
  }

  /** Indexes the pin's new before-images by key. Their references are stable. */
  #indexBeforeImages(): void {
    const { arena } = this.#store;
    const { beforeImages } = this.#pin;
    for (let ref = beforeImages.shift(); ref !== 0; ref = beforeImages.shift()) {
      const number = ref >>> 16;
      const keyAt = arena.keyOffset(ref);
      const length = arena.keyLength(ref);
      const hash = this.#store.hashOf(arena.views[number]!, keyAt, length);
      const position = positionOf(slotOf(arena.views[number]!, keyAt, length), hash);
      const others = this.#beforeImages.get(position);
      if (others === undefined) this.#beforeImages.set(position, [ref]);
      else others.push(ref);
    }
  }
}

/** Combines a slot and a hash into one number. */
function positionOf(slot: number, hash: number): number {
  return slot * TWO_32 + (hash >>> 0);
}
