// A queue worker. It fetches jobs up to its concurrency limit, and passes them to a handler or to
// `for await` loops. Only this file decides when a job counts as finished (see decision 0053 in
// docs/decisions).
import { DbError } from "../../base/errors.ts";
import { Fifo } from "../../base/fifo.ts";
import { limits } from "../../base/limits/limits.ts";
import { yieldToLoop } from "../../platform/clock.ts";
import { timeOf } from "../../recipes/queue/job-ids.ts";
import {
  type QueueEntry,
  isPausedBy,
  type QueueKeys,
  stateCommand,
} from "../../recipes/queue/queue-keys.ts";
import { isNoGroup } from "../../recipes/queue/queue-store.ts";
import type { Command, DatabaseLink, LinkSession } from "../link.ts";
import { type ReplyOrError, valueOrThrow } from "../../resp/values.ts";
import { Claims, type FetchedEntry, isOutage, type QueueRules } from "./claims.ts";
import type { HeldJob, Job } from "./job.ts";
import { checkQueueOptions, wholeNumber } from "./options.ts";
import { JobCrashRecovery } from "./job-crash-recovery.ts";
import { HANDLER, limitArguments } from "../input/argument-limits.ts";
import { aFunction, aNumber, aSignal } from "../input/checks.ts";

/** Options of `Queue.work`. */
export interface WorkOptions {
  /**
   * The maximum number of jobs that the worker claims at a time. A handler function runs for all of
   * them concurrently. A loop processes them one by one, while the rest wait for it or for other
   * loops over the same worker. Default: 1.
   */
  readonly concurrency?: number;
  /** Stops the worker when aborted, like {@link Worker.stop}. */
  readonly signal?: AbortSignal;
  /**
   * Called with each error that the handler throws. It is also called, with null as the job, for
   * temporary failures that the worker retries. If it throws, the worker stops.
   */
  readonly onError?: (error: unknown, job: Job<unknown> | null) => void;
}

/** A running queue worker. Start one with `Queue.work`. */
export interface Worker extends AsyncDisposable {
  /** Resolves when the worker has stopped. Rejects on a permanent error, such as `NOPERM`. */
  readonly ended: Promise<void>;
  /**
   * Stops the worker gracefully. It starts no more jobs, and resolves when the running jobs have
   * ended and their results are stored. A handler may call it, but awaiting it there deadlocks.
   */
  stop(): Promise<void>;
}

/** A queue worker that delivers its jobs to a `for await` loop. */
export interface Jobs<T> extends Worker, AsyncIterable<Job<T>, undefined> {}

/** What a worker needs from its queue. */
export interface QueueWorkerContext {
  readonly link: DatabaseLink;
  readonly keys: QueueKeys;
  readonly rules: QueueRules;
  /** All workers of this database, which stops them when it is closed. */
  readonly workers: Set<{ abandon(): Promise<void> }>;
  /** Creates the queue's stream and consumer group. */
  create(): Promise<void>;
}

/**
 * JavaScript notifies an iterator when its loop exits, but not whether an exception caused that.
 */
const LOOP_EXITED_REASON = "the loop was left, by a throw or a break, before job.done()";
const READ_AHEAD_TEXT =
  "the next job was requested before this one was used, as streams such as Readable.from do. " +
  "Pass a handler to work(), or call job.done() in a loop that ignores its job";
const END = { done: true, value: undefined } as const;

/** Implements both kinds of worker: with a handler function, and for `for await` loops. */
export class QueueWorker<T> implements Jobs<T> {
  readonly ended: Promise<void>;
  readonly #context: QueueWorkerContext;
  readonly #options: WorkOptions;
  readonly #handle: ((job: Job<T>) => unknown) | null;
  readonly #concurrency: number;
  readonly #claims: Claims<T>;
  readonly #recovery: JobCrashRecovery<T>;
  /** Jobs that were fetched but not started yet. */
  readonly #ready = new Fifo<HeldJob<T>>();
  /** The loops that are waiting for a job. Each receives null when the worker stops. */
  readonly #waitingLoops = new Fifo<(job: HeldJob<T> | null) => void>();
  #running = 0;
  #session: LinkSession | null = null;
  /** Wakes `#run` after a state change. */
  #wake = (): void => {};
  #isStarted: boolean;
  #isStopping = false;
  #isAbandoned = false;
  /** True if a fetch may have claimed jobs that this worker does not track (strays). */
  #mayHaveStrays = false;
  /** Whether the last fetch found a job that was already waiting, so that more are likely. */
  #hasBacklog = false;
  #failure: { readonly error: unknown } | null = null;

  static {
    limitArguments("worker", this.prototype, { stop: HANDLER });
  }

