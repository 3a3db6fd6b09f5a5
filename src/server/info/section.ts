// The type of an INFO section, and helpers that format field values.
import type { RespServer } from "../core/resp-server.ts";
import type { Session } from "../core/session.ts";
import type { InfoField } from "../core/feature.ts";

/** A section of INFO, whose fields are computed on each request. */
export interface InfoSection {
  /** The lowercase name by which clients request the section. */
  readonly name: string;
  /** The heading that follows `# `. */
  readonly title: string;
  /** True if the section is shown only when requested by name, or with ALL or EVERYTHING. */
  readonly onRequest?: boolean;
  readonly fields: (server: RespServer, session: Session) => readonly InfoField[];
  /**
   * Present if the fields are summed across worker processes. Returns the same fields as `fields`.
   */
  readonly counts?: (server: RespServer) => readonly InfoField[];
}

/** Creates a section of per-process statistics, which are summed across worker processes. */
export function summedSection(
  name: string,
  title: string,
  counts: (server: RespServer) => readonly InfoField[],
): InfoSection {
  return { name, title, fields: counts, counts };
}

const UNITS = ["B", "K", "M", "G", "T", "P"];

/** Formats a size as in the `_human` fields of Redis, such as `895.29K`. */
export function humanBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < UNITS.length - 1) {
    value /= 1024;
    unit++;
  }
  return unit === 0 ? `${Math.round(value)}B` : `${twoDecimals(value)}${UNITS[unit]}`;
}

/** Formats a number that is not negative. It takes a fraction of the time of `toFixed`. */
function twoDecimals(value: number): string {
  const hundredths = Math.round(value * 100);
  return `${Math.floor(hundredths / 100)}.${hundredths % 100 < 10 ? "0" : ""}${hundredths % 100}`;
}

/** Formats a ratio with two decimal places. Returns `0.00` if `whole` is 0. */
export function ratio(part: number, whole: number): string {
  return whole > 0 ? twoDecimals(part / whole) : "0.00";
}

/** Returns zero-valued fields for things that Kvorum does not have. A `_human` field gets `0B`. */
export function zeros(names: readonly string[]): InfoField[] {
  return names.map((name): InfoField => [name, name.endsWith("_human") ? "0B" : 0]);
}

/** Converts a boolean to `1` or `0`. */
export function flag(value: boolean): number {
  return value ? 1 : 0;
}
