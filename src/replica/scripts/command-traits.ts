// The flags of commands that are checked for every call from a script, as bits. Searching a
// command's list of flags four times per call would take 1% of the time of a typical script.
import type { DataCommand } from "../../commands/command.ts";

export const Trait = { writes: 1, growsMemory: 2, isForbidden: 4 } as const;

/** Is set for each command whose traits have been computed. */
const KNOWN = 8;
/** A command ID has 16 bits. */
const traitsById = new Uint8Array(2 ** 16);

/** Returns the `Trait` bits of a command. */
export function traitsOf(command: DataCommand): number {
  return (traitsById[command.id] ||= KNOWN | traitsIn(command.flags));
}

function traitsIn(flags: DataCommand["flags"]): number {
  return (
    (flags.includes("write") ? Trait.writes : 0) |
    (flags.includes("denyoom") ? Trait.growsMemory : 0) |
    (flags.includes("noscript") ? Trait.isForbidden : 0)
  );
}
