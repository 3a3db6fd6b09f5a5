// Makes the record of a command from a row that says each thing once: arity and keys follow from
// the syntax, the id from the name.
import { invariant } from "../base/invariant.ts";
import type { CommandDescription, DataCommand, KeySpecification } from "./command.ts";
import { parseSyntax, type SyntaxArgument } from "./description/syntax.ts";
import { CommandId } from "./ids.ts";

/**
 * A record without what follows from the rest. `arity` and `keys` are given only where the syntax
 * does not tell them, `complexity` only where it is not O(1).
 */
export type RowOf<Command extends CommandDescription> = Omit<Command, "id" | Derived> & {
  readonly [Field in Derived]?: Command[Field] | undefined;
};
type Derived = "arity" | "keys" | "complexity" | "group";

/** A data command as it is written down. Without `keyAccess`, a read reads its keys' values. */
export type DataRow = RowOf<DataCommand>;

const IDS = new Map<string, number>(Object.entries(CommandId));
const READS_VALUES = ["RO access"];

/** Makes the data commands of one group of the documentation. */
export function defineCommands(group: string, rows: readonly DataRow[]): DataCommand[] {
  return rows.map((row) => defineCommand(group, row));
}

/** Makes one data command. */
export function defineCommand(group: string, row: DataRow): DataCommand {
  const { arity, keys, complexity } = derivedFrom(row);
  const readsKeys = row.flags.includes("readonly") && namesKeys(keys) && row.syntax !== undefined;
  // Every field, in one order: records then share a hidden class, and reading one stays fast.
  return {
    id: idOf(row.name),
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
    costsByValue: row.costsByValue,
    bytesTaken: row.bytesTaken,
    tellsTime: row.tellsTime,
    long: row.long,
    waits: row.waits,
  };
}

/** Makes a command that only nodes send. It has no syntax, so it tells its arity and any keys. */
export function internalCommand(
  group: string,
  row: Omit<DataRow, "since" | "syntax"> & { readonly arity: number; readonly since?: string },
): DataCommand {
  return defineCommand(group, { since: "0.1.0", ...row });
}

/** What a row leaves unsaid, for data commands and those of the server alike. */
export function derivedFrom(
  row: RowOf<CommandDescription>,
): Pick<CommandDescription, "arity" | "keys" | "complexity"> {
  const parts = parseSyntax(row.syntax ?? "");
  const nameWords = row.name.includes("|") ? 2 : 1;
  const least = nameWords + leastWords(parts);
  return {
    arity: row.arity ?? (parts.some(varies) ? -least : least),
    keys: row.keys ?? keysOf(parts, nameWords),
    complexity: row.complexity ?? "O(1)",
  };
}

/** `sort_ro` stands in the list as `sortRo`, `kvorum.raw-reply` as `rawReply`. */
function idOf(name: string): number {
  const words = name.slice(name.indexOf(".") + 1);
  const id = IDS.get(words.replaceAll(/[|_-](.)/g, (_, letter: string) => letter.toUpperCase()));
  invariant(id !== undefined, `${name} has a number in ids.ts`);
  return id;
}

/** Whether a command has keys among its arguments. */
export function namesKeys({ first, countAt, keyword }: KeySpecification): boolean {
  return first > 0 || countAt !== undefined || keyword !== undefined;
}

/** The keys before the first argument whose length varies, and those that `numkeys` counts. */
function keysOf(parts: readonly SyntaxArgument[], nameWords: number): KeySpecification {
  let keys = { first: 0, last: 0, step: 0 };
  let index = nameWords;
  for (const [place, part] of parts.entries()) {
    if (part.name === "numkeys") {
      const countStep = wordsOf(parts[place + 1]!);
      return countStep === 1 ? { ...keys, countAt: index } : { ...keys, countAt: index, countStep };
    }
    const isKey = part.token === undefined && (part.parts[0] ?? part).type === "key";
    const first = keys.first === 0 ? index : keys.first;
    if (isKey && part.multiple) {
      return { first, last: -1 - leastWords(parts.slice(place + 1)), step: wordsOf(part) };
    }
    if (varies(part)) break;
    if (isKey) keys = { first, last: index, step: 1 };
    index += wordsOf(part);
  }
  return keys;
}

function leastWords(parts: readonly SyntaxArgument[]): number {
  return parts.reduce((sum, part) => sum + (part.optional ? 0 : wordsOf(part)), 0);
}

/** The fewest words of an argument that is given once. */
function wordsOf({ type, token, parts }: SyntaxArgument): number {
  if (type === "pure-token") return 1;
  const tokens = token === undefined ? 0 : 1;
  if (type === "oneof") return tokens + Math.min(...parts.map(wordsOf));
  return tokens + (type === "block" ? leastWords(parts) : 1);
}

function varies({ type, optional, multiple, parts }: SyntaxArgument): boolean {
  if (optional || multiple || parts.some(varies)) return true;
  return type === "oneof" && new Set(parts.map(wordsOf)).size > 1;
}
