// Defines the feature levels, which determine the formats and messages that a cluster may use. The
// level rises only when all members support it, which makes rolling upgrades safe. See
// docs/internals/feature-levels.md.
import { Semantics } from "../commands/semantics.ts";

/**
 * From this level on, an idempotency token is stored with a record of the write that used it, so
 * that reuse for another write is detected.
 */
export const LEVEL_CHECKED_TOKENS = 2;
/** From this level on, a Raft log entry limits the amount of work that its commands may do. */
export const LEVEL_WORK_LIMITS = 2;

/** From this level on, scripts can run, because all members can apply their replicated effects. */
export const LEVEL_SCRIPTS = 3;

/** From this level on, small hashes keep their fields in insertion order. */
const LEVEL_HASH_FIELD_ORDER = 4;

/**
 * From this level on, slots can migrate between shards, and idempotency tokens record their slot.
 */
export const LEVEL_SLOT_MIGRATION = 5;

/** From this level on, a shard can have replicas on a subset of the nodes. */
export const LEVEL_REPLICA_PLACEMENT = 6;

/**
 * From this level on, data of any length can be sent between nodes, such as long replies in parts.
 * See docs/internals/feature-levels.md.
 */
export const LEVEL_LONG_MESSAGES = 7;

/**
 * From this level on, shard leaders drive cross-shard transactions and slot migrations. The Raft
 * logs alone record their outcomes and the removal of shards.
 */
export const LEVEL_LEADER_COORDINATION = 8;

/**
 * From this level on, entries have hybrid logical timestamps, which backups use to find a
 * consistent cut across all shards.
 */
export const LEVEL_HYBRID_TIMESTAMPS = 9;

/** From this level on, the replication factor applies, and nodes are weighted by their capacity. */
export const LEVEL_REPLICATION_FACTOR = 9;

/** From this level on, queues, rate limits, locks, JSON and atomic transactions are available. */
export const LEVEL_QUEUES_AND_JSON = 10;

/** From this level on, a lost shard can be abandoned, and JSON behaves like RedisJSON 8. */
export const LEVEL_RECOVERY_AND_JSON_8 = 11;

/** From this level on, a shard can be split in place, and large collections are stored in pages. */
export const LEVEL_SHARD_SPLITS = 12;

/** From this level on, all members accept the script flag `allow-key-locking`. */
export const LEVEL_KEY_LOCKING_FLAG = 12;

/** From this level on, a node uses its copy of the users and scripts only under a lease. */
export const LEVEL_ACCESS_LEASES = 13;

/** From this level on, a standby cluster reads a large collection from its primary in parts. */
export const LEVEL_VALUE_PARTS = 13;

/** A node that supports this level answers queries about the shards that it leads. */
export const LEVEL_LEADER_QUERIES = 14;

/** From this level on, a command has the same checks and outcome in every wrapper. */
const LEVEL_UNIFORM_CHECKS = 13;

/** From this level on, cross-shard transactions log commands instead of values. */
export const LEVEL_COMMAND_TXNS = 14;

/** From this level on, an idle shard has no clock entries and no Raft heartbeats of its own. */
const LEVEL_IDLE_SHARDS = 14;

/** From this level on, a snapshot file can be a delta, which earlier releases cannot read. */
const LEVEL_DELTA_SNAPSHOTS = 14;

/**
 * Returns the command semantics version for entries written at `level`. The work limits of entries
 * are set separately.
 */
export function semanticsAt(level: number): number {
  if (level >= LEVEL_COMMAND_TXNS) return Semantics.txnMarkers;
  if (level >= LEVEL_UNIFORM_CHECKS) return Semantics.uniformChecks;
  if (level >= LEVEL_RECOVERY_AND_JSON_8) return Semantics.redis8;
  if (level >= LEVEL_QUEUES_AND_JSON) return Semantics.queuesAndLocks;
  if (level >= LEVEL_LEADER_COORDINATION) return Semantics.exactlyOnceRetries;
  if (level >= LEVEL_LONG_MESSAGES) return Semantics.redis8Payloads;
  return level >= LEVEL_HASH_FIELD_ORDER ? Semantics.hashInsertionOrder : Semantics.first;
}

