// `kvorum backup --list` and `--check`: what a directory can restore, and whether it is intact. The
// JSON field names are fixed: `moments` are recovery points, `stretches` are periods, `damage` is
// corruption, and `isSealed` means encrypted.
import { type BackupCheck, checkBackup, recordCheck } from "../../backup/check.ts";
import type { BackupDirectory } from "../../backup/backup-directory.ts";
import { shardsText } from "../../backup/recovery-point.ts";
import {
  type RestorablePeriod,
  type RestorableTimes,
  restorableTimes,
} from "../../backup/restorable-times.ts";
import { recoveryPointOrError, timeText } from "../../backup/restore-chain.ts";
import { codeOf, DbError } from "../../base/errors.ts";
import { bytesText } from "../../base/sizes.ts";
import { clusterName } from "../../cluster/names.ts";
import { printResult } from "../confirm.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import type { BackupStoreFlags } from "./open-store.ts";

/**
 * How far a recovery point's time may be ahead of the backup host's clock without a warning. A slow
 * backup cannot cause the warning, because it only makes a recovery point appear older.
 */
const AHEAD_MS_MAX = 60_000;

/** Prints the restorable times. Returns true if there are any and no corruption is known. */
export async function listBackup(
  directory: BackupDirectory,
  flags: BackupStoreFlags,
): Promise<boolean> {
  const newest = await recoveryPointOrError(directory, directory.numbers.at(-1) ?? 0);
  const { periods, corruption } = await restorableTimes(directory);
  const aheadMs = newest instanceof DbError ? 0 : newest.timeMs - newest.takenAtMs;
  const cluster = clusterName(directory.label.clusterId);
  const lines = [
    `${directory.directory}: cluster ${cluster}${directory.cipher === null ? "" : ", encrypted"}`,
    ...(periods.length === 0 ? ["nothing can be restored"] : linesOf(periods)),
    ...corruption.map(({ message }) => `corrupt: ${message}`),
  ];
  if (aheadMs > AHEAD_MS_MAX) {
    const ahead = `${Math.round(aheadMs / 1000)} s ahead of the backup host's clock`;
    lines.push(`the newest recovery point is ${ahead}, because the clock of a node has been ahead`);
  }
  const result = {
    cluster,
    isSealed: directory.cipher !== null,
    stretches: periods.map((each) => ({
      from: timeText(each.fromMs),
      to: timeText(each.toMs),
      ...each,
    })),
    damage: corruption.map(({ message }) => message),
  };
  printResult(flags, result, lines.join("\n"));
  return periods.length > 0 && corruption.length === 0;
}

function linesOf(periods: readonly RestorablePeriod[]): string[] {
  return periods.flatMap((period, at) => {
    const gapMs = period.fromMs - (periods[at - 1]?.toMs ?? period.fromMs);
    return gapMs > 1 ? [`    missing: ${durationText(gapMs)}`, lineOf(period)] : [lineOf(period)];
  });
}

function lineOf({ fromMs, toMs, moments, missingShards }: RestorablePeriod): string {
  if (missingShards !== undefined) {
    return `  ${timeText(toMs)}  partial, without ${shardsText(missingShards)}`;
  }
  if (fromMs === toMs) return `  ${timeText(toMs)}  only this time`;
  const span = `any time in this period (${durationText(toMs - fromMs)})`;
  return `  ${timeText(fromMs)} to ${timeText(toMs)}  ${span}, ${recoveryPointsText(moments)}`;
}

function recoveryPointsText(count: number): string {
  return `${count} recovery point${count === 1 ? "" : "s"}`;
}

function durationText(ms: number): string {
  const units = [
    [86_400_000, "d"],
    [3_600_000, "h"],
    [60_000, "min"],
    [1000, "s"],
  ] as const;
  const [size, name] = units.find(([each]) => ms >= each) ?? [1, "ms"];
  return `${Number((ms / size).toFixed(1))} ${name}`;
}

/**
 * Verifies all files. Returns true if all are intact and the newest recovery point is restorable.
 */
export async function checkBackupDirectory(
  directory: BackupDirectory,
  flags: BackupStoreFlags,
): Promise<boolean> {
  const progress = new ProgressLine();
  const found = await checkBackup(directory, (done) => progress.show("reading", done));
  progress.end();
  const unrecorded = await record(directory, found);
  const damage = found.damage.map(({ message }) => message);
  const newest = await recoveryPointOrError(directory, directory.numbers.at(-1) ?? 0);
  const times = await restorableTimes(directory);
  const { periods, newestComplete } = times;
  const newestMs = newest instanceof DbError ? Infinity : newest.timeMs;
  if (damage.length === 0 && (periods.at(-1)?.toMs ?? 0) < newestMs) {
    damage.push(
      `${directory.directory} has no recovery point, or is missing files that the newest one needs`,
    );
  }
  const { moments, files, bytes, orphanedFiles } = found;
  const partial = periods.flatMap(({ toMs, missingShards }) =>
    missingShards === undefined ? [] : [{ time: timeText(toMs), missingShards }],
  );
  const lines = [
    ...damage.map((each) => `corrupt: ${each}`),
    ...(found.damage.length > 0 && unrecorded === null ? [CORRUPTION_ADVICE] : []),
    ...(unrecorded === null ? [] : [unrecorded]),
    ...partial.map(
      (each) => `partial: ${each.time} does not include ${shardsText(each.missingShards)}`,
    ),
    ...orphanedFiles.map((name) => `no recovery point refers to ${name}`),
    ...(orphanedFiles.length > 0 ? [ORPHANS_ADVICE] : []),
  ];
  const read = `${recoveryPointsText(moments)}, ${files} files, ${bytesText(bytes)}`;
  const isWhole = damage.length === 0;
  const verdict =
    lines.length === 0 ? " the backup is intact" : isWhole ? " these files are intact" : "";
  // If the result could not be recorded, `restorableTimes` ignores the corruption that was just
  // found, so omit its newest recovery point.
  const newestLine = unrecorded === null ? [newestCompleteText(times)] : [];
  const result = {
    isWhole,
    moments,
    files,
    bytes,
    damage,
    partial,
    orphanedFiles,
    newestComplete: unrecorded === null && newestComplete ? timeText(newestComplete.timeMs) : null,
  };
  printResult(flags, result, [`${read}:${verdict}`, ...lines, ...newestLine].join("\n"));
  return isWhole;
}

const CORRUPTION_ADVICE =
  "The next backup will not build on these files. --list shows what can still be restored.";
const ORPHANS_ADVICE =
  "Either a backup is running or was killed, or a recovery point file in moments/ has been lost.";

function newestCompleteText({ newestComplete }: RestorableTimes): string {
  if (newestComplete === null) return "no complete recovery point can be restored";
  return `newest complete recovery point: ${timeText(newestComplete.timeMs)}`;
}

/** Records the result in the backup. Returns a warning if that fails, and otherwise null. */
async function record(directory: BackupDirectory, found: BackupCheck): Promise<string | null> {
  try {
    await recordCheck(directory, found);
    return null;
  } catch (error) {
    const code = codeOf(error);
    if (typeof code !== "string") throw error;
    return (
      `The result cannot be recorded in ${directory.directory} (${code}), so later backups may ` +
      "build on corrupt files. Run the check with write access, or back up to a new directory."
    );
  }
}
