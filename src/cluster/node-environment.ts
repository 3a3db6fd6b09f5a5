// The options of a node, and the platform services that it runs on. The simulator supplies its own
// implementations of these services.
import type { Compression } from "../base/compression.ts";
import type { LogMessage } from "../base/log-messages.ts";
import type { Applier } from "../replica/apply/applier.ts";
import type { Clock, Scheduler } from "../platform/clock.ts";
import type { Disk } from "../platform/disk.ts";
import type { Random } from "../platform/random.ts";
import type { Threads } from "../platform/threads.ts";
import { raftDefaults } from "../raft/raft-config.ts";
import type { WalSync } from "../wal/wal-types.ts";

/** The interval between two Raft ticks. */
export const TICK_MS = 50;

/** The storage engine. It keeps either all values in memory, or values on disk with a cache. */
export type Engine = "memory" | "disk";

/** The storage and Raft settings of a node. */
export interface NodeOptions {
  readonly directory: string;
  /** Called when the node has locked its directory, before it reads or joins anything. */
  readonly onLocked?: () => void;
  readonly sync: WalSync;
  /** The size of one WAL segment. */
  readonly segmentBytes: number;
  /**
   * The size of the entries since the last snapshot at which another snapshot is worth its cost.
   */
  readonly snapshotLogBytes: number;
  /** The minimum election timeout, in ticks of 50 ms. */
  readonly electionTicks: number;
  /** The maximum size of the entries in one append message. A larger entry is sent on its own. */
  readonly entryBytesPerMessageMax: number;
  /** The maximum number of append messages in flight to one follower. */
  readonly inflightMessagesMax: number;
  /**
   * The size of the applied entries that stay in memory for followers. Older entries are read from
   * the WAL, or replaced by a snapshot.
   */
  readonly cachedLogBytes: number;
  readonly engine: Engine;
  /** The compression of the data that the disk engine writes. Existing data is not affected. */
  readonly compression: Compression;
  /** The size of the disk engine's cache if `maxmemory` is not set. */
  readonly cacheBytes: number;
  /**
   * The `maxmemory` at startup, which limits the cache while data is loaded. If it is 0 or absent,
   * `cacheBytes` applies.
   */
  readonly askedCacheBytes?: number;
  /** Whether this node's vote counts even if its log may have lost acknowledged writes. */
  readonly acceptLoss: boolean;
  /**
   * For a temporary node of the memory engine, states by shard that replace the loaded ones. They
   * must share their signals, and have the metadata of the shards' snapshots.
   */
  readonly states?: ReadonlyMap<number, Applier>;
}

/**
 * The options with which a node is opened. If `engine` is null, the data directory determines it.
 */
export type NodeOpenOptions = Omit<NodeOptions, "engine"> & { readonly engine: Engine | null };

/** The default options of a server. */
export const defaultNodeOptions: Omit<NodeOptions, "directory"> = {
  sync: "always",
  segmentBytes: 64 * 1024 * 1024,
  snapshotLogBytes: 128 * 1024 * 1024,
  electionTicks: 10,
  entryBytesPerMessageMax: raftDefaults.entryBytesPerMessageMax,
  inflightMessagesMax: raftDefaults.inflightMessagesMax,
  cachedLogBytes: 8 * 1024 * 1024,
  engine: "memory",
  compression: "no",
  cacheBytes: 1024 * 1024 * 1024,
  acceptLoss: false,
};

/** The structured fields of a message in the server log. */
export type NodeLogFields = Readonly<Record<string, string | number | boolean | null>>;

/** The platform services that a node runs on. */
export interface NodeEnvironment {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly disk: Disk;
  /** Runs long scripts. If null, such scripts are terminated. */
  readonly threads: Threads | null;
  /**
   * Identifies the host's current boot. If it has changed, writes that were not synced may be lost.
   * Empty if it is unknown.
   */
  readonly bootId: string;
  /** The limit of the JavaScript heap. A simulated node has none. */
  readonly heapBytes?: number;
  readonly report: (
    level: "info" | "warn" | "error",
    message: LogMessage,
    fields: NodeLogFields,
  ) => void;
  /** Called if the node cannot continue safely. It must end the process. */
  readonly onFatal: (error: Error) => void;
}

/** The default replication factor, which tolerates the failure of any one host. */
export const DEFAULT_REPLICATION_FACTOR = 3;