  constructor(
    context: QueueWorkerContext,
    handle: ((job: Job<T>) => unknown) | null,
    options: WorkOptions,
  ) {
    checkQueueOptions("queue.work", options, {
      concurrency: aNumber,
      signal: aSignal,
      onError: aFunction,
    });
    this.#context = context;
    this.#options = options;
    this.#handle = handle;
    this.#concurrency = wholeNumber("concurrency", options.concurrency ?? 1, 1);
    this.#isStarted = handle !== null;
    this.#claims = new Claims(context.link, context.keys, context.rules, this.#onCommandError);
    this.#recovery = new JobCrashRecovery(this.#claims, context.rules.attempts, this.#concurrency);
    this.ended = this.#run();
  }

  stop(): Promise<void> {
    this.#stop();
    return this.ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Stops without waiting for running jobs. They are delivered again when their claims expire. */
  async abandon(): Promise<void> {
    this.#isAbandoned = true;
    await Promise.allSettled([this.stop()]);
  }

  [Symbol.asyncIterator](): AsyncIterator<Job<T>, undefined> {
    let job: HeldJob<T> | null = null;
    let isWaiting = false;
    let wasUsed = false;
    const leave = (end: (left: HeldJob<T>) => unknown): void => {
      if (job === null) return;
      end(job);
      job = null;
      this.#free();
    };
    return {
      next: async () => {
        // Requesting the next job completes the previous one.
        if (isWaiting)
          throw new DbError(
            "BAD_CALL",
            "next() was called while an earlier call is still waiting for a job",
          );
        if (job !== null && !wasUsed) {
          // Completing a job that only lies in a buffer would lose it in a crash.
          leave((left) => left.fail(READ_AHEAD_TEXT));
          await this.stop();
          throw new DbError("BAD_CALL", READ_AHEAD_TEXT);
        }
        leave((left) => left.done());
        isWaiting = true;
        job = await this.#nextJob();
        isWaiting = false;
        wasUsed = false;
        if (job !== null) return { done: false, value: observed(job, () => (wasUsed = true)) };
        await this.ended;
        return END;
      },
      return: async () => {
        leave((left) => left.fail(LOOP_EXITED_REASON));
        await this.stop();
        return END;
      },
    };
  }

  #nextJob(): HeldJob<T> | null | Promise<HeldJob<T> | null> {
    if (this.#isStopping) return null;
    this.#isStarted = true;
    this.#wake();
    return this.#nextReady() ?? new Promise((resolve) => this.#waitingLoops.push(resolve));
  }

  #nextReady(): HeldJob<T> | null {
    for (let job = this.#ready.shift(); job !== undefined; job = this.#ready.shift()) {
      if (this.#claims.mayStart(job)) {
        this.#running++;
        return job;
      }
      this.#claims.drop(job);
    }
    return null;
  }

  #dispatch(): void {
    while (!this.#isStopping && (this.#handle !== null || this.#waitingLoops.length > 0)) {
      const job = this.#nextReady();
      if (job === null) return;
      if (this.#handle === null) this.#waitingLoops.shift()!(job);
      else void this.#call(this.#handle, job);
    }
  }

