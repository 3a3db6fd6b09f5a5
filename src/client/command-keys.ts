// Tells which keys a command uses and how. The server's command table takes too long to load, so
// this uses an extract of it.
import { isBytes, type Word } from "../resp/values.ts";
import { COMMAND_ROWS } from "./generated/command-rows.ts";
import type { Command } from "./link.ts";

/**
 * A data command or script: its traits, and the positions of its keys as in `KeySpecification`. The
 * traits are `w` (may write), `s` (a script), `o` (options can name keys), `d` (derives keys from
 * data) and `v` (its reply varies with time or chance). They end with `H`, `S` or `Z` for a
 * command of hashes, sets or sorted sets.
 */
export type CommandRow = readonly [
  traits: string,
  first: number,
  last: number,
  step: number,
  countAt: number,
  countStep: number,
];

/** The data that one or more commands use. */
export interface CommandAccess {
  /** The keys as text, or `all` for a data command without keys, such as `DBSIZE`. */
  readonly keys: readonly string[] | "all";
  readonly isWrite: boolean;
}

const ROWS: ReadonlyMap<string, CommandRow> = new Map(Object.entries(COMMAND_ROWS));
const NO_ACCESS: CommandAccess = { keys: [], isWrite: false };
const READS_ALL: CommandAccess = { keys: "all", isWrite: false };
/** The options that are followed by a key. */
const KEY_OPTIONS: ReadonlySet<string> = new Set(["COUNTER", "DEADLETTER", "STORE", "STOREDIST"]);
const QUERIES = String.raw`FT\.(SEARCH|AGGREGATE|INFO|TAGVALS)|KV\.(FACETS|INDEXFAILURES)`;
/** The other commands whose callers expect earlier writes to be done. */
const FOLLOWS_WRITES = new RegExp(`^(${QUERIES}|S?PUBLISH|WAIT(AOF)?|(BG)?SAVE)$`);
/** The commands that can take long on a server that serves its other connections meanwhile. */
const SLOW = new RegExp(`^(${QUERIES}|FT\\.(CURSOR|DROP|DROPINDEX)|KV\\.INDEXES|KEYS|SAVE)$`, "i");

/** Returns an argument as text. Different bytes can give the same text, which is harmless here. */
export function textOfWord(word: Word | undefined): string {
  if (typeof word === "string") return word;
  if (isBytes(word)) return Buffer.from(word).toString();
  // `String` can throw for an object, which the encoder will reject with a better message.
  return typeof word === "object" ? "" : String(word);
}

/** Returns a command's name or option in uppercase. */
export function nameOf(word: Word | undefined): string {
  return textOfWord(word).toUpperCase();
}

function rowOf(command: Command): CommandRow | undefined {
  const exact = ROWS.get(command[0] as string);
  if (exact !== undefined) return exact;
  const name = nameOf(command[0]);
  return ROWS.get(name) ?? ROWS.get(`${name} ${nameOf(command[1])}`);
}

/** Returns the traits of {@link CommandRow}, or null if the command is not about data. */
export function traitsOf(command: Command): string | null {
  return rowOf(command)?.[0] ?? null;
}

/** Classifies a command. A `script` may write, and `other` commands do not support a token. */
export function kindOf(command: Command): "read" | "write" | "script" | "other" {
  const traits = traitsOf(command);
  if (traits === null) return "other";
  if (!traits.includes("w")) return "read";
  return traits.includes("s") ? "script" : "write";
}

/** Whether a command must stay off a shared connection, because it would delay other calls. */
export function isSlow(command: Command): boolean {
  return SLOW.test(command[0] as string);
}

/** Returns the arguments that are keys. In ambiguous cases, it returns too many. */
export function keysIn(command: Command): Word[] {
  const row = rowOf(command);
  if (row !== undefined) return keysByRow(command, row);
  return isOnce(command) ? keysIn(command.slice(2)) : [];
}

/** Returns what a command accesses. Commands that use no data, such as `PING`, have no keys. */
export function accessOf(command: Command): CommandAccess {
  const row = rowOf(command);
  if (row === undefined) {
    if (isOnce(command)) return accessOf(command.slice(2));
    return FOLLOWS_WRITES.test(nameOf(command[0])) ? READS_ALL : NO_ACCESS;
  }
  const isWrite = row[0][0] === "w";
  if (row[2] === 1 && row[4] === 0 && !row[0].includes("o") && command.length > 1)
    return { keys: [textOfWord(command[1])], isWrite };
  const keys = keysByRow(command, row).map(textOfWord);
  if (keys.length > 0) return { keys, isWrite };
  return isWrite && !row[0].includes("s") ? { keys: "all", isWrite } : READS_ALL;
}

/** Returns what several commands access together. */
export function accessOfAll(commands: readonly Command[]): CommandAccess {
  const keys: string[] = [];
  let [isWrite, isKeyless, usesAll] = [false, false, false];
  for (const command of commands) {
    const access = accessOf(command);
    isWrite ||= access.isWrite;
    if (access.keys !== "all") for (const key of access.keys) keys.push(key);
    else if (traitsOf(command)?.includes("s") === false) usesAll = true;
    else isKeyless = true;
  }
  if (keys.length === 0) return { keys: usesAll || isKeyless ? "all" : keys, isWrite };
  // Only a write of all keys has a place among the calls on every key. A PUBLISH or a script
  // without keys needs only the place of the commands beside it.
  return usesAll ? { keys: "all", isWrite: true } : { keys, isWrite };
}

function isOnce(command: Command): boolean {
  return nameOf(command[0]) === "KV.ONCE";
}

function keysByRow(command: Command, row: CommandRow): Word[] {
  const [traits, first, last, step, countAt, countStep] = row;
  const keys: Word[] = [];
  const { length } = command;
  const end = last < 0 ? length + last : Math.min(last, length - 1);
  for (let at = first; at > 0 && at <= end; at += step) keys.push(command[at]!);
  const count = countAt > 0 ? Number(textOfWord(command[countAt])) : 0;
  for (let at = countAt + 1; at < length && at <= countAt + count * countStep; at += countStep)
    keys.push(command[at]!);
  if (!traits.includes("o")) return keys;
  for (let at = 1; at < length - 1; at++) {
    const option = nameOf(command[at]);
    const named = option === "STREAMS" ? (length - at - 1) >> 1 : Number(KEY_OPTIONS.has(option));
    for (let nth = 1; nth <= named; nth++) keys.push(command[at + nth]!);
  }
  return keys;
}
