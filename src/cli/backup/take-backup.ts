// Backs up a running cluster, once or continuously (`--follow`), and reports the progress. A backup
// consists of recovery points: consistent states, each stored as base snapshots plus later Raft log
// entries. See docs/internals/backups.md.
import { hostname } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { Backup, type BackupHost } from "../../backup/backup.ts";
import { BackupDirectory, numberOfFile } from "../../backup/backup-directory.ts";
import { isRefusal } from "../../backup/backup-store.ts";
import {
  bytesOf,
  distinct,
  filesOf,
  type RecoveryPoint,
  shardsText,
} from "../../backup/recovery-point.ts";
import { DirectoryStore } from "../../backup/directory-store.ts";
import { isTransientError } from "../../backup/source-nodes.ts";
import { removeExpired } from "../../backup/retention.ts";
import { filesOfChain, restoreChainOf, timeText } from "../../backup/restore-chain.ts";
import { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import { bytesText } from "../../base/sizes.ts";
import { RespClient } from "../../client/resp-client.ts";
import { nodeClock } from "../../platform/system/node-clock.ts";
import { NodeDisk } from "../../platform/system/node-disk.ts";
import { keepAlive } from "../../platform/system/process-hold.ts";
import { BucketOutage } from "../../s3/outage.ts";
import { printResult } from "../confirm.ts";
import { addressOf, type ConnectFlags } from "../connect-flags.ts";
import { EXIT_INCOMPLETE } from "../exit-codes.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { AfterCommand } from "./after-command.ts";
import { type BackupStoreFlags, restoreHost, backupStoreOf, warn } from "./open-store.ts";

/** How long failed requests are retried. It is long enough for an election or a restart. */
const RETRY_MS_MAX = 30_000;
/** The idle timeout. A node that must first write a snapshot sends nothing during that time. */
const IDLE_MS_MAX = 120_000;
const FOLLOW_INTERVAL_MS = 1000;
/** The longest interval between retention passes. Each pass lists all files of the backup. */
const RETENTION_INTERVAL_MS = 600_000;
const RUNBOOK = "docs/operations/disaster-recovery.md";
const PARTIAL_ADVICE =
  "If a shard has lost its quorum, kvorum backup --partial saves the other shards: " +
  `see ${RUNBOOK}`;

/** The parsed flags for taking a backup. */
export interface TakeBackupFlags extends ConnectFlags, BackupStoreFlags {
  readonly follow: boolean;
  readonly partial?: boolean;
  /** The retention period in milliseconds. */
  readonly keep?: number;
  readonly after?: string;
}

/** Takes one recovery point or, with `--follow`, continues until a signal stops the process. */
export function takeBackup(directory: string, flags: TakeBackupFlags): Promise<void> {
  return withAdvice(runBackup(directory, flags), flags);
}

/** Adds advice to the error of a backup that has stopped retrying an unavailable cluster. */
export async function withAdvice<T>(
  backup: Promise<T>,
  { partial }: Partial<TakeBackupFlags>,
): Promise<T> {
  try {
    return await backup;
  } catch (error) {
    if (!isTransientError(error)) throw error;
    const advice =
      partial === true
        ? `A partial backup still requires a quorum in the system shard (shard 1): see ${RUNBOOK}`
        : PARTIAL_ADVICE;
    throw new DbError(error.code, `${error.message}. ${advice}`, error.facts);
  }
}

async function runBackup(directory: string, flags: TakeBackupFlags): Promise<void> {
  const progress = new ProgressLine();
  const startedMs = performance.now();
  const plan = { isContinuous: flags.follow, hasRetention: flags.keep !== undefined };
  const backup = await keepAlive(
    Backup.open(backupHostOf(flags, progress), await backupStoreOf(directory, flags, plan)),
  );
  const after = flags.after === undefined ? null : new AfterCommand(flags.after, backup.directory);
  try {
    // Apply retention before the backup too, because expired files may have filled the disk.
    await removeOld(backup, flags);
    const first = await keepAlive(backup.take());
    // From the moment at which the backup says that it is running, a signal must end it properly.
    const signal = flags.follow ? listenForSignals() : null;
    progress.end();
    await printRecoveryPoint(backup, first, (performance.now() - startedMs) / 1000, flags);
    if (!(await reportAndPrune(backup, first, flags)) && !flags.follow)
      process.exitCode = EXIT_INCOMPLETE;
    if (signal && !(await backUpContinuously(backup, first, flags, progress, after, signal)))
      process.exitCode = 1;
  } catch (error) {
    after?.stop();
    throw error;
  } finally {
    progress.end();
    await backup.close();
  }
  await after?.finish(backup.completeNumber);
  if (after?.hasSkipped === true && !flags.follow) process.exitCode = EXIT_INCOMPLETE;
}

/**
 * Takes a temporary backup. The cluster does not record it as its latest backup, because it is
 * deleted right away.
 */
export async function takeTemporaryBackup(
  directory: string,
  flags: ConnectFlags & BackupStoreFlags,
  progress: ProgressLine,
): Promise<BackupDirectory> {
  const host = backupHostOf({ ...flags, follow: false }, progress);
  const store = new DirectoryStore(new NodeDisk(), directory, null);
  store.isTemporary = true;
  const backup = await keepAlive(Backup.open(host, store));
  try {
    await keepAlive(backup.take());
  } finally {
    await backup.close();
  }
  return BackupDirectory.open(store);
}

/** Returns the platform services, options and progress callbacks for taking a backup. */
function backupHostOf(flags: TakeBackupFlags, progress: ProgressLine): BackupHost {
  const given = addressOf(flags);
  return {
    ...restoreHost(),
    connect: (address) => RespClient.connect({ ...given, ...address }, IDLE_MS_MAX),
    isContinuous: flags.follow,
    allowsPartial: flags.partial === true,
    retryTimeoutMs: RETRY_MS_MAX,
    // A base snapshot can be deleted only with all recovery points that build on it, so take a new
    // one after half the retention period.
    ...(flags.keep !== undefined && { baseMsMax: flags.keep / 2 }),
    onProgress: (bytes, all) =>
      progress.show(`${bytesText(bytes)} of ${bytesText(all)}`, bytes / all),
    onRetry: ({ message }) => progress.show(`retrying: ${message}`, null),
    warn: (text) => {
      progress.end();
      warn(text);
    },
    onCorruption: ({ message }) => {
      progress.end();
      warn(`${message}: fetching a new base snapshot. --list shows which times are lost`);
    },
  };
}

async function printRecoveryPoint(
  { directory }: Backup,
  recoveryPoint: RecoveryPoint,
  seconds: number,
  flags: TakeBackupFlags,
): Promise<void> {
  const chains = [];
  for (const { shard } of recoveryPoint.shards) {
    chains.push((await restoreChainOf(directory, recoveryPoint, shard, recoveryPoint.timeMs))!);
  }
  const neededBytes = bytesOf(distinct(chains.flatMap(filesOfChain)));
  const newBytes = bytesOf(
    filesOf(recoveryPoint).filter(({ name }) => numberOfFile(name) === recoveryPoint.number),
  );
  const [time, shards] = [timeText(recoveryPoint.timeMs), recoveryPoint.shards.length];
  const sharedBytes = neededBytes - newBytes;
  const text =
    `${time}: ${shards} shard${shards === 1 ? "" : "s"}; ${bytesText(newBytes)} new, ` +
    `${bytesText(sharedBytes)} already stored, in ${seconds.toFixed(1)} s`;
  const result = { time, timeMs: recoveryPoint.timeMs, shards, newBytes, sharedBytes, seconds };
  const { missingShards } = recoveryPoint;
  const lines = [text];
  if (missingShards !== undefined) {
    lines.push(
      `partial backup: the keys of ${shardsText(missingShards)} are NOT included (no quorum)`,
      `It does not count as a backup in kvorum status. Next steps: ${RUNBOOK}`,
    );
  }
  if (flags.follow) lines.push("continuous backup is running: every second can be restored");
  printResult(flags, { ...result, missingShards }, lines.join("\n"));
}

/**
 * Reports the recovery point to the cluster, and deletes those that are older than `--keep`.
 * Returns whether both have succeeded.
 */
async function reportAndPrune(
  backup: Backup,
  recoveryPoint: RecoveryPoint,
  flags: Partial<TakeBackupFlags>,
): Promise<boolean> {
  let isReported = true;
  try {
    const { isRemote, location } = backup.directory.store;
    await backup.report(recoveryPoint, isRemote ? location : `${hostname()}:${location}`);
  } catch (error) {
    if (!(error instanceof DbError)) throw error;
    warn(`the backup was saved, but could not be reported to the cluster: ${error.message}`);
    isReported = false;
  }
  return (await removeOld(backup, flags)) && isReported;
}

async function removeOld(
  { directory }: Backup,
  { keep }: Partial<TakeBackupFlags>,
): Promise<boolean> {
  if (keep === undefined || directory.numbers.length === 0) return true;
  try {
    await removeExpired(directory, keep, Date.now());
    return true;
  } catch (error) {
    if (isRefusal(error)) warn(`old recovery points were not deleted: ${error.message}`);
    else if (error instanceof DbError && error.code === "BACKUP_DAMAGED") {
      warn(
        "old recovery points are not deleted, because one that must be retained is corrupt: " +
          error.message,
      );
    } else throw error;
    return false;
  }
}

function followIntervalOf({ directory: { store } }: Backup): number {
  // Without extensions, each interval adds a recovery point, and restores read all of them.
  if (store.extendBytesMax === 0) return limits.backupRotationMsMax;
  return store.isRemote ? limits.s3FollowMs : FOLLOW_INTERVAL_MS;
}

/** A second signal kills the process. That is safe, as an unfinished recovery point is ignored. */
function listenForSignals(): AbortSignal {
  const ended = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => ended.abort());
  return ended.signal;
}

