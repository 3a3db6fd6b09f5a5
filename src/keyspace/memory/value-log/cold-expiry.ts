// Finds keys whose time has come while their records are not in memory, where the expiry index does
// not know them: they come back, and are found there.
import { dueSecondsOf } from "../tables/cold-page.ts";
import type { Store } from "../store.ts";
import { PageKind } from "../tables/table-page.ts";
import { LeafWalk } from "./leaf-walk.ts";
import type { Leaves } from "./leaves.ts";

/** Each look goes over this part of all leaves: a key is found some seconds late at most. */
const LOOKS = 64;
const LEAVES_MIN = 1024;
/** Leaves that come back at once. */
const FETCHED_MAX = 64;

export class ColdExpiry {
  readonly #store: Store;
  readonly #leaves: Leaves;
  readonly #walk: LeafWalk;

  constructor(store: Store, leaves: Leaves) {
    this.#store = store;
    this.#leaves = leaves;
    this.#walk = new LeafWalk(store);
  }

  /** Goes on. */
  look(nowMs: number): void {
    const { arena, tableGrowth } = this.#store;
    const { coldLeaves } = tableGrowth;
    if (coldLeaves === 0) return;
    let fetched = 0;
    this.#walk.run(Math.max(LEAVES_MIN, coldLeaves / LOOKS), (db, leaf, slot, hash) => {
      const words = arena.words[leaf >>> 16]!;
      const base = (leaf & 0xffff) << 2;
      if ((words[base]! & 0xff) !== PageKind.cold) return 1;
      const dueSeconds = dueSecondsOf(words, base);
      if (dueSeconds === 0 || dueSeconds * 1000 > nowMs) return 1;
      void this.#leaves.fetch(db, slot, hash | 0);
      return ++fetched < FETCHED_MAX ? 1 : Infinity;
    });
  }
}
