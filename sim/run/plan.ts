// Generates the plan of a simulated run from its seed. Most features have their own random
// generator, so that adding a feature does not change what recorded seeds do.
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { LinkDelay } from "../../src/platform/simulated/sim-link.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import type { ServerKnobs } from "../cluster/server.ts";
import { DEAD_NODES_FAULT, pickDeadNodesPhase, withDeadNodesPhase } from "../faults/dead-nodes.ts";
import { COMBINED_FAULTS } from "../faults/combined.ts";
import { EMPTIED_NODE_FAULT } from "../faults/corruption.ts";
import { FAILPOINT_FAULT, SPLIT_FAULT } from "../faults/failpoints.ts";
import { FAULTS } from "../faults/fault-scheduler.ts";
import { PAIR_FAULTS } from "../faults/pairs.ts";
import { ZONE_FAULT } from "../faults/zones.ts";
import type { EvictionPolicy } from "../../src/replica/expiry/eviction-policy.ts";
import { FAULT_CLASSES, type FaultClass } from "../faults/fault-context.ts";
import { SICKNESS_FAULTS } from "../faults/sickness.ts";
import { SCENARIOS } from "../scenarios/scenarios.ts";
import type { ExpectedFinding } from "./expected.ts";
import { pickLimits, type LimitValues } from "./limits.ts";
import { COMPRESSIONS } from "../../src/base/compression.ts";
import { BEYOND_MEMORY, CACHE_BYTES } from "../scenarios/beyond-memory.ts";

/** The cluster size, settings, workloads and faults of one run. */
export interface SimPlan {
  readonly seed: number;
  readonly nodes: number;
  /** Whether the nodes bootstrap together, instead of joining a first node. */
  readonly bootstraps: boolean;
  readonly knobs: ServerKnobs;
  /** The lowered limits. */
  readonly limits: LimitValues;
  /** Whether the run is short. See short-plan.ts. */
  readonly isShort: boolean;
  /** Whether the run may draw workloads that exceed limits. */
  readonly exceedsLimits: boolean;
  /** The names of the workloads. They are drawn last, because they depend on the rest. */
  readonly workloads: readonly string[];
  /** Whether the run ends with machines that restart or join during heavy writing. */
  readonly hasCatchUpPhase: boolean;
  /**
   * The name of the scenario (a scripted sequence of faults) at the end of the run, or empty for
   * none.
   */
  readonly scenario: string;
  /** Whether the run ends by removing and draining nodes while other nodes are dead. */
  readonly hasDeadNodesPhase: boolean;
  /** Whether a read replica joins, in addition to `nodes`. */
  readonly hasReadReplica: boolean;
  /** Whether the cluster has the setting `connection-order shard`. */
  readonly hasShardOrder: boolean;
  readonly clients: number;
  /** The clients stop when they have sent this many commands on average. */
  readonly commands: number;
  /** The simulated time after which the clients stop, even if commands remain. */
  readonly workMsMax: number;
  /** The event budget. A run that exceeds it has a livelock, and ends with a finding. */
  readonly eventsMax: number;
  /** The maximum pause of a client after each step. */
  readonly thinkMs: number;
  readonly replyTimeoutMs: number;
  /** The fraction of large values in the workload that has them, from 0 to 1. */
  readonly largeFraction: number;
  /** Whether shards are added and merged during the run, by slot migration. */
  readonly reshards: boolean;
  /** Whether shards are also split in place. */
  readonly splits: boolean;
  /** Whether the balancer drives the resharding, in response to shifting load and capacity. */
  readonly usesBalancer: boolean;
  /** The replication factor, or 0 for replicas on all nodes. */
  readonly replicationFactor: number;
  /** The number of zones, each of which can fail as a whole. With 0, machines have no zone. */
  readonly zones: number;
  readonly faultClasses: readonly FaultClass[];
  /** The names of the allowed kinds of faults, or null to allow all kinds in `faultClasses`. */
  readonly faultNames: readonly string[] | null;
  /** The names of the `OPTIONAL_FAULTS` that the run may have. */
  readonly optionalFaults: readonly string[];
  readonly faultEveryMs: readonly [number, number];
  readonly delayMs: LinkDelay;
  /** The bandwidth of each link, or null for no limit. */
  readonly bytesPerMs: number | null;
  readonly diskMs: { readonly min: number; readonly max: number };
  /** The run stops at the first of these findings. */
  readonly stopAt: readonly ExpectedFinding[];
}

