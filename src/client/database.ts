// The public `Database` interface, which embedded and remote databases both implement.
import type { DbError } from "../base/errors.ts";
import type { Changes, ChangesOptions } from "./changefeed/changes.ts";
import type { CachedReads } from "./cache/caching-reader.ts";
import type {
  HashFields,
  HashMap,
  HashShape,
  List,
  Members,
  SortedSet,
  Stream,
} from "./collections.ts";
import type { JsonDocument } from "./json.ts";
import type { Duration } from "./key-arguments.ts";
import type { Command } from "./link.ts";
import type { Lock, LockOptions } from "./lock.ts";
import type { LimitVerdict, RateLimit } from "./rate-limit.ts";
import type { Prefix } from "./prefix.ts";
import type { Queue, QueueOptions } from "./queue/queue.ts";
import type { ScanOptions } from "./scan.ts";
import type { Script, ScriptOptions } from "./script.ts";
import type { SearchIndexOptions } from "./search/index-fields.ts";
import type { FoundHash, SearchIndex } from "./search/search-index.ts";
import type { Channels, SubscribeOptions, Subscription } from "./subscription.ts";
import type { Transaction, TransactionOptions } from "./transactions/transaction.ts";
import type { BytesReply, Reply, Word } from "../resp/values.ts";
import type { Watch, WatchOptions } from "./watch.ts";
import type { Fields } from "./input/fields.ts";

/** Options of {@link Database.set}. */
export interface SetOptions {
  /** The time to live (TTL) in milliseconds. By default, the key does not expire. */
  readonly ttlMs?: number;
  /** Keeps the key's current TTL instead of removing it (`KEEPTTL`). */
  readonly keepTtl?: boolean;
  /** Writes only if the key does not exist (`NX`). */
  readonly ifAbsent?: boolean;
  /** Writes only if the key exists (`XX`). */
  readonly ifPresent?: boolean;
  /** Writes only if the key currently has this value (`IFEQ`). */
  readonly ifEquals?: string | Uint8Array;
  /** The Redis spelling of `ifAbsent`. */
  readonly NX?: boolean;
  /** The Redis spelling of `ifPresent`. */
  readonly XX?: boolean;
  /** The TTL in seconds, as in Redis. */
  readonly EX?: number;
  /** The Redis spelling of `ttlMs`. */
  readonly PX?: number;
  /** The Unix time in seconds at which the key expires. */
  readonly EXAT?: number;
  /** The Unix time in milliseconds at which the key expires. */
  readonly PXAT?: number;
  /** The Redis spelling of `keepTtl`. */
  readonly KEEPTTL?: boolean;
}

/** Options of {@link Database.batch}. */
export interface BatchOptions {
  /**
   * Runs the commands as one `MULTI`/`EXEC` block: either all run or none does, and no other
   * command runs between them. If a command fails while it runs, its error takes its place in the
   * result and the others are not rolled back. For rollback, use `transaction`. Default: false.
   */
  readonly atomic?: boolean;
}

/**
 * A Kvorum database, either embedded (`open`) or remote (`connect`).
 *
 * Any number of calls can be in flight. By default, each call is linearizable: it sees every write
 * that was acknowledged before the call started. Calls on the same key take effect in the order in
 * which they were made.
 *
 * Calls fail with a `DbError` that has a stable `code`. After `UNCERTAIN`, the write may or may not
 * have been applied. After any other code, it was not applied, except that a failed script that is
 * not atomic keeps its earlier writes. The codes are listed in docs/reference/errors.md.
 *
 * A value is stored as given, or the call fails with `BAD_CALL`, as it does for an unknown option.
 * What a read returns can be written back: in place of a string, bytes that are not valid UTF-8 are
 * returned as a `Buffer`, and in place of a number, an integer beyond 2^53 is a `bigint`.
 *
 * Below, `retryMs` is the option of `connect` that limits how long a call is retried.
 */
