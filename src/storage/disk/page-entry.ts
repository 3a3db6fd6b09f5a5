// Encodes and verifies the value log entry of a page, which contains one leaf of a collection's
// tree. The format is in docs/internals/paged-collections.md.
import type { Compression } from "../../base/compression.ts";
import {
  bodyOf,
  compressionOf,
  ENTRY_HEAD_BYTES,
  EntryHeaderBuilder,
  finishEntry,
  keyLengthOf,
  wordAt,
} from "./value-log.ts";

/** The byte after the entry's header. It distinguishes a page from the image of a table leaf. */
export const PAGE_MARK: Uint8Array = Uint8Array.of(2);
/** The size of a page's entry apart from its contents. */
export const PAGE_HEAD_BYTES: number = ENTRY_HEAD_BYTES + PAGE_MARK.length;

/** Writes the entry for a page, and returns its length and the checksum of the page. */
export function writePageEntry(
  contents: Uint8Array,
  target: Uint8Array,
  at: number,
  compression: Compression,
): { readonly length: number; readonly checksum: number } {
  target.set(PAGE_MARK, at + ENTRY_HEAD_BYTES);
  target.set(contents, at + PAGE_HEAD_BYTES);
  const length = PAGE_HEAD_BYTES + contents.length;
  const entry = { at, length, keyLength: 0, keptBytes: PAGE_MARK.length };
  finishEntry(target, entry, "no");
  const checksum = wordAt(target, at);
  return {
    length: compression === "no" ? length : finishEntry(target, entry, compression),
    checksum,
  };
}

/** Returns the checksum of a page, which is that of its entry without compression. */
export function checksumOfPage(contents: Uint8Array): number {
  const header = new EntryHeaderBuilder(PAGE_HEAD_BYTES + contents.length, 0);
  header.add(PAGE_MARK);
  header.add(contents);
  return wordAt(header.head, 0);
}

/**
 * Returns the contents of a valid entry if it is the page with this checksum, and otherwise null.
 */
export function pageIn(entry: Uint8Array, checksum: number): Uint8Array | null {
  if (keyLengthOf(entry, 0) !== 0 || entry[ENTRY_HEAD_BYTES] !== PAGE_MARK[0]) return null;
  if (compressionOf(entry) === "no") {
    return wordAt(entry, 0) === checksum ? entry.subarray(PAGE_HEAD_BYTES) : null;
  }
  const contents = bodyOf(entry, PAGE_MARK.length).subarray(PAGE_MARK.length);
  return checksumOfPage(contents) === checksum ? contents : null;
}