/**
 * How a run's faults are chosen: all kinds in some classes, many faults of a few kinds (`swarm`),
 * or one combined fault with few others (`focused`).
 */
type FaultMix = "classes" | "swarm" | "focused";

const SWARM_NAMES_MAX = 5;
const FOCUSED_OTHERS_MAX = 1;

function pickFaultNames(mix: FaultMix, random: SimRandom): string[] | null {
  if (mix === "classes") return null;
  const left = [FAILPOINT_FAULT, ...FAULTS.map(({ name }) => name)];
  const pickSome = (count: number): string[] =>
    Array.from({ length: count }, () => left.splice(random.between(0, left.length - 1), 1)).flat();
  if (mix === "swarm") return pickSome(random.between(1, SWARM_NAMES_MAX));
  const { name } = COMBINED_FAULTS[random.between(0, COMBINED_FAULTS.length - 1)]!;
  return [name, ...pickSome(random.between(0, FOCUSED_OTHERS_MAX))];
}

/** Above what the other workloads store, and far below what the evictable workload writes. */
const MEMORY_BYTES = 700_000;
const EVICTING_CHANCE = 0.2;
const SMALL_CACHE_BYTES = 2_000;
const SMALL_CACHE_CHANCE = 0.5;
const SHARDED_CHANCE = 0.7;
/**
 * The fraction of sharded runs that have more nodes than replicas per shard. These are half of all
 * runs.
 */
const FEW_REPLICAS_CHANCE = 0.72;
const PLACED_CHANCE = 0.5;
/** The fraction of sharded runs in which the balancer drives the resharding. */
const BALANCER_CHANCE = 0.4;
/** The fraction of sharded runs that also split shards in place. These are half of all runs. */
const SPLITS_CHANCE = 0.72;
/** The same for short runs, whose cost grows with the number of shards. */
const SHORT_SPLITS_CHANCE = 0.3;
const REPLICATION_FACTOR = 3;
const EXCEEDS_LIMITS_CHANCE = 0.35;
/** The fraction of the requested commands that runs with expensive commands send. */
const EXPENSIVE_FRACTION = 0.3;
const WORK_MS_MAX = 60_000;
const EVENTS_MAX = 5_000_000;
const CATCH_UP_CHANCE = 0.5;
const SLOW_LINKS_CHANCE = 0.3;
/** The probability of each fault in `PAIR_FAULTS`. */
const PAIR_FAULT_CHANCE = 0.3;
/**
 * The probability of a scenario, in manually sharded runs with enough nodes and no memory limit.
 */
const SCENARIO_CHANCE = 0.6;
/**
 * The probability of the scenario `beyond memory`, in runs with both engines and no other scenario.
 */
const BEYOND_MEMORY_CHANCE = 0.1;
const SICKNESS_CHANCE = 0.2;
const TWO_HOSTS_CHANCE = 0.2;
const EMPTIED_NODE_CHANCE = 0.25;
const SCENARIO_NODES_MIN = 3;
/** The probability of zones, in runs with enough nodes. */
const ZONED_CHANCE = 0.3;
const ZONES = 3;
/** The `ZONED_` constants from here on apply to runs whose only faults are zone failures. */
const ZONED_NODES_MAX = 6;
const ZONED_SHARDED_CHANCE = 0.8;
const ZONED_SHORT_TIMEOUT_CHANCE = 0.7;
const ZONED_FAULT_EVERY_MS: readonly [number, number] = [1_000, 10_000];
/** These long pauses make the workload last for several zone failures. */
const ZONED_THINK_MS: readonly [number, number] = [500, 2_500];
/**
 * These policies evict only keys with a TTL. In runs with a memory limit, no workload relies on
 * such keys to stay.
 */
