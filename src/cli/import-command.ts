// `kvorum import`: imports the data of Redis or Valkey, from a running server or from its files.
import type { Command } from "commander";
import { DbError } from "../base/errors.ts";
import { numberParser, rejectFlags } from "./arguments.ts";
import { acceptOmissionsOption, omissionExitCode } from "./exit-codes.ts";
import { addConnectFlags, addressOf, type ConnectFlags } from "./connect-flags.ts";
import { runImport } from "../import/import.ts";
import { type ImportPlan, retryController, type TargetPlan } from "../import/context.ts";
import { setBulkLoading } from "../daemon/config/v8-options.ts";
import { importFiles } from "../import/files/import-files.ts";
import { detach, follow } from "../import/follow/follow.ts";
import { currentState } from "../import/follow/source-state.ts";
import { parseSource } from "../import/source-url.ts";
import { leftBehindSummary, noOmissions, matchSummary } from "../import/summary.ts";

const EXAMPLES = `
An import from a server copies keys, values, expiration times and consumer
groups while both servers stay available, and then compares the two. With
--follow, it also replicates later writes to Redis until you cut over.

A file is validated before anything is changed. Standard input cannot be
validated in advance. See docs/guides/migration.md.

Examples:
  kvorum import redis://127.0.0.1:6379 -p 7000
  export REDISCLI_AUTH=... KVORUM_CLI_AUTH=...
  kvorum import rediss://redis.example.com -h 10.0.0.1 --follow
  kvorum import rediss://redis.example.com -h 10.0.0.1 --finish
  kvorum import dump.rdb -p 7000
  kvorum import /var/lib/redis/appendonlydir -p 7000
  gunzip -c dump.rdb.gz | kvorum import - -p 7000

The exit status is 0 if all keys were imported and no differences were found,
2 if other data was left behind, such as functions or a search index, 130 if
the command was interrupted, and 1 otherwise.`;

const SOURCE_TLS_FLAGS = ["--source-cacert", "--source-cert", "--source-key", "--source-insecure"];
const EXIT_INTERRUPTED = 130;

interface ImportFlags extends ConnectFlags {
  readonly db?: number;
  readonly replace: boolean;
  readonly keep: boolean;
  readonly delete: boolean;
  readonly compare: boolean;
  readonly acceptOmissions: boolean;
  readonly follow: boolean;
  readonly finish: boolean;
  readonly quick: boolean;
  readonly detach: boolean;
  readonly sourceCacert?: string;
  readonly sourceCert?: string;
  readonly sourceKey?: string;
  readonly sourceInsecure: boolean;
}

const CUTOVER_ADVICE = `
Writes to Redis since the import started may be missing in Kvorum. To cut over, stop all clients
that write to Redis, run this command again with --replace --delete, and point the clients at
Kvorum. To keep Kvorum up to date until you cut over, use --follow --replace --delete.`;
const RESUME_ADVICE =
  "Run the command again with --keep to copy the missing keys, or with --replace to copy all " +
  "keys again.";
const UNFINISHED_ADVICE = `\
Do not switch clients to Kvorum yet: it rejects their writes until the import
ends. Run the command again to resume, or run it with --finish. To end the import and
keep the data as it is, run kvorum import --detach.`;
const MISMATCH_TEXT = "The data is not identical. See the messages above.";

/** The kind of import that the flags select, ready to run. */
interface ImportTask {
  /** @returns Whether the import succeeded, and the summary to print. */
  readonly run: () => Promise<readonly [isWell: boolean, words: string]>;
  /** The advice to print after Ctrl-C. */
  readonly advice: string;
}

