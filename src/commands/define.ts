// Builds command definitions from compact rows. The arity and the key positions are derived from
// the syntax.
import { invariant } from "../base/invariant.ts";
import type { CommandDescription, CommandFlag, DataCommand, KeySpecification } from "./command.ts";
import { CommandId } from "./ids.ts";
import type { WriteRules } from "./rules.ts";

/**
 * A command definition without its derived fields. Set `arity` and `keys` only if the syntax does
 * not determine them, and `complexity` only if it is not O(1).
 */
export type RowOf<Command extends CommandDescription> = Omit<Command, "id" | Derived> & {
  readonly [Field in Derived]?: Command[Field] | undefined;
};
type Derived = "arity" | "keys" | "complexity" | "group";

/**
 * The row of a data command. For a read, `keyAccess` defaults to reading the values of its keys.
 */
export type DataRow = RowFields & RequiredRules;

/** The fields of a {@link DataRow}, with all rules optional. */
export type RowFields = RowOf<DataCommand> & Pick<DataCommand, "id">;

/** Requires all {@link WriteRules} of a row that has the flag "write". */
export type RequiredRules = FlagsWithoutWrite | WriteRules;

// This is an interface because the type checker then names the missing rule, and not the flag.
interface FlagsWithoutWrite {
  readonly flags: readonly Exclude<CommandFlag, "write">[];
}

const IDS = new Map<string, number>(Object.entries(CommandId));
const READS_VALUES = ["RO access"];
/** Matches a pair of brackets or parentheses that contains no other pair. */
const INNERMOST = /([[(])([^[\]()]*)[\])]/g;
const REPEATED_KEYS = /^\*\d$/;

/** Defines the data commands of one documentation group. */
export function defineCommands(group: string, rows: readonly DataRow[]): DataCommand[] {
  return rows.map((row) => defineCommand(group, row));
}

/** Defines one data command from its row. */
export function defineCommand(group: string, row: DataRow): DataCommand {
  const command = commandFrom(group, row);
  const { first, last, countAt, keyword, namedBy, storeAt } = command.keys;
  const hasSeveralKeys = first !== last || (countAt ?? keyword ?? namedBy ?? storeAt) !== undefined;
  invariant(!hasSeveralKeys || row.crossShard !== undefined, `${row.name} has a cross-shard rule`);
  return command;
}

function commandFrom(group: string, row: RowFields): DataCommand {
  const { arity, keys, complexity } = derivedFrom(row);
  const readsKeys =
    row.flags.includes("readonly") && hasKeyArguments(keys) && row.syntax !== undefined;
  // Set every field in the same order, so that all definitions share a hidden class and property
  // access stays fast.
  return {
    id: row.id,
    name: row.name,
    arity,
    flags: row.flags,
    keys,
    keyAccess: row.keyAccess ?? (readsKeys ? READS_VALUES : undefined),
    derivedKeyAccess: row.derivedKeyAccess,
    tips: row.tips,
    group: row.group ?? group,
    categories: row.categories,
    summary: row.summary,
    syntax: row.syntax,
    since: row.since,
    complexity,
    apply: row.apply,
    requires: row.requires,
    costsByValue: row.costsByValue,
    memoryNeeded: row.memoryNeeded,
    reportsElapsedTime: row.reportsElapsedTime,
    long: row.long,
    spanOf: row.spanOf,
    loadDerivedKeys: row.loadDerivedKeys,
    crossShard: row.crossShard,
    waits: row.waits,
    events: row.events,
    feed: row.feed,
    replay: row.replay,
    redisReplica: row.redisReplica,
    blind: row.blind,
    memory: row.memory,
  };
}

/**
 * Defines a command that only nodes send. It has no syntax, so its row must give the arity and any
 * keys. Its ID is in `CommandId`. It needs `events` and `feed` if it changes client keys itself.
 */
export function internalCommand(
  group: string,
  row: Omit<RowFields, "id" | "since" | "syntax"> & {
    readonly arity: number;
    readonly since?: string;
  },
): DataCommand {
  return commandFrom(group, { since: "0.1.0", ...row, id: idOf(row.name) });
}

