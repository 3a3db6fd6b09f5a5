// `connect`: opens a remote server or cluster, with the same interface as an embedded database.
import { DbError } from "../base/errors.ts";
import { type CacheOptions, CachingReader } from "./cache/caching-reader.ts";
import { InvalidatingLink } from "./cache/invalidating-link.ts";
import type { CachingDatabase, Database } from "./database.ts";
import type { ConnectionEvent } from "./connection-events.ts";
import type { DatabaseLink } from "./link.ts";
import { LinkDatabase } from "./link-database.ts";
import { RemoteLink } from "./remote-link.ts";
import { warnOfUnknownOptions } from "./known-options.ts";

/** Options of {@link connect}. */
export interface ConnectOptions {
  /** The timeout of one connection attempt, in milliseconds. Default: 2,000. */
  readonly connectTimeoutMs?: number;
  /**
   * How long a call is retried while the cluster is unreachable or has no leader, in milliseconds.
   * A write that may already have run is retried only if it has an idempotency token. Default:
   * 10,000.
   */
  readonly retryMs?: number;
  /**
   * Gives writes an idempotency token and retries them for `retryMs`, so that a failover causes no
   * `UNCERTAIN`. The cluster stores each token for 15 minutes. See docs/guides/transactions.md for
   * the cost and the exceptions. Default: false.
   */
  readonly retryWrites?: boolean;
  /** Called when the client connects to a node, loses it or fails to connect, until `close`. */
  readonly onConnection?: (event: ConnectionEvent) => void;
  /**
   * The read mode. With `"latest"` (the default), reads are linearizable. With `"near"`, the node
   * at the first address serves reads from its local data without contacting the leader. Such a
   * stale read can miss recent writes, including this application's own. Transactions and writes
   * are not affected.
   */
  readonly read?: "latest" | "near";
  /**
   * The maximum staleness for `read: "near"`, in milliseconds. If the node's data is older, the
   * read goes to the leader. Default: 2,000.
   */
  readonly maxAgeMs?: number;
  /** TLS settings for `kvorums://` URLs. They are passed to `node:tls`. */
  readonly tls?: {
    /** The certificate authority (CA) certificates to trust, in PEM format. */
    readonly ca?: string | Buffer;
    /** The client certificate for mutual TLS, in PEM format. */
    readonly cert?: string | Buffer;
    /** The private key of the client certificate, in PEM format. */
    readonly key?: string | Buffer;
    /** The host name to expect in the server's certificate. */
    readonly servername?: string;
  };
}

/** Options of {@link connect} with client-side caching. See {@link CachingDatabase}. */
export interface CachingOptions extends ConnectOptions {
  /** Enables the client-side cache behind `db.cached`, and sets its limits. */
  readonly cache: CacheOptions;
}

/** A parsed connection URL: node addresses, credentials, database and whether to use TLS. */
export interface ConnectionTarget {
  readonly addresses: readonly { readonly host: string; readonly port: number }[];
  readonly user: string | undefined;
  readonly password: string | undefined;
  readonly database: number;
  readonly isEncrypted: boolean;
}

const DEFAULT_PORT = 6379;
const ADDRESS = /^(?:\[([^\]]+)\]|([^:[\]]+))(?::(\d{1,5}))?$/;
const URL_PATTERN = /^(?:kvorum|redis)(s?):\/\/(?:([^:@/]*)(?::([^@/]*))?@)?([^@/]+)(?:\/(\d*))?$/;

/**
 * Connects to a server or cluster, with a client-side cache behind `db.cached`. Any node accepts
 * any command. If a node becomes unavailable, the client fails over to the next address.
 *
 * @example
 * const db = await connect("kvorum://10.0.0.1", { cache: { bytes: 50_000_000 } });
 * await db.cached.get("settings");
 * @param url `kvorum://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE`. Only one host is required.
 * @throws DbError `BAD_URL`, `BAD_CALL` for invalid cache options, `UNREACHABLE` if no node
 *   responds within `retryMs`, or the server's authentication error.
 */
export async function connect(url: string, options: CachingOptions): Promise<CachingDatabase>;
/**
 * Connects to a server or cluster. Any node accepts any command. If a node becomes unavailable, the
 * client fails over to the next address.
 *
 * @example
 * const db = await connect("kvorum://ann:secret@10.0.0.1:6379,10.0.0.2:6379");
 * @param url `kvorum://USER:PASSWORD@HOST:PORT,HOST:PORT/DATABASE`. Only one host is required. The
 *   default port is 6379, and the default database is 0. Use `kvorums://` for TLS. `redis://` and
 *   `rediss://` are also accepted.
 * @throws DbError `BAD_URL`, `UNREACHABLE` if no node responds within `retryMs`, or the server's
 *   authentication error, such as `WRONGPASS`.
 */
export async function connect(url: string, options?: ConnectOptions): Promise<Database>;
export async function connect(
  url: string,
  options: ConnectOptions & Partial<CachingOptions> = {},
): Promise<Database> {
  warnOfUnknownOptions("connect", options, [
    "connectTimeoutMs",
    "retryMs",
    "retryWrites",
    "onConnection",
    "read",
    "maxAgeMs",
    "tls",
    "cache",
  ]);
  const target = parseTarget(url);
  const link = new RemoteLink(target, options);
  const { cache } = options;
  if (cache !== undefined) warnOfUnknownOptions("cache", cache, ["bytes", "maxAgeMs"]);
  const reads = cache === undefined ? null : new CachingReader(link, target, options, cache);
  let outer: DatabaseLink = link;
  try {
    await link.open();
    if (options.retryWrites === true) {
      const { RetryingLink } = await import("./retrying-link.ts");
      const retrying = new RetryingLink(link, link.retryMs);
      await retrying.requirePermission();
      outer = retrying;
    }
    await reads?.open();
  } catch (error) {
    reads?.close();
    await link.close();
    throw error;
  }
  if (reads === null) return new LinkDatabase(outer);
  return Object.assign(new LinkDatabase(new InvalidatingLink(outer, reads)), { cached: reads });
}

/** Parses the URL of {@link connect}. @throws DbError `BAD_URL`. */
export function parseTarget(url: string): ConnectionTarget {
  const match = URL_PATTERN.exec(url);
  const [, encrypted, user, password, hosts, database] = match ?? [];
  const addresses = (hosts ?? "").split(",").map((text) => {
    const [, v6, name, port] = ADDRESS.exec(text) ?? [];
    return { host: v6 ?? name ?? "", port: Number(port ?? DEFAULT_PORT) };
  });
  if (addresses.some(({ host, port }) => host === "" || port < 1 || port > 65_535)) {
    throw badUrl();
  }
  return {
    addresses,
    user: user ? decoded(user) : undefined,
    password: password === undefined ? undefined : decoded(password),
    database: Number(database ?? 0),
    isEncrypted: encrypted === "s",
  };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw badUrl();
  }
}

/** The message omits the URL, because it may contain a password. */
function badUrl(): DbError {
  return new DbError(
    "BAD_URL",
    "invalid URL: use the form kvorum://user:password@host:port,host:port/database",
  );
}
