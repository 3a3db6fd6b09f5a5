// `kvorum cli`: sends commands to a server from the command line, a pipe or an interactive prompt.
import { buffer } from "node:stream/consumers";
import { type Command, Option } from "commander";
import { DbError } from "../../base/errors.ts";
import type { RespClient } from "../../client/resp-client.ts";
import { collectBytes, numberParser, rejectFlags } from "../arguments.ts";
import { addConnectFlags, addressOf, type ConnectFlags } from "../connect-flags.ts";
import { splitArgs } from "./split-args.ts";
import { inputLines } from "./input-lines.ts";
import { isStreaming, printMessages, printReply } from "./print-reply.ts";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { CliSession } from "./session.ts";

/** The maximum number of piped commands in flight. */
const IN_FLIGHT_COMMANDS_MAX = 1_000;
/** If one of these fails, later commands would run in another database, user or transaction. */
const SETUP_COMMAND = /^(auth|hello|multi|select|watch)$/i;

const EXAMPLES = `
Examples:
  kvorum cli                              open a prompt with TAB completion
  kvorum cli SET greeting "hello world"
  kvorum cli -p 7001 -n 2 GET greeting
  cat value.bin | kvorum cli -x SET file  read the last argument from a pipe
  kvorum cli < commands.txt               run one command per line

Lines are split at ASCII white space, and all other bytes are sent unchanged.
Inside double quotes, write any byte as \\xHH. A line with unbalanced quotes
ends a pipe, and so does a failed AUTH, HELLO, SELECT, MULTI or WATCH. As in
redis-cli, each reply is followed by a line feed.

The exit code is 1 if the connection fails, a line is invalid, a reply is or
contains an error, WATCH aborts a transaction, or the input ends before EXEC.
Otherwise it is 0.`;

interface CliFlags extends ConnectFlags {
  readonly db: number;
  readonly resp3: boolean;
  readonly raw?: boolean;
  readonly x: boolean;
}

/** Adds `kvorum cli` to the program. */
export function addCliCommand(program: Command): void {
  addConnectFlags(program.command("cli"))
    .summary("send commands to a server, or open an interactive prompt")
    .description("Sends commands to a server and shows the replies as redis-cli does.")
    .addOption(new Option("-n, --db <number>", "database number").default(0).argParser(database))
    .option("-3, --resp3", "use the RESP3 protocol", false)
    .option("-x", "read the last argument from standard input", false)
    .option(
      "--raw",
      "print replies without type labels and quotes (default if the output is not a terminal)",
    )
    .option("--no-raw", "print formatted replies even if the output is not a terminal")
    .argument(
      "[command...]",
      "command to send; if omitted, commands are read from standard input",
      collectBytes,
    )
    .passThroughOptions()
    .addHelpText("after", EXAMPLES)
    .action(async (args: readonly Buffer[], flags: CliFlags, command: Command) => {
      if (args.length === 0) rejectFlags(command, ["-x"], "without a command");
      process.exitCode = await runCli(args, flags);
    });
}

async function runCli(args: readonly Buffer[], flags: CliFlags): Promise<number> {
  const session = new CliSession({
    ...addressOf(flags),
    database: flags.db,
    protocol: flags.resp3 ? 3 : 2,
  });
  const isRaw = flags.raw ?? !process.stdout.isTTY;
  if (args.length === 0 && process.stdin.isTTY) {
    // Its completion loads the server's command table.
    const { runRepl } = await import("./repl.ts");
    await runRepl(session, flags.raw === true);
    return session.everConnected ? 0 : 1;
  }
  try {
    // The connection is not renewed, because later commands may rely on a MULTI or WATCH.
    const client = await session.connect();
    const sent = flags.x ? [...args, await buffer(process.stdin)] : args;
    return (await runAll(client, args.length === 0 ? pipedCommands() : [sent], isRaw)) ? 0 : 1;
  } catch (error) {
    process.stderr.write(`${error instanceof DbError ? error.message : String(error)}\n`);
    return 1;
  } finally {
    session.close();
  }
}

/** Stops at an invalid line, because the next lines may be the rest of its value. */
async function* pipedCommands(): AsyncGenerator<readonly Buffer[]> {
  let number = 0;
  for await (const line of inputLines(process.stdin)) {
    number++;
    // A file whose lines end with only a carriage return would become one long command.
    const args = splitArgs(line, true);
    if (args === null) {
      const cause = splitArgs(line) === null ? "unbalanced quotes" : "a carriage return";
      const text = `${cause} in line ${number}: it and all later lines were not sent`;
      throw new DbError("BAD_COMMAND", text);
    }
    if (args.length > 0) yield args;
  }
}

/** Pipelines commands, and prints the replies in order. Returns whether all have succeeded. */
async function runAll(
  client: RespClient,
  commands: AsyncIterable<readonly Buffer[]> | Iterable<readonly Buffer[]>,
  isRaw: boolean,
): Promise<boolean> {
  let failed = false;
  let shown: Promise<void> = Promise.resolve();
  let inFlight = 0;
  let isInTransaction = false;
  const fail = (message: string): void => {
    failed = true;
    process.stderr.write(`${message}\n`);
  };
  const finish = async (args: readonly Buffer[], reply: ReplyValue): Promise<void> => {
    inFlight--;
    failed ||= hasError(reply);
    await printReply(args, reply, isRaw);
    const name = String(args[0]).toLowerCase();
    if (name === "exec" && reply.kind === "nil")
      fail("a transaction did not run, because a watched key has changed");
    if (reply.kind === "error") isInTransaction &&= name !== "exec";
    else isInTransaction = name === "multi" || (reply.kind === "simple" && reply.text === "QUEUED");
  };
  try {
    for await (const args of commands) {
      const streams = isStreaming(args);
      if (streams) await shown;
      const reply = streams ? printMessages(client, args, isRaw) : client.send(args);
      inFlight++;
      shown = Promise.all([shown, reply]).then(([, value]) => finish(args, value));
      // Prevents an unhandled rejection. The error is thrown later, where the promise is awaited.
      shown.catch(() => {});
      if (streams || inFlight >= IN_FLIGHT_COMMANDS_MAX) await shown;
      if (!SETUP_COMMAND.test(String(args[0])) || (await reply).kind !== "error") continue;
      await shown;
      fail(`${String(args[0])} failed, so no later command was sent`);
      break;
    }
  } finally {
    await shown;
  }
  if (isInTransaction) fail("the input ended without EXEC, so its last transaction did not run");
  return !failed;
}

/** The reply to EXEC contains the errors of the transaction's commands. */
function hasError(reply: ReplyValue): boolean {
  return reply.kind === "error" || ("items" in reply && reply.items.some(hasError));
}

const database = numberParser("Expected a database number from 0 to 15.", /^\d+$/, 0, 15);
