// The small hash table page that represents a cold leaf, whose records are only in the value log.
// The entry with those records is the leaf's image. The layout is in docs/internals/value-log.md.
import { POSITION_MAX, TWO_32 } from "../records/record.ts";
import {
  PAGE_HEADER_WORDS,
  WORD_CAPACITY,
  WORD_COUNT,
  WORD_EXPIRING,
  WORD_BUCKETS,
  WORD_IMAGE_FILE,
  WORD_IMAGE_LENGTH,
  WORD_IMAGE_OFFSET,
  WORD_IMAGE_VERSION,
} from "./table-page.ts";
import type { ValueLogUsage } from "../disk/value-log-usage.ts";
import type { EntryLocation } from "../disk/value-log.ts";

/** The page has one entry, which stays empty, so that probing and cursors find nothing. */
const CAPACITY = 1;
/** The word offsets of the fields after that entry. */
const WORD_DUE: number = PAGE_HEADER_WORDS + CAPACITY * 2;
const WORD_USES: number = WORD_DUE + 1;
const USES_FROM: number = WORD_USES + 1;

/** As the file number of an image, means that the leaf's image is being written. */
export const IMAGE_PENDING = 0xffffffff;

/** The metadata that a table keeps in memory for a cold leaf. */
export interface ColdLeafInfo {
  readonly count: number;
  /** The number of keys with an expiration time, and the earliest in Unix seconds, rounded down. */
  readonly expiring: number;
  readonly dueSeconds: number;
  /** The location of the image, and the version that it reflects, as two words like in a record. */
  readonly image: EntryLocation;
  readonly versionLow: number;
  readonly versionHigh: number;
  /** The separately stored values, as pairs of a file number and the bytes in that file. */
  readonly fileUsage: readonly number[];
}

/** Returns the size of the cold page for a leaf. */
export function coldPageBytes({ fileUsage }: ColdLeafInfo): number {
  return (USES_FROM + fileUsage.length) * 4;
}

/** Fills in a page that has its slot, depth and prefix, and counts its value log references. */
export function fillColdPage(
  words: Int32Array,
  base: number,
  info: ColdLeafInfo,
  logUsage: ValueLogUsage,
): void {
  const { image, fileUsage } = info;
  words[base + WORD_COUNT] = info.count;
  words[base + WORD_BUCKETS] = 0;
  words[base + WORD_CAPACITY] = CAPACITY;
  words[base + WORD_IMAGE_FILE] = image.file;
  words[base + WORD_IMAGE_OFFSET] = image.offset;
  words[base + WORD_IMAGE_LENGTH] = image.length;
  words[base + WORD_IMAGE_VERSION] = info.versionLow;
  words[base + WORD_IMAGE_VERSION + 1] = info.versionHigh;
  words[base + WORD_EXPIRING] = info.expiring;
  words[base + WORD_DUE] = info.dueSeconds;
  words[base + WORD_USES] = fileUsage.length;
  for (let at = 0; at < fileUsage.length; at++) words[base + USES_FROM + at] = fileUsage[at]!;
  logUsage.change(image.file, image.length);
  countFileUsage(words, base, logUsage, 1);
}

/** Adds (1) or subtracts (-1) the values of a cold leaf to or from the per-file byte counts. */
export function countFileUsage(
  words: Int32Array,
  base: number,
  logUsage: ValueLogUsage,
  sign: 1 | -1,
): void {
  const end = base + USES_FROM + words[base + WORD_USES]!;
  for (let at = base + USES_FROM; at < end; at += 2) {
    logUsage.change(words[at]! >>> 0, sign * (words[at + 1]! >>> 0));
  }
}

/** Returns whether any value of a cold leaf is in one of these files. */
export function hasValuesIn(words: Int32Array, base: number, files: ReadonlySet<number>): boolean {
  const end = base + USES_FROM + words[base + WORD_USES]!;
  for (let at = base + USES_FROM; at < end; at += 2) if (files.has(words[at]! >>> 0)) return true;
  return false;
}

/** Reads the metadata from a cold page. */
export function readColdInfo(words: Int32Array, base: number): ColdLeafInfo {
  const from = base + USES_FROM;
  const fileUsage: number[] = [];
  for (let at = from; at < from + words[base + WORD_USES]!; at++) fileUsage.push(words[at]! >>> 0);
  return {
    count: words[base + WORD_COUNT]!,
    expiring: words[base + WORD_EXPIRING]!,
    dueSeconds: dueSecondsOf(words, base),
    image: imageOf(words, base),
    versionLow: words[base + WORD_IMAGE_VERSION]!,
    versionHigh: words[base + WORD_IMAGE_VERSION + 1]!,
    fileUsage,
  };
}

/** Returns the earliest expiration time in a cold leaf in Unix seconds, or 0 if there is none. */
export function dueSecondsOf(words: Int32Array, base: number): number {
  return words[base + WORD_DUE]! >>> 0;
}

/** Returns the location of the image of a leaf, cold or not. */
export function imageOf(words: Int32Array, base: number): EntryLocation {
  return {
    file: words[base + WORD_IMAGE_FILE]! >>> 0,
    offset: words[base + WORD_IMAGE_OFFSET]! >>> 0,
    length: words[base + WORD_IMAGE_LENGTH]! >>> 0,
  };
}

/** Returns the version index of the last write that a leaf's image reflects. */
export function imageIndexOf(words: Int32Array, base: number): number {
  const high = words[base + WORD_IMAGE_VERSION + 1]! & 0xffff;
  return high * TWO_32 + (words[base + WORD_IMAGE_VERSION]! >>> 0);
}

/** Declares that a leaf's image reflects all writes of the log entries up to a version index. */
export function setImageIndex(words: Int32Array, base: number, index: number): void {
  words[base + WORD_IMAGE_VERSION] = index;
  words[base + WORD_IMAGE_VERSION + 1] = Math.floor(index / TWO_32) | (POSITION_MAX << 16);
}
