// Fetches whole values from their shards, and stores a whole value in the shard of its key.
import { limits } from "../../../base/limits/limits.ts";
import type { StoredEvent } from "../../../commands/internal/value-transfer.ts";
import { numberAt } from "../../../resp/reply-parts.ts";
import type { CommandRun } from "./command-run.ts";
import { contentOf, elementsOf, NOTHING } from "./replies.ts";

/** The mask of all record types. */
export const ALL_TYPES = -1;

/** What `kvorum.export-values` returns for a key. */
export interface FetchedValue {
  readonly key: Uint8Array;
  readonly type: number;
  /** The number of members of a set or sorted set. */
  readonly count: number;
  /** The size of the record. It is 0 if the key is missing or does not have a requested type. */
  readonly bytes: number;
  /** Null if the size is 0 or exceeds the budget. */
  readonly record: Uint8Array | null;
}

/**
 * Fetches values with one call for each shard. The value of the first key comes first.
 *
 * @param types A bit mask of the record types whose values are needed.
 * @param bytesMax The budget of each shard.
 */
export function fetchValues(
  run: CommandRun,
  keys: readonly Uint8Array[],
  types: number,
  bytesMax: number = limits.txnPrepareBytesMax,
): FetchedValue[] {
  const groups = run.byShard(keys, (key) => key);
  return groups.flatMap((group) => {
    const reply = run.call("kvorum.export-values", [`${types}`, `${bytesMax}`, ...group]);
    return fetchedValuesOf(reply, group);
  });
}

/** Decodes the reply of `kvorum.export-values` for these keys. */
export function fetchedValuesOf(reply: Uint8Array, keys: readonly Uint8Array[]): FetchedValue[] {
  return elementsOf(reply).map((element, at) => {
    const fields = elementsOf(element);
    const [type = 0, count = 0, bytes = 0] = fields.map((field) => numberAt(field));
    return { key: keys[at]!, type, count, bytes, record: contentOf(fields[3]) };
  });
}

/** Whether a value is needed, but has exceeded the budget. */
export function isOmitted({ bytes, record }: FetchedValue): boolean {
  return bytes > 0 && record === null;
}

/** Replaces a key with a record that has its name and database, or removes the key. */
export function storeValue(
  run: CommandRun,
  key: Uint8Array,
  record: Uint8Array | null,
  event: StoredEvent,
  database?: number,
): void {
  run.call(
    "kvorum.store-value",
    [key, event.kind, event.class, event.name, record ?? NOTHING],
    database,
  );
}

/** Stores the result of a command with the event of its row. An empty result deletes the key. */
export function storeResult(
  run: CommandRun,
  key: Uint8Array,
  record: Uint8Array | null,
  bytesMax: number = resultBytesMax(),
): void {
  const { crossShard, events } = run.command;
  const kind = typeof crossShard === "object" && crossShard.merges === true ? "changes" : "stores";
  if (record === null) run.call("del", [key]);
  else if (record.length > bytesMax) run.abortAsTooLarge();
  else storeValue(run, key, record, { ...(events as Omit<StoredEvent, "kind">), kind });
}

/** A result can be larger than what one shard sends, because it can combine several sources. */
export function resultBytesMax(): number {
  return 2 * limits.txnPrepareBytesMax;
}
