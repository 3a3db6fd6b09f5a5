// A job that a worker has claimed: its public interface, and the worker's internal state for it.
import { DbError } from "../../base/errors.ts";
import { checkQueueOptions, delayOf } from "./options.ts";
import { HANDLER, limitArguments } from "../input/argument-limits.ts";
import { aBoolean, aNumber } from "../input/checks.ts";
import { encodeJson } from "../input/json-text.ts";
import { contradiction } from "../input/options.ts";

/** Options of {@link Job.fail}. */
export interface FailOptions {
  /** If false, the job fails permanently even if it has attempts left. Default: true. */
  readonly retry?: boolean;
  /** The delay before the next attempt, in milliseconds. Default: the queue's backoff. */
  readonly delayMs?: number;
}

/** A job that was delivered to a worker. Only the first call of `done` or `fail` has an effect. */
export interface Job<T> {
  /**
   * The ID that `add` returned. It stays the same across attempts, but `retryFailed` changes it.
   */
  readonly id: string;
  /** The data that was passed to `add`. */
  readonly data: T;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  /** Aborts with `JOB_LOST` if the job was removed or another worker may have claimed it. */
  readonly signal: AbortSignal;
  /**
   * Stores the job's progress, which `Queue.progress` returns.
   *
   * @throws DbError `BAD_CALL` if JSON cannot represent the value.
   */
  progress(value: unknown): Promise<void>;
  /**
   * Marks the job as completed, and resolves when that is stored. In a `for await` loop, call it
   * before `break`, because leaving the loop otherwise fails the attempt.
   */
  done(): Promise<void>;
  /**
   * Marks this attempt as failed, and resolves when that is stored. The job is retried if it has
   * attempts left.
   *
   * @param reason An error or a string, which is stored as the failure reason.
   * @throws DbError `BAD_CALL` for an invalid option.
   */
  fail(reason: unknown, options?: FailOptions): Promise<void>;
}

/** Stores the results and the progress of jobs in the database. */
export interface JobResultStore {
  finish(job: HeldJob<unknown>): Promise<void>;
  fail(job: HeldJob<unknown>, reason: unknown, options: FailOptions): Promise<void>;
  storeProgress(job: HeldJob<unknown>, text: string): Promise<void>;
}

/** A time on both local clocks. Only the wall clock advances while the host is suspended. */
export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** What a fetch returned about a job. */
export interface JobDelivery<T> {
  readonly id: string;
  readonly data: T;
  readonly attempt: number;
  /** The previous attempt ended without a result, because its worker died or stalled. */
  readonly wasAbandoned: boolean;
  /** The ID that `add` returned, if `retryFailed` has added the job again. */
  readonly origin: string | undefined;
}

/** A job from its fetch until its result is stored in the database. */
export class HeldJob<T> implements Job<T> {
  readonly id: string;
  readonly data: T;
  readonly attempt: number;
  readonly wasAbandoned: boolean;
  readonly origin: string | undefined;
  /** The server created or last renewed the claim no earlier than this. */
  claimed: Instant;
  /** The number of attempts to record if the job fails permanently now. */
  countedAttempts: number;
  /** False if another worker may have claimed the job. */
  isClaimed = true;
  isDone = false;
  /** Whether the queue's progress hash may have fields for this job. */
  hasNotes: boolean;
  readonly #store: JobResultStore;
  /** Created lazily, because most jobs never use it and it costs more than the rest of the job. */
  #lost: AbortController | null = null;
  #ending: Promise<void> | null = null;

  static {
    // These throw, because a loop may leave the result of `done` or `fail` unawaited.
    limitArguments("job", this.prototype, { progress: 1 }, { done: HANDLER, fail: 2 });
  }

  constructor(store: JobResultStore, delivery: JobDelivery<T>, claimed: Instant) {
    this.#store = store;
    this.id = delivery.id;
    this.data = delivery.data;
    this.attempt = this.countedAttempts = delivery.attempt;
    this.wasAbandoned = delivery.wasAbandoned;
    this.origin = delivery.origin;
    this.hasNotes = delivery.attempt > 1 || delivery.origin !== undefined;
    this.claimed = claimed;
  }

  get signal(): AbortSignal {
    return (this.#lost ??= new AbortController()).signal;
  }

  get isEnded(): boolean {
    return this.#ending !== null;
  }

  async progress(value: unknown): Promise<void> {
    const text = encodeJson(value);
    if (this.isEnded || !this.isClaimed) return;
    this.hasNotes = true;
    await this.#store.storeProgress(this, text);
  }

  done(): Promise<void> {
    if (this.#ending !== null) return this.#ending;
    this.isDone = true;
    return (this.#ending = this.#store.finish(this));
  }

  fail(reason: unknown, options: FailOptions = {}): Promise<void> {
    checkQueueOptions("job.fail", options, { retry: aBoolean, delayMs: aNumber });
    if (delayOf(options) !== undefined && options.retry === false)
      throw contradiction("job.fail", "retry: false", "delayMs");
    return (this.#ending ??= this.#store.fail(this, reason, options));
  }

  lose(why: string): void {
    this.isClaimed = false;
    (this.#lost ??= new AbortController()).abort(new DbError("JOB_LOST", why));
  }
}
