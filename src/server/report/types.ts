// The plain-data reports on a cluster that INFO, metrics, HTTP, the CLI and the dashboard render.
// This file imports no code, so a browser can use it. Users receive these objects as JSON, so
// fields may be added but never renamed.
import type { Problem } from "./health/problem.ts";

/** A range of consecutive slots, including both ends. */
export type ReportedSlotRange = readonly [first: number, last: number];

/** A node's current Raft role in a shard. */
export type NodeRole = "leader" | "follower" | "candidate" | "learner";

/** One node's view of the cluster's nodes and shards. */
export interface ClusterReport {
  readonly id: string;
  /** The ID of the reporting node. */
  readonly self: number;
  readonly version: string;
  readonly nodes: readonly NodeReport[];
  readonly shards: readonly ShardReport[];
}

/** One node of the cluster. */
export interface NodeReport {
  readonly id: number;
  /** The node ID in Redis Cluster format: 40 hex digits. */
  readonly name: string;
  /** The address for clients. Empty for the reporting node if it listens on all addresses. */
  readonly host: string;
  readonly port: number;
  /** 0 if HTTP is disabled. */
  readonly httpPort: number;
  readonly peerPort: number;
  readonly isSelf: boolean;
  /** True if a message was received from the node recently. Always true for the reporting node. */
  readonly isOnline: boolean;
  readonly isVoter: boolean;
  /** The zone of the node's host, or empty if none is configured. */
  readonly zone: string;
  /** Nodes with the same label share a host. Empty if the node has its own host. */
  readonly hostLabel: string;
  /** True for a read replica, which never votes. */
  readonly isReplica: boolean;
  /** The IDs of the shards that the node leads. */
  readonly leads: readonly string[];
  /**
   * The node's highest durable log index, and its lag in entries, both summed over the shards that
   * the reporting node leads. A reporting node that leads no shard has these only for itself, and
   * reports null for the others.
   */
  readonly durableIndex: number | null;
  readonly lag: number | null;
  /**
   * The replication lag in bytes. This and the next two fields are null until a leader reports
   * them.
   */
  readonly lagBytes: number | null;
  /** The time since the node's last entry was also the leader's last entry. */
  readonly lagMs: number | null;
  /** True if the node lags so much that commands would be delayed if it had to take over. */
  readonly isBehind: boolean | null;
  /** True if the disk of the node's write-ahead log is full. */
  readonly isLogFull: boolean;
  /** This and the next two fields are null if the node has not reported them. */
  readonly version: string | null;
  /** The duration of recent writes to the write-ahead log. */
  readonly diskLatencyUsec: number | null;
  readonly freeBytes: number | null;
  /** How long the node has been down, at most the reporting node's uptime. Null if it is up. */
  readonly downMs: number | null;
}

/**
 * The progress of a Raft log. For several logs, the indexes are summed and the term is the highest.
 */
export interface LogProgress {
  readonly term: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The index of the last entry in the latest snapshot, or 0 if there is no snapshot. */
  readonly snapshotIndex: number;
}

/**
 * One shard. The role and indexes are those of the reporting node. If it has no replica, the role
 * is `follower` and the indexes are 0.
 */
export interface ShardReport extends LogProgress {
  /** 40 hex digits, the same on all nodes. */
  readonly id: string;
  /**
   * The shard number that operators and metrics use, starting at 1. Shard 1 is the system shard.
   */
  readonly number: number;
  /** The shard's lowest and highest slot, or 0 and -1 if it owns none. */
  readonly firstSlot: number;
  readonly lastSlot: number;
  /** In ascending order. Empty for a shard that was just created. */
  readonly slots: readonly ReportedSlotRange[];
  /** The leader's node ID, or null if no leader is known. */
  readonly leader: number | null;
  /** The IDs of the nodes that have a replica, including the leader. */
  readonly nodes: readonly number[];
  readonly role: NodeRole;
}

/**
 * A snapshot transfer in progress between two nodes. Its `phase` is "waits" while it is queued,
 * "sends" or "loads" while the receiver gets or loads the data, and "elsewhere" if another node is
 * sending the snapshot.
 */
