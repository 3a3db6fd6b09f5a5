// Inspects and manages a queue with plain commands, for both the client library and the HTTP API.
// Only the library adds and runs jobs.
import { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import { FailedJobs, originOf } from "./failed-jobs.ts";
import { compareIds, inBatches, jobId, jobIds, timeOf } from "./job-ids.ts";
import { fieldsOfEntry, lastErrorIn, NoteField } from "./job-notes.ts";
import {
  DATA_FIELD,
  type QueueEntry,
  fieldOf,
  isPausedBy,
  type QueueKeys,
  stateCommand,
  WORKER_GROUP,
} from "./queue-keys.ts";
import { type QueueEntries, type PendingRow, QueueStore, type Send } from "./queue-store.ts";

/** How many jobs of a queue are in each state. */
export interface StoredQueueStats {
  /** Jobs that are due and have not been attempted yet. */
  readonly waiting: number;
  /** How long the oldest waiting job has been due, in milliseconds, or 0 if none is waiting. */
  readonly lateMs: number;
  /** Delayed jobs that are not due yet. */
  readonly delayed: number;
  /** Jobs that a worker has claimed. Those of a dead worker count until their claims expire. */
  readonly running: number;
  /** Jobs that were attempted at least once and are waiting for the next attempt. */
  readonly retrying: number;
  /** Jobs that have failed permanently. */
  readonly failed: number;
  /** Whether the queue is paused. */
  readonly isPaused: boolean;
}

/** The states by which jobs can be listed. */
export const JOB_STATES = ["waiting", "delayed", "running", "retrying", "failed"] as const;
/** The state of an uncompleted job: `waiting`, `delayed`, `running`, `retrying` or `failed`. */
export type JobState = (typeof JOB_STATES)[number];

/** A job as it is stored. */
export interface StoredJob {
  /**
   * The ID of the job's stream entry. It changes when the job fails permanently or is added again.
   */
  readonly id: string;
  /** The ID that `add` returned. */
  readonly originalId: string;
  /** The current state of the job. */
  readonly state: JobState;
  /** The Unix time in milliseconds at which the job was or will be due, or at which it failed. */
  readonly atMs: number;
  /** The stored data. It is JSON, unless another application added the entry in another format. */
  readonly text: string;
  /** How many times the job has been delivered to a worker. */
  readonly tries: number;
  /** The name of the worker that runs the job, or null if it is not running. */
  readonly worker: string | null;
  /** The latest progress of a running job as JSON, or null. */
  readonly progress: string | null;
  /** Why the latest unsuccessful attempt failed, or null. */
  readonly reason: string | null;
  /**
   * The earliest start of the next attempt, as Unix time in milliseconds. Null for running and
   * failed jobs, and for a retrying job if the time is unknown.
   */
  readonly nextAttemptAtMs: number | null;
}

/** Pagination options of `Queue.list`. */
export interface ListOptions {
  /** The maximum number of jobs; 100 by default. */
  readonly count?: number;
  /** The ID of the last job on the previous page. */
  readonly after?: string;
}

/** One page of a job list. */
export interface JobPage {
  readonly jobs: StoredJob[];
  /** The `after` of the next page, or null at the end of the list. */
  readonly next: string | null;
}

type PendingSummary = readonly [number, unknown, unknown, (readonly [Buffer, Buffer])[] | null];
type Batches = AsyncGenerator<StoredJob[], void>;

const DEFAULT_PAGE_SIZE = 100;
const START = "0-0";

/** A handle for one queue. The queue's keys do not have to exist. */
export class StoredQueue {
  readonly keys: QueueKeys;
  readonly failed: FailedJobs;
  readonly #store: QueueStore;

  constructor(keys: QueueKeys, send: Send) {
    this.keys = keys;
    this.#store = new QueueStore(keys, send);
    this.failed = new FailedJobs(this.#store);
  }

  /**
   * Counts the jobs in each state. The states are read in the order in which jobs pass through
   * them, so that a job that advances between two commands is not missed.
   */
  async stats(nowMs: number): Promise<StoredQueueStats> {
    const { jobs, failed } = this.keys;
    const [delayed, length, summary, failures, state] = await this.#store.read([
      ["XDELAYED", jobs],
      ["XLEN", jobs],
      ["XPENDING", jobs, WORKER_GROUP],
      ["XLEN", failed],
      stateCommand(this.keys),
    ]);
    const [pending = 0, , , workers] = (summary ?? []) as Partial<PendingSummary>;
    const running = (workers ?? []).reduce((sum, [, count]) => sum + Number(String(count)), 0);
    const unstarted = await this.#unstarted(pending - running);
    const waiting = Math.max(0, (length as number) - pending) + unstarted.length;
    const first = waiting === 0 ? undefined : (unstarted[0] ?? (await this.#firstUndelivered()));
    return {
      waiting,
      lateMs: first === undefined ? 0 : Math.max(0, Math.round(nowMs - timeOf(first))),
      delayed: delayed as number,
      running,
      retrying: pending - running - unstarted.length,
      failed: failures as number,
      isPaused: isPausedBy(state as QueueEntries),
    };
  }

  /**
   * Lists one page of the jobs in a state, in the order of their IDs.
   *
   * @param bytesMax The page ends with the job whose data brings it to this size.
   */
  async list(state: JobState, options: ListOptions, bytesMax: number = Infinity): Promise<JobPage> {
    const { count = DEFAULT_PAGE_SIZE, after = START } = options;
    const jobs: StoredJob[] = [];
    let bytes = 0;
    for await (const batch of this.#batches(state, jobId(after), count)) {
      for (const job of batch) {
        jobs.push(job);
        bytes += Buffer.byteLength(job.text);
        if (jobs.length >= count || bytes >= bytesMax) return { jobs, next: job.id };
      }
    }
    return { jobs, next: null };
  }

  /** Finds a job in any state. Returns undefined if it is finished, removed or unknown. */
  async get(given: string): Promise<StoredJob | undefined> {
    const id = jobId(given);
    for (let current = id; ;) {
      const job = await this.#inQueue(current);
      if (job !== undefined) return job;
      const deadLetter = await this.failed.find(id);
      if (deadLetter !== undefined) return jobOf(deadLetter, "failed");
      const [retried = current] = await this.#retriedAs([id]);
      if (retried === current) return undefined;
      current = retried;
    }
  }

  async setPaused(isPaused: boolean): Promise<void> {
    const fields = ["paused", isPaused ? 1 : 0];
    await this.#store.write([["XADD", this.keys.state, "MAXLEN", 1, "*", ...fields]]);
  }

  /** Removes jobs that have not failed, frees their deduplication keys, and returns their count. */
  async remove(given: string | readonly string[]): Promise<number> {
    const { jobs, progress } = this.keys;
    return inBatches(jobIds(given), async (some) => {
      const ids = [...some, ...(await this.#retriedAs(some))];
      await this.#store.freeKeys(some);
      const [count] = await this.#store.write([["XDEL", jobs, ...ids]]);
      // Acknowledge only after XDEL. An acknowledged job that still existed would count as waiting
      // but never run.
      await this.#store.write([
        ["XACK", jobs, WORKER_GROUP, ...ids],
        ["HDEL", progress, ...ids.flatMap(fieldsOfEntry), ...some.map(NoteField.retried)],
      ]);
      return count as number;
    });
  }

  /** Returns the new IDs of those jobs that `retryFailed` added again. */
  async #retriedAs(ids: readonly string[]): Promise<string[]> {
    const command = ["HMGET", this.keys.progress, ...ids.map(NoteField.retried)];
    const [found] = (await this.#store.read([command])) as [(Buffer | null)[]];
    return found.filter((id) => id !== null).map(String);
  }

  /**
   * Reads the states in the order in which a job passes through them, so that it is not missed
   * between two commands.
   */
  async #inQueue(id: string): Promise<StoredJob | undefined> {
    const { jobs } = this.keys;
    const [[delayed], rows, [entry]] = (await this.#store.read([
      ["XDELAYED", jobs, id, id],
      ["XPENDING", jobs, WORKER_GROUP, id, id, 1],
      ["XRANGE", jobs, id, id],
    ])) as [QueueEntries, PendingRow[] | null, QueueEntries];
    if (entry === undefined) return delayed && jobOf(delayed, "delayed");
    if (rows === null || rows.length === 0) return jobOf(entry, "waiting");
    return (await this.#describePending([entry], rows))[0];
  }

  async *#batches(state: JobState, after: string, count: number): Batches {
    const { jobs, failed } = this.keys;
    const store = this.#store;
    switch (state) {
      case "waiting": {
        const delivered = await this.#lastDelivered();
        const isPast = compareIds(after, delivered) >= 0;
        if (!isPast) yield* this.#pending(state, after, count);
        const start = isPast ? after : delivered;
        return yield* range(state, start, (id) => store.entriesAfter(jobs, id, count));
      }
      case "delayed":
        return yield* range(state, after, (id) => store.delayedAfter(id, count));
      case "failed":
        return yield* range(state, after, (id) => store.entriesAfter(failed, id, count));
      case "running":
      case "retrying":
        return yield* this.#pending(state, after, count);
      default:
        throw new DbError("BAD_CALL", `the job state must be one of ${JOB_STATES.join(", ")}`);
    }
  }

  /** The jobs in one state among those that were delivered and not acknowledged. */
  async *#pending(state: JobState, after: string, count: number): Batches {
    for await (const page of this.#store.pendingAfter(after)) {
      const matches = page.filter((row) => stateOf(row) === state);
      for (let at = 0; at < matches.length; at += count) {
        const rows = matches.slice(at, at + count);
        const ids = rows.map(([id]) => String(id));
        for await (const entries of this.#store.entriesWith(this.keys.jobs, ids)) {
          if (entries.length > 0) yield await this.#describePending(entries, rows);
        }
      }
    }
  }

  async #describePending(entries: QueueEntries, rows: readonly PendingRow[]): Promise<StoredJob[]> {
    const rowById = new Map(rows.map((row) => [String(row[0]), row]));
    const fields = entries.flatMap(([id]) => [id, NoteField.error(String(id))]);
    const command = ["HMGET", this.keys.progress, ...fields];
    const [notes] = (await this.#store.read([command])) as [(Buffer | null)[]];
    return entries.map((entry, at) => {
      const row = rowById.get(String(entry[0]))!;
      const state = stateOf(row);
      const { reason, retryAtMs } = lastErrorIn(notes[2 * at + 1]?.toString());
      const job = { ...jobOf(entry, state), tries: row[3], reason };
      if (state === "retrying") return { ...job, nextAttemptAtMs: retryAtMs };
      if (state === "waiting") return job;
      return { ...job, worker: String(row[1]), progress: notes[2 * at]?.toString() ?? null };
    });
  }

  /**
   * Returns the IDs of jobs that a pause or a stop released before their first attempt. It stops
   * after about `limits.queuePendingScanMax` pending entries, so it may miss some.
   */
  async #unstarted(releasedCount: number): Promise<string[]> {
    const ids: string[] = [];
    if (releasedCount === 0) return ids;
    let [left, scanned] = [releasedCount, 0];
    for await (const page of this.#store.pendingAfter(START)) {
      for (const row of page) {
        if (left > 0 && stateOf(row) === "waiting") ids.push(String(row[0]));
        if (stateOf(row) !== "running") left--;
      }
      scanned += page.length;
      if (left <= 0 || scanned >= limits.queuePendingScanMax) break;
    }
    return ids;
  }

  async #firstUndelivered(): Promise<string | undefined> {
    const [first] = await this.#store.entriesAfter(this.keys.jobs, await this.#lastDelivered(), 1);
    return first?.[0].toString();
  }

  async #lastDelivered(): Promise<string> {
    const { jobs } = this.keys;
    const [exists] = await this.#store.read([["EXISTS", jobs]]);
    if (exists === 0) return START;
    const [groups] = (await this.#store.read([["XINFO", "GROUPS", jobs]])) as [Buffer[][]];
    const group = groups.find((each) => String(fieldOf(each, "name")) === WORKER_GROUP);
    return group === undefined ? START : String(fieldOf(group, "last-delivered-id"));
  }
}

async function* range(
  state: JobState,
  after: string,
  readAfter: (id: string) => Promise<QueueEntries>,
): Batches {
  for (let entries = await readAfter(after); entries.length > 0;) {
    yield entries.map((entry) => jobOf(entry, state));
    entries = await readAfter(String(entries.at(-1)![0]));
  }
}

function stateOf([, worker, , tries]: PendingRow): JobState {
  if (worker.length > 0) return "running";
  return tries === 0 ? "waiting" : "retrying";
}

function jobOf(entry: QueueEntry<Buffer>, state: JobState): StoredJob {
  const [id, fields] = [String(entry[0]), entry[1]];
  return {
    id,
    originalId: originOf(entry),
    state,
    atMs: timeOf(id),
    text: fieldOf(fields, DATA_FIELD)?.toString() ?? "",
    tries: Number(fieldOf(fields, "kv.tries")?.toString() ?? 0),
    worker: null,
    progress: null,
    reason: fieldOf(fields, "kv.reason")?.toString() ?? null,
    nextAttemptAtMs: state === "waiting" || state === "delayed" ? timeOf(id) : null,
  };
}
