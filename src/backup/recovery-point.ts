// The description of a recovery point: the files that restore all shards to one timestamp (a
// consistent cut). It is stored as JSON after those files, so its field names are fixed. The layout
// is in docs/internals/backups.md.

/** A file in the backup directory. An entry file may have grown since it was described. */
export interface StoredFile {
  /** Relative to the backup directory: `shard-1/00000007.entries`. */
  readonly name: string;
  /** The length and digest are those of the unencrypted contents. */
  readonly bytes: number;
  readonly sha256: string;
}

/** One file of a node's value log, stored as the parts in which it was fetched. */
export interface StoredValues {
  readonly number: number;
  /** The ranges that the node will never change. */
  readonly parts: readonly StoredFile[];
  /** A checksum of the first and last bytes of `parts`, because file numbers can be reused. */
  readonly probe: number;
  /** The range after `parts` that still had writes in flight, if any. */
  readonly tail: StoredFile | null;
  /** Identifies the file on its node, where the shards of a split share it. */
  readonly identity?: string | undefined;
}

/**
 * A base snapshot: the state of a shard on which its later entries are replayed. `orderMs` is its
 * hybrid logical timestamp, or 0 if it has none.
 */
export interface BaseSnapshot {
  /** The node that the files were fetched from. */
  readonly nodeId: number;
  /** The index of its last entry, or 0 for the shard's initial state. */
  readonly index: number;
  readonly orderMs: number;
  readonly snapshot: StoredFile | null;
  /** The value log files, or null if the snapshot contains all values. */
  readonly values: readonly StoredValues[] | null;
  /** The earliest hybrid logical timestamp that can be restored from it and the later entries. */
  readonly fromMs: number;
  /**
   * Present in a *derived* base, which has no files. Its state results from replaying this shard
   * through the split at `index`, whose timestamp is `orderMs`.
   */
  readonly splitFrom?: number;
}

/** What a recovery point stores of one shard. */
export interface ShardBackup {
  readonly shard: number;
  /** Null if the base snapshot of an earlier recovery point applies. */
  readonly base: BaseSnapshot | null;
  /** Whether its entries continue those of the previous recovery point without a gap. */
  readonly isContinued: boolean;
  /** The entries extend past the recovery point's time, and may overlap the previous file. */
  readonly entries: StoredFile;
  readonly lastIndex: number;
  /** The checksum of the last frame. The next recovery point uses it to verify the same log. */
  readonly lastChecksum: number;
  /** The node that sent the entries. */
  readonly nodeId: number;
}

export interface RecoveryPoint {
  /** Consecutive, starting at 1. */
  readonly number: number;
  /** The hybrid logical timestamp of the cut, in Unix ms. */
  readonly timeMs: number;
  /**
   * The value of `timeMs` before a continuous backup first extended this recovery point. The set of
   * shards has not changed since then.
   */
  readonly firstMs: number;
  /**
   * When it was taken, by the backup host's clock. `timeMs` cannot serve for this, because a node's
   * wrong clock may have advanced it.
   */
  readonly takenAtMs: number;
  /**
   * The feature level (format version) that a release must support to restore it. It is at least
   * that of the cluster. See docs/internals/feature-levels.md.
   */
  readonly level: number;
  readonly hashSeed: readonly [number, number];
  readonly shards: readonly ShardBackup[];
  /**
   * The shards that a partial backup has left out: they had no quorum, or were abandoned and their
   * slots not yet adopted. Absent in a complete backup.
   */
  readonly missingShards?: readonly number[];
  /** The highest shard number ever used. It reveals a shard that existed only between two cuts. */
  readonly lastShard: number;
}

/** Returns a recovery point's data for a shard, or undefined if it does not include the shard. */
export function shardBackupOf(
  recoveryPoint: RecoveryPoint,
  shard: number,
): ShardBackup | undefined {
  return recoveryPoint.shards.find((part) => part.shard === shard);
}

/** Returns the stored parts of one value log file, in order. */
export function piecesOf({ parts, tail }: StoredValues): readonly StoredFile[] {
  return tail === null ? parts : [...parts, tail];
}

/** Returns the files of a base snapshot, which it may share with earlier ones. */
export function filesOfBase({ snapshot, values }: BaseSnapshot): StoredFile[] {
  return [...(snapshot === null ? [] : [snapshot]), ...(values ?? []).flatMap(piecesOf)];
}

/** Returns the files that a recovery point refers to directly. */
export function filesOf({ shards }: RecoveryPoint): StoredFile[] {
  return distinct(
    shards.flatMap(({ base, entries }) => [...(base ? filesOfBase(base) : []), entries]),
  );
}

/** Lists each file once, although the shards of a split share files. */
export function distinct(files: readonly StoredFile[]): StoredFile[] {
  return [...new Map(files.map((file) => [file.name, file])).values()];
}

/** Formats shards for messages: `shard 2 and shard 5`. */
export function shardsText(shards: readonly number[]): string {
  const names = shards.map((shard) => `shard ${shard}`);
  return [names.slice(0, -1).join(", "), names.at(-1)].filter(Boolean).join(" and ");
}

/** Returns the total size of the files. */
export function bytesOf(files: readonly StoredFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}
