// A restore could stop between the steps of a bulk operation on a prefix, so each step also applies
// its command to a marker key. That key does not exist, but backups find it in the Raft log. The
// format is fixed, because backups contain it.

/** What a marker key says. */
export interface BulkMarker {
  readonly action: "delete" | "expire";
  readonly step: "first" | "next" | "last";
  readonly database: number;
  readonly prefix: Buffer;
}

const TAG = Buffer.from("\0kvorum-bulk:");
const FIELDS = /^(delete|expire):(first|next|last):(\d+):(\d+);/;
const FIELDS_BYTES_MAX = 32;

/** Returns a marker key. It starts with the prefix, so that the same key patterns allow it. */
export function markerKeyOf({ action, step, database, prefix }: BulkMarker): Buffer {
  return Buffer.concat([
    prefix,
    TAG,
    Buffer.from(`${action}:${step}:${database}:${prefix.length};`),
  ]);
}

/** Returns the markers in the bytes of a log entry. */
export function markersIn({ buffer, byteOffset, length }: Uint8Array): BulkMarker[] {
  const bytes = Buffer.from(buffer, byteOffset, length);
  const markers: BulkMarker[] = [];
  for (let at = bytes.indexOf(TAG); at !== -1; at = bytes.indexOf(TAG, at + 1)) {
    const from = at + TAG.length;
    const [, action, step, database, prefixBytes] =
      FIELDS.exec(bytes.toString("latin1", from, from + FIELDS_BYTES_MAX)) ?? [];
    if (!(Number(prefixBytes) <= at)) continue;
    const prefix = Buffer.from(bytes.subarray(at - Number(prefixBytes), at));
    markers.push({ action, step, database: Number(database), prefix } as BulkMarker);
  }
  return markers;
}
