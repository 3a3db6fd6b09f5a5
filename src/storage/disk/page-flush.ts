// Writes the changed leaves of large collections as pages before a snapshot starts, so that the
// snapshot only has to refer to them. The pages stay in memory.
import { entriesBytes, isPaged } from "../collections/tree-roots.ts";
import type { KeyspaceStore } from "../store.ts";
import { eachEntry } from "./leaf-image.ts";
import { LeafWalk } from "./leaf-walk.ts";
import { PageWalk } from "./page-walk.ts";
import { PageWrites } from "./page-writes.ts";
import { EXAMINED_RECORDS_MAX } from "./value-batch.ts";

export class PageFlush {
  readonly #store: KeyspaceStore;
  readonly #leaves: LeafWalk;
  readonly #pages: PageWalk;

  constructor(store: KeyspaceStore) {
    const { arena, nodes, residency } = store;
    this.#store = store;
    this.#leaves = new LeafWalk(store);
    // A small collection with expiring elements gets pages only when the cache needs its memory.
    this.#pages = new PageWalk(
      store,
      (ref) =>
        residency!.pager.usesPages(ref) &&
        (isPaged(arena, ref) || entriesBytes(arena, ref) >= nodes.largeTreeBytes),
    );
  }

  /** Whether all collections have been visited, or none can have leaves to write. */
  get isDone(): boolean {
    const { handles, hasLargeTree, pages } = this.#store.nodes;
    if (handles.count === 0 && (!hasLargeTree || pages.liveBytes === 0)) return true;
    return this.#leaves.scanCount > 0 && !this.#pages.isActive;
  }

  /** Writes the next pages, between commands. Rejects with the disk's error. */
  step(): Promise<void> {
    const store = this.#store;
    const pages = this.#pages;
    store.freePending();
    if (!pages.isActive) {
      this.#leaves.runInMemory(EXAMINED_RECORDS_MAX, (_db, leaf) => {
        eachEntry(store.arena, leaf, (ref) => void pages.add(ref));
        return 1 + store.residency!.leaves.keyCountOf(leaf);
      });
    }
    const writes = new PageWrites(store, false);
    pages.run(EXAMINED_RECORDS_MAX, (leaf) => {
      if (writes.isUnwritten(leaf))
        writes.add(store.nodes.isHandle(leaf) ? leaf : pages.makePage());
      return !writes.isFull;
    });
    return writes.write();
  }
}
