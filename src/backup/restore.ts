// Restores a backup, at a chosen time, as the data directories of a new cluster.
import { DbError } from "../base/errors.ts";
import type { Engine } from "../cluster/node-environment.ts";
import { decodePlan, PLAN_NAME, type ShardPlan } from "../cluster/rebalance/shard-plan.ts";
import { readSystemValue } from "../commands/internal/system.ts";
import { completeTxn, pendingTxns } from "../commands/internal/txn-pending.ts";
import {
  type CommittedTxn,
  committedTxns,
  isSplitOff,
  preparedTxns,
} from "../commands/internal/txn-records.ts";
import { isTxnLock, SYSTEM_SHARD } from "../storage/ownership.ts";
import type { Random } from "../platform/random.ts";
import type { Applier } from "../replica/apply/applier.ts";
import { LATEST_LEVEL } from "../base/features.ts";
import type { BackupDirectory } from "./backup-directory.ts";
import { type BulkChange, BulkChanges } from "./bulk-changes.ts";
import { bytesOf, distinct, filesOfBase, type RecoveryPoint } from "./recovery-point.ts";
import { type NewClusterOptions, type CreatedCluster, NewCluster } from "./new-cluster.ts";
import { ShardReplay } from "./shard-replay.ts";
import { recoveryPointReaching, noSuchTime, whileRetained } from "./restorable-times.ts";
import { type RestoreLosses, reconcile } from "./salvage/reconcile.ts";
import { isRecordedOwner, type RestorableShard, surveyShard } from "./salvage/shard-survey.ts";
import type { StateHost } from "./offline-shard.ts";
import {
  filesOfChain,
  missingShardsOf,
  newestRecoveryPoint,
  type RestoreChain,
  restoreChainOf,
  rootOf,
} from "./restore-chain.ts";

/** The platform services and callbacks of a restore. */
export interface RestoreHost extends StateHost {
  readonly random: Random;
  /** Receives the fraction of the source that has been read, from 0 to 1. */
  readonly onProgress?: (done: number) => void;
  /** Receives each shard before it is saved, and the time at which its keys have their old TTLs. */
  readonly onShard?: (applier: Applier, nowMs: number) => void;
  /**
   * With the memory engine, receives the states in place of the snapshots, which stay empty. The
   * directory is then usable only with these `NodeOptions.states`.
   */
  readonly states?: Map<number, Applier>;
}

/** The time to restore, and how to create the new cluster. */
export interface BackupRestoreOptions extends NewClusterOptions {
  /** A hybrid logical timestamp, or null for the newest recovery point. */
  readonly atMs: number | null;
}

/** The result of a restore. */
export interface RestoreResult extends CreatedCluster {
  readonly timeMs: number;
  /** What the new cluster lacks. Absent if all shards were restored to the same timestamp. */
  readonly losses?: RestoreLosses;
  /** The bulk operations that were in progress at the time, if one was requested. */
  readonly bulkChanges?: readonly BulkChange[];
}

/** The time to restore, its recovery point, and the files of each shard. */
interface RestoreInput {
  readonly timeMs: number;
  readonly recoveryPoint: RecoveryPoint;
  readonly chains: ReadonlyMap<number, RestoreChain>;
}

/**
 * Finds the recovery point for a time, and the files that restore each of its shards. Shards that
 * did not exist at that time may be absent.
 *
 * @throws DbError `NO_MOMENT`, `BACKUP_NEWER`, `BACKUP_DAMAGED`.
 */
export async function chainsFor(
  directory: BackupDirectory,
  atMs: number | null,
): Promise<RestoreInput> {
  const recoveryPoint = await (atMs === null
    ? newestRecoveryPoint(directory)
    : recoveryPointReaching(directory, atMs));
  if (recoveryPoint.level > LATEST_LEVEL) {
    throw new DbError(
      "BACKUP_NEWER",
      "this backup is from a newer release: use that release to restore it",
    );
  }
  const timeMs = atMs ?? recoveryPoint.timeMs;
  const chains = new Map<number, RestoreChain>();
  for (const { shard } of recoveryPoint.shards) {
    const chain = await restoreChainOf(directory, recoveryPoint, shard, timeMs);
    if (chain !== null) chains.set(shard, chain);
  }
  if (!chains.has(SYSTEM_SHARD)) throw await noSuchTime(directory, timeMs);
  return { timeMs, recoveryPoint, chains };
}

/**
 * Restores into a directory that must be empty or missing, and is empty again after a failure.
 *
 * @throws DbError `NOT_EMPTY`, `NO_ROOM`, and as {@link chainsFor}.
 */
export async function restore(
  host: RestoreHost,
  directory: BackupDirectory,
  options: BackupRestoreOptions,
): Promise<RestoreResult> {
  const oldest = directory.numbers[0] ?? 0;
  const input = await whileRetained(directory, oldest, () => chainsFor(directory, options.atMs));
  const needed = [...input.chains.values()].map((chain) => rootOf(chain).recoveryPoint.number);
  return whileRetained(directory, Math.min(...needed), () =>
    restoreChains(host, directory, options, input),
  );
}

