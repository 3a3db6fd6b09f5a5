// The small hash table page of a cold or partial leaf. Its absent records are only in a value log
// entry, the leaf's image. The layout is in docs/internals/value-log.md.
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

/** The word offsets of the fields after the entries, the last of which stays empty. */
const WORD_DUE = 0;
const WORD_USES = 1;
const USES_FROM = 2;

/** In a partial page's first word: cached records may differ from the image at any version. */
export const FLAG_DIVERGED: number = 1 << 13;

/** As the file number of an image, means that the leaf's image is being written. */
export const IMAGE_PENDING = 0xffffffff;

/** Describes some records of a leaf. */
export interface LeafSummary {
  readonly count: number;
  /** The number of keys with an expiration time, and the earliest in Unix seconds, rounded down. */
  readonly expiring: number;
  readonly dueSeconds: number;
  /** The separately stored values, as pairs of a file number and the bytes in that file. */
  readonly fileUsage: readonly number[];
}

/** The metadata that a table keeps in memory for records that are only in an image. */
export interface ColdLeafInfo extends LeafSummary {
  /** The location of the image, and the version that it reflects, as two words like in a record. */
  readonly image: EntryLocation;
  readonly versionLow: number;
  readonly versionHigh: number;
}

export function coldLeafInfoOf(
  { count, expiring, dueSeconds, fileUsage }: LeafSummary,
  image: EntryLocation,
  versionLow: number,
  versionHigh: number,
): ColdLeafInfo {
  return { count, expiring, dueSeconds, fileUsage, image, versionLow, versionHigh };
}

/** Returns the size of the page that {@link fillColdPage} needs. */
export function coldPageBytes({ fileUsage }: ColdLeafInfo, cached: readonly number[]): number {
  return (PAGE_HEADER_WORDS + cached.length + 2 + USES_FROM + fileUsage.length) * 4;
}

function fieldsOf(words: Int32Array, base: number): number {
  return base + PAGE_HEADER_WORDS + words[base + WORD_CAPACITY]! * 2;
}

/**
 * Fills in a page that has its slot, depth and prefix, and counts its value log references.
 *
 * @param cached The hash and the reference of each record that `info` does not cover, in order.
 */
export function fillColdPage(
  words: Int32Array,
  base: number,
  info: ColdLeafInfo,
  cached: readonly number[],
  logUsage: ValueLogUsage,
): void {
  const { image, fileUsage } = info;
  words[base + WORD_COUNT] = info.count + cached.length / 2;
  words[base + WORD_BUCKETS] = 0;
  words[base + WORD_CAPACITY] = cached.length / 2 + 1;
  words[base + WORD_IMAGE_FILE] = image.file;
  words[base + WORD_IMAGE_OFFSET] = image.offset;
  words[base + WORD_IMAGE_LENGTH] = image.length;
  words[base + WORD_IMAGE_VERSION] = info.versionLow;
  words[base + WORD_IMAGE_VERSION + 1] = info.versionHigh;
  words[base + WORD_EXPIRING] = info.expiring;
  for (let at = 0; at < cached.length; at++) words[base + PAGE_HEADER_WORDS + at] = cached[at]!;
  const fields = fieldsOf(words, base);
  words[fields + WORD_DUE] = info.dueSeconds;
  words[fields + WORD_USES] = fileUsage.length;
  for (let at = 0; at < fileUsage.length; at++) words[fields + USES_FROM + at] = fileUsage[at]!;
  logUsage.change(image.file, image.length);
  countFileUsage(words, base, logUsage, 1);
}

/** Adds (1) or subtracts (-1) the values of absent records to or from the per-file byte counts. */
export function countFileUsage(
  words: Int32Array,
  base: number,
  logUsage: ValueLogUsage,
  sign: 1 | -1,
): void {
  const fields = fieldsOf(words, base);
  const end = fields + USES_FROM + words[fields + WORD_USES]!;
  for (let at = fields + USES_FROM; at < end; at += 2) {
    logUsage.change(words[at]! >>> 0, sign * (words[at + 1]! >>> 0));
  }
}

/** Returns whether the value of any absent record is in one of these files. */
export function hasValuesIn(words: Int32Array, base: number, files: ReadonlySet<number>): boolean {
  const fields = fieldsOf(words, base);
  const end = fields + USES_FROM + words[fields + WORD_USES]!;
  for (let at = fields + USES_FROM; at < end; at += 2) if (files.has(words[at]! >>> 0)) return true;
  return false;
}

/** Describes the absent records of a cold or partial leaf. */
export function absentOf(memories: readonly Int32Array[], leaf: number): LeafSummary {
  const words = memories[leaf >>> 16]!;
  const base = (leaf & 0xffff) << 2;
  const fields = fieldsOf(words, base);
  const end = fields + USES_FROM + words[fields + WORD_USES]!;
  const fileUsage: number[] = [];
  for (let at = fields + USES_FROM; at < end; at++) fileUsage.push(words[at]! >>> 0);
  return {
    count: words[base + WORD_COUNT]! - (words[base + WORD_CAPACITY]! - 1),
    expiring: words[base + WORD_EXPIRING]!,
    dueSeconds: dueSecondsOf(words, base),
    fileUsage,
  };
}

/** Returns the earliest expiration time of the absent records in Unix seconds, or 0 if none. */
export function dueSecondsOf(words: Int32Array, base: number): number {
  return words[fieldsOf(words, base) + WORD_DUE]! >>> 0;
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

/**
 * A leaf that equals its image, so that the image may stand for it. The kind of a page does not
 * show that, so only `hasImage` produces this type.
 */
export type SavedLeaf = number & { readonly equalsImage: true };
