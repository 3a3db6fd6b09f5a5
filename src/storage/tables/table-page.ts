// The layout of hash table pages. A leaf has entries in hash order with gaps between them (ordered
// linear probing). See the diagram in docs/internals/keyspace.md.
import { invariant, strict } from "../../base/invariant.ts";

/**
 * The lowest byte of a page's first word. A `cold` page represents a leaf whose records are only in
 * the value log. A `partial` page also has some of them in memory, and those may have changed since
 * the image was written. See docs/internals/value-log.md.
 */
export const PageKind = { free: 0, leaf: 1, directory: 2, cold: 3, partial: 4 } as const;

/** The header word with the slot in bits 0 to 15, and the size class above them. */
export const WORD_SLOT = 1;
/**
 * For a leaf, its entry count. For a directory, the number of its leaves that have its full depth.
 */
export const WORD_COUNT = 2;
/** The number of buckets over which a leaf's entries are spread by hash. */
export const WORD_BUCKETS = 3;
/**
 * In a directory, the same word has the number of entries in all its leaves.
 *
 * @alias
 */
export const WORD_TOTAL: number = WORD_BUCKETS;
/** The number of entry positions in a leaf. The last one always stays empty. */
export const WORD_CAPACITY = 4;
/** The hash bits that all entries of a leaf share, aligned to the top of the word. */
export const WORD_PREFIX = 5;
/** The location of a leaf's image, the value log entry with its records. File 0 means none. */
export const WORD_IMAGE_FILE = 6;
export const WORD_IMAGE_OFFSET = 7;
export const WORD_IMAGE_LENGTH = 8;
/** The version that the image reflects, as two words like in a record. */
export const WORD_IMAGE_VERSION = 9;
/** The number of keys with an expiration time among those that are only in the image. */
export const WORD_EXPIRING = 11;
/**
 * In a whole leaf, the same word has a `LeafMark`, or the entry count at the last offload scan.
 *
 * @alias
 */
export const WORD_MARK: number = WORD_EXPIRING;
export const PAGE_HEADER_WORDS = 12;

// An entry has two words: the hash and the reference, which is 0 for an empty entry.

/** The depth is the number of hash bits that a leaf's entries share, or that index a directory. */
export const DEPTH_SHIFT = 8;
export const DEPTH_MASK = 0x1f;
export const PAGE_DATABASE_SHIFT = 16;
export const CLASS_SHIFT = 16;

/** A bucket is computed from 16 bits of the hash, and the product must fit into 31 bits. */
const BUCKETS_MAX = 32767;

/** Returns the number of entry positions in a page of this size. */
export function capacityOf(pageBytes: number): number {
  return (pageBytes - PAGE_HEADER_WORDS * 4) >>> 3;
}

/** Returns the size of a page with this number of entry positions. */
export function pageBytesFor(capacity: number): number {
  return PAGE_HEADER_WORDS * 4 + capacity * 8;
}

/** Returns the maximum number of entries before a page of this capacity must grow. */
export function loadMax(capacity: number): number {
  return capacity < 16 ? capacity - 1 : capacity - (capacity >>> 3);
}

/** Returns a capacity for `count` entries that leaves some space for growth. */
export function capacityFor(count: number): number {
  return count + (count >>> 2) - (count >>> 5) + 2;
}

/** Returns the number of entries below which a page of this capacity shrinks. */
export function loadMin(capacity: number): number {
  return (capacity * 3) >>> 3;
}

/**
 * Returns the leaf for a hash.
 *
 * @param words The arena's memory, by stripe number.
 * @param root The root of a slot's table, which must not be 0.
 */
export function leafOf(words: readonly Int32Array[], root: number, hash: number): number {
  const page = words[root >>> 16]!;
  const base = (root & 0xffff) << 2;
  const head = page[base]!;
  if ((head & 0xff) !== PageKind.directory) return root;
  const depth = (head >>> DEPTH_SHIFT) & DEPTH_MASK;
  return page[base + PAGE_HEADER_WORDS + (hash >>> (32 - depth))]! >>> 0;
}

/** Returns the word offset of a leaf's first entry position. */
export function entriesStart(leaf: number): number {
  return ((leaf & 0xffff) << 2) + PAGE_HEADER_WORDS;
}

