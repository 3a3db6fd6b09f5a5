// Chooses and creates the workloads of a run. Each workload has its own random generators, so that
// adding one does not change which others a seed draws.
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { hashText } from "../../src/platform/simulated/trace.ts";
import type { Fleet } from "../cluster/fleet.ts";
import { SKEW_MS_MAX } from "../faults/clocks.ts";
import { FAULTS } from "../faults/fault-scheduler.ts";
import { BEYOND_MEMORY } from "../scenarios/beyond-memory.ts";
import type { Workload } from "../workloads/workload.ts";
import { type WorkloadRow, WORKLOADS } from "../workloads/workloads.ts";
import { pickLimits } from "./limits.ts";
import type { SimPlan } from "./plan.ts";
import type { Omissions } from "./run-seed.ts";

/** The probability that a run gets a fault or a lowered limit that one of its workloads lists. */
const LISTED_CHANCE = 0.6;
/** These workloads retain changes, each with its own retention. */
const RETAINING: ReadonlySet<string> = new Set(["change feed", "standby"]);

/** Returns the names of the workloads that an otherwise complete plan draws. */
export function pickWorkloads(plan: SimPlan): string[] {
  const isDrawn = (row: WorkloadRow): boolean => {
    if (row.evicts === !evicts(plan)) return false;
    if (row.needsShards === true && !plan.reshards) return false;
    // Retained changes would take the memory and disk space that this scenario measures.
    if (RETAINING.has(row.name) && plan.scenario === BEYOND_MEMORY) return false;
    const random = new SimRandom(plan.seed ^ hashText(`draw ${row.name}`));
    if (plan.isShort) return random.chance(row.short);
    return (plan.exceedsLimits || row.exceedsLimits !== true) && random.chance(row.long);
  };
  const drawn = WORKLOADS.filter(isDrawn).map(({ name }) => name);
  const retaining = drawn.find((name) => RETAINING.has(name));
  const names = drawn.filter((name) => name === retaining || !RETAINING.has(name));
  return names.length > 0 ? names : ["counter"];
}

/**
 * Returns the plan with the named workloads, and with some of the faults and limits that they list.
 * A plan that has no faults or focuses on one kind gets neither.
 */
export function withWorkloads(base: SimPlan, workloads: string[], without: Omissions): SimPlan {
  const rows = WORKLOADS.filter(({ name }) => workloads.includes(name));
  const kept = new Set<string>(rows.flatMap((row) => row.keptLimits ?? []));
  const limits = Object.entries(base.limits).filter(([name]) => !kept.has(name));
  const plan = { ...base, limits: Object.fromEntries(limits) };
  const alone = rows.find((row) => row.aloneWith !== undefined);
  if (alone !== undefined)
    return { ...plan, workloads: [alone.name], knobs: { ...plan.knobs, ...alone.aloneWith } };
  const { seed, faultNames, optionalFaults } = plan;
  if (faultNames !== null && faultNames.length <= 1) return { ...plan, workloads };
  const isPicked = (name: string): boolean =>
    new SimRandom(seed ^ hashText(`listed ${name}`)).chance(LISTED_CHANCE) && !without.has(name);
  const faults = rows.flatMap((row) => row.faults ?? []).filter(isPicked);
  const limitNames = rows.flatMap((row) => row.limits ?? []).filter(isPicked);
  const lowered = pickLimits(seed, limitNames);
  return {
    ...plan,
    workloads,
    faultNames: faultNames && [...faultNames, ...faults],
    optionalFaults: [...optionalFaults, ...faults],
    limits: {
      ...Object.fromEntries(limitNames.map((name) => [name, lowered[name]])),
      ...plan.limits,
    },
  };
}

/** Whether the named workload would report evicted keys as lost. */
export function forbidsEviction(workload: string): boolean {
  return WORKLOADS.some((row) => row.name === workload && row.evicts === false);
}

/** Whether the named workload does nothing in a cluster with one shard. */
export function needsShards(workload: string): boolean {
  return WORKLOADS.some((row) => row.name === workload && row.needsShards === true);
}

/** Creates the workloads of a plan. */
export function workloadsOf(plan: SimPlan, fleet: Fleet): Workload[] {
  const { seed, largeFraction, workloads } = plan;
  const skewMs = hasClockFaults(plan) ? SKEW_MS_MAX : 0;
  const setup = { skewMs, largeFraction, evicts: evicts(plan), isOnly: workloads.length === 1 };
  return WORKLOADS.filter(({ name }) => workloads.includes(name)).map((row) =>
    row.create({
      ...setup,
      fleet,
      commands: plan.commands,
      hasLongWrites: workloads.includes("long write"),
      hasOneShard: !plan.reshards,
      random: new SimRandom(seed ^ hashText(row.name)),
    }),
  );
}

function hasClockFaults({ faultClasses, faultNames }: SimPlan): boolean {
  // These two must have no effect on the time that clients observe.
  const isSkew = (name: string): boolean => name !== "wrong clock" && name !== "suspend";
  const names = FAULTS.filter(({ kind, name }) => kind === "clock" && isSkew(name)).map(
    ({ name }) => name,
  );
  return faultClasses.includes("clock") && names.some((name) => faultNames?.includes(name) ?? true);
}

function evicts({ knobs }: SimPlan): boolean {
  return knobs.maxMemoryBytes > 0;
}
