// Tracks the jobs that one queue worker has claimed: renews the claims, and stores the results. A
// claim is a pending entry in the queue's consumer group, which other workers may take after
// `claimMs`. The worker, not this file, decides when a job is finished.
import { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import { yieldToLoop, type Timer } from "../../platform/clock.ts";
import { inBatches, timeOf } from "../../recipes/queue/job-ids.ts";
import {
  errorNote,
  fieldsOfEntry,
  type JobNote,
  NoteField,
  storeNotes,
} from "../../recipes/queue/job-notes.ts";
import {
  DATA_FIELD,
  fieldOf,
  ORIGIN_FIELD,
  type QueueKeys,
  WORKER_GROUP,
} from "../../recipes/queue/queue-keys.ts";
import { batchOf, isNoGroup } from "../../recipes/queue/queue-store.ts";
import { type Command, type DatabaseLink, isTemporary, RetryPolicy } from "../link.ts";
import { randomToken } from "../transactions/commit.ts";
import type { ReplyOrError, Word } from "../../resp/values.ts";
import { type FailOptions, HeldJob, type Instant, type JobResultStore } from "./job.ts";
import { delayOf } from "./options.ts";
import { reasonOf } from "./reason.ts";
import { tryDecodeJson } from "../input/json-text.ts";

/** The retry and claim settings of a queue: `QueueOptions` after validation, with defaults. */
export interface QueueRules {
  readonly attempts: number;
  readonly backoffMs: number;
  readonly maxBackoffMs: number;
  readonly claimMs: number;
}

/** An entry as `XREADGROUP ... CLAIM` returns it. `tries` counts the earlier attempts. */
export type FetchedEntry = readonly [
  id: string,
  fields: string[] | null,
  idleMs: number,
  tries: number,
];
type PendingJobEntry = readonly [id: string, worker: string, idleMs: number, tries: number];

/**
 * The fraction of `claimMs` that is both the check interval and the age at which to renew a claim.
 */
const RENEW_FRACTION = 1 / 4;
/**
 * The server must deliver a job twice more than `attempts`, because workers decide whether a crash
 * fails it: once to run it alone, and once to fail it (see `job-crash-recovery.ts`). The server's
 * own limit still stops a job whose mere fetch crashes workers.
 */
const SPARE_DELIVERIES = 2;
/** Temporary errors that can end without a change to the application. */
const TEMPORARY_CODES: ReadonlySet<string> = new Set(["BUSY", "MISCONF", "OOM", "UNBLOCKED"]);
/**
 * Deleting a consumer drops its pending jobs, which would never be delivered again. This script
 * therefore checks and deletes atomically.
 */
const REMOVE_WORKERS_SCRIPT = `
for _, each in ipairs(redis.call('XINFO', 'CONSUMERS', KEYS[1], ARGV[1])) do
  local name, pending, idle = each[2], each[4], each[6]
  if pending == 0 and (name == ARGV[2] or idle > tonumber(ARGV[3])) then
    redis.call('XGROUP', 'DELCONSUMER', KEYS[1], ARGV[1], name)
  end
end`;

/** Whether an error is temporary, so that a worker retries instead of stopping. */
export function isOutage(error: unknown): boolean {
  return isTemporary(error) || (error instanceof DbError && TEMPORARY_CODES.has(error.code));
}

export class Claims<T> implements JobResultStore {
  /** The worker's consumer name in the consumer group. */
  readonly name: string;
  /** Once this is true, commands are no longer retried during an outage. */
  isEnding = false;
  readonly #link: DatabaseLink;
  readonly #keys: QueueKeys;
  readonly #rules: QueueRules;
  readonly #onError: (error: unknown) => void;
  readonly #held = new Map<string, HeldJob<unknown>>();
  readonly #inFlight = new Set<Promise<unknown>>();
  /** The jobs that finished in this event loop iteration. They are acknowledged together. */
  #finished: { readonly jobs: HeldJob<unknown>[]; readonly stored: Promise<void> } | null = null;
  #renewTimer: Timer | null = null;
  #isRenewing = false;
  #hasLeft = false;

  /** @param onError Called with the errors of background commands. */
  constructor(
    link: DatabaseLink,
    keys: QueueKeys,
    rules: QueueRules,
    onError: (error: unknown) => void,
  ) {
    this.#link = link;
    this.#keys = keys;
    this.#rules = rules;
    this.#onError = onError;
    this.name = randomToken(link.random);
  }

  /** Builds the fetch command. Abandoned jobs and those whose backoff has elapsed come first. */
  fetchCommand(count: number, blocks: boolean): Command {
    const { jobs, failed } = this.#keys;
    const { claimMs, attempts } = this.#rules;
    const deliveries = Math.min(attempts + SPARE_DELIVERIES, Number.MAX_SAFE_INTEGER);
    const command = ["XREADGROUP", "GROUP", WORKER_GROUP, this.name, ...batchOf(count)];
    if (blocks) command.push("BLOCK", limits.queueWaitMs);
    command.push("CLAIM", claimMs, "TRIES", deliveries, "DEADLETTER", failed, "STREAMS", jobs, ">");
    return command;
  }

  now(): Instant {
    const { clock } = this.#link;
    return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  }

  /**
   * Registers the jobs of a fetch, and returns those that should run. The server may have claimed
   * them at any time after the fetch was sent. If that was long ago, this process may have been
   * paused since, so the claims are renewed first and lost jobs are omitted.
   */
  async holdAll(entries: readonly FetchedEntry[], sent: Instant): Promise<HeldJob<T>[]> {
    let [own, claimed] = [entries, sent];
    if (entries.length > 0 && this.#ageMs(sent) >= this.#rules.claimMs * RENEW_FRACTION) {
      claimed = this.now();
      const { renewed } = await this.#extend(entries.map(([id]) => id));
      own = entries.filter(([id]) => renewed.has(id));
    }
    return own.map((entry) => this.#hold(entry, claimed)).filter((job) => job !== null);
  }

  /** Registers one job. Returns null if it must not run. */
  #hold([id, fields, idleMs, tries]: FetchedEntry, claimed: Instant): HeldJob<T> | null {
    const known = this.#held.get(id);
    if (known !== undefined && (known.isDone || !known.isEnded)) {
      // This process stalled and has fetched its own job again. Do not start it a second time.
      known.claimed = claimed;
      known.isClaimed = true;
      return null;
    }
    const data = tryDecodeJson(fieldOf(fields ?? [], DATA_FIELD)) as T;
    // The server reports a job that XNACK released as idle since 1970. A much shorter idle time
    // means that the job's claim has expired instead.
    const wasAbandoned = tries > 0 && idleMs < timeOf(id) / 2;
    const origin = fieldOf(fields ?? [], ORIGIN_FIELD);
    const job = new HeldJob(this, { id, data, attempt: tries + 1, wasAbandoned, origin }, claimed);
    this.#held.set(id, job);
    this.#renewTimer ??= this.#link.scheduler.after(
      this.#rules.claimMs * RENEW_FRACTION,
      this.#onRenewTimer,
    );
    if (data !== undefined) return job;
    void job.fail(`its field "${DATA_FIELD}" is missing, or no JSON`, { retry: false });
    return null;
  }

  /** Whether the claim is still valid, so that no other worker can have received the job. */
  isOurs({ isClaimed, claimed }: HeldJob<unknown>): boolean {
    return isClaimed && this.#link.clock.monotonicMs() - claimed.monotonicMs < this.#rules.claimMs;
  }

  /**
   * Like {@link isOurs}, but also checks the wall clock, which reveals a suspended host. Running
   * jobs are not checked this way, because a jump of that clock must not abort them.
   */
  mayStart(job: HeldJob<unknown>): boolean {
    return job.isClaimed && this.#ageMs(job.claimed) < this.#rules.claimMs;
  }

  #ageMs({ monotonicMs, wallMs }: Instant): number {
    const { clock } = this.#link;
    return Math.max(clock.monotonicMs() - monotonicMs, clock.wallMs() - wallMs);
  }

  /** Sets the server's count of attempts for jobs. Returns how many of them are still ours. */
  async setAttempts(
    jobs: readonly HeldJob<T>[],
    countOf: (job: HeldJob<T>) => number,
  ): Promise<number> {
    let total = 0;
    for (const count of new Set(jobs.map(countOf))) {
      const ids = jobs
        .filter((job) => countOf(job) === count && this.mayStart(job))
        .map(({ id }) => id);
      if (ids.length === 0) continue;
      const args = [this.name, 0, ...ids, "RETRYCOUNT", count, "JUSTID"];
      const claimed = await this.#callInGroup("XCLAIM", args, RetryPolicy.ifNotRun);
      total += (claimed as string[] | null)?.length ?? 0;
    }
    return total;
  }

  async storeNotes(notes: readonly JobNote[]): Promise<void> {
    if (notes.length > 0) await this.#annotate(storeNotes(this.#keys, notes));
  }

  async readNotes(fields: readonly string[]): Promise<(string | null)[]> {
    if (fields.length === 0) return [];
    const command = ["HMGET", this.#keys.progress, ...fields];
    return (await this.#link.call(command, RetryPolicy.idempotent, false)) as (string | null)[];
  }

  /** Stops tracking a job, without notifying the database. */
  drop(job: HeldJob<unknown>): void {
    if (this.#held.get(job.id) === job) this.#held.delete(job.id);
  }

  finish(job: HeldJob<unknown>): Promise<void> {
    if (this.#finished === null) {
      const jobs: HeldJob<unknown>[] = [];
      this.#finished = { jobs, stored: this.#track(this.#acknowledge(jobs)) };
    }
    this.#finished.jobs.push(job);
    return this.#finished.stored;
  }

  fail(job: HeldJob<unknown>, reason: unknown, options: FailOptions): Promise<void> {
    return this.#track(this.#fail(job, reason, options));
  }

  async storeProgress({ id }: HeldJob<unknown>, text: string): Promise<void> {
    // The field expires, so that the progress of a dead worker is removed.
    const expiry = ["PX", limits.queueProgressMs];
    await this.#annotate(["HSETEX", this.#keys.progress, ...expiry, "FIELDS", 1, id, text]);
  }

  /**
   * Writes progress or notes (see `job-notes.ts`). A temporary error, such as full memory, is only
   * reported, because jobs must run anyway.
   */
  async #annotate(command: Command): Promise<void> {
    await this.#link.call(command, RetryPolicy.idempotent, false).catch((error: unknown) => {
      if (!isOutage(error)) throw error;
      this.#onError(error);
    });
  }

  /** Releases jobs that were not started, without counting an attempt. */
  async release(ids: readonly string[]): Promise<void> {
    await inBatches(ids, async (some) =>
      Number(await this.#callInGroup("XNACK", ["SILENT", ...idArgs(some)], RetryPolicy.ifNotRun)),
    );
  }

  /**
   * Releases stray jobs: those that the server lists as ours, but whose fetch reply was not read.
   */
  async releaseStrays(): Promise<void> {
    const known = new Set(this.#held.keys());
    const ids = (await this.#pending()).map(([id]) => id);
    await this.release(ids.filter((id) => !known.has(id)));
  }

  /** Removes long-idle workers from the consumer group, and this worker too if it has left. */
  async removeIdleWorkers(): Promise<void> {
    const { jobs } = this.#keys;
    // If the group does not exist, there is nothing to remove.
    if ((await this.#callInGroup("XPENDING", [], RetryPolicy.idempotent)) === null) return;
    const args = [WORKER_GROUP, this.#hasLeft ? this.name : "", limits.queueWorkerIdleMs];
    const command = ["EVAL", REMOVE_WORKERS_SCRIPT, 1, jobs, ...args];
    try {
      await this.#link.call(command, RetryPolicy.idempotent, false);
    } catch (error) {
      // If this user may not run scripts, the cleanup is left to a worker whose user may.
      if (!(error instanceof DbError) || error.code !== "NOPERM") throw error;
    }
  }

  /** Aborts the unfinished jobs, and waits until the results of the others are stored. */
  async leave(): Promise<void> {
    this.#hasLeft = true;
    this.#renewTimer?.cancel();
    for (const job of this.#held.values()) if (!job.isEnded) job.lose("the database was closed");
    await this.settled();
  }

  /** Resolves when the results of all jobs that have ended are stored. */
  async settled(): Promise<void> {
    while (this.#inFlight.size > 0) await Promise.allSettled(this.#inFlight);
  }

  async #acknowledge(jobs: readonly HeldJob<unknown>[]): Promise<void> {
    await yieldToLoop(this.#link.scheduler);
    this.#finished = null;
    const ids = jobs.map(({ id }) => id);
    try {
      await inBatches(ids, async (some) => {
        await this.#retryDuringOutage(() =>
          this.#callInGroup("XACKDEL", idArgs(some), RetryPolicy.idempotent),
        );
        return some.length;
      });
      if (jobs.some((job) => job.hasNotes)) await this.#clearNotes(jobs);
    } finally {
      for (const job of jobs) this.drop(job);
    }
  }

  async #fail(job: HeldJob<unknown>, reason: unknown, options: FailOptions): Promise<void> {
    const { attempts, backoffMs, maxBackoffMs } = this.#rules;
    const { retry = true } = options;
    const text = reasonOf(reason);
    const backoff = Math.min(maxBackoffMs, backoffMs * 2 ** Math.min(job.attempt - 1, 63));
    const pauseMs = delayOf(options) ?? backoff;
    const args = [
      ...[retry ? "FAIL" : "FATAL", ...idArgs([job.id])],
      ...(retry ? ["DELAY", pauseMs] : ["RETRYCOUNT", job.countedAttempts]),
      ...["TRIES", attempts, "DEADLETTER", this.#keys.failed, "REASON", text],
    ];
    const isFinal = !retry || job.attempt >= attempts;
    try {
      if (!isFinal && this.isOurs(job)) {
        const retryAtMs = Math.round(this.#link.clock.wallMs()) + pauseMs;
        const command = ["HDEL", this.#keys.progress, job.id];
        await Promise.all([
          this.storeNotes([errorNote(job.id, { reason: text, retryAtMs })]),
          job.hasNotes && this.#annotate(command),
        ]);
      }
      // A late or duplicate XNACK would take the job from the next worker. If none is sent, the job
      // is delivered again when its claim expires.
      if (!this.isOurs(job)) return;
      await this.#callInGroup("XNACK", args, RetryPolicy.ifNotRun);
      if (isFinal) await this.#clearNotes([job]);
    } finally {
      this.drop(job);
    }
  }

  async #clearNotes(jobs: readonly HeldJob<unknown>[]): Promise<void> {
    const fields = jobs
      .filter((job) => job.hasNotes)
      .flatMap(({ id, origin, isDone }) => {
        // The note of a job that failed again may already belong to its next retry.
        const isLast = origin !== undefined && isDone;
        return fieldsOfEntry(id).concat(isLast ? [NoteField.retried(origin)] : []);
      });
    await inBatches(fields, async (some) => {
      const command = ["HDEL", this.#keys.progress, ...some];
      return Number(await this.#link.call(command, RetryPolicy.idempotent, false));
    });
  }

  readonly #onRenewTimer = (): void => {
    this.#renewTimer = null;
    if (this.#held.size === 0) return;
    const renewMs = this.#rules.claimMs * RENEW_FRACTION;
    this.#renewTimer = this.#link.scheduler.after(renewMs, this.#onRenewTimer);
    const now = this.now();
    const open = [...this.#held.values()].filter((job) => job.isClaimed && !job.isEnded);
    for (const job of open)
      if (!this.isOurs(job)) job.lose("the claim on the job was not renewed in time");
    const due = open.filter((job) => job.isClaimed && this.#ageMs(job.claimed) >= renewMs);
    if (due.length > 0 && !this.#isRenewing) void this.#track(this.#renew(due, now));
  };

  async #renew(jobs: readonly HeldJob<unknown>[], sent: Instant): Promise<void> {
    this.#isRenewing = true;
    try {
      const { owned, renewed } = await this.#extend(jobs.map(({ id }) => id));
      for (const job of jobs) {
        if (renewed.has(job.id)) job.claimed = sent;
        else if (!job.isEnded && !owned.has(job.id))
          job.lose("the job was removed or was claimed by another worker");
      }
    } finally {
      this.#isRenewing = false;
    }
  }

  /**
   * Renews claims. `XCLAIM` takes a job from any worker, so it is sent only for jobs that were just
   * seen to be ours, with their idle time as the minimum. A job that another worker has claimed
   * since is less idle, and is skipped.
   */
  async #extend(ids: readonly string[]): Promise<Record<"owned" | "renewed", Set<string>>> {
    const idle = new Map((await this.#pending()).map(([id, , idleMs]) => [id, idleMs]));
    const renewed = new Set<string>();
    const open = ids.filter((id) => idle.has(id) && this.#held.get(id)?.isEnded !== true);
    await inBatches(open, async (some) => {
      const args = [this.name, Math.min(...some.map((id) => idle.get(id)!)), ...some, "JUSTID"];
      const reply = await this.#callInGroup("XCLAIM", args, RetryPolicy.idempotent);
      for (const id of (reply ?? []) as string[]) renewed.add(id);
      return some.length;
    });
    return { owned: new Set(idle.keys()), renewed };
  }

  /** Returns the jobs that the server lists as pending for this worker. */
  async #pending(): Promise<PendingJobEntry[]> {
    const all: PendingJobEntry[] = [];
    for (let from = "-"; ; from = `(${all.at(-1)![0]}`) {
      const args = [from, "+", limits.queueBatchMax, this.name];
      const page = ((await this.#callInGroup("XPENDING", args, RetryPolicy.idempotent)) ??
        []) as PendingJobEntry[];
      all.push(...page);
      if (page.length < limits.queueBatchMax) return all;
    }
  }

  /** Runs a consumer group command. Returns null if the queue was deleted, along with its jobs. */
  async #callInGroup(
    name: string,
    args: readonly Word[],
    retry: RetryPolicy,
  ): Promise<ReplyOrError> {
    try {
      return await this.#link.call([name, this.#keys.jobs, WORKER_GROUP, ...args], retry, false);
    } catch (error) {
      if (isNoGroup(error)) return null;
      throw error;
    }
  }

  async #retryDuringOutage(run: () => Promise<unknown>): Promise<unknown> {
    for (;;) {
      try {
        return await run();
      } catch (error) {
        if (this.isEnding || !isOutage(error)) throw error;
        this.#onError(error);
        await this.#link.pause(limits.queueOutagePauseMs);
      }
    }
  }

  /** Tracks background work, and reports its errors to the worker, so callers need not await it. */
  #track(work: Promise<void>): Promise<void> {
    const over = work.catch(this.#onError).finally(() => this.#inFlight.delete(over));
    this.#inFlight.add(over);
    // Until the worker has left, it keeps the process alive itself.
    if (this.#hasLeft) void this.#link.keepAlive(over);
    return work;
  }
}

function idArgs(ids: readonly string[]): Word[] {
  return ["IDS", ids.length, ...ids];
}
