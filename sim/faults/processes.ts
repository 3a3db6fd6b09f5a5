// Simulated faults of processes and machines: kills, shutdowns, pauses and power cuts.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Machine } from "../cluster/machine.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

/**
 * Returns a function that restarts the machines. A machine that is still shutting down restarts
 * once it has exited.
 */
export function restarterOf(context: FaultContext, machines: readonly Machine[]): () => void {
  return () => {
    for (const machine of machines) context.restart(machine);
  };
}

function kill(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickMachine(random);
  if (machine.down) return null;
  context.kill(machine);
  return { what: `${machine.name} killed`, undo: restarterOf(context, [machine]) };
}

/** Shuts a server down gracefully, as an operator does. */
function stop(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickMachine(random);
  if (machine.server === null) return null;
  context.stop(machine);
  return { what: `${machine.name} stopped`, undo: restarterOf(context, [machine]) };
}

function powerCut(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickMachine(random);
  if (machine.down) return null;
  context.powerCut(machine);
  return { what: `${machine.name} without power`, undo: restarterOf(context, [machine]) };
}

function crashAll(context: FaultContext, random: SimRandom): ActiveFault {
  const isPower = random.chance(0.5);
  for (const machine of context.fleet.machines) {
    if (machine.down) continue;
    if (isPower) context.powerCut(machine);
    else context.kill(machine);
  }
  const what = isPower ? "power cut everywhere" : "all killed";
  return { what, undo: restarterOf(context, context.fleet.machines) };
}

function pause(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickMachine(random);
  const { process } = machine.host;
  if (process === null) return null;
  process.pause();
  return { what: `${machine.name} paused`, undo: () => process.resume() };
}

/** Blocks a process, as a long garbage collection or a blocking call does. */
function stall(context: FaultContext, random: SimRandom): ActiveFault | null {
  const { host, name } = context.pickMachine(random);
  const ms = random.between(20, 1_500);
  if (host.process === null || host.process.isBusy) return null;
  host.process.stall(ms);
  return { what: `${name} busy for ${ms} ms`, undo: null };
}

/** Kills a process repeatedly, shortly after each start. */
function restartLoop(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machine = context.pickMachine(random);
  if (machine.down) return null;
  const everyMs = random.between(5, 300);
  let looping = true;
  const toggle = (): void => {
    if (!looping) return;
    if (machine.down) context.restart(machine);
    else context.kill(machine);
    context.world.schedule(everyMs, toggle);
  };
  toggle();
  const undo = (): void => {
    looping = false;
    context.restart(machine);
  };
  return { what: `${machine.name} restarts every ${everyMs} ms`, undo };
}

/** The simulated process faults. */
export const PROCESS_FAULTS: readonly FaultKind[] = [
  { name: "kill", kind: "process", weight: 5, forMs: [1, 3_000], begin: kill },
  { name: "stop", kind: "process", weight: 3, forMs: [10, 3_000], begin: stop },
  { name: "power cut", kind: "process", weight: 5, forMs: [1, 3_000], begin: powerCut },
  { name: "crash all", kind: "process", weight: 2, forMs: [1, 1_500], begin: crashAll },
  { name: "pause", kind: "process", weight: 5, forMs: [50, 3_000], begin: pause },
  { name: "stall", kind: "process", weight: 3, forMs: [0, 0], begin: stall },
  { name: "restart loop", kind: "process", weight: 1, forMs: [500, 3_000], begin: restartLoop },
];
