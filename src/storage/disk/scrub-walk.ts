// Scrubs one hash slot: reads every value log entry that its tables refer to, to verify the
// checksums. Nothing is loaded into the keyspace. The `EntryReader` reports any corruption.
import { isPaged } from "../collections/tree-roots.ts";
import { DATABASE_COUNT } from "../keyspace.ts";
import type { KeyspaceStore } from "../store.ts";
import { IMAGE_PENDING, imageOf } from "../tables/cold-page.ts";
import { hashEndOf, isWholeLeaf, leafOf } from "../tables/table-page.ts";
import type { OwnedEntry } from "./entry-reader.ts";
import { eachEntry, eachLocationInImage, hasLocation, recordsOf } from "./leaf-image.ts";
import { PageWalk } from "./page-walk.ts";
import { locationOf } from "./value-log-usage.ts";
import { byLocation } from "./value-log.ts";

/** The maximum number of leaves per step, and the maximum bytes per batch of reads. */
const LEAVES_MAX = 128;
const BYTES_MAX = 1024 * 1024;

/** The image of a cold or partial leaf. Its rows for the `cached` hashes may be obsolete. */
interface ColdImage extends OwnedEntry {
  readonly cached: readonly number[];
}

export class ScrubWalk {
  readonly #store: KeyspaceStore;
  readonly #slot: number;
  readonly #pageWalk: PageWalk;
  /** The position at which the scan continues. */
  #database = 0;
  #hash = 0;

  constructor(store: KeyspaceStore, slot: number) {
    this.#store = store;
    this.#slot = slot;
    this.#pageWalk = new PageWalk(store, (ref) => isPaged(store.arena, ref));
  }

  /** Reads the entries of the next leaves, and resolves to their size. Returns null at the end. */
  step(): Promise<number> | null {
    if (this.#pageWalk.isActive) return this.#readPages();
    const cold: ColdImage[] = [];
    const others: OwnedEntry[] = [];
    let left = LEAVES_MAX;
    while (left > 0 && this.#database < DATABASE_COUNT) if (this.#collectLeaf(cold, others)) left--;
    return left === LEAVES_MAX ? null : this.#read(cold, others);
  }

  async #readPages(): Promise<number> {
    const { nodes } = this.#store;
    const pages: (OwnedEntry & { readonly page: number })[] = [];
    this.#pageWalk.run(LEAVES_MAX, (page, position) => {
      if (!nodes.isHandle(page) || nodes.handles.fileOf(page) === 0) return true;
      nodes.beginIo(page);
      pages.push({ ...position, location: nodes.handles.storedOf(page), page });
      return true;
    });
    try {
      return await this.#readEach(pages, () => {});
    } finally {
      for (const { page } of pages) nodes.endIo(page);
    }
  }

  /** Collects the entries of the next leaf. Returns false if it reached the end of a database. */
  #collectLeaf(cold: ColdImage[], others: OwnedEntry[]): boolean {
    const { arena, databases } = this.#store;
    const [db, slot, hash] = [databases[this.#database]!, this.#slot, this.#hash];
    const root = this.#store.rootOf(db, slot);
    if (root === 0 || hash >= 2 ** 32) {
      this.#database++;
      this.#hash = 0;
      return false;
    }
    const leaf = leafOf(arena.words, root, hash | 0);
    const [words, base] = [arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2];
    this.#hash = hashEndOf(words, base);
    const image = imageOf(words, base);
    if (image.file !== 0 && image.file !== IMAGE_PENDING) {
      const owned = { db, slot, hash, location: image };
      if (isWholeLeaf(arena.words, leaf)) others.push(owned);
      else cold.push({ ...owned, cached: recordsOf(arena, leaf).hashes });
    }
    eachEntry(arena, leaf, (ref, own) => {
      this.#pageWalk.add(ref);
      if (hasLocation(arena, ref))
        others.push({ db, slot, hash: own, location: locationOf(arena, ref) });
    });
    return true;
  }

  async #read(cold: ColdImage[], others: OwnedEntry[]): Promise<number> {
    const imageBytes = await this.#readEach(cold, ({ db, slot, cached }, image) => {
      eachLocationInImage(image, (location, hash) => {
        if (!cached.includes(hash)) others.push({ db, slot, hash, location });
      });
    });
    return imageBytes + (await this.#readEach(others, () => {}));
  }

  async #readEach<T extends OwnedEntry>(
    owned: T[],
    visit: (each: T, entry: Uint8Array) => void,
  ): Promise<number> {
    const { reader } = this.#store.residency!;
    owned.sort((left, right) => byLocation(left.location, right.location));
    let allBytes = 0;
    for (let from = 0, to = 0; from < owned.length; from = to) {
      let bytes = 0;
      while (to < owned.length && bytes < BYTES_MAX) bytes += owned[to++]!.location.length;
      const entries = await reader.readAll(owned.slice(from, to));
      for (const [number, entry] of entries.entries()) {
        if (entry !== null) visit(owned[from + number]!, entry);
      }
      allBytes += bytes;
    }
    return allBytes;
  }
}
