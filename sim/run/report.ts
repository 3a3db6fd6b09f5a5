// What a run tells when it is over.
import type { Failpoint } from "../../src/base/failpoints.ts";
import type { Happened } from "../faults/nemesis.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { Plan } from "./plan.ts";

/** Something that must not be. */
export interface RunFinding {
  readonly rule: InvariantName;
  /** For a server that exited without justification: the error code or the failed invariant. */
  readonly cause?: string;
  readonly atMs: number;
  readonly text: string;
}

/** What came of a run. */
export interface RunReport {
  readonly plan: Plan;
  readonly findings: readonly RunFinding[];
  /** What a judge gave up on: not to be counted as fine. */
  readonly undecided: readonly string[];
  readonly faults: readonly Happened[];
  /** Simulated time, ms. */
  readonly simulatedMs: number;
  readonly commands: number;
  readonly events: number;
  /** Fingerprint of all that happened: the same seed gives the same. */
  readonly digest: string;
  readonly looked: ReadonlyMap<InvariantName, number>;
  /** How often each failpoint was reached. */
  readonly failpoints: ReadonlyMap<Failpoint, number>;
}
