// Writes restored shards as the data directories of a cluster with a new identity.
import { newClusterId } from "../cluster/data-dir/identity.ts";
import type { Engine } from "../cluster/node-environment.ts";
import type { RevokedLock } from "../commands/locks/held-locks.ts";
import { DATABASE_COUNT } from "../storage/keyspace.ts";
import { EMPTY_CONF } from "../raft/conf-change.ts";
import { SPLIT_TERM } from "../replica/apply/split-state.ts";
import type { SnapshotMeta } from "../replica/snapshots/snapshot-file.ts";
import { requireDiskSpace } from "./fetch-base.ts";
import { FirstStates, type ReplayFiles } from "./first-states.ts";
import { copyFiles, fillDirectory, metaWithVoters, writeNode } from "./new-node.ts";
import { countExpired, renew, type RestoreRepair } from "./renewal.ts";
import type { RestoreHost } from "./restore.ts";
import { OfflineShard } from "./offline-shard.ts";
import { SharedCopies } from "./shared-copies.ts";

/** Where and how the new cluster is created. */
export interface NewClusterOptions {
  readonly directory: string;
  /** With more than one node, each gets a subdirectory. */
  readonly nodes: number;
  /** Whether keys get the TTL that they had left in the source, instead of their original time. */
  readonly shiftsExpiries: boolean;
  /** The fencing tokens of held locks stay valid in the new cluster. */
  readonly keepsLocks?: boolean;
}

/** What the new cluster inherits from the source. */
export interface ClusterOrigin {
  readonly engine: Engine;
  /** The value log stores keys in the order that this seed gives them. */
  readonly hashSeed: readonly [number, number];
  readonly hasCompressed?: boolean;
  /** The disk space that one node needs. */
  readonly bytes: number;
}

/** A cluster that is ready to start. */
export interface CreatedCluster {
  readonly clusterId: string;
  readonly engine: Engine;
  readonly shards: number;
  /** In a complete backup, the keys of a slot that was migrating count twice. */
  readonly keys: number;
  /** How many of these keys have already expired. */
  readonly expiredKeys: number;
  /** The locks whose tokens are no longer valid. Empty with `keepsLocks`. */
  readonly revokedLocks: readonly RevokedLock[];
  readonly directories: readonly string[];
}

/** A cluster that is being created. It receives the restored shards one at a time. */
export class NewCluster {
  readonly host: RestoreHost;
  readonly files: ReplayFiles;
  readonly #options: NewClusterOptions;
  readonly #origin: ClusterOrigin;
  readonly #voters: readonly number[];
  readonly #directories: readonly string[];
  readonly #startedMs: number;
  readonly #snapshots: SnapshotMeta[] = [];
  /** By database and name, because both shards of a migration have the same keys. */
  readonly #revokedLocks = new Map<string, RevokedLock>();
  #keys = 0;
  #expiredKeys = 0;

  private constructor(host: RestoreHost, options: NewClusterOptions, origin: ClusterOrigin) {
    const { directory, nodes } = options;
    this.host = host;
    this.#options = options;
    this.#origin = origin;
    this.#startedMs = host.clock.wallMs();
    this.#voters = Array.from({ length: nodes }, (_, at) => at + 1);
    this.#directories =
      nodes === 1 ? [directory] : this.#voters.map((id) => `${directory}/node-${id}`);
    const firstStates = new FirstStates(host, `${this.#directories[0]}/splits`, origin.hashSeed);
    this.files = { copies: new SharedCopies(host.disk), firstStates };
  }

