// Finds the keys that a command may access, and the kind of access, for ACL checks. If in doubt, it
// reports too many keys, never too few.
import type { CommandDescription } from "../../../commands/command.ts";
import { keyAccessOf } from "../../../commands/description/docs.ts";
import { DESTINATION_KEY, visitKeys } from "../../../commands/table.ts";
import type { Args } from "../../../resp/args.ts";
import { KeyAccess } from "./selector.ts";

/**
 * The commands that reveal or change any keys without naming them. SCAN, KEYS, the change feed,
 * replication and search check their keys themselves.
 */
const ALL_KEYS_ACCESS: ReadonlyMap<string, number> = new Map([
  ["flushall", KeyAccess.write],
  ["flushdb", KeyAccess.write],
  ["swapdb", KeyAccess.write],
  ["kv.follow|start", KeyAccess.write],
  ["kv.import|lock", KeyAccess.write],
  ["kv.import|unlock", KeyAccess.write],
  ["kv.shard|abandon", KeyAccess.write],
  ...["begin", "entries", "hold", "read"].map(
    (name) => [`kv.backup|${name}`, KeyAccess.read] as const,
  ),
  ["acl|log", KeyAccess.read],
  ["hotkeys|get", KeyAccess.read],
  ["monitor", KeyAccess.read],
  ["randomkey", KeyAccess.read],
  ["slowlog|get", KeyAccess.read],
]);

/** Returns the {@link KeyAccess} bits that a command needs for all keys. */
export function allKeysAccessOf({ name }: CommandDescription): number {
  return ALL_KEYS_ACCESS.get(name) ?? KeyAccess.none;
}

/**
 * Calls `visit` with the index and the {@link KeyAccess} bits of each key argument, until it
 * returns false.
 *
 * @returns The index of the argument for which `visit` returned false, or 0 if there was none.
 */
export function findTouchedKey(
  command: CommandDescription,
  args: Args,
  visit: (index: number, access: number) => boolean,
): number {
  const words = keyAccessOf(command);
  // A stream command with a destination key moves dead letters (entries that have used up their
  // attempts). It reads and removes entries, so it needs full access to the source.
  const isMoving = command.group === "stream" && (command.keys.storeAt?.(args, 2) ?? 0) > 0;
  return visitKeys(command.keys, args, (index, position) => {
    if (position === DESTINATION_KEY) return visit(index, KeyAccess.write);
    if (isMoving) return visit(index, KeyAccess.all);
    return visit(index, accessIn(command, words[Math.min(position, words.length - 1)]!, args));
  });
}

/**
 * Returns the SORT option (`BY` or `GET`) that reads keys that are not among the arguments, or null
 * if there is none.
 */
export function derivingOption(command: CommandDescription, args: Args): string | null {
  if (command.derivedKeyAccess === undefined) return null;
  for (let at = 2; at < args.count - 1; at++) {
    if (args.is(at, "BY") && args.bytesAt(at + 1).includes(0x2a)) return "BY";
    if (args.is(at, "GET") && !args.is(at + 1, "#")) return "GET";
  }
  return null;
}

/** Converts the flags of a key specification, as COMMAND reports them, to access bits. */
function accessIn(command: CommandDescription, words: string, args: Args): number {
  if (words.includes("variable_flags")) return variableAccess(command.name, args);
  const reads = words.includes("access") ? KeyAccess.read : KeyAccess.none;
  return /insert|delete|update/.test(words) ? reads | KeyAccess.write : reads;
}

/** Returns the access bits for a command whose access depends on its options. */
function variableAccess(name: string, args: Args): number {
  const has = (word: string, from: number): boolean => {
    for (let at = from; at < args.count; at++) if (args.is(at, word)) return true;
    return false;
  };
  // The outcome of a comparison reveals the value, so it counts as a read.
  const readingOptions = ["GET", "IFEQ", "IFNE", "IFDEQ", "IFDNE"];
  if (name === "set")
    return readingOptions.some((word) => has(word, 3)) ? KeyAccess.all : KeyAccess.write;
  if (name === "bitfield") {
    return has("SET", 2) || has("INCRBY", 2) ? KeyAccess.all : KeyAccess.read;
  }
  // The reply of a conditional DELEX reveals whether the value matches.
  return args.count > 2 ? KeyAccess.all : KeyAccess.write;
}
