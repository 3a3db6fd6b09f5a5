// Computes the SHA-1 digests that identify scripts. SHA-1 is broken, so do not use it for security.
import { createHash, hash } from "node:crypto";

const CHUNK_BYTES = 4096;

/**
 * Returns the digest as 40 hexadecimal digits.
 *
 * @param onBytes Called after each chunk, so that a script can be aborted between chunks.
 */
export function sha1Hex(bytes: Uint8Array, onBytes: (count: number) => void = () => {}): string {
  onBytes(CHUNK_BYTES);
  if (bytes.length < CHUNK_BYTES) return hash("sha1", bytes);
  const state = createHash("sha1");
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
    state.update(bytes.subarray(at, at + CHUNK_BYTES));
    onBytes(CHUNK_BYTES);
  }
  return state.digest("hex");
}