/** Backs up until a signal arrives. Returns whether all writes before the signal are included. */
async function backUpContinuously(
  backup: Backup,
  first: RecoveryPoint,
  flags: TakeBackupFlags,
  progress: ProgressLine,
  after: AfterCommand | null,
  signal: AbortSignal,
): Promise<boolean> {
  let [last, prunedMs, isFailing] = [first, performance.now(), false];
  const outage = new BucketOutage(nodeClock);
  const intervalMs = followIntervalOf(backup);
  for (let dueMs = performance.now() + intervalMs, isLast = false; !isLast;) {
    after?.catchUp(backup.completeNumber);
    progress.show(`backed up to ${timeText(last.timeMs)}`, null);
    await Promise.allSettled([pause(Math.max(0, dueMs - performance.now()), null, { signal })]);
    dueMs = performance.now() + intervalMs;
    // The last recovery point starts after the signal, and checks the files that it depends on.
    isLast = signal.aborted;
    if (isLast) await backup.endRecoveryPoint();
    try {
      const recoveryPoint = await keepAlive(backup.take());
      progress.end();
      if (isFailing) warn(`continuous backup resumed at ${timeText(recoveryPoint.timeMs)}`);
      isFailing = false;
      if (recoveryPoint.number !== last.number) {
        warnOfGaps(last, recoveryPoint);
        const isDue =
          performance.now() - prunedMs > Math.min(RETENTION_INTERVAL_MS, (flags.keep ?? 0) / 4);
        if (isDue) prunedMs = performance.now();
        last = recoveryPoint;
        await reportAndPrune(backup, recoveryPoint, isDue ? flags : {});
      }
      last = recoveryPoint;
      outage.end();
    } catch (error) {
      const isBucketDown = outage.mayPass(error);
      if (!(error instanceof DbError) || !(isBucketDown || isTransientError(error))) throw error;
      progress.end();
      const outlook = isLast ? "stopping" : "retrying";
      warn(`no new recovery point since ${timeText(last.timeMs)}, ${outlook}: ${error.message}`);
      if (!isFailing && !isBucketDown) warn(PARTIAL_ADVICE);
      isFailing = true;
      // After a signal, do not try again, because that would delay the exit by the whole retry
      // timeout.
      isLast = signal.aborted;
    }
  }
  return !isFailing;
}

function warnOfGaps(last: RecoveryPoint, { shards, firstMs }: RecoveryPoint): void {
  for (const { shard } of last.shards) {
    if (shards.some((part) => part.shard === shard)) continue;
    const gap = `${timeText(last.timeMs)} and ${timeText(firstMs)}`;
    warn(
      `shard ${shard} is no longer part of the cluster, so no time between ${gap} can be restored`,
    );
  }
  for (const { shard, isContinued, base } of shards) {
    const isNew = last.shards.every((part) => part.shard !== shard);
    if (isContinued || isNew || base === null || base.fromMs <= last.timeMs) continue;
    const gap = `${timeText(last.timeMs)} and ${timeText(base.fromMs)}`;
    warn(
      `the Raft log of shard ${shard} has a gap in the backup, so no time between ${gap} can ` +
        "be restored",
    );
  }
}
