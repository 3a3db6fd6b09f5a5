// A session store for express-session, exported as `kvorum/express-session`.
import { DbError } from "../base/errors.ts";
import type { Database } from "../client/database.ts";
import type { Command } from "../client/link.ts";
import { setCommand } from "../client/set-command.ts";
import { clearOwnKeys, ownKeys, writeOwnKey } from "./own-keys.ts";
import { requireNoSurplus } from "../client/input/argument-limits.ts";
import {
  aNumber,
  aPositiveNumber,
  aRecord,
  aString,
  checked,
  isRecord,
} from "../client/input/checks.ts";
import { decodeJson, encodeJson, tryDecodeJson } from "../client/input/json-text.ts";
import { checkOptions } from "../client/input/options.ts";

/** Options of {@link sessionStore}. */
export interface SessionStoreOptions {
  /** The prefix that is prepended to each session ID to form its key. Default: `"session:"`. */
  readonly prefix?: string;
  /** The TTL in milliseconds of sessions whose cookie has no expiration. Default: 24 hours. */
  readonly ttlMs?: number;
}

/** The part of a session that the store reads to determine its TTL. */
export interface SessionFacts {
  /**
   * A live cookie has `maxAge` in milliseconds, and a stored cookie has `expires`. A cookie with
   * neither lasts until the browser is closed, and its session gets the default TTL.
   */
  readonly cookie: {
    /** The remaining lifetime in milliseconds. */
    readonly maxAge?: unknown;
    /** The date on which the cookie expires. */
    readonly expires?: unknown;
  };
}

type StoreCallback = (error?: unknown, result?: unknown) => void;

/** The store methods that express-session calls. Errors are passed to the callback. */
export interface SessionCalls {
  /** Reads a session. The callback receives null if the session does not exist. */
  get(id: string, done: (error: unknown, session?: never) => void): void;
  /** Stores a session as JSON, with a TTL that matches its cookie. */
  set(id: string, session: SessionFacts, done?: (error?: unknown) => void): void;
  /** Resets the TTL of a session without changing its data. */
  touch(id: string, session: SessionFacts, done?: () => void): void;
  /** Deletes a session. */
  destroy(id: string, done?: (error?: unknown) => void): void;
  /** Reads all sessions into an object, keyed by session ID. This scans the database. */
  all(done: (error: unknown, sessions?: Record<string, never>) => void): void;
  /** Counts the sessions. This scans the database. */
  length(done: (error: unknown, length?: number) => void): void;
  /** Deletes the sessions of this store. This scans the database. */
  clear(done?: (error?: unknown) => void): void;
}

const DAY_MS = 86_400_000;

/**
 * Creates a session store for express-session that keeps its sessions in `db`. The store does not
 * close the database.
 *
 * @example
 * app.use(session({ store: sessionStore(session, db), secret, resave: false }));
 * @param session The `express-session` module. The store extends its `Store` class.
 */
export function sessionStore<T extends object>(
  session: { readonly Store: abstract new () => T },
  db: Database,
  options: SessionStoreOptions = {},
): T & SessionCalls {
  requireNoSurplus("sessionStore", 3, ...arguments);
  checked("the database of sessionStore", db, aRecord);
  checkOptions("sessionStore", options, { prefix: aString, ttlMs: aPositiveNumber });
  const { prefix = "session:", ttlMs = DAY_MS } = options;
  const keyOf = (id: string): string => prefix + checked("a session ID", id, aString);
  const write = (
    id: string,
    data: SessionFacts,
    commandFor: (key: string, ms: number) => Command,
  ): Promise<unknown> => {
    const [key, ms] = [keyOf(id), Math.max(1, checked("maxAge", leftMs(data) ?? ttlMs, aNumber))];
    if (isElsewhere(prefix, key))
      throw new DbError("BAD_CALL", "a session ID can contain a colon only if the prefix does");
    return writeOwnKey(db, prefix, key, ms, commandFor(key, ms));
  };
  const calls: SessionCalls = {
    get: (id, done) =>
      void settleCallback(done as StoreCallback, async () => {
        const text = await db.get(keyOf(id));
        return text ? decodeJson(text) : null;
      }),
    set: (id, data, done) =>
      void settleCallback(done, () => {
        const text = encodeJson(data);
        return write(id, data, (key, ms) => setCommand(key, text, [{ ttlMs: ms }]));
      }),
    touch: (id, data, done) =>
      void settleCallback(done, () =>
        write(id, data, (key, ms) =>
          ms === Infinity ? ["PERSIST", key] : ["PEXPIRE", key, Math.ceil(ms)],
        ),
      ),
    destroy: (id, done) => void settleCallback(done, () => db.del(keyOf(id))),
    all: (done) =>
      void settleCallback(done as StoreCallback, async () => {
        const all: [string, unknown][] = [];
        for await (const sessions of sessionsIn(db, prefix))
          for (const [key, data] of sessions) all.push([key.slice(prefix.length), data]);
        return Object.fromEntries(all);
      }),
    length: (done) =>
      void settleCallback(done as StoreCallback, async () => {
        let length = 0;
        for await (const sessions of sessionsIn(db, prefix)) length += sessions.size;
        return length;
      }),
    clear: (done) =>
      void settleCallback(done, () =>
        clearOwnKeys(db, prefix, async () => {
          for await (const sessions of sessionsIn(db, prefix)) await db.del(...sessions.keys());
        }),
      ),
  };
  // `Store` is abstract only in its type declaration. The methods above complete it.
  const Store = session.Store as new () => T;
  return Object.assign(new Store(), calls);
}

/** Yields the sessions by key, in batches. A value without a cookie is not a session. */
async function* sessionsIn(db: Database, prefix: string): AsyncGenerator<Map<string, unknown>> {
  for await (const keys of ownKeys(db, prefix)) {
    const sessions = new Map<string, unknown>();
    for (const [at, text] of (await db.mget(keys)).entries()) {
      const [key, data] = [keys[at]!, tryDecodeJson(text)];
      if (isRecord(data) && isRecord(data["cookie"]) && !isElsewhere(prefix, key))
        sessions.set(key, data);
    }
    yield sessions;
  }
}

/** Whether a key is in a prefix without a marker, as `session:7` is for the prefix `sess`. */
function isElsewhere(prefix: string, key: string): boolean {
  return !prefix.includes(":") && key.includes(":");
}

/** Returns a session's remaining lifetime, or null if its cookie has no expiration. */
function leftMs({ cookie: { maxAge, expires } }: SessionFacts): number | null {
  if (typeof maxAge === "number") return maxAge;
  if (typeof expires !== "string" && !(expires instanceof Object)) return null;
  const endMs = new Date(expires as string).getTime();
  return Number.isNaN(endMs) ? null : endMs - Date.now();
}

/**
 * Passes the outcome of `run` to a callback. If the callback throws, the unhandled rejection
 * ends the process, which is intended.
 */
async function settleCallback(
  done: StoreCallback | undefined,
  run: () => Promise<unknown>,
): Promise<void> {
  let result: unknown;
  try {
    result = await run();
  } catch (error) {
    done?.(error);
    return;
  }
  done?.(null, result);
}
