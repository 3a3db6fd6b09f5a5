// A slab allocator for the pages of hash tables and trees. Segments are divided into chunks of 64
// KiB, and each chunk into pages of one size.
import { Wakeup } from "../../base/wakeups.ts";
import type { Arena } from "./arena.ts";
import { SegmentKind, STRIPE_UNITS, UNIT_BYTES } from "./segments.ts";

const CHUNK_UNITS = 4096;
const CHUNK_HEADER_BYTES = 64;
const CHUNK_BODY_BYTES = CHUNK_UNITS * UNIT_BYTES - CHUNK_HEADER_BYTES;
const PAGE_BYTES_MIN = 64;
/** The size class of a page that is too large for a chunk, and has a dedicated buffer. */
export const OWN_BUFFER_CLASS = 255;

/** The word offsets in a chunk's header. */
const CHUNK_CLASS = 0;
const CHUNK_USED = 1;
const CHUNK_FREE = 2;
const CHUNK_NEXT = 3;
const CHUNK_PREVIOUS = 4;
/** The index of the first page that has never been used. */
const CHUNK_FRESH = 5;

/** Chunks are compacted when their free pages exceed both this fraction and this size. */
const FRAGMENTED_FRACTION = 0.15;
const FRAGMENTED_BYTES_MIN = 2 * 1024 * 1024;

/**
 * The page sizes in bytes, in ascending order. There are about five per doubling, and each fills a
 * chunk with little waste.
 */
export const PAGE_BYTES: readonly number[] = makeClasses();
const PAGES_PER_CHUNK: readonly number[] = PAGE_BYTES.map((size) =>
  Math.floor(CHUNK_BODY_BYTES / size),
);
/** The size class for each size in units of 16 bytes, rounded up. */
const CLASS_BY_UNITS: Uint8Array = makeClassIndex();

/** The size of the largest page that fits into a chunk. */
export const PAGE_BYTES_MAX: number = PAGE_BYTES[PAGE_BYTES.length - 1]!;

/** Returns the smallest class with pages of at least `byteCount` bytes, or `OWN_BUFFER_CLASS`. */
export function pageClassOf(byteCount: number): number {
  if (byteCount > PAGE_BYTES_MAX) return OWN_BUFFER_CLASS;
  return CLASS_BY_UNITS[Math.ceil(byteCount / UNIT_BYTES)]!;
}

/** Allocates pages by size class. The reference of a page is that of its first unit. */
export class Pages {
  /** The size of the pages in use, and of the chunks taken from segments. */
  liveBytes = 0;
  chunkBytes = 0;
  /** The size of the pages in use that are inside chunks. */
  #chunkedBytes = 0;
  /** False if the last search found no chunk to evacuate, and no page has been freed since. */
  #canCompact = false;
  #nextClass = 0;
  readonly #arena: Arena;
  /** For each class, the first chunk that has a free page. */
  readonly #partial = new Uint32Array(PAGE_BYTES.length);
  /** For each segment, the number of chunks in use and the first free chunk. */
  readonly #usedChunks: number[] = [];
  readonly #freeChunks: number[] = [];
  /** The segments that have free chunks. */
  readonly #open: number[] = [];

  constructor(arena: Arena) {
    this.#arena = arena;
  }

  /** Allocates an uninitialized page of a class. */
  allocate(pageClass: number): number {
    const size = PAGE_BYTES[pageClass]!;
    let chunk = this.#partial[pageClass]!;
    if (chunk === 0) chunk = this.#allocateChunk(pageClass);
    const words = this.#arena.words[chunk >>> 16]!;
    const base = (chunk & 0xffff) << 2;
    let page = words[base + CHUNK_FREE]! >>> 0;
    if (page !== 0) {
      words[base + CHUNK_FREE] = this.#arena.words[page >>> 16]![((page & 0xffff) << 2) + 1]!;
    } else {
      const fresh = words[base + CHUNK_FRESH]!++;
      page = chunk + (CHUNK_HEADER_BYTES + fresh * size) / UNIT_BYTES;
    }
    if (++words[base + CHUNK_USED]! === PAGES_PER_CHUNK[pageClass]) this.#unlink(chunk, pageClass);
    this.liveBytes += size;
    this.#chunkedBytes += size;
    return page;
  }

  /** Allocates a page that is filled with zeros. */
  allocateZeros(pageClass: number): number {
    const page = this.allocate(pageClass);
    const at = (page & 0xffff) << 2;
    this.#arena.words[page >>> 16]!.fill(0, at, at + (PAGE_BYTES[pageClass]! >>> 2));
    return page;
  }

  /**
   * Allocates a zeroed page of any size in a dedicated buffer. `ownBytes` returns its actual size.
   */
  allocateOwn(byteCount: number): number {
    const number = this.#arena.segments.allocateLarge(byteCount, SegmentKind.ownPage);
    this.liveBytes += this.ownBytes(number * STRIPE_UNITS);
    this.#arena.words[number]!.fill(0);
    return number * STRIPE_UNITS;
  }

