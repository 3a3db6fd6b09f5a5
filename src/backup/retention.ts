// Backup retention (`--keep`): deletes old recovery points, but never the last one that can restore
// the whole cluster.
import { DbError } from "../base/errors.ts";
import type { BackupDirectory } from "./backup-directory.ts";
import { Inspection } from "./inspection.ts";
import type { RecoveryPoint } from "./recovery-point.ts";
import { restorableTimes } from "./restorable-times.ts";
import { newestRecoveryPoint, restoreChainOf, rootOf } from "./restore-chain.ts";

/**
 * Deletes the recovery points that are not needed to restore the last `spanMs`. A recovery point
 * must be old by both the local clock and its hybrid logical timestamp, because either may have
 * jumped.
 *
 * @returns The number of recovery points that were deleted.
 * @throws DbError `BACKUP_DAMAGED` if the file of one that must stay cannot be read.
 */
export async function removeExpired(
  directory: BackupDirectory,
  spanMs: number,
  nowMs: number,
): Promise<number> {
  const newest = await newestRecoveryPoint(directory);
  // The last recovery point before the retention period is needed to restore its start.
  let oldest: RecoveryPoint | null = null;
  for await (const [, recoveryPoint] of directory.recoveryPoints()) {
    if (recoveryPoint instanceof DbError) continue;
    // The cluster's timestamps guard against a clock of this host that is ahead. If they are ahead
    // themselves, they stand still until the clocks have caught up, and measure no age.
    const clusterMs = newest.timeMs - nowMs > spanMs ? Infinity : newest.timeMs;
    if (Math.min(nowMs - recoveryPoint.takenAtMs, clusterMs - recoveryPoint.timeMs) < spanMs) break;
    oldest = recoveryPoint;
  }
  if (oldest === null) return 0;
  let number = await firstNeededBy(directory, oldest);
  if (number <= directory.numbers[0]!) return 0;
  if (!(await isCompleteAndIntact(directory, oldest))) {
    const { newestComplete } = await restorableTimes(directory);
    // Without a complete recovery point, any file may be the last copy of a shard.
    if (newestComplete === null) return 0;
    number = Math.min(number, await firstNeededBy(directory, newestComplete));
  }
  return directory.removeBefore(number);
}

async function isCompleteAndIntact(
  directory: BackupDirectory,
  recoveryPoint: RecoveryPoint,
): Promise<boolean> {
  if (recoveryPoint.missingShards !== undefined) return false;
  return (await (await Inspection.of(directory)).chainsOf(recoveryPoint)).corruption.length === 0;
}

/**
 * Returns the number of the oldest recovery point with a base snapshot that `recoveryPoint` needs,
 * or 0 if a needed base snapshot is missing.
 */
async function firstNeededBy(
  directory: BackupDirectory,
  recoveryPoint: RecoveryPoint,
): Promise<number> {
  let { number } = recoveryPoint;
  for (const { shard } of recoveryPoint.shards) {
    const chain = await restoreChainOf(directory, recoveryPoint, shard, recoveryPoint.timeMs);
    number = Math.min(number, chain === null ? 0 : rootOf(chain).recoveryPoint.number);
  }
  return number;
}
