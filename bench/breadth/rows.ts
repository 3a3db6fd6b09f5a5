// Makes rows of the operations in calls.ts. The command table says which words are keys, and which
// operations write.
import { createHash } from "node:crypto";
import type { CommandDescription } from "../../src/commands/command.ts";
import { dataCommands, visitKeys } from "../../src/commands/table.ts";
import { argsOf } from "../../src/resp/args-builder.ts";
import { serverCommands } from "../../src/server/server.ts";
import { CONSUMING, ON_SMALL_DATA, REPEATABLE, SCRIPTS } from "./calls.ts";
import { expand, LARGE, type Size, SMALL } from "./data.ts";

/** How often a repeatable write runs on one copy of the large data. */
const REPEATS = 50;

export interface Call {
  /** The name in the command table, such as `config|get`. */
  readonly name: string;
  readonly words: readonly string[];
  /** The positions of the keys in `words`. */
  readonly keys: readonly number[];
}

export interface Row {
  readonly name: string;
  readonly size: Size;
  readonly calls: readonly Call[];
  /** How many operations may run on one copy of the data. */
  readonly repeats: number;
}

/** All commands that clients can send. */
export const COMMANDS: readonly CommandDescription[] = [...dataCommands, ...serverCommands];
const byName = new Map(COMMANDS.map((command) => [command.name, command]));

/** Returns the operations of a list, with one for each choice of a word that has slashes. */
function operationsOf(list: string): string[] {
  return list
    .trim()
    .split(/, |\n/)
    .flatMap((text) => {
      const [choices = ""] = /\S+\/\S+/.exec(text) ?? [];
      return choices.split("/").map((choice) => text.replace(choices, choice));
    });
}

function wordOf(word: string): string {
  if (word.startsWith("<")) return SCRIPTS[word.slice(1, -1)]!;
  if (!word.startsWith("#")) return word;
  return createHash("sha1").update(SCRIPTS[word.slice(1)]!).digest("hex");
}

function callOf(text: string, size: Size): Call {
  const words = expand(text, size).split(" ").map(wordOf);
  const command = byName.get(`${words[0]}|${words[1]}`) ?? byName.get(words[0]!);
  if (command === undefined) throw new RangeError(`${text} is not in the command table`);
  const keys: number[] = [];
  visitKeys(command.keys, argsOf(words), (index) => keys.push(index) > 0);
  return { name: command.name, words, keys };
}

function rowOf(text: string, size: Size, repeats: number, suffix = ""): Row {
  const calls = text.split("; ").map((each) => callOf(each, size));
  const writes = calls.some(
    ({ name, keys }) => keys.length > 0 && byName.get(name)!.flags.includes("write"),
  );
  return { name: text + suffix, size, calls, repeats: writes ? repeats : Infinity };
}

/** All rows, with those of the same size together. */
export const ROWS: readonly Row[] = [
  ...[ON_SMALL_DATA, REPEATABLE, CONSUMING].flatMap(operationsOf).map((at) => rowOf(at, SMALL, 1)),
  ...operationsOf(REPEATABLE).map((text) => rowOf(text, LARGE, REPEATS, " (large)")),
  ...operationsOf(CONSUMING).map((text) => rowOf(text, LARGE, 1, " (large)")),
];
