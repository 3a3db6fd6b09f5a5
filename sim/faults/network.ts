// Simulated network faults between machines. Partitions do not affect the links of clients, but a
// slow network does.
import {
  allLinks,
  bridge as bridgeOf,
  cutAll,
  isolate as isolateOf,
  ring as ringOf,
  swizzle as swizzleWays,
  type DirectedLink,
} from "../../src/platform/simulated/link-patterns.ts";
import type { LinkFaults } from "../../src/platform/simulated/sim-link.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { ActiveFault, FaultKind, FaultContext } from "./fault-context.ts";

function shuffled(names: readonly string[], random: SimRandom): string[] {
  const left = [...names];
  const drawn: string[] = [];
  while (left.length > 0) drawn.push(...left.splice(random.between(0, left.length - 1), 1));
  return drawn;
}

/** Picks two different machines at random. Returns null if there is only one machine. */
function pickPair(context: FaultContext, random: SimRandom): readonly [string, string] | null {
  const [from, to] = shuffled(context.fleet.names, random);
  return from === undefined || to === undefined ? null : [from, to];
}

/** Cuts the given one-way links until the fault is undone. Returns null if the list is empty. */
export function cutLinks(
  context: FaultContext,
  what: string,
  links: readonly DirectedLink[],
): ActiveFault | null {
  const { fabric } = context.world;
  if (links.length === 0) return null;
  cutAll(fabric, links);
  const undo = (): void => {
    for (const [from, to] of links) fabric.healOneWay(from, to);
  };
  return { what, undo };
}

function isolate(context: FaultContext, random: SimRandom): ActiveFault | null {
  const { name } = context.pickMachine(random);
  return cutLinks(context, `${name} isolated`, isolateOf(context.fleet.names, name));
}

function isolateOneWay(context: FaultContext, random: SimRandom): ActiveFault | null {
  const { name } = context.pickMachine(random);
  const isOut = random.chance(0.5);
  const links = isolateOf(context.fleet.names, name, isOut ? "out" : "in");
  return cutLinks(context, isOut ? `${name} cannot send` : `${name} cannot receive`, links);
}

function partition(context: FaultContext, random: SimRandom): ActiveFault | null {
  const names = shuffled(context.fleet.names, random);
  if (names.length < 2) return null;
  const left = new Set(names.slice(0, random.between(1, names.length - 1)));
  const links = allLinks(names).filter(([from, to]) => left.has(from) !== left.has(to));
  const right = names.filter((name) => !left.has(name));
  return cutLinks(context, `${[...left].join(" ")} | ${right.join(" ")}`, links);
}

/** Partitions the network so that each machine reaches only its neighbors in a ring. */
function ring(context: FaultContext, random: SimRandom): ActiveFault | null {
  const names = shuffled(context.fleet.names, random);
  return cutLinks(context, `ring ${names.join(" ")}`, ringOf(names));
}

/** Splits the machines into two groups, with one machine that reaches both. */
function bridge(context: FaultContext, random: SimRandom): ActiveFault | null {
  const names = shuffled(context.fleet.names, random);
  if (names.length < 3) return null;
  const middle = names[0]!;
  return cutLinks(context, `bridge over ${middle}`, bridgeOf(names, middle));
}

function oneLink(context: FaultContext, random: SimRandom): ActiveFault | null {
  const pair = pickPair(context, random);
  if (pair === null) return null;
  const [from, to] = pair;
  const isBoth = random.chance(0.5);
  const links: DirectedLink[] = isBoth ? [pair, [to, from]] : [pair];
  return cutLinks(context, `${from} ${isBoth ? "<x>" : "x>"} ${to}`, links);
}

/** Cuts links one by one, and heals them in a different order. */
function swizzle(context: FaultContext, random: SimRandom): ActiveFault | null {
  const forMs = random.between(200, 4_000);
  const { names } = context.fleet;
  const count = swizzleWays(context.world.fabric, allLinks(names), random, forMs);
  if (count === 0) return null;
  return { what: `${count} links cut and restored one by one in ${forMs} ms`, undo: null };
}

