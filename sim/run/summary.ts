// Aggregates the reports of many seeds, and formats the totals and the failures.
import { FAILPOINTS } from "../../src/base/failpoints.ts";
import { FAILPOINT_FAULT, SPLIT_FAULT } from "../faults/failpoints.ts";
import { FAULT_CLASSES } from "../faults/fault-context.ts";
import { AIMED_FAULTS } from "../faults/aimed.ts";
import { FAULTS } from "../faults/fault-scheduler.ts";
import { PAIR_FAULTS } from "../faults/pairs.ts";
import { ZONE_FAULT } from "../faults/zones.ts";
import { INVARIANTS } from "../invariants/names.ts";
import { formatRule } from "./expected.ts";
import { LIMIT_NAMES, formatLimits } from "./limits.ts";
import type { Omissions, RunSpec, SeedReport } from "./run-seed.ts";
import type { RunFinding } from "./report.ts";

const KINDS = [...FAULTS, ...PAIR_FAULTS, ...AIMED_FAULTS];
/** The faults that a run sets up itself. All of them affect processes. */
const RUN_FAULTS = [ZONE_FAULT.name, FAILPOINT_FAULT, SPLIT_FAULT];

/** A short run can end before a checker has anything to check, but not this many of them. */
const IDLE_RUNS_MAX = 40;

/** The totals over all seeds of one invocation. `--json` writes them. */
export class SeedSummary {
  seeds = 0;
  failed = 0;
  undecided = 0;
  /** The number of runs in which a shard was split. */
  splits = 0;
  commands = 0;
  events = 0;
  simulatedMs = 0;
  /** The highest number of events of any run. */
  eventsMax = 0;
  /** The CPU time of the runs, summed over all processes. */
  cpuMs = 0;
  readonly faults: Map<string, number> = new Map(
    [...KINDS.map(({ name }) => name), ...RUN_FAULTS].map((name) => [name, 0]),
  );
  readonly failpoints: Map<string, number> = new Map(FAILPOINTS.map((name) => [name, 0]));
  /** For each failpoint, the number of processes that were crashed there. */
  readonly crashes: Map<string, number> = new Map();
  /** For each limit, the number of runs in which it was lowered. */
  readonly limits: Map<string, number> = new Map();
  readonly workloads: Map<string, number> = new Map();
  readonly scenarios: Map<string, number> = new Map();
  /** How often each rule was checked. */
  readonly checks: Map<string, number> = new Map(INVARIANTS.map((name) => [name, 0]));
  /** For each checker of a workload, the runs that had it, and the operations that it checked. */
  readonly checkerRuns: Map<string, number> = new Map();
  readonly checkedOperations: Map<string, number> = new Map();

  /** The checkers that had many runs and never checked anything. They do not count as passed. */
  get idleCheckers(): string[] {
    return [...this.checkerRuns]
      .filter(([name, runs]) => runs > IDLE_RUNS_MAX && this.checkedOperations.get(name) === 0)
      .map(([name]) => name);
  }

  add(report: SeedReport): void {
    this.seeds++;
    if (report.findings.length > 0) this.failed++;
    this.undecided += report.undecided.length;
    if (report.failpoints.some(([name, hits]) => name === "split.target.created" && hits > 0))
      this.splits++;
    this.commands += report.commands;
    this.events += report.events;
    this.simulatedMs += report.simulatedMs;
    this.cpuMs += report.cpuMs;
    this.eventsMax = Math.max(this.eventsMax, report.events);
    for (const name of report.workloads) addTo(this.workloads, name, 1);
    for (const name of LIMIT_NAMES) if (name in report.limits) addTo(this.limits, name, 1);
    if (report.scenario !== "") addTo(this.scenarios, report.scenario, 1);
    for (const { name } of report.faults) addTo(this.faults, name, 1);
    for (const [rule, count] of report.checks) addTo(this.checks, rule, count);
    for (const [name, count] of report.checkedOperations) {
      addTo(this.checkerRuns, name, 1);
      addTo(this.checkedOperations, name, count);
    }
    for (const [name, count] of report.failpoints) addTo(this.failpoints, name, count);
    for (const [name, count] of report.crashes) addTo(this.crashes, name, count);
  }

  /** JSON has no maps, so the counts become objects. */
  toJSON(): Record<string, unknown> {
    const plain = (value: unknown): unknown =>
      value instanceof Map ? Object.fromEntries(value) : value;
    return Object.fromEntries(Object.entries(this).map(([name, value]) => [name, plain(value)]));
  }

