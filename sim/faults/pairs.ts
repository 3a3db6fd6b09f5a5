// Faults between two machines, while all others talk.
import { allWays } from "../../src/platform/simulated/link-patterns.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Machine } from "../cluster/machine.ts";
import { cutting } from "./network.ts";
import type { Begun, FaultKind, Stage } from "./stage.ts";

/** Of lost answers: else only the connections end. */
const KILLED_PART = 0.3;

/** In half of the cases the first one leads the first shard. */
function drawPair(stage: Stage, random: SimRandom): readonly [Machine, Machine] | null {
  const one = stage.draw(random);
  const others = stage.fleet.machines.filter((machine) => machine !== one);
  return others.length === 0 ? null : [one, others[random.between(0, others.length - 1)]!];
}

/** For longer than commands wait, and than shards take to come and go. */
function pair(stage: Stage, random: SimRandom): Begun | null {
  const names = drawPair(stage, random)?.map(({ name }) => name);
  return names === undefined ? null : cutting(stage, names.join(" <x> "), allWays(names));
}

/** What one machine sends to another never arrives. Returns what ends that, by new connections. */
export function loseAnswers({ world }: Stage, from: Machine, to: Machine): () => void {
  world.fabric.cutOneWay(from.name, to.name);
  return () => {
    world.fabric.resetConnections(from.name, to.name);
    world.fabric.healOneWay(from.name, to.name);
  };
}

function lostAnswers(stage: Stage, random: SimRandom): Begun | null {
  const machines = drawPair(stage, random);
  if (machines === null) return null;
  const [from, to] = machines;
  const isKilled = random.chance(KILLED_PART);
  const end = loseAnswers(stage, from, to);
  const undo = (): void => {
    const restarts = isKilled && !from.down && !stage.healed;
    if (restarts) stage.kill(from);
    end();
    if (restarts) stage.restart(from);
  };
  const then = isKilled ? ", then it restarts" : "";
  return { what: `what ${from.name} sends to ${to.name} is lost${then}`, undo };
}

/** Writes are run, and sent again. */
export const LOST_ANSWERS: FaultKind = {
  name: "lost answers",
  kind: "network",
  weight: 6,
  forMs: [20, 400],
  begin: lostAnswers,
};

/** A run has each of them by chance of its own. */
export const PAIR_FAULTS: readonly FaultKind[] = [
  { name: "pair", kind: "network", weight: 3, forMs: [4_000, 15_000], begin: pair },
  LOST_ANSWERS,
];
