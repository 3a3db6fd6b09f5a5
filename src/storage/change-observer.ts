// The hook through which state that is derived from a keyspace, such as a search index, learns what
// it must read again. See docs/internals/search.md.
import type { Ref } from "./keyspace.ts";

/**
 * Is told of every change except tentative writes, expiration, and flushes and swaps of databases.
 * It is called in the middle of a change, so it must not access the keyspace.
 */
export interface ChangeObserver {
  /** A key is written or removed. Only the record's key and database may be read. */
  keyChanged(ref: Ref): void;
  /** Any keys of these slots have changed, in any database. */
  slotsChanged(slots: readonly number[]): void;
}
