// Which keys a command of a client reads, as far as its arguments tell. Names have one character
// per byte.
import { countedKeys } from "../../../commands/table.ts";
import { Args } from "../../../resp/args.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import { decodeQueued, type OpenTransaction } from "../../core/transaction-state.ts";
import { findTouchedKey } from "../users/touched-keys.ts";

/** Where a script that is queued has the number of its keys: see `scriptCommand`. */
const QUEUED_KEY_COUNT_AT = 4;

/** Whether a command may read keys: of a script only the leader knows what it does. */
export function reads({ description, operation }: CommandEntry): boolean {
  return operation !== null || description.flags.includes("readonly");
}

/** All keys of a command. */
export function keysOf({ description }: CommandEntry, args: Args): string[] {
  const keys: string[] = [];
  findTouchedKey(description, args, (index) => keys.push(nameOf(args.look(index))) > 0);
  return keys;
}

/** Keys that are read by the commands of a transaction. */
export function readByAll(transaction: OpenTransaction): string[] {
  const { operations, entries, starts } = transaction;
  const args = new Args();
  return entries.flatMap((entry, place) => {
    if (!reads(entry)) return [];
    decodeQueued(operations, starts[place]!, entry.name, args);
    return entry.operation === null ? keysOf(entry, args) : queuedScriptKeys(args);
  });
}

function queuedScriptKeys(args: Args): string[] {
  const first = QUEUED_KEY_COUNT_AT + 1;
  const count = countedKeys(args, QUEUED_KEY_COUNT_AT, 1);
  return Array.from({ length: count }, (_, index) => nameOf(args.look(first + index)));
}

/** The name of a key. */
export function nameOf({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString("latin1");
}
