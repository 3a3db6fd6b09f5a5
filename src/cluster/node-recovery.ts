// Locks a data directory and reads everything that a node starts from. All startup I/O happens
// here, so that `KvorumNode` can then be constructed synchronously.
import { removeValueFiles } from "../storage/disk/value-files.ts";
import { type ClockReading, readClock } from "../platform/clock.ts";
import type { DiskLock } from "../platform/disk.ts";
import { HybridClock } from "../replica/hybrid-clock.ts";
import { KeySignals } from "../storage/key-signals.ts";
import { SYSTEM_SHARD } from "../storage/ownership.ts";
import type { Wal } from "../wal/wal.ts";
import { RetainedChanges } from "./changefeed/retained-changes.ts";
import {
  checkCompression,
  chooseEngine,
  type Identity,
  loadStoredIdentity,
  saveIdentity,
} from "./data-dir/identity.ts";
import { type LoadedShard, snapshotStoreOf, ShardLoader } from "./data-dir/load-shard.ts";
import { openLog } from "./data-dir/log-opening.ts";
import { unsavedTargetsOf } from "./data-dir/unsaved-targets.ts";
import { type RecoveredShard, WalRecovery } from "./data-dir/wal-recovery.ts";
import { originOf, loadShards } from "./data-dir/shard-list.ts";
import { lockDirectory } from "./data-dir/lock-directory.ts";
import { readLastRun, LogTrust } from "./data-dir/log-trust.ts";
import type { NodeEnvironment, NodeOptions, NodeOpenOptions } from "./node-environment.ts";
import { openReserve } from "./resources/disk-space.ts";
import type { ReserveFile } from "./resources/reserve-file.ts";
import { LocalShards } from "./local-shards.ts";
import type { Shard } from "./shard.ts";

/** A locked data directory, and the node to which it belongs. */
export interface NodeDirectory {
  readonly options: NodeOptions;
  readonly identity: Identity;
  readonly lock: DiskLock;
  /** Whether a node has run in this directory before. */
  readonly restarted: boolean;
}

/** What was read from a data directory, and the objects that reading it required. */
export interface RecoveredNode {
  /**
   * A random number that distinguishes this run of the node from its other runs. It is unrelated to
   * the time-based incarnation in the peer handshake.
   */
  readonly incarnation: number;
  /** When the recovery began. */
  readonly startedAt: ClockReading;
  readonly reserve: ReserveFile | null;
  readonly wal: Wal;
  readonly trust: LogTrust;
  readonly hlc: HybridClock;
  readonly signals: KeySignals;
  readonly retainedChanges: RetainedChanges;
  /** The replicas in the directory. The system shard's replica is first. */
  readonly loaded: readonly LoadedShard[];
  /**
   * The node's table of shards, which `retainedChanges` already refers to. It is empty until the
   * node fills it from `loaded`.
   */
  readonly shards: LocalShards<Shard>;
  readonly loader: ShardLoader;
}

/** Locks a data directory, and reads or creates its identity. A failure releases the lock. */
export async function openDirectory(
  { disk }: NodeEnvironment,
  requested: NodeOpenOptions,
  identify: () => Promise<Identity>,
): Promise<NodeDirectory> {
  const { directory } = requested;
  const lock = await lockDirectory(disk, directory);
  try {
    requested.onLocked?.();
    const known = await loadStoredIdentity(disk, directory);
    const engine = chooseEngine(directory, known?.engine ?? null, requested.engine);
    const compresses = checkCompression(directory, engine, requested.compression);
    const identity = known?.identity ?? (await identify());
    if (known === null || (compresses && !known.hasCompressed)) {
      await saveIdentity(disk, directory, identity, engine, compresses);
    }
    return { options: { ...requested, engine }, identity, lock, restarted: known !== null };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** Reads the WAL, the retained changes and the replicas of a data directory. */
export async function recoverNode(
  environment: NodeEnvironment,
  directory: NodeDirectory,
): Promise<RecoveredNode> {
  const { options, identity } = directory;
  const incarnation = environment.random.uint32();
  const startedAt = readClock(environment.clock);
  const reserve = await openReserve(environment.disk, options);
  const recovery = new WalRecovery();
  const { wal, trust } = await recoverLog(environment, options, recovery);
  const hlc = new HybridClock(environment.clock);
  const signals = options.states?.get(SYSTEM_SHARD)?.keyspace.signals ?? new KeySignals();
  const shards = new LocalShards<Shard>();
  const retainedChanges = new RetainedChanges(environment, options, hlc, shards);
  await retainedChanges.load();
  const loader = new ShardLoader({
    environment,
    identity,
    options,
    wal,
    trust,
    signals,
    retainedChanges,
  });
  const loaded = await loadReplicas(environment, directory, loader, recovery);
  return {
    incarnation,
    startedAt,
    reserve,
    wal,
    trust,
    hlc,
    signals,
    retainedChanges,
    loaded,
    shards,
    loader,
  };
}

async function recoverLog(
  environment: NodeEnvironment,
  options: NodeOptions,
  recovery: WalRecovery,
): Promise<{ readonly wal: Wal; readonly trust: LogTrust }> {
  const { sync, segmentBytes } = options;
  const last = await readLastRun(environment.disk, options.directory);
  // A snapshot also shows that this node has run before.
  const snapshots = snapshotStoreOf(environment, options, SYSTEM_SHARD);
  const mustExist = last !== null || (await snapshots.list()).length > 0;
  const lastFrame = last === null || last === "damaged" ? 0 : (last.lastFrame ?? 0);
  const settings = { sync, segmentBytes, mustExist, lastFrame };
  const { wal, report } = await openLog(environment, options, settings, recovery, last);
  return { wal, trust: await LogTrust.open(environment, options, last, report) };
}

/**
 * Loads the system shard, and every other shard that has records in the WAL.
 *
 * @throws DbError `SHARDS_CORRUPT` if the initial voters of one of the others are unknown.
 */
async function loadReplicas(
  environment: NodeEnvironment,
  { options, identity }: NodeDirectory,
  loader: ShardLoader,
  recovery: WalRecovery,
): Promise<LoadedShard[]> {
  const first = { id: SYSTEM_SHARD, voters: identity.firstVoters };
  const ids = [...recovery.shards.keys()].filter((id) => id !== SYSTEM_SHARD);
  const listed = ids.length === 0 ? [] : await loadShards(environment.disk, options.directory);
  const others = ids.map((id) => originOf(id, listed, options.directory));
  for (const [id, source] of await unsavedTargetsOf(environment, options.directory, recovery)) {
    commitSplit(recovery.shards.get(source)!, recovery.shards.get(id)!.snapshotIndex);
  }
  // A removal that was interrupted leaves links, which would keep shared files on the disk forever.
  for (const { id, wasDropped } of listed) {
    if (options.engine !== "disk" || wasDropped !== true || recovery.shards.has(id)) continue;
    await removeValueFiles(environment.disk, `${options.directory}/values/shard-${id}`);
  }
  const loaded: LoadedShard[] = [];
  for (const origin of [first, ...others]) {
    loaded.push(await loader.load(origin, recovery.shards.get(origin.id)));
  }
  return loaded;
}

/**
 * Marks the split that created an unsaved target as committed in the source's log, which may not
 * have recorded this. The source then replays the split even if it has no leader. A target with a
 * snapshot proves nothing about the local log, because its leader may have sent that snapshot.
 */
function commitSplit(source: RecoveredShard, index: number): void {
  if (!source.entries.some((entry) => entry.index === index)) return;
  source.hardState = { ...source.hardState, commit: Math.max(source.hardState.commit, index) };
}
