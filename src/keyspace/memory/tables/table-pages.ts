// Pages of tables: makes leaves and directories, puts them in their places, and frees them. When a
// table changes its shape is for others.
import type { Arena } from "../records/arena.ts";
import {
  type ColdFacts,
  coldPageBytes,
  countUses,
  fillColdPage,
  IMAGE_COMING,
  imageOf,
} from "./cold-page.ts";
import type { Database } from "./database.ts";
import { OWN_BUFFER_CLASS, PAGE_BYTES, pageClassOf } from "../records/pages.ts";
import type { Pages } from "../records/pages.ts";
import {
  capacityFor,
  capacityOf,
  CLASS_SHIFT,
  DEPTH_MASK,
  DEPTH_SHIFT,
  layOut,
  PAGE_DATABASE_SHIFT,
  PAGE_HEADER_WORDS,
  pageBytesFor,
  PageKind,
  WORD_IMAGE_FILE,
  WORD_PREFIX,
  WORD_SLOT,
} from "./table-page.ts";
import type { EntryPlace } from "../value-log/value-log.ts";

/** Words of a leaf that tell of its image. */
const IMAGE_WORDS = 5;

export class TablePages {
  /** Leaves that stand for records in the value log. */
  coldLeaves = 0;
  /** Entries of the page that is being laid out: hash and reference of each. */
  protected scratch: Int32Array;
  protected readonly words: Int32Array[];
  readonly #pages: Pages;
  readonly #arena: Arena;

  /** @param entries Most entries of a leaf inside a chunk. */
  constructor(arena: Arena, pages: Pages, entries: number) {
    this.#arena = arena;
    this.#pages = pages;
    this.words = arena.words;
    this.scratch = new Int32Array(2 * (entries + 1));
  }

  /** Moves a page, leaf or directory, into another of the same class. */
  movePage(page: number, databases: readonly (Database | undefined)[]): void {
    const words = this.words[page >>> 16]!;
    const base = (page & 0xffff) << 2;
    const head = words[base]!;
    const database = databases[head >>> PAGE_DATABASE_SHIFT]!;
    const pageClass = words[base + WORD_SLOT]! >>> CLASS_SHIFT;
    const slot = words[base + WORD_SLOT]! & 0xffff;
    const made = this.#pages.allocate(pageClass);
    const from = words.subarray(base, base + PAGE_BYTES[pageClass]! / 4);
    this.words[made >>> 16]!.set(from, (made & 0xffff) << 2);
    if ((head & 0xff) === PageKind.directory) {
      database.roots[slot] = made;
    } else {
      this.point(database, slot, made);
      // What it refers to is the other one's now.
      words[base] = PageKind.directory;
    }
    this.freePage(page);
  }

  /**
   * Makes sure that the slot's directory tells one bit more apart than a leaf of this depth shares.
   */
  protected deepen(database: Database, slot: number, leaf: number, depth: number): void {
    const root = database.roots[slot]!;
    const words = this.words[root >>> 16]!;
    const base = (root & 0xffff) << 2;
    if (root === leaf) {
      const made = this.newDirectory(database, slot, 1);
      database.roots[slot] = made;
      return;
    }
    const rootDepth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    if (rootDepth > depth) return;
    const made = this.newDirectory(database, slot, rootDepth + 1);
    const target = this.words[made >>> 16]!;
    let to = ((made & 0xffff) << 2) + PAGE_HEADER_WORDS;
    const from = base + PAGE_HEADER_WORDS;
    for (let index = 0; index < 1 << rootDepth; index++) {
      target[to++] = words[from + index]!;
      target[to++] = words[from + index]!;
    }
    database.roots[slot] = made;
    this.freePage(root);
  }

  /** Lets the slot's root point to a leaf, wherever its prefix says. */
  protected point(database: Database, slot: number, leaf: number): void {
    const root = database.roots[slot]!;
    const words = this.words[root >>> 16]!;
    const base = (root & 0xffff) << 2;
    if ((words[base]! & 0xff) !== PageKind.directory) {
      database.roots[slot] = leaf;
      return;
    }
    const rootDepth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    const prefix = this.words[leaf >>> 16]![((leaf & 0xffff) << 2) + WORD_PREFIX]!;
    const from = base + PAGE_HEADER_WORDS + (prefix >>> (32 - rootDepth));
    words.fill(leaf, from, from + (1 << (rootDepth - this.depthOf(leaf))));
  }

  protected depthOf(page: number): number {
    return (this.words[page >>> 16]![(page & 0xffff) << 2]! >>> DEPTH_SHIFT) & DEPTH_MASK;
  }

