// Changes the structure of the extendible hash tables: creates, grows, splits, shrinks and merges
// leaves, and resizes the directories above them. A cold leaf is a placeholder for records that are
// only in the value log, in an entry called its image.
import { ColdDue } from "../expiry/cold-due.ts";
import { invariant } from "../../base/invariant.ts";
import type { Arena } from "../records/arena.ts";
import {
  type ColdLeafInfo,
  coldPageBytes,
  countFileUsage,
  fillColdPage,
  IMAGE_PENDING,
  imageOf,
  FLAG_DIVERGED,
} from "./cold-page.ts";
import type { StoredDatabase } from "./database.ts";
import {
  OWN_BUFFER_CLASS,
  PAGE_BYTES,
  PAGE_BYTES_MAX,
  pageClassOf,
  type Pages,
} from "../records/pages.ts";
import {
  addToTotal,
  capacityFor,
  capacityOf,
  CLASS_SHIFT,
  countEntries,
  DEPTH_MASK,
  DEPTH_SHIFT,
  layOut,
  leafOf,
  loadMax,
  PAGE_DATABASE_SHIFT,
  PAGE_HEADER_WORDS,
  pageBytesFor,
  PageKind,
  WORD_CAPACITY,
  WORD_COUNT,
  WORD_IMAGE_FILE,
  WORD_PREFIX,
  WORD_SLOT,
  WORD_TOTAL,
} from "./table-page.ts";
import type { EntryLocation } from "../disk/value-log.ts";

/** The maximum number of hash bits by which a directory selects a leaf. */
const DIRECTORY_DEPTH_MAX = 22;
/** The number of words in a leaf's header that describe its image. */
const IMAGE_WORDS = 5;

/**
 * Restructures tables one page at a time, so that no change takes longer than laying out a page or
 * copying a directory. Its changes invalidate the position that `HashTable.locate` has recorded.
 */
export class TableGrowth {
  /** The number of cold and partial leaves. */
  coldLeaves = 0;
  readonly coldDue: ColdDue = new ColdDue();
  /** The hash and the reference of each entry of the page that is being laid out. */
  #scratch: Int32Array;
  readonly #words: Int32Array[];
  readonly #pages: Pages;
  readonly #arena: Arena;
  /** The maximum number of entries with which a slot's table can be created. */
  readonly initialEntriesMax: number;
  /**
   * A leaf with more entries is split even if its page has space. A leaf gets a page with spare
   * capacity each time it is loaded from the value log, so it might otherwise never become full.
   */
  readonly entriesMax: number;
  readonly #capacityMax: number;
  /** Two sibling leaves are merged if they have at most this many entries together. */
  readonly #mergedMax: number;

  /** @param leafBytesMax The size above which a leaf is split. */
  constructor(arena: Arena, pages: Pages, leafBytesMax: number = PAGE_BYTES_MAX) {
    const capacityMax = capacityOf(leafBytesMax);
    this.#arena = arena;
    this.#pages = pages;
    this.#words = arena.words;
    this.#scratch = new Int32Array(2 * (capacityMax + 1));
    this.#capacityMax = capacityMax;
    this.entriesMax = leafBytesMax < PAGE_BYTES_MAX ? loadMax(capacityMax) : Infinity;
    this.#mergedMax = capacityMax >>> 1;
    this.initialEntriesMax = this.#mergedMax;
  }

  /** Moves a leaf or a directory to another page of the same size class. */
  movePage(page: number, databases: readonly (StoredDatabase | undefined)[]): void {
    const words = this.#words[page >>> 16]!;
    const base = (page & 0xffff) << 2;
    const head = words[base]!;
    const database = databases[head >>> PAGE_DATABASE_SHIFT]!;
    const pageClass = words[base + WORD_SLOT]! >>> CLASS_SHIFT;
    const slot = words[base + WORD_SLOT]! & 0xffff;
    const made = this.#pages.allocate(pageClass);
    const from = words.subarray(base, base + PAGE_BYTES[pageClass]! / 4);
    this.#words[made >>> 16]!.set(from, (made & 0xffff) << 2);
    if ((head & 0xff) === PageKind.directory) {
      database.roots[slot] = made;
    } else {
      this.#linkLeaf(database, slot, made);
      // The copy now owns the value log references. Changing the kind keeps them from being
      // released.
      words[base] = PageKind.directory;
    }
    this.#freePage(page);
  }

