// Checks a job queue. Each job is stored once, is not delivered before it is due or after it is
// acknowledged, and ends up acknowledged or as a dead letter.
import type { Finding, CheckResult } from "./history.ts";

/** What the producers and workers observed. Times are real time, in ms. */
export interface JobHistory {
  /** The ID from each successful XADD, with the job that it was sent for. */
  readonly added: { readonly job: string; readonly id: string }[];
  /** Each delivered entry, with the times at which the read was invoked and returned. */
  readonly delivered: { readonly id: string; readonly invokedAt: number; readonly at: number }[];
  /**
   * Each XACK that did not fail, with the time of its reply, or Infinity if it is indeterminate.
   */
  readonly acknowledged: { readonly id: string; readonly at: number }[];
  /** For each job, the earliest time at which a worker may receive it. */
  readonly notBefore: Map<string, number>;
  /**
   * The job of each entry in the final queue, by ID. `dead` has the final dead letters, with their
   * original IDs.
   */
  readonly stored: Map<string, string>;
  readonly dead: { readonly job: string; readonly id: string }[];
}

export function emptyJobHistory(): JobHistory {
  const [notBefore, stored] = [new Map<string, number>(), new Map<string, string>()];
  return { added: [], delivered: [], acknowledged: [], notBefore, stored, dead: [] };
}

/** Checks the history of a queue that has been drained. O(n). */
export function checkJobs(history: JobHistory): CheckResult {
  const { added, delivered, acknowledged, notBefore, stored, dead } = history;
  const findings: Finding[] = [];
  const report = (rule: string, what: string): void =>
    void findings.push({ rule, text: `${rule}: ${what}` });
  const jobs = new Map(stored);
  const deadIds = new Set<string>();
  for (const { job, id } of dead) {
    if (deadIds.has(id)) report("duplicate dead letter", id);
    deadIds.add(id);
    jobs.set(id, job);
  }
  const ids = new Map<string, string>();
  for (const [id, job] of jobs) {
    if (ids.has(job)) report("stored twice", `${job} as ${ids.get(job)} and ${id}`);
    ids.set(job, id);
  }
  for (const { job, id } of added) if (jobs.get(id) !== job) report("lost job", `${job} as ${id}`);
  const doneAt = new Map<string, number>();
  for (const { id, at } of acknowledged) doneAt.set(id, Math.min(at, doneAt.get(id) ?? Infinity));
  for (const { id, invokedAt, at } of delivered) {
    if (invokedAt > (doneAt.get(id) ?? Infinity))
      report("delivered after completion", `${id} at ${invokedAt}`);
    const earlyMs = (notBefore.get(jobs.get(id) ?? "") ?? 0) - at;
    if (earlyMs > 0) report("delivered early", `${id} by ${Math.ceil(earlyMs)} ms`);
  }
  for (const id of jobs.keys()) {
    if (!doneAt.has(id) && !deadIds.has(id)) report("neither completed nor a dead letter", id);
  }
  return { checkedCount: added.length + delivered.length, findings, undecided: [] };
}
