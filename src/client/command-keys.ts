// Finds the keys among a command's arguments. This module is imported lazily, because it loads the
// whole command table.
import { viewOf } from "../base/bytes.ts";
import { dataCommands, visitKeys } from "../commands/table.ts";
import { Args } from "../resp/args.ts";
import type { Command } from "./link.ts";
import { isBytes, type Word } from "../resp/values.ts";

const SCRIPT = /^(eval|evalsha|fcall)(_ro)?$/;
/** The position of the `numkeys` argument in EVAL, EVALSHA and FCALL. */
const SCRIPT_COUNT_AT = 2;

const SCRIPT_KEYS = { first: 0, last: 0, step: 0, countAt: SCRIPT_COUNT_AT };

const rows = new Map(dataCommands.map((row) => [row.name, row]));

/** Returns a command's first key. Null if it has none, or if the key's position is not fixed. */
export function firstKeyOf(command: Command): Word | null {
  const name = String(command[0]).toLowerCase();
  if (name === "kv.once") return firstKeyOf(command.slice(2));
  const { first = 0, countAt = 0 } = SCRIPT.test(name) ? SCRIPT_KEYS : (rows.get(name)?.keys ?? {});
  if (first > 0) return command[first] ?? null;
  return countAt > 0 && Number(command[countAt]) > 0 ? (command[countAt + 1] ?? null) : null;
}

/** Classifies a command. A `script` may write, and `other` commands do not support a token. */
export function kindOf(command: Command): "read" | "write" | "script" | "other" {
  const name = String(command[0]).toLowerCase();
  if (SCRIPT.test(name)) return name.endsWith("_ro") ? "read" : "script";
  const row = rows.get(name) ?? rows.get(`${name}|${String(command[1]).toLowerCase()}`);
  if (row === undefined) return "other";
  return row.flags.includes("write") ? "write" : "read";
}

/** The keys that a command accesses, and whether it writes. */
export interface CommandAccess {
  /** The keys as Latin-1 strings, or `all` for data commands without keys, such as `DBSIZE`. */
  readonly keys: readonly string[] | "all";
  readonly isWrite: boolean;
}

/** Returns what a command accesses. Commands that use no data, such as `PING`, have no keys. */
export function accessOf(command: Command): CommandAccess {
  const name = String(command[0]).toLowerCase();
  if (name === "kv.once") return { ...accessOf(command.slice(2)), isWrite: true };
  const row = rows.get(name) ?? rows.get(`${name}|${String(command[1]).toLowerCase()}`);
  const specification = SCRIPT.test(name) ? SCRIPT_KEYS : row?.keys;
  if (specification === undefined) return { keys: [], isWrite: false };
  const args = argsOf(command);
  const keys: string[] = [];
  visitKeys(specification, args, (index) => keys.push(args.text(index)) > 0);
  const isWrite = SCRIPT.test(name) ? !name.endsWith("_ro") : row!.flags.includes("write");
  return { keys: keys.length === 0 ? "all" : keys, isWrite };
}

function argsOf(command: Command): Args {
  const encoded = command.map((word) => (isBytes(word) ? word : Buffer.from(String(word))));
  const bytes = Buffer.concat(encoded);
  const args = new Args(encoded.length);
  args.setMemory(bytes, viewOf(bytes));
  let offset = 0;
  for (const { length } of encoded) {
    args.offsets[args.count] = offset;
    args.lengths[args.count++] = length;
    offset += length;
  }
  return args;
}
