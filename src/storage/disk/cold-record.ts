// Creates the record of a key whose value is only in the value log.
import { copyBytes } from "../../base/bytes.ts";
import { locationFlagsOf } from "../collections/tree-roots.ts";
import type { Ref } from "../keyspace.ts";
import { allocateRecord, type Arena } from "../records/arena.ts";
import { TYPE_COLD, WORD_VERSION_HIGH, WORD_VERSION_LOW } from "../records/record.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { setLocation } from "./value-log-usage.ts";
import type { ValueLocation } from "./value-log.ts";

/**
 * Returns a cold record in `target` with the key, version and expiration time of a record in
 * `source`, which may be the same arena. The caller must put it into a table of `db`.
 */
export function createColdRecord(
  source: Arena,
  ref: Ref,
  location: ValueLocation,
  target: Arena,
  db: StoredDatabase,
): Ref {
  const keyLength = source.keyLength(ref);
  const expireAt = source.expireAt(ref);
  const made = allocateRecord(target, db.id, TYPE_COLD, keyLength, 0, expireAt, true);
  copyVersion(source, ref, target, made);
  setLocation(target, made, location, locationFlagsOf(source, ref));
  target.logUsage.add(target, made);
  const [from, to] = [ref >>> 16, made >>> 16];
  copyBytes(
    source.bytes[from]!,
    source.views[from]!,
    source.keyOffset(ref),
    target.bytes[to]!,
    target.views[to]!,
    target.keyOffset(made),
    keyLength,
  );
  return made;
}

/** Copies the version of a record, without marking the target as used. */
export function copyVersion(source: Arena, from: Ref, target: Arena, to: Ref): void {
  const fromWords = source.words[from >>> 16]!;
  const toWords = target.words[to >>> 16]!;
  const [fromBase, toBase] = [(from & 0xffff) << 2, (to & 0xffff) << 2];
  toWords[toBase + WORD_VERSION_LOW] = fromWords[fromBase + WORD_VERSION_LOW]!;
  toWords[toBase + WORD_VERSION_HIGH] = fromWords[fromBase + WORD_VERSION_HIGH]!;
}