  ownBytes(page: number): number {
    return this.#arena.segments.largeBytes(page >>> 16);
  }

  free(page: number, pageClass: number): void {
    if (pageClass === OWN_BUFFER_CLASS) {
      this.liveBytes -= this.ownBytes(page);
      this.#arena.segments.freeLarge(page >>> 16);
      return;
    }
    const chunk = page - (page % CHUNK_UNITS);
    const words = this.#arena.words[chunk >>> 16]!;
    const base = (chunk & 0xffff) << 2;
    this.liveBytes -= PAGE_BYTES[pageClass]!;
    this.#chunkedBytes -= PAGE_BYTES[pageClass]!;
    this.#canCompact = true;
    this.#arena.segments.wakeups.raise(Wakeup.garbage);
    const pageWords = this.#arena.words[page >>> 16]!;
    const at = (page & 0xffff) << 2;
    pageWords[at] = 0;
    pageWords[at + 1] = words[base + CHUNK_FREE]!;
    words[base + CHUNK_FREE] = page;
    const used = words[base + CHUNK_USED]!--;
    if (used === PAGES_PER_CHUNK[pageClass]) this.#link(chunk, pageClass);
    if (used === 1) {
      this.#unlink(chunk, pageClass);
      this.#freeChunk(chunk);
    }
  }

  /** Whether free pages take enough space to make evacuating chunks worthwhile. */
  get isFragmented(): boolean {
    const free = this.chunkBytes - this.#chunkedBytes;
    return (
      this.#canCompact &&
      free > this.chunkBytes * FRAGMENTED_FRACTION &&
      free > FRAGMENTED_BYTES_MIN
    );
  }

  /**
   * Evacuates one chunk, if its pages fit into the other chunks of their class.
   *
   * @param move Moves a page to one obtained from `allocate`, and frees the original.
   * @returns False if no class can spare a chunk.
   */
  evacuateOne(move: (page: number) => void): boolean {
    for (let tries = 0; tries < PAGE_BYTES.length; tries++) {
      const pageClass = this.#nextClass;
      const chunk = this.#emptiest(pageClass);
      if (chunk !== 0) {
        this.#evacuate(chunk, pageClass, move);
        return true;
      }
      this.#nextClass = (pageClass + 1) % PAGE_BYTES.length;
    }
    this.#canCompact = false;
    return false;
  }

