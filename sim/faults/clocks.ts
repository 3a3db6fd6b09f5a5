// Simulated clock faults: skew, drift, jumps, wrong clocks and suspends. Leader leases tolerate
// clock rates that differ by 10%.
import { FRESH_MS } from "../../src/cluster/peer-clocks.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Machine } from "../cluster/machine.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

/** The maximum wall clock error. The checkers of key expiration allow for this much. */
export const SKEW_MS_MAX = 2_000;
/** The maximum deviation of a clock's rate from 1. */
const DRIFT_MAX = 0.05;
/** A minute, two hours and a year. */
const STEPS_MS = [60_000, 7_200_000, 31_536_000_000];
/** With fewer clocks, nothing shows which one is wrong. */
const CLOCKS_MIN = 3;

/** The last wrong clock of each cluster that has been corrected. */
const lastWrongClocks = new WeakMap<object, { machine: Machine; ms: number; endedMs: number }>();

function skew(context: FaultContext, random: SimRandom): ActiveFault {
  const { host } = context.pickMachine(random);
  const ms = random.between(-SKEW_MS_MAX, SKEW_MS_MAX) / 2;
  host.wallSkewMs = ms;
  const undo = (): void => {
    host.wallSkewMs = 0;
  };
  return { what: `clock of ${host.name} off by ${ms} ms`, undo };
}

function drift(context: FaultContext, random: SimRandom): ActiveFault {
  const { host } = context.pickMachine(random);
  const rate = 1 + (random.fraction() * 2 - 1) * DRIFT_MAX;
  host.clockRate = rate;
  const undo = (): void => {
    host.clockRate = 1;
  };
  return { what: `clock of ${host.name} at ${rate.toFixed(3)}`, undo };
}

/** Makes a wall clock jump back and forth at short intervals. The fault ends on its own. */
function strobe(context: FaultContext, random: SimRandom): ActiveFault {
  const { host } = context.pickMachine(random);
  const everyMs = random.between(3, 200);
  const jumpMs = random.between(-SKEW_MS_MAX, SKEW_MS_MAX) / 2;
  host.strobeWall({ jumpMs, everyMs, forMs: random.between(200, 3_000) });
  return { what: `clock of ${host.name} jumps by ${jumpMs} ms every ${everyMs} ms`, undo: null };
}

/**
 * Makes one clock wrong by a minute to a year until it is corrected. The host often boots with that
 * clock, and leadership often changes afterward. The checkers allow for none of this error.
 */
function wrongClock(context: FaultContext, random: SimRandom): ActiveFault | null {
  const { fleet } = context;
  if (fleet.voters < CLOCKS_MIN || fleet.machines.some(({ host }) => host.time.wallStepMs !== 0))
    return null;
  const machine = context.pickMachine(random);
  const ms = STEPS_MS[random.between(0, STEPS_MS.length - 1)]! * (random.chance(0.5) ? 1 : -1);
  const boots = !machine.down && random.chance(0.5);
  const changesLeader = random.chance(0.5);
  const last = lastWrongClocks.get(fleet);
  // A delayed heartbeat from before a correction forms a majority with the same error elsewhere.
  const repeats = last?.ms === ms && last.machine !== machine;
  if (repeats && fleet.world.nowMs - last.endedMs < FRESH_MS) return null;
  const reboot = (target: Machine): void => {
    context.kill(target);
    context.restart(target);
  };
  machine.host.stepWall(ms);
  if (boots) reboot(machine);
  const undo = (): void => {
    machine.host.stepWall(0);
    lastWrongClocks.set(fleet, { machine, ms, endedMs: fleet.world.nowMs });
    if (changesLeader && fleet.leader !== null) reboot(fleet.leader);
  };
  return { what: `clock of ${machine.name} wrong by ${ms} ms${boots ? " at boot" : ""}`, undo };
}

/** Suspends one host, or all of them, as on a laptop. Their monotonic clocks stand still. */
function suspend(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machines = random.chance(0.3) ? context.fleet.machines : [context.pickMachine(random)];
  const hosts = machines.map(({ host }) => host).filter(({ time }) => !time.asleep);
  if (hosts.length === 0) return null;
  for (const host of hosts) host.suspend();
  const undo = (): void => {
    for (const host of hosts) host.resume();
  };
  return { what: `${hosts.map(({ name }) => name).join(" ")} suspended`, undo };
}

/**
 * Corrects the wall clocks, as a time server does. Ending a fault is not enough: a clock that
 * drifted keeps its offset, and so does a clock that was set while it was jumping.
 */
export function synchronizeClocks(machines: readonly Machine[]): void {
  for (const { host } of machines) {
    const wallMs = host.process?.clock.wallMs();
    const offMs = wallMs === undefined ? 0 : wallMs - host.world.clock.wallMs();
    if (Math.abs(offMs) > 1) host.wallSkewMs -= offMs;
  }
}

/** The simulated clock faults. */
export const CLOCK_FAULTS: readonly FaultKind[] = [
  { name: "skew", kind: "clock", weight: 3, forMs: [200, 8_000], begin: skew },
  { name: "drift", kind: "clock", weight: 3, forMs: [500, 8_000], begin: drift },
  { name: "strobe", kind: "clock", weight: 2, forMs: [0, 0], begin: strobe },
  { name: "wrong clock", kind: "clock", weight: 4, forMs: [200, 4_000], begin: wrongClock },
  { name: "suspend", kind: "clock", weight: 3, forMs: [100, 5_000], begin: suspend },
];