export interface Database extends AsyncDisposable {
  /**
   * Resolves with the value of a key as a UTF-8 string, or with null if the key does not exist.
   *
   * @example
   * await db.set("greeting", "hello");
   * await db.get("greeting"); // "hello"
   * @throws DbError `WRONGTYPE` if the value is not a string.
   */
  get(key: string | Uint8Array): Promise<string | null>;
  /** Like {@link get}, but resolves with the value as bytes. */
  getBytes(key: string | Uint8Array): Promise<Buffer | null>;
  /**
   * Sets a key to a value. Resolves with true, or with false if a condition in `options` was not
   * met and nothing was written.
   *
   * @example
   * await db.set("session:7", "ann", { ttlMs: 60_000, ifAbsent: true });
   */
  set(
    key: string | Uint8Array,
    value: string | number | bigint | Uint8Array,
    options?: SetOptions,
  ): Promise<boolean>;
  /** Deletes keys or arrays of keys, and resolves with the number of keys that existed. */
  del(
    ...keys: readonly (string | Uint8Array | readonly (string | Uint8Array)[])[]
  ): Promise<number>;
  /** Resolves with the number of the given keys that exist. It also accepts arrays of keys. */
  exists(
    ...keys: readonly (string | Uint8Array | readonly (string | Uint8Array)[])[]
  ): Promise<number>;
  /**
   * Adds the integer `by` (default 1) to a key, and resolves with the result. A missing key counts
   * as 0.
   *
   * @throws DbError `ERR` if the value is not an integer or would overflow.
   */
  incr(key: string | Uint8Array, by?: number | bigint): Promise<number>;
  /**
   * Sets the TTL of a key. A plain number means **milliseconds**, unlike in Redis's `EXPIRE`, and
   * `Infinity` removes the TTL. Resolves with false if the key does not exist.
   *
   * @example
   * await db.expire("session:7", { seconds: 60 });
   */
  expire(key: string | Uint8Array, ttlMs: number | Duration): Promise<boolean>;
  /**
   * Resolves with the remaining TTL of a key in milliseconds, with `Infinity` if the key does not
   * expire, or with null if it does not exist.
   */
  ttl(key: string | Uint8Array): Promise<number | null>;
  /** Reads several keys atomically. The result has null for each key without a string value. */
  mget(keys: readonly (string | Uint8Array)[]): Promise<(string | null)[]>;
  /** Sets several keys atomically. */
  mset(values: Fields<Word>): Promise<void>;

  /**
   * Returns a handle for a hash with the fields of `T`, which is not validated at run time.
   *
   * @example
   * await db.hash<{ plan: "free" | "pro"; visits: number }>("user:7").incr("visits");
   */
  hash<T extends HashShape<T> = HashFields>(key: string): HashMap<T>;
  /** Returns a handle for the hash at a key. This sends no command. */
  hash(key: string): HashMap;
  /** Returns a handle for the list at a key. This sends no command. */
  list(key: string): List;
  /** Returns a handle for the set at a key. This sends no command. */
  members(key: string): Members;
  /** Returns a handle for the sorted set at a key. This sends no command. */
  sortedSet(key: string): SortedSet;
  /** Returns a handle for the stream at a key. This sends no command. */
  stream(key: string): Stream;
  /** Returns a handle for the JSON document at a key. `T` is not validated at run time. */
  json<T = unknown>(key: string): JsonDocument<T>;
  /**
   * Returns a handle for a search index over JSON documents of type `T`, which is not validated at
   * run time. This sends no command. See docs/guides/search.md.
   *
   * @example
   * const products = db.index<{ name: string; price: number }>("products", {
   *   on: "json",
   *   prefix: "product:",
   *   fields: { name: "text", price: "number" },
   * });
   * await products.create();
   * const { hits } = await products.search({ text: "boots", where: { price: { max: 90 } } });
   * @throws DbError `BAD_CALL` for an invalid or unknown option.
   */
  index<T = Record<string, unknown>>(
    name: string,
    options: SearchIndexOptions<T, "json">,
  ): SearchIndex<T>;
  /** Returns a handle for a search index over hashes with the fields of `T`. */
  index<T extends HashShape<T> = HashFields>(
    name: string,
    options: SearchIndexOptions<T, "hash">,
  ): SearchIndex<T, FoundHash<T>>;
  /**
   * Returns a handle for a job queue with at-least-once delivery: if a worker dies, its jobs are
   * delivered again. See docs/guides/queues.md.
   *
   * @example
   * const mail = db.queue<{ to: string }>("mail", { attempts: 3 });
   * await mail.add({ to: "ann" }, { delayMs: 60_000 });
   * for await (const job of mail.work()) await send(job.data);
   * @throws DbError `BAD_CALL` if the name contains braces, or if an option is out of range.
   */
  queue<T = unknown>(name: string, options?: QueueOptions): Queue<T>;

