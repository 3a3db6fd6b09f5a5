// Encodes the changes that a cross-shard transaction made to the keys of one participant shard. The
// format is in docs/internals/cross-shard-transactions.md.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import { DbError } from "../../base/errors.ts";
import { STORED_DATABASES } from "../keyspace.ts";

/** A flush of the database `first` (`second` is null), or a swap of two databases. */
export interface DatabaseChange {
  readonly first: number;
  readonly second: number | null;
}

/** A key that the transaction removed. */
export interface RemovedKey {
  readonly database: number;
  readonly key: Uint8Array;
}

/** The changes for one shard, in the order in which they are applied. */
export interface TxnChanges {
  readonly databaseChanges: readonly DatabaseChange[];
  readonly removed: readonly RemovedKey[];
  /** A snapshot chunk with the new and changed records. Empty if there are none. */
  readonly content: Uint8Array;
  /** The keys whose results the coordinator could not compute, because its data is corrupt. */
  readonly lost: readonly RemovedKey[];
}

/** As the second database, means that the first database was flushed. */
const FLUSHED = 0xff;
/** In the database number of a removed key, means that the key is lost (feature level 13). */
const LOST_BIT = 0x80;

/** Encodes changes. The result is empty if there are none. */
export function writeChanges(changes: TxnChanges): Uint8Array {
  const { databaseChanges, content } = changes;
  const lost = changes.lost.map(({ database, key }) => ({ database: database | LOST_BIT, key }));
  const removed = lost.length === 0 ? changes.removed : [...changes.removed, ...lost];
  if (databaseChanges.length + removed.length + content.length === 0) return content;
  return pack((out) => {
    out.u32(databaseChanges.length).u32(removed.length);
    for (const { first, second } of databaseChanges) out.u8(first).u8(second ?? FLUSHED);
    for (const { database, key } of removed) out.u8(database).sized(key);
    out.bytes(content);
  });
}

/**
 * Decodes the result of {@link writeChanges}.
 *
 * @throws DbError `BAD_ENTRY` if the bytes are malformed.
 */
export function readChanges(bytes: Uint8Array): TxnChanges {
  const [removed, lost]: [RemovedKey[], RemovedKey[]] = [[], []];
  if (bytes.length === 0) return { databaseChanges: [], removed, content: bytes, lost };
  const input = new ByteReader(bytes, 0, corruptChangesError);
  const [changeCount, removedCount] = [input.u32(), input.u32()];
  const databaseChanges = input.list(changeCount, () => {
    const [first, second] = [input.u8(), input.u8()];
    if (first >= STORED_DATABASES) throw corruptChangesError();
    if (second !== FLUSHED && second >= STORED_DATABASES) throw corruptChangesError();
    return { first, second: second === FLUSHED ? null : second };
  });
  for (let left = removedCount; left > 0; left--) {
    const bits = input.u8();
    const database = bits & ~LOST_BIT;
    if (database >= STORED_DATABASES) throw corruptChangesError();
    (database === bits ? removed : lost).push({ database, key: input.sized() });
  }
  return { databaseChanges, removed, content: input.rest(), lost };
}

function corruptChangesError(): DbError {
  return new DbError(
    "BAD_ENTRY",
    "a log entry contains corrupt key changes for a cross-shard transaction",
  );
}
