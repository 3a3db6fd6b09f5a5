// Runs commands for scripts and health checks, with the output and the exit codes of redis-cli.
// Unlike in `kvorum cli`, an error reply is a failure only with `-e`.
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { DbError } from "../../base/errors.ts";
import { RespClient } from "../../client/resp-client.ts";
import { itemsOf, type ReplyValue, textOf } from "../../resp/reply-reader.ts";
import { inputLines } from "./input-lines.ts";
import { isStreaming, printMessages, printReply } from "./print-reply.ts";
import type { SessionOptions } from "./session.ts";
import { splitArgs } from "./split-args.ts";

/** The flags of redis-cli that decide what is sent and printed. */
export interface ScriptedFlags {
  readonly e: boolean;
  readonly x: boolean;
  readonly r: number;
  readonly i: number;
  readonly raw?: boolean;
  readonly scan: boolean;
  readonly pattern?: Buffer;
  readonly count: number;
}

/** Runs `args`, a scan or the lines of standard input, and returns the exit code. */
export async function runScripted(
  options: SessionOptions,
  args: readonly Buffer[],
  given: ScriptedFlags,
): Promise<number> {
  const flags = { ...given, raw: given.raw ?? !process.stdout.isTTY };
  let client: RespClient | undefined;
  try {
    client = await RespClient.connect({ ...options, user: "", password: "" }, 0);
    await setUp(client, options);
    if (flags.scan) await scan(client, flags);
    else if (args.length === 0) await runLines(client, flags);
    else await repeat(client, args, flags);
    return 0;
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
    return 1;
  } finally {
    client?.close();
  }
}

type Flags = ScriptedFlags & { readonly raw: boolean };

async function setUp(client: RespClient, options: SessionOptions): Promise<void> {
  const { user, password, database, protocol } = options;
  if (password !== "") {
    const reply = await client.call("AUTH", ...(user === "" ? [] : [user]), password);
    // Health checks rely on the command being sent anyway, as to a server that has no password.
    if (reply.kind === "error") process.stderr.write(`AUTH failed: ${reply.text}\n`);
  }
  // redis-cli would continue in database 0, where a command such as FLUSHDB does harm.
  if (database !== 0) orThrow(await client.call("SELECT", `${database}`));
  if (protocol === 3) orThrow(await client.call("HELLO", "3"));
}

async function repeat(client: RespClient, words: readonly Buffer[], flags: Flags): Promise<void> {
  const args = [...words];
  if (flags.x) args.push(await buffer(process.stdin));
  for (let left = flags.r; left !== 0; left--) {
    await runCommand(client, args, flags);
    if (flags.i > 0 && left !== 1) await sleep(flags.i * 1000);
  }
}

async function runLines(client: RespClient, flags: Flags): Promise<void> {
  for await (const line of inputLines(process.stdin)) {
    const args = splitArgs(line);
    if (args === null && flags.e) throw new Error("Invalid argument(s)");
    if (args === null) process.stdout.write("Invalid argument(s)\n");
    else if (/^(quit|exit)$/.test(nameOf(args))) return;
    else if (args.length > 0) await runCommand(client, args, flags);
  }
}

async function runCommand(client: RespClient, args: Buffer[], flags: Flags): Promise<void> {
  const name = nameOf(args);
  const reply = isStreaming(args)
    ? await printMessages(client, args, flags.raw)
    : await client.send(args).catch((error: unknown) => {
        // A server that shuts down closes the connection instead of replying.
        if (name === "shutdown") return null;
        throw error;
      });
  if (reply === null) return;
  await printReply(args, flags.e ? orThrow(reply) : reply, flags.raw);
  if (reply.kind === "error" && flags.raw) process.stdout.write("\n");
}

async function scan(client: RespClient, { pattern, count, raw, i }: Flags): Promise<void> {
  for (let cursor = "0"; ;) {
    const reply = await client.call("SCAN", cursor, "MATCH", pattern ?? "*", "COUNT", `${count}`);
    const [next, keys] = itemsOf(orThrow(reply));
    if (next === undefined) throw new DbError("BAD_REPLY", "the reply to SCAN has no cursor");
    for (const key of itemsOf(keys)) await printReply([], key, raw);
    cursor = textOf(next);
    if (cursor === "0") return;
    if (i > 0) await sleep(i * 1000);
  }
}

function nameOf(args: readonly Buffer[]): string {
  return args[0]?.toString().toLowerCase() ?? "";
}

function orThrow(reply: ReplyValue): ReplyValue {
  if (reply.kind === "error") throw new Error(reply.text);
  return reply;
}
