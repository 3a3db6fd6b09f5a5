// Reads the state of one replica from the data directory: its snapshot, its value log and the
// entries after the snapshot. A `Shard` is constructed from the result without further I/O.
import { limits } from "../../base/limits/limits.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { EMPTY_CONF } from "../../raft/conf-change.ts";
import { resolveRaftConfig } from "../../raft/raft-config.ts";
import { Raft } from "../../raft/raft-core.ts";
import type { ConfState, Entry, InitialState } from "../../raft/types.ts";
import { Applier } from "../../replica/apply/applier.ts";
import { SPLIT_TERM } from "../../replica/apply/split-state.ts";
import { type SnapshotFile, SnapshotStore } from "../../replica/snapshots/snapshot-store.ts";
import { SnapshotInstaller } from "../../replica/snapshots/snapshot-manager.ts";
import { preloadLeaves } from "../../storage/disk/read-ahead.ts";
import { ValueFiles } from "../../storage/disk/value-files.ts";
import type { KeySignals } from "../../storage/key-signals.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { Wal } from "../../wal/wal.ts";
import type { NodeEnvironment, NodeOptions } from "../node-environment.ts";
import type { Identity } from "./identity.ts";
import { RecoveredShard } from "./wal-recovery.ts";
import type { ShardOrigin } from "./shard-list.ts";
import { loadSkipRecords, type StoredSkips } from "./skip-record.ts";
import type { RetainedChanges } from "../changefeed/retained-changes.ts";
import type { LogTrust } from "./log-trust.ts";

/** The most entry data that is applied without yielding, which takes some tens of milliseconds. */
const APPLYING_BYTES_MAX = 2 * 1024 * 1024;

/** The state of a replica, as it was read from the data directory. */
export interface LoadedShard {
  readonly origin: ShardOrigin;
  readonly applier: Applier;
  readonly raft: Raft;
  readonly initial: InitialState;
  readonly store: SnapshotStore;
  /** The snapshot after which the Raft log starts, or null if there is none. */
  readonly file: SnapshotFile | null;
  readonly values: ValueFiles | null;
  readonly skips: StoredSkips;
  readonly loadedAtMs: number;
  /** Whether this node has had no replica of the shard before. */
  readonly isFirstReplica: boolean;
}

interface ShardLoaderDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly options: NodeOptions;
  readonly wal: Wal;
  readonly trust: LogTrust;
  readonly signals: KeySignals;
  readonly retainedChanges: RetainedChanges;
}

/** Loads replicas from the data directory, or creates empty ones. */
export class ShardLoader {
  readonly #deps: ShardLoaderDeps;

  constructor(deps: ShardLoaderDeps) {
    this.#deps = deps;
  }

