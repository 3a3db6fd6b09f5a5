// The flags of data commands that are checked for every call from a script, as bits. Searching a
// command's list of flags three times per call would take 1% of the time of a typical script.
import type { DataCommand } from "../../commands/command.ts";
import { dataCommands } from "../../commands/table.ts";

export const Trait = { writes: 1, growsMemory: 2, isForbidden: 4 } as const;

const TRAITS_BY_ID = new Uint8Array(1 + Math.max(...dataCommands.map(({ id }) => id)));
for (const { id, flags } of dataCommands) {
  TRAITS_BY_ID[id] =
    (flags.includes("write") ? Trait.writes : 0) |
    (flags.includes("denyoom") ? Trait.growsMemory : 0) |
    (flags.includes("noscript") ? Trait.isForbidden : 0);
}

/** Returns the `Trait` bits of one of `dataCommands`. */
export function traitsOf({ id }: DataCommand): number {
  return TRAITS_BY_ID[id]!;
}
