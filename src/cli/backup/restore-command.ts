// `kvorum restore DIR`: makes a new cluster out of a time of a backup, or brings keys of that time
// back into one that runs.
import { resolve } from "node:path";
import { type Command, InvalidArgumentError, Option } from "commander";
import { restore, type Restored } from "../../backup/restore.ts";
import { timeText } from "../../backup/timeline.ts";
import { DbError } from "../../base/errors.ts";
import { clusterName } from "../../cluster/names.ts";
import { keepAlive } from "../../platform/system/process-hold.ts";
import { tell } from "../act.ts";
import { addConnectFlags } from "../connect-flags.ts";
import { Progress } from "../progress.ts";
import { databaseOption, expiriesOption, workOption } from "./options.ts";
import { type KeysFlags, restoreKeys } from "./restore-keys.ts";
import { addFolderFlags, openFolder, restoreHost } from "./shelf.ts";
import { readTime } from "./times.ts";

const EXAMPLES = `
What is restored is a new cluster, which never talks to the old one: it can be
tried beside it. With --prefix only some keys come back, into a cluster that
runs. \`kvorum backup DIR --list\` shows which times there are.
More: docs/backups.md.

Examples:
  kvorum restore /mnt/backup/prod --to /var/lib/new
  kvorum restore /mnt/backup/prod --to /var/lib/new --at 12:03:07 --nodes 3
  kvorum restore /mnt/backup/prod --at 12:03:07 --prefix user:42: -h 10.0.0.1`;

/** A shard has no more voters. */
const NODES_MAX = 5;

interface RestoreFlags extends KeysFlags {
  readonly to?: string;
  readonly prefix?: string;
  readonly nodes: number;
}

const OF_KEYS = ["prefix", "db", "delete", "work", "dryRun", "host", "port"];

/** Adds the subcommand. */
export function addRestoreCommand(program: Command): void {
  const to = new Option("--to <dir>", "a new or empty folder for the data").conflicts(OF_KEYS);
  const command = program
    .command("restore")
    .summary("make a new cluster out of a backup, or bring keys back")
    .argument("<dir>", "folder of the backup")
    .addOption(to)
    .option("--at <time>", "12:03:07, or with date and zone (default: the newest)", (text) =>
      readTime(text),
    )
    .option("--nodes <count>", "1, 3 or 5: folders for so many nodes", readNodes, 1)
    .addOption(expiriesOption())
    .addHelpText("after", EXAMPLES);
  addFolderFlags(command);
  const ofKeys = [
    new Option("--prefix <text>", "the keys that begin so").conflicts("nodes"),
    databaseOption("only those of this database (default: all)"),
    new Option("--delete", "delete such keys that did not exist then").default(false),
    workOption(),
    new Option("-y, --yes", "do not ask").default(false),
    new Option("--dry-run", "only say what would happen").default(false),
  ];
  for (const option of ofKeys) command.addOption(option.helpGroup("Into a cluster that runs:"));
  addConnectFlags(command).action(run);
}

async function run(directory: string, flags: RestoreFlags): Promise<void> {
  const { to, prefix } = flags;
  if (to !== undefined) await restoreCluster(directory, to, flags);
  else if (prefix === undefined) {
    const ways = "--to DIR makes a new cluster, --prefix TEXT brings keys back into one that runs";
    throw new DbError("BAD_CONFIG", `say where to: ${ways}`);
  } else if (!(await restoreKeys(directory, prefix, flags))) process.exitCode = 1;
}

async function restoreCluster(directory: string, to: string, flags: RestoreFlags): Promise<void> {
  const folder = await openFolder(directory, flags);
  const progress = new Progress();
  const startedMs = performance.now();
  const host = { ...restoreHost(), onProgress: (done: number) => progress.show("restoring", done) };
  const wish = {
    directory: resolve(to),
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
