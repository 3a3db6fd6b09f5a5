// `db.cached`: serves reads from the client-side cache. The server sends invalidations over the
// connection that read the key (`CLIENT TRACKING`), so nothing is cached while that connection is
// down.
import type { ConnectOptions, ConnectionTarget } from "../connect-options.ts";
import { isTransientError, type DatabaseLink, RetryPolicy, latestOf } from "../link.ts";
import { textOrBytes } from "../../resp/values.ts";
import type { RespClient } from "../resp-client.ts";
import { ConnectionError } from "../remote-connection.ts";
import { ClientCache } from "./client-cache.ts";
import type { InvalidationHandler } from "./tracked-reads.ts";
import { TrackingSockets } from "./tracking-sockets.ts";
import { limitArguments } from "../input/argument-limits.ts";
import { aPositiveNumber, checked } from "../input/checks.ts";
import { checkOptions } from "../input/options.ts";
import { encodeWord } from "../input/words.ts";

/** A key to read through the cache, as text or bytes. */
type CachedKey = string | Uint8Array;

/** The limits of the client-side cache. */
export interface CacheOptions {
  /** The maximum size of the cache in bytes, including keys. */
  readonly bytes: number;
  /**
   * How long a cached value may be used, in milliseconds. This bounds staleness if the node that
   * sends invalidations is partitioned from the cluster. Default: 10,000.
   */
  readonly maxAgeMs?: number;
}

/** Reads through the client-side cache, which may be stale. See `CachingDatabase`. */
export interface CachedReads {
  /** Resolves with the possibly stale value of a key as a string, or null if it is missing. */
  get(key: CachedKey): Promise<string | null>;
  /** Resolves with the possibly stale value of a key as bytes, or null if it is missing. */
  getBytes(key: CachedKey): Promise<Buffer | null>;
}

const MAX_AGE_MS = 10_000;
/** The connection is closed if a reply takes longer than this. */
const REPLY_MS_MAX = 2_000;
/**
 * Longer keys are not cached. Every argument of a write is checked as a possible key, and this
 * limit skips the long ones, which are mostly values.
 */
const NAME_BYTES_MAX = 1024;
/** After a connection failure, reads bypass the cache for this long. */
const RECONNECT_MS = 500;

export class CachingReader implements CachedReads {
  readonly #link: DatabaseLink;
  readonly #sockets: TrackingSockets;
  readonly #cache: ClientCache;
  /** The reads in flight. An invalidation removes a read, so that its result is not cached. */
  readonly #pendingReads = new Map<string, Promise<Buffer | null>>();
  #connection: RespClient | null = null;
  /** `Infinity` while a connection is being opened. */
  #reconnectAtMs = 0;
  #isClosed = false;

  static {
    limitArguments("db.cached", this.prototype, { get: 1, getBytes: 1 });
  }

  constructor(
    link: DatabaseLink,
    target: ConnectionTarget,
    options: ConnectOptions,
    cache: CacheOptions,
  ) {
    checkOptions("cache", cache, { bytes: aPositiveNumber, maxAgeMs: aPositiveNumber });
    const { bytes, maxAgeMs = MAX_AGE_MS } = cache;
    checked("cache.bytes", bytes, aPositiveNumber);
    this.#link = link;
    this.#sockets = new TrackingSockets(target, options);
    this.#cache = new ClientCache(bytes, maxAgeMs);
  }

  /** @throws DbError if the server rejects tracking, because nothing could ever be cached. */
  async open(): Promise<void> {
    try {
      await this.#connect();
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      if (error.rejection !== null && !isTransientError(error.rejection)) throw error.rejection;
    }
  }

  async get(key: CachedKey): Promise<string | null> {
    if (typeof key === "string") {
      const entry = this.#cache.find(key, this.#link.clock.monotonicMs());
      if (entry !== undefined) {
        const text = entry.value && (entry.text ?? textOrBytes(entry.value));
        // Bytes are not kept, because the caller may modify them.
        if (typeof text === "string") entry.text = text;
        return text;
      }
    }
    const value = await this.#read(key);
    return value && textOrBytes(value);
  }

  async getBytes(key: CachedKey): Promise<Buffer | null> {
    const value = await this.#read(key);
    // Return a copy, because the caller may modify the buffer.
    return value && Buffer.from(value);
  }

  /** Invalidates keys, so that the application sees its own writes. Null invalidates all keys. */
  invalidate(keys: readonly string[] | null): void {
    if (keys === null) {
      this.#cache.clear();
      this.#pendingReads.clear();
      return;
    }
    for (const key of keys) {
      this.#cache.delete(key);
      this.#pendingReads.delete(key);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#connection?.close();
  }

  async #read(key: CachedKey): Promise<Buffer | null> {
    const name = cacheKeyOf(encodeWord(key));
    const nowMs = this.#link.clock.monotonicMs();
    const entry = name === null ? undefined : this.#cache.find(name, nowMs);
    if (entry !== undefined) return entry.value;
    const connection = this.#connection;
    if (connection === null) this.#connectSoon(nowMs);
    if (name === null || connection === null) return this.#readLatest(key);
    const known = this.#pendingReads.get(name);
    if (known !== undefined) return known;
    const reading = this.#readTracked(connection, name);
    this.#pendingReads.set(name, reading);
    try {
      const value = await reading;
      if (this.#pendingReads.get(name) === reading) this.#cache.set(name, value, nowMs);
      return value;
    } finally {
      if (this.#pendingReads.get(name) === reading) this.#pendingReads.delete(name);
    }
  }

  async #readTracked(connection: RespClient, name: string): Promise<Buffer | null> {
    const reply = await connection.call("GET", name).catch(() => null);
    if (reply?.kind === "bulk") return reply.bytes;
    if (reply?.kind === "nil") return null;
    // Fall back to the link, which retries or reports the error. That read is untracked, so it must
    // not be cached.
    this.#pendingReads.delete(name);
    return this.#readLatest(name);
  }

  #readLatest(key: CachedKey): Promise<Buffer | null> {
    const link = latestOf(this.#link);
    return link.call(["GET", key], RetryPolicy.idempotent, true) as Promise<Buffer | null>;
  }

  // ---- the tracking connection

  #connectSoon(nowMs: number): void {
    if (nowMs < this.#reconnectAtMs || this.#isClosed) return;
    this.#reconnectAtMs = Infinity;
    this.#connect().then(
      () => (this.#reconnectAtMs = 0),
      () => (this.#reconnectAtMs = this.#link.clock.monotonicMs() + RECONNECT_MS),
    );
  }

  async #connect(): Promise<void> {
    const onInvalidate: InvalidationHandler = (keys) => {
      if (this.#connection?.open === false) this.#connection = null;
      this.invalidate(keys && keys.map((key) => key.toString()));
    };
    const connection = await this.#sockets.connect(onInvalidate, REPLY_MS_MAX);
    if (this.#isClosed) connection.close();
    else if (connection.open) this.#connection = connection;
  }
}

/**
 * Returns a key as a string, or null if it is too long or not valid UTF-8, and so not cacheable.
 */
export function cacheKeyOf(key: CachedKey): string | null {
  if (key.length > NAME_BYTES_MAX) return null;
  const name = typeof key === "string" ? key : Buffer.from(key).toString("utf8");
  // Invalid UTF-8 becomes U+FFFD, so different keys would share a name.
  const isPlain = !name.includes("\ufffd");
  return isPlain && Buffer.byteLength(name) <= NAME_BYTES_MAX ? name : null;
}