  protected needScratch(entries: number): void {
    if (this.scratch.length >= entries * 2) return;
    const grown = new Int32Array(entries * 4);
    grown.set(this.scratch);
    this.scratch = grown;
  }

  /** A leaf for so many entries, with none so far. */
  protected newLeaf(
    database: Database,
    slot: number,
    count: number,
    depth: number,
    prefix: number,
  ): number {
    const leaf = this.newPage(pageBytesFor(capacityFor(count)), slot);
    const words = this.words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    words[base] = PageKind.leaf | (depth << DEPTH_SHIFT) | (database.id << PAGE_DATABASE_SHIFT);
    words[base + WORD_PREFIX] = prefix;
    return leaf;
  }

  /** Gives a new leaf its entries, from one of the scratch on. */
  protected fillLeaf(leaf: number, from: number, count: number): void {
    const words = this.words[leaf >>> 16]!;
    const base = (leaf & 0xffff) << 2;
    const pageClass = words[base + WORD_SLOT]! >>> CLASS_SHIFT;
    const size =
      pageClass === OWN_BUFFER_CLASS ? this.#pages.ownBytes(leaf) : PAGE_BYTES[pageClass]!;
    layOut(words, base, capacityOf(size), this.scratch, from * 2, count);
  }

  protected newDirectory(database: Database, slot: number, depth: number): number {
    const made = this.newPage(PAGE_HEADER_WORDS * 4 + (4 << depth), slot);
    this.words[made >>> 16]![(made & 0xffff) << 2] =
      PageKind.directory | (depth << DEPTH_SHIFT) | (database.id << PAGE_DATABASE_SHIFT);
    return made;
  }

  protected newPage(byteCount: number, slot: number): number {
    const pageClass = pageClassOf(byteCount);
    const page =
      pageClass === OWN_BUFFER_CLASS
        ? this.#pages.allocateOwn(byteCount)
        : this.#pages.allocateZeros(pageClass);
    this.words[page >>> 16]![((page & 0xffff) << 2) + WORD_SLOT] =
      slot | (pageClass << CLASS_SHIFT);
    return page;
  }

  /** A leaf that stands for records in the value log. */
  protected newCold(
    database: Database,
    slot: number,
    depth: number,
    prefix: number,
    facts: ColdFacts,
  ): number {
    const page = this.newPage(coldPageBytes(facts), slot);
    const words = this.words[page >>> 16]!;
    const base = (page & 0xffff) << 2;
    words[base] = PageKind.cold | (depth << DEPTH_SHIFT) | (database.id << PAGE_DATABASE_SHIFT);
    words[base + WORD_PREFIX] = prefix;
    fillColdPage(words, base, facts, this.#arena.logged);
    this.coldLeaves++;
    return page;
  }

  /** Another page for the same entries has the image, too. */
  protected passImage(from: number, to: number): void {
    const words = this.words[from >>> 16]!;
    const at = ((from & 0xffff) << 2) + WORD_IMAGE_FILE;
    const image = words.subarray(at, at + IMAGE_WORDS);
    this.words[to >>> 16]!.set(image, ((to & 0xffff) << 2) + WORD_IMAGE_FILE);
    this.#countImage(to, 1);
  }

  /** The value log has an image of a leaf that is as the leaf is. */
  setImage(leaf: number, { file, offset, length }: EntryPlace): void {
    const at = ((leaf & 0xffff) << 2) + WORD_IMAGE_FILE;
    this.words[leaf >>> 16]!.set([file, offset, length], at);
    this.#countImage(leaf, 1);
  }

  /** It has none any more that is as the leaf is. */
  dropImage(leaf: number): void {
    this.#countImage(leaf, -1);
    this.words[leaf >>> 16]![((leaf & 0xffff) << 2) + WORD_IMAGE_FILE] = 0;
  }

  #countImage(leaf: number, sign: 1 | -1): void {
    const words = this.words[leaf >>> 16]!;
    const { file, length } = imageOf(words, (leaf & 0xffff) << 2);
    if (file !== 0 && file !== IMAGE_COMING) this.#arena.logged.change(file, sign * length);
  }

  /** Frees a page, and what a leaf refers to in the value log is counted no more. */
  protected freePage(page: number): void {
    const words = this.words[page >>> 16]!;
    const base = (page & 0xffff) << 2;
    const kind = words[base]! & 0xff;
    if (kind !== PageKind.directory) this.#countImage(page, -1);
    if (kind === PageKind.cold) {
      countUses(words, base, this.#arena.logged, -1);
      this.coldLeaves--;
    }
    this.#pages.free(page, words[base + WORD_SLOT]! >>> CLASS_SHIFT);
  }
}
