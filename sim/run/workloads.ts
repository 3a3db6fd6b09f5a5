// Chooses and creates the workloads of a run. Each workload has its own random generators, so that
// adding one does not change which others a seed draws.
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { hashText } from "../../src/platform/simulated/trace.ts";
import { SKEW_MS_MAX } from "../faults/clocks.ts";
import { BEYOND_MEMORY } from "../scenarios/beyond-memory.ts";
import type { Workload } from "../workloads/workload.ts";
import { type WorkloadRow, WORKLOADS } from "../workloads/workloads.ts";
import type { SimPlan } from "./plan.ts";

/** Returns the names of the workloads that an otherwise complete plan draws. */
export function pickWorkloads(plan: SimPlan): string[] {
  const isDrawn = (row: WorkloadRow): boolean => {
    if (row.evicts === !evicts(plan)) return false;
    // Retained changes would take the memory and disk space that this scenario measures.
    if (row.name === "change feed" && plan.scenario === BEYOND_MEMORY) return false;
    const random = new SimRandom(plan.seed ^ hashText(`draw ${row.name}`));
    if (plan.isShort) return random.chance(row.short);
    return (plan.exceedsLimits || row.exceedsLimits !== true) && random.chance(row.long);
  };
  const names = WORKLOADS.filter(isDrawn).map(({ name }) => name);
  return names.length > 0 ? names : ["counter"];
}

/** Creates the workloads of a plan. */
export function workloadsOf(plan: SimPlan, world: SimWorld): Workload[] {
  const { seed, faultClasses, largeFraction, workloads } = plan;
  const skewMs = faultClasses.includes("clock") ? SKEW_MS_MAX : 0;
  const setup = { skewMs, largeFraction, evicts: evicts(plan), isOnly: workloads.length === 1 };
  return WORKLOADS.filter(({ name }) => workloads.includes(name)).map((row) =>
    row.create({ ...setup, world, random: new SimRandom(seed ^ hashText(row.name)) }),
  );
}

function evicts({ knobs }: SimPlan): boolean {
  return knobs.maxMemoryBytes > 0;
}