const POLICIES = ["volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"] as const;

/** Whether the run of this seed has workloads that are designed to exceed limits. */
function exceedsLimits(seed: number): boolean {
  return new SimRandom(seed ^ 0x6c696d69).chance(EXCEEDS_LIMITS_CHANCE);
}

/** Picks the memory limit that some runs have. */
function pickMemoryLimit(seed: number): {
  maxMemoryBytes: number;
  maxMemoryPolicy: EvictionPolicy;
} {
  const random = new SimRandom(seed ^ 0x66756c6c);
  const hasLimit = random.chance(EVICTING_CHANCE);
  if (!hasLimit) return { maxMemoryBytes: 0, maxMemoryPolicy: "noeviction" };
  const maxMemoryPolicy = POLICIES[random.between(0, POLICIES.length - 1)]!;
  return { maxMemoryBytes: MEMORY_BYTES, maxMemoryPolicy };
}

/** Picks the size of the log cache. A small cache drops entries early and reuses their buffers. */
function pickCachedLogBytes(seed: number): number {
  const random = new SimRandom(seed ^ 0x63616368);
  const isSmall = random.chance(SMALL_CACHE_CHANCE);
  return isSmall ? SMALL_CACHE_BYTES : defaultNodeOptions.cachedLogBytes;
}

/**
 * Makes every third seed use both storage engines in one cluster. Some of the long runs among
 * them also get the scenario `beyond memory`.
 */
export function withMixedEngines(plan: SimPlan): SimPlan {
  if (plan.seed % 3 !== 0) return plan;
  // The collections of a short run stay too small for pages of the usual size.
  const mixed = withEngines(plan.isShort ? withSmallPages(plan) : plan, "half");
  const isEligible =
    !plan.isShort &&
    plan.scenario === "" &&
    plan.knobs.maxMemoryBytes === 0 &&
    !plan.hasCatchUpPhase;
  const goesBeyond =
    isEligible && new SimRandom(plan.seed ^ 0x6f757467).chance(BEYOND_MEMORY_CHANCE);
  return goesBeyond ? withScenario(mixed, BEYOND_MEMORY) : mixed;
}

function withEngines(plan: SimPlan, onDisk: "half" | "all"): SimPlan {
  const index = new SimRandom(plan.seed ^ 0x7061636b).between(0, COMPRESSIONS.length - 1);
  return { ...plan, knobs: { ...plan.knobs, onDisk, compression: COMPRESSIONS[index]! } };
}

/** These limits are always lowered for such a plan, so that its collections have pages. */
const PAGE_LIMITS = ["pagedValueBytesMin", "pageBytesMax"] as const;

function withSmallPages(plan: SimPlan): SimPlan {
  const { pagedValueBytesMin, pageBytesMax } = pickLimits(plan.seed, PAGE_LIMITS);
  return { ...plan, limits: { ...plan.limits, pagedValueBytesMin, pageBytesMax } as LimitValues };
}

/** Returns the plan with the disk engine on all machines or on half of them. */
export function withValuesOnDisk(plan: SimPlan): SimPlan {
  return withEngines(withSmallPages(plan), plan.seed % 2 === 0 ? "all" : "half");
}

/** Picks whether the cluster is resharded. */
function pickResharding(seed: number): boolean {
  return new SimRandom(seed ^ 0x73686172).chance(SHARDED_CHANCE);
}

/** Returns whether the seed adds splits to a plan. */
export function picksSplits({ seed, reshards, isShort }: SimPlan): boolean {
  const chance = isShort ? SHORT_SPLITS_CHANCE : SPLITS_CHANCE;
  return reshards && new SimRandom(seed ^ 0x68616c66).chance(chance);
}

