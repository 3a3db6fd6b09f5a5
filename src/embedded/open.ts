// The public `open` function for embedded databases. It loads the server code on first call, so
// that applications that only use `connect` do not load it.
import type { EmbeddedDatabase } from "./embedded-database.ts";
import { requireNoSurplus } from "../client/input/argument-limits.ts";

/** The network settings of an embedded database that accepts clients and other nodes. */
export interface ListenOptions {
  /** The port for Redis clients. With 0, a free port is chosen; see `EmbeddedDatabase.port`. */
  readonly port: number;
  /**
   * The address to listen on. Any address other than loopback requires `password` and
   * `clusterSecret`. Default: `"127.0.0.1"`.
   */
  readonly host?: string;
  /**
   * The password that clients must authenticate with. If it has changed since the last `open`, it
   * replaces one that `ACL SETUSER default` has stored. Default: none.
   */
  readonly password?: string;
  /** The shared secret that other nodes need to join the cluster. Default: none. */
  readonly clusterSecret?: string;
  /** The port for other nodes. Default: `port` + 10,000, or `port` - 10,000 if that is too high. */
  readonly peerPort?: number;
  /**
   * Whether the port rejects `CLUSTER` as a standalone Redis does, like a server with
   * `--cluster-enabled no`. Default: false.
   */
  readonly standalone?: boolean;
}

/** Options of {@link open}. */
export interface OpenOptions {
  /**
   * With `"virtual"`, time passes only when you call `advance`, which is useful in tests. It
   * requires `":memory:"` and cannot be combined with `listen`. Default: `"system"`.
   */
  readonly clock?: "system" | "virtual";
  /**
   * When a write is acknowledged: after it is synced to disk (`"always"`), after it is handed to
   * the operating system (`"everysec"`), or immediately (`"no"`). Only `"always"` guarantees that
   * acknowledged writes survive a power loss. Default: `"always"`.
   */
  readonly fsync?: "always" | "everysec" | "no";
  /** Accepts Redis clients, and lets other nodes join. By default, no ports are opened. */
  readonly listen?: ListenOptions;
  /**
   * The storage engine. `"memory"` keeps all values in memory. `"disk"` keeps them on disk and
   * caches those in use. Default: the directory's current engine, or `"memory"` for a new one.
   */
  readonly engine?: "memory" | "disk";
  /** The compression of values that the disk engine writes from now on. Default: `"no"`. */
  readonly compression?: "no" | "lz4" | "zstd";
  /**
   * The memory limit for data, in bytes or as a string such as `"256mb"`. Default: 0.
   *
   * With the memory engine, writes that would exceed it fail with `OOM`, and 0 means no limit. With
   * the disk engine, it is the cache size, and 0 means a quarter of the host's memory.
   *
   * A limit that `CONFIG SET maxmemory` has stored applies until you add or change this option.
   */
  readonly maxMemory?: number | string;
  /**
   * The retention of the change feed (`db.changes`): a size and a duration such as `"1gb 24h"`, one
   * of the two, or `"no"` to disable the feed. The value is stored in the database. Default: the
   * stored value, or `"no"` for a new database.
   */
  readonly changefeedRetention?: string;
  /** How long to wait for a quorum if other nodes have joined, in milliseconds. Default: 30,000. */
  readonly waitMs?: number;
  /** Receives the node's log messages and their fields. By default, they are discarded. */
  readonly report?: (
    level: "info" | "warn" | "error",
    message: string,
    facts: Readonly<Record<string, string | number | boolean | null>>,
  ) => void;
}

/**
 * Opens an embedded database in this process, and resolves when it is ready for commands.
 *
 * @example
 * await using db = await open("./data");
 * await db.set("greeting", "hello");
 * db.getSync("greeting"); // "hello"
 * @param path The data directory, which is created if necessary, or `":memory:"` for a database
 *   that is not persisted.
 * @throws DbError `BAD_CALL` for an unknown option, `BAD_OPTION` for an invalid one, `UNSAFE_BIND`
 *   if `listen` lacks required credentials, or `NO_LEADER` if there is no quorum within `waitMs`.
 *   It also fails if the data is corrupt, another process has the directory open, or a port is in
 *   use.
 */
export async function open(path: string, options: OpenOptions = {}): Promise<EmbeddedDatabase> {
  requireNoSurplus("open", 2, ...arguments);
  const { openNode } = await import("./open-node.ts");
  return (await openNode(path, options)).database;
}
