// The key and field names of a queue, which the client library, the HTTP API and applications in
// other languages share. The server knows them only so that it does not evict them. See
// docs/guides/queues.md.
import { DbError } from "../../base/errors.ts";

/** The key, after the key prefix, of a set with the names of all queues. It avoids a full scan. */
export const QUEUE_NAMES = "kvorum:queues";
/** The name of the consumer group of all workers. */
export const WORKER_GROUP = "workers";
/** The stream entry field that holds the job's data as JSON. */
export const DATA_FIELD = "data";
/** The field in which a job that `retryFailed` added again keeps the ID that `add` returned. */
export const ORIGIN_FIELD = "kv.origin";

/** The keys of one queue. A common hash tag keeps them in one shard. */
export interface QueueKeys {
  /** The stream of waiting, running and delayed jobs. */
  readonly jobs: string;
  /** The stream of jobs that have failed permanently. */
  readonly failed: string;
  /**
   * A stream whose only entry records whether the queue is paused. It is a stream so that workers
   * can block until it changes.
   */
  readonly state: string;
  /** A hash with the progress of running jobs by ID, and the notes of `job-notes.ts`. */
  readonly progress: string;
}

/** Whether a value is a valid queue name: a non-empty string without braces. */
export function isQueueName(name: unknown): name is string {
  return typeof name === "string" && /^[^{}]+$/.test(name);
}

/** Whether a value is a valid key prefix. A brace in it could put the keys into different slots. */
export function isKeyPrefix(prefix: unknown): prefix is string {
  return prefix === "" || isQueueName(prefix);
}

/**
 * Returns the keys of a queue.
 * @throws DbError `BAD_CALL` if the name or prefix is invalid.
 */
export function queueKeys(name: string, prefix: string): QueueKeys {
  if (!isKeyPrefix(prefix)) {
    throw new DbError("BAD_CALL", "the queue prefix must be a string without braces");
  }
  if (!isQueueName(name)) {
    throw new DbError("BAD_CALL", "the queue name must be a non-empty string without braces");
  }
  const jobs = `${prefix}queue:{${name}}`;
  return { jobs, failed: `${jobs}:failed`, state: `${jobs}:state`, progress: `${jobs}:progress` };
}

/** Returns the value of a field in an array of alternating names and values. */
export function fieldOf<T extends string | Buffer>(
  fields: readonly T[],
  name: string,
): T | undefined {
  for (let at = 0; at < fields.length; at += 2) {
    if (fields[at]!.toString() === name) return fields[at + 1];
  }
  return undefined;
}

/** A stream entry as it appears in replies. */
export type QueueEntry<T> = readonly [id: T, fields: readonly T[]];

/** Returns the command that reads the entry for {@link isPausedBy}. */
export function stateCommand(keys: QueueKeys): readonly (string | number)[] {
  return ["XREVRANGE", keys.state, "+", "-", "COUNT", 1];
}

/** Whether a queue is paused, according to the reply to {@link stateCommand}. */
export function isPausedBy([last]: readonly QueueEntry<string | Buffer>[]): boolean {
  return last !== undefined && fieldOf(last[1], "paused")?.toString() === "1";
}
