// Runs one seed in the current process: builds its plan, runs it, and summarizes the result.
import { performance } from "node:perf_hooks";
import type { Failpoint } from "../../src/base/failpoints.ts";
import type { ServerKnobs } from "../cluster/server.ts";
import { SPLIT_FAULT } from "../faults/failpoints.ts";
import type { FaultClass } from "../faults/fault-context.ts";
import type { InvariantName } from "../invariants/names.ts";
import { withClientSetup } from "./client-setup.ts";
import type { ExpectedFinding } from "./expected.ts";
import type { LimitValues } from "./limits.ts";
import {
  generateBasePlan,
  generatePlan,
  picksSplits,
  type SimPlan,
  withMemberCases,
  withMixedEngines,
  withOnlyFault,
  withScenario,
  withSickness,
  withSplits,
  withValuesOnDisk,
} from "./plan.ts";
import type { RunFinding, RunReport } from "./report.ts";
import { SimRun } from "./run.ts";
import { shortened } from "./short-plan.ts";
import { NoTranscript, type Transcript } from "./transcript.ts";
import { forbidsEviction, needsShards, pickWorkloads, withWorkloads } from "./workloads.ts";

/** The number of commands per client, unless a run specifies it. */
export const DEFAULT_COMMANDS = { long: 1_000, short: 60 } as const;

/** The result of one seed, in a form that can be sent between processes. `--json` writes it. */
export interface SeedReport {
  readonly seed: number;
  /** The request, with which the run can be reproduced. */
  readonly spec: RunSpec;
  readonly workloads: readonly string[];
  /** The scenario in the run's plan, or empty if there was none. */
  readonly scenario: string;
  /** All limits that were lowered. */
  readonly limits: LimitValues;
  readonly nodes: number;
  readonly findings: readonly RunFinding[];
  readonly undecided: readonly string[];
  /** The faults of the run, one per line. */
  readonly schedule: readonly string[];
  readonly faults: readonly { readonly name: string; readonly kind: FaultClass }[];
  readonly simulatedMs: number;
  readonly wallMs: number;
  /** The CPU time of the whole process during the run. */
  readonly cpuMs: number;
  readonly commands: number;
  readonly events: number;
  readonly digest: string;
  /** How often each rule was checked. */
  readonly checks: readonly (readonly [InvariantName, number])[];
  readonly checkedOperations: readonly (readonly [string, number])[];
  readonly failpoints: readonly (readonly [Failpoint, number])[];
  /** The number of crashes at each failpoint. */
  readonly crashes: readonly (readonly [Failpoint, number])[];
}

/** Specifies a run: a seed, and overrides for the plan that the seed generates. */
export interface RunSpec {
  readonly seed: number;
  /** Whether the run is short. See short-plan.ts. */
  readonly short?: boolean;
  readonly commands?: number;
  /** The name of the only kind of fault. If empty or absent, the seed chooses the faults. */
  readonly fault?: string;
  /** See `--on-disk`. */
  readonly onDisk?: boolean;
  /** Whether shards are split in place. If false or absent, the seed chooses. */
  readonly splits?: boolean;
  /** The name of the only workload. If empty or absent, the seed chooses the workloads. */
  readonly workload?: string;
  /** The name of the scenario. If empty or absent, the seed chooses whether to have one. */
  readonly scenario?: string;
  /** Limit values that override those which the seed chooses. */
  readonly limits?: LimitValues;
  /** Server settings that override those which the seed chooses. */
  readonly knobs?: Partial<ServerKnobs>;
  /** Parts of the plan that override those which the seed chooses. */
  readonly tuning?: PlanTuning;
  /** The run stops at the first of these findings. */
  readonly stopAt?: readonly ExpectedFinding[];
}

/** The parts of a plan that determine how often the race window of a rare bug opens. */
export type PlanTuning = Partial<
  Pick<
    SimPlan,
    | "faultNames"
    | "nodes"
    | "replicationFactor"
    | "workMsMax"
    | "clients"
    | "thinkMs"
    | "replyTimeoutMs"
    | "faultEveryMs"
    | "delayMs"
    | "diskMs"
  >
>;

/** The faults (by number) and lowered limits (by name) to omit when a failure is minimized. */
export type Omissions = ReadonlySet<number | string>;

/** Runs a seed. An error in the simulator is a failure too, because it hides any later finding. */
export async function runSeed(
  spec: RunSpec,
  without: Omissions = new Set(),
  transcript: Transcript = new NoTranscript(),
): Promise<SeedReport> {
  const startedMs = performance.now();
  const cpuBefore = process.cpuUsage();
  const report = await new SimRun(planOf(spec, without), transcript, without).run();
  const { user, system } = process.cpuUsage(cpuBefore);
  return summarize(report, spec, performance.now() - startedMs, (user + system) / 1000);
}

function generatedPlanOf({ seed, short = false, fault = "", commands }: RunSpec): SimPlan {
  const count = commands ?? DEFAULT_COMMANDS[short ? "short" : "long"];
  if (!short && fault === "") return withSickness(generatePlan(seed, count));
  const base = generateBasePlan(seed, count);
  const plan = short ? { ...shortened(base), commands: count } : base;
  return fault === "" ? withSickness(plan) : withOnlyFault(plan, fault);
}

/** Returns the plan of a run. It does not depend on whether a bug is injected. */
export function planOf(spec: RunSpec, without: Omissions = new Set()): SimPlan {
  const { fault = "", onDisk = false, workload = "", scenario = "", limits = {} } = spec;
  const drawn = generatedPlanOf(spec);
  const generated = fault === "" && scenario === "" ? withMemberCases(drawn) : drawn;
  const withOverride = scenario === "" ? generated : withScenario(generated, scenario);
  const mixed = scenario === "" ? withMixedEngines(withOverride) : withOverride;
  const stored = onDisk ? withValuesOnDisk(withOverride) : mixed;
  const splits = spec.splits === true || fault === SPLIT_FAULT || picksSplits(stored);
  const chosen = splits ? withSplits(stored) : stored;
  const lowered = Object.entries({ ...chosen.limits, ...limits }).filter(
    ([name]) => !without.has(name),
  );
  const memory =
    forbidsEviction(workload) && ({ maxMemoryBytes: 0, maxMemoryPolicy: "noeviction" } as const);
  const plan = {
    ...chosen,
    reshards: chosen.reshards || needsShards(workload),
    ...spec.tuning,
    knobs: { ...chosen.knobs, ...memory, ...spec.knobs },
    stopAt: spec.stopAt ?? [],
    limits: Object.fromEntries(lowered),
  };
  const workloads = workload === "" ? pickWorkloads(plan) : [workload];
  return withClientSetup(withWorkloads(plan, workloads, without), without);
}

function summarize(report: RunReport, spec: RunSpec, wallMs: number, cpuMs: number): SeedReport {
  const { plan, findings, undecided, faults, simulatedMs, commands, events, digest } = report;
  return {
    seed: plan.seed,
    spec,
    workloads: plan.workloads,
    scenario: plan.scenario,
    limits: plan.limits,
    nodes: plan.nodes,
    findings,
    undecided,
    schedule: faults.map(
      ({ number, what, fromMs, toMs }) =>
        `${fromMs.toFixed(0)}..${toMs.toFixed(0)} ms #${number} ${what}`,
    ),
    faults: faults.map(({ name, kind }) => ({ name, kind })),
    simulatedMs,
    wallMs,
    cpuMs,
    commands,
    events,
    digest,
    checks: [...report.checkCounts],
    checkedOperations: [...report.checkedOperations],
    failpoints: [...report.failpoints],
    crashes: [...report.crashes],
  };
}
