// A round of value log garbage collection in one replica, and the thresholds that make one due. See
// docs/internals/value-log.md.
import { sleep, yieldToLoop } from "../../platform/clock.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import { ValueLogCollector } from "../../storage/disk/value-log-collector.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { DiskSpace } from "../resources/disk-space.ts";

/**
 * The thresholds for garbage collection. Garbage is measured as a fraction of the live data, to
 * which a busy shard adds its allowance.
 */
export interface GcThresholds {
  /** A round starts if the garbage in files that still have live entries exceeds this fraction. */
  readonly garbageFraction: number;
  /** A file is collected only if the live fraction of that file is below this. */
  readonly liveFractionMax: number;
  /** A snapshot starts if the files without live entries exceed this fraction. */
  readonly unusedFraction: number;
}

/** For a shard with many writes. */
export const BUSY: GcThresholds = {
  garbageFraction: 0.35,
  liveFractionMax: 0.8,
  unusedFraction: 0.1,
};
/** For a shard with few or no writes. */
const QUIET: GcThresholds = { garbageFraction: 0.12, liveFractionMax: 0.9, unusedFraction: 0.04 };
/** `LOW_SPACE` applies when disk space is low, and `FULL` when the node rejects new data. */
const LOW_SPACE: GcThresholds = { garbageFraction: 0, liveFractionMax: 0.9, unusedFraction: 0 };
const FULL: GcThresholds = { garbageFraction: 0, liveFractionMax: 0.98, unusedFraction: 0 };

/** The minimum that a round must reclaim, as a fraction of a WAL segment. */
export const GAIN_FRACTION_MIN: number = 1 / 16;
/** The backoff after a failure, because the disk may stay full for a while. */
export const BACKOFF_MS = 10_000;
/** After each step, a calm round pauses for this multiple of the step's duration. */
const PAUSE_FACTOR = 1;
/** A calm round syncs after writing this much, because one large sync would delay the WAL's. */
const SYNC_BYTES = 16 * 1024 * 1024;

/** The work of one round. */
export interface GcRound {
  readonly replica: Replica;
  readonly values: ValueFiles;
  /** The numbers of the files to empty. */
  readonly files: ReadonlySet<number>;
  mayContinue(): boolean;
  /** Whether the round should leave time and disk bandwidth to other work. */
  isCalm(): boolean;
}

/** Returns the thresholds that apply with the node's free space. */
export function thresholdsFor({ isLow, isFull }: DiskSpace, isQuiet: boolean): GcThresholds {
  if (isLow) return isFull ? FULL : LOW_SPACE;
  return isQuiet ? QUIET : BUSY;
}

/** Copies a replica's live entries out of files. Rejects with the disk's error. */
export async function runRound(
  { clock, scheduler }: NodeEnvironment,
  round: GcRound,
): Promise<void> {
  const { replica, values, files } = round;
  const { keyspace } = replica;
  await values.rotateAwayFrom(files);
  if ([...files].every((number) => values.usedBytesOf(number) === 0)) return;
  const collector = new ValueLogCollector(keyspace.store);
  let syncedBytes = values.diskBytes;
  while (collector.scanCount === 0 && round.mayContinue()) {
    await yieldToLoop(scheduler);
    await keyspace.disk!.reader.cache.waitForSpace(0);
    if (values.isClosed || replica.keyspace !== keyspace) return;
    const startMs = clock.monotonicMs();
    await collector.step(files);
    if (!round.isCalm()) continue;
    await sleep(scheduler, (clock.monotonicMs() - startMs) * PAUSE_FACTOR);
    if (Math.abs(values.diskBytes - syncedBytes) < SYNC_BYTES) continue;
    syncedBytes = values.diskBytes;
    await values.sync();
  }
}

/** Returns the total size of the entries that nothing refers to. */
export function garbageOf(files: readonly { bytes: number; usedBytes: number }[]): number {
  return files.reduce((sum, { bytes, usedBytes }) => sum + bytes - usedBytes, 0);
}

/** Chooses files whose live data fits in `leftBytes`. The first may take half of `spareBytes`. */
export function filesWithin<File extends { readonly usedBytes: number }>(
  candidates: readonly File[],
  leftBytes: number,
  spareBytes: number,
): File[] {
  const chosen: File[] = [];
  for (const file of candidates) {
    const fitsAlone = chosen.length === 0 && file.usedBytes * 2 <= spareBytes;
    if (file.usedBytes > Math.max(0, leftBytes) && !fitsAlone) continue;
    chosen.push(file);
    leftBytes -= file.usedBytes;
  }
  return chosen;
}