/** Returns the plan with splits in place, and with crashes at their steps. */
export function withSplits(plan: SimPlan): SimPlan {
  const { faultNames } = plan;
  // Other faults would disrupt a fault on which the run focuses.
  const keepsFaults = faultNames === null || faultNames.length <= 1 || hasCombinedFocus(plan);
  const names = keepsFaults ? faultNames : [...faultNames, SPLIT_FAULT];
  return { ...plan, reshards: true, splits: true, faultNames: names };
}

/** Whether the run focuses on a combined fault, which other faults and nodes would disrupt. */
export function hasCombinedFocus({ faultNames }: SimPlan): boolean {
  return COMBINED_FAULTS.some(({ name }) => name === faultNames?.[0]);
}

/** Picks whether the balancer drives the resharding. */
function pickBalancer(seed: number): boolean {
  return pickResharding(seed) && new SimRandom(seed ^ 0x62616c61).chance(BALANCER_CHANCE);
}

/** Picks the node count of a run whose shards are on only some nodes. Returns 0 for other runs. */
function pickPlacedNodes(seed: number): number {
  const random = new SimRandom(seed ^ 0x706c6163);
  return pickResharding(seed) && random.chance(FEW_REPLICAS_CHANCE) ? random.between(4, 5) : 0;
}

/** Picks the bandwidth of the links, or null for no limit. */
function pickBytesPerMs(seed: number): number | null {
  const random = new SimRandom(seed ^ 0x736c6f77);
  return random.chance(SLOW_LINKS_CHANCE) && exceedsLimits(seed)
    ? random.between(1_000, 5_000)
    : null;
}

/** Picks the number of zones, or 0 for none. */
function pickZones(seed: number, nodes: number): number {
  const isZoned = new SimRandom(seed ^ 0x7a6f6e65).chance(ZONED_CHANCE);
  return isZoned && nodes >= ZONES ? ZONES : 0;
}

/** Adds the zone fault. Picking it with the other faults would change the faults of every seed. */
function withZoneFault(names: string[] | null, zones: number): string[] | null {
  return names === null || zones === 0 ? names : [...names, ZONE_FAULT.name];
}

/** The minimum client pause, which makes the workload last long enough for combined faults. */
const FOCUSED_THINK_MS_MIN = 100;

/** Returns the plan with only the named kind of fault. The seed determines its frequency. */
export function withOnlyFault(plan: SimPlan, fault: string): SimPlan {
  const thinkMs = Math.max(plan.thinkMs, FOCUSED_THINK_MS_MIN);
  const faults = { faultClasses: FAULT_CLASSES, faultNames: [fault], optionalFaults: [fault] };
  const focused = { ...plan, thinkMs, ...faults };
  if (fault === DEAD_NODES_FAULT) return withDeadNodesPhase(focused);
  if (fault === ZONE_FAULT.name) return withZones(focused);
  return { ...focused, nodes: 3, replicationFactor: 0, zones: 0 };
}

/**
 * Adapts a plan for zone failures. There are usually several shards, sometimes on only some nodes,
 * and a zone is usually down for long enough that its nodes are declared down.
 */
function withZones(plan: SimPlan): SimPlan {
  const random = new SimRandom(plan.seed ^ 0x7a6f6e66);
  const nodes = random.between(ZONES, ZONED_NODES_MAX);
  const reshards = random.chance(ZONED_SHARDED_CHANCE);
  const replicationFactor =
    reshards && nodes > REPLICATION_FACTOR && random.chance(PLACED_CHANCE) ? REPLICATION_FACTOR : 0;
  const usesBalancer = reshards && replicationFactor === 0 && random.chance(BALANCER_CHANCE);
  const thinkMs = random.between(...ZONED_THINK_MS);
  const downAfterMs = random.chance(ZONED_SHORT_TIMEOUT_CHANCE) ? 3_000 : 10_000;
  const knobs = { ...plan.knobs, downAfterMs };
  const faultEveryMs = ZONED_FAULT_EVERY_MS;
  return {
    ...plan,
    nodes,
    zones: ZONES,
    reshards,
    replicationFactor,
    usesBalancer,
    thinkMs,
    knobs,
    faultEveryMs,
  };
}

