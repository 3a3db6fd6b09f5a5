// Lists the times that a backup can restore, given the files that are still there.
import { codeOf, DbError } from "../base/errors.ts";
import { asCorruption, type BackupDirectory } from "./backup-directory.ts";
import { Inspection } from "./inspection.ts";
import type { BaseSnapshot, RecoveryPoint } from "./recovery-point.ts";
import { recoveryPointOrError, sourceChainOf, timeText } from "./restore-chain.ts";

/** A period in which every millisecond can be restored. `moments` counts its recovery points. */
export interface RestorablePeriod {
  readonly fromMs: number;
  readonly toMs: number;
  readonly moments: number;
  /** The shards that are missing in this period. Absent if the period has all shards. */
  readonly missingShards?: readonly number[];
}

/** What a backup directory can restore. */
export interface RestorableTimes {
  /** In ascending order. */
  readonly periods: readonly RestorablePeriod[];
  /**
   * The newest recovery point that has all shards and all of its files, or null if there is none.
   */
  readonly newestComplete: RecoveryPoint | null;
  /** The files that are missing, truncated or marked as corrupt. */
  readonly corruption: readonly DbError[];
}

/** Computes the restorable periods from all recovery points, without reading their data files. */
export async function restorableTimes(directory: BackupDirectory): Promise<RestorableTimes> {
  const inspection = await Inspection.of(directory);
  const periods: RestorablePeriod[] = [];
  const faults = new Map<string, readonly [DbError, number]>();
  let earliest = new Map<number, number>();
  let before: RecoveryPoint | null = null;
  let newestComplete: RecoveryPoint | null = null;
  for await (const [number, recoveryPoint] of directory.recoveryPoints()) {
    const onFault = (error: DbError): void => void faults.set(error.message, [error, number]);
    if (recoveryPoint instanceof DbError) {
      onFault(recoveryPoint);
      earliest = new Map();
      continue;
    }
    earliest = await earliestTimes(directory, recoveryPoint, earliest, inspection, onFault);
    const afterMs = hasLostShard(before, recoveryPoint)
      ? recoveryPoint.firstMs
      : (before?.timeMs ?? -1) + 1;
    const fromMs = Math.max(afterMs, ...earliest.values());
    before = recoveryPoint;
    if (fromMs > recoveryPoint.timeMs) continue;
    extend(periods, fromMs, recoveryPoint);
    if (recoveryPoint.missingShards === undefined) newestComplete = recoveryPoint;
  }
  return {
    periods,
    newestComplete,
    corruption: await stillNeeded(directory, [...faults.values()]),
  };
}

/**
 * Returns the first recovery point at or after a time, ignoring unrelated corrupt ones.
 *
 * @throws DbError `NO_MOMENT` if all are earlier, or `BACKUP_DAMAGED` if only a corrupt one may
 *   qualify.
 */
export async function recoveryPointReaching(
  directory: BackupDirectory,
  timeMs: number,
): Promise<RecoveryPoint> {
  let found: RecoveryPoint | null = null;
  let corruption: DbError | null = null;
  for (const number of directory.numbers.toReversed()) {
    const recoveryPoint = await recoveryPointOrError(directory, number);
    if (recoveryPoint instanceof DbError) corruption = recoveryPoint;
    else if (recoveryPoint.timeMs < timeMs) break;
    else [found, corruption] = [recoveryPoint, null];
  }
  if (found !== null) return found;
  throw corruption ?? (await noSuchTime(directory, timeMs));
}

/** Returns the error for a time that cannot be restored, with the nearest times that can. */
export async function noSuchTime(directory: BackupDirectory, timeMs: number): Promise<DbError> {
  const { periods } = await restorableTimes(directory);
  const before = periods.findLast(({ toMs }) => toMs < timeMs)?.toMs;
  const after = periods.find(({ fromMs }) => fromMs > timeMs)?.fromMs;
  const nearest = [before, after].flatMap((each) => (each === undefined ? [] : timeText(each)));
  const advice =
    nearest.length === 0
      ? ""
      : `. Nearest restorable ${nearest.length === 1 ? "time" : "times"}: ${nearest.join(" and ")}`;
  const text = `${directory.directory} has no recovery point for ${timeText(timeMs)}${advice}`;
  return new DbError("NO_MOMENT", text, { timeMs });
}

