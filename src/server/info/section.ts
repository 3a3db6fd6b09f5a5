// A section of INFO: its name and its lines, made when asked for.
import type { RespServer } from "../core/resp-server.ts";
import type { Session } from "../core/session.ts";

/** Field and value, without separators. */
export type InfoField = readonly [name: string, value: string | number];

/** One section of INFO. */
export interface InfoSection {
  /** As asked for, lower case. */
  readonly name: string;
  /** As shown behind `# `. */
  readonly title: string;
  /** Shown only when asked for by name, or with ALL and EVERYTHING. */
  readonly onRequest?: boolean;
  readonly fields: (server: RespServer, session: Session) => readonly InfoField[];
  /** The same fields, where those of several workers are added up. */
  readonly counts?: (server: RespServer) => readonly InfoField[];
}

/** A section that counts what a process has or does. */
export function counting(
  name: string,
  title: string,
  counts: (server: RespServer) => readonly InfoField[],
): InfoSection {
  return { name, title, fields: counts, counts };
}

const UNITS = ["B", "K", "M", "G", "T", "P"];

/** Bytes as Redis shows them to people: `895.29K`. */
export function humanBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < UNITS.length - 1) {
    value /= 1024;
    unit++;
  }
  return unit === 0 ? `${Math.round(value)}B` : `${value.toFixed(2)}${UNITS[unit]}`;
}

/** A ratio with two digits behind the point; `0.00` when there is nothing to divide by. */
export function ratio(part: number, whole: number): string {
  return whole > 0 ? (part / whole).toFixed(2) : "0.00";
}

/** Fields of what does not exist here: each is 0, in the form its name asks for. */
export function zeros(names: readonly string[]): InfoField[] {
  return names.map((name): InfoField => [name, name.endsWith("_human") ? "0B" : 0]);
}

/** `1` or `0`. */
export function flag(value: boolean): number {
  return value ? 1 : 0;
}
