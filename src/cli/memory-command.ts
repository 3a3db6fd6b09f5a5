// `kvorum memory`: shows the largest keys of a database, and its size by prefix, type and expiry.
import { type Command, InvalidArgumentError } from "commander";
import { bytesText } from "../base/sizes.ts";
import { callOrThrow } from "../client/replies.ts";
import { analyzeMemory } from "../recipes/memory-analysis/analyze-memory.ts";
import {
  EXPIRY_LABELS,
  exactnessOf,
  type KeyName,
  type MemoryAnalysis,
  type UsageGroup,
} from "../recipes/memory-analysis/types.ts";
import { ProgressLine } from "../terminal/progress-line.ts";
import { quoted } from "../terminal/reply-format.ts";
import { textTable } from "../terminal/text-table.ts";
import { printResult } from "./confirm.ts";
import { addConnectFlags, type ConnectFlags, withClient } from "./connect-flags.ts";
import { readDatabase, sendAllTo } from "./prefix-command.ts";

const EXAMPLES = `
Keys are measured in small batches, so other clients are not blocked. Without
--full, a very large database is sampled, and the analysis has a time limit.
The output says how exact it is.

Examples:
  kvorum memory
  kvorum memory session: --db 1
  kvorum memory --full --json`;

interface MemoryFlags extends ConnectFlags {
  readonly db: number;
  readonly delimiter: string;
  readonly full: boolean;
  readonly json: boolean;
}

/** Adds `kvorum memory`. */
export function addMemoryCommand(program: Command): void {
  addConnectFlags(program.command("memory"))
    .summary("show the largest keys and key prefixes")
    .argument("[prefix]", "analyze only the keys that start with this text", "")
    .option("--db <number>", "database number", readDatabase, 0)
    .option("--delimiter <text>", "the text that ends a segment of a key", readDelimiter, ":")
    .option("--full", "measure every key, however long that takes", false)
    .option("--json", "print the result as JSON, as in GET /v1/memory", false)
    .addHelpText("after", EXAMPLES)
    .action(run);
}

async function run(prefix: string, flags: MemoryFlags): Promise<void> {
  await withClient(flags, async (client) => {
    if (flags.db !== 0) await callOrThrow(client, "SELECT", `${flags.db}`);
    const [line, startMs] = [new ProgressLine(), performance.now()];
    const link = {
      sendAll: sendAllTo(() => client),
      elapsedMs: () => performance.now() - startMs,
      onProgress: (done: number) => line.show("measuring keys", done),
    };
    const result = await analyzeMemory(link, { ...flags, prefix }).finally(() => line.end());
    printResult(flags, result, textOf(result));
  });
}

function textOf(result: MemoryAnalysis): string {
  const { keys, bytes, isSampled, largestKeys } = result;
  const size = `${bytesText(bytes)} in ${keys.toLocaleString("en")} ${keys === 1 ? "key" : "keys"}`;
  const summary = `${isSampled ? "About " : ""}${size}. ${exactnessOf(result, bytesText)}`;
  if (keys === 0) return summary;
  // The name is last, so that a long one does not widen the other rows.
  const table = (headings: string[], rows: string[][]): string => {
    const sideOf = (at: number) => (at === headings.length - 1 ? "left" : "right");
    const columns = headings.map((heading, at) => ({ heading, side: sideOf(at) }) as const);
    return textTable(columns, rows).join("\n");
  };
  const share = (part: number): string[] => [
    bytesText(part),
    `${Math.round((100 * part) / bytes)}%`,
  ];
  const groups = <Name>(
    heading: string,
    list: readonly UsageGroup<Name>[],
    label: (name: Name) => string,
  ): string =>
    table(
      ["SIZE", "SHARE", "KEYS", heading],
      list.map((each) =>
        share(each.bytes).concat(each.keys.toLocaleString("en"), label(each.name)),
      ),
    );
  const largest = largestKeys.map((key) => share(key.bytes).concat(key.type, nameText(key.name)));
  return [
    summary,
    groups("PREFIX", result.prefixes, (name) => (name === null ? "other keys" : nameText(name))),
    table(["SIZE", "SHARE", "TYPE", "KEY"], largest),
    groups("TYPE", result.types, String),
    groups("EXPIRY", result.expiries, (name) => EXPIRY_LABELS[name]!),
  ].join("\n\n");
}

function nameText(name: KeyName): string {
  return quoted(typeof name === "string" ? Buffer.from(name) : Buffer.from(name.base64, "base64"));
}

function readDelimiter(text: string): string {
  if (text === "") throw new InvalidArgumentError("Expected at least one character, such as /.");
  return text;
}