/**
 * Runs `read`, which needs the recovery points from `number` on. Readers take no lock, so retention
 * may delete their files, which is not corruption.
 *
 * @throws DbError `NO_MOMENT` in that case.
 */
export async function whileRetained<T>(
  directory: BackupDirectory,
  number: number,
  read: () => Promise<T>,
): Promise<T> {
  try {
    return await read();
  } catch (error) {
    if (codeOf(error) !== "BACKUP_DAMAGED") throw error;
    if ((await stillNeeded(directory, [[error, number]])).length > 0) throw error;
    const text =
      `recovery point ${number} was deleted from ${directory.directory} while it was being read, ` +
      "probably by a backup with --keep. Choose a later time, and stop that backup or raise " +
      "--keep until this command has finished";
    throw new DbError("NO_MOMENT", text);
  }
}

/**
 * Drops the faults of recovery points that retention has deleted since the directory was listed.
 *
 * @param faults Each has the number of the last recovery point that refers to its file.
 */
export async function stillNeeded<Fault>(
  directory: BackupDirectory,
  faults: readonly (readonly [Fault, number])[],
): Promise<Fault[]> {
  if (faults.length > 0) await directory.reloadNumbers();
  return faults
    .filter(([, number]) => number >= (directory.numbers[0] ?? 0))
    .map(([fault]) => fault);
}

/**
 * Returns, by shard, the earliest time from which it can be restored up to a recovery point.
 *
 * @param known The result for the previous recovery point.
 */
async function earliestTimes(
  directory: BackupDirectory,
  recoveryPoint: RecoveryPoint,
  known: ReadonlyMap<number, number>,
  inspection: Inspection,
  onFault: (error: DbError) => void,
): Promise<Map<number, number>> {
  const earliest = new Map<number, number>();
  const startOf = async (base: BaseSnapshot): Promise<number> => {
    if (base.splitFrom === undefined) return base.fromMs;
    // The faults of the source's files are reported with their own recovery points.
    const source = await sourceChainOf(directory, recoveryPoint, base).catch(asCorruption);
    if (source === null || source instanceof DbError) return Infinity;
    // Before the split, a restore does not need the shard.
    return (await inspection.faultOfChain(source)) === null ? 0 : Infinity;
  };
  for (const { shard, base, entries, isContinued } of recoveryPoint.shards) {
    const baseFault = base === null ? null : await inspection.faultOfBase(base);
    const faults = [baseFault, inspection.faultOf(entries)].filter((fault) => fault !== null);
    for (const fault of faults) onFault(fault);
    // A fault blocks the shard even if an earlier base snapshot is intact, because a restore always
    // uses the latest one that is early enough.
    const earlierMs = (isContinued ? known.get(shard) : undefined) ?? Infinity;
    const fromMs = Math.min(earlierMs, base === null ? Infinity : await startOf(base));
    earliest.set(shard, faults.length === 0 ? fromMs : Infinity);
  }
  return earliest;
}

/**
 * Whether a shard existed at some time since the previous recovery point, but is neither stored in
 * this one nor listed as missing. Such a shard was merged or abandoned at an unknown time, and the
 * end of its log is not in the backup.
 */
function hasLostShard(before: RecoveryPoint | null, recoveryPoint: RecoveryPoint): boolean {
  const created = recoveryPoint.lastShard - (before?.lastShard ?? 0);
  return plannedShards(recoveryPoint) < (before === null ? 0 : plannedShards(before)) + created;
}

function plannedShards({ shards, missingShards = [] }: RecoveryPoint): number {
  return shards.length + missingShards.length;
}

function extend(
  periods: RestorablePeriod[],
  fromMs: number,
  { timeMs: toMs, missingShards }: RecoveryPoint,
): void {
  const last = periods.at(-1);
  if (missingShards !== undefined) {
    // Only its own time is offered: the missing shards may have been in use shortly before.
    periods.push({ fromMs: toMs, toMs, moments: 1, missingShards });
  } else if (last?.toMs === fromMs - 1 && last.missingShards === undefined) {
    periods[periods.length - 1] = { ...last, toMs, moments: last.moments + 1 };
  } else periods.push({ fromMs, toMs, moments: 1 });
}
