// A storage adapter for Keyv 5 and 6 and for libraries built on them, such as cache-manager. It is
// exported as `kvorum/keyv`.
import { DbError } from "../base/errors.ts";
import type { Database } from "../client/database.ts";
import type { Command } from "../client/link.ts";
import { setCommand } from "../client/set-command.ts";
import { valueOrThrow } from "../resp/values.ts";
import { clearOwnKeys, ownKeys, writeOwnKey } from "./own-keys.ts";
import { requireNoSurplus } from "../client/input/argument-limits.ts";
import { aBoolean, aNonNegativeNumber, aRecord, aString, checked } from "../client/input/checks.ts";
import { checkOptions } from "../client/input/options.ts";

/** The COUNT of each HSCAN over the hash of key names. */
const HSCAN_COUNT = "512";

/** Options of {@link KvorumStore}. */
export interface KeyvStoreOptions {
  /**
   * The namespace, which is prepended to each key with a colon. A namespace that is set on the Keyv
   * instance takes precedence. Default: `"keyv"`.
   */
  readonly namespace?: string;
  /**
   * If false, keys are stored without the namespace prefix. Default: true. This option is for Keyv
   * 6; with Keyv 5, use Keyv's own option of the same name.
   */
  readonly useKeyPrefix?: boolean;
  /**
   * Declares that the database contains only this cache. If there is no namespace, `clear()` then
   * deletes the string keys of the database instead of throwing. Default: false.
   */
  readonly ownsDatabase?: boolean;
}

/** An entry for `setMany`. Keyv 5 passes `ttl`, and Keyv 6 passes `expires`. */
interface KeyvEntry {
  /** The key, as Keyv passes it. */
  readonly key: string;
  /** The serialized value. */
  readonly value: string;
  /** The TTL in milliseconds. */
  readonly ttl?: number;
  /** The expiration as Unix time in milliseconds. */
  readonly expires?: number;
}

/**
 * A storage adapter for Keyv 5 and 6. The adapter does not close the database.
 *
 * With `useKeyPrefix: false`, keys have no prefix that distinguishes them from other keys. The
 * adapter then records their names in the hash `kvorum:keyv:NAMESPACE`, whose fields expire
 * together with the keys.
 *
 * @example
 * const cache = new Keyv({ store: new KvorumStore(db), namespace: "pages" });
 */
export class KvorumStore {
  /** Adapter settings that Keyv 5 reads. */
  readonly opts: Readonly<Record<string, unknown>> = {
    // Keyv 5 supports iteration only for the dialects that it recognizes.
    dialect: "redis",
    url: "",
  };
  #namespace: string | undefined;
  /** Each Keyv instance registers a listener, and then sets its namespace if it has one. */
  #isAttached = false;
  #isShared = false;
  readonly #db: Database;
  readonly #options: KeyvStoreOptions;
  readonly #onError: ((error: unknown) => void)[] = [];
  /**
   * Whether Keyv 6 is in use. It leaves key prefixes to the adapter, and passes expiration times
   * instead of TTLs.
   */
  #isKeyv6 = false;

  /** Creates an adapter that stores its entries in `db`. */
  constructor(db: Database, options: KeyvStoreOptions = {}) {
    requireNoSurplus("KvorumStore", 2, ...arguments);
    this.#db = checked("the database of KvorumStore", db, aRecord);
    checkOptions("KvorumStore", options, {
      namespace: aString,
      useKeyPrefix: aBoolean,
      ownsDatabase: aBoolean,
    });
    this.#options = options;
    this.#namespace = options.namespace ?? "keyv";
  }

  /** The current namespace. Keyv 5 always sets it, and Keyv 6 sets it if it has one. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  /** Sets the namespace. Each Keyv instance with another namespace needs its own store. */
  set namespace(namespace: string | undefined) {
    if (this.#isShared && namespace !== this.#namespace) {
      const text = "Keyv instances with different namespaces need separate KvorumStore objects";
      throw new DbError("BAD_CALL", text);
    }
    this.#isAttached = true;
    this.#namespace = namespace;
  }

  /**
   * The features of this adapter. Only Keyv 6 reads this property, so reading it switches the
   * adapter to Keyv 6 behavior.
   */
  get capabilities(): {
    /** The adapter accepts absolute expiration times. */
    readonly expires: true;
  } {
    this.#isKeyv6 = true;
    return { expires: true };
  }