async function restoreChains(
  host: RestoreHost,
  directory: BackupDirectory,
  options: BackupRestoreOptions,
  { timeMs, recoveryPoint, chains }: RestoreInput,
): Promise<RestoreResult> {
  const bases = [...chains.values()].map((chain) => rootOf(chain).base);
  const engine: Engine = bases.some(({ values }) => values !== null) ? "disk" : "memory";
  const origin = {
    engine,
    hashSeed: recoveryPoint.hashSeed,
    bytes: bytesOf(distinct(bases.flatMap(filesOfBase))),
  };
  const missing = missingShardsOf(recoveryPoint);
  // If shards are missing, the others are read twice: to survey them, and to reconcile them.
  const allBytes =
    bytesOf(distinct([...chains.values()].flatMap(filesOfChain))) * (missing.length > 0 ? 2 : 1);
  let readBytes = 0;
  const onRead = (bytes: number): void =>
    host.onProgress?.(Math.min(1, (readBytes += bytes) / allBytes));
  const bulk = new BulkChanges();
  const replayHost = { ...host, onRead, ...(options.atMs !== null && { onEntry: bulk.onEntry }) };
  const sourceOf = (shard: number): RestorableShard => ({
    shard,
    open: async (valueDirectory, files) => {
      const chain = chains.get(shard);
      if (chain === undefined) throw await noSuchTime(directory, timeMs);
      const context = { ...files, directory, chains: [...chains.values()] };
      const replay = await ShardReplay.of(replayHost, context, chain, valueDirectory);
      const applyLog = async (onCommitted: () => void): Promise<void> => {
        await replay.applyUpTo(timeMs);
        onCommitted();
      };
      return { state: replay.state, applyLog };
    },
  });
  const shards = { sourceOf, has: (shard: number) => chains.has(shard), timeMs };
  const { created, result: losses } = await NewCluster.create(
    host,
    options,
    origin,
    async (cluster) => {
      if (missing.length === 0 && (await copyShards(cluster, shards))) return null;
      const surveys = [await surveyShard(cluster, sourceOf(SYSTEM_SHARD), [])];
      for (const { id, splitFrom } of surveys[0]!.plan.shards.slice(1)) {
        const isUnsplit =
          splitFrom !== undefined && !chains.has(id) && !isRecordedOwner(id, surveys);
        if (!missing.includes(id) && !isUnsplit)
          surveys.push(await surveyShard(cluster, sourceOf(id), surveys));
      }
      return reconcile(cluster, surveys, { timeMs, isConsistent: true });
    },
  );
  return { timeMs, ...created, bulkChanges: bulk.at(timeMs), ...(losses !== null && { losses }) };
}

/** The shards of a backup at the time to restore. */
interface BackupShards {
  /** Opening a shard that the backup lacks at that time throws DbError `NO_MOMENT`. */
  readonly sourceOf: (shard: number) => RestorableShard;
  readonly has: (shard: number) => boolean;
  readonly timeMs: number;
}

/**
 * Restores a complete recovery point, one shard at a time, so that memory is needed for only one.
 * The system shard lists the others. A shard with the lock of a coordinator that has not been read
 * yet is replayed again after all others.
 * @returns False, with no shard added, if the slots of an abandoned shard had no owner at `timeMs`.
 */
async function copyShards(
  cluster: NewCluster,
  { sourceOf, has, timeMs }: BackupShards,
): Promise<boolean> {
  const wanted = [SYSTEM_SHARD];
  /** By shard, the sources of the planned splits whose targets the backup lacks at this time. */
  const unsplit = new Map<number, number>();
  const records = new Map<number, readonly CommittedTxn[]>();
  const postponed: number[] = [];
  for (let shard = wanted.shift(); shard !== undefined; shard = wanted.shift() ?? postponed.pop()) {
    const isFirstReplay = !records.has(shard);
    const opened = await sourceOf(shard).open(cluster.valueDirectoryOf(shard), cluster.files);
    await using state = opened.state;
    await opened.applyLog(() => {});
    const { keyspace } = state.applier;
    if (shard === SYSTEM_SHARD && isFirstReplay) {
      const plan: ShardPlan = decodePlan(readSystemValue(keyspace, PLAN_NAME));
      if (plan.recovery !== undefined) return false;
      for (const { id, splitFrom = 0 } of plan.shards.slice(1)) {
        if (has(id) || plan.shards.every((each) => each.id !== splitFrom)) wanted.push(id);
        else unsplit.set(id, splitFrom);
      }
    }
    // Only the source's state shows whether a split has happened. The plan may lag or be ahead.
    for (const [target, from] of isFirstReplay ? unsplit : []) {
      if (from === shard && isSplitOff(keyspace, target)) wanted.push(target);
    }
    records.set(shard, committedTxns(keyspace));
    const locks = preparedTxns(keyspace).filter(({ lock }) => isTxnLock(lock));
    if (isFirstReplay && locks.some(({ coordinatorShard }) => !records.has(coordinatorShard))) {
      postponed.push(shard);
      continue;
    }
    const pending = pendingTxns(shard, locks, (coordinator) => records.get(coordinator));
    const apply = ({ context }: Applier): void => {
      for (const txn of pending) completeTxn(context, txn);
    };
    await cluster.add(state, timeMs, { apply }, [...unsplit.keys()]);
  }
  return true;
}