export interface TransferReport {
  readonly shard: number;
  readonly from: number;
  readonly to: number;
  readonly phase: "waits" | "sends" | "loads" | "elsewhere";
  readonly bytes: number;
  /** 0 if unknown. */
  readonly totalBytes: number;
  /** This and `leftMs` are -1 if not known yet. */
  readonly bytesPerSecond: number;
  readonly leftMs: number;
  readonly attempt: number;
}

/** The totals of the snapshot transfers in a cluster. */
export interface TransferSummary {
  readonly running: number;
  readonly queued: number;
  readonly leftBytes: number;
  /** The estimated time until all transfers have finished, or -1 if it is not known yet. */
  readonly leftMs: number;
}

/** The state of a backup directory, as the backup process last reported it. */
export interface BackupReport {
  /** The host and directory. */
  readonly where: string;
  /** The Unix time of the latest reported recovery point, and its age. */
  readonly timeMs: number;
  readonly ageMs: number;
  /** True for a continuous backup (`--follow`), which reports once a minute while it runs. */
  readonly follows: boolean;
  /**
   * True if a newer recovery point is overdue. This matters only for the newest backup, because the
   * others may have been discontinued.
   */
  readonly isOld: boolean;
}

/**
 * The progress of the scrub, which reads all values on disk to detect corruption, and its findings.
 */
export interface ScrubReport {
  /** The completed fraction of the current pass, from 0 to 1. */
  readonly doneRatio: number;
  /** How far the scrub is behind its schedule. */
  readonly lateMs: number;
  /** The bytes read and the entries repaired since the node started. */
  readonly readBytes: number;
  readonly mendedEntries: number;
  /** The number of values and key groups that are known to be corrupt and are not repaired. */
  readonly damagedEntries: number;
}

/** The values that are too large for the disk engine's cache, and stay in memory while in use. */
export interface BusyValuesReport {
  readonly count: number;
  /** With this many, further such values are read from disk for each command. */
  readonly countMax: number;
  readonly bytes: number;
}

/** The disk space of the data directory. */
export interface DiskSpaceReport {
  readonly freeBytes: number;
  /** The free space that the node needs for snapshots, value log garbage collection and the WAL. */
  readonly neededBytes: number;
  /**
   * The time until free space drops to `neededBytes` at the current rate, or null if it is not
   * shrinking.
   */
  readonly leftMs: number | null;
  /** True if a node with the disk engine rejects writes that add data. */
  readonly isFull: boolean;
}

/** The state of the change feed on one node. */
export interface FeedReport {
  /** The `changefeed-retention` setting, or null if the feed is disabled. */
  readonly logKeep: string | null;
  readonly keptBytes: number;
  readonly readers: number;
}

/** A Redis or Valkey server that replicates from a node. */
export interface RedisReplicaReport {
  readonly host: string;
  /** 0 if the replica has not announced its port. */
  readonly port: number;
  /**
   * The Redis name of the phase: queued, receiving the RDB file, loading it, or receiving commands.
   */
  readonly state: "wait_bgsave" | "send_bulk" | "loading" | "online";
  /** The bytes that were sent and not acknowledged, or null before the first acknowledgment. */
  readonly lagBytes: number | null;
  /** The time since the last message from the replica. */
  readonly silentMs: number;
}

/** The replication state of a standby cluster. */
export interface StandbyReport {
  /** The hosts of the primary cluster. */
  readonly source: string;
  /**
   * `copying` is the initial copy, during which reads are rejected. `stopped` means that a change
   * failed to apply on the standby.
   */
  readonly state: "copying" | "following" | "stopped";
  /**
   * The Unix time of the primary's state that the data reflects, and its age. Null if the data does
   * not match any point in time.
   */
  readonly timeMs: number | null;
  readonly behindMs: number | null;
  /** The number of keys copied so far, during the initial copy or a full resync. */
  readonly copiedKeys: number | null;
  /** The reason why replication is not progressing, or null if it is. */
  readonly problem: string | null;
}