  /**
   * Runs any command, and resolves with its reply. Strings in the reply are decoded as UTF-8.
   *
   * @example
   * await db.command("GEOADD", "places", 13.4, 52.5, "berlin"); // 1
   * @throws DbError The server's error reply, or `BAD_COMMAND` for a command that changes the state
   *   of the shared connection, such as `MULTI`, `SUBSCRIBE` or `SELECT`.
   */
  command(...words: readonly Word[]): Promise<Reply>;
  /** Like {@link command}, but strings in the reply are returned as bytes. */
  commandBytes(...words: readonly Word[]): Promise<BytesReply>;
  /**
   * Runs a write with an idempotency token, so that it is applied exactly once. Later calls with
   * the same token within 15 minutes return the first reply. If a reply is lost, the library
   * retries automatically.
   *
   * @example
   * await db.once(`order:${order.id}`, "INCRBY", "sold", order.pieces);
   * @throws DbError `TOKENUSED` if the token was used for a different command, or `UNCERTAIN` if no
   *   reply arrives within `retryMs`. After `UNCERTAIN`, call it again with the same token.
   */
  once(token: string, ...words: readonly Word[]): Promise<Reply>;
  /**
   * Wraps a Lua script in a function with named keys and arguments. The `reply` option converts the
   * script's reply into the result. See docs/guides/lua-scripting.md.
   *
   * @example
   * const sell = db.script("return redis.call('DECRBY', KEYS[1], ARGV[1])", {
   *   keys: ["stock"],
   *   args: ["pieces"],
   *   reply: Number,
   * });
   * await sell({ stock: "apples", pieces: 2 }); // a number
   */
  script<Keys extends string = "keys", Args extends string = "args", Result = Reply>(
    source: string,
    options?: ScriptOptions<Keys, Args, Result>,
  ): Script<Keys, Args, Result>;
  /**
   * Sends commands as a pipeline, and resolves with their replies in order. A command that fails
   * has a `DbError` in its place.
   *
   * @throws DbError `BAD_COMMAND` if a command would change the state of the shared connection.
   */
  batch(commands: readonly Command[], options?: BatchOptions): Promise<(Reply | DbError)[]>;
  /**
   * Runs a serializable transaction, and resolves with the result of `run`. Writes are buffered and
   * committed atomically after `run` resolves, and reads see the earlier ones. If a key that `run`
   * read has changed by then, `run` is called again, so it should have no other side effects. If
   * `run` throws, nothing is written.
   *
   * If a write fails, the other writes are rolled back and its error is thrown.
   * @example
   * await db.transaction(async (tx) => {
   *   const stock = Number(await tx.get("stock"));
   *   if (stock === 0) throw new Error("sold out");
   *   tx.set("stock", stock - 1);
   * });
   * @throws DbError `CONFLICT` if all attempts conflicted. Nothing was written in that case.
   */
  transaction<T>(
    run: (tx: Transaction) => Promise<T> | T,
    options?: TransactionOptions,
  ): Promise<T>;
  /**
   * Iterates over keys in no particular order. Each key is returned once. A key that exists during
   * the whole scan is always returned; keys that are created or deleted during the scan may or may
   * not be.
   *
   * @example
   * for await (const key of db.scan({ prefix: "session:" })) await db.del(key);
   */
  scan(options?: ScanOptions): AsyncGenerator<string, void, undefined>;
  /**
   * Returns a handle to count, measure, expire or delete all keys with a literal prefix. The work
   * is done in small steps, so other clients are not blocked.
   *
   * @example
   * await db.prefix("cache:").delete({ onProgress: ({ done }) => bar.update(done) }); // 18204
   * @throws DbError `BAD_CALL` if the prefix is neither a string nor bytes.
   */
  prefix(prefix: string | Uint8Array): Prefix;
  /**
   * Publishes a Pub/Sub message to the subscribers of a channel on all nodes. Resolves with the
   * number of subscribers.
   *
   * @example
   * await db.publish("news", "hello"); // 2
   * @throws DbError `NOPERM` if the user may not use the channel.
   */
  publish(channel: string, message: string | Uint8Array): Promise<number>;
  /**
   * Subscribes to Pub/Sub channels or patterns. Messages of each publisher arrive in order. The
   * subscription starts immediately and is active once `ready` resolves. If the connection breaks,
   * the library reconnects and calls `onGap`, because messages may have been missed.
   *
   * @example
   * const news = db.subscribe("news");
   * await news.ready;
   * await db.publish("news", "hello");
   * for await (const { channel, text } of news) console.log(channel, text);
   * @throws DbError `BAD_CALL` if no channel or pattern is given. The loop throws `NOPERM`, or
   *   `UNREACHABLE` if no node is reachable for `retryMs`.
   */
  subscribe(channels: Channels, options?: SubscribeOptions): Subscription;
  /**
   * Yields the current value of a key, and then the new value whenever it changes. The value is
   * null while the key does not exist. Intermediate values can be skipped, but the latest value is
   * always delivered.
   *
   * @example
   * for await (const text of db.watch("settings")) apply(text);
   * @throws DbError `BAD_CALL` for an invalid `maxAgeMs`. The loop throws the same errors as `get`,
   *   including `UNREACHABLE` if no node is reachable for `retryMs`.
   */
  watch(key: string | Uint8Array, options?: WatchOptions): Watch<string | null>;
  /**
   * Yields the current values of several keys, and then all of their values whenever one changes.
   * The keys are read atomically, as with `mget`.
   *
   * @example
   * for await (const [price, currency] of db.watch(["price", "currency"])) show(price, currency);
   */
  watch<const Keys extends readonly (string | Uint8Array)[]>(
    keys: Keys,
    options?: WatchOptions,
  ): Watch<{ -readonly [At in keyof Keys]: string | null }>;
  /** Like `watch` for one key, but yields the value as bytes. */
  watchBytes(key: string | Uint8Array, options?: WatchOptions): Watch<Buffer | null>;
  /** Like `watch` for several keys, but yields the values as bytes. */
  watchBytes<const Keys extends readonly (string | Uint8Array)[]>(
    keys: Keys,
    options?: WatchOptions,
  ): Watch<{ -readonly [At in keyof Keys]: Buffer | null }>;
  /**
   * Reads the change feed, for change data capture (CDC). The loop receives every change of a key
   * once and in order, even across reconnects and failovers. The feed requires the
   * `changefeed-retention` setting, or the `changefeedRetention` option of `open`. See
   * docs/guides/change-data-capture.md.
   *
   * @example
   * for await (const change of db.changes({ prefix: "user:", copy: true, consumer: "search" })) {
   *   await index.update(change.key, change.command); // ["HSET", "user:1", "name", "ann"]
   * }
   * @throws DbError `BAD_CALL` for an invalid option. The loop throws `NO_FEED` if the feed is
   *   disabled, `TOO_OLD` if the position is no longer retained (`facts.oldest` is the oldest one
   *   that is), `NOPERM`, or `UNREACHABLE` if no node is reachable for `retryMs`.
   */
  changes(options?: ChangesOptions): Changes;
  /**
   * Checks and consumes a rate limit that all clients share, and resolves with whether the request
   * is allowed. The limit refills continuously instead of in fixed windows.
   *
   * @example
   * const { isAllowed, retryAfterMs } = await db.limit("api:ann", { count: 100, perMs: 60_000 });
   * @throws DbError `BAD_CALL` if an option is out of range.
   */
  limit(key: string | Uint8Array, limit: RateLimit): Promise<LimitVerdict>;
  /**
   * Acquires a distributed lock, which is renewed automatically until it is released. Its fencing
   * token, `fence`, is greater than that of every earlier holder, so the protected resource can
   * reject a holder that has lost the lock. See docs/guides/locks-and-rate-limits.md.
   *
   * @example
   * await using lock = await db.lock("report", { ttlMs: 10_000 });
   * await store.write(report, lock.fence);
   * @throws DbError `LOCKED` if the lock is still held after `waitMs`, or `BAD_CALL` for an invalid
   *   option.
   */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  /**
   * Closes the database. It waits for commands in flight, and stops subscriptions, watches, change
   * feeds and queue workers. It does not wait for running jobs, which are delivered again. Later
   * calls fail with `CLOSED`.
   */
  close(): Promise<void>;
}

/**
 * A database with a client-side cache in this process. Only reads through `cached` use the cache.
 * `get` and all other calls keep their consistency guarantees.
 */
export interface CachingDatabase extends Database {
  /**
   * Reads that are served from the cache when possible, and so may be slightly stale. The server
   * invalidates a cached value when its key changes, which takes about as long as a reply. Writes
   * through this database object are visible immediately.
   *
   * @example
   * await db.cached.get("settings"); // from the server
   * await db.cached.get("settings"); // from this process, until the key changes
   */
  readonly cached: CachedReads;
}
