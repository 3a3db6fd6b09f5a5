// Identifies the commands that may remove their keys. With the disk engine, these need the whole
// hash table leaf of each key, whereas other commands need only the key's record.
import type { Args } from "../resp/args.ts";
import type { KeyRequirements } from "./command.ts";
import { dataCommands } from "./table.ts";

const READS = new Set(dataCommands.flatMap(({ id, flags }) => (flags.includes("write") ? [] : id)));

/** Whether a command may remove one of its keys. Every write counts. */
export function mayRemoveKeys({ id }: KeyRequirements, _args: Args): boolean {
  return id !== undefined && isLikelyRemoving(id);
}

/** Like {@link mayRemoveKeys}, but for prefetching, which does not decode the arguments. */
export function isLikelyRemoving(id: number): boolean {
  return !READS.has(id);
}