  /** Registers a listener for errors of `get`, which Keyv 5 does not emit itself. */
  on(event: string, listener: (error: unknown) => void): this {
    this.#isShared ||= this.#isAttached;
    this.#isAttached ||= this.#isKeyv6;
    if (event === "error" && !this.#isKeyv6) this.#onError.push(listener);
    return this;
  }

  /** Resolves with the value of a key, or with undefined if the key does not exist. */
  async get(key: string): Promise<string | undefined> {
    try {
      return (await this.#db.get(this.#storedName(key))) ?? undefined;
    } catch (error) {
      for (const listener of this.#onError) listener(error);
      throw error;
    }
  }

  /** Reads several keys atomically. The result has undefined for each missing key. */
  async getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    const values = await this.#db.mget(keys.map((key) => this.#storedName(key)));
    return values.map((value) => value ?? undefined);
  }

  /**
   * Stores a value and resolves with true.
   *
   * @param end With Keyv 5, the TTL in milliseconds. With Keyv 6, the expiration as Unix time in
   *   milliseconds. If it is omitted or 0, the key does not expire.
   */
  async set(key: string, value: string, end?: number): Promise<boolean> {
    const name = this.#storedName(key);
    if (end !== undefined) checked("the TTL", end, aNonNegativeNumber);
    if (!this.#isKeyv6 || !end) return this.#set(name, value, end);
    const leftMs = end - Date.now();
    if (leftMs > 0) return this.#set(name, value, leftMs);
    await this.#delete([name]);
    return true;
  }

  async #set(name: string, value: string, ttlMs: number | undefined): Promise<boolean> {
    const write = setCommand(name, value, [ttlMs ? { ttlMs } : {}]);
    if (this.#isPrefixed(name)) {
      await writeOwnKey(this.#db, this.#prefix, name, ttlMs || Infinity, write);
      return true;
    }
    const expiry = ttlMs && ttlMs !== Infinity ? ["PX", Math.ceil(ttlMs)] : [];
    const recordName: Command = ["HSETEX", this.#namesKey, ...expiry, "FIELDS", 1, name, ""];
    await this.#runAtomically([recordName, write]);
    return true;
  }

  /** Stores several entries, not atomically. Resolves with one result per entry. */
  async setMany(entries: readonly KeyvEntry[]): Promise<boolean[]> {
    return Promise.all(
      entries.map(({ key, value, ttl, expires }) => this.set(key, value, expires ?? ttl)),
    );
  }

  /** Deletes a key, and resolves with whether it existed. */
  async delete(key: string): Promise<boolean> {
    return (await this.#delete([this.#storedName(key)])) > 0;
  }

  /** Deletes keys. Resolves with whether any existed (Keyv 5) or each existed (Keyv 6). */
  async deleteMany(keys: readonly string[]): Promise<boolean | boolean[]> {
    if (this.#isKeyv6) return Promise.all(keys.map((key) => this.delete(key)));
    return (await this.#delete(keys)) > 0;
  }

  /** Resolves with whether a key exists. */
  async has(key: string): Promise<boolean> {
    return (await this.#db.exists(this.#storedName(key))) > 0;
  }

  /** Resolves with whether each of the keys exists. */
  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)));
  }

  /**
   * Deletes the keys of this namespace, but not those of a longer one such as `NAMESPACE:pages`.
   *
   * @throws DbError `BAD_CALL` if there is no namespace and `ownsDatabase` is not set.
   */
  async clear(): Promise<void> {
    if (!this.namespace && this.#options.ownsDatabase !== true) {
      const text = "without a namespace, clear() would delete all string keys in the database";
      throw new DbError(
        "BAD_CALL",
        `${text}. Set a namespace, or pass ownsDatabase: true to KvorumStore`,
      );
    }
    await clearOwnKeys(this.#db, this.#prefix, async () => {
      for await (const names of this.#nameBatches()) await this.#delete(names);
    });
  }

  /** Iterates over the `[key, value]` pairs in this namespace, in no particular order. */
  async *iterator(): AsyncGenerator<[string, string], void, undefined> {
    const prefixLength = this.#addsPrefix ? this.#prefix.length : 0;
    for await (const names of this.#nameBatches()) {
      const values = await this.#db.mget(names);
      for (const [at, value] of values.entries()) {
        if (value !== null) yield [names[at]!.slice(prefixLength), value];
      }
    }
  }

  /** Does nothing. Close the database yourself with `db.close()`. */
  async disconnect(): Promise<void> {}

  /** Whether keys arrive without their namespace, so that this adapter must prepend it. */
  get #addsPrefix(): boolean {
    return this.#isKeyv6 && this.#options.useKeyPrefix !== false;
  }

  /** Returns the name under which a key is stored in the database. */
  #storedName(key: string): string {
    return this.#addsPrefix ? `${this.#prefix}${key}` : key;
  }

  /** Deletes keys by their stored names, and returns how many existed. */
  async #delete(names: readonly string[]): Promise<number> {
    if (names.length === 0) return 0;
    const bare = names.filter((name) => !this.#isPrefixed(name));
    if (bare.length === 0) return this.#db.del(...names);
    const [deleted] = await this.#runAtomically([
      ["DEL", ...names],
      ["HDEL", this.#namesKey, ...bare],
    ]);
    return Number(deleted);
  }

  /** Yields the stored names of all keys in this namespace, in batches. A name can appear twice. */
  async *#nameBatches(): AsyncGenerator<string[], void, undefined> {
    yield* ownKeys(this.#db, this.#prefix);
    if (!this.namespace || this.#addsPrefix) return;
    let cursor = "0";
    do {
      const options = ["COUNT", HSCAN_COUNT, "NOVALUES"];
      const reply = await this.#db.command("HSCAN", this.#namesKey, cursor, ...options);
      const [next, names] = reply as [string, string[]];
      if (names.length > 0) yield names;
      cursor = next;
    } while (cursor !== "0");
  }

  /**
   * Runs commands atomically.
   * @throws DbError for the first command that fails.
   */
  async #runAtomically(commands: readonly Command[]): Promise<readonly unknown[]> {
    return (await this.#db.batch(commands, { atomic: true })).map(valueOrThrow);
  }

  #isPrefixed(name: string): boolean {
    return name.startsWith(this.#prefix);
  }

  get #namesKey(): string {
    return `kvorum:keyv:${this.namespace}`;
  }

  get #prefix(): string {
    return this.namespace ? `${this.namespace}:` : "";
  }
}
