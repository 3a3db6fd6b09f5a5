// The plain data that server commands (INFO, ROLE, CONFIG, SHUTDOWN) read about the node they run
// on. The types for cluster members and shards are in `report/`.
import type { BusyValuesReport, ScrubReport } from "./report/types.ts";
import type { EvictionSettings } from "../replica/expiry/eviction-policy.ts";
import type { ClusterView } from "./cluster-view.ts";

/** The public members of `ClusterView`, as a type that test fakes can implement. */
export type NodeView = Pick<ClusterView, keyof ClusterView>;

/** The ports at which others reach a node behind NAT. A port that is not mapped is 0. */
export type MappedPorts = Readonly<Record<"client" | "peer" | "http" | "cluster", number>>;

/** The properties of a node that do not change while it runs. */
export interface NodeIdentity {
  /** The Kvorum version, such as `0.1.0`. */
  readonly version: string;
  /** The node's ID in its cluster, starting at 1. */
  readonly nodeId: number;
  /** The node ID in Redis Cluster format: 40 lowercase hex digits that never change. */
  readonly name: string;
  /** 40 lowercase hex digits, generated at each start. */
  readonly runId: string;
  /** 40 lowercase hex digits, the same on all nodes of the cluster. */
  readonly clusterId: string;
  readonly processId: number;
  /** For example, `Linux 6.1.0 x86_64`. */
  readonly os: string;
  /** For example, `node v26.1.0`. */
  readonly runtime: string;
  readonly executable: string;
  /** The path of the configuration file, or empty if there is none. */
  readonly configFile: string;
  /** The number of I/O threads, or 0 if the main thread handles the sockets. */
  readonly ioThreads: number;
  readonly dataDirectory: string;
  readonly engine: "memory" | "disk";
  /** The addresses that the node listens on. */
  readonly bind: readonly string[];
  readonly port: number;
  /** The port that `CLUSTER SLOTS` announces, or 0 if none is set. */
  readonly clusterPort: number;
  /**
   * True if the operator has not chosen a cluster port. The default one may be missing or behind a
   * firewall, so it is announced only to the clients that need it.
   */
  readonly isClusterPortOptional?: boolean;
  readonly peerPort: number;
  /** 0 if HTTP is disabled. */
  readonly httpPort: number;
  /** The announced host and the mapped ports. The ports above are those that the node opens. */
  readonly announced?: MappedPorts & { readonly host: string };
  /** True if only this host can connect, in which case no password is required. */
  readonly loopbackOnly: boolean;
  /** True if Redis clients of other hosts are served even without a password. */
  readonly isUnprotected?: boolean;
  /** True for a node that other hosts can reach, but that lacks the secrets of a cluster. */
  readonly isAlone?: boolean;
  /** True if clients see `cluster_enabled:1` and `mode: cluster`. */
  readonly announcesCluster: boolean;
  /** True with `cluster-enabled no`: the main port rejects the commands of Redis Cluster. */
  readonly isStandalone: boolean;
  /** True if the client ports accept only TLS. */
  readonly clientsUseTls: boolean;
  /** The `tls-*` settings that the node was started with, by name. */
  readonly tlsSettings: Readonly<Record<string, string>>;
  /** The settings that a new node should share with this one. See `server/join-command.ts`. */
  readonly joinSettings?: Readonly<Record<string, string>>;
  /** True if test commands such as `DEBUG SLEEP` are allowed. */
  readonly debugAllowed: boolean;
}

/** The settings that can change while the node runs. */
export interface NodeSettings extends EvictionSettings {
  /** The data size above which keys are evicted or writes are rejected, or 0 for no limit. */
  maxMemoryBytes: number;
  /** The most elements that one command may process, or 0 for no limit. */
  commandWorkMax: number;
  fsync: "always" | "everysec" | "no";
  redirect: "auto" | "always" | "never";
  logLevel: "debug" | "info" | "warn" | "error";
}

/** A TLS certificate that this node uses, with its expiration time. */
export interface CertificateView {
  readonly use: "clients" | "nodes";
  /** `authority` is the CA certificate that verifies the certificates of clients or peers. */
  readonly part: "certificate" | "authority";
  readonly file: string;
  readonly endsAtMs: number;
}

