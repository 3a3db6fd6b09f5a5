// The interactive prompt of `kvorum cli`, with history and completion. Replies are formatted as by
// redis-cli.
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { createInterface, type Interface } from "node:readline";
import { Transform } from "node:stream";
import { REPLACEMENT } from "../arguments.ts";
import { splitArgs } from "./split-args.ts";
import { complete, help } from "./completion.ts";
import { isStreaming, printMessages, printReply } from "./print-reply.ts";
import type { CliSession } from "./session.ts";

const HISTORY_LINES_MAX = 1_000;

/** Reads and runs lines until the user quits. */
export async function runRepl(session: CliSession, isRaw: boolean = false): Promise<void> {
  await tryConnect(session);
  const history = new HistoryFile();
  const lines = createInterface({
    input: terminalInput(),
    output: process.stdout,
    completer: complete,
    history: history.load(),
    historySize: HISTORY_LINES_MAX,
    removeHistoryDuplicates: true,
    prompt: session.prompt,
  });
  let isRunning = false;
  let isCanceled = false;
  // The input can end while lines are still waiting to run.
  let hasEnded = false;
  lines.on("close", () => (hasEnded = true));
  lines.on("SIGINT", () => {
    process.stdout.write("\n");
    // Ctrl-C cancels a running command by closing its connection. Otherwise it discards the typed
    // line or, if that is empty, ends the session, as in redis-cli.
    if (isRunning) {
      isCanceled = true;
      session.close();
    } else if (lines.line === "") lines.close();
    else clearLine(lines);
  });
  lines.prompt();
  for await (const line of lines) {
    isRunning = true;
    isCanceled = false;
    const shouldContinue = await runLine(session, line, isRaw);
    isRunning = false;
    if (isCanceled) await tryConnect(session);
    if (line.trim() !== "") history.add(line);
    if (!shouldContinue) break;
    lines.setPrompt(session.prompt);
    if (!hasEnded) lines.prompt();
  }
  lines.close();
  process.stdin.destroy();
  session.close();
}

/** Node.js would end a line at a Unicode line separator, and run the first part as a command. */
function terminalInput(): NodeJS.ReadableStream {
  const input = new Transform({
    decodeStrings: false,
    transform: (text: string, _encoding, done) =>
      done(null, text.replaceAll(/[\u2028\u2029]/g, REPLACEMENT)),
  });
  const setRawMode = (isRaw: boolean): unknown => process.stdin.setRawMode(isRaw);
  return Object.assign(process.stdin.setEncoding("utf8").pipe(input), { setRawMode });
}

function clearLine(lines: Interface): void {
  lines.write(null, { ctrl: true, name: "e" });
  lines.write(null, { ctrl: true, name: "u" });
}

/** Runs one line. Returns false if the user wants to quit. */
async function runLine(session: CliSession, line: string, isRaw: boolean): Promise<boolean> {
  if (line.includes(REPLACEMENT)) {
    const advice = String.raw`write its bytes as "\xHH"`;
    process.stdout.write(`The line contains invalid UTF-8 or a line separator: ${advice}\n`);
    return true;
  }
  const args = splitArgs(line);
  if (args === null) {
    process.stdout.write("Invalid argument(s)\n");
    return true;
  }
  const [name, ...rest] = args.map((word) => word.toString());
  switch (name?.toLowerCase()) {
    case undefined:
      return true;
    case "exit":
    case "quit":
      return false;
    case "clear":
      process.stdout.write("\x1b[H\x1b[2J");
      return true;
    case "help":
    case "?":
      process.stdout.write(`${help(rest)}\n`);
      return true;
    default:
      await runCommand(session, args, isRaw);
      return true;
  }
}

async function runCommand(
  session: CliSession,
  args: readonly Buffer[],
  isRaw: boolean,
): Promise<void> {
  const startedMs = performance.now();
  try {
    const reply = isStreaming(args)
      ? await printMessages(await session.connect(), args, isRaw)
      : await session.run(args);
    const seconds = (performance.now() - startedMs) / 1000;
    const took = seconds >= 0.5 ? `(${seconds.toFixed(2)}s)\n` : "";
    await printReply(args, reply, isRaw);
    process.stdout.write(took);
  } catch (error) {
    printError(error);
  }
}

function tryConnect(session: CliSession): Promise<unknown> {
  return session.connect().catch(printError);
}

function printError(error: unknown): void {
  process.stdout.write(`Error: ${error instanceof Error ? error.message : String(error)}\n`);
}

/**
 * Matches keywords that may precede a password, anywhere in a line, as in `HELLO 3 AUTH` or
 * `MIGRATE ... AUTH2`.
 */
const SECRET =
  /\b(auth2?|requirepass|masterauth|setuser|dryrun)\b|\bconfig\b.*\bset\b.*(pass|auth|secret)/i;

/** Whether to keep a line out of the history. A false positive only means retyping the line. */
export function mayHoldSecret(line: string): boolean {
  return SECRET.test(line);
}

/** The history of earlier sessions. The file has the newest line last. */
class HistoryFile {
  readonly #path = process.env["KVORUM_CLI_HISTORY"] ?? join(homedir(), ".kvorum_history");
  #isEnabled = true;

  /** Returns the lines newest first, as `readline` expects. */
  load(): string[] {
    try {
      if (!existsSync(this.#path)) return [];
      const lines = readFileSync(this.#path, "utf8")
        .split("\n")
        .filter((line) => line !== "");
      const harmless = lines.filter((line) => !mayHoldSecret(line));
      const kept = harmless.slice(-HISTORY_LINES_MAX);
      if (lines.length > 2 * HISTORY_LINES_MAX || harmless.length < lines.length) {
        writeFileSync(this.#path, `${kept.join("\n")}\n`, { mode: 0o600 });
      }
      return kept.toReversed();
    } catch (error) {
      this.#disable(error);
      return [];
    }
  }

  add(line: string): void {
    if (!this.#isEnabled || mayHoldSecret(line)) return;
    try {
      appendFileSync(this.#path, `${line}\n`, { mode: 0o600 });
    } catch (error) {
      this.#disable(error);
    }
  }

  #disable(error: unknown): void {
    this.#isEnabled = false;
    process.stdout.write(`(history is not saved: ${String(error)})\n`);
  }
}
