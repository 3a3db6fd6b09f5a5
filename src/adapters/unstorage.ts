// A driver for unstorage, which Nitro and Nuxt use. It is exported as `kvorum/unstorage`.
import { DbError } from "../base/errors.ts";
import type { Database } from "../client/database.ts";
import { setCommand } from "../client/set-command.ts";
import { clearOwnKeys, ownKeys, writeOwnKey } from "./own-keys.ts";
import { limitArguments, requireNoSurplus } from "../client/input/argument-limits.ts";
import {
  aBoolean,
  aNonNegativeNumber,
  anything,
  aRecord,
  aString,
  checked,
} from "../client/input/checks.ts";
import { checkOptions } from "../client/input/options.ts";
import { encodeWord } from "../client/input/words.ts";

/** Options of {@link kvorumDriver}. */
export interface DriverOptions {
  /** A prefix that is prepended to each key, with a colon. Default: none. */
  readonly base?: string;
  /** The TTL in milliseconds if `setItem` specifies none. By default, keys do not expire. */
  readonly ttlMs?: number;
  /**
   * Declares that the database contains only this storage. If there is no `base`, `clear()` then
   * deletes the string keys of the database instead of throwing. Default: false.
   */
  readonly ownsDatabase?: boolean;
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
  /**
   * Deletes this driver's keys that start with `base`. This scans the database.
   *
   * @throws DbError `BAD_CALL` if the driver has neither the option `base` nor `ownsDatabase`.
   */
  clear(base?: string): Promise<void>;
}

/** unstorage passes the options of its own calls on to the driver, including those it handles. */
const CALL_CHECKS = {
  ttl: aNonNegativeNumber,
  maxDepth: anything,
  nativeOnly: anything,
  removeMeta: anything,
  removeMata: anything,
};

/**
 * Creates an unstorage driver that stores items in `db`. It does not close the database.
 *
 * @example
 * const storage = createStorage({ driver: kvorumDriver(db, { base: "app" }) });
 */
export function kvorumDriver(db: Database, options: DriverOptions = {}): KvorumDriver {
  requireNoSurplus("kvorumDriver", 2, ...arguments);
  checked("the database of kvorumDriver", db, aRecord);
  checkOptions("kvorumDriver", options, {
    base: aString,
    ttlMs: aNonNegativeNumber,
    ownsDatabase: aBoolean,
  });
  const prefix = options.base === undefined ? "" : `${options.base}:`;
  const keyOf = (call: string, key: string, given: object = {}): string => {
    checkOptions(`storage.${call}`, given, CALL_CHECKS);
    return prefix + checked("a key", key, aString);
  };
  const keysOf = (call: string, base = "", given?: object): AsyncGenerator<string[]> =>
    ownKeys(db, prefix, keyOf(call, base, given).slice(prefix.length));
  const write = async (
    name: string,
    value: string | Uint8Array,
    given: ItemOptions = {},
  ): Promise<void> => {
    const key = keyOf("setItem", name, given);
    const ttlMs = (given.ttl === undefined ? options.ttlMs : given.ttl * 1000) || Infinity;
    const word = encodeWord(value);
    await writeOwnKey(db, prefix, key, ttlMs, setCommand(key, word, [{ ttlMs }]));
  };
  const driver: KvorumDriver = {
    name: "kvorum",
    options,
    hasItem: async (key, given?: object) => (await db.exists(keyOf("hasItem", key, given))) > 0,
    getItem: async (key, given?: object) => db.get(keyOf("getItem", key, given)),
    getItemRaw: async (key, given?: object) => db.getBytes(keyOf("getItemRaw", key, given)),
    setItem: write,
    setItemRaw: write,
    removeItem: async (key, given?: object) => {
      await db.del(keyOf("removeItem", key, given));
    },
    getKeys: async (base, given?: object) => {
      const all: string[] = [];
      for await (const keys of keysOf("getKeys", base, given))
        all.push(...keys.map((key) => key.slice(prefix.length)));
      return all;
    },
    clear: async (base, given?: object) => {
      if (prefix === "" && options.ownsDatabase !== true) {
        const text = "without a base, clear() would delete all string keys in the database";
        throw new DbError("BAD_CALL", `${text}. Pass base, or ownsDatabase: true, to kvorumDriver`);
      }
      const batches = keysOf("clear", base, given);
      const clear = async (): Promise<void> => {
        for await (const keys of batches) await db.del(...keys);
      };
      await clearOwnKeys(db, prefix, clear, base);
    },
  };
  const reads = { hasItem: 2, getItem: 2, getItemRaw: 2, getKeys: 2 };
  const writes = { setItem: 3, setItemRaw: 3, removeItem: 2, clear: 2 };
  return limitArguments("storage", driver, { ...reads, ...writes });
}
