// Runs one seed in the current process: builds its plan, runs it, and summarizes the result.
import { performance } from "node:perf_hooks";
import type { Failpoint } from "../../src/base/failpoints.ts";
import type { ServerKnobs } from "../cluster/server.ts";
import { SPLIT_FAULT } from "../faults/failpoints.ts";
import type { FaultClass } from "../faults/fault-context.ts";
import type { InvariantName } from "../invariants/names.ts";
import { LIMIT_WORKLOAD_NAMES } from "../workloads/workloads.ts";
import type { ExpectedFinding } from "./expected.ts";
import type { LimitValues } from "./limits.ts";
import {
  generateFocusedPlan,
  generatePlan,
  picksSplits,
  type SimPlan,
  withMixedEngines,
  withScenario,
  withSplits,
  withValuesOnDisk,
} from "./plan.ts";
import type { RunFinding, RunReport } from "./report.ts";
import { SimRun } from "./run.ts";
import { NoTranscript, type Transcript } from "./transcript.ts";

/**
 * The result of one seed, in a form that can be sent between processes. The fields that end in
 * "Wanted" repeat the request, so that the run can be reproduced.
 *
 * The field names are fixed, because `--json` writes them. In them, "load" is the workload, "trial"
 * is the scenario, and `looked` has the number of checks of each rule.
 */
export interface SeedReport {
  readonly seed: number;
  readonly commandsWanted: number;
  /** The name of the only kind of fault, or empty if the seed chose the faults. */
  readonly faultWanted: string;
  readonly isOnDisk: boolean;
  readonly splitsWanted: boolean;
  readonly loadWanted: string;
  readonly trialWanted: string;
  /** The scenario in the run's plan, or empty if there was none. */
  readonly trial: string;
  /** The limits that were requested explicitly. */
  readonly limitsWanted: LimitValues;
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
  readonly looked: readonly (readonly [InvariantName, number])[];
  readonly failpoints: readonly (readonly [Failpoint, number])[];
  /** The number of crashes at each failpoint. */
  readonly crashes: readonly (readonly [Failpoint, number])[];
}

/**
 * Specifies a run: a seed, and overrides for the plan that the seed generates. `load` and `trial`
 * are named after their command-line flags.
 */
export interface RunSpec {
  readonly seed: number;
  readonly commands: number;
  /** The name of the only kind of fault. If empty or absent, the seed chooses the faults. */
  readonly fault?: string;
  /** See `--on-disk`. */
  readonly onDisk?: boolean;
  /** Whether shards are split in place. If false or absent, the seed chooses. */
  readonly splits?: boolean;
  /** The name of the only workload. If empty or absent, the seed chooses the workloads. */
  readonly load?: string;
  /** The name of the scenario. If empty or absent, the seed chooses whether to have one. */
  readonly trial?: string;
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

function planOf(spec: RunSpec, without: Omissions): SimPlan {
  const { seed, commands, fault = "", onDisk = false, load = "", trial = "", limits = {} } = spec;
  const generated =
    fault === "" ? generatePlan(seed, commands) : generateFocusedPlan(seed, commands, fault);
  const withOverride = trial === "" ? generated : withScenario(generated, trial);
  const isFocused = `${fault}${load}${trial}` !== "";
  const mixed = isFocused ? withOverride : withMixedEngines(withOverride);
  const stored = onDisk ? withValuesOnDisk(withOverride) : mixed;
  const splits = spec.splits === true || fault === SPLIT_FAULT || picksSplits(stored);
  const plan = splits ? withSplits(stored) : stored;
  const small = Object.entries({ ...plan.limits, ...limits }).filter(
    ([name]) => !without.has(name),
  );
  return {
    ...plan,
    ...spec.tuning,
    knobs: { ...plan.knobs, ...spec.knobs },
    stopAt: spec.stopAt ?? [],
    limits: Object.fromEntries(small),
    backsUp: load === "" ? plan.backsUp : load === "backup",
    readsChanges: load === "" ? plan.readsChanges : load === "changes",
    scriptsFail: plan.scriptsFail || load === "script error" || load === "undone",
    ...(load !== "" && {
      onlyWorkload: load,
      limitWorkloads: LIMIT_WORKLOAD_NAMES.filter((name) => name === load),
    }),
  };
}

function summarize(report: RunReport, spec: RunSpec, wallMs: number, cpuMs: number): SeedReport {
  const { plan, findings, undecided, faults, simulatedMs, commands, events, digest } = report;
  return {
    seed: plan.seed,
    commandsWanted: spec.commands,
    faultWanted: spec.fault ?? "",
    isOnDisk: spec.onDisk === true,
    splitsWanted: spec.splits === true,
    loadWanted: spec.load ?? "",
    trialWanted: spec.trial ?? "",
    trial: plan.scenario,
    limitsWanted: spec.limits ?? {},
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
    looked: [...report.checkCounts],
    failpoints: [...report.failpoints],
    crashes: [...report.crashes],
  };
}