/** Returns the word offset after a leaf's last entry position. */
export function entriesEnd(words: Int32Array, leaf: number): number {
  return entriesStart(leaf) + words[((leaf & 0xffff) << 2) + WORD_CAPACITY]! * 2;
}

/** Returns whether all records of a leaf are in memory, so that it is neither cold nor partial. */
export function isWholeLeaf(words: readonly Int32Array[], leaf: number): boolean {
  return pageKindOf(words, leaf) === PageKind.leaf;
}

/** Returns the `PageKind` of a page. */
export function pageKindOf(words: readonly Int32Array[], page: number): number {
  return words[page >>> 16]![(page & 0xffff) << 2]! & 0xff;
}

/** Returns the exclusive end of a leaf's hash range, which is 2^32 for the last leaf. */
export function hashEndOf(words: Int32Array, base: number): number {
  const depth = (words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
  return (words[base + WORD_PREFIX]! >>> 0) + (-1 >>> depth) + 1;
}

/** Returns the number of entries in a whole table, including those of cold leaves. */
export function countEntries(words: readonly Int32Array[], root: number): number {
  if (root === 0) return 0;
  const page = words[root >>> 16]!;
  const base = (root & 0xffff) << 2;
  return page[base + ((page[base]! & 0xff) === PageKind.directory ? WORD_TOTAL : WORD_COUNT)]!;
}

/** Updates a table's total after the entry count of one of its leaves has changed. */
export function addToTotal(
  words: readonly Int32Array[],
  root: number,
  leaf: number,
  change: number,
): void {
  if (root !== leaf) words[root >>> 16]![((root & 0xffff) << 2) + WORD_TOTAL]! += change;
}

/** Returns the word offset at which probing for a hash starts in a leaf. */
export function bucketWord(words: Int32Array, base: number, hash: number): number {
  const shifted = hash << ((words[base]! >>> DEPTH_SHIFT) & DEPTH_MASK);
  const bucket = ((shifted >>> 16) * words[base + WORD_BUCKETS]!) >>> 16;
  return base + PAGE_HEADER_WORDS + (bucket << 1);
}

/**
 * Distributes sorted entries over an empty leaf.
 *
 * @param source The hash and the reference of each entry, starting at word `from`.
 * @remarks The buckets end before the last positions, so that displaced entries have space. If that
 *   is not enough because of equal hashes, the number of buckets is reduced.
 */
export function layOut(
  words: Int32Array,
  base: number,
  capacity: number,
  source: Int32Array,
  from: number,
  count: number,
): void {
  strict.invariant?.(isInHashOrder(source, from, count), "entries are in hash order");
  words[base + WORD_CAPACITY] = capacity;
  words[base + WORD_COUNT] = count;
  let buckets = Math.min(BUCKETS_MAX, capacity - Math.min(12, 1 + (capacity >>> 3)));
  for (;;) {
    words[base + WORD_BUCKETS] = buckets;
    if (tryLayOut(words, base, capacity, source, from, count)) return;
    invariant(buckets !== 1, "the entries of a leaf leave its last position empty");
    words.fill(0, base + PAGE_HEADER_WORDS, base + PAGE_HEADER_WORDS + capacity * 2);
    buckets = Math.max(1, buckets - Math.max(1, buckets >>> 3));
  }
}

function isInHashOrder(source: Int32Array, from: number, count: number): boolean {
  for (let at = from + 2; at < from + count * 2; at += 2)
    if (source[at - 2]! >>> 0 > source[at]! >>> 0) return false;
  return true;
}

function tryLayOut(
  words: Int32Array,
  base: number,
  capacity: number,
  source: Int32Array,
  from: number,
  count: number,
): boolean {
  const limit = base + PAGE_HEADER_WORDS + (capacity - 1) * 2;
  let free = base + PAGE_HEADER_WORDS;
  const end = from + count * 2;
  for (let at = from; at < end; at += 2) {
    const hash = source[at]!;
    const bucket = bucketWord(words, base, hash);
    if (bucket > free) free = bucket;
    if (free >= limit) return false;
    words[free] = hash;
    words[free + 1] = source[at + 1]!;
    free += 2;
  }
  return true;
}
