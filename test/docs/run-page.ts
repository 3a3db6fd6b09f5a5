// Runs the code blocks of a page in order, and compares their results with those that it shows.
import { expect, vi } from "vitest";
import { splitArgs } from "../../src/cli/console/split-args.ts";
import type { Program } from "../support/program.ts";
import { pythonWithRedis } from "../support/redis-server.ts";
import { withConnection } from "../support/resp-connection.ts";
import type { Block } from "./blocks.ts";
import { programOf, type Scaffold } from "./programs.ts";
import { Session } from "./session.ts";

const PROMPT = /^(?:[\d.]+:\d+)?> /;
/** Times in milliseconds, which IDs and fencing tokens contain too, and in ISO 8601. */
const TIMES = [/\b\d{13}\b/g, /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/g];

/** What a block needs besides a server. */
export interface Fixture extends Scaffold {
  /** On a page's first block, starts a server in place of the shared one. Null means none. */
  readonly server?: string | null;
  /** Whether the programs that the block needs are installed. If not, the page is skipped. */
  readonly isAvailable?: () => boolean;
  /** Does what the page's prose tells the reader to do, or assumes. */
  readonly before?: (session: Session, block: Block) => unknown;
  /** For a block that keeps running, resolves when it has shown that it works. */
  readonly until?: (program: Program, session: Session) => Promise<unknown>;
  /** For a block that shows only output, produces that output. */
  readonly output?: (session: Session) => Promise<string>;
  /** The parts of the output, other than times, that differ between runs. */
  readonly varies?: readonly RegExp[];
  /** Whether the commands are repeated until they show the state that a cluster converges to. */
  readonly converges?: boolean;
  /** Checks what the prose says about the result. */
  readonly after?: (session: Session, output: string, block: Block) => unknown;
}

/** Compares output, except for the width of columns. A first line of `...` omits earlier lines. */
function compare(actual: string, shown: string, { varies = [] }: Fixture): void {
  const linesOf = (text: string): string[] =>
    [...TIMES, ...varies]
      .reduce((masked, pattern) => masked.replace(pattern, "*"), text.trimEnd())
      .replace(/(?<=\S) {2,}/g, "  ")
      .split("\n");
  const [lines, expected] = [linesOf(actual), linesOf(shown)];
  if (expected[0] === "...") lines.splice(0, lines.length - expected.length + 1, "...");
  expect(lines).toEqual(expected);
}

async function runShell(session: Session, commands: string, fixture: Fixture): Promise<string> {
  if (fixture.until === undefined) return session.run(commands);
  const program = session.start(commands);
  await fixture.until(program, session);
  return program.output;
}

/** Runs the lines that start with `$`, and types those that start with a prompt into them. */
async function runTranscript(session: Session, text: string, fixture: Fixture): Promise<string> {
  expect(text).toMatch(/^\$ /);
  let output = "";
  for (const step of text.split(/^\$ /m).slice(1)) {
    const [command, ...lines] = step.split(/(?<!\\)\n/);
    const typed = lines.filter((line) => PROMPT.test(line)).map((line) => line.replace(PROMPT, ""));
    const shown = session.localize(lines.filter((line) => !PROMPT.test(line)).join("\n"));
    const input = typed.length > 0 ? ` < ${session.save("txt", typed.join("\n"))}` : "";
    const mayFail = shown.includes("(error)") || fixture.converges === true;
    const check = async (): Promise<void> => {
      output = await runShell(session, `${command}${input}${mayFail ? " || :" : ""}`, fixture);
      // redis-cli also prints the duration of a command that took over half a second.
      compare(output.replace(/\n\(\d+\.\d\ds\)$/gm, ""), shown, fixture);
    };
    await (fixture.converges ? vi.waitFor(check, { timeout: 60_000, interval: 1_000 }) : check());
  }
  return output;
}

/** Sends commands that are shown without replies. `ID` stands for the last entry that was read. */
function runCommands(session: Session, text: string): Promise<string> {
  return withConnection(session.port, async (connection) => {
    const replies: string[] = [];
    let id = "ID";
    for (const line of session.localize(text).match(/^[^#\n].*/gm)!) {
      const reply = await connection.send(...splitArgs(line.replace(/ ID(?= |$)/, ` ${id}`))!);
      if (reply.startsWith("-")) throw new Error(`${line}: ${reply}`);
      if (line.startsWith("XREADGROUP")) id = /\d+-\d+/.exec(reply)?.[0] ?? id;
      replies.push(reply);
    }
    return replies.join("\n");
  });
}

async function runBlock(session: Session, block: Block, fixture: Fixture): Promise<string> {
  const { language, text } = block;
  const runFile = (command: string, extension: string, source: string): Promise<string> =>
    runShell(session, `${command} ${session.save(extension, source)}`, fixture);
  if (fixture.output !== undefined) {
    const output = await fixture.output(session);
    compare(output, session.localize(text), fixture);
    return output;
  }
  switch (language) {
    case "ts":
    case "js": {
      const program = programOf(block, fixture, (source) => session.localize(source));
      return runFile("node --experimental-eventsource", "mjs", program);
    }
    case "python": {
      const program = [fixture.prologue, text, fixture.epilogue].join("\n");
      return runFile(`'${pythonWithRedis}'`, "py", session.localize(program));
    }
    case "toml":
      return runFile("kvorum config print --config", "toml", text);
    case "lua":
      return session.send(text.startsWith("#!lua name=") ? "FUNCTION" : "SCRIPT", "LOAD", text);
    case "sh": {
      const output = await runShell(session, text, fixture);
      // The exit code of redis-cli is 0 even after an error reply.
      expect(output).not.toContain("(error)");
      return output;
    }
    case "console":
      return runTranscript(session, text, fixture);
    case "text":
      if (PROMPT.test(text)) return runTranscript(session, `$ redis-cli\n${text}`, fixture);
      return runCommands(session, text);
    default:
      throw new Error(`cannot run "${language}": add the block to test/docs/exclusions.ts`);
  }
}

/** Returns a function that deletes a server's keys and restores its current settings. */
async function checkpoint(session: Session): Promise<() => Promise<void>> {
  const read = async (): Promise<string[]> =>
    (await withConnection(session.port, (each) => each.request("CONFIG", "GET", "*"))) as string[];
  const saved = await read();
  return async () => {
    await session.send("FLUSHALL");
    for (const [at, value] of (await read()).entries()) {
      if (value !== saved[at]) await session.send("CONFIG", "SET", saved[at - 1]!, saved[at]!);
    }
  };
}

/**
 * Runs blocks in a new session. Rejects with the page and line of the first one that fails.
 *
 * @param shared Has the server that most pages use, because a start costs more than their examples.
 */
export async function runPage(
  shared: Session,
  blocks: readonly Block[],
  fixtures: ReadonlyMap<Block, Fixture>,
): Promise<void> {
  const server = fixtures.get(blocks[0]!)?.server;
  const reset = await checkpoint(shared);
  const session = await Session.open(server === undefined ? shared.port : undefined);
  try {
    if (typeof server === "string") await session.serve(server);
    for (const block of blocks) {
      const fixture = fixtures.get(block) ?? {};
      try {
        await fixture.before?.(session, block);
        const output = await runBlock(session, block, fixture);
        await fixture.after?.(session, output, block);
      } catch (error) {
        // The error keeps its class, by which the test runner recognizes a timeout.
        if (error instanceof Error) error.message = `${block.page}:${block.line}: ${error.message}`;
        throw error;
      }
    }
  } finally {
    await session.close();
    await reset();
  }
}