/** Returns the plan with the named scenario and the settings that the scenario needs. */
export function withScenario(plan: SimPlan, scenario: string): SimPlan {
  if (scenario === BEYOND_MEMORY) {
    const { knobs } = plan.knobs.onDisk === "none" ? withValuesOnDisk(plan) : plan;
    const memory = { smallCacheBytes: CACHE_BYTES, maxMemoryBytes: 0 };
    // Do not lower `slotBytesMax`, because this scenario's slots are large and must be able to
    // migrate.
    const { slotBytesMax: _, ...lowered } = plan.limits;
    const limits = { ...lowered, cacheMarginBytesMin: 1 };
    return { ...plan, scenario, knobs: { ...knobs, ...memory }, limits, hasCatchUpPhase: false };
  }
  const { loweredLimits, segmentBytes = plan.knobs.segmentBytes } = SCENARIOS.find(
    ({ name }) => name === scenario,
  )!;
  return {
    ...plan,
    scenario,
    nodes: Math.max(plan.nodes, SCENARIO_NODES_MIN),
    knobs: { ...plan.knobs, segmentBytes, maxMemoryBytes: 0, maxMemoryPolicy: "noeviction" },
    limits: pickLimits(plan.seed, loweredLimits),
    reshards: true,
    usesBalancer: false,
    hasCatchUpPhase: false,
  };
}

/** Adds faults between two machines to a plan. */
function withPairFaults(plan: SimPlan): SimPlan {
  const random = new SimRandom(plan.seed ^ 0x70616972);
  const optionalFaults = PAIR_FAULTS.map(({ name }) => name).filter(() =>
    random.chance(PAIR_FAULT_CHANCE),
  );
  // Other faults would disrupt a combined fault.
  if (hasCombinedFocus(plan)) return plan;
  return {
    ...plan,
    optionalFaults,
    faultNames: plan.faultNames && [...plan.faultNames, ...optionalFaults],
  };
}

/** Adds one kind of gray failure to some of the plans that have faults. */
export function withSickness(plan: SimPlan): SimPlan {
  const random = new SimRandom(plan.seed ^ 0x7369636b);
  const { faultNames, optionalFaults } = plan;
  if (faultNames?.length === 0 || hasCombinedFocus(plan) || !random.chance(SICKNESS_CHANCE))
    return plan;
  const { name } = SICKNESS_FAULTS[random.between(0, SICKNESS_FAULTS.length - 1)]!;
  return {
    ...plan,
    optionalFaults: [...optionalFaults, name],
    faultNames: faultNames && [...faultNames, name],
  };
}

/** Gives some plans only two hosts, and others a first node that restarts with an empty disk. */
export function withMemberCases(plan: SimPlan): SimPlan {
  const random = new SimRandom(plan.seed ^ 0x6d656d62);
  const { nodes, scenario, zones, hasCatchUpPhase, faultNames, optionalFaults } = plan;
  if (nodes < 3 || hasCombinedFocus(plan)) return plan;
  const needsThree = scenario !== "" || zones > 0 || hasCatchUpPhase;
  if (nodes === 3 && !needsThree && random.chance(TWO_HOSTS_CHANCE)) return { ...plan, nodes: 2 };
  if (faultNames?.length === 0 || !random.chance(EMPTIED_NODE_CHANCE)) return plan;
  const { name } = EMPTIED_NODE_FAULT;
  return {
    ...plan,
    optionalFaults: [...optionalFaults, name],
    faultNames: faultNames && [...faultNames, name],
  };
}

