// CRC-64 with the Jones polynomial, which Redis uses as the checksum of DUMP payloads and RDB
// files.
import { BLOCK_BYTES, kernel, RESULT_AT, SUMS_AT } from "../kernel.ts";

/** A checksum as two signed 32-bit halves, which avoids `BigInt` arithmetic on up to 512 MiB. */
export interface Crc64 {
  readonly high: number;
  readonly low: number;
}

/**
 * Returns the CRC-64 of `bytes[offset, offset + length)`.
 *
 * @param before The checksum of the preceding bytes, for incremental use.
 */
export function crc64(
  bytes: Uint8Array,
  offset: number,
  length: number,
  before: Crc64 = { high: 0, low: 0 },
): Crc64 {
  const { bytes: memory, view, loops } = kernel();
  view.setInt32(SUMS_AT, before.low, true);
  view.setInt32(SUMS_AT + 4, before.high, true);
  for (let at = offset, end = offset + length; at < end; at += BLOCK_BYTES) {
    const size = Math.min(BLOCK_BYTES, end - at);
    memory.set(new Uint8Array(bytes.buffer, bytes.byteOffset + at, size), RESULT_AT);
    loops.crc(size);
  }
  return { high: view.getInt32(SUMS_AT + 4, true), low: view.getInt32(SUMS_AT, true) };
}
