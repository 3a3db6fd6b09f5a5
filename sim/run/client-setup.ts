// Adds the parts of a plan that only matter for some workloads: a read replica, the setting
// `connection-order shard`, and lowered limits.
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { WORKLOADS } from "../workloads/workloads.ts";
import { pickLimits } from "./limits.ts";
import { hasCombinedFocus, type SimPlan } from "./plan.ts";
import type { Omissions } from "./run-seed.ts";

const READ_MODES = "read modes";
const READ_REPLICA_CHANCE = 0.4;
const SHARD_ORDER_CHANCE = 0.25;

/** Gives some short plans `connection-order shard`, with only the workloads that allow it. */
function withShardOrder(plan: SimPlan): SimPlan {
  const isDrawn = new SimRandom(plan.seed ^ 0x6f726472).chance(SHARD_ORDER_CHANCE);
  if (!isDrawn || !plan.isShort || !plan.reshards || !plan.workloads.includes(READ_MODES))
    return plan;
  const workloads = WORKLOADS.filter(
    ({ name, allowsShardOrder }) => allowsShardOrder === true && plan.workloads.includes(name),
  ).map(({ name }) => name);
  return { ...plan, workloads, hasShardOrder: true };
}

/** Adds a read replica to some plans, unless a phase or fault relies on all nodes being equal. */
function withReadReplica(plan: SimPlan): SimPlan {
  const { workloads, scenario, hasDeadNodesPhase, hasCatchUpPhase, zones, nodes } = plan;
  const isScripted = scenario !== "" || hasDeadNodesPhase || hasCatchUpPhase;
  if (isScripted || hasCombinedFocus(plan) || zones > 0 || nodes > 4) return plan;
  const isDrawn = new SimRandom(plan.seed ^ 0x7265706c).chance(READ_REPLICA_CHANCE);
  return { ...plan, hasReadReplica: isDrawn && workloads.includes(READ_MODES) };
}

function withRequiredLimits(plan: SimPlan, without: Omissions): SimPlan {
  const rows = WORKLOADS.filter(({ name }) => plan.workloads.includes(name));
  const names = rows
    .flatMap((row) => row.requiredLimits ?? [])
    .filter((name) => !without.has(name));
  const values = pickLimits(plan.seed, names);
  const required = Object.fromEntries(names.map((name) => [name, values[name]]));
  return { ...plan, limits: { ...required, ...plan.limits } };
}

/** Completes a plan whose workloads have been chosen. */
export function withClientSetup(plan: SimPlan, without: Omissions): SimPlan {
  return withRequiredLimits(withReadReplica(withShardOrder(plan)), without);
}