/** Derives the fields that a row omits, for both data commands and server commands. */
export function derivedFrom(
  row: RowOf<CommandDescription>,
): Pick<CommandDescription, "arity" | "keys" | "complexity"> {
  const outline = outlineOf(row.syntax ?? "");
  const nameWords = row.name.includes("|") ? 2 : 1;
  const required = requiredOf(outline);
  const least = nameWords + required;
  return {
    arity: row.arity ?? (required < outline.length ? -least : least),
    keys: row.keys ?? keysOf(outline, nameWords),
    complexity: row.complexity ?? "O(1)",
  };
}

/** Looks up an internal command in `CommandId`, where `kvorum.raw-reply` is `rawReply`. */
function idOf(name: string): number {
  const words = name.slice(name.indexOf(".") + 1);
  const id = IDS.get(words.replaceAll(/-(.)/g, (_, letter: string) => letter.toUpperCase()));
  invariant(id !== undefined, `${name} has an ID in ids.ts`);
  return id;
}

/** Whether a command has keys among its arguments. */
export function hasKeyArguments({ first, countAt, keyword }: KeySpecification): boolean {
  return first > 0 || countAt !== undefined || keyword !== undefined;
}

/**
 * Returns the required words of a syntax, with a marker wherever more may follow: `?`, or `*2` for
 * repeated keys that each take two words. `parseSyntax` gives more detail, but would add 10 ms to
 * every startup.
 *
 * @example
 * outlineOf("key value [key value ...] [NX|XX]"); // ["key", "value", "*2", "?"]
 */
function outlineOf(syntax: string): string[] {
  let text = syntax;
  while (text.includes("[") || text.includes("(")) {
    const outlined = text.replaceAll(INNERMOST, (_, bracket: string, inside: string) =>
      bracket === "[" ? optionalMarker(inside.split(" ")) : shortestChoice(inside),
    );
    invariant(outlined !== text, `the brackets of ${syntax} are closed`);
    text = outlined;
  }
  return text === "" ? [] : shortestChoice(text).split(" ");
}

function optionalMarker(words: readonly string[]): string {
  if (!isKey(words[0]!)) return "?";
  if (words.at(-1) === "...") return `*${words.length - 1}`;
  return words.at(-1) === "*1" ? "*1" : "?";
}

function shortestChoice(text: string): string {
  const choices = text.split(" | ");
  if (choices.length === 1) return text;
  const counts = choices.map((choice) => requiredOf(choice.split(" ")));
  const least = Math.min(...counts);
  const isFixed = choices.every((choice) => choice.split(" ").length === least);
  return choices[counts.indexOf(least)]! + (isFixed ? "" : " ?");
}

function requiredOf(outline: readonly string[]): number {
  return outline.filter((word) => word !== "?" && !REPEATED_KEYS.test(word)).length;
}

function isKey(word: string): boolean {
  return word === "key" || word.endsWith(":key");
}

/** Finds the keys before the first optional argument, and those that `numkeys` counts. */
function keysOf(outline: readonly string[], nameWords: number): KeySpecification {
  let keys = { first: 0, last: 0, step: 0 };
  const repeatsAt = outline.findIndex((word) => REPEATED_KEYS.test(word));
  const step = repeatsAt === -1 ? 1 : Number(outline[repeatsAt]!.slice(1));
  for (let position = 0; position < outline.length && outline[position] !== "?"; position++) {
    const index = nameWords + position;
    const first = keys.first === 0 ? index : keys.first;
    if (outline[position] === "numkeys:integer") {
      return step === 1
        ? { ...keys, countAt: index }
        : { ...keys, countAt: index, countStep: step };
    }
    if (position === repeatsAt)
      return { first, last: -1 - requiredOf(outline.slice(position)), step };
    if (isKey(outline[position]!)) keys = { first, last: index, step: 1 };
  }
  return keys;
}
