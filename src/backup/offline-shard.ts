// The state of one shard, loaded outside a server so that a restore can read and change it.
import { defaultNodeOptions } from "../cluster/node-environment.ts";
import { appliedCommands } from "../commands/internal/applied-commands.ts";
import { KeySignals } from "../storage/key-signals.ts";
import { ShardKeyspace } from "../storage/shard-keyspace.ts";
import { ValueFiles } from "../storage/disk/value-files.ts";
import { NO_CACHE_LIMIT } from "../storage/disk/cache-limit.ts";
import type { Clock, Scheduler } from "../platform/clock.ts";
import type { Disk } from "../platform/disk.ts";
import { Applier } from "../replica/apply/applier.ts";
import type { SnapshotMeta } from "../replica/snapshots/snapshot-file.ts";
import { SnapshotInstaller } from "../replica/snapshots/snapshot-manager.ts";
import { SnapshotStore } from "../replica/snapshots/snapshot-store.ts";
import { ReplicaSnapshotStream } from "../replica/snapshots/snapshot-stream.ts";

/** The first scan may be partial, and the next one spares the data that was recently used. */
const SCANS_MAX = 2;

/** The platform services with which a shard's state is built. */
export interface StateHost {
  /** The disk that receives the result. The source may be on another one. */
  readonly disk: Disk;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Memory for the values of one shard with the disk engine. */
  readonly cacheBytes: number;
  /** The signals that all states share, if a node is going to run on them. */
  readonly signals?: KeySignals;
}

/** Opens the value log of a state. @param source The directory of a log whose files it shares. */
export function openValues(
  { disk, clock }: StateHost,
  directory: string,
  source: string | null = null,
): Promise<ValueFiles> {
  // Every fatal error is also thrown to the caller.
  const environment = { disk, clock, onFatal: () => {} };
  return ValueFiles.open(environment, directory, defaultNodeOptions.segmentBytes, source);
}

/** The keyspace and applier of a shard, initially empty. The caller must close it. */
export class OfflineShard {
  readonly applier: Applier;
  /** Null if all values are in memory. */
  readonly values: ValueFiles | null;
  readonly #host: StateHost;
  /** The usage when nothing more could be offloaded. The cache is in addition to it. */
  #floorBytes = 0;
  /** The bytes that have been loaded since memory was last freed. */
  #loadedBytes = 0;

  constructor(
    host: StateHost,
    shard: number,
    [seed0, seed1]: readonly [number, number],
    values: ValueFiles | null,
  ) {
    const { signals = new KeySignals() } = host;
    this.#host = host;
    this.values = values;
    const valueLog = values === null ? {} : { valueLog: values };
    const keyspace = new ShardKeyspace({ seed0, seed1, shard, signals, ...valueLog });
    values?.addUser(keyspace.logUsage);
    this.applier = new Applier(keyspace, appliedCommands);
    if (keyspace.disk === null) return;
    // A command that passes over a large collection stops caching its pages when the cache is full.
    const isFull = (): boolean => this.isCacheFull;
    keyspace.disk.reader.cache = {
      ...NO_CACHE_LIMIT,
      get isFull() {
        return isFull();
      },
      onLoad: (bytes) => void (this.#loadedBytes += bytes),
    };
  }

  /**
   * Opens a state, and closes it again if `load` fails.
   *
   * @param valueDirectory The directory of the value log, or null for the memory engine.
   */
  static async open(
    host: StateHost,
    shard: number,
    hashSeed: readonly [number, number],
    valueDirectory: string | null,
    load?: (installer: SnapshotInstaller) => Promise<unknown>,
  ): Promise<OfflineShard> {
    const values = valueDirectory === null ? null : await openValues(host, valueDirectory);
    const state = new OfflineShard(host, shard, hashSeed, values);
    try {
      await load?.(new SnapshotInstaller(state.applier, host.cacheBytes));
    } catch (error) {
      await state.close();
      throw error;
    }
    return state;
  }

  /** Saves a snapshot, which may refer to the value log. */
  async save(directory: string, meta: SnapshotMeta): Promise<void> {
    const { applier, values } = this;
    const store = new SnapshotStore(this.#host.disk, this.#host.scheduler, directory);
    await store.open();
    const stream = new ReplicaSnapshotStream(applier, meta, values !== null, values !== null);
    await store.save(stream, async () => values?.sync());
  }

  /** Whether {@link freeMemory} is due. A few short writes can load many pages. */
  get isCacheFull(): boolean {
    return this.#loadedBytes > this.#host.cacheBytes / 4;
  }

  /** Frees garbage and, with the disk engine, offloads the values that exceed the cache. */
  async freeMemory(): Promise<void> {
    const { keyspace } = this.applier;
    while (keyspace.needsCleaning && keyspace.cleanStep(Infinity));
    const { offloader } = keyspace;
    if (offloader === null) return;
    this.#loadedBytes = 0;
    for (const from = offloader.scanCount; offloader.scanCount - from <= SCANS_MAX;) {
      const excessBytes = keyspace.stats().liveBytes - this.#floorBytes - this.#host.cacheBytes;
      if (excessBytes <= 0) return;
      await offloader.offload(excessBytes);
    }
    // Without this, indexes that exceed the cache would make every call scan all data.
    const { liveBytes } = keyspace.stats();
    if (liveBytes > this.#floorBytes + this.#host.cacheBytes) this.#floorBytes = liveBytes;
  }

  /**
   * Frees memory between changes that are not made by log entries. The next changes get a later
   * version, because a leaf's image counts as current unless a record is newer than it.
   */
  async endStep(): Promise<void> {
    await this.freeMemory();
    const { keyspace } = this.applier;
    keyspace.editableOwnership.versionBase++;
    keyspace.writeVersion++;
  }

  async close(): Promise<void> {
    await this.values?.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