  /**
   * Creates a cluster from the shards that `fill` adds. The directory must be empty or missing, and
   * is empty again after a failure.
   *
   * @throws DbError `NOT_EMPTY`, `NO_ROOM`, and whatever `fill` throws.
   */
  static create<T>(
    host: RestoreHost,
    options: NewClusterOptions,
    origin: ClusterOrigin,
    fill: (cluster: NewCluster) => Promise<T>,
  ): Promise<{ readonly created: CreatedCluster; readonly result: T }> {
    const { disk } = host;
    const { directory, nodes } = options;
    const cluster = new NewCluster(host, options, origin);
    const subdirectories = nodes === 1 ? [] : cluster.#directories;
    const write = async (): Promise<{ created: CreatedCluster; result: T }> => {
      await requireDiskSpace({ disk, directory }, nodes * origin.bytes);
      const result = await fill(cluster);
      await cluster.files.firstStates.remove();
      return { created: await cluster.#writeNodes(), result };
    };
    return fillDirectory(disk, directory, write, subdirectories);
  }

  /** Where a shard keeps its value log while it is restored. Null for the memory engine. */
  valueDirectoryOf(shard: number): string | null {
    if (this.#origin.engine === "memory") return null;
    return `${this.#directories[0]}/values/shard-${shard}`;
  }

  /** Removes the value log of a replica that is not used after all. */
  async discardValues(shard: number): Promise<void> {
    const { disk } = this.host;
    const directory = this.valueDirectoryOf(shard);
    if (directory === null) return;
    this.files.copies.forget(directory);
    const names = await disk.list(directory);
    for (const name of names) await disk.remove(`${directory}/${name}`);
    if (names.length > 0) await disk.removeDirectory(directory);
  }

  /** A shard without data or slots. The caller must close it. */
  emptyShard(shard: number): Promise<OfflineShard> {
    return OfflineShard.open(this.host, shard, this.#origin.hashSeed, this.valueDirectoryOf(shard));
  }

  /**
   * Adapts a restored shard to this cluster (see `renewal.ts`), and saves it.
   * @param timeMs The time of the source's data.
   * @param repair Changes the state before it is adapted.
   * @param unsplit See `RenewalOptions.unsplit`.
   */
  async add(
    state: OfflineShard,
    timeMs: number,
    repair: RestoreRepair | null = null,
    unsplit: readonly number[] = [],
  ): Promise<void> {
    const { applier } = state;
    const nowMs = this.host.clock.wallMs();
    const expiryShiftMs = this.#options.shiftsExpiries ? this.#startedMs - timeMs : 0;
    const { keepsLocks = false } = this.#options;
    const renewal = {
      nowMs,
      voters: this.#voters,
      expiryShiftMs,
      reachedMs: timeMs,
      keepsLocks,
      repair,
      unsplit,
    };
    for (const lock of await renew(state, renewal)) {
      this.#revokedLocks.set(`${lock.database} ${lock.key.toString("latin1")}`, lock);
    }
    this.host.onShard?.(applier, timeMs + expiryShiftMs);
    for (let database = 0; database < DATABASE_COUNT; database++) {
      this.#keys += applier.keyspace.size(database);
    }
    this.#expiredKeys += await countExpired(state, nowMs);
    this.#snapshots.push(await this.#save(state));
  }

  async #save(state: OfflineShard): Promise<SnapshotMeta> {
    const { applier, values } = state;
    const { states } = this.host;
    const { appliedIndex: index, appliedTerm, timeMs, upperBoundMs } = applier;
    const { shard } = applier.keyspace.ownership;
    // A log that starts with the term of a split would be taken for one that depends on its source.
    const term = Math.max(SPLIT_TERM + 1, appliedTerm);
    const meta = metaWithVoters(
      { shard, index, term, timeMs, ceilingMs: upperBoundMs, conf: EMPTY_CONF, members: "" },
      this.#voters,
    );
    const directory = `${this.#directories[0]}/snapshots/shard-${shard}`;
    const unused = values?.deletion.unused() ?? [];
    let saved = state;
    if (states !== undefined && values === null) {
      applier.restore(index, term, timeMs, upperBoundMs);
      applier.members = meta.members;
      states.set(shard, applier);
      saved = await this.emptyShard(shard);
    }
    await saved.save(directory, meta);
    await values?.deletion.remove(unused);
    return meta;
  }

  /** Copies the shards of the first node to the others, and gives each node its identity. */
  async #writeNodes(): Promise<CreatedCluster> {
    const { engine, hashSeed, hasCompressed = false } = this.#origin;
    const directories = this.#directories;
    const snapshots = this.#snapshots.toSorted((left, right) => left.shard - right.shard);
    const { disk, random } = this.host;
    const clusterId = newClusterId(random);
    for (const [at, directory] of directories.entries()) {
      const copies = new SharedCopies(disk);
      for (const { shard } of at === 0 ? [] : snapshots) {
        for (const kind of engine === "disk" ? ["snapshots", "values"] : ["snapshots"]) {
          const path = `${kind}/shard-${shard}`;
          const from = { disk, path: `${directories[0]}/${path}`, owner: directories[0]! };
          await copyFiles(disk, from, `${directory}/${path}`, copies);
        }
      }
      const identity = { clusterId, nodeId: at + 1, hashSeed, firstVoters: this.#voters };
      await writeNode(this.host, directory, { identity, engine, hasCompressed }, snapshots);
    }
    const [keys, expiredKeys] = [this.#keys, this.#expiredKeys];
    const [shards, revokedLocks] = [snapshots.length, [...this.#revokedLocks.values()]];
    return { clusterId, engine, shards, keys, expiredKeys, revokedLocks, directories };
  }
}
