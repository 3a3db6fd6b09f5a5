// A session store for express-session, exported as `kvorum/express-session`.
import type { Database } from "../client/database.ts";
import { keyBatches } from "./key-batches.ts";
import { aPositiveNumber, aString } from "../client/input/checks.ts";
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
  /** Deletes all sessions. This scans the database. */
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
  checkOptions("sessionStore", options, { prefix: aString, ttlMs: aPositiveNumber });
  const { prefix = "session:", ttlMs = DAY_MS } = options;
  const ttlOf = (data: SessionFacts): number => Math.max(1, leftMs(data) ?? ttlMs);
  const all = async (): Promise<Record<string, unknown>> => {
    const sessions: [string, unknown][] = [];
    for await (const keys of keyBatches(db, prefix)) {
      for (const [at, text] of (await db.mget(keys)).entries()) {
        if (text !== null) sessions.push([keys[at]!.slice(prefix.length), JSON.parse(text)]);
      }
    }
    return Object.fromEntries(sessions);
  };
  const calls: SessionCalls = {
    get: (id, done) => {
      const found = db.get(`${prefix}${id}`).then((text) => (text ? JSON.parse(text) : null));
      void settleCallback(found, done as StoreCallback);
    },
    set: (id, data, done) => {
      const text = JSON.stringify(data);
      void settleCallback(db.set(`${prefix}${id}`, text, { ttlMs: ttlOf(data) }), done);
    },
    touch: (id, data, done) => {
      void settleCallback(db.expire(`${prefix}${id}`, ttlOf(data)), done);
    },
    destroy: (id, done) => {
      void settleCallback(db.del(`${prefix}${id}`), done);
    },
    all: (done) => void settleCallback(all(), done as StoreCallback),
    length: (done) => {
      const count = async (): Promise<number> => {
        let length = 0;
        for await (const keys of keyBatches(db, prefix)) length += keys.length;
        return length;
      };
      void settleCallback(count(), done as StoreCallback);
    },
    clear: (done) => {
      const clear = async (): Promise<void> => {
        for await (const keys of keyBatches(db, prefix)) await db.del(...keys);
      };
      void settleCallback(clear(), done);
    },
  };
  // `Store` is abstract only in its type declaration. The methods above complete it.
  const Store = session.Store as new () => T;
  return Object.assign(new Store(), calls);
}

/** Returns a session's remaining lifetime, or null if its cookie has no expiration. */
function leftMs({ cookie: { maxAge, expires } }: SessionFacts): number | null {
  if (typeof maxAge === "number") return maxAge;
  if (typeof expires !== "string" && !(expires instanceof Object)) return null;
  const endMs = new Date(expires as string).getTime();
  return Number.isNaN(endMs) ? null : endMs - Date.now();
}

/**
 * Passes the outcome of a promise to a callback. If the callback throws, the unhandled rejection
 * ends the process, which is intended.
 */
async function settleCallback(
  promise: Promise<unknown>,
  done: StoreCallback = () => {},
): Promise<void> {
  let result: unknown;
  try {
    result = await promise;
  } catch (error) {
    done(error);
    return;
  }
  done(null, result);
}
