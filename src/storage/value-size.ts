// Finds the size of a key's value without reading the value from disk.
import { limits } from "../base/limits/limits.ts";
import { plainValueBytes } from "./collections/tree-roots.ts";
import { RecordType } from "./keyspace.ts";
import type { KeyspaceStore } from "./store.ts";
import { absentOf } from "./tables/cold-page.ts";

/** The assumed size of the elements of a collection that is only on disk. */
const ELEMENT_BYTES_MIN = 4;

export interface ValueSize {
  /** Distinguishes the key from nearly all others. */
  readonly id: number;
  readonly bytes: number;
  /** The number of elements, which is 1 for a string. */
  readonly count: number;
  /** Whether the disk engine stores a value of this type and size in pages. */
  readonly hasPages: boolean;
}

/**
 * Returns the size of a value, which is 0 if the key is missing.
 *
 * @param loadsKey If false, a key that is only on disk gets the size of all values of its group.
 */
export function valueSizeOf(
  store: KeyspaceStore,
  database: number,
  view: DataView,
  offset: number,
  length: number,
  loadsKey: boolean,
): ValueSize {
  const { arena, databases, residency, table } = store;
  const db = databases[database]!;
  store.hashKey(view, offset, length);
  const { keyHash, slot } = store;
  const id = (slot * databases.length + database) * 2 ** 32 + (keyHash >>> 0);
  const root = store.rootOf(db, slot);
  const cold =
    root === 0 || loadsKey ? 0 : (residency?.leaves.findForKey(db, view, offset, length) ?? 0);
  if (cold !== 0) {
    const { fileUsage } = absentOf(arena.words, cold);
    const bytes = fileUsage.reduce((sum, each, at) => sum + (at % 2) * each, 0);
    return { id, bytes, count: 1, hasPages: false };
  }
  const ref = root === 0 ? 0 : table.find(root, keyHash, view, offset, length);
  const bytes = ref === 0 ? 0 : plainValueBytes(arena, ref);
  if (ref === 0 || arena.typeOf(ref) === RecordType.string)
    return { id, bytes, count: 1, hasPages: false };
  if (arena.isCold(ref)) return { id, bytes, count: bytes / ELEMENT_BYTES_MIN, hasPages: false };
  const count = arena.views[ref >>> 16]!.getUint32(arena.valueOffset(ref), true);
  return { id, bytes, count: Math.max(1, count), hasPages: bytes >= limits.pagedValueBytesMin };
}
