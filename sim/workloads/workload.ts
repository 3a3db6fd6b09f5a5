// The interface of a workload, which generates client operations, records their history and checks
// it. Each workload has its own keys and is checked separately.
import type { InvariantName } from "../invariants/names.ts";
import type { CheckResult } from "../checkers/history.ts";
import type { WorkloadClient } from "./client.ts";

export interface Workload {
  readonly name: string;
  /** The rule under which the workload's findings are reported. */
  readonly rule: InvariantName;
  /**
   * The errors that the workload's commands may cause. Any other error is a finding, unless it
   * reports that the cluster is unavailable (see error-replies.ts).
   */
  readonly expectedErrors?: readonly RegExp[];
  /** Sets up the initial data. One client runs it before the faults start. */
  prepare?(client: WorkloadClient): Promise<void>;
  /**
   * Performs and records one client action. Returns how much it counts toward the run's command
   * budget, which is usually the number of commands sent.
   */
  step(client: WorkloadClient): Promise<number>;
  /**
   * Performs the final reads after all faults have ended, so that the checkers can detect lost
   * writes.
   */
  readAll(client: WorkloadClient): Promise<void>;
  /** Checks the recorded history. */
  check(): CheckResult[];
}