/** The result of promoting a standby cluster. */
export interface Promotion {
  readonly source: string;
  /**
   * The Unix time of the primary's state that the data reflects, or null if it matches no point in
   * time.
   */
  readonly timeMs: number | null;
  /**
   * True if the standby has every write that the primary acknowledged before the promote command.
   */
  readonly isCaughtUp: boolean;
  /** The number of large values that are newer than the other keys. */
  readonly newerKeys: number;
}

/** The shard layout, and the remaining work to reach the placement plan. */
export interface ShardingReport {
  /**
   * The Unix time from which slots may migrate. 0 if they already may, and `Infinity` (null in
   * JSON) if the time is not known yet.
   */
  readonly movesFromMs: number;
  /** The IDs of the nodes that are drained or being drained. */
  readonly drained: readonly number[];
  /** The replication factor of all shards except the system shard. 0 means all nodes. */
  readonly copies: number;
  /** The number of planned replicas that are not in place yet. */
  readonly comingCopies: number;
  /** The estimated time until all slots have migrated. Null if it is unknown or they all have. */
  readonly leftMs: number | null;
  /** The capacities of the nodes that are up and report one. */
  readonly capacities: readonly CapacityReport[];
  /** Ordered by shard number. */
  readonly shards: readonly PlannedShardReport[];
}

/** How much data a node can store. */
export interface CapacityReport {
  readonly nodeId: number;
  readonly bytes: number;
  readonly heldBytes: number;
  /** The time until the node is full at the current rate, or null if its data is not growing. */
  readonly leftMs: number | null;
  /**
   * True if the node is near capacity or will be full within a day, so it sheds data where
   * possible.
   */
  readonly isFilling: boolean;
}

/** The recent operations with keys in several shards, from the clients of all nodes. */
export interface CrossShardReport {
  /** Their share of all commands with keys, scripts and transactions, in thousandths. */
  readonly permille: number;
  readonly perSecond: number;
  /** What would reduce them. Empty if there are hardly any. */
  readonly remedy: string;
  /** Why a command with large values failed within the last hour. Empty if none did. */
  readonly gatherFailure: string;
}

/** A pattern such as `bull:mail:*`, and the share of the cross-shard operations that use it. */
export interface CrossShardPrefix {
  readonly prefix: string;
  readonly permille: number;
}

/** How data is distributed over the nodes, for `kvorum status`. */
export interface DistributionReport extends Omit<
  ShardingReport,
  "movesFromMs" | "drained" | "shards"
> {
  /** The `balance` setting, which controls automatic rebalancing. */
  readonly balance: BalanceReport["balance"];
  /** Why the data stays in one shard despite spare hosts, and how to override that, if it does. */
  readonly unshardedReason?: string;
  /** Absent with one shard. */
  readonly crossShard?: CrossShardReport;
  /** The number of slots that have yet to migrate. */
  readonly comingSlots: number;
  /** The shards that have a pending split. */
  readonly splittingShards: readonly number[];
  /** The slots that should migrate but are too large. */
  readonly largeSlots: readonly number[];
  /** The distinct voter sets of the shards that own slots. Empty if the cluster has one shard. */
  readonly voterSets: readonly (readonly number[])[];
  /** For each entry of `voterSets`, the shards that have these voters. */
  readonly voterSetShards: readonly (readonly number[])[];
}

/** The contents and pending slot migrations of a planned shard. */
export interface PlannedShardReport {
  readonly id: number;
  /** The leader's node ID, or 0 if no leader is known. */
  readonly leaderId: number;
  readonly voterIds: readonly number[];
  /** In ascending order. */
  readonly slots: readonly ReportedSlotRange[];
  readonly slotCount: number;
  readonly keys: number;
  readonly bytes: number;
  /** The numbers of slots that this shard has yet to get and to give up, by migration or split. */
  readonly comingSlots: number;
  readonly goingSlots: number;
  /** The slots that should migrate but are too large. */
  readonly largeSlots: readonly number[];
  /** True if the shard will be removed once it is empty. */
  readonly leaves: boolean;
  /** The shard from which this one is being split off, or 0 if no such split is pending. */
  readonly splittingFrom: number;
}

