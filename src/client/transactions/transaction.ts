// The handle that a transaction's callback receives.
import { type Duration, keysOf, millisecondsOf } from "../key-arguments.ts";
import { msetArguments, type SetArguments, setCommand, type SetValues } from "../set-command.ts";
import type { Reply, Word } from "../../resp/values.ts";
import type { Attempt } from "./attempt.ts";
import type { HashFields, HashShape } from "../collections.ts";
import type { QueueOptions } from "../queue/queue.ts";
import {
  hashIn,
  listIn,
  membersIn,
  queueIn,
  sortedSetIn,
  streamIn,
  type TransactionHash,
  type TransactionList,
  type TransactionMembers,
  type TransactionQueue,
  type TransactionSortedSet,
  type TransactionStream,
} from "./transaction-handles.ts";
import { TransactionJson } from "./transaction-json.ts";
import { limitArguments } from "../input/argument-limits.ts";
import { anArray, checked } from "../input/checks.ts";

/** Options of `Database.transaction`. */
export interface TransactionOptions {
  /** The maximum number of attempts before the call fails with `CONFLICT`. Default: 32. */
  readonly attempts?: number;
  /**
   * Commits with an idempotency token. If a node or the network fails during the commit, the
   * library can then look up the outcome instead of failing with `UNCERTAIN`. The cluster stores a
   * few hundred bytes per transaction for 15 minutes. Default: the `retryWrites` of `connect`.
   */
  readonly once?: boolean;
  /** Cancels the transaction before it commits. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/**
 * The handle that `Database.transaction` passes to its callback. Writes are buffered until the
 * commit. Reads run immediately, and see the transaction's earlier writes.
 */
export class Transaction {
  readonly #attempt: Attempt;

  static {
    limitArguments(
      "tx",
      this.prototype,
      { get: 1, getBytes: 1, ttl: 1 },
      {
        incr: 2,
        expire: 2,
        mset: 1,
        hash: 1,
        list: 1,
        members: 1,
        sortedSet: 1,
        stream: 1,
        json: 1,
        queue: 2,
      },
    );
  }

  /** @internal */
  constructor(attempt: Attempt) {
    this.#attempt = attempt;
  }

  /**
   * Reads and watches a key. Resolves with its value as a string, or with null if it does not
   * exist. The transaction is retried if the key changes before the commit.
   */
  get(key: string): Promise<string | null> {
    return this.#read(["GET", key]);
  }

  /** Like {@link get}, but resolves with the value as bytes. */
  getBytes(key: string): Promise<Buffer | null> {
    return this.#read(["GET", key], true);
  }

  /** Reads and watches several keys. The result has null for each key without a string value. */
  mget(keys: readonly string[]): Promise<(string | null)[]>;
  async mget(first: readonly string[], ...more: readonly string[]): Promise<(string | null)[]> {
    const keys = keysOf(first, more);
    return keys.length === 0 ? [] : this.#read(["MGET", ...keys]);
  }

  /** Watches keys or arrays of keys, and resolves with the number of them that exist. */
  async exists(...given: readonly (string | readonly string[])[]): Promise<number> {
    const keys = given.flat();
    return keys.length === 0 ? 0 : this.#read(["EXISTS", ...keys]);
  }

  /** Watches a key, and resolves with its TTL as `Database.ttl` does. */
  async ttl(key: string): Promise<number | null> {
    const ms = await this.#read<number>(["PTTL", key]);
    if (ms === -2) return null;
    return ms === -1 ? Infinity : ms;
  }

  /**
   * Runs any read command, and resolves with its reply. The transaction is retried if the
   * command's own keys or `keys` change before the commit. A command that may write, or that is not
   * about data, fails with `BAD_CALL`.
   *
   * @example
   * const all = await tx.read([], "HGETALL", "user:7");
   */
  async read(keys: readonly string[], ...words: readonly Word[]): Promise<Reply> {
    checked("the keys of tx.read", keys, anArray);
    return (await this.#attempt.read(keys, words, false)) as Reply;
  }

  /** Buffers a `SET` for the commit. */
  set(key: string, value: Word, ...options: SetArguments): void {
    this.#attempt.write(setCommand(key, value, options));
  }

  /** Buffers a `DEL` of keys or arrays of keys for the commit. */
  del(...given: readonly (string | readonly string[])[]): void {
    const keys = given.flat();
    if (keys.length > 0) this.#attempt.write(["DEL", ...keys]);
  }

  /** Buffers an `INCRBY` for the commit. */
  incr(key: string, by: number | bigint = 1): void {
    return this.#attempt.writeWithoutResult(["INCRBY", key, by]);
  }

  /** Buffers a new TTL for the commit. The forms of the TTL are those of `Database.expire`. */
  expire(key: string, ttl: number | Duration): void {
    const ttlMs = millisecondsOf(ttl);
    this.#attempt.write(ttlMs === Infinity ? ["PERSIST", key] : ["PEXPIRE", key, ttlMs]);
  }

  /** Buffers an `MSET` for the commit. */
  mset(values: SetValues): void {
    const args = msetArguments(values);
    if (args.length > 0) this.#attempt.write(["MSET", ...args]);
  }

  /** Returns a handle for the hash at a key. */
  hash<T extends HashShape<T> = HashFields>(key: string): TransactionHash<T> {
    return hashIn(this.#attempt, key);
  }

  /** Returns a handle for the list at a key. */
  list(key: string): TransactionList {
    return listIn(this.#attempt, key);
  }

  /** Returns a handle for the set at a key. */
  members(key: string): TransactionMembers {
    return membersIn(this.#attempt, key);
  }

  /** Returns a handle for the sorted set at a key. */
  sortedSet(key: string): TransactionSortedSet {
    return sortedSetIn(this.#attempt, key);
  }

  /** Returns a handle for the stream at a key. */
  stream(key: string): TransactionStream {
    return streamIn(this.#attempt, key);
  }

  /** Returns a handle for the JSON document at a key. */
  json<T = unknown>(key: string): TransactionJson<T> {
    return new TransactionJson(this.#attempt, key);
  }

  /**
   * Returns a handle that adds jobs to a queue. Of the options, only `prefix` has an effect.
   *
   * @example
   * tx.json<Order>("order:7").set(order);
   * tx.queue<{ id: number }>("shipping").add({ id: 7 });
   */
  queue<T = unknown>(name: string, options: QueueOptions = {}): TransactionQueue<T> {
    return queueIn(this.#attempt, name, options);
  }

  /** Buffers any write command for the commit. */
  write(...words: readonly Word[]): void {
    this.#attempt.write(words);
  }

  #read<T>(command: readonly Word[], asBytes = false): Promise<T> {
    return this.#attempt.read([], command, asBytes) as Promise<T>;
  }
}
