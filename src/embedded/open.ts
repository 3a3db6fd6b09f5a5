// `open`: the way to a database inside the program. What it runs on is loaded when it is called:
// programs that only `connect` do without.
import type { Engine } from "../cluster/node-environment.ts";
import type { EmbeddedDatabase } from "./embedded-database.ts";

/** Where others reach an embedded database. */
export interface ListenOptions {
  /** For Redis clients; 0: any free one, see `EmbeddedDatabase.port`. */
  readonly port: number;
  /** Address to listen on; 127.0.0.1 when not given. Others than that need the two below. */
  readonly host?: string;
  /** Clients must know it. */
  readonly password?: string;
  /** Nodes that join must know it. */
  readonly clusterSecret?: string;
  /** Where other nodes join this one; 10,000 above `port` when not given. */
  readonly peerPort?: number;
}

/** How to open a database. */
export interface OpenOptions {
  /** `virtual`: time stands still until `advance`. For `:memory:` alone. */
  readonly clock?: "system" | "virtual";
  /**
   * When a write is acknowledged: `always` when it is on disk, `everysec` when the system has it,
   * `no` at once. `always` when not given.
   */
  readonly fsync?: "always" | "everysec" | "no";
  /** Serves the same data to others: the first node of a cluster. */
  readonly listen?: ListenOptions;
  /**
   * Whether all values are in memory, or on disk with those in memory that are used. Not given: as
   * the directory has it, and `memory` for a new one.
   */
  readonly engine?: Engine;
  /** Of what the `disk` engine writes from now on; `no` when not given. */
  readonly compression?: "no" | "lz4" | "zstd";
  /**
   * Memory for data, in bytes or as `"256mb"`. In memory, writes that need more are refused; 0 when
   * not given: never. On disk it is the size of the cache; 0: a quarter of the machine's memory.
   */
  readonly memoryMax?: number | string;
  /** The same as `memoryMax`, in bytes. */
  readonly maxMemoryBytes?: number;
  /**
   * How many changes are kept for `changes`, and for how long: `"1gb 24h"`, one of the two, or
   * `"no"`. Not given: as the directory has it, and `"no"` for a new one.
   */
  readonly logKeep?: string;
  /** Where others have joined, a majority must be there within so long; 30,000 ms. */
  readonly waitMs?: number;
  /** Takes what the node has to say; dropped when not given. */
  readonly report?: (
    level: "info" | "warn" | "error",
    message: string,
    facts: Readonly<Record<string, string | number | boolean | null>>,
  ) => void;
}

/**
 * Opens a database in this process: durable in a directory, or `:memory:` for tests.
 *
 * @example
 * await using db = await open("./data");
 * await db.set("greeting", "hello");
 * db.getSync("greeting"); // "hello"
 * @throws DbError for damage, for a directory that another process has open, for a port in use.
 */
export async function open(path: string, options: OpenOptions = {}): Promise<EmbeddedDatabase> {
  const { openNode } = await import("./open-node.ts");
  return (await openNode(path, options)).database;
}
