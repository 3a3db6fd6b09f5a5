// The types of the JSON replies that a node sends to a backup. See docs/internals/backups.md.

/** A consistent cut: the entries of all shards with hybrid logical timestamps up to `timeMs`. */
export interface Cut {
  readonly clusterId: string;
  readonly hashSeed: readonly [number, number];
  readonly level: number;
  /** The hybrid logical timestamp of the cut, in Unix milliseconds. */
  readonly timeMs: number;
  readonly shards: readonly ShardEnd[];
  /** The shards whose data a partial cut does not have. Absent when there are none. */
  readonly missingShards?: readonly number[];
  /** The highest shard ID that has ever been assigned. */
  readonly lastShard: number;
  /** The node that created the cut. */
  readonly nodeId: number;
  readonly addresses: readonly NodeAddress[];
}

/**
 * An entry of a shard that comes after all of that shard's entries in the cut. `orderMs`, whose
 * name is fixed, is the entry's hybrid logical timestamp.
 */
export interface ShardEnd {
  readonly shard: number;
  readonly index: number;
  readonly orderMs: number;
  /** The nodes that have a replica of the shard, with the leader last. */
  readonly nodes: readonly number[];
  /** The shard from which this one was split off. */
  readonly splitFrom?: number | undefined;
}

/** The address at which a node accepts client connections. */
export interface NodeAddress {
  readonly id: number;
  readonly host: string;
  readonly port: number;
}

/**
 * The files of a replica's base snapshot. The node keeps them readable until the backup releases
 * them or disconnects.
 */
export interface HeldFiles {
  /** Null if there is no snapshot, so that the Raft log starts at the first entry. */
  readonly snapshot: { readonly index: number; readonly bytes: number } | null;
  /** Null with the memory engine, whose snapshots contain all values. */
  readonly values: readonly HeldValueFile[] | null;
}

/** A value log file of a base snapshot. */
export interface HeldValueFile {
  readonly number: number;
  readonly bytes: number;
  /** The length of the prefix that can no longer change, because no write to it is in flight. */
  readonly settledBytes: number;
  /**
   * The length of the prefix that the shard may refer to. The source of a split keeps appending to
   * a file that it shares with the targets. Absent before feature level 12.
   */
  readonly neededBytes?: number;
  /** Equal for the shards that share the file. See `DiskFile.identity`. */
  readonly identity?: string | undefined;
}

/**
 * The file number that selects the held snapshot in a read. Value log files have higher numbers.
 */
export const SNAPSHOT_FILE = 0;