  /**
   * Loads the snapshot after which the Raft log starts, and creates a Raft core that continues from
   * it.
   *
   * @param found What the WAL contains for the shard, or undefined if the replica is new.
   */
  async load(origin: ShardOrigin, found: RecoveredShard | undefined): Promise<LoadedShard> {
    const { environment, options, retainedChanges } = this.#deps;
    const { id, voters, wasDropped } = origin;
    const store = snapshotStoreOf(environment, options, id);
    const names = await store.open();
    // Delete the snapshots of a removed replica, which remain if the node stopped during the
    // removal.
    if (wasDropped === true && found === undefined) await store.clear();
    const recovered = found ?? new RecoveredShard();
    const index = recovered.snapshotIndex;
    const skips = await loadSkipRecords(environment.disk, store.directory, names, index);
    const isUnsaved = await isUnsavedSplit(origin, recovered, store);
    let file = index === 0 || isUnsaved ? null : await store.find(index);
    // A snapshot that was received but not installed loses its values below, and must not be taken
    // for the state of the split after another restart.
    if (file === null && origin.splitFrom !== undefined) await store.clear();
    const values = await this.#openValues(id, file === null ? origin.splitFrom : undefined);
    let applier = this.newApplier(id, values);
    let conf: ConfState = { ...EMPTY_CONF, voters };
    if (file !== null) {
      const installer = new SnapshotInstaller(applier, this.#cacheBytes());
      conf = (await store.read(file, installer)).conf;
      file = { ...file, bytes: installer.addedBytes };
      applier = options.states?.get(id) ?? applier;
    }
    const entries = recovered.tailAfter(index);
    if (values !== null) {
      await preloadLeaves(applier.keyspace.store, bytesOf(entries), this.#cacheBytes() / 2);
    }
    await retainedChanges.onReplicaCreated(id, applier);
    const { hardState } = recovered;
    const initial = {
      // A crash may have kept the record of the first state, but not that of its term.
      hardState: { ...hardState, term: Math.max(hardState.term, isUnsaved ? SPLIT_TERM : 0) },
      conf,
      entries,
      snapshotIndex: index,
      snapshotTerm: recovered.snapshotTerm,
      appliedIndex: index,
    };
    const raft = this.#newRaft(origin, initial);
    if (isUnsaved) raft.loseState();
    const loadedAtMs = environment.clock.monotonicMs();
    const isFirstReplica = origin.splitFrom !== undefined && found === undefined && !wasDropped;
    return {
      origin,
      applier,
      raft,
      initial,
      store,
      file,
      values,
      skips,
      loadedAtMs,
      isFirstReplica,
    };
  }

  #newRaft({ wasDropped, droppedIndex = Infinity }: ShardOrigin, initial: InitialState): Raft {
    const { environment, identity, options, trust } = this.#deps;
    const { electionTicks, entryBytesPerMessageMax, inflightMessagesMax } = options;
    const config = resolveRaftConfig({
      id: identity.nodeId,
      electionTicks,
      entryBytesPerMessageMax: Math.min(entryBytesPerMessageMax, limits.entryMessageBytesMax),
      inflightMessagesMax,
      applyingBytesMax: APPLYING_BYTES_MAX,
    });
    const raft = new Raft(config, initial, () => environment.random.uint32());
    if (!trust.trusted) raft.distrust();
    // An earlier replica on this node acknowledged entries that are gone now. Treat the log as
    // possibly incomplete, so that its vote cannot help to elect a leader without them.
    if (wasDropped === true) raft.distrust(droppedIndex);
    return raft;
  }

  /**
   * Opens the shard's value log. Returns null with the memory engine.
   *
   * @param source The shard whose split may give this replica its first state.
   */
  async #openValues(shard: number, source: number | undefined): Promise<ValueFiles | null> {
    const { environment, options, wal } = this.#deps;
    if (options.engine === "memory") return null;
    const directoryOf = (id: number): string => `${options.directory}/values/shard-${id}`;
    // Use the size of the WAL's segments, which is already adapted to the size of the disk.
    const files = await ValueFiles.open(
      environment,
      directoryOf(shard),
      wal.options.segmentBytes,
      source === undefined ? null : directoryOf(source),
    );
    files.compression = options.compression;
    return files;
  }

  /** Returns how much memory values may use while a snapshot is being loaded. */
  #cacheBytes(): number {
    const { options } = this.#deps;
    return options.engine === "disk" ? options.askedCacheBytes || options.cacheBytes : Infinity;
  }

  /** Creates an empty state machine for a shard. */
  newApplier(shard: number, values: ValueFiles | null): Applier {
    const { environment, identity, signals } = this.#deps;
    const [seed0, seed1] = identity.hashSeed;
    const valueLog = values === null ? {} : { valueLog: values };
    const keyspace = new ShardKeyspace({ seed0, seed1, shard, signals, ...valueLog });
    values?.addUser(keyspace.logUsage);
    const applier = new Applier(keyspace, appliedCommands);
    applier.timer.clock = environment.clock;
    applier.reading.seed(environment.random.uint32(), environment.random.uint32());
    return applier;
  }
}

/**
 * Returns whether a replica's log starts after the state that a split gave it, and no snapshot has
 * that state. The source's replica must then replay the split.
 */
export async function isUnsavedSplit(
  { splitFrom }: ShardOrigin,
  { snapshotIndex, snapshotTerm }: RecoveredShard,
  store: SnapshotStore,
): Promise<boolean> {
  if (splitFrom === undefined || snapshotTerm !== SPLIT_TERM) return false;
  return (await store.list()).every(({ index }) => index !== snapshotIndex);
}

/** Returns the store for a shard's snapshot files. */
export function snapshotStoreOf(
  { disk, scheduler }: NodeEnvironment,
  { directory }: NodeOptions,
  shard: number,
): SnapshotStore {
  return new SnapshotStore(disk, scheduler, `${directory}/snapshots/shard-${shard}`);
}

/** Returns the total size of the entries' data. */
export function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, { data }) => sum + data.length, 0);
}
