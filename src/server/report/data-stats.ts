// Aggregates the statistics of all shards on a node: keys, memory, counters and snapshots.
import { diskBytesOf } from "../../cluster/resources/shared-files.ts";
import type { RemoteShard } from "../../cluster/routing/remote-shard.ts";
import type { Shard } from "../../cluster/shard.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { CacheStats } from "../../storage/disk/leaf-residency.ts";
import { CumulativeCounts } from "./cumulative-counts.ts";
import type { KeyspaceView, SnapshotView, ValuesView } from "../node-view.ts";

/** The counters that only increase until they are reset. */
const COUNTERS = [
  "expiredKeys",
  "expiredFields",
  "evictedKeys",
  "hits",
  "misses",
  "snapshots",
] as const;
/** The counters that CONFIG RESETSTAT resets. */
const RESETTABLE = ["hits", "misses", "evictedKeys"] as const;
const VALUE_COUNTERS = ["hits", "fetched", "awaited"] as const;

/** The local replicas and remote shards of the node whose data is aggregated. */
export interface DataSource {
  readonly shards: ReadonlyMap<number, Shard>;
  readonly remoteShards: { readonly byId: ReadonlyMap<number, RemoteShard> };
}

export class DataStats {
  readonly #shards: ReadonlyMap<number, Shard>;
  readonly #remoteShards: ReadonlyMap<number, RemoteShard>;
  readonly #startedAtMs: number;
  readonly #counts = new CumulativeCounts(COUNTERS, countsOf);
  readonly #valueUses = new CumulativeCounts(VALUE_COUNTERS, (stats: CacheStats) => ({ ...stats }));
  /**
   * `#saves` counts the calls of `trackSave` in progress. `#savedBeforeMs` is the time of the
   * latest snapshot before they began.
   */
  #saves = 0;
  #savedBeforeMs = 0;

  /** @param startedAtMs The Unix time to report as the last save if there is no snapshot. */
  constructor({ shards, remoteShards }: DataSource, startedAtMs: number) {
    this.#shards = shards;
    this.#remoteShards = remoteShards.byId;
    this.#startedAtMs = startedAtMs;
  }