/** Generates the plan of a long run. The same arguments always give the same plan. */
export function generatePlan(seed: number, commands: number): SimPlan {
  const plan = withPairFaults(generateBasePlan(seed, commands));
  const { reshards, usesBalancer, nodes, knobs, hasCatchUpPhase } = plan;
  const random = new SimRandom(seed ^ 0x74726961);
  const isEligible =
    reshards && !usesBalancer && nodes >= SCENARIO_NODES_MIN && knobs.maxMemoryBytes === 0;
  if (!isEligible || hasCatchUpPhase || !random.chance(SCENARIO_CHANCE)) return plan;
  const drawn = SCENARIOS.filter(({ isOnRequest }) => isOnRequest !== true);
  const { name } = drawn[random.between(0, drawn.length - 1)]!;
  return { ...withScenario(plan, name), commands: Math.ceil(commands * EXPENSIVE_FRACTION) };
}

/** Generates the part of a plan that long, short and focused runs share. */
export function generateBasePlan(seed: number, commands: number): SimPlan {
  const random = new SimRandom(seed ^ 0x706c616e);
  const pick = <T>(...of: readonly T[]): T => of[random.between(0, of.length - 1)]!;
  const mix = pick<FaultMix>("classes", "classes", "swarm", "focused");
  const isFocused = mix === "focused";
  const faultMs = isFocused ? pick(150, 500, 1_500) : pick(150, 500, 1_500, 4_000);
  const nodes = isFocused ? 3 : pick(1, 3, 3, 3, 3, 3, 5);
  const placedNodes = pickPlacedNodes(seed);
  const allNodes = placedNodes === 0 ? nodes : placedNodes;
  // Zone failures would disrupt a combined fault.
  const zones = isFocused ? 0 : pickZones(seed, allNodes);
  return {
    seed,
    nodes: allNodes,
    bootstraps: nodes > 1 && random.chance(0.3),
    knobs: {
      sync: random.chance(0.1) ? "everysec" : "always",
      segmentBytes: pick(16, 32, 64, 256) * 1024,
      snapshotLogBytes: pick(1, 8, 64, 65_536) * 1024,
      electionTicks: 10,
      entryBytesPerMessageMax: pick(1, 1, 16 * 1024, 1 << 20),
      inflightMessagesMax: pick(1, 4, 256, 256),
      downAfterMs: pick(3_000, 10_000, 60_000),
      cachedLogBytes: pickCachedLogBytes(seed),
      onDisk: "none",
      ...pickMemoryLimit(seed),
      iterationMs: pick(0, 0, 0.05, 0.5, 3),
    },
    limits: pickLimits(seed),
    isShort: false,
    exceedsLimits: exceedsLimits(seed),
    workloads: [],
    hasCatchUpPhase:
      exceedsLimits(seed) && new SimRandom(seed ^ 0x6177617a).chance(CATCH_UP_CHANCE),
    scenario: "",
    hasDeadNodesPhase: pickDeadNodesPhase(seed),
    hasReadReplica: false,
    hasShardOrder: false,
    clients: random.between(2, 8),
    commands: exceedsLimits(seed) ? Math.ceil(commands * EXPENSIVE_FRACTION) : commands,
    workMsMax: WORK_MS_MAX,
    eventsMax: EVENTS_MAX,
    // Combined faults take time, so longer pauses make the workload last long enough.
    thinkMs: isFocused ? pick(100, 400, 1_200) : pick(0, 50, 200, 400),
    replyTimeoutMs: pick(300, 1_500, 5_000, 15_000),
    largeFraction: pick(0.05, 0.05, 0.5),
    reshards: pickResharding(seed),
    splits: false,
    usesBalancer: pickBalancer(seed),
    replicationFactor: placedNodes === 0 ? 0 : REPLICATION_FACTOR,
    faultClasses: FAULT_CLASSES.filter(() => mix !== "classes" || random.chance(0.6)),
    zones,
    faultNames: withZoneFault(pickFaultNames(mix, random), zones),
    optionalFaults: [],
    faultEveryMs: [faultMs / 4, faultMs * 2],
    delayMs: { min: 0.05, max: pick(0.2, 1, 10) },
    bytesPerMs: pickBytesPerMs(seed),
    diskMs: { min: 0.05, max: pick(0.1, 0.5, 4) },
    stopAt: [],
  };
}