  /** Returns a class's chunk with the fewest pages if they fit into the other chunks, or else 0. */
  #emptiest(pageClass: number): number {
    const most = PAGES_PER_CHUNK[pageClass]!;
    let free = 0;
    let least = most;
    let emptiest = 0;
    for (let chunk = this.#partial[pageClass]!; chunk !== 0;) {
      const words = this.#arena.words[chunk >>> 16]!;
      const base = (chunk & 0xffff) << 2;
      const used = words[base + CHUNK_USED]!;
      free += most - used;
      if (used < least) {
        least = used;
        emptiest = chunk;
      }
      chunk = words[base + CHUNK_NEXT]! >>> 0;
    }
    return free - (most - least) >= least ? emptiest : 0;
  }

  #evacuate(chunk: number, pageClass: number, move: (page: number) => void): void {
    // Move the chunk to the end of its list, so that it gets no pages while another chunk has
    // space.
    this.#unlink(chunk, pageClass);
    this.#append(chunk, pageClass);
    const words = this.#arena.words[chunk >>> 16]!;
    const base = (chunk & 0xffff) << 2;
    const fresh = words[base + CHUNK_FRESH]!;
    for (let index = 0; index < fresh; index++) {
      const page = chunk + (CHUNK_HEADER_BYTES + index * PAGE_BYTES[pageClass]!) / UNIT_BYTES;
      if (words[(page & 0xffff) << 2] !== 0) move(page);
    }
  }

  #append(chunk: number, pageClass: number): void {
    let last = 0;
    for (let at = this.#partial[pageClass]!; at !== 0;) {
      last = at;
      at = this.#arena.words[at >>> 16]![((at & 0xffff) << 2) + CHUNK_NEXT]! >>> 0;
    }
    if (last === 0) {
      this.#link(chunk, pageClass);
      return;
    }
    const words = this.#arena.words[chunk >>> 16]!;
    const base = (chunk & 0xffff) << 2;
    words[base + CHUNK_NEXT] = 0;
    words[base + CHUNK_PREVIOUS] = last;
    this.#arena.words[last >>> 16]![((last & 0xffff) << 2) + CHUNK_NEXT] = chunk;
  }

  #allocateChunk(pageClass: number): number {
    let segment = this.#open[this.#open.length - 1];
    if (segment === undefined) {
      segment = this.#newSegment();
      this.#open.push(segment);
    }
    const chunk = this.#freeChunks[segment]!;
    const words = this.#arena.words[chunk >>> 16]!;
    const base = (chunk & 0xffff) << 2;
    const next = words[base + CHUNK_NEXT]! >>> 0;
    this.#freeChunks[segment] = next;
    this.#usedChunks[segment]!++;
    this.#arena.segments.touch(segment, chunk + CHUNK_UNITS - segment * STRIPE_UNITS);
    if (next === 0) this.#open.pop();
    words[base + CHUNK_CLASS] = pageClass;
    words[base + CHUNK_USED] = 0;
    words[base + CHUNK_FREE] = 0;
    words[base + CHUNK_FRESH] = 0;
    this.chunkBytes += CHUNK_UNITS * UNIT_BYTES;
    this.#arena.segments.wakeups.raise(Wakeup.garbage);
    this.#link(chunk, pageClass);
    return chunk;
  }

  #freeChunk(chunk: number): void {
    const segment = this.#arena.segments.firsts[chunk >>> 16]!;
    const next = this.#freeChunks[segment]!;
    this.#arena.words[chunk >>> 16]![((chunk & 0xffff) << 2) + CHUNK_NEXT] = next;
    this.#freeChunks[segment] = chunk;
    this.chunkBytes -= CHUNK_UNITS * UNIT_BYTES;
    if (next === 0) this.#open.push(segment);
    if (--this.#usedChunks[segment]! > 0) return;
    this.#open.splice(this.#open.indexOf(segment), 1);
    this.#freeChunks[segment] = 0;
    this.#arena.segments.freeSegment(segment);
  }

  #newSegment(): number {
    const first = this.#arena.segments.allocateSegment(SegmentKind.pages);
    while (this.#usedChunks.length <= first) {
      this.#usedChunks.push(0);
      this.#freeChunks.push(0);
    }
    this.#usedChunks[first] = 0;
    let next = 0;
    const start = first * STRIPE_UNITS;
    const end = this.#arena.segments.units[first]!;
    // Reference 0 means "none", so the chunk with that reference stays unused.
    const lowest = first === 0 ? CHUNK_UNITS : 0;
    for (let unit = end - CHUNK_UNITS; unit >= lowest; unit -= CHUNK_UNITS) {
      const chunk = start + unit;
      this.#arena.words[chunk >>> 16]![((chunk & 0xffff) << 2) + CHUNK_NEXT] = next;
      next = chunk;
    }
    this.#freeChunks[first] = next;
    return first;
  }

  #link(chunk: number, pageClass: number): void {
    const head = this.#partial[pageClass]!;
    const words = this.#arena.words[chunk >>> 16]!;
    const base = (chunk & 0xffff) << 2;
    words[base + CHUNK_NEXT] = head;
    words[base + CHUNK_PREVIOUS] = 0;
    if (head !== 0) {
      this.#arena.words[head >>> 16]![((head & 0xffff) << 2) + CHUNK_PREVIOUS] = chunk;
    }
    this.#partial[pageClass] = chunk;
  }

  #unlink(chunk: number, pageClass: number): void {
    const words = this.#arena.words[chunk >>> 16]!;
    const base = (chunk & 0xffff) << 2;
    const next = words[base + CHUNK_NEXT]! >>> 0;
    const previous = words[base + CHUNK_PREVIOUS]! >>> 0;
    if (next !== 0) {
      this.#arena.words[next >>> 16]![((next & 0xffff) << 2) + CHUNK_PREVIOUS] = previous;
    }
    if (previous === 0) this.#partial[pageClass] = next;
    else this.#arena.words[previous >>> 16]![((previous & 0xffff) << 2) + CHUNK_NEXT] = next;
  }
}

function makeClasses(): number[] {
  const sizes: number[] = [];
  for (let wanted = PAGE_BYTES_MIN; wanted < CHUNK_BODY_BYTES / 1.8; wanted *= 1.16) {
    // A chunk has at least two pages. Larger pages would leave tables half empty after a split.
    const count = Math.max(2, Math.floor(CHUNK_BODY_BYTES / wanted));
    const size = Math.floor(CHUNK_BODY_BYTES / count / UNIT_BYTES) * UNIT_BYTES;
    if (size !== sizes[sizes.length - 1]) sizes.push(size);
  }
  return sizes;
}

function makeClassIndex(): Uint8Array {
  const last = PAGE_BYTES[PAGE_BYTES.length - 1]!;
  const index = new Uint8Array(last / UNIT_BYTES + 1);
  let pageClass = 0;
  for (let units = 0; units < index.length; units++) {
    if (units * UNIT_BYTES > PAGE_BYTES[pageClass]!) pageClass++;
    index[units] = pageClass;
  }
  return index;
}