  keyspace(): KeyspaceView {
    const databases: { keys: number; expires: number; averageTtlMs: number }[] = [];
    while (databases.length < DATABASE_COUNT)
      databases.push({ keys: 0, expires: 0, averageTtlMs: 0 });
    const { expiredKeys, expiredFields, evictedKeys, hits, misses } = this.#counts.sum(
      this.#shards.values(),
    );
    const view = {
      databases,
      reservedBytes: 0,
      untouchedBytes: 0,
      liveBytes: 0,
      deadBytes: 0,
      heldBytes: 0,
      tokenBytes: 0,
      expiredKeys,
      expiredFields,
      evictedKeys,
      hits,
      misses,
    };
    for (const { replica } of this.#shards.values()) {
      const stats = replica.keyspace.stats();
      view.reservedBytes += stats.reservedBytes;
      view.untouchedBytes += stats.untouchedBytes;
      view.liveBytes += stats.liveBytes - stats.tokenBytes;
      view.deadBytes += stats.deadBytes;
      view.heldBytes += stats.heldBytes;
      view.tokenBytes += stats.tokenBytes;
      databases.forEach((sum, database) => {
        sum.keys += replica.keyspace.size(database);
        sum.expires += replica.keyspace.sizeWithExpiry(database);
      });
    }
    this.#addRemoteKeys(databases);
    return view;
  }

  /**
   * Adds the key counts of shards without a local replica, from their leaders' last status updates.
   */
  #addRemoteKeys(databases: { keys: number; expires: number }[]): void {
    for (const { id, status } of this.#remoteShards.values()) {
      if (status === null || this.#shards.has(id)) continue;
      for (let at = 0; at + 2 < status.databases.length; at += 3) {
        const sum = databases[status.databases[at]!];
        if (sum === undefined) continue;
        sum.keys += status.databases[at + 1]!;
        sum.expires += status.databases[at + 2]!;
      }
    }
  }

  /**
   * Combines the snapshot state of all shards: the latest time, the total duration and size, and
   * whether all succeeded.
   */
  snapshots(): SnapshotView {
    const isRequested = this.#saves > 0;
    let [running, lastOk] = [isRequested, true];
    let [runningMs, lastAtMs, lastDurationMs, lastBytes] = [0, 0, -1, 0];
    for (const { snapshots } of this.#shards.values()) {
      const view = snapshots.view(this.#startedAtMs);
      running ||= view.running;
      runningMs = Math.max(runningMs, view.runningMs);
      lastAtMs = Math.max(lastAtMs, view.lastAtMs);
      lastOk &&= view.lastOk;
      if (view.lastDurationMs >= 0)
        lastDurationMs = Math.max(0, lastDurationMs) + view.lastDurationMs;
      lastBytes += view.lastBytes;
    }
    // Clients poll this time to detect the end of a save, so it must not change until all shards
    // are saved.
    if (isRequested) lastAtMs = this.#savedBeforeMs;
    const count = this.#counts.sum(this.#shards.values()).snapshots;
    return { running, isRequested, runningMs, lastAtMs, lastOk, lastDurationMs, lastBytes, count };
  }

  /** Returns the number of applied entries, over all shards, that no snapshot covers. */
  changesSinceSnapshot(): number {
    let changes = 0;
    for (const { replica, snapshots } of this.#shards.values()) {
      changes += replica.appliedIndex - snapshots.index;
    }
    return changes;
  }

  /** Runs a save of all shards, and reports it as a single snapshot while it runs. */
  async trackSave(save: () => Promise<void>): Promise<void> {
    if (this.#saves === 0) this.#savedBeforeMs = this.snapshots().lastAtMs;
    this.#saves++;
    try {
      await save();
    } finally {
      this.#saves--;
    }
  }

  /** Returns the statistics of the disk engine. */
  values(): Omit<ValuesView, "limitBytes" | "cacheWaits" | "scrub" | "busy"> {
    const { hits, fetched, awaited } = this.#valueUses.sum(this.#usesOfValues());
    let [waiting, liveDiskBytes] = [0, 0];
    for (const { replica } of this.#shards.values()) {
      const { logUsage, disk } = replica.keyspace;
      waiting += disk?.reader.inFlightCount ?? 0;
      liveDiskBytes += logUsage.bytes;
    }
    const diskBytes = diskBytesOf(this.#shards.values());
    // During a split, both the source and a target refer to an entry for a moment.
    liveDiskBytes = Math.min(liveDiskBytes, diskBytes);
    return { hits, readAhead: fetched, readBlocking: awaited, waiting, diskBytes, liveDiskBytes };
  }

  #usesOfValues(): CacheStats[] {
    return [...this.#shards.values()].flatMap(({ replica }) => {
      return replica.keyspace.disk?.stats ?? [];
    });
  }

  /** Resets the counters for CONFIG RESETSTAT. */
  reset(): void {
    for (const { replica } of this.#shards.values()) {
      replica.state.counts = { hits: 0, misses: 0, evictedKeys: 0 };
    }
    this.#counts.reset(this.#shards.values(), RESETTABLE);
    const uses = this.#usesOfValues();
    for (const each of uses) Object.assign(each, { hits: 0, fetched: 0, awaited: 0 });
    this.#valueUses.reset(uses, VALUE_COUNTERS);
  }
}

function countsOf(shard: Shard): Record<(typeof COUNTERS)[number], number> {
  const { replica, expirer, snapshots } = shard;
  const { expiredKeys, expiredFields } = expirer;
  const { hits, misses, evictedKeys } = replica.state.counts;
  const { count } = snapshots.view(0);
  return { expiredKeys, expiredFields, evictedKeys, hits, misses, snapshots: count };
}