/**
 * The balancer's current recommendation. `change` is one of:
 * - "workers": split shards so that each worker process leads one.
 * - "divide": split shards because a node is overloaded.
 * - "even": migrate slots to balance the load.
 * - "join": merge all shards because the load is low.
 * - "grow": distribute the data over more hosts.
 * - "fit": adjust the weights of nodes to their capacities.
 * - "split": split a shard that is too large.
 * - "undo": merge all shards because many operations cross them.
 * - "none": change nothing.
 */
export interface BalanceReport {
  /** Whether the balancer applies changes, only recommends them, or is disabled. */
  readonly balance: "on" | "advise" | "off";
  readonly change:
    | "workers"
    | "divide"
    | "even"
    | "join"
    | "grow"
    | "fit"
    | "split"
    | "undo"
    | "none";
  /** The reason for the recommendation, or the reason why there is none. */
  readonly reason: string;
  /** A description of what would migrate, for the operator. Empty if nothing would. */
  readonly effect: string;
  /** The utilization of each node that is up. */
  readonly nodes: readonly { readonly id: number; readonly busyPermille: number }[];
  /** The commands per second in each of 64 equal slot ranges, as reported by active nodes. */
  readonly heat: readonly number[];
  /** Absent with one shard. */
  readonly crossShard?: CrossShardReport;
  /**
   * The changes that the balancer has made, newest first. `atMs` is a Unix time. A change can also
   * be "colocate", which migrates slots that are used together to one shard.
   */
  readonly changes: readonly Readonly<{ atMs: number; change: string; reason: string }>[];
}

/** The per-node statistics that are summed over all nodes. */
export const SUMMED_STATS = [
  "commandsPerSecond",
  "inputBytesPerSecond",
  "outputBytesPerSecond",
  "clients",
  "waitingClients",
  "hits",
  "misses",
  "residentBytes",
  "dataBytes",
  "logBytes",
  "logUsedBytes",
] as const;

/** The current statistics of the whole cluster. */
export interface ClusterTotals extends Readonly<Record<(typeof SUMMED_STATS)[number], number>> {
  /** The IDs of the nodes that are included. */
  readonly nodes: readonly number[];
  /**
   * The event loop utilization of the busiest node, because a sum or mean would hide a single
   * saturated node.
   */
  readonly loopBusyRatio: number;
  readonly busiestNode: number;
  /** The node that uses the largest fraction of its `maxmemory`, or null if no node has a limit. */
  readonly fullest: { readonly node: number; readonly ratio: number } | null;
}

/** A node's current activity, served at `/v1/state` for the dashboard and `kvorum top`. */
export interface StateReport extends Pick<
  ClusterTotals,
  | Exclude<
      (typeof SUMMED_STATS)[number],
      "residentBytes" | "dataBytes" | "logBytes" | "logUsedBytes"
    >
  | "loopBusyRatio"
> {
  readonly atMs: number;
  readonly cluster: ClusterReport;
  readonly totals: ClusterTotals;
  readonly problems: readonly Problem[];
  /** How many more failures the cluster tolerates. Null without a leader or a second voter. */
  readonly tolerance: string | null;
  readonly uptimeSeconds: number;
  /** The number of keys in the whole cluster, counting each key once. */
  readonly keys: number;
  /** The error that a write would receive, or null if writes are accepted. */
  readonly writeRefusal: string | null;
  readonly loopStallMs: number;
  readonly memory: Readonly<
    Record<"residentBytes" | "heapBytes" | "dataBytes" | "maxBytes" | "systemBytes", number> & {
      /** True with the disk engine, whose `maxBytes` limits a cache that is normally full. */
      isCache: boolean;
    }
  >;
  readonly log: Readonly<
    Record<"bytes" | "segments" | "writes" | "writtenBytes", number> & { isHealthy: boolean }
  >;
  readonly transfers: readonly TransferReport[];
  readonly snapshot: Readonly<
    Record<"lastAtMs" | "lastBytes", number> & Record<"isRunning" | "isLastOk", boolean>
  >;
  /** Newest first. */
  readonly backups: readonly BackupReport[];
  readonly feed: FeedReport;
  readonly redisReplicas: readonly RedisReplicaReport[];
  /** The standby state, or null if the cluster is not a standby. */
  readonly following: StandbyReport | null;
  readonly cpuSeconds: number;
  readonly expiredKeys: number;
  readonly evictedKeys: number;
}

