// The shards that have a replica on this node, by ID, and the placement plan. Most components read
// this table. After the recovered replicas are added, only `ShardSet` decides what it contains.
import { SYSTEM_SHARD } from "../storage/ownership.ts";
import { type PlannedShard, SINGLE_SHARD_PLAN, type ShardPlan } from "./rebalance/shard-plan.ts";
import type { MemoryLimit } from "./resources/memory-limit.ts";
import type { ShardEndpoint } from "./routing/shard-endpoint.ts";
import type { Replica } from "../replica/replica.ts";
import type { ForwardReceiver } from "../replica/forwarding/forward-receiver.ts";
import type { LongReads } from "../replica/reads/long-reads.ts";
import type { SnapshotManager } from "../replica/snapshots/snapshot-manager.ts";
import type { ValueFiles } from "../storage/disk/value-files.ts";
import type { ShardIndexes } from "./search/shard-indexes.ts";
import type { MemberLags } from "./membership/member-lags.ts";
import type { SnapshotTransfers } from "./catch-up/snapshot-transfers.ts";
import type { ShardOrigin } from "./data-dir/shard-list.ts";
import type { Forwarder } from "../replica/forwarding/forwarder.ts";
import type { SnapshotFile } from "../replica/snapshots/snapshot-store.ts";

/**
 * What components see of a `Shard`, which documents the members. It leaves out the lifecycle, and
 * reduces the maintenance to its status, because both depend on most other components.
 */
export interface LocalShard extends ShardEndpoint {
  readonly origin: ShardOrigin;
  readonly replica: Replica;
  readonly forwarder: Forwarder;
  readonly receiver: ForwardReceiver;
  readonly longReads: LongReads;
  readonly memory: MemoryLimit;
  readonly indexes: ShardIndexes;
  readonly lags: MemberLags;
  readonly snapshots: SnapshotManager;
  readonly transfers: SnapshotTransfers;
  readonly values: ValueFiles | null;
  readonly maintenance: {
    isIdle: boolean;
    readonly isSavingSoon: boolean;
    readonly unsavedBytes: number;
    readonly snapshotBytes: number;
    save(): Promise<SnapshotFile>;
    saveInBackground(isUrgent?: boolean): void;
  };
  readonly valueMaintenance: {
    readonly resync: { readonly isTorn: boolean };
    readonly awaitsPins: boolean;
    readonly gc: { readonly spareBytes: number };
  } | null;
  readonly stalenessMs: number;
  readonly dataAgeMs: number;
  onStaleRead(): void;
  onPeerUp(id: number): void;
  onPeerDown(id: number): void;
  onWritable(id: number): void;
}

export class LocalShards<Shard extends LocalShard = LocalShard> extends Map<number, Shard> {
  /** The placement plan as of the last entry that this node has applied in the system shard. */
  plan: ShardPlan = SINGLE_SHARD_PLAN;
  /** The shards of `plan` by ID. */
  planned: ReadonlyMap<number, PlannedShard> = new Map([
    [SYSTEM_SHARD, SINGLE_SHARD_PLAN.shards[0]!],
  ]);
  /** Whether `maxmemory` is ignored, because it may still be the cache size of the disk engine. */
  isLimitSuspended = false;
  #system: Shard | undefined;

  /** The system shard, which stores the data that all nodes share. It is added first, and stays. */
  get system(): Shard {
    return (this.#system ??= this.get(SYSTEM_SHARD)!);
  }

  setPlan(plan: ShardPlan): void {
    this.plan = plan;
    this.planned = new Map(plan.shards.map((shard) => [shard.id, shard]));
  }

  /** Whether there are other shards than the system shard. */
  get isSharded(): boolean {
    return this.size > 1 || this.plan.shards.length > 1;
  }

  /**
   * Returns the size of the data in memory of all local replicas except `own`. Null excludes
   * none.
   */
  dataBytesExcept(own: MemoryLimit | null): number {
    let bytes = 0;
    for (const each of this.values()) if (each.memory !== own) bytes += each.memory.dataBytes;
    return bytes;
  }

  hasVictimsElsewhere(own: MemoryLimit): boolean {
    for (const other of this.values()) {
      if (other.memory !== own && other.memory.hasVictims) return true;
    }
    return false;
  }

  /** Whether any local replica is saving a snapshot. */
  get isSavingSnapshot(): boolean {
    return this.values().some(({ snapshots }) => snapshots.saving);
  }

  led(): Shard[] {
    return [...this.values()].filter(({ replica }) => replica.isLeader);
  }
}
