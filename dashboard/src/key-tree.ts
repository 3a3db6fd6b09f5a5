// Groups scanned keys into a tree by prefix. Levels are computed one at a time, so that collapsed
// folders cost nothing.
import type { Bytes } from "./api.ts";
import { toText } from "./bytes.ts";

const SEPARATOR = ":";

/** A key that a scan has found. */
export interface ListedKey {
  readonly key: Bytes;
  readonly type: string;
  /** When the key expires on the browser's clock. */
  readonly endMs: number | null;
}

/** Two or more keys with a common prefix that ends in the separator. */
export interface Directory {
  readonly prefix: string;
  readonly keys: readonly ListedKey[];
}

/** The direct children of a folder. */
export interface Level {
  readonly folders: readonly Directory[];
  readonly leaves: readonly ListedKey[];
}

/** Sorts by name and removes duplicates, because SCAN may return a key more than once. */
export function sortedKeys(keys: readonly ListedKey[]): readonly ListedKey[] {
  const unique = new Map(keys.map((each) => [JSON.stringify(each.key), each]));
  return [...unique.values()]
    .map((each) => [toText(each.key), each] as const)
    .toSorted(([left], [right]) => (left < right ? -1 : 1))
    .map(([, each]) => each);
}

/**
 * Splits sorted keys that all start with `prefix` into folders and single keys. A folder that would
 * contain only one other folder is merged with it. Binary names are not grouped.
 */
export function levelOf(keys: readonly ListedKey[], prefix: string): Level {
  const groups = new Map<string | ListedKey, ListedKey[]>();
  for (const each of keys) {
    const name = typeof each.key === "string" ? each.key : "";
    const end = name.indexOf(SEPARATOR, prefix.length);
    const id = end < 0 ? each : name.slice(0, end);
    const group = groups.get(id);
    if (group === undefined) groups.set(id, [each]);
    else group.push(each);
  }
  const all = [...groups.values()];
  return {
    folders: all.filter((group) => group.length > 1).map(directoryOf),
    leaves: all.filter((group) => group.length === 1).flat(),
  };
}

/** In sorted names, the prefix that the first and the last one share is shared by all. */
function directoryOf(keys: readonly ListedKey[]): Directory {
  const [first, last] = [toText(keys[0]!.key), toText(keys.at(-1)!.key)];
  let length = 0;
  while (length < first.length && first[length] === last[length]) length++;
  return { prefix: first.slice(0, first.lastIndexOf(SEPARATOR, length - 1) + 1), keys };
}
