// Simulated gray failures: a machine stays up, but its disk, CPU or links hang or become slow.
import { isolate } from "../../src/platform/simulated/link-patterns.ts";
import type { LinkFaults } from "../../src/platform/simulated/sim-link.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";
import type { FaultKind } from "./fault-context.ts";

/** Makes a machine sick, and returns the cure. A hung disk always hangs for the whole `forMs`. */
export type Ailment = (fleet: Fleet, machine: Machine, forMs: number) => () => void;

const FAULT_MS = 3_500;
/** A starved process stops for less than an election timeout, so Raft does not replace it. */
const STARVED_MS = 200;
const RUNNING_MS = 20;

/** Returns an ailment that delays all calls for the files whose path contains `part`. */
export function slowDisk(ms: number, part: string = ""): Ailment {
  return (_fleet, { host: { storage } }) => {
    const paths = (path: string): boolean => path.includes(part);
    storage.faults = { paths, slowChance: 1, slowMs: { min: ms, max: ms } };
    return () => void (storage.faults = null);
  };
}

/** Like {@link slowDisk}, but no call returns until the ailment's time has passed. */
export function hungDisk(part: string = ""): Ailment {
  return ({ world }, { host: { storage } }, forMs) => {
    storage.faults = { paths: (path) => path.includes(part), hungUntilMs: world.nowMs + forMs };
    return () => void (storage.faults = null);
  };
}

function badLinks(faults: LinkFaults): Ailment {
  return ({ world, names }, { name }) => {
    const links = isolate(names, name);
    for (const [from, to] of links) world.fabric.setFaults(from, to, faults);
    return () => {
      for (const [from, to] of links) world.fabric.setFaults(from, to, null);
    };
  };
}

const starvedCpu: Ailment = ({ world }, { host }) => {
  let isStarved = true;
  const starve = (): void => {
    if (!isStarved) return;
    if (host.process?.isBusy === false) host.process.stall(STARVED_MS);
    world.schedule(STARVED_MS + RUNNING_MS, starve);
  };
  starve();
  return () => void (isStarved = false);
};

/** The gray failures by name. TCP hides packet loss, except for the delay of retransmissions. */
export const AILMENTS: Readonly<Record<string, Ailment>> = {
  "hung disk": hungDisk(),
  "very slow disk": slowDisk(400),
  "starved CPU": starvedCpu,
  "slow links": badLinks({ spikeChance: 1, spikeMs: { min: 120, max: 130 } }),
  "lossy links": badLinks({ spikeChance: 0.3, spikeMs: { min: 200, max: 250 } }),
};

/** The same failures as random faults. */
export const SICKNESS_FAULTS: readonly FaultKind[] = Object.entries(AILMENTS).map(
  ([name, ailment]) => ({
    name,
    kind: name.endsWith("disk") ? "disk" : name.endsWith("links") ? "network" : "process",
    weight: 4,
    forMs: [FAULT_MS, FAULT_MS],
    begin(context, random) {
      const machine = context.pickMachine(random);
      return {
        what: `${name} on ${machine.name}`,
        undo: ailment(context.fleet, machine, FAULT_MS),
      };
    },
  }),
);
