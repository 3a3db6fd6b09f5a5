// `kvorum prefix`: counts, measures, expires or deletes all keys that start with a prefix.
import type { Command } from "commander";
import { bytesText } from "../base/sizes.ts";
import {
  changesKeys,
  type PrefixAction,
  type PrefixProgress,
  prefixSteps,
  type SendAll,
} from "../recipes/prefix-scan.ts";
import type { RespClient } from "../client/resp-client.ts";
import { valueFrom, valueOrThrow } from "../resp/values.ts";
import { quoted } from "../terminal/reply-format.ts";
import { type NumberParser, numberParser, readBytes } from "./arguments.ts";
import { type ConfirmFlags, addConfirmFlags, confirm, printResult } from "./confirm.ts";
import { addConnectFlags, type ConnectFlags, withClient } from "./connect-flags.ts";
import { ProgressLine } from "../terminal/progress-line.ts";
import { callOrThrow } from "../client/replies.ts";

const EXAMPLES = `
Keys are processed in small batches, so other clients are not blocked. Ctrl-C
stops the command and prints a cursor from which to resume. Keys that are
created or deleted while it runs may or may not be included.

Examples:
  kvorum prefix count session:
  kvorum prefix measure cache: --json
  kvorum prefix expire session: 3600
  kvorum prefix delete cache:v1: --yes`;

/** The exit code after Ctrl-C, by shell convention (128 + SIGINT). */
const EXIT_STOPPED = 130;

interface PrefixFlags extends ConnectFlags, ConfirmFlags {
  readonly db: number;
  readonly cursor: string;
}

/** Adds `kvorum prefix` with its subcommands. */
export function addPrefixCommand(program: Command): void {
  const parent = program
    .command("prefix")
    .summary("count, measure, expire or delete all keys with a prefix")
    .addHelpText("after", EXAMPLES);
  const add = (name: string, summary: string): Command =>
    addConnectFlags(parent.command(name))
      .summary(summary)
      .argument("<prefix>", "key prefix (literal text, not a pattern)", readBytes)
      .option("--db <number>", "database number", readDatabase, 0)
      .option("--cursor <cursor>", "resume from the cursor that an interrupted run printed", "0")
      .addHelpText("after", EXAMPLES);
  add("count", "count the keys with a prefix")
    .option("--json", "print the result as JSON", false)
    .action((prefix: Buffer, flags: PrefixFlags) => run(prefix, { name: "count" }, flags));
  add("measure", "report the total size of the keys with a prefix")
    .option("--json", "print the result as JSON", false)
    .action((prefix: Buffer, flags: PrefixFlags) => run(prefix, { name: "measure" }, flags));
  addConfirmFlags(add("expire", "set a TTL on all keys with a prefix"))
    .argument("<seconds>", "time to live in seconds", readSeconds)
    .action((prefix: Buffer, seconds: number, flags: PrefixFlags) =>
      run(prefix, { name: "expire", ttlMs: seconds * 1000 }, flags),
    );
  addConfirmFlags(add("delete", "delete all keys with a prefix")).action(
    (prefix: Buffer, flags: PrefixFlags) => run(prefix, { name: "delete" }, flags),
  );
}

async function run(prefix: Buffer, action: PrefixAction, flags: PrefixFlags): Promise<void> {
  // Connect only after the prompt, because the server may close a connection that is idle.
  let client: RespClient;
  const sendAll = sendAllTo(() => client);
  const steps = prefixSteps(sendAll, flags.db, prefix, action, flags.cursor);
  const which = `all keys in database ${flags.db} that start with ${quoted(prefix)}`;
  const effect =
    action.name === "expire" ? `will expire in ${action.ttlMs / 1000} s` : "will be deleted";
  if (changesKeys(action) && !(await confirm(`${which} ${effect}`, flags))) return;
  await withClient(flags, async (connected) => {
    client = connected;
    if (flags.db !== 0) await callOrThrow(client, "SELECT", `${flags.db}`);
    const keys = await runSteps(steps, action, flags);
    if (keys === 0 && String(prefix).endsWith("*")) {
      process.stderr.write(
        "no keys matched. A prefix is literal text, not a pattern, so omit the *\n",
      );
    }
  });
}

/**
 * Runs the steps until all are done, one fails or Ctrl-C is pressed, then prints how far it got.
 *
 * @returns The number of matching keys that were processed.
 */
async function runSteps(
  steps: AsyncIterable<PrefixProgress>,
  action: PrefixAction,
  flags: PrefixFlags,
): Promise<number> {
  const line = new ProgressLine();
  const stop = new AbortController();
  process.once("SIGINT", () => stop.abort());
  let last: PrefixProgress | null = null;
  try {
    for await (last of steps) {
      line.show(textOf(last, action), last.done);
      if (stop.signal.aborted) break;
    }
  } finally {
    line.end();
    if (last !== null) {
      const { cursor, done } = last;
      const rest = `; stopped at ${Math.floor(done * 100)}%, resume with --cursor ${cursor}`;
      printResult(flags, last, `${textOf(last, action)}${cursor === null ? "" : rest}`);
      if (cursor !== null) process.exitCode = EXIT_STOPPED;
    }
  }
  return last?.keys ?? 0;
}

function textOf({ keys, bytes }: PrefixProgress, { name }: PrefixAction): string {
  const many = `${keys.toLocaleString("en-US")} ${keys === 1 ? "key" : "keys"}`;
  if (name === "measure") return `${many}, ${bytesText(bytes)}`;
  if (name === "expire") return `${many} will expire`;
  return name === "delete" ? `${many} deleted` : many;
}

/** Adapts a connection, which may be opened later, for the recipes. */
export function sendAllTo(client: () => RespClient): SendAll {
  return (commands) =>
    Promise.all(
      commands.map(async (args) => valueOrThrow(valueFrom(await client().send(args), true))),
    );
}

/** Parses the value of `--db`. */
export const readDatabase: NumberParser = numberParser("Expected a database number, such as 0.");
const readSeconds = numberParser("Expected a number of seconds, such as 3600.", /^\d+(\.\d+)?$/);
