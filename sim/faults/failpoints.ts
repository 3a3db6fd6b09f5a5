// Crashes a process at a failpoint, which is a named location in the production code, and counts
// how often each failpoint is reached.
import { type Failpoint, FAILPOINTS, failpoints } from "../../src/base/failpoints.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { SimProcess } from "../../src/platform/simulated/sim-process.ts";
import type { Machine } from "../cluster/machine.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

/** A process crashes on the nth hit of the failpoint, where n is random and at most this value. */
const HITS_MAX = 4;

/** An action that runs when a failpoint has been reached `left` more times. */
interface FailpointTrigger {
  readonly name: Failpoint;
  left: number;
  strike(process: SimProcess): void;
}

/** Counts the failpoint hits of a run, and triggers the armed actions. */
export class FailpointMeter {
  readonly counts: Map<Failpoint, number> = new Map();
  /** For each failpoint, the number of processes that a fault has crashed there. */
  readonly crashes: Map<Failpoint, number> = new Map();
  readonly #running: () => SimProcess | null;
  readonly #armed = new Set<FailpointTrigger>();

  /** @param running Returns the process whose code is currently running. */
  constructor(running: () => SimProcess | null) {
    this.#running = running;
  }

  /** Installs the global failpoint hook. Only one meter can be open at a time. */
  open(): void {
    failpoints.reached = (name) => this.#reached(name);
  }

  close(): void {
    failpoints.reached = null;
    this.#armed.clear();
  }

  arm(armed: FailpointTrigger): () => void {
    this.#armed.add(armed);
    return () => this.#armed.delete(armed);
  }

  countCrash(name: Failpoint): void {
    this.crashes.set(name, (this.crashes.get(name) ?? 0) + 1);
  }

  #reached(name: Failpoint): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
    if (this.#armed.size === 0) return;
    const process = this.#running();
    if (process === null || !process.alive) return;
    for (const armed of this.#armed) {
      if (armed.name !== name || --armed.left > 0) continue;
      this.#armed.delete(armed);
      armed.strike(process);
    }
  }
}

/** The names of these faults in plans and reports. */
export const FAILPOINT_FAULT = "failpoint";
export const SPLIT_FAULT = "split step";

const SPLIT_FAILPOINTS = FAILPOINTS.filter((name) => name.startsWith("split."));
const SEARCH_FAILPOINTS = FAILPOINTS.filter((name) => name.startsWith("search."));
/** A standby and search have their own faults, because most runs never reach their failpoints. */
const RUN_FAILPOINTS = FAILPOINTS.filter((name) => !/^(standby|search)\./.test(name));

/** Returns the fault that picks a random failpoint and crashes the process that reaches it. */
export function failpointFault(names: readonly Failpoint[] = RUN_FAILPOINTS): FaultKind {
  const begin = (context: FaultContext, random: SimRandom): ActiveFault =>
    crashAtOneOf(names, context, random);
  return { name: FAILPOINT_FAULT, kind: "process", weight: 8, forMs: [100, 3_000], begin };
}

/** Crashes a process while a search waits or is repeated. */
export const SEARCH_FAULT: FaultKind = {
  ...failpointFault(SEARCH_FAILPOINTS),
  name: "search step",
};

/** Returns the fault that requests a shard split, and crashes a process at one of its steps. */
export function splitFault(split: (random: SimRandom) => void): FaultKind {
  const begin = (context: FaultContext, random: SimRandom): ActiveFault => {
    split(random.fork());
    return crashAtOneOf(SPLIT_FAILPOINTS, context, random);
  };
  return { name: SPLIT_FAULT, kind: "process", weight: 12, forMs: [700, 4_000], begin };
}

function crashAtOneOf(
  names: readonly Failpoint[],
  context: FaultContext,
  random: SimRandom,
): ActiveFault {
  const { meter } = context;
  const name = names[random.between(0, names.length - 1)]!;
  const isPower = random.chance(0.5);
  const struck: Machine[] = [];
  const strike = (process: SimProcess): void => {
    const machine = context.fleet.machines.find(({ host }) => host === process.host);
    if (machine === undefined) return;
    struck.push(machine);
    meter.countCrash(name);
    if (isPower) context.powerCut(machine);
    else context.kill(machine);
  };
  const hits = random.between(1, HITS_MAX);
  // Only one node reaches this step of a split, and only once.
  const disarm = meter.arm({ name, left: name === "split.proposed" ? 1 : hits, strike });
  const undo = (): void => {
    disarm();
    for (const machine of struck) context.restart(machine);
  };
  return { what: `${isPower ? "power cut" : "kill"} at ${name}`, undo };
}
