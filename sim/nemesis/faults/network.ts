// Network faults between three real nodes. Bytes are dropped while connections stay open, as with a
// failed router. Some faults are one-way, so that two nodes disagree about which are reachable.
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import type { NemesisContext } from "../context.ts";
import { type ActiveFault, type Fault, fault, type FaultSchedule } from "./fault.ts";

const FOR_MS = [200, 6_000] as const;
const PAIR_FOR_MS = [500, 8_000] as const;
const DELAY_MS = [5, 300] as const;
const RESETS_MAX = 6;

/**
 * @param variants The alternatives, each a list of the directions to drop, as sender and receiver.
 *   L is the leader, or any node if there is none. A and B are the others. During an outage, B is
 *   the node that is down.
 */
function partition(name: string, weight: number, variants: readonly string[]): Fault {
  const inject: Fault["inject"] = async (context, _, random) => {
    const { cluster, outage } = context;
    const leader = (await cluster.findLeaseholder()) ?? random.pick(cluster.others(outage ?? -1));
    const a = random.pick(cluster.others(leader, outage ?? -1));
    const roles: Record<string, number> = { L: leader, A: a, B: cluster.others(leader, a)[0]! };
    const links = random
      .pick(variants)
      .split(" ")
      .map(([from, to]) => [roles[from!]!, roles[to!]!] as const);
    await cluster.refreshIds();
    for (const listener of context.beforeFault) await listener(links[0]![0], PAIR_FOR_MS[1]);
    for (const [from, to] of links) cluster.network.drop(from, to);
    const what = `drops ${links.map((link) => link.join(">")).join(" ")}`;
    return { what, undo: () => cluster.network.heal() };
  };
  return fault(name, weight, inject, "none", FOR_MS);
}

/** Gives each one-way link its own random delay, or none. */
async function delay(
  { cluster }: NemesisContext,
  _: readonly number[],
  random: SimRandom,
): Promise<ActiveFault> {
  await cluster.refreshIds();
  const delays: string[] = [];
  for (const from of cluster.others()) {
    for (const to of cluster.others(from)) {
      const ms = random.between(...DELAY_MS);
      if (random.chance(0.4)) continue;
      cluster.network.delay(from, to, ms);
      delays.push(`${from}>${to} by ${ms} ms`);
    }
  }
  return { what: delays.join(", "), undo: () => cluster.network.heal() };
}

function reset({ cluster }: NemesisContext, _: readonly number[], random: SimRandom): ActiveFault {
  const count = random.between(1, RESETS_MAX);
  cluster.network.resetNext(count);
  return { what: `${count} connections, in the middle of a frame`, undo: null };
}

const BRIDGE = partition("bridge", 3, ["AL LA", "AB BA"]);
const ONE_WAY = partition("one-way link", 3, ["LA", "AL"]);

/** The network faults reserve no nodes, because only one is active at a time. */
export const PARTITIONS: FaultSchedule = {
  faults: [
    partition("isolate the leader", 2.4, ["LA LB AL BL"]),
    partition("isolate a follower", 1.6, ["AL AB LA BA"]),
    partition("isolate one way", 3, ["LA LB", "AL BL"]),
    BRIDGE,
    ONE_WAY,
    partition("one-way ring", 1, ["LA AB BL"]),
    fault("delay", 3, delay, "none", FOR_MS),
    fault("reset", 3, reset),
  ],
};

/** Partitions between two nodes only. */
export const PAIR_PARTITIONS: readonly Fault[] = [
  { ...BRIDGE, forMs: PAIR_FOR_MS },
  { ...ONE_WAY, forMs: PAIR_FOR_MS, weight: 1 },
];
