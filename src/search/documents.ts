// How search reads stored documents, and how its long computations pause.

/**
 * A computation that yields at least about once per millisecond, so that its driver can let other
 * work run. If it yields a promise, the driver must wait for that.
 */
export type Steps<Result> = Generator<Promise<unknown> | undefined, Result, void>;

/** A hash without its expired fields. Returned bytes stay valid. */
export interface HashDocument {
  readonly on: "HASH";
  get(field: string): Uint8Array | null;
  entries(): Steps<(readonly [name: string, value: Uint8Array])[]>;
}

export interface JsonDocument {
  readonly on: "JSON";
  /** Returns the JSON text of each value that a JSONPath selects. */
  select(path: string): Uint8Array[];
  /** The same with pauses, for the paths that a query names. */
  selectInSteps?(path: string): Steps<Uint8Array[]>;
}

export type StoredDocument = HashDocument | JsonDocument;

/** The documents of a shard, at the instant of an index snapshot. */
export interface DocumentSource {
  /**
   * The key must be in the snapshot. The document is valid until the next call.
   *
   * @param isReturned Whether the query keeps what it reads, which then counts as its memory.
   */
  load(key: string, isReturned?: boolean): Steps<StoredDocument>;
}

/** A query or definition that is invalid or beyond a limit. The message is the error reply. */
export class SearchError extends Error {
  override readonly name = "SearchError";
}
