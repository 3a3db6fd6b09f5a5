// Computes CRC-32 checksums, with lookup tables for short ranges and with zlib for long ones.
import { crc32 as builtinCrc32 } from "node:zlib";

const LOOP_BYTES_MAX = 256;
/** Eight tables of 256 entries for slicing-by-8. Table n advances a byte's effect by n bytes. */
const TABLES = makeTables();

/**
 * Returns the CRC-32 (ISO-HDLC, as in zlib) of `bytes[offset, offset + length)`.
 *
 * @param seed The checksum of the preceding bytes, or 0.
 * @returns An unsigned 32-bit integer.
 * @remarks The loop is faster below about 256 bytes. Above that, zlib reaches about 3.8 GB/s.
 */
export function crc32(bytes: Uint8Array, offset: number, length: number, seed = 0): number {
  if (length > LOOP_BYTES_MAX) return builtinCrc32(bytes.subarray(offset, offset + length), seed);
  let crc = ~seed;
  const end = offset + length;
  let at = offset;
  for (const last = end - 8; at <= last; at += 8) {
    crc =
      TABLES[0x700 + ((crc ^ bytes[at]!) & 0xff)]! ^
      TABLES[0x600 + (((crc >>> 8) ^ bytes[at + 1]!) & 0xff)]! ^
      TABLES[0x500 + (((crc >>> 16) ^ bytes[at + 2]!) & 0xff)]! ^
      TABLES[0x400 + ((crc >>> 24) ^ bytes[at + 3]!)]! ^
      TABLES[0x300 + bytes[at + 4]!]! ^
      TABLES[0x200 + bytes[at + 5]!]! ^
      TABLES[0x100 + bytes[at + 6]!]! ^
      TABLES[bytes[at + 7]!]!;
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ TABLES[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc >>> 0;
}

/**
 * Like {@link crc32}, for 8 bytes of a header and a body that follows at `bodyAt`. It reads whole
 * words, which takes a third less time. `view` must cover the same memory as `bytes`.
 *
 * @returns A signed 32-bit integer, which V8 need not allocate.
 */
export function crc32OfFrame(
  bytes: Uint8Array,
  view: DataView,
  headerAt: number,
  bodyAt: number,
  length: number,
): number {
  const end = bodyAt + length;
  const last = length > LOOP_BYTES_MAX ? -1 : end - 8;
  let low = ~view.getInt32(headerAt, true);
  let high = view.getInt32(headerAt + 4, true);
  let at = bodyAt;
  let crc: number;
  for (; ; at += 8) {
    crc =
      TABLES[0x700 + (low & 0xff)]! ^
      TABLES[0x600 + ((low >>> 8) & 0xff)]! ^
      TABLES[0x500 + ((low >>> 16) & 0xff)]! ^
      TABLES[0x400 + (low >>> 24)]! ^
      TABLES[0x300 + (high & 0xff)]! ^
      TABLES[0x200 + ((high >>> 8) & 0xff)]! ^
      TABLES[0x100 + ((high >>> 16) & 0xff)]! ^
      TABLES[high >>> 24]!;
    if (at > last) break;
    low = crc ^ view.getInt32(at, true);
    high = view.getInt32(at + 4, true);
  }
  if (length > LOOP_BYTES_MAX) return crc32(bytes, bodyAt, length, ~crc >>> 0) | 0;
  for (; at < end; at++) crc = (crc >>> 8) ^ TABLES[(crc ^ view.getUint8(at)) & 0xff]!;
  return ~crc;
}

function makeTables(): Int32Array {
  const tables = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0xedb88320 : crc >>> 1;
    tables[byte] = crc;
  }
  for (let at = 256; at < tables.length; at++) {
    const before = tables[at - 256]!;
    tables[at] = (before >>> 8) ^ tables[before & 0xff]!;
  }
  return tables;
}

/** Returns the CRC-32 of the UTF-8 encoding of `text`. */
export function crc32OfText(text: string): number {
  const bytes = Buffer.from(text);
  return crc32(bytes, 0, bytes.length);
}
