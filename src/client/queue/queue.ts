// `db.queue`: the handle for a job queue, which is stored as a stream with one consumer group. See
// docs/guides/queues.md.
import type { FailedSelection } from "../../recipes/queue/failed-jobs.ts";
import {
  type JobState,
  type ListOptions,
  type StoredQueueStats as StoredStats,
  type StoredJob,
  StoredQueue,
} from "../../recipes/queue/stored-queue.ts";
import type { OrderedLink } from "../order/ordered-link.ts";
import { type Command, type DatabaseLink, RetryPolicy } from "../link.ts";
import { valueOrThrow } from "../../resp/values.ts";
import type { QueueRules } from "./claims.ts";
import type { Job } from "./job.ts";
import { checkQueueOptions, wholeNumber } from "./options.ts";
import { ADD_CHECKS, QueueProducer } from "./producer.ts";
import {
  type Jobs,
  QueueWorker,
  type Worker,
  type WorkOptions,
  type QueueWorkerContext,
} from "./worker.ts";
import { limitArguments, requireNoSurplus } from "../input/argument-limits.ts";
import { aBoolean, aName, aNumber } from "../input/checks.ts";
import { tryDecodeJson } from "../input/json-text.ts";

export type { JobState, ListOptions };

/** The number of jobs in each state, as {@link Queue.stats} returns it. */
export type QueueStats = StoredStats;

/** Options of `Database.queue`. Workers enforce them, so use the same ones in all workers. */
export interface QueueOptions {
  /**
   * A prefix for all keys of the queue. For example, a user with the ACL rule `~app:*` can use
   * `prefix: "app:"`. Queues with different prefixes are different queues. Default: none.
   */
  readonly prefix?: string;
  /** The number of attempts after which a job fails permanently. Default: 5. */
  readonly attempts?: number;
  /** The delay before the first retry, in milliseconds. It doubles each time. Default: 1,000. */
  readonly backoffMs?: number;
  /**
   * The maximum delay before a retry, in milliseconds. Default: one hour, or `backoffMs` if that is
   * longer.
   */
  readonly maxBackoffMs?: number;
  /**
   * The visibility timeout in milliseconds. If a worker does not renew its claim on a job for this
   * long, the job is delivered to another worker. Default: 30,000.
   */
  readonly claimMs?: number;
}

/** Options of {@link Queue.add}. */
export interface AddOptions {
  /** Delays the job by this many milliseconds. A negative delay counts as 0. Default: 0. */
  readonly delayMs?: number;
  /**
   * Delays the job until a date, or a Unix time in milliseconds. Do not combine it with `delayMs`.
   */
  readonly at?: number | InstanceType<DateConstructor>;
  /**
   * A deduplication key. If a job with this key was added in the last 24 hours, nothing is added
   * and the call returns the ID of that job, even if it is completed. A queue remembers its last
   * 250,000 keys. Removing a job frees its key.
   */
  readonly key?: string;
}

/** Selects the result of `add` and `addAll`. */
export interface ResultOptions {
  /** If true, the result for each job is an {@link AddResult} instead of its ID. Default: false. */
  readonly detailed?: boolean;
}

/** The result of adding a job with `detailed: true`. */
export interface AddResult {
  /** The ID of the job. */
  readonly id: string;
  /** False if the key was in use. Nothing was added then, and `id` is that of the earlier job. */
  readonly isAdded: boolean;
}

/** A job for {@link Queue.addAll}. */
export interface NewJob<T> extends AddOptions {
  /** The data of the job. It must be JSON-serializable. */
  readonly data: T;
}

/** A job as `get` and `list` return it. */
export interface ListedJob<T> extends Omit<StoredJob, "progress"> {
  /** The data of the job, or undefined if `text` is not valid JSON. */
  readonly data: T | undefined;
  /** The latest progress of a running job, or undefined if it has reported none. */
  readonly progress: unknown;
}

/** The state that all queues of one database share. */
export interface QueueContext extends Pick<QueueWorkerContext, "workers"> {
  readonly link: OrderedLink;
}

const ADD_AND_RESULT_CHECKS = { ...ADD_CHECKS, detailed: aBoolean };
const DEFAULT_RULES: QueueRules = {
  attempts: 5,
  backoffMs: 1_000,
  maxBackoffMs: 3_600_000,
  claimMs: 30_000,
};

/**
 * A job queue. Create it with `Database.queue`. `T` is the type of the job data, which must be
 * JSON-serializable. Methods fail with `BAD_CALL` if an option is invalid.
 */
export class Queue<T> {
  /** The name that was passed to `Database.queue`. */
  readonly name: string;
  readonly #link: OrderedLink;
  readonly #context: QueueContext;
  readonly #stored: StoredQueue;
  readonly #rules: QueueRules;
  readonly #producer: QueueProducer;