  async #call(handle: (job: Job<T>) => unknown, job: HeldJob<T>): Promise<void> {
    try {
      await handle(job);
      void job.done();
    } catch (error) {
      void job.fail(error);
      this.#reportError(error, job);
    }
    this.#free();
  }

  #free(): void {
    this.#running--;
    this.#wake();
  }

  readonly #stop = (): void => {
    if (!this.#isStopping) {
      this.#isStopping = true;
      this.#session?.destroy();
      for (const loop of this.#waitingLoops.takeAll()) loop(null);
    }
    this.#wake();
  };

  /** An outage is reported and retried. Any other error, or an outage during shutdown, is fatal. */
  readonly #onCommandError = (error: unknown): void => {
    if (isOutage(error) && !this.#claims.isEnding) this.#reportError(error);
    else this.#failWith(error);
  };

  readonly #reportError = (error: unknown, job: Job<T> | null = null): void => {
    try {
      this.#options.onError?.(error, job);
    } catch (thrown) {
      this.#failWith(thrown);
    }
  };

  #failWith(error: unknown): void {
    this.#failure ??= { error };
    this.#stop();
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => (this.#wake = resolve));
  }

  async #run(): Promise<void> {
    const { link, workers } = this.#context;
    const { signal } = this.#options;
    workers.add(this);
    signal?.addEventListener("abort", this.#stop);
    if (signal?.aborted === true) this.#stop();
    await this.#until(() => this.#isStarted || this.#isStopping);
    if (!this.#isStopping) await link.keepAlive(this.#work().then(() => this.#end()));
    signal?.removeEventListener("abort", this.#stop);
    workers.delete(this);
    if (this.#failure !== null) throw this.#failure.error;
  }

  async #work(): Promise<void> {
    const { link } = this.#context;
    const capacity = (): number => this.#concurrency - this.#running - this.#ready.length;
    const isStopping = (): boolean => this.#isStopping;
    // A leftover name in the group is harmless, so an error is only reported.
    await this.#claims.removeIdleWorkers().catch(this.#reportError);
    for (let isCreated = true; !isStopping();) {
      try {
        if (!isCreated) await this.#context.create();
        isCreated = true;
        await this.#releaseStrays();
        await this.#until(() => capacity() > 0 || isStopping());
        // Yield first, so that one fetch replaces all jobs that end in the same event loop
        // iteration.
        await yieldToLoop(link.scheduler);
        await this.#fetch(capacity());
      } catch (error) {
        this.#session?.destroy();
        this.#session = null;
        if (isStopping()) return;
        if (isNoGroup(error) && isCreated) isCreated = false;
        else {
          this.#onCommandError(error);
          await this.#waitBeforeRetry();
        }
      }
    }
  }

  /** Waits between retries during an outage. Stopping the worker ends the wait. */
  async #waitBeforeRetry(): Promise<void> {
    let isOver = false;
    const timer = this.#context.link.scheduler.after(limits.queueOutagePauseMs, () => {
      isOver = true;
      this.#wake();
    });
    await this.#until(() => isOver || this.#isStopping);
    timer.cancel();
  }

  /**
   * Fetches and starts jobs. The paused state is read after the fetch, which may block for long.
   */
  async #fetch(count: number): Promise<void> {
    const { keys } = this.#context;
    const readState = stateCommand(keys);
    this.#mayHaveStrays = true;
    const sent = this.#claims.now();
    // An embedded database runs a command that cannot block without the cost of a session.
    const blocks = !this.#hasBacklog || this.#session?.isLocal !== true;
    const [reply, state] = await this.#send(
      [this.#claims.fetchCommand(count, blocks), readState],
      blocks,
    );
    let last = state as QueueEntry<string>[];
    if (!isPausedBy(last)) {
      const entries = (reply as [[string, FetchedEntry[]]] | null)?.[0][1] ?? [];
      this.#hasBacklog = entries.length === count && timeOf(entries.at(-1)![0]) <= sent.wallMs;
      const jobs = await this.#claims.holdAll(entries, sent);
      this.#mayHaveStrays = jobs.length < entries.length;
      await this.#start(jobs);
      return;
    }
    await this.#releaseStrays();
    while (isPausedBy(last)) {
      const wait = ["XREAD", "BLOCK", limits.queueWaitMs, "STREAMS", keys.state, last[0]![0]];
      last = (await this.#send([wait, readState]))[1] as QueueEntry<string>[];
    }
  }

  /**
   * Starts fetched jobs. Resolves when the worker may fetch again, which is after any job that is
   * suspected of crashing workers has run alone.
   */
  async #start(jobs: readonly HeldJob<T>[]): Promise<void> {
    const unstarted = new Set(jobs);
    const release = (some: readonly HeldJob<T>[]): void => {
      for (const job of some) {
        unstarted.delete(job);
        this.#ready.push(job);
      }
      this.#dispatch();
    };
    try {
      const { together, alone } = await this.#recovery.plan(jobs);
      release(together);
      for (const job of alone) {
        await this.#drain();
        if (this.#isStopping) return;
        if (await this.#recovery.beginAlone(job)) release([job]);
      }
      if (alone.length > 0) await this.#drain();
    } finally {
      for (const job of unstarted) {
        if (job.isEnded) continue;
        this.#claims.drop(job);
        this.#mayHaveStrays = true;
      }
    }
  }

  /** Waits until a crash would affect no job: all have ended and their results are stored. */
  async #drain(): Promise<void> {
    await this.#until(() => this.#running + this.#ready.length === 0 || this.#isStopping);
    let isSettled = false;
    void this.#claims.settled().finally(() => {
      isSettled = true;
      this.#wake();
    });
    await this.#until(() => isSettled || this.#isStopping);
  }

  /** Sends commands. Those that block use the worker's session, which is closed when it stops. */
  async #send(commands: readonly Command[], blocks = true): Promise<ReplyOrError[]> {
    const { link } = this.#context;
    if (!this.#isStopping) this.#session ??= await link.session();
    if (this.#isStopping) throw new DbError("CLOSED", "the worker has stopped");
    return (await (blocks ? this.#session! : link).callAll(commands, false)).map(valueOrThrow);
  }

  async #releaseStrays(): Promise<void> {
    if (this.#mayHaveStrays) await this.#claims.releaseStrays();
    this.#mayHaveStrays = false;
  }

  async #end(): Promise<void> {
    const claims = this.#claims;
    // Dropped jobs become strays, and are released along with those of the interrupted fetch.
    for (const job of this.#ready.takeAll()) {
      claims.drop(job);
      this.#mayHaveStrays = true;
    }
    await this.#releaseStrays().catch(this.#onCommandError);
    await this.#until(() => this.#running === 0 || this.#isAbandoned);
    claims.isEnding = true;
    await claims.leave();
    if (this.#failure === null) await claims.removeIdleWorkers().catch(this.#reportError);
  }
}

/** Returns a view of a job that reports each access, except for the `then` that `await` reads. */
function observed<T>(job: Job<T>, onUse: () => void): Job<T> {
  return new Proxy(job, {
    get(target, name) {
      if (name !== "then") onUse();
      const member: unknown = Reflect.get(target, name);
      return typeof member === "function" ? (member.bind(target) as unknown) : member;
    },
  });
}
