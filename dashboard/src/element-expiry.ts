// Reads the expiration times of hash fields and of the members of sets and sorted sets.
import type { Bytes, Commands } from "./api.ts";
import type { KeyType, Row } from "./key-types.ts";
import { transact } from "./update-key.ts";

/** Returns a command such as `HPTTL key FIELDS 1 name`. */
export function expiryRead(
  key: Bytes,
  { letter, word }: NonNullable<KeyType["expiry"]>,
  name: "PTTL" | "PEXPIRETIME",
  ids: readonly Row["id"][],
): Commands[number] {
  return [letter + name, key, word, ids.length, ...ids];
}

/**
 * Returns when the rows that have a TTL expire on the browser's clock, by the JSON of their IDs.
 * @throws ApiError
 */
export async function loadExpiries(
  db: number,
  key: Bytes,
  { expiry }: KeyType,
  rows: readonly Row[],
): Promise<ReadonlyMap<string, number>> {
  if (expiry === null || rows.length === 0) return new Map();
  const ids = rows.map(({ id }) => id);
  const [ttls] = await transact(db, [expiryRead(key, expiry, "PTTL", ids)]);
  // -1 means that the element does not expire, and -2 that it no longer exists.
  return new Map(
    (ttls as (number | string)[]).flatMap((ms, at) =>
      ms === -1 ? [] : [[JSON.stringify(ids[at]), Date.now() + Number(ms)] as const],
    ),
  );
}
