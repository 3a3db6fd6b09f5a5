// `kvorum import`: takes over the data of a Redis or Valkey that runs.
import { setMaxListeners } from "node:events";
import { type Command, InvalidArgumentError, Option } from "commander";
import { DbError } from "../../base/errors.ts";
import { addConnectFlags, addressOf, type ConnectFlags } from "../connect-flags.ts";
import { runImport } from "./import.ts";
import type { ImportPlan } from "./context.ts";
import { parseSource } from "./source-url.ts";

const EXAMPLES = `
Keys, values, expiries and groups of streams come over while both servers go on;
then both are compared. What is written to Redis meanwhile is not carried over.
To move for good: stop what writes to Redis, run the same with --replace
--delete, and point the clients at Kvorum (docs/moving-from-redis.md).

Examples:
  kvorum import redis://127.0.0.1:6379 -p 7000
  export REDISCLI_AUTH=... KVORUM_CLI_AUTH=...
  kvorum import rediss://redis.example.com -h 10.0.0.1
  kvorum import redis://127.0.0.1:6379 -p 7000 --compare

The exit code is 0 when all keys came over and are the same, otherwise 1.`;

const SOURCE = "Redis:";
const INTERRUPTED = 130;

interface ImportFlags extends ConnectFlags {
  readonly db?: number;
  readonly replace: boolean;
  readonly keep: boolean;
  readonly delete: boolean;
  readonly compare: boolean;
  readonly sourceCacert?: string;
  readonly sourceCert?: string;
  readonly sourceKey?: string;
  readonly sourceInsecure: boolean;
}

const SWITCH = `
What was written to Redis since the start is not in Kvorum. To move for good: stop what writes to
Redis, run this again with --replace --delete, and point the clients at Kvorum.`;
const GO_ON =
  "Run it again with --keep to copy what is missing, or with --replace to copy all anew.";

/** Adds the subcommand. */
export function addImportCommand(program: Command): void {
  const command = addConnectFlags(program.command("import"))
    .summary("take over the data of a running Redis or Valkey")
    .description("Copies all data of a running Redis or Valkey into Kvorum and compares both.")
    .argument("<url>", "redis://[user:password@]host[:port][/database], or rediss:// for TLS")
    .addOption(new Option("--db <number>", "only this database").argParser(readDatabase))
    .option("--replace", "begin though Kvorum has keys; those of Redis overwrite them", false)
    .option("--keep", "begin though Kvorum has keys; they stay as they are", false)
    .option("--delete", "with --replace: delete keys that Redis does not have", false)
    .option("--compare", "copy nothing, only compare", false)
    .addHelpText("after", EXAMPLES);
  const tls = [
    new Option("--source-cacert <file>", "who signs its certificate (default: the system's list)"),
    new Option("--source-cert <file>", "certificate to show to it"),
    new Option("--source-key <file>", "its private key"),
    new Option("--source-insecure", "accept any certificate: for tests").default(false),
  ];
  for (const option of tls) command.addOption(option.helpGroup(SOURCE));
  command.action(async (url: string, flags: ImportFlags) => {
    process.exitCode = await importFrom(url, flags);
  });
}

async function importFrom(url: string, flags: ImportFlags): Promise<number> {
  if (flags.replace && flags.keep) {
    throw new DbError("BAD_CONFIG", "--replace and --keep exclude each other");
  }
  if (flags.delete && !flags.replace) {
    throw new DbError("BAD_CONFIG", "--delete goes with --replace");
  }
  const ended = new AbortController();
  // Every key that waits listens.
  setMaxListeners(0, ended.signal);
  const plan = planOf(url, flags, ended.signal);
  const end = (): void => {
    // Who asks twice does not want to wait for what is under way.
    if (ended.signal.aborted) process.exit(INTERRUPTED);
    ended.abort();
  };
  process.on("SIGINT", end).on("SIGTERM", end);
  try {
    const isSame = await runImport(plan);
    const outcome = isSame
      ? "Redis and Kvorum have the same data."
      : "Not all is the same, see above.";
    process.stdout.write(`${outcome}\n${flags.compare ? "" : `${SWITCH}\n`}`);
    return isSame ? 0 : 1;
  } catch (error) {
    if (!ended.signal.aborted) throw error;
    process.stderr.write(`stopped. ${flags.compare ? "" : GO_ON}\n`);
    return INTERRUPTED;
  }
}

function planOf(url: string, flags: ImportFlags, signal: AbortSignal): ImportPlan {
  const { isEncrypted, password, database, ...place } = parseSource(url);
  const { sourceCacert, sourceCert, sourceKey, sourceInsecure } = flags;
  const source = addressOf({
    ...place,
    pass: password === "" ? (process.env["REDISCLI_AUTH"] ?? "") : password,
    tls: isEncrypted,
    insecure: sourceInsecure,
    ...(sourceCacert !== undefined && { cacert: sourceCacert }),
    ...(sourceCert !== undefined && { cert: sourceCert }),
    ...(sourceKey !== undefined && { key: sourceKey }),
  });
  let existing: ImportPlan["existing"] = "refuse";
  if (flags.replace) existing = "replace";
  if (flags.keep) existing = "keep";
  return {
    source,
    target: addressOf(flags),
    database: flags.db ?? database,
    existing,
    deletes: flags.delete,
    onlyCompares: flags.compare,
    signal,
  };
}

function readDatabase(text: string): number {
  if (!/^\d{1,6}$/.test(text)) throw new InvalidArgumentError("A database is a number from 0 on.");
  return Number(text);
}