  /** Ensures that the slot has a directory that is deeper than a leaf of depth `depth`. */
  #deepen(database: StoredDatabase, slot: number, leaf: number, depth: number): void {
    const root = database.roots[slot]!;
    const words = this.#words[root >>> 16]!;
    const base = (root & 0xffff) << 2;
    if (root === leaf) {
      const made = this.#newDirectory(database, slot, 1);
      database.roots[slot] = made;
      return;
    }
    const rootDepth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    if (rootDepth > depth) return;
    const made = this.#newDirectory(database, slot, rootDepth + 1);
    const target = this.#words[made >>> 16]!;
    let to = ((made & 0xffff) << 2) + PAGE_HEADER_WORDS;
    const from = base + PAGE_HEADER_WORDS;
    for (let index = 0; index < 1 << rootDepth; index++) {
      target[to++] = words[from + index]!;
      target[to++] = words[from + index]!;
    }
    database.roots[slot] = made;
    this.#freePage(root);
  }

  /** Points the slot's root, or the directory entries for the leaf's prefix, at a leaf. */
  #linkLeaf(database: StoredDatabase, slot: number, leaf: number): void {
    const root = database.roots[slot]!;
    const words = this.#words[root >>> 16]!;
    const base = (root & 0xffff) << 2;
    if ((words[base]! & 0xff) !== PageKind.directory) {
      database.roots[slot] = leaf;
      return;
    }
    const rootDepth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    const prefix = this.#words[leaf >>> 16]![((leaf & 0xffff) << 2) + WORD_PREFIX]!;
    const from = base + PAGE_HEADER_WORDS + (prefix >>> (32 - rootDepth));
    words.fill(leaf, from, from + (1 << (rootDepth - this.#depthOf(leaf))));
  }

  #depthOf(page: number): number {
    return (this.#words[page >>> 16]![(page & 0xffff) << 2]! >>> DEPTH_SHIFT) & DEPTH_MASK;
  }

  #needScratch(entries: number): void {
    if (this.#scratch.length >= entries * 2) return;
    const grown = new Int32Array(entries * 4);
    grown.set(this.#scratch);
    this.#scratch = grown;
  }

  /** Allocates an empty leaf with capacity for `count` entries. */
  #newLeaf(
    database: StoredDatabase,
    slot: number,
    count: number,
    depth: number,
    prefix: number,
  ): number {
    const leaf = this.#newPage(pageBytesFor(capacityFor(count)), slot);
    const words = this.#words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    words[base] = PageKind.leaf | (depth << DEPTH_SHIFT) | (database.id << PAGE_DATABASE_SHIFT);
    words[base + WORD_PREFIX] = prefix;
    return leaf;
  }

  /** Fills a new leaf with `count` entries of the scratch array, starting at entry `from`. */
  #fillLeaf(leaf: number, from: number, count: number): void {
    const words = this.#words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    const pageClass = words[base + WORD_SLOT]! >>> CLASS_SHIFT;
    const size =
      pageClass === OWN_BUFFER_CLASS ? this.#pages.ownBytes(leaf) : PAGE_BYTES[pageClass]!;
    layOut(words, base, capacityOf(size), this.#scratch, from * 2, count);
  }

  #newDirectory(database: StoredDatabase, slot: number, depth: number): number {
    const made = this.#newPage(PAGE_HEADER_WORDS * 4 + (4 << depth), slot);
    const [words, base] = [this.#words[made >>> 16]!, (made & 0xffff) << 2];
    words[base] =
      PageKind.directory | (depth << DEPTH_SHIFT) | (database.id << PAGE_DATABASE_SHIFT);
    words[base + WORD_TOTAL] = countEntries(this.#words, database.roots[slot]!);
    return made;
  }

  #newPage(byteCount: number, slot: number): number {
    const pageClass = pageClassOf(byteCount);
    const page =
      pageClass === OWN_BUFFER_CLASS
        ? this.#pages.allocateOwn(byteCount)
        : this.#pages.allocateZeros(pageClass);
    this.#words[page >>> 16]![((page & 0xffff) << 2) + WORD_SLOT] =
      slot | (pageClass << CLASS_SHIFT);
    return page;
  }

  /** Copies the image reference to another page that has the same entries. */
  #copyImageRef(from: number, to: number): void {
    const words = this.#words[from >>> 16]!;
    const at = ((from & 0xffff) << 2) + WORD_IMAGE_FILE;
    const target = this.#words[to >>> 16]!;
    const targetAt = ((to & 0xffff) << 2) + WORD_IMAGE_FILE;
    for (let word = 0; word < IMAGE_WORDS; word++) target[targetAt + word] = words[at + word]!;
    this.#countImage(to, 1);
  }

  /** Records that the value log has a current image of a leaf. */
  setImage(leaf: number, { file, offset, length }: EntryLocation): void {
    const at = ((leaf & 0xffff) << 2) + WORD_IMAGE_FILE;
    const words = this.#words[leaf >>> 16]!;
    words[at] = file;
    words[at + 1] = offset;
    words[at + 2] = length;
    this.#countImage(leaf, 1);
  }

  /** Points a leaf at another location for its image. */
  moveImage(leaf: number, to: EntryLocation): void {
    this.#countImage(leaf, -1);
    this.setImage(leaf, to);
  }

  /** Records that a leaf's image is not current. A partial leaf keeps it for its absent records. */
  dropImage(leaf: number): void {
    const words = this.#words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    if ((words[base]! & 0xff) === PageKind.partial) words[base]! |= FLAG_DIVERGED;
    else {
      this.#countImage(leaf, -1);
      words[base + WORD_IMAGE_FILE] = 0;
    }
  }

  #countImage(leaf: number, sign: 1 | -1): void {
    const words = this.#words[leaf >>> 16]!;
    const { file, length } = imageOf(words, (leaf & 0xffff) << 2);
    if (file !== 0 && file !== IMAGE_PENDING) this.#arena.logUsage.change(file, sign * length);
  }

  /** Frees a page, and releases a leaf's references to the value log. */
  #freePage(page: number): void {
    const words = this.#words[page >>> 16]!;
    const base = (page & 0xffff) << 2;
    const kind = words[base]! & 0xff;
    if (kind !== PageKind.directory) this.#countImage(page, -1);
    if (kind === PageKind.cold || kind === PageKind.partial) {
      countFileUsage(words, base, this.#arena.logUsage, -1);
      this.coldLeaves--;
    }
    this.#pages.free(page, words[base + WORD_SLOT]! >>> CLASS_SHIFT);
  }

  /** Frees the pages of a slot's table, but not its records. */
  free(root: number): void {
    const words = this.#words[root >>> 16]!;
    const base = (root & 0xffff) << 2;
    if ((words[base]! & 0xff) === PageKind.directory) {
      const entryCount = 1 << ((words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK);
      let previous = 0;
      for (let index = 0; index < entryCount; index++) {
        const leaf = words[base + PAGE_HEADER_WORDS + index]! >>> 0;
        if (leaf !== previous) this.#freePage(leaf);
        previous = leaf;
      }
      this.#freePage(root);
      return;
    }
    this.#freePage(root);
  }

  /** Replaces a leaf with a cold one, or with a partial one if there are `cached` entries. */
  makeCold(
    database: StoredDatabase,
    leaf: number,
    info: ColdLeafInfo,
    cached: readonly number[] = [],
  ): void {
    const words = this.#words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    const slot = words[base + WORD_SLOT]! & 0xffff;
    const added = info.count + cached.length / 2 - words[base + WORD_COUNT]!;
    addToTotal(this.#words, database.roots[slot]!, leaf, added);
    const made = this.#newPage(coldPageBytes(info, cached), slot);
    const target = this.#words[made >>> 16]!;
    const to = (made & 0xffff) << 2;
    const kind = cached.length === 0 ? PageKind.cold : PageKind.partial;
    target[to] = kind | (this.#depthOf(leaf) << DEPTH_SHIFT) | (database.id << PAGE_DATABASE_SHIFT);
    target[to + WORD_PREFIX] = words[base + WORD_PREFIX]!;
    fillColdPage(target, to, info, cached, this.#arena.logUsage);
    this.coldLeaves++;
    this.coldDue.include(info.dueSeconds);
    this.#linkLeaf(database, slot, made);
    this.#freePage(leaf);
  }

  /** Adds a cold leaf to a table that is being loaded. Returns false if its range is occupied. */
  insertCold(
    database: StoredDatabase,
    slot: number,
    depth: number,
    prefix: number,
    info: ColdLeafInfo,
  ): boolean {
    if (database.roots[slot] === 0) this.#createTable(database, slot, 0);
    for (;;) {
      const leaf = leafOf(this.#words, database.roots[slot]!, prefix);
      const found = this.#depthOf(leaf);
      const count = this.#gather(leaf, 0);
      if (found === depth) {
        if (count === 0) this.makeCold(database, leaf, info);
        return count === 0;
      }
      if (found > depth) return false;
      this.#split(database, slot, leaf, this.#splitPoint(found, count), count);
    }
  }

  /**
   * Replaces a cold or partial leaf with a whole one, and returns it. `entries` has hash and
   * reference pairs, which must include the cached records.
   */
  replaceCold(database: StoredDatabase, cold: number, entries: Int32Array, count: number): number {
    const words = this.#words[cold >>> 16]!;
    const base = (cold & 0xffff) << 2;
    const slot = words[base + WORD_SLOT]! & 0xffff;
    addToTotal(this.#words, database.roots[slot]!, cold, count - words[base + WORD_COUNT]!);
    this.#needScratch(count);
    for (let word = 0; word < count * 2; word++) this.#scratch[word] = entries[word]!;
    const leaf = this.#newLeaf(
      database,
      slot,
      count,
      this.#depthOf(cold),
      words[base + WORD_PREFIX]!,
    );
    this.#fillLeaf(leaf, 0, count);
    if ((words[base]! & FLAG_DIVERGED) === 0) this.#copyImageRef(cold, leaf);
    this.#linkLeaf(database, slot, leaf);
    this.#freePage(cold);
    return leaf;
  }

  /** Creates the table of a slot with its first entry. */
  createTable(database: StoredDatabase, slot: number, hash: number, ref: number): void {
    this.#scratch[0] = hash;
    this.#scratch[1] = ref;
    this.#createTable(database, slot, 1);
  }

  /**
   * Creates the table of a slot from at most `initialEntriesMax` hash and reference pairs in table
   * order.
   */
  createTableFrom(
    database: StoredDatabase,
    slot: number,
    entries: Int32Array,
    count: number,
  ): void {
    this.#scratch.set(entries.subarray(0, count * 2));
    this.#createTable(database, slot, count);
  }

  #createTable(database: StoredDatabase, slot: number, count: number): void {
    const leaf = this.#newLeaf(database, slot, count, 0, 0);
    this.#fillLeaf(leaf, 0, count);
    database.addRoot(slot, leaf);
  }

  /** Rebuilds a leaf with an additional entry at `position`, in a larger page or in two pages. */
  grow(
    database: StoredDatabase,
    slot: number,
    leaf: number,
    position: number,
    hash: number,
    ref: number,
  ): void {
    const words = this.#words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    const count = words[base + WORD_COUNT]!;
    this.#needScratch(count + 1);
    const scratch = this.#scratch;
    const end = base + PAGE_HEADER_WORDS + words[base + WORD_CAPACITY]! * 2;
    let to = 0;
    for (let at = base + PAGE_HEADER_WORDS; at < end; at += 2) {
      if (at === position) {
        scratch[to++] = hash;
        scratch[to++] = ref;
      }
      if (words[at + 1] === 0) continue;
      scratch[to++] = words[at]!;
      scratch[to++] = words[at + 1]!;
    }
    this.#rebuild(database, slot, leaf, count + 1);
  }

  /**
   * Replaces a leaf with the scratch entries, in one page if they fit, and otherwise by splitting.
   */
  #rebuild(database: StoredDatabase, slot: number, leaf: number, count: number): void {
    const words = this.#words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    const depth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    const first = this.#scratch[0]!;
    const sharedBits = Math.clz32(first ^ this.#scratch[count * 2 - 2]!);
    // If no directory could separate the hashes, the page just grows.
    if (capacityFor(count) > this.#capacityMax && sharedBits < DIRECTORY_DEPTH_MAX) {
      this.#split(database, slot, leaf, this.#splitPoint(depth, count), count);
      // If keys arrive in hash order, as from a snapshot or a migration, all land on one side.
      // Split again, because in one page each insertion would have to probe past all earlier
      // entries.
      if (sharedBits > depth) {
        this.#rebuild(database, slot, leafOf(this.#words, database.roots[slot]!, first), count);
      }
      return;
    }
    const prefix = words[base + WORD_PREFIX]!;
    const fresh = this.#newLeaf(database, slot, count, depth, prefix);
    this.#fillLeaf(fresh, 0, count);
    this.#linkLeaf(database, slot, fresh);
    this.#freePage(leaf);
  }

  /** Returns the index of the first scratch entry whose hash has bit `depth` (from the top) set. */
  #splitPoint(depth: number, count: number): number {
    const mask = 0x80000000 >>> depth;
    let low = 0;
    let high = count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#scratch[middle * 2]! & mask) !== 0) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** Splits a leaf in two. The scratch entries before `middle` go into the first. */
  #split(
    database: StoredDatabase,
    slot: number,
    leaf: number,
    middle: number,
    count: number,
  ): void {
    const depth = this.#depthOf(leaf);
    const prefix = this.#words[leaf >>> 16]![((leaf & 0xffff) << 2) + WORD_PREFIX]!;
    const wasRoot = database.roots[slot] === leaf;
    this.#deepen(database, slot, leaf, depth);
    const root = database.roots[slot]!;
    const rootBase = (root & 0xffff) << 2;
    const rootWords = this.#words[root >>> 16]!;
    if (wasRoot) rootWords[rootBase + WORD_TOTAL] = count;
    const rootDepth = (rootWords[rootBase]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    const low = this.#newLeaf(database, slot, middle, depth + 1, prefix);
    this.#fillLeaf(low, 0, middle);
    const highPrefix = prefix | (0x80000000 >>> depth);
    const high = this.#newLeaf(database, slot, count - middle, depth + 1, highPrefix);
    this.#fillLeaf(high, middle, count - middle);
    this.#linkLeaf(database, slot, low);
    this.#linkLeaf(database, slot, high);
    if (rootDepth === depth + 1) rootWords[rootBase + WORD_COUNT]! += 2;
    this.#freePage(leaf);
  }

  /** Merges a leaf that has lost entries with its sibling, or moves it to a smaller page. */
  shrink(database: StoredDatabase, slot: number, leaf: number, count: number): void {
    let merged = leaf;
    let merges = -1;
    for (let next = leaf; next !== 0; next = this.#maybeMerge(database, slot, next)) {
      merged = next;
      merges++;
    }
    const words = this.#words[merged >>> 16]!;
    const base = (merged & 0xffff) << 2;
    const depth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    if (words[base + WORD_COUNT] === 0 && depth === 0) {
      database.roots[slot] = 0;
      this.#freePage(merged);
      return;
    }
    const pageClass = words[base + WORD_SLOT]! >>> CLASS_SHIFT;
    const wanted = pageClassOf(pageBytesFor(capacityFor(count)));
    // Count merges instead of comparing references, because a freed page may already be reused.
    if (merges > 0 || wanted >= pageClass) return;
    const prefix = words[base + WORD_PREFIX]!;
    this.#gather(leaf, 0);
    const fresh = this.#newLeaf(database, slot, count, depth, prefix);
    this.#fillLeaf(fresh, 0, count);
    this.#linkLeaf(database, slot, fresh);
    this.#freePage(leaf);
  }

  /** Merges a leaf with its sibling if both are small. Returns the merged leaf, or 0. */
  #maybeMerge(database: StoredDatabase, slot: number, leaf: number): number {
    const words = this.#words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    const depth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    if (depth === 0) return 0;
    const prefix = words[base + WORD_PREFIX]!;
    const bit = 0x80000000 >>> (depth - 1);
    const sibling = leafOf(this.#words, database.roots[slot]!, prefix ^ bit);
    const siblingWords = this.#words[sibling >>> 16]!;
    const siblingBase = (sibling & 0xffff) << 2;
    const total = words[base + WORD_COUNT]! + siblingWords[siblingBase + WORD_COUNT]!;
    const siblingDepth = (siblingWords[siblingBase]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    if (siblingDepth !== depth || total > this.#mergedMax) return 0;
    if ((siblingWords[siblingBase]! & 0xff) !== PageKind.leaf) return 0;
    const isHigh = (prefix & bit) !== 0;
    const middle = this.#gather(isHigh ? sibling : leaf, 0);
    this.#gather(isHigh ? leaf : sibling, middle);
    const merged = this.#newLeaf(database, slot, total, depth - 1, prefix & ~bit);
    this.#fillLeaf(merged, 0, total);
    this.#linkLeaf(database, slot, merged);
    this.#freePage(leaf);
    this.#freePage(sibling);
    this.#maybeFlatten(database, slot, depth);
    return merged;
  }

  /**
   * Shrinks the directory if no leaf needs all its bits after two leaves of `depth` were merged.
   */
  #maybeFlatten(database: StoredDatabase, slot: number, depth: number): void {
    const root = database.roots[slot]!;
    const words = this.#words[root >>> 16]!;
    const base = (root & 0xffff) << 2;
    const rootDepth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    if (rootDepth !== depth) return;
    words[base + WORD_COUNT]! -= 2;
    let deepest = rootDepth;
    if (words[base + WORD_COUNT] === 0) deepest = this.#deepestLeaf(words, base, rootDepth);
    if (deepest === rootDepth) return;
    const from = base + PAGE_HEADER_WORDS;
    if (deepest === 0) {
      database.roots[slot] = words[from]! >>> 0;
      this.#freePage(root);
      return;
    }
    const made = this.#newDirectory(database, slot, deepest);
    const target = this.#words[made >>> 16]!;
    const to = ((made & 0xffff) << 2) + PAGE_HEADER_WORDS;
    let full = 0;
    for (let index = 0; index < 1 << deepest; index++) {
      const leaf = words[from + (index << (rootDepth - deepest))]!;
      target[to + index] = leaf;
      if (this.#depthOf(leaf) === deepest) full++;
    }
    target[((made & 0xffff) << 2) + WORD_COUNT] = full;
    database.roots[slot] = made;
    this.#freePage(root);
  }

  #deepestLeaf(words: Int32Array, base: number, rootDepth: number): number {
    let deepest = 0;
    for (let index = 0; index < 1 << rootDepth; index++) {
      deepest = Math.max(deepest, this.#depthOf(words[base + PAGE_HEADER_WORDS + index]!));
    }
    return deepest;
  }

  /**
   * Copies a leaf's entries into the scratch array from entry `at` on, and returns the end index.
   */
  #gather(leaf: number, at: number): number {
    const words = this.#words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    invariant((words[base]! & 0xff) === PageKind.leaf, "only leaves in memory are restructured");
    this.#needScratch(at + words[base + WORD_COUNT]!);
    const scratch = this.#scratch;
    const end = base + PAGE_HEADER_WORDS + words[base + WORD_CAPACITY]! * 2;
    let to = at * 2;
    for (let from = base + PAGE_HEADER_WORDS; from < end; from += 2) {
      if (words[from + 1] === 0) continue;
      scratch[to++] = words[from]!;
      scratch[to++] = words[from + 1]!;
    }
    return to >>> 1;
  }
}
