// Turns a plan into that of a short run: a few simulated seconds with few workloads, a few kinds of
// frequent faults, and no final phases. Such runs find most bugs for less CPU time than long ones.
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { COMBINED_FAULTS } from "../faults/combined.ts";
import { FAILPOINT_FAULT } from "../faults/failpoints.ts";
import { FAULT_CLASSES } from "../faults/fault-context.ts";
import { FAULTS } from "../faults/fault-scheduler.ts";
import { PAIR_FAULTS } from "../faults/pairs.ts";
import type { LimitValues } from "./limits.ts";
import type { SimPlan } from "./plan.ts";

/** The share of runs without faults, in which every command must make progress. */
const FAULT_FREE_CHANCE = 0.2;
const COMBINED_CHANCE = 0.35;
const SINGLE_NODE_CHANCE = 0.08;
const EVENTS_MAX = 400_000;

function pickFaultNames(random: SimRandom): string[] {
  const pick = <T>(of: readonly T[]): T => of[random.between(0, of.length - 1)]!;
  if (random.chance(FAULT_FREE_CHANCE)) return [];
  if (random.chance(COMBINED_CHANCE)) return [pick(COMBINED_FAULTS).name];
  const names = [...FAULTS, ...PAIR_FAULTS]
    .filter((fault) => !COMBINED_FAULTS.includes(fault))
    .flatMap(({ name, weight }) => Array.from({ length: Math.ceil(weight) }, () => name));
  const some = Array.from({ length: random.between(2, 4) }, () => pick(names));
  return random.chance(COMBINED_CHANCE) ? [...some, FAILPOINT_FAULT] : some;
}

/** A lowered timeout would end a deadlock with an error before the progress check notices it. */
function withoutTimeouts(limits: LimitValues): LimitValues {
  return Object.fromEntries(Object.entries(limits).filter(([name]) => !name.endsWith("MsMax")));
}

/** Keeps the settings, limits and sharding of the plan, and replaces the rest. */
export function shortened(plan: SimPlan): SimPlan {
  const random = new SimRandom(plan.seed ^ 0x73776172);
  const pick = <T>(...of: readonly T[]): T => of[random.between(0, of.length - 1)]!;
  const faultNames = pickFaultNames(random);
  const isCombined = COMBINED_FAULTS.some(({ name }) => name === faultNames[0]);
  const isPlaced = plan.replicationFactor > 0 && random.chance(0.5);
  const isSingle = !isPlaced && !isCombined && random.chance(SINGLE_NODE_CHANCE);
  const faultMs = pick(300, 600, 1_000, 1_500);
  return {
    ...plan,
    isShort: true,
    workMsMax:
      faultNames.length === 0 ? 2_000 : isCombined ? pick(3_000, 6_000) : pick(2_000, 3_000, 5_000),
    eventsMax: EVENTS_MAX,
    nodes: isPlaced ? 4 : isSingle ? 1 : 3,
    bootstraps: plan.bootstraps && !isSingle,
    replicationFactor: isPlaced ? plan.replicationFactor : 0,
    zones: 0,
    limits: faultNames.length === 0 ? withoutTimeouts(plan.limits) : plan.limits,
    exceedsLimits: false,
    clients: random.between(4, 8),
    thinkMs: faultNames.length === 0 ? pick(0, 10, 50) : pick(10, 30, 100),
    // A client that waits for longer than the run lasts would send almost nothing.
    replyTimeoutMs: pick(300, 1_000, 2_000, 10_000),
    largeFraction: 0.02,
    faultClasses: FAULT_CLASSES,
    faultNames,
    optionalFaults: faultNames,
    faultEveryMs: [faultMs / 4, faultMs],
    // Slow links and disks keep operations in flight when a fault begins, and cost no CPU time.
    delayMs: { min: 0.05, max: pick(1, 10, 10, 20) },
    diskMs: { min: 0.05, max: pick(0.5, 4, 10) },
    bytesPerMs: null,
    usesBalancer: false,
    hasCatchUpPhase: false,
    hasDeadNodesPhase: false,
  };
}
