// The types through which commands use collections. They are the classes of storage/collections/
// without the members that only the engine calls.
import { RecordType } from "./keyspace.ts";
import type { Keyspace } from "./keyspace-interface.ts";
import type { ValuePool } from "./collections/value-pool.ts";
import type { HashCollection } from "./collections/hash-collection.ts";
import type { HashedCollection } from "./collections/hashed-collection.ts";
import type { JsonCollection } from "./collections/json-collection.ts";
import type { ListCollection } from "./collections/list-collection.ts";
import type { SetCollection } from "./collections/set-collection.ts";
import type { SortedSetCollection } from "./collections/sorted-set-collection.ts";
import type { StreamCollection } from "./collections/stream-collection.ts";
import type { ExpiringCollection } from "./collections/expiring-collection.ts";
import type { TypedCollection } from "./collections/typed-collection.ts";
import type { SecondaryTrees } from "./collections/collection.ts";

type EngineOnly =
  | "kind"
  | "beginLoad"
  | "loadMany"
  | "loadEntry"
  | "endLoad"
  | "isInOrder"
  | "rebuildSecondary"
  | "tree"
  | keyof SecondaryTrees;

export type CollectionValue = Omit<TypedCollection, EngineOnly>;
export type ExpiringValue = Omit<ExpiringCollection, EngineOnly>;
export type HashedValue = Omit<HashedCollection, EngineOnly | "hash">;
export type HashValue = Omit<HashCollection, EngineOnly>;
export type SetValue = Omit<SetCollection, EngineOnly>;
export type JsonValue = Omit<JsonCollection, EngineOnly>;
export type ListValue = Omit<ListCollection, EngineOnly>;
export type SortedSetValue = Omit<SortedSetCollection, EngineOnly>;
export type StreamValue = Omit<StreamCollection, EngineOnly>;

/** Returns the pool for a `RecordType` whose elements can expire, or null for other types. */
export function expiringPoolOf(keyspace: Keyspace, type: number): ValuePool<ExpiringValue> | null {
  if (type === RecordType.hash) return keyspace.hashes;
  if (type === RecordType.set) return keyspace.sets;
  return type === RecordType.zset ? keyspace.sortedSets : null;
}

/** `SADD`, `HSET` and `ZADD` create a key with `build` if they have at least this many elements. */
export const BUILT_COUNT_MIN = 64;
