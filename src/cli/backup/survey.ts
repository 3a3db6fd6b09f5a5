// `kvorum backup --list` and `--check`: what a folder can restore, and whether it is whole.
import { checkBackup } from "../../backup/check.ts";
import type { BackupFolder } from "../../backup/folder.ts";
import { momentOrDamage, type Stretch, stretchesOf, timeText } from "../../backup/timeline.ts";
import { DbError } from "../../base/errors.ts";
import { bytesText } from "../../base/sizes.ts";
import { clusterName } from "../../cluster/names.ts";
import { tell } from "../act.ts";
import { Progress } from "../progress.ts";
import type { FolderFlags } from "./shelf.ts";

/** Clocks differ by less, and a moment with a long base takes longer the other way. */
const AHEAD_MS_MAX = 60_000;

/** Says which times can be restored. Returns whether any can, and no moment is damaged. */
export async function listBackup(folder: BackupFolder, flags: FolderFlags): Promise<boolean> {
  const { stretches, damage } = await stretchesOf(folder);
  const newest = await momentOrDamage(folder, folder.numbers.at(-1) ?? 0);
  const aheadMs = newest instanceof DbError ? 0 : newest.timeMs - newest.takenAtMs;
  const cluster = clusterName(folder.label.clusterId);
  const lines = [
    `${folder.directory}: cluster ${cluster}${folder.seal === null ? "" : ", sealed"}`,
    ...(stretches.length === 0 ? ["nothing can be restored"] : linesOf(stretches)),
    ...damage.map(({ message }) => `damaged: ${message}`),
  ];
  if (aheadMs > AHEAD_MS_MAX) {
    const ahead = `${Math.round(aheadMs / 1000)} s ahead of the clock of who took it`;
    lines.push(`the newest time is ${ahead}: the clock of a node has been ahead`);
  }
  const facts = {
    cluster,
    isSealed: folder.seal !== null,
    stretches: stretches.map((each) => ({
      from: timeText(each.fromMs),
      to: timeText(each.toMs),
      ...each,
    })),
    damage: damage.map(({ message }) => message),
  };
  tell(flags, facts, lines.join("\n"));
  return stretches.length > 0 && damage.length === 0;
}

function linesOf(stretches: readonly Stretch[]): string[] {
  return stretches.flatMap(({ fromMs, toMs, moments }, at) => {
    const taken = `${moments} moment${moments === 1 ? "" : "s"}`;
    const span = `any time of ${spanText(toMs - fromMs)}`;
    const line =
      fromMs === toMs
        ? `  ${timeText(toMs)}  this time alone`
        : `  ${timeText(fromMs)} to ${timeText(toMs)}  ${span}, ${taken}`;
    return at === 0 ? [line] : [`    missing: ${spanText(fromMs - stretches[at - 1]!.toMs)}`, line];
  });
}

function spanText(ms: number): string {
  const units = [
    [86_400_000, "d"],
    [3_600_000, "h"],
    [60_000, "min"],
    [1000, "s"],
  ] as const;
  const [size, name] = units.find(([each]) => ms >= each) ?? [1, "ms"];
  return `${Number((ms / size).toFixed(1))} ${name}`;
}

/** Reads all files. Returns whether all are whole, and the newest moment has all that it needs. */
export async function checkFolder(folder: BackupFolder, flags: FolderFlags): Promise<boolean> {
  const progress = new Progress();
  const found = await checkBackup(folder, (done) => progress.show("reading", done));
  progress.end();
  const damage = found.damage.map(({ message }) => message);
  const { stretches } = await stretchesOf(folder);
  const newest = await momentOrDamage(folder, folder.numbers.at(-1) ?? 0);
  if (
    damage.length === 0 &&
    (newest instanceof DbError || stretches.at(-1)?.toMs !== newest.timeMs)
  ) {
    damage.push(`${folder.directory} lacks moments that the newest one needs, or has none`);
  }
  const { moments, files, bytes } = found;
  const read = `${moments} moment${moments === 1 ? "" : "s"}, ${files} files, ${bytesText(bytes)}`;
  const advice = "Times that need none of these can be restored. Begin a backup in a new folder.";
  const text =
    damage.length === 0
      ? `${read}: all is whole`
      : [`${read}:`, ...damage.map((each) => `damaged: ${each}`), advice].join("\n");
  tell(flags, { isWhole: damage.length === 0, moments, files, bytes, damage }, text);
  return damage.length === 0;
}