/** Adds `kvorum import` to the program. */
export function addImportCommand(program: Command): void {
  const command = addConnectFlags(program.command("import"))
    .summary("import data from a Redis or Valkey server, or from its files")
    .description("Copy all data from a Redis or Valkey server, or from its files, into Kvorum.")
    .argument(
      "[source]",
      "redis://[user:password@]host[:port][/database] (rediss:// for TLS), an RDB file, an " +
        "append-only file or its directory, or - for standard input",
    )
    .option("--db <number>", "import only this database", readDatabase)
    .option(
      "--replace",
      "import even if Kvorum has keys, and overwrite keys that exist in both",
      false,
    )
    .option("--keep", "import even if Kvorum has keys, and keep the existing keys unchanged", false)
    .option("--delete", "with --replace, delete keys that the source does not have", false)
    .option("--compare", "compare the source with Kvorum without copying anything", false)
    .addOption(acceptOmissionsOption())
    .addHelpText("after", EXAMPLES)
    .optionsGroup("Live migration:")
    .option(
      "--follow",
      "keep replicating writes from Redis, and resume after an interruption",
      false,
    )
    .option(
      "--finish",
      "replicate until Redis receives no more writes, then compare and exit",
      false,
    )
    .option("--quick", "skip the final comparison, unless data may be missing", false)
    .option(
      "--detach",
      "end an unfinished import without its source, and keep the data imported so far",
      false,
    )
    .optionsGroup("TLS to the source:")
    .option(
      "--source-cacert <file>",
      "CA certificates for verifying the source (default: the system's CAs)",
    )
    .option("--source-cert <file>", "client certificate to present to the source")
    .option("--source-key <file>", "private key of the client certificate")
    .option("--source-insecure", "do not verify the source's certificate (for testing only)", false)
    .optionsGroup("");
  command.action(async (source: string | undefined, flags: ImportFlags) => {
    if (source === undefined && !flags.detach)
      command.error("error: missing required argument 'source'");
    if (!isUrl(source ?? ""))
      rejectFlags(command, SOURCE_TLS_FLAGS, "unless the source is a server");
    process.exitCode = await importFrom(source, flags);
  });
}

async function importFrom(source: string | undefined, flags: ImportFlags): Promise<number> {
  const conflict = conflictOf(source, flags);
  if (conflict !== null) throw new DbError("BAD_CONFIG", conflict);
  const ended = retryController();
  const target = targetPlanOf(flags, ended.signal);
  const { run, advice } = taskOf(source, flags, target);
  const end = (): void => {
    // A second signal exits immediately, without waiting for the work in progress.
    if (ended.signal.aborted) process.exit(EXIT_INTERRUPTED);
    ended.abort();
  };
  process.on("SIGINT", end).on("SIGTERM", end);
  try {
    const [isSuccess, summary] = await run();
    process.stdout.write(`${summary}\n`);
    if (!isSuccess) return 1;
    return leftBehindSummary(target.omissions).length === 0 ? 0 : omissionExitCode(flags);
  } catch (error) {
    if (!ended.signal.aborted) throw error;
    process.stderr.write(`stopped. ${flags.compare ? "" : advice}\n`);
    return EXIT_INTERRUPTED;
  }
}

function isUrl(source: string): boolean {
  return /^[a-z]+:\/\//i.test(source);
}

/** Returns the error message for an invalid combination of flags, or null if it is valid. */
function conflictOf(source: string | undefined, flags: ImportFlags): string | null {
  const follows = flags.follow || flags.finish;
  if (flags.replace && flags.keep) return "--replace and --keep cannot be used together";
  if (flags.delete && !flags.replace) return "--delete requires --replace";
  if (flags.quick && !follows) return "--quick requires --follow or --finish";
  if (
    flags.detach &&
    (source !== undefined || follows || flags.replace || flags.keep || flags.compare)
  ) {
    return (
      "--detach does not accept a source: use it only with --db and the connection flags for " +
      "Kvorum"
    );
  }
  if (!follows) return null;
  if (!isUrl(source!))
    return "--follow and --finish require a server as the source: redis://host:port";
  if (flags.compare)
    return (
      "--compare cannot be used with --follow or --finish, because it copies nothing. --finish " +
      "includes a comparison"
    );
  if (flags.keep || flags.replace !== flags.delete) {
    return (
      "--follow and --finish make Kvorum an exact copy of Redis: start with an empty Kvorum, " +
      "or use --replace --delete"
    );
  }
  return null;
}

