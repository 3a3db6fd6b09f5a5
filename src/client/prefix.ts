// `db.prefix`: bulk operations on all keys that start with a prefix.
import { type DatabaseLink, RetryPolicy } from "./link.ts";
import { type PrefixAction, type PrefixProgress, prefixSteps } from "../recipes/prefix-scan.ts";
import { valueOrThrow } from "../resp/values.ts";
import { limitArguments } from "./input/argument-limits.ts";
import { aFunction, aKey, aName, aNumber, aSignal, checked } from "./input/checks.ts";
import { checkOptions } from "./input/options.ts";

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
 * deleted during the scan may or may not be included.
 */
export class Prefix {
  readonly #link: DatabaseLink;
  readonly #prefix: string | Uint8Array;

  static {
    limitArguments("prefix", this.prototype, { count: 1, measure: 1, delete: 1, expire: 2 });
  }

  constructor(link: DatabaseLink, prefix: string | Uint8Array) {
    checked("prefix", prefix, aKey);
    this.#link = link;
    this.#prefix = typeof prefix === "string" ? prefix : Buffer.from(prefix);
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
    checked("ttlMs", ttlMs, aNumber);
    return (await this.#run({ name: "expire", ttlMs }, options)).keys;
  }

  async #run(
    action: PrefixAction,
    options: PrefixOptions,
  ): Promise<{ keys: number; bytes: number }> {
    checkOptions(`prefix.${action.name}`, options, {
      onProgress: aFunction,
      signal: aSignal,
      cursor: aName,
    });
    const { onProgress, signal, cursor } = options;
    signal?.throwIfAborted();
    // Steps are idempotent, so they can be retried after a lost connection.
    const steps = prefixSteps(
      async (commands) =>
        (await this.#link.callAll(commands, true, RetryPolicy.idempotent)).map(valueOrThrow),
      this.#link.database,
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
