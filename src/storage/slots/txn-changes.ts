// Encodes the changes that a cross-shard transaction made to the keys of one participant shard. The
// format is in docs/internals/cross-shard-transactions.md.
import { viewOf } from "../../base/bytes.ts";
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

const HEAD_BYTES = 8;
const DATABASE_CHANGE_BYTES = 2;
const REMOVED_HEAD_BYTES = 5;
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
  let size = HEAD_BYTES + databaseChanges.length * DATABASE_CHANGE_BYTES;
  for (const { key } of removed) size += REMOVED_HEAD_BYTES + key.length;
  const bytes = Buffer.allocUnsafe(size + content.length);
  const view = viewOf(bytes);
  view.setUint32(0, databaseChanges.length, true);
  view.setUint32(4, removed.length, true);
  let at = HEAD_BYTES;
  for (const { first, second } of databaseChanges) {
    view.setUint8(at, first);
    view.setUint8(at + 1, second ?? FLUSHED);
    at += DATABASE_CHANGE_BYTES;
  }
  for (const { database, key } of removed) {
    view.setUint8(at, database);
    view.setUint32(at + 1, key.length, true);
    bytes.set(key, at + REMOVED_HEAD_BYTES);
    at += REMOVED_HEAD_BYTES + key.length;
  }
  bytes.set(content, at);
  return bytes;
}

/**
 * Decodes the result of {@link writeChanges}.
 *
 * @throws DbError `BAD_ENTRY` if the bytes are malformed.
 */
export function readChanges(bytes: Uint8Array): TxnChanges {
  const [databaseChanges, removed, lost]: [DatabaseChange[], RemovedKey[], RemovedKey[]] = [
    [],
    [],
    [],
  ];
  if (bytes.length === 0) return { databaseChanges, removed, content: bytes, lost };
  if (bytes.length < HEAD_BYTES) throw corruptChangesError();
  const view = viewOf(bytes);
  let at = HEAD_BYTES;
  for (let left = view.getUint32(0, true); left > 0; left--, at += DATABASE_CHANGE_BYTES) {
    if (at + DATABASE_CHANGE_BYTES > bytes.length) throw corruptChangesError();
    const [first, second] = [bytes[at]!, bytes[at + 1]!];
    if (first >= STORED_DATABASES) throw corruptChangesError();
    if (second !== FLUSHED && second >= STORED_DATABASES) throw corruptChangesError();
    databaseChanges.push({ first, second: second === FLUSHED ? null : second });
  }
  for (let left = view.getUint32(4, true); left > 0; left--) {
    const keyAt = at + REMOVED_HEAD_BYTES;
    const database = bytes[at]! & ~LOST_BIT;
    if (keyAt > bytes.length || database >= STORED_DATABASES) throw corruptChangesError();
    const end = keyAt + view.getUint32(at + 1, true);
    if (end > bytes.length) throw corruptChangesError();
    (database === bytes[at] ? removed : lost).push({ database, key: bytes.subarray(keyAt, end) });
    at = end;
  }
  return { databaseChanges, removed, content: bytes.subarray(at), lost };
}

function corruptChangesError(): DbError {
  return new DbError(
    "BAD_ENTRY",
    "a log entry contains corrupt key changes for a cross-shard transaction",
  );
}
