// `db.prefix`: bulk operations on all keys that start with a prefix.
import { DbError } from "../base/errors.ts";
import { requireKnownOptions, warnOfUnknownOptions } from "./known-options.ts";
import { type DatabaseLink, RetryPolicy } from "./link.ts";
import { type PrefixAction, type PrefixProgress, prefixSteps } from "../recipes/prefix-scan.ts";
import { isBytes, valueOrThrow } from "../resp/values.ts";

export type { PrefixProgress };

/** Options of the methods of {@link Prefix}. */
export interface PrefixOptions {
  /** Called after each step with the progress so far. */
  readonly onProgress?: (progress: PrefixProgress) => void;
  /**
   * Stops the operation after the current step. The call then rejects with the signal's reason.
   * Completed steps are not rolled back.
   */
  readonly signal?: AbortSignal;
  /** Resumes a stopped operation. Pass the `cursor` of its last progress report. */
  readonly cursor?: string;
}

/**
 * Bulk operations on all keys with a prefix. Create it with `Database.prefix`.
 *
 * Each operation scans the whole database in steps and is not atomic. Keys that are created or
 * deleted during the scan may or may not be included. `delete` and `expire` reject an unknown
 * option with `BAD_CALL`.
 */
export class Prefix {
  readonly #link: DatabaseLink;
  readonly #prefix: string | Uint8Array;

  constructor(link: DatabaseLink, prefix: string | Uint8Array) {
    if (typeof prefix !== "string" && !isBytes(prefix)) {
      throw new DbError("BAD_CALL", "prefix must be a string or a Uint8Array");
    }
    this.#link = link;
    this.#prefix = prefix;
  }

  /** Resolves with the number of matching keys. */
  async count(options: PrefixOptions = {}): Promise<number> {
    return (await this.#run({ name: "count" }, options)).keys;
  }

  /** Resolves with the number of matching keys and their total `MEMORY USAGE` in bytes. */
  measure(options: PrefixOptions = {}): Promise<{
    /** The number of keys. */
    keys: number;
    /** Their total size in bytes. */
    bytes: number;
  }> {
    return this.#run({ name: "measure" }, options);
  }

  /** Deletes the matching keys, and resolves with the number of deleted keys. */
  async delete(options: PrefixOptions = {}): Promise<number> {
    return (await this.#run({ name: "delete" }, options)).keys;
  }

  /**
   * Sets the TTL of each matching key to `ttlMs` milliseconds, counted from when the scan reaches
   * the key. Existing TTLs are replaced. Resolves with the number of keys.
   */
  async expire(ttlMs: number, options: PrefixOptions = {}): Promise<number> {
    return (await this.#run({ name: "expire", ttlMs }, options)).keys;
  }

  async #run(
    action: PrefixAction,
    options: PrefixOptions,
  ): Promise<{ keys: number; bytes: number }> {
    // An ignored option such as `dryRun` would delete keys that the caller meant to keep.
    const deletes = action.name === "delete" || action.name === "expire";
    const check = deletes ? requireKnownOptions : warnOfUnknownOptions;
    check(`prefix.${action.name}`, options, ["onProgress", "signal", "cursor"]);
    const { onProgress, signal, cursor } = options;
    signal?.throwIfAborted();
    // Steps are idempotent, so they can be retried after a lost connection.
    const steps = prefixSteps(
      async (commands) =>
        (await this.#link.callAll(commands, true, RetryPolicy.idempotent)).map(valueOrThrow),
      this.#prefix,
      action,
      cursor,
    );
    let [keys, bytes] = [0, 0];
    for await (const progress of steps) {
      ({ keys, bytes } = progress);
      onProgress?.(progress);
      if (progress.cursor !== null) signal?.throwIfAborted();
    }
    return { keys, bytes };
  }
}
