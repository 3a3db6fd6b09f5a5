// Finds the recovery points of a backup, and the chain of files that restores a shard to a given
// time.
import { DbError } from "../base/errors.ts";
import { asCorruption, type BackupDirectory } from "./backup-directory.ts";
import {
  type BaseSnapshot,
  filesOfBase,
  type RecoveryPoint,
  shardBackupOf,
  type StoredFile,
} from "./recovery-point.ts";

/** The files that restore a shard to some time: a base snapshot and the entry files after it. */
export interface RestoreChain {
  readonly shard: number;
  readonly base: BaseSnapshot;
  /** The recovery point that contains the base snapshot. */
  readonly recoveryPoint: RecoveryPoint;
  /** In order. The first and the last entries may not be needed. */
  readonly entries: readonly StoredFile[];
  /** For a derived base, the chain of the split's source, which contains the split. Else null. */
  readonly source: RestoreChain | null;
}

/** The shards of the placement plan that a partial backup has left out of a recovery point. */
export function missingShardsOf(recoveryPoint: RecoveryPoint): readonly number[] {
  return recoveryPoint.missingShards ?? [];
}

/** The newest recovery point that is not partial and whose own file is intact, or null. */
export async function newestCompleteRecoveryPoint(
  directory: BackupDirectory,
): Promise<RecoveryPoint | null> {
  for (const number of directory.numbers.toReversed()) {
    const recoveryPoint = await recoveryPointOrError(directory, number);
    if (!(recoveryPoint instanceof DbError) && missingShardsOf(recoveryPoint).length === 0)
      return recoveryPoint;
  }
  return null;
}

/** Returns all files of a chain: those that lead to its base, then the entry files. */
export function filesOfChain({ base, entries, source }: RestoreChain): StoredFile[] {
  return [...(source === null ? filesOfBase(base) : filesOfChain(source)), ...entries];
}

/** Returns the chain whose base snapshot a restore of `chain` loads. */
export function rootOf(chain: RestoreChain): RestoreChain {
  return chain.source === null ? chain : rootOf(chain.source);
}

/** Returns the newest recovery point. @throws DbError `NO_MOMENT`, `BACKUP_DAMAGED`. */
export function newestRecoveryPoint(directory: BackupDirectory): Promise<RecoveryPoint> {
  const number = directory.numbers.at(-1);
  if (number !== undefined) return directory.recoveryPoint(number);
  throw new DbError(
    "NO_MOMENT",
    `${directory.directory} has no recovery point, because no backup to it has finished`,
  );
}

/**
 * Returns the latest base snapshot of a shard that is early enough for `timeMs`, and the entry
 * files from there to the recovery point `last`. Returns null if there is no such chain without a
 * gap.
 *
 * @throws DbError `BACKUP_DAMAGED` if a recovery point in the chain cannot be read.
 */
export function restoreChainOf(
  directory: BackupDirectory,
  last: RecoveryPoint,
  shard: number,
  timeMs: number,
): Promise<RestoreChain | null> {
  return findChain(directory, last, shard, ({ fromMs }) => fromMs <= timeMs);
}

/**
 * Returns the chain that leads to a derived base of `recoveryPoint`, or null if retention has
 * deleted its start. Throws like {@link restoreChainOf}.
 */
export function sourceChainOf(
  directory: BackupDirectory,
  recoveryPoint: RecoveryPoint,
  derived: BaseSnapshot,
): Promise<RestoreChain | null> {
  const isBeforeSplit = ({ index }: BaseSnapshot): boolean => index < derived.index;
  return findChain(directory, recoveryPoint, derived.splitFrom!, isBeforeSplit);
}

async function findChain(
  directory: BackupDirectory,
  last: RecoveryPoint,
  shard: number,
  isEarlyEnough: (base: BaseSnapshot) => boolean,
): Promise<RestoreChain | null> {
  const entries: StoredFile[] = [];
  for (
    let recoveryPoint = last;
    ;
    recoveryPoint = await directory.recoveryPoint(recoveryPoint.number - 1)
  ) {
    const part = shardBackupOf(recoveryPoint, shard);
    if (part === undefined) return null;
    entries.push(part.entries);
    const { base } = part;
    if (base !== null && isEarlyEnough(base)) {
      const chain = { shard, base, recoveryPoint, entries: entries.toReversed(), source: null };
      if (base.splitFrom === undefined) return chain;
      const source = await sourceChainOf(directory, recoveryPoint, base);
      return source && { ...chain, source };
    }
    if (!part.isContinued || recoveryPoint.number <= directory.numbers[0]!) return null;
  }
}

/** Formats a time as ISO 8601, as in all messages and in `--at`. */
export function timeText(timeMs: number): string {
  // oxlint-disable-next-line no-restricted-globals -- formats a given time and reads no clock
  return new Date(timeMs).toISOString();
}

/** Returns a recovery point, or the error if its file is missing or corrupt. */
export function recoveryPointOrError(
  directory: BackupDirectory,
  number: number,
): Promise<RecoveryPoint | DbError> {
  return directory.recoveryPoint(number).catch(asCorruption);
}
