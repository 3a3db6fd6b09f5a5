// `kvorum restore DIR`: makes a new cluster out of a time of a backup.
import { resolve } from "node:path";
import { type Command, InvalidArgumentError, Option } from "commander";
import { restore, type Restored } from "../../backup/restore.ts";
import { timeText } from "../../backup/timeline.ts";
import { clusterName } from "../../cluster/names.ts";
import { keepAlive } from "../../platform/system/process-hold.ts";
import { tell } from "../act.ts";
import { Progress } from "../progress.ts";
import { addFolderFlags, type FolderFlags, openFolder, restoreHost } from "./shelf.ts";
import { readTime } from "./times.ts";

const EXAMPLES = `
What is restored is a new cluster, which never talks to the old one: it can be
tried beside it. \`kvorum backup DIR --list\` shows which times there are.
More: docs/backups.md.

Examples:
  kvorum restore /mnt/backup/prod --to /var/lib/new
  kvorum restore /mnt/backup/prod --to /var/lib/new --at 12:03:07 --nodes 3`;

/** A shard has no more voters. */
const NODES_MAX = 5;

interface RestoreFlags extends FolderFlags {
  readonly to: string;
  readonly at?: number;
  readonly nodes: number;
  readonly expiries: "kept" | "moved";
}

/** Adds the subcommand. */
export function addRestoreCommand(program: Command): void {
  const expiries = "moved: keys get the time that they had left then";
  const command = program
    .command("restore")
    .summary("make a new cluster out of a backup")
    .argument("<dir>", "folder of the backup")
    .requiredOption("--to <dir>", "a new or empty folder for the data")
    .option("--at <time>", "12:03:07, or with date and zone (default: the newest)", (text) =>
      readTime(text),
    )
    .option("--nodes <count>", "1, 3 or 5: folders for so many nodes", readNodes, 1)
    .addOption(new Option("--expiries <how>", expiries).choices(["kept", "moved"]).default("kept"))
    .addHelpText("after", EXAMPLES);
  addFolderFlags(command).action(run);
}

async function run(directory: string, flags: RestoreFlags): Promise<void> {
  const folder = await openFolder(directory, flags);
  const progress = new Progress();
  const startedMs = performance.now();
  const host = { ...restoreHost(), onProgress: (done: number) => progress.show("restoring", done) };
  const wish = {
    directory: resolve(flags.to),
    atMs: flags.at ?? null,
    nodes: flags.nodes,
    movesExpiries: flags.expiries === "moved",
  };
  const made = await keepAlive(restore(host, folder, wish)).finally(() => progress.end());
  const seconds = (performance.now() - startedMs) / 1000;
  const { clusterId, ...facts } = made;
  const cluster = clusterName(clusterId);
  tell(flags, { time: timeText(made.timeMs), ...facts, cluster, seconds }, describe(made, seconds));
}

function describe({ timeMs, shards, keys, directories }: Restored, seconds: number): string {
  const count = (number: number, what: string): string =>
    `${number.toLocaleString("en-US")} ${what}${number === 1 ? "" : "s"}`;
  const what = `${count(shards, "shard")}, ${count(keys, "key")}`;
  const head = `restored ${timeText(timeMs)}: ${what}, in ${seconds.toFixed(1)} s`;
  const users = "Users and their passwords are as they were then.";
  if (directories.length === 1) {
    const others = "Other nodes join it with --join, on empty folders.";
    return `${head}\nstart it: kvorum server --data ${directories[0]}\n${others} ${users}`;
  }
  const secret = "--cluster-secret-file FILE";
  const all = directories.map((_, at) => `HOST${at + 1}:16379`).join(",");
  return [
    head,
    "bring each folder to a machine of its own, and start them with the same secret:",
    ...directories.map(
      (each, at) => `  kvorum server --data ${each} --bind HOST${at + 1} --join ${all} ${secret}`,
    ),
    users,
  ].join("\n");
}

function readNodes(text: string): number {
  const count = Number(text);
  if (/^\d$/.test(text) && count % 2 === 1 && count <= NODES_MAX) return count;
  throw new InvalidArgumentError("All of them vote: 1, 3 or 5. More can join later.");
}
