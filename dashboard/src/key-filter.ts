// The filter of the Keys page, which is a pattern if it contains * or ?, and a prefix otherwise.
import { escapeGlob } from "../../src/base/escape-glob.ts";

/** Whether a filter is a glob pattern. */
export function isPattern(filter: string): boolean {
  return /[*?]/.test(filter);
}

/** Returns the filter that selects the keys with a prefix. */
export function filterOf(prefix: string): string {
  return isPattern(prefix) ? `${escapeGlob(prefix)}*` : prefix;
}

/** Returns the prefix that selects the same keys as a filter, or null if there is none. */
export function prefixOf(filter: string): string | null {
  if (!isPattern(filter)) return filter;
  return /^((?:[^\\*?[]|\\.)*)\*+$/s.exec(filter)?.[1]!.replaceAll(/\\(.)/gs, "$1") ?? null;
}