/** Holds back all packets on one link for a while, and then delivers them together. */
function clog(context: FaultContext, random: SimRandom): ActiveFault | null {
  const pair = pickPair(context, random);
  if (pair === null) return null;
  const forMs = random.between(50, 3_000);
  context.world.fabric.clog(...pair, forMs);
  return { what: `${pair.join(" > ")} clogged for ${forMs} ms`, undo: null };
}

function slowNetwork(context: FaultContext, random: SimRandom): ActiveFault {
  const { fabric } = context.world;
  const max = random.between(20, 250);
  fabric.delayMs = { min: random.between(0, 10), max };
  const undo = (): void => {
    fabric.delayMs = context.baseLatency.delayMs;
  };
  return { what: `packets take up to ${max} ms`, undo };
}

function linkFault(what: string, generate: (random: SimRandom) => LinkFaults) {
  return (context: FaultContext, random: SimRandom): ActiveFault | null => {
    const { fabric } = context.world;
    const pair = pickPair(context, random);
    if (pair === null) return null;
    fabric.setFaults(...pair, generate(random));
    return { what: `${pair.join(" > ")} ${what}`, undo: () => fabric.setFaults(...pair, null) };
  };
}

const spikes = linkFault("has latency spikes", (random) => ({
  spikeChance: random.fraction() / 2,
  spikeMs: { min: 10, max: random.between(20, 800) },
}));
const resetting = linkFault("is reset in the middle of writes", (random) => ({
  resetChance: random.fraction() / 20,
}));
const narrow = linkFault("has low bandwidth", (random) => ({ bytesPerMs: random.between(5, 500) }));

function resets(context: FaultContext, random: SimRandom): ActiveFault {
  const count = random.between(1, 6);
  for (let at = 0; at < count; at++) context.world.fabric.resetOne();
  return { what: `${count} connections reset`, undo: null };
}

/** Drops, delays, duplicates, reorders and replays whole messages between nodes. */
function messages(context: FaultContext, random: SimRandom): ActiveFault {
  const randomRate = (): number => (random.chance(0.5) ? 0 : random.fraction() * 0.2);
  context.messages.rates = {
    drop: randomRate(),
    duplicate: randomRate(),
    delay: randomRate(),
    replay: randomRate(),
  };
  const undo = (): void => {
    context.messages.rates = null;
  };
  return { what: "messages are lost, delayed, duplicated and replayed", undo };
}

/** The simulated network faults. */
export const NETWORK_FAULTS: readonly FaultKind[] = [
  { name: "isolate", kind: "network", weight: 4, forMs: [100, 5_000], begin: isolate },
  {
    name: "isolate one way",
    kind: "network",
    weight: 4,
    forMs: [100, 5_000],
    begin: isolateOneWay,
  },
  { name: "partition", kind: "network", weight: 3, forMs: [100, 5_000], begin: partition },
  { name: "ring", kind: "network", weight: 2, forMs: [200, 5_000], begin: ring },
  { name: "bridge", kind: "network", weight: 3, forMs: [200, 5_000], begin: bridge },
  { name: "one link", kind: "network", weight: 4, forMs: [100, 5_000], begin: oneLink },
  { name: "swizzle", kind: "network", weight: 2, forMs: [0, 0], begin: swizzle },
  { name: "clog", kind: "network", weight: 3, forMs: [0, 0], begin: clog },
  { name: "slow network", kind: "network", weight: 2, forMs: [500, 5_000], begin: slowNetwork },
  { name: "spikes", kind: "network", weight: 2, forMs: [500, 5_000], begin: spikes },
  { name: "low bandwidth", kind: "network", weight: 2, forMs: [500, 5_000], begin: narrow },
  { name: "resets", kind: "network", weight: 3, forMs: [0, 0], begin: resets },
  { name: "resets in writes", kind: "network", weight: 2, forMs: [500, 5_000], begin: resetting },
  { name: "messages", kind: "network", weight: 4, forMs: [300, 5_000], begin: messages },
];
