// A driver for unstorage, which Nitro and Nuxt use. It is exported as `kvorum/unstorage`.
import { DbError } from "../base/errors.ts";
import type { Database } from "../client/database.ts";
import { keyBatches } from "./key-batches.ts";
import { aNonNegativeNumber, aString } from "../client/input/checks.ts";
import { checkOptions } from "../client/input/options.ts";

/** Options of {@link kvorumDriver}. */
export interface DriverOptions {
  /** A prefix that is prepended to each key, with a colon. Default: none. */
  readonly base?: string;
  /** The TTL in milliseconds if `setItem` specifies none. By default, keys do not expire. */
  readonly ttlMs?: number;
}

/** Options of a single `setItem`. */
export interface ItemOptions {
  /** The TTL in seconds, as in other unstorage drivers. With 0, the key does not expire. */
  readonly ttl?: number;
}

/** The driver interface that unstorage calls. Methods reject with a `DbError` on failure. */
export interface KvorumDriver {
  /** The name of the driver, `"kvorum"`. */
  readonly name: string;
  /** The options that were passed to {@link kvorumDriver}. */
  readonly options: DriverOptions;
  /** Resolves with whether a key exists. */
  hasItem(key: string): Promise<boolean>;
  /** Resolves with the value as a string, or with null if the key does not exist. */
  getItem(key: string): Promise<string | null>;
  /** Resolves with the value as bytes, or with null if the key does not exist. */
  getItemRaw(key: string): Promise<Buffer | null>;
  /** Stores a string. */
  setItem(key: string, value: string, options?: ItemOptions): Promise<void>;
  /** Stores bytes or a string. */
  setItemRaw(key: string, value: Uint8Array | string, options?: ItemOptions): Promise<void>;
  /** Deletes a key if it exists. */
  removeItem(key: string): Promise<void>;
  /** Lists the keys that start with `base`. This scans the database. */
  getKeys(base?: string): Promise<string[]>;
  /** Deletes the keys that start with `base`. This scans the database. */
  clear(base?: string): Promise<void>;
}

/**
 * Creates an unstorage driver that stores items in `db`. It does not close the database.
 *
 * @example
 * const storage = createStorage({ driver: kvorumDriver(db, { base: "app" }) });
 */
export function kvorumDriver(db: Database, options: DriverOptions = {}): KvorumDriver {
  checkOptions("kvorumDriver", options, { base: aString, ttlMs: aNonNegativeNumber });
  const prefix = options.base === undefined ? "" : `${options.base}:`;
  const keysOf = async (base = ""): Promise<string[]> => {
    const keys: string[] = [];
    const walk = { prefix: `${prefix}${base}`, type: "string" } as const;
    for await (const key of db.scan(walk)) keys.push(key.slice(prefix.length));
    return keys;
  };
  const write = async (
    key: string,
    value: string | Uint8Array,
    { ttl }: ItemOptions = {},
  ): Promise<void> => {
    const ttlMs = ttl === undefined ? options.ttlMs : ttl * 1000;
    if (Number.isNaN(ttlMs)) throw new DbError("BAD_CALL", "the TTL must be a number, not NaN");
    await db.set(`${prefix}${key}`, value, ttlMs ? { ttlMs } : {});
  };
  return {
    name: "kvorum",
    options,
    hasItem: async (key) => (await db.exists(`${prefix}${key}`)) > 0,
    getItem: (key) => db.get(`${prefix}${key}`),
    getItemRaw: (key) => db.getBytes(`${prefix}${key}`),
    setItem: write,
    setItemRaw: write,
    removeItem: async (key) => {
      await db.del(`${prefix}${key}`);
    },
    getKeys: keysOf,
    clear: async (base) => {
      for await (const keys of keyBatches(db, `${prefix}${base ?? ""}`)) await db.del(...keys);
    },
  };
}