/** The key counts of one of the 16 databases. */
export interface DatabaseCounts {
  readonly keys: number;
  readonly expires: number;
  /** Always 0 on a real node, because the average is not tracked. */
  readonly averageTtlMs: number;
}

/** Statistics of the data on this node. */
export interface KeyspaceView {
  readonly databases: readonly DatabaseCounts[];
  readonly reservedBytes: number;
  readonly untouchedBytes: number;
  readonly liveBytes: number;
  readonly deadBytes: number;
  /** The part of `liveBytes` that is retained only for snapshots in progress. */
  readonly heldBytes: number;
  /** The memory for the records of writes with idempotency tokens. Not included in `liveBytes`. */
  readonly tokenBytes: number;
  readonly expiredKeys: number;
  /** The number of hash fields that expired. */
  readonly expiredFields: number;
  readonly evictedKeys: number;
  readonly hits: number;
  readonly misses: number;
}

/** Statistics of the disk engine, which keeps values on disk and caches those in use. */
export interface ValuesView {
  /** The number of times that a command found a value in memory, including prefetched values. */
  readonly hits: number;
  /**
   * The number of values that were prefetched from disk while other commands ran, and the number
   * that were read while the event loop was blocked.
   */
  readonly readAhead: number;
  readonly readBlocking: number;
  /** The number of disk reads in progress. */
  readonly waiting: number;
  /** The number of times that a read or value log garbage collection waited for cache space. */
  readonly cacheWaits: number;
  /** The cache size, above which values are offloaded to disk. */
  readonly limitBytes: number;
  /** The disk space of the value log, and the part of it that keys still refer to. */
  readonly diskBytes: number;
  readonly liveDiskBytes: number;
  readonly scrub: ScrubReport;
  readonly busy: BusyValuesReport;
}

/** Statistics of the write-ahead log (WAL). */
export interface WalStatsView {
  /** The capacity of the segments, and the part of it that has been written. */
  readonly bytes: number;
  readonly usedBytes: number;
  readonly segments: number;
  /** The sequence number of the next WAL frame, which serves as a count of writes. */
  readonly writes: number;
  readonly writtenBytes: number;
  /** The number of Raft log entries applied since the latest snapshot. */
  readonly changesSinceSnapshot: number;
  /** False while the WAL's disk is full, so that this node cannot store writes. */
  readonly healthy: boolean;
}

/** The state of the snapshots on disk. */
export interface SnapshotView {
  readonly running: boolean;
  /** Whether a client has requested the snapshot in progress. */
  readonly isRequested: boolean;
  /** The elapsed time of the snapshot in progress, or 0 if there is none. */
  readonly runningMs: number;
  /** The Unix time of the latest snapshot, or the node's start time if there is none. */
  readonly lastAtMs: number;
  readonly lastOk: boolean;
  /** The duration of the last snapshot, or -1 before the first one. */
  readonly lastDurationMs: number;
  readonly lastBytes: number;
  /** The number of snapshots completed since startup. */
  readonly count: number;
}

/** The memory, CPU and event loop statistics of the process. */
export interface ProcessView {
  readonly rssBytes: number;
  readonly rssPeakBytes: number;
  readonly heapUsedBytes: number;
  readonly heapTotalBytes: number;
  readonly externalBytes: number;
  readonly systemBytes: number;
  /** CPU time since startup. */
  readonly cpuUserSeconds: number;
  readonly cpuSystemSeconds: number;
  /** The part of it that the thread of the database has used. */
  readonly threadUserSeconds: number;
  readonly threadSystemSeconds: number;
  /** The longest event loop stall since startup or CONFIG RESETSTAT. */
  readonly eventLoopStallMsMax: number;
  /**
   * The number of event loop iterations since startup, and their total time excluding idle time.
   */
  readonly loopTurns: number;
  readonly loopBusyMs: number;
}

/** The longest stalls in an interval. A value is 0 if there was no stall. */
export interface StallView {
  /** The longest time that the event loop was blocked. */
  readonly loopMs: number;
  /** The longest time that a WAL write took to reach the disk. */
  readonly logWriteMs: number;
}