  /** Formats the totals. `wallMs` is the elapsed time of the whole invocation. */
  format(wallMs: number, jobs: number): string {
    const hours = (this.simulatedMs / 3_600_000).toFixed(2);
    const each = (total: number): string => (total / this.seeds).toFixed(0);
    // The rules of workloads are checked once for each run, and are not counted.
    const checked = [...this.checks].filter(([, count]) => count > 0);
    const lines = [
      `workloads    ${formatCounts(this.workloads)}`,
      ...this.#faultLines(),
      `splits       in ${this.splits} seeds`,
      `scenarios    ${formatCounts(this.scenarios)}`,
      `limits       ${formatCounts(this.limits)}`,
      ...this.#failpointLines(),
      `invariants   ${checked.map(([rule, count]) => `${rule} ${count}`).join("; ")}`,
      `simulated    ${hours} h in ${(wallMs / 1000).toFixed(1)} s, with ${jobs} processes`,
      `per seed     ${each(this.cpuMs)} ms of CPU time, ${each(this.commands)} commands, ` +
        `${each(this.events)} events (at most ${this.eventsMax})`,
      `seeds        ${this.seeds}, ${this.failed} failed, ${this.undecided} undecided`,
    ];
    return lines.join("\n");
  }

  #failpointLines(): string[] {
    const counts = [...this.failpoints];
    const missed = counts.filter(([, count]) => count === 0).map(([name]) => name);
    const reached = counts.length - missed.length;
    return [
      `failpoints   ${reached} of ${counts.length} reached` +
        (missed.length === 0 ? "" : `; never: ${missed.join(", ")}`),
      `             ${counts.map(([name, count]) => `${name} ${count}`).join(", ")}`,
      `crashes at   ${formatCounts(this.crashes)}`,
    ];
  }

  #faultLines(): string[] {
    return FAULT_CLASSES.map((kind) => {
      const names = KINDS.filter((fault) => fault.kind === kind).map(({ name }) => name);
      if (kind === "process") names.push(...RUN_FAULTS);
      const counts = names.map((name) => `${name} ${this.faults.get(name)}`);
      const total = names.reduce((sum, name) => sum + this.faults.get(name)!, 0);
      return `${kind.padEnd(12)} ${total} faults: ${counts.join(", ")}`;
    });
  }
}

function formatCounts(counts: ReadonlyMap<string, number>): string {
  return [...counts].map(([name, count]) => `${name} ${count}`).join(", ");
}

function addTo(counts: Map<string, number>, name: string, count: number): void {
  counts.set(name, (counts.get(name) ?? 0) + count);
}

/** Returns the command that reproduces a run. */
export function commandOf(spec: RunSpec): string {
  const named = (flag: string, name = ""): string[] => (name === "" ? [] : [`${flag} "${name}"`]);
  const flags = [
    ...(spec.short === true ? ["--short"] : []),
    `--seed ${spec.seed}`,
    ...(spec.commands === undefined ? [] : [`--commands ${spec.commands}`]),
    ...(spec.onDisk === true ? ["--on-disk"] : []),
    ...(spec.splits === true ? ["--splits"] : []),
    ...named("--fault", spec.fault),
    ...named("--workload", spec.workload),
    ...named("--scenario", spec.scenario),
    ...Object.entries(spec.limits ?? {}).map(([name, value]) => `--limit ${name}=${value}`),
  ];
  return `npm run sim -- ${flags.join(" ")} --trace`;
}

/** Formats a failed seed. The first line has the command that reproduces it. */
export function formatFailure(report: SeedReport, without: Omissions): string {
  const { seed, spec, findings, schedule, nodes, workloads } = report;
  const omitted = without.size === 0 ? "" : ` (without ${without.size} that do not matter)`;
  return [
    `seed ${seed} FAILED: ${commandOf(spec)}`,
    `${nodes} nodes; workloads: ${workloads.join(", ")}`,
    `lowered limits: ${formatLimits(report.limits) || "none"}; faults${omitted}:`,
    ...schedule.map((line) => `  ${line}`),
    ...(report.scenario === "" ? [] : [`  then the scenario "${report.scenario}"`]),
    ...findings.map(formatFinding),
  ].join("\n");
}

/** Formats one finding, with its simulated time. */
export function formatFinding(finding: RunFinding): string {
  return `at ${finding.atMs.toFixed(0)} ms: ${formatRule(finding)}: ${finding.text}`;
}
