// Faults that are aimed at a short step, which a fault at a random time would rarely hit: the
// commit of a cross-shard transaction, and the run of a script.
import type { Failpoint } from "../../src/base/failpoints.ts";
import { isolate } from "../../src/platform/simulated/link-patterns.ts";
import type { SimProcess } from "../../src/platform/simulated/sim-process.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Machine } from "../cluster/machine.ts";
import type { ActiveFault, FaultContext, FaultKind } from "./fault-context.ts";
import { cutLinks } from "./network.ts";
import { dropReplies } from "./pairs.ts";

/** The participants are locked, or the coordinator has committed and not yet told them. */
const COMMIT_STEPS: readonly Failpoint[] = ["txn.locked", "txn.prepared", "txn.committed"];
/** Above the time for which a script may run on the event loop. */
export const SCRIPT_STALL_MS = 60;
/** The clock is read a few times before a script starts, and then once for each of its calls. */
const SCRIPT_CLOCK_READS = [2, 7] as const;
const SCRIPT_RUNS_BETWEEN_STALLS = [1, 10] as const;

/** Disrupts a machine, and returns a function that ends the disruption. */
type Disruption = (context: FaultContext, machine: Machine) => () => void;

function cutOff(direction?: "in" | "out"): Disruption {
  return (context, { name }) => {
    const fault = cutLinks(context, name, isolate(context.fleet.names, name, direction));
    return () => fault?.undo?.();
  };
}

const DISRUPTIONS: Readonly<Record<string, Disruption>> = {
  "loses power": (context, machine) => {
    context.powerCut(machine);
    return () => context.restart(machine);
  },
  "is paused": (_context, { host: { process } }) => {
    process!.pause();
    return () => process!.resume();
  },
  "is cut off": cutOff(),
  "receives nothing": cutOff("in"),
  "loses what it sends": (context, machine) => {
    const others = context.fleet.machines.filter((other) => other !== machine);
    const ends = others.map((other) => dropReplies(context, machine, other));
    return () => {
      for (const end of ends) end();
    };
  },
};

/** Disrupts the next coordinator that reaches a step, so that its transaction needs recovery. */
function disruptCoordinator(context: FaultContext, random: SimRandom): ActiveFault | null {
  // A second disruption would take the quorum that the recovery needs.
  if (context.hasCombinedFault) return null;
  context.hasCombinedFault = true;
  const name = COMMIT_STEPS[random.between(0, COMMIT_STEPS.length - 1)]!;
  const disruptions = Object.entries(DISRUPTIONS);
  const [what, disrupt] = disruptions[random.between(0, disruptions.length - 1)]!;
  let end: (() => void) | null = null;
  const strike = (process: SimProcess): void => {
    const machine = context.fleet.machines.find(({ host }) => host === process.host);
    if (machine !== undefined) end = disrupt(context, machine);
  };
  const disarm = context.meter.arm({ name, left: 1, strike });
  const undo = (): void => {
    context.hasCombinedFault = false;
    disarm();
    end?.();
  };
  return { what: `a coordinator ${what} at ${name}`, undo };
}

/** Stalls leaders in the middle of scripts, which then start again in a thread. */
function slowScripts({ meter, fleet }: FaultContext, random: SimRandom): ActiveFault {
  const arm = (left: number): (() => void) => meter.arm({ name: "scripts.run", left, strike });
  let disarm = arm(1);
  function strike(process: SimProcess): void {
    // The reference of the equivalence workload reaches the failpoint too.
    if (fleet.machines.some(({ host }) => host === process.host))
      process.stallAtClockRead(random.between(...SCRIPT_CLOCK_READS), SCRIPT_STALL_MS);
    // The meter also counts the current hit for a trigger that is armed during it.
    disarm = arm(1 + random.between(...SCRIPT_RUNS_BETWEEN_STALLS));
  }
  return { what: "scripts are slow", undo: () => disarm() };
}

/** The faults that are aimed at a step. The workloads that reach these steps ask for them. */
export const AIMED_FAULTS: readonly FaultKind[] = [
  {
    name: "lost coordinator",
    kind: "process",
    weight: 8,
    forMs: [500, 9_000],
    begin: disruptCoordinator,
  },
  { name: "slow scripts", kind: "process", weight: 5, forMs: [300, 2_000], begin: slowScripts },
];
