// Loads a key with as many pages of its elements as the user has asked for.
import { type Bytes, requestJson } from "./api.ts";
import { encodeKey } from "./bytes.ts";
import { keyTypes, type Row } from "./key-types.ts";
import { hasCode } from "./update-key.ts";

/** A page of a key, as returned by GET /v1/keys/{key}. */
interface KeyPage {
  readonly type: string;
  readonly ttl: number | null;
  readonly version: string;
  readonly size: number;
  readonly value: unknown;
  readonly cursor: string | null;
}

/** The last page that was loaded, with the rows of all pages. */
export interface KeyRecord extends KeyPage {
  readonly rows: readonly Row[];
  readonly pageCount: number;
  /** When the key expires on the browser's clock. */
  readonly endMs: number | null;
}

/** Returns the URL of a key. The name is in the query, because a path cannot be `.` or `..`. */
export function keyUrl(db: number, key: Bytes): string {
  return `/v1/keys/?db=${db}&key=${encodeKey(key)}`;
}

/** Converts a TTL in seconds that has just been read to a time on the browser's clock. */
export function endOf(ttl: number | null): number | null {
  return ttl === null ? null : Date.now() + ttl * 1000;
}

/**
 * Loads pages after those of `before` until there are `pageCount`. Resolves with null if the key
 * does not exist.
 * @throws ApiError
 */
export async function loadKey(
  db: number,
  key: Bytes,
  pageCount: number,
  before: KeyRecord | null = null,
): Promise<KeyRecord | null> {
  const url = `${keyUrl(db, key)}&cursor=${before?.cursor ?? 0}`;
  const page = await requestJson<KeyPage>("GET", url).catch((error: unknown) => {
    if (hasCode(error, "NOT_FOUND")) return null;
    throw error;
  });
  if (page === null) return null;
  if (before !== null && before.type !== page.type) return loadKey(db, key, pageCount);
  const earlier = before?.rows ?? [];
  const rows = [...earlier, ...(keyTypes[page.type]?.rows(page.value, earlier.length) ?? [])];
  const record = {
    ...page,
    // A later page can repeat an element if the key has changed.
    rows: [...new Map(rows.map((row) => [JSON.stringify(row.id), row])).values()],
    pageCount: (before?.pageCount ?? 0) + 1,
    endMs: endOf(page.ttl),
  };
  const isComplete = page.cursor === null || record.pageCount >= pageCount;
  return isComplete ? record : loadKey(db, key, pageCount, record);
}
