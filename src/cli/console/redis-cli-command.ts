// `kvorum redis-cli`: the flags of redis-cli, which the container image offers under that name.
import type { Command } from "commander";
import { DbError } from "../../base/errors.ts";
import { release } from "../../base/release.ts";
import {
  collectBytes,
  type NumberParser,
  numberParser,
  readBytes,
  rejectFlags,
} from "../arguments.ts";
import { addressOf, type ConnectFlags, readPort } from "../connect-flags.ts";
import { type ScriptedFlags, runScripted } from "./redis-cli-run.ts";
import { CliSession } from "./session.ts";

const PASSWORD_WARNING =
  "Warning: Using a password with '-a' or '-u' option " +
  "on the command line interface may not be safe.\n";

interface RedisCliFlags extends Omit<ConnectFlags, "pass">, ScriptedFlags {
  readonly pass?: string;
  readonly db: number;
  readonly resp3: boolean;
  readonly authWarning: boolean;
}

/** Adds the hidden subcommand `kvorum redis-cli` to the program. */
export function addRedisCliCommand(program: Command): void {
  const command = program
    .command("redis-cli", { hidden: true })
    .description("Sends commands as redis-cli does. Only the options below are supported.")
    .helpOption("--help")
    .version(`redis-cli (Kvorum ${release})`, "-v, --version")
    .option("-h, --host <host>", "server host", "127.0.0.1")
    .option("-p, --port <port>", "server port", readPort, 6379)
    .option("-a, --pass <password>", "password; prefer REDISCLI_AUTH or VALKEYCLI_AUTH")
    .option("--user <name>", "user to authenticate as", "")
    .option("-u <uri>", "redis://USER:PASSWORD@HOST:PORT/DATABASE, or rediss:// for TLS")
    .option("-n, --db <number>", "database number", numberLike(/^\d+$/), 0)
    .option("-3, --resp3", "use the RESP3 protocol", false)
    .option("-e", "exit with 1 if a reply is an error", false)
    .option("-x", "read the last argument from standard input", false)
    .option("-r <count>", "repeat the command, or forever with -1", numberLike(/^-?\d+$/), 1)
    .option("-i <seconds>", "wait between repetitions", numberLike(/^\d*\.?\d+$/), 0)
    .option("--raw", "print raw replies (default if the output is not a terminal)")
    .option("--no-raw", "print formatted replies")
    .option("--no-auth-warning", "do not warn about a password on the command line")
    .option("--scan", "list keys with SCAN", false)
    .option("--pattern <pattern>", "keys that --scan lists (default: *)", readBytes)
    .option("--count <count>", "keys that --scan requests at a time", numberLike(/^\d+$/), 10)
    .option("--tls", "use TLS", false)
    .option("--cacert <file>", "CA certificate to verify the server")
    .option("--cert <file>", "client certificate")
    .option("--key <file>", "private key for --cert")
    .option("--insecure", "do not verify the server's certificate", false)
    .argument(
      "[command...]",
      "command to send; if omitted, commands are read from standard input",
      collectBytes,
    )
    .passThroughOptions()
    .action(async (args: readonly Buffer[], flags: RedisCliFlags) => {
      if (!flags.scan) rejectFlags(command, ["--pattern", "--count"], "without --scan");
      if (args.length === 0) rejectFlags(command, ["-x", "-r"], "without a command");
      // redis-cli would ignore the argument, and list all keys for a script to delete.
      else rejectFlags(command, ["--scan"], "with a command. Put a pattern after --pattern");
      process.exitCode = await run(args, flags);
    });
  // A URI overrides the flags before it, and later flags override the URI.
  command.on("option:u", (uri: string) => {
    for (const [name, value] of Object.entries(flagsOfUri(uri))) {
      command.setOptionValue(name, value);
    }
  });
}

async function run(args: readonly Buffer[], flags: RedisCliFlags): Promise<number> {
  const { env, stdin, stderr } = process;
  if (flags.pass !== undefined && flags.authWarning) stderr.write(PASSWORD_WARNING);
  const pass = flags.pass ?? env["VALKEYCLI_AUTH"] ?? env["REDISCLI_AUTH"] ?? "";
  // As in redis-cli, a user without a password is not used, which health checks rely on.
  const user = pass === "" ? "" : flags.user;
  const options = {
    ...addressOf({ ...flags, pass, user }),
    database: flags.db,
    protocol: flags.resp3 ? 3 : 2,
  };
  if (args.length > 0 || flags.scan || !stdin.isTTY) return runScripted(options, args, flags);
  // Health checks run often, so they do not load the prompt and its table of commands.
  const { runRepl } = await import("./repl.ts");
  await runRepl(new CliSession(options), flags.raw ?? !process.stdout.isTTY);
  return 0;
}

function flagsOfUri(uri: string): Partial<RedisCliFlags> {
  const parts =
    /^(?:redis|valkey)(s?):\/\/(?:(?:([^:]*):)?(.*)@)?([^/]*?)(?::(\d+))?(?:\/(\d*))?$/i;
  const match = parts.exec(uri);
  // The message omits the URI, which may contain a password.
  if (match === null) throw badUri("expected redis://USER:PASSWORD@HOST:PORT/DATABASE");
  const [, secure, user, pass, host, port, db] = match;
  if (Number(port) < 1 || Number(port) > 65_535) throw badUri("the port is out of range");
  return {
    ...(secure && { tls: true }),
    ...(user && { user: percentDecoded(user) }),
    ...(pass !== undefined && { pass: percentDecoded(pass) }),
    ...(host && { host: host.replace(/^\[(.*)\]$/, "$1") }),
    ...(port && { port: Number(port) }),
    ...(db && { db: Number(db) }),
  };
}

function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw badUri("write a percent sign as %25");
  }
}

function badUri(why: string): DbError {
  return new DbError("BAD_CONFIG", `invalid URI for -u: ${why}`);
}

const numberLike = (format: RegExp): NumberParser => numberParser("Expected a number.", format);
