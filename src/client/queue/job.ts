// A job that a worker has claimed: its public interface, and the worker's internal state for it.
import { DbError } from "../../base/errors.ts";
import { checkOptions, delayOf } from "./options.ts";

/** Options of {@link Job.fail}. */
export interface FailOptions {
  /** If false, the job fails permanently even if it has attempts left. Default: true. */
  readonly retry?: boolean;
  /** The delay before the next attempt, in milliseconds. Default: the queue's backoff. */
  readonly delayMs?: number;
  /** @deprecated Use {@link FailOptions.delayMs}. */
  readonly delay?: number;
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
   * @throws DbError `BAD_CALL` if the value is not JSON-serializable.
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
    const text = jsonOf(value, "progress");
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
    checkOptions("job.fail", options, ["retry", "delayMs", "delay"]);
    delayOf(options);
    return (this.#ending ??= this.#store.fail(this, reason, options));
  }

  lose(why: string): void {
    this.isClaimed = false;
    (this.#lost ??= new AbortController()).abort(new DbError("JOB_LOST", why));
  }
}

/** Serializes a value. @throws DbError `BAD_CALL` if JSON cannot represent it. */
export function jsonOf(value: unknown, what: string): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (error) {
    throw new DbError("BAD_CALL", `${what} must be JSON-serializable`, {}, error);
  }
  if (typeof text === "string") return text;
  throw new DbError("BAD_CALL", `${what} must be JSON-serializable. Use null for no value`);
}
