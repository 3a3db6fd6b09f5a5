// The types that describe the result of a simulated run.
import type { Failpoint } from "../../src/base/failpoints.ts";
import type { FaultRecord } from "../faults/fault-scheduler.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { SimPlan } from "./plan.ts";

/** A violation of a rule. */
export interface RunFinding {
  readonly rule: InvariantName;
  /** For a server that exited without justification: the error code or the failed invariant. */
  readonly cause?: string;
  readonly atMs: number;
  readonly text: string;
}

/** The result of a run. */
export interface RunReport {
  readonly plan: SimPlan;
  readonly findings: readonly RunFinding[];
  /** The checks that reached no conclusion. They do not count as passed. */
  readonly undecided: readonly string[];
  readonly faults: readonly FaultRecord[];
  readonly simulatedMs: number;
  readonly commands: number;
  readonly events: number;
  /** A hash of all events. The same seed always gives the same digest. */
  readonly digest: string;
  readonly checkCounts: ReadonlyMap<InvariantName, number>;
  /** For each checker of a workload, the number of operations that it has checked. */
  readonly checkedOperations: ReadonlyMap<string, number>;
  /** How often each failpoint was reached. */
  readonly failpoints: ReadonlyMap<Failpoint, number>;
  /** The number of crashes at each failpoint. */
  readonly crashes: ReadonlyMap<Failpoint, number>;
}