function taskOf(source: string | undefined, flags: ImportFlags, target: TargetPlan): ImportTask {
  const { signal } = target;
  if (source === undefined) {
    return { run: async () => [true, await detach(target)], advice: "Run the command again." };
  }
  if (!isUrl(source)) {
    const run: ImportTask["run"] = async () => {
      setBulkLoading();
      const isComplete = await importFiles(source, target);
      return [isComplete, fileImportSummary(isComplete, target)];
    };
    // Suggest `--delete` only if Kvorum was empty before, so that no other data can be deleted.
    const how = target.existing === "refuse" ? " with --replace --delete" : "";
    return { run, advice: `Kvorum may have only part of the data: run the command again${how}.` };
  }
  const plan = planOf(source, flags, target);
  const same = (): string => matchSummary("Redis", plan.database, plan.omissions);
  if (flags.follow || flags.finish) {
    const ending = { isImmediate: flags.finish, compares: !flags.quick };
    const run: ImportTask["run"] = async () => {
      if (!(await follow(plan, ending))) return [false, `${MISMATCH_TEXT}\n${UNFINISHED_ADVICE}`];
      const outcome = flags.quick ? leftBehindSummary(plan.omissions) : [same()];
      return [true, [...outcome, "Clients can now switch to Kvorum."].join(" ")];
    };
    return { run, advice: UNFINISHED_ADVICE };
  }
  const run: ImportTask["run"] = async () => {
    const isSame = await runImport(plan);
    const outcome = isSame ? same() : MISMATCH_TEXT;
    if (flags.compare) return [isSame, outcome];
    const { obstacle } = await currentState(plan.source, { signal, onWait: printWaitReason });
    if (obstacle === null) return [isSame, `${outcome}\n${CUTOVER_ADVICE}`];
    const advice = "Import again from the master, with --replace --delete.";
    return [false, `The copy may be missing client writes, because ${obstacle}. ${advice}`];
  };
  return { run, advice: RESUME_ADVICE };
}

function fileImportSummary(isComplete: boolean, plan: TargetPlan): string {
  const { onlyCompares, database, omissions } = plan;
  if (onlyCompares)
    return isComplete ? matchSummary("the file", database, omissions) : MISMATCH_TEXT;
  if (!isComplete) return "Some data was not imported. See the messages above.";
  const scope = database === null ? "" : `Only database ${database} was selected. `;
  const rest = omissions.hasOthers ? ", except what is listed above as left behind" : "";
  return `${scope}All data was imported${rest}.`;
}

function printWaitReason(reason: string): void {
  process.stderr.write(`waiting: ${reason}\n`);
}

function targetPlanOf(flags: ImportFlags, signal: AbortSignal): TargetPlan {
  let existing: TargetPlan["existing"] = "refuse";
  if (flags.replace) existing = "replace";
  if (flags.keep) existing = "keep";
  return {
    target: { ...addressOf(flags), isImportTarget: true },
    database: flags.db ?? null,
    existing,
    deletes: flags.delete,
    onlyCompares: flags.compare,
    omissions: noOmissions(),
    signal,
  };
}

function planOf(url: string, flags: ImportFlags, target: TargetPlan): ImportPlan {
  const { isEncrypted, password, database, ...place } = parseSource(url);
  if (database !== null && (target.database ?? database) !== database)
    throw new DbError(
      "BAD_CONFIG",
      `--db differs from the database ${database} in the source's URL`,
    );
  const { sourceCacert, sourceCert, sourceKey, sourceInsecure } = flags;
  const source = addressOf(
    {
      ...place,
      pass: password === "" ? (process.env["REDISCLI_AUTH"] ?? "") : password,
      tls: isEncrypted,
      insecure: sourceInsecure,
      ...(sourceCacert !== undefined && { cacert: sourceCacert }),
      ...(sourceCert !== undefined && { cert: sourceCert }),
      ...(sourceKey !== undefined && { key: sourceKey }),
    },
    ". For a password without a user, write redis://:PASSWORD@host",
  );
  return { ...target, source, sourceName: "Redis", database: target.database ?? database };
}

const readDatabase = numberParser("The database must be a non-negative integer.", /^\d{1,6}$/);