/**
 * The TLS mode between nodes: no TLS, the same certificate as on the client ports, or a separate
 * one.
 */
export type PeerTls = "none" | "shared" | "own";

/**
 * The status that a node returns in `INFO report`, for `kvorum status`. It contains no addresses,
 * because those require a different permission than INFO.
 */
export interface StatusReport extends LogProgress {
  readonly nodeId: number;
  /** `leader` if the node leads any shard, otherwise its role in the system shard. */
  readonly role: NodeRole;
  /** The leader of the system shard, or 0 if no leader is known. */
  readonly leaderId: number;
  readonly voters: number;
  readonly members: number;
  /** The number of hosts with nodes that may vote. */
  readonly hosts: number;
  readonly clusterId: string;
  readonly version: string;
  /** The memory that the process has allocated, and its resident memory. */
  readonly usedBytes: number;
  readonly residentBytes: number;
  /** The disk space of the value log, or null with the memory engine. */
  readonly diskBytes: number | null;
  /** The disk space. Absent immediately after startup. */
  readonly room?: DiskSpaceReport;
  readonly sharing: DistributionReport;
  /** Absent with the memory engine. */
  readonly scrub?: ScrubReport;
  /** Absent if there are none. */
  readonly busyValues?: BusyValuesReport;
  /** The number of keys in the whole cluster. */
  readonly keys: number;
  /** The number of keys in this node's replicas. */
  readonly localKeys: number;
  /** The problems of the whole cluster, the most severe first. */
  readonly problems: readonly Problem[];
  /** The error that a write would receive, or empty if writes are accepted. */
  readonly writeRefusal: string;
  readonly isLogFull: boolean;
  readonly transfers: readonly TransferReport[];
  /** The Unix time at which the node's first certificate expires, or null if it has none. */
  readonly certificateEndMs: number | null;
  readonly peerTls: PeerTls;
  readonly joinSettings: JoinSettings;
  /** Present if the node lacks the password or the secret that other nodes need to join it. */
  readonly isAlone?: true;
  /** Newest first. */
  readonly backups: readonly BackupReport[];
  /** Present if the node has learned that it was removed from the cluster. */
  readonly isRemoved?: true;
  /** The standby state. Absent if the cluster is not a standby. */
  readonly following?: StandbyReport;
  readonly nodes: readonly (Pick<
    NodeReport,
    "id" | "isOnline" | "isVoter" | "zone" | "lagBytes" | "lagMs" | "isBehind"
  > &
    Partial<Pick<NodeReport, "version" | "diskLatencyUsec" | "freeBytes" | "downMs">>)[];
  /**
   * Each shard's number, slot count and leader (0 if unknown). Empty if the cluster has one shard.
   */
  readonly shards: readonly Readonly<Record<"id" | "slots" | "leader", number>>[];
}

/** The part of the status from which the problems are derived. */
export type NodeStatus = Omit<StatusReport, "problems">;

/**
 * A cumulative histogram bucket: the number of writes that took at most `seconds`. A null bound
 * means infinity.
 */
export type Bucket = readonly [seconds: number | null, count: number];

/** The latency buckets of each write stage. Buckets with the same bound must be summed. */
export type StageBuckets = Readonly<Record<string, readonly Bucket[]>>;

/** The call statistics of one command. */
export interface CommandCounts {
  readonly name: string;
  readonly calls: number;
  readonly failedCalls: number;
  readonly timedCalls: number;
  readonly usec: number;
  /**
   * Pairs of an upper bound in microseconds and the number of calls between that bound and the
   * previous one.
   */
  readonly histogram: readonly (readonly [usec: number, calls: number])[];
}

/** By name, the settings of a node that are not defaults, and that a new node should share. */
export type JoinSettings = Readonly<Record<string, string>>;