/** A behavior that a node may use only when all members support it. */
export type ClusterFeature =
  | "replicaPlacement"
  | "sessionEnds"
  | "longOperations"
  | "leaderCoordination"
  | "hybridTimestamps"
  | "successors"
  | "readPipelines"
  | "replicationFactor"
  | "pipelineBudgets"
  | "crossSlotHistory"
  | "colocation"
  | "loggedReads"
  | "loggedJsonReads"
  | "commandTxns"
  | "clockOnDemand"
  | "quiescence"
  | "shardSplits"
  | "deltaSnapshots"
  | "pagedCollections";

/**
 * The lowest level at which each feature may be used. Features that only the server layer uses are
 * not listed, because it compares the level with the constants above.
 */
const MINIMUM_LEVELS: Readonly<Record<ClusterFeature, number>> = {
  /** A shard can have replicas on a subset of the nodes. */
  replicaPlacement: LEVEL_REPLICA_PLACEMENT,
  /** Nodes report disconnected clients to the shards that store replies for them. */
  sessionEnds: LEVEL_LONG_MESSAGES,
  /** Operations have the higher size limit. */
  longOperations: LEVEL_LONG_MESSAGES,
  /** Shard leaders drive cross-shard transactions and slot migrations through their logs. */
  leaderCoordination: LEVEL_LEADER_COORDINATION,
  /** Entries have hybrid logical timestamps. */
  hybridTimestamps: LEVEL_HYBRID_TIMESTAMPS,
  /** The member list records which node replaces which. */
  successors: LEVEL_HYBRID_TIMESTAMPS,
  /** A pipeline of cross-shard reads can be sent as one operation. */
  readPipelines: LEVEL_HYBRID_TIMESTAMPS,
  /** The replication factor applies, and nodes are weighted by their capacity. */
  replicationFactor: LEVEL_REPLICATION_FACTOR,
  /** A shard can be split in place. */
  shardSplits: LEVEL_SHARD_SPLITS,
  /** The disk engine writes pages, which prevents a rollback to an earlier release. */
  pagedCollections: LEVEL_SHARD_SPLITS,
  /** The disk engine saves large snapshots as deltas. */
  deltaSnapshots: LEVEL_DELTA_SNAPSHOTS,
  /** The transaction of a pipeline has a budget for the values that it fetches. */
  pipelineBudgets: LEVEL_UNIFORM_CHECKS,
  /** The system data records whether clients use keys of several slots together. */
  crossSlotHistory: LEVEL_UNIFORM_CHECKS,
  /** The balancer measures slots, keeps related ones in one shard, and undoes splits. */
  colocation: LEVEL_COMMAND_TXNS,
  /** Reads other than those of JSON have the same result in a log entry as outside the log. */
  loggedReads: LEVEL_RECOVERY_AND_JSON_8,
  /** JSON reads do too. */
  loggedJsonReads: LEVEL_UNIFORM_CHECKS,
  /** Cross-shard transactions send commands to the shards that own their keys. */
  commandTxns: LEVEL_COMMAND_TXNS,
  /** Stale reads count TTLs down without clock entries. */
  clockOnDemand: LEVEL_IDLE_SHARDS,
  /** One message between two nodes replaces the Raft heartbeats of their idle shards. */
  quiescence: LEVEL_IDLE_SHARDS,
};

/** A view of the feature level that is restricted to the features that one component depends on. */
export interface FeatureSupport<Feature extends ClusterFeature> {
  readonly supports: (feature: Feature) => boolean;
}

/** The cluster's feature level, as this node last read it from the system data. */
export class FeatureLevel {
  #current = 1;

  get current(): number {
    return this.#current;
  }

  /** Sets the level to the value in the system data. */
  set(level: number): void {
    this.#current = level;
  }

  supports(feature: ClusterFeature): boolean {
    return this.#current >= MINIMUM_LEVELS[feature];
  }
}
