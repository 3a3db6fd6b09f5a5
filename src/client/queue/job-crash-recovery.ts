// Decides how jobs run after their worker died. A crash does not show which job caused it, so a job
// fails permanently for a crash only if it ran alone (see docs/guides/queues.md).
import { errorNote, type JobNote, NoteField } from "../../recipes/queue/job-notes.ts";
import type { Claims } from "./claims.ts";
import type { HeldJob } from "./job.ts";

const WORKER_DIED = "its worker died or stopped responding during the attempt";
/**
 * Most crashes are not caused by a job, and running jobs one by one is slow. So the second attempt
 * still runs concurrently, provided that enough attempts remain.
 */
const ALONE_FROM_ATTEMPT = 3;

/** The fetched jobs that should run, divided by whether they may run concurrently. */
export interface RunPlan<T> {
  readonly together: readonly HeldJob<T>[];
  /** Each of these must run while the worker has no other job running. */
  readonly alone: readonly HeldJob<T>[];
}

export class JobCrashRecovery<T> {
  readonly #claims: Claims<T>;
  readonly #tries: number;
  /** With a concurrency of 1, every job runs alone. */
  readonly #isSerial: boolean;

  constructor(claims: Claims<T>, tries: number, concurrency: number) {
    this.#claims = claims;
    this.#tries = tries;
    this.#isSerial = concurrency === 1;
  }

  /**
   * Decides which jobs run alone. Sends no command unless a job was abandoned or is on its last
   * attempt.
   */
  async plan(fetched: readonly HeldJob<T>[]): Promise<RunPlan<T>> {
    if (this.#tries > 1 && fetched.every((job) => job.attempt === 1))
      return { together: fetched, alone: [] };
    await this.#failCulprits(fetched.filter((job) => job.attempt > this.#tries));
    const jobs = fetched.filter((job) => !job.isEnded);
    const alone = this.#isSerial ? [] : jobs.filter((job) => this.#isSuspect(job));
    // The fetch counted an attempt. Undo that until the job starts, because an earlier job may
    // crash this worker first.
    await this.#claims.setAttempts(alone, (job) => job.attempt - 1);
    const died = { reason: WORKER_DIED, retryAtMs: null };
    await this.#claims.storeNotes([
      ...jobs.filter((job) => job.wasAbandoned).map((job) => errorNote(job.id, died)),
      ...(this.#isSerial ? jobs.flatMap((job) => this.#noteAlone(job)) : []),
    ]);
    return { together: jobs.filter((job) => !alone.includes(job)), alone };
  }

  /** Counts the attempt of a job that is about to run alone. Returns false if the job was lost. */
  async beginAlone(job: HeldJob<T>): Promise<boolean> {
    if ((await this.#claims.setAttempts([job], () => job.attempt)) === 0) return false;
    await this.#claims.storeNotes(this.#noteAlone(job));
    return true;
  }

  #isSuspect({ attempt, wasAbandoned }: HeldJob<T>): boolean {
    if (attempt > this.#tries) return true;
    return wasAbandoned && attempt >= Math.min(ALONE_FROM_ATTEMPT, this.#tries - 1);
  }

  /**
   * Returns a note (see `job-notes.ts`) that the job runs alone. Only the last attempt needs one,
   * because earlier attempts are retried anyway.
   */
  #noteAlone(job: HeldJob<T>): JobNote[] {
    if (job.attempt < this.#tries) return [];
    job.hasNotes = true;
    return [[NoteField.alone(job.id), String(job.attempt)]];
  }

  /**
   * Among jobs without attempts left, fails those that ran alone. The others get one more attempt.
   */
  async #failCulprits(jobs: readonly HeldJob<T>[]): Promise<void> {
    const notes = await this.#claims.readNotes(jobs.map(({ id }) => NoteField.alone(id)));
    for (const [at, job] of jobs.entries()) {
      if (notes[at] !== String(job.attempt - 1)) continue;
      job.countedAttempts = job.attempt - 1;
      void job.fail(WORKER_DIED, { retry: false });
    }
  }
}
