// Corrupts or wipes the files of a stopped machine. Its server must repair the data, or refuse to
// start with a specific error code.
import type { CorruptionKind } from "../../src/platform/simulated/disk-corruption.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

const KINDS: readonly CorruptionKind[] = [
  "bitFlip",
  "truncation",
  "zeros",
  "swappedSectors",
  "removal",
];

/**
 * Cuts a machine's power and corrupts one of its files. The machine restarts when the fault ends.
 */
function corruptFile(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickVictim(random);
  if (machine === null) return null;
  context.powerCut(machine);
  const kind = KINDS[random.between(0, KINDS.length - 1)]!;
  const done = machine.host.storage.corrupt(random, kind, (path) => !path.endsWith("LOCK"));
  if (done === null)
    return { what: `${machine.name} without power`, undo: () => context.restart(machine) };
  context.markCorrupt(machine);
  const what = `${machine.name} ${done.path}: ${done.text}`;
  return { what, undo: () => context.restart(machine) };
}

/** Deletes all files of a machine, so that it rejoins as a new member. */
function wipe(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickVictim(random);
  if (machine === null) return null;
  context.kill(machine);
  context.wipe(machine);
  return { what: `${machine.name} wiped`, undo: () => context.restart(machine) };
}

/** The faults that corrupt one file (`"corruption"`) or delete all files (`"wipe"`). */
export const CORRUPTION_FAULTS: readonly FaultKind[] = [
  { name: "corruption", kind: "disk", weight: 3, forMs: [500, 3_000], begin: corruptFile },
  { name: "wipe", kind: "disk", weight: 1, forMs: [500, 3_000], begin: wipe },
];