  static {
    limitArguments(
      "queue",
      this.prototype,
      {
        add: 2,
        addAll: 2,
        pause: 0,
        resume: 0,
        stats: 0,
        list: 2,
        get: 1,
        progress: 1,
        remove: 1,
        retryFailed: 1,
        removeFailed: 1,
        delete: 0,
      },
      { work: 2 },
    );
  }

  constructor(context: QueueContext, name: string, options: QueueOptions) {
    this.#producer = new QueueProducer(context.link, name, options);
    this.name = name;
    this.#context = context;
    this.#link = context.link;
    const { unordered } = context.link;
    this.#stored = new StoredQueue(this.#producer.keys, (commands, isRead) =>
      unordered.callAll(commands, true, isRead ? RetryPolicy.idempotent : RetryPolicy.ifNotRun),
    );
    const rule = (option: keyof QueueRules, least: number): number =>
      wholeNumber(option, options[option] ?? Math.max(least, DEFAULT_RULES[option]), least);
    const backoffMs = rule("backoffMs", 0);
    this.#rules = {
      attempts: rule("attempts", 1),
      backoffMs,
      maxBackoffMs: rule("maxBackoffMs", backoffMs),
      claimMs: rule("claimMs", 1),
    };
  }

  /**
   * Adds a job, and resolves with its ID. If the job has a `key`, the library retries automatically
   * after a lost reply.
   *
   * @example
   * await mail.add({ to: "ann" }, { delayMs: 60_000, key: `welcome:${user.id}` });
   * @throws DbError `BAD_CALL` for invalid data or options, or `UNCERTAIN` if the job may or may
   *   not have been added.
   */
  add(data: T, options?: AddOptions & { readonly detailed?: false }): Promise<string>;
  /**
   * Adds a job, and reports whether it was added or its key was in use.
   *
   * @example
   * const { id, isAdded } = await mail.add({ to: "ann" }, { key: "welcome:ann", detailed: true });
   * @throws DbError `UNCERTAIN` if the reply is lost, except with `retryWrites`. The key alone
   *   does not reveal whether the first attempt added the job.
   */
  add(data: T, options: AddOptions & { readonly detailed: true }): Promise<AddResult>;
  async add(data: T, options: AddOptions & ResultOptions = {}): Promise<string | AddResult> {
    checkQueueOptions("queue.add", options, ADD_AND_RESULT_CHECKS);
    const command = this.#producer.addCommand(data, options);
    if (options.detailed === true) return (await this.#addDetailed([command]))[0]!;
    const retry = options.key === undefined ? RetryPolicy.ifNotRun : RetryPolicy.token;
    const run = async (link: DatabaseLink, policy: RetryPolicy): Promise<string> => {
      for (;;) {
        const id = await link.call(command, policy, false);
        if (id !== null) return id as string;
        await this.#producer.create();
      }
    };
    return (await this.#link.call(command, retry, false, { mayMiss: true, run })) as string;
  }

  /** Adds jobs atomically and in order, and resolves with their IDs. */
  addAll(jobs: readonly NewJob<T>[], options?: { readonly detailed?: false }): Promise<string[]>;
  /** Adds jobs atomically, and reports for each whether it was added or its key was in use. */
  addAll(jobs: readonly NewJob<T>[], options: { readonly detailed: true }): Promise<AddResult[]>;
  async addAll(
    jobs: readonly NewJob<T>[],
    options: ResultOptions = {},
  ): Promise<string[] | AddResult[]> {
    checkQueueOptions("queue.addAll", options, { detailed: aBoolean });
    const commands = this.#producer.addCommands(jobs);
    if (commands.length === 0) return [];
    if (options.detailed === true) return this.#addDetailed(commands);
    return (await this.#addAtomically(commands)) as string[];
  }

  /**
   * Starts a worker that calls `handle` for each job, for up to `concurrency` jobs at a time. The
   * job is completed when `handle` returns or resolves. The attempt fails if it throws or rejects.
   *
   * @example
   * await using worker = mail.work((job) => send(job.data), { concurrency: 20 });
   */
  work(handle: (job: Job<T>) => unknown, options?: WorkOptions): Worker;
  /**
   * Returns a worker for a `for await` loop. A job is completed when the loop requests the next
   * one. Leaving the loop with `throw` or `break` stops the worker and fails the current attempt,
   * unless `job.done()` was called. Requesting the next job without having used the current one
   * fails with `BAD_CALL`.
   *
   * @example
   * for await (const job of mail.work({ signal })) await send(job.data);
   */
  work(options?: WorkOptions): Jobs<T>;
  work(first: ((job: Job<T>) => unknown) | WorkOptions = {}, second?: WorkOptions): Jobs<T> {
    if (typeof first !== "function") requireNoSurplus("work without a handler", 1, first, second);
    const { link, workers } = this.#context;
    const { keys } = this.#stored;
    const workerContext = {
      link: link.unordered,
      workers,
      keys,
      rules: this.#rules,
      create: () => this.#producer.create(),
    };
    return typeof first === "function"
      ? new QueueWorker(workerContext, first, second === undefined ? {} : second)
      : new QueueWorker<T>(workerContext, null, first);
  }

  /** Pauses the queue for all workers until `resume`. Jobs that were already fetched still run. */
  pause(): Promise<void> {
    return this.#inTurn(true, () => this.#stored.setPaused(true));
  }

  /** Resumes a paused queue for all workers. */
  resume(): Promise<void> {
    return this.#inTurn(true, () => this.#stored.setPaused(false));
  }

  /** Resolves with the number of jobs in each state, and whether the queue is paused. */
  stats(): Promise<QueueStats> {
    return this.#inTurn(false, () => this.#stored.stats(this.#link.clock.wallMs()));
  }

  /**
   * Lists the jobs in one state, oldest first. It returns up to `count` jobs (default 100).
   *
   * @example
   * for (const { id, data, reason } of await mail.list("failed")) console.log(id, data, reason);
   */
  async list(state: JobState, options: ListOptions = {}): Promise<ListedJob<T>[]> {
    checkQueueOptions("queue.list", options, { count: aNumber, after: aName });
    const page = { ...options };
    if (page.count !== undefined) page.count = wholeNumber("count", page.count, 1);
    return (await this.#inTurn(false, () => this.#stored.list(state, page))).jobs.map(listed<T>);
  }

  /**
   * Finds a job in any state by the ID that `add` returned. Resolves with undefined if the job is
   * completed, was removed or never existed.
   *
   * @example
   * const job = await mail.get(id);
   * if (job?.state === "retrying") console.log(job.reason, job.nextAttemptAtMs);
   */
  async get(id: string): Promise<ListedJob<T> | undefined> {
    const job = await this.#inTurn(false, () => this.#stored.get(id));
    return job && listed<T>(job);
  }

  /** Resolves with the latest progress of a running job, or undefined if it has reported none. */
  async progress(id: string): Promise<unknown> {
    const command = ["HGET", this.#stored.keys.progress, id];
    return tryDecodeJson(await this.#link.call(command, RetryPolicy.idempotent, false));
  }

  /**
   * Removes jobs that have not failed permanently, and frees their deduplication keys. Resolves
   * with the number of removed jobs. The signal of a running job is aborted.
   */
  remove(ids: string | readonly string[]): Promise<number> {
    return this.#inTurn(true, () => this.#stored.remove(ids));
  }

  /**
   * Re-enqueues failed jobs with a full set of attempts, and resolves with their number.
   *
   * @param ids IDs from `add` or `list`, or `"all"`.
   */
  retryFailed(ids: FailedSelection): Promise<number> {
    return this.#inTurn(true, () => this.#stored.failed.retry(ids));
  }

  /**
   * Removes failed jobs, frees their deduplication keys, and resolves with their number.
   *
   * @param ids IDs from `add` or `list`, or `"all"`.
   */
  removeFailed(ids: FailedSelection): Promise<number> {
    return this.#inTurn(true, () => this.#stored.failed.remove(ids));
  }

  /** Deletes the queue and all its jobs. Adding a job or running a worker creates it again. */
  async delete(): Promise<void> {
    const { jobs, failed, state, progress } = this.#stored.keys;
    await this.#inTurn(true, async (link) => {
      // Remove the name from the set of queues first, so that a queue that is recreated
      // concurrently stays listed.
      await this.#producer.updateNames("SREM");
      await link.call(["UNLINK", jobs, failed, state, progress], RetryPolicy.ifNotRun, false);
    });
  }

  /** The key of the jobs stands for the whole queue in the order of calls. */
  #inTurn<Result>(isWrite: boolean, run: (link: OrderedLink) => Promise<Result>): Promise<Result> {
    return this.#link.inTurn({ keys: [this.#stored.keys.jobs], isWrite }, run);
  }

  /** A job was added if the number of visible and delayed jobs grew during its command. */
  async #addDetailed(commands: readonly Command[]): Promise<AddResult[]> {
    const { jobs } = this.#stored.keys;
    const count = [
      ["XLEN", jobs],
      ["XDELAYED", jobs],
    ];
    const replies = await this.#addAtomically([
      ...count,
      ...commands.flatMap((add) => [add, ...count]),
    ]);
    const totalAt = (at: number): number => Number(replies[at]) + Number(replies[at + 1]);
    return commands.map((_, place) => {
      const at = place * (count.length + 1);
      return { id: replies[at + 2] as string, isAdded: totalAt(at + 3) > totalAt(at) };
    });
  }

  #addAtomically(commands: readonly Command[]): Promise<unknown[]> {
    return this.#inTurn(true, async (link) => {
      for (;;) {
        const replies = (await link.atomic(commands))!.map(valueOrThrow);
        if (!replies.includes(null)) return replies;
        await this.#producer.create();
      }
    });
  }
}

function listed<T>(job: StoredJob): ListedJob<T> {
  return {
    ...job,
    data: tryDecodeJson(job.text) as T | undefined,
    progress: tryDecodeJson(job.progress),
  };
}
