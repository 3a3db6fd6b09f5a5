// The record of what a node's configuration said at its last start, which shows what the operator
// has changed since. See docs/internals/configuration.md.
import { crc32OfText } from "../base/checksum.ts";

/** The name of the file in the data directory. */
export const LAST_START_FILE = "configured.json";
const FORMAT = 1;

/** The configured values that compete with stored ones. */
export interface LastStart {
  /** The values of the cluster-wide parameters that were set, by name. */
  readonly settings: Readonly<Record<string, string>>;
  /** The key of both digests. */
  readonly salt: string;
  /** The digest of the last `requirepass`. Empty if there has never been one. */
  readonly password: string;
  /** The digest of the last definitions of users. Empty if there have never been any. */
  readonly users: string;
}

/** Returns the contents of the file. */
export function encodeLastStart(start: LastStart): string {
  const checksum = crc32OfText(JSON.stringify(start));
  return `${JSON.stringify({ format: FORMAT, checksum, start })}\n`;
}

/** Returns null if the file is corrupt or has a later format. */
export function decodeLastStart(text: string): LastStart | null {
  try {
    const { start } = JSON.parse(text) as { start: LastStart };
    return encodeLastStart(start) === text ? start : null;
  } catch {
    return null;
  }
}
