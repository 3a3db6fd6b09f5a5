// The list of scenarios (`--scenario`). A scenario runs alone on a sharded cluster after the
// workloads' final reads. Other faults would make its checks inconclusive, and a clock jump of an
// hour would do the same to the workloads' checkers.
import type { LimitName } from "../../src/base/limits/limits.ts";
import {
  migrationTargetCrash,
  lateDecision,
  slowDecision,
  lostCommitReplies,
  unknownDecision,
} from "./commit-faults.ts";
import {
  allNodesDown,
  clockBehind,
  fullReplyTables,
  oneNodeDown,
  wrongClock,
} from "./expiry-faults.ts";
import { expiryOnFullDisks, SEGMENT_BYTES } from "./expiry-on-full-disks.ts";
import { idleShards } from "./idle-shards.ts";
import { killedScript } from "./killed-script.ts";
import { locksBehindScripts } from "./locks-behind-scripts.ts";
import { orderedReads } from "./ordered-reads.ts";
import { ScenarioContext, type ScenarioRun } from "./scenario-context.ts";
import { sickNode } from "./sick-node.ts";
import { fullDisks, hotKey, noQuorum } from "./waiting.ts";

/** A scripted sequence of faults, with its own clients and checks. */
export interface Scenario {
  readonly name: string;
  /** The limits that are always lowered in runs with this scenario. */
  readonly loweredLimits: readonly LimitName[];
  /** The size of the WAL's segments, if the scenario depends on it. */
  readonly segmentBytes?: number;
  /** Whether it runs only if it is requested by name, so that no seed draws it. */
  readonly isOnRequest?: true;
  run(context: ScenarioContext): Promise<void>;
}

/** All scenarios that need a sharded cluster. Each `run` function describes its scenario. */
export const SCENARIOS: readonly Scenario[] = [
  { name: "all nodes down", loweredLimits: [], run: allNodesDown },
  { name: "one node down", loweredLimits: ["sessionIdleMsMax"], run: oneNodeDown },
  {
    name: "full reply tables",
    loweredLimits: ["repliesPerSessionMax", "longRepliesBytesMax"],
    run: fullReplyTables,
  },
  { name: "wrong clock", loweredLimits: [], run: wrongClock },
  { name: "hot key", loweredLimits: [], run: hotKey },
  { name: "no quorum", loweredLimits: [], run: noQuorum },
  { name: "full disks", loweredLimits: [], run: fullDisks },
  { name: "slow commit", loweredLimits: [], run: slowDecision },
  { name: "late commit", loweredLimits: [], run: lateDecision },
  { name: "unknown commit", loweredLimits: ["commitMsMax"], run: unknownDecision },
  { name: "lost commit replies", loweredLimits: ["repliesPerSessionMax"], run: lostCommitReplies },
  { name: "migration target crash", loweredLimits: [], run: migrationTargetCrash },
  { name: "clock behind", loweredLimits: [], run: clockBehind },
  { name: "ordered reads", loweredLimits: [], run: orderedReads },
  { name: "killed script", loweredLimits: [], run: killedScript },
  { name: "sick node", loweredLimits: [], run: sickNode },
  { name: "idle shards", loweredLimits: [], run: idleShards },
  {
    name: "expiry on full disks",
    loweredLimits: [],
    segmentBytes: SEGMENT_BYTES,
    run: expiryOnFullDisks,
  },
  {
    name: "locks behind scripts",
    loweredLimits: ["speculativeBytesMax"],
    isOnRequest: true,
    run: locksBehindScripts,
  },
];

/** Runs the scenario with the given name. Does nothing if the name is empty. */
export async function runScenario(name: string, run: ScenarioRun): Promise<void> {
  const scenario = SCENARIOS.find((one) => one.name === name);
  if (scenario === undefined) return;
  const context = new ScenarioContext(run);
  // If the cluster does not become balanced, the run's final idleness check reports it.
  if (!(await context.ensureSharded())) return;
  run.log(`scenario: ${name}`);
  run.faults.healed = false;
  await scenario.run(context);
  run.faults.healed = true;
}
