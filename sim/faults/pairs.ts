// Faults that affect the link between two machines, while all other links work.
import { allLinks } from "../../src/platform/simulated/link-patterns.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Machine } from "../cluster/machine.ts";
import { cutLinks } from "./network.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

/**
 * The probability that the fault `lost answers` ends with a restart of the sender, in addition to
 * the connection reset.
 */
const KILL_CHANCE = 0.3;

/**
 * Picks two machines, or returns null if there is only one. If the system shard has a leader, that
 * is the first machine in at least half of the cases.
 */
function pickPair(context: FaultContext, random: SimRandom): readonly [Machine, Machine] | null {
  const one = context.pickMachine(random);
  const others = context.fleet.machines.filter((machine) => machine !== one);
  return others.length === 0 ? null : [one, others[random.between(0, others.length - 1)]!];
}

/**
 * Partitions two machines from each other. The fault lasts longer than a command waits, and longer
 * than it takes to add or remove a shard.
 */
function pair(context: FaultContext, random: SimRandom): ActiveFault | null {
  const names = pickPair(context, random)?.map(({ name }) => name);
  return names === undefined ? null : cutLinks(context, names.join(" <x> "), allLinks(names));
}

/**
 * Drops all data that `from` sends to `to`. Returns a function that resets their connections and
 * heals the link.
 */
export function dropReplies({ world }: FaultContext, from: Machine, to: Machine): () => void {
  world.fabric.cutOneWay(from.name, to.name);
  return () => {
    world.fabric.resetConnections(from.name, to.name);
    world.fabric.healOneWay(from.name, to.name);
  };
}

function beginLostReplies(context: FaultContext, random: SimRandom): ActiveFault | null {
  const machines = pickPair(context, random);
  if (machines === null) return null;
  const [from, to] = machines;
  const isKilled = random.chance(KILL_CHANCE);
  const end = dropReplies(context, from, to);
  const undo = (): void => {
    const restarts = isKilled && !from.down && !context.healed;
    if (restarts) context.kill(from);
    end();
    if (restarts) context.restart(from);
  };
  const then = isKilled ? ", then it restarts" : "";
  return { what: `messages from ${from.name} to ${to.name} are lost${then}`, undo };
}

/** Loses replies, so that writes which were already executed are sent again. */
export const LOST_REPLIES: FaultKind = {
  name: "lost responses",
  kind: "network",
  weight: 6,
  forMs: [20, 400],
  begin: beginLostReplies,
};

/** The faults between two machines. Each is included in a run independently. */
export const PAIR_FAULTS: readonly FaultKind[] = [
  { name: "pair", kind: "network", weight: 3, forMs: [4_000, 15_000], begin: pair },
  LOST_REPLIES,
];
