// The target's side of a shard split. The target owns its slots at once, and adopts each of them,
// which means that it copies the slot's tables from the source's memory, when the slot is first
// used or in a background step. See docs/internals/shard-splits.md.
import { strict } from "../../base/invariant.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { DATABASE_COUNT } from "../keyspace.ts";
import type { KeyspaceStore } from "../store.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { countEntries } from "../tables/table-page.ts";
import type { DetachedSlots } from "./detached-slots.ts";
import { TableCopier } from "./table-copier.ts";

/** The slots that a keyspace has yet to adopt. It is `store.adoption` until none is left. */
export class SlotAdoption {
  /** Whether any key or element of the source had an expiration time. */
  readonly mayHaveExpiries: boolean;
  /** Called before a slot is copied. It must make the source's value log files readable. */
  beforeCopy: () => void = () => {};
  readonly #target: KeyspaceStore;
  readonly #detached: DetachedSlots;
  readonly #copier: TableCopier;
  /** The databases are paired as objects, because a later flush or swap changes their numbers. */
  readonly #pairs: (readonly [from: StoredDatabase, to: StoredDatabase])[] = [];
  readonly #slots: readonly number[];
  readonly #isPending = new Uint8Array(SLOT_COUNT);
  #pendingCount: number;
  /** The index in `#slots` at which the background steps continue. */
  #next = 0;

  /** @param slots At least one slot, which the source has just detached. */
  constructor(source: KeyspaceStore, target: KeyspaceStore, slots: readonly number[]) {
    this.#target = target;
    this.#detached = source.detached!;
    this.#copier = new TableCopier(source, target);
    this.#slots = slots;
    this.#pendingCount = slots.length;
    for (const slot of slots) this.#isPending[slot] = 1;
    for (let number = 0; number < DATABASE_COUNT; number++) {
      const [from, to] = [source.databases[number]!, target.databases[number]!];
      if (from.rootBytes === 0) continue;
      for (const slot of slots) to.keys += countEntries(source.arena.words, from.roots[slot]!);
      if (to.keys === 0) continue;
      to.openRoots();
      // A flushed database must not be freed before it is complete.
      to.holders++;
      this.#pairs.push([from, to]);
    }
    this.mayHaveExpiries = this.#pairs.some(([from]) => from.hasExpiries);
  }

  /** The slots that have yet to be adopted, as a fraction of those in the source's memory. */
  get pendingFractionOfSource(): number {
    return this.#pendingCount / this.#detached.storedSlotCount;
  }

  /** Sets the function that is called when a single slot takes long to copy. */
  set onLongWork(onLongWork: (() => void) | null) {
    this.#copier.onLongWork = onLongWork;
  }

  /** Adopts a slot, unless that has been done. This is allowed in the middle of a command. */
  adopt(slot: number): void {
    if (this.#isPending[slot] === 0) return;
    const copier = this.#copier;
    this.#isPending[slot] = 0;
    this.beforeCopy();
    copier.longBytes = copier.copiedBytes + limits.longWorkBytes;
    for (const [from, to] of this.#pairs) {
      const root = from.roots[slot]!;
      strict.invariant?.(root === 0 || to.roots[slot] === 0, "a slot is adopted before any write");
      if (root !== 0) to.addRoot(slot, copier.copy(root, to));
    }
    this.#detached.release(slot);
    if (--this.#pendingCount > 0) return;
    for (const [, to] of this.#pairs) to.holders--;
    this.#target.adoption = null;
  }

  /** Like {@link adopt}, for a command or a pin that is about to read the slot. */
  adoptForUse(slot: number): void {
    if (!injectedBugs.splitSlotUsedBeforeAdoption) this.adopt(slot);
  }

  /** Adopts slots until about `bytes` bytes have been copied or no slot is left. */
  step(bytes: number): void {
    const end = this.#copier.copiedBytes + bytes;
    while (this.#pendingCount > 0 && this.#copier.copiedBytes < end) {
      this.adopt(this.#slots[this.#next++]!);
    }
  }
}
