// Brings keys into memory before a long log is replayed: in the order in which they stand on disk,
// which takes a fraction of the time that one read for each takes when its turn comes.
import type { Store } from "../store.ts";
import { isColdLeaf } from "../tables/table-page.ts";
import { type LeafPlace, LeafWalk } from "./leaf-walk.ts";

/** Leaves that are read together. */
const LEAVES_AT_ONCE = 4096;
/** Of a log, at least, that works with one leaf. */
const BYTES_PER_LEAF = 512;

/**
 * Brings in all leaves, if the log works with most of them.
 *
 * @param limitBytes There is so much room for them.
 */
export async function loadAhead(store: Store, logBytes: number, limitBytes: number): Promise<void> {
  const { residency, tableGrowth } = store;
  if (residency === null || logBytes < tableGrowth.coldLeaves * BYTES_PER_LEAF) return;
  const { leaves } = residency;
  const walk = new LeafWalk(store);
  let roomBytes = limitBytes;
  while (walk.turns === 0 && roomBytes > 0) {
    const places: LeafPlace[] = [];
    walk.run(LEAVES_AT_ONCE, (db, leaf, slot, hash) => {
      if (!isColdLeaf(store.arena.words, leaf)) return 0;
      places.push({ db, slot, hash });
      return 1;
    });
    roomBytes -= await leaves.enterAll(places);
  }
}
