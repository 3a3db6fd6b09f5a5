// Decides how much of the WAL to retain for lagging members and backups. For one that is down, it
// retains as much as is faster to send than a snapshot. For one that is catching up, it retains as
// much as fits on the disk. See decision 0002.
import { limits } from "../../base/limits/limits.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Wal } from "../../wal/wal.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { LocalShards } from "../local-shards.ts";

/** The interval at which the retention limit is recalculated. */
const CHECK_INTERVAL_MS = 1_000;

/** The Raft log entries that one backup still needs. */
interface BackupNeeds {
  /** The first needed index, by shard. */
  readonly from: Map<number, number>;
  /**
   * The same for the targets of recent splits, which the backup has yet to discover. It may fetch
   * them from another node, so these expire.
   */
  readonly inherited: Map<number, { readonly index: number; readonly sinceMs: number }>;
  seenMs: number;
}

export class WalRetention {
  readonly #environment: NodeEnvironment;
  readonly #wal: Wal;
  readonly #shards: LocalShards;
  #checkedMs = Number.NEGATIVE_INFINITY;
  /** When a member or a backup was last seen catching up from this node. */
  #servedMs = Number.NEGATIVE_INFINITY;
  /** By backup name. */
  readonly #backups = new Map<string, BackupNeeds>();

  constructor(environment: NodeEnvironment, wal: Wal, shards: LocalShards) {
    this.#environment = environment;
    this.#wal = wal;
    this.#shards = shards;
    wal.history.onUnreadable = ({ message }) => {
      const what = "cannot read the Raft log: a lagging follower will get a snapshot";
      environment.report("warn", what, { error: message });
    };
  }

  /** Retains a shard's entries from `index` on for a backup. An index of 0 ends the retention. */
  retainForBackup(name: string, shard: number, index: number): void {
    const none: BackupNeeds = { from: new Map(), inherited: new Map(), seenMs: 0 };
    const needs = this.#backups.getOrInsert(name, none);
    needs.inherited.delete(shard);
    if (index > 0) needs.from.set(shard, index);
    else needs.from.delete(shard);
    this.onBackupReads(name);
    // Apply the retention immediately, because a snapshot may be about to truncate the log.
    this.#checkedMs = Number.NEGATIVE_INFINITY;
    this.tick();
  }

  /** Retains the log of a split's target for the backups that will fetch the split's entry. */
  onSplit(source: number, target: number, index: number): void {
    const sinceMs = this.#environment.clock.monotonicMs();
    for (const { from, inherited } of this.#backups.values()) {
      if (from.has(source) || inherited.has(source)) {
        inherited.set(target, { index: index + 1, sinceMs });
      }
    }
    this.tick();
  }

  /** Returns the first index of a shard that a backup needs, or Infinity if it needs none. */
  wantedBy(name: string, shard: number): number {
    return this.#backups.get(name)?.from.get(shard) ?? Infinity;
  }

  /**
   * Records that a backup is active. It counts as catching up while it needs entries that a
   * snapshot already covers.
   */
  onBackupReads(name: string): void {
    const needs = this.#backups.get(name);
    if (needs === undefined) return;
    needs.seenMs = this.#environment.clock.monotonicMs();
    for (const [shard, index] of needs.from) {
      if (index <= (this.#shards.get(shard)?.snapshots.index ?? 0)) this.#servedMs = needs.seenMs;
    }
  }

  /** Called on every tick of the node. */
  tick(): void {
    const nowMs = this.#environment.clock.monotonicMs();
    const isCheckDue = nowMs - this.#checkedMs >= CHECK_INTERVAL_MS;
    for (const [shard, { replica }] of this.#shards) {
      let index = replica.log.neededIndex();
      for (const { from, inherited } of this.#backups.values()) {
        index = Math.min(index, from.get(shard) ?? inherited.get(shard)?.index ?? index);
      }
      this.#wal.history.setNeeded(shard, index);
      if (isCheckDue && hasMemberCatchingUp(replica)) this.#servedMs = nowMs;
    }
    if (!isCheckDue) return;
    this.#checkedMs = nowMs;
    for (const [name, { from, inherited, seenMs }] of this.#backups) {
      for (const [shard, { sinceMs }] of inherited) {
        if (nowMs - sinceMs > limits.backupOfflineMsMax) inherited.delete(shard);
      }
      if (from.size === 0 || nowMs - seenMs > limits.backupOfflineMsMax) this.#backups.delete(name);
    }
    const reservedBytes = this.#shards.dataBytesExcept(null);
    const isCatchingUp = nowMs - this.#servedMs <= limits.catchUpPauseMsMax;
    // With the disk engine, most of what a snapshot would send is in the value log, not in memory.
    let diskBytes = 0;
    for (const { values } of this.#shards.values()) diskBytes += values?.usedBytes ?? 0;
    const bytesMax = Math.max(
      limits.catchUpLogBytesMin,
      Math.max(reservedBytes, diskBytes) / limits.dataBytesPerCatchUpLogByte,
    );
    this.#wal.history.setRetention({ bytesMax: isCatchingUp ? Infinity : bytesMax, reservedBytes });
  }
}

/** Whether any member is being sent a snapshot, or entries that are no longer in memory. */
function hasMemberCatchingUp(replica: Replica): boolean {
  for (const id of replica.members()) {
    const progress = id === replica.nodeId ? null : replica.progressOf(id);
    if (progress === null || !progress.active) continue;
    if (progress.state === "snapshot" || progress.next < replica.log.firstIndex) return true;
  }
  return false;
}
