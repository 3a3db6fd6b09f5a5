// The events of the change feed, and their decoding from the reply to `KV.CHANGES`.
import { type ReplyOrError, textOrBytes } from "../../resp/values.ts";

/** One event of the change feed: a change to one key, or to all keys. */
export interface Change {
  /** The position in the feed. Pass it as `from` to resume after this change, on any node. */
  readonly id: string;
  /**
   * The event name, as in Redis keyspace notifications: `set`, `hset`, `del`, `expired`, `flushdb`
   * and so on. The `copy` option adds three events for the initial snapshot: `reset` (discard all
   * keys that you have), `copy` (the current state of one key) and `copied` (the snapshot is
   * complete).
   */
  readonly event: string;
  /** The number of the logical database. */
  readonly database: number;
  /** The key, or null if the event applies to all keys. Invalid UTF-8 remains a `Buffer`. */
  readonly key: string | null;
  /** The key as bytes, or null if the event applies to all keys. */
  readonly keyBytes: Buffer | null;
  /**
   * A command that applies this change to a copy of the data, such as `["HSET", "user:1", "name",
   * "ann"]`. It is null for `reset` and `copied`. It is also null if the command would be too
   * large; in that case, read the key instead. An argument that is not valid UTF-8 is a `Buffer`.
   */
  readonly command: readonly string[] | null;
  /** The command as bytes. */
  readonly commandBytes: readonly Buffer[] | null;
  /** The version of the key after the change, as used in the HTTP `If-Match` header. */
  readonly version: string;
  /** True if more changes of the same transaction follow. */
  readonly more: boolean;
}

type RawChange = readonly [Buffer, Buffer, number, Buffer | null, Buffer[] | null, Buffer, number];

/** Decodes one event of a reply to `KV.CHANGES` that was read as bytes. */
export function changeFrom(raw: ReplyOrError): Change {
  const [id, event, database, keyBytes, commandBytes, version, more] = raw as RawChange;
  return {
    id: id.toString(),
    event: event.toString(),
    database,
    key: keyBytes && textOrBytes(keyBytes),
    keyBytes,
    command: commandBytes?.map(textOrBytes) ?? null,
    commandBytes,
    version: version.toString(),
    more: more === 1,
  };
}
