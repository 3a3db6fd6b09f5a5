// Tells the keys of an adapter from other keys with the same prefix. The keys of `app:cache:` also
// start with `app:`, so an adapter whose prefix can lie inside another one leaves a marker there.
import { DbError } from "../base/errors.ts";
import type { Database } from "../client/database.ts";

const BATCH_SIZE = 512;
/** The keys that are collected for each scan of the markers. */
const CHUNK_SIZE = 100_000;
/** A marker is this name after its prefix, where the adapter's user certainly may write. */
const MARKER = "kvorum:prefix";
/** A prefix that ends at its first colon cannot lie inside another one that ends with a colon. */
const OUTERMOST = /^(?:[^:]*:)?$/;
/** Markers, and the keys of `db.lock` and of the consumers of `db.changes`. */
const RESERVED = /kvorum:prefix$|(?:^|:)lock:\{.*\}(?::fence)?$|^kvorum:consumer:/s;

/**
 * Runs a write of one key, and keeps the prefix marked for at least as long as the key lives. The
 * marker is written every time, because a flush may have deleted it.
 *
 * @param ttlMs The key's TTL, or `Infinity`.
 * @throws DbError `BAD_CALL` for a key that {@link ownKeys} would omit.
 */
export async function writeOwnKey<T>(
  db: Database,
  prefix: string,
  key: string,
  ttlMs: number,
  write: () => Promise<T>,
): Promise<T> {
  if (RESERVED.test(key))
    throw new DbError("BAD_CALL", `the library reserves the key "${key}". Use another name`);
  if (OUTERMOST.test(prefix)) return write();
  // The marker is a hash with one field for each power of two, and expires with its last field.
  const power = Math.ceil(Math.log2(ttlMs + 1_000));
  const expiry = power < 48 ? ["PX", 2 ** power] : [];
  const marking = db.command("HSETEX", prefix + MARKER, ...expiry, "FIELDS", 1, power, "");
  return (await Promise.all([marking, write()]))[1];
}

/**
 * Yields the string keys of a prefix in batches, without those of longer marked prefixes.
 *
 * @param start Selects only the keys that continue with this text after the prefix.
 */
export async function* ownKeys(
  db: Database,
  prefix: string,
  start = "",
): AsyncGenerator<string[], void, undefined> {
  let keys: string[] = [];
  for await (const key of db.scan({ prefix: prefix + start, type: "string" })) {
    if (typeof key !== "string" || RESERVED.test(key) || keys.push(key) < CHUNK_SIZE) continue;
    yield* withoutNested(db, prefix, keys);
    keys = [];
  }
  if (keys.length > 0) yield* withoutNested(db, prefix, keys);
}

/** The markers are read after the keys, so that they include a prefix that was just created. */
async function* withoutNested(
  db: Database,
  prefix: string,
  keys: readonly string[],
): AsyncGenerator<string[], void, undefined> {
  const nested = new Set<string>();
  for await (const marker of db.scan({ prefix, match: `?*${MARKER}`, type: "hash" }))
    nested.add(marker.slice(0, -MARKER.length));
  const lengths = [...new Set(Array.from(nested, (each) => each.length))];
  const own = keys.filter((key) => !lengths.some((length) => nested.has(key.slice(0, length))));
  for (let at = 0; at < own.length; at += BATCH_SIZE) yield own.slice(at, at + BATCH_SIZE);
}
