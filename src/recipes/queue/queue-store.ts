// Sends the commands for one queue. No reply contains more than one batch of jobs, and a batch is
// limited by count and by bytes.
import { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import { compareIds, idBefore } from "./job-ids.ts";
import { type QueueEntry, type QueueKeys, WORKER_GROUP } from "./queue-keys.ts";

/** A command with its arguments. */
export type QueueCommand = readonly (string | number | Buffer)[];

/**
 * Sends commands in order and resolves with their replies. Strings are bytes, maps are flat arrays,
 * and an error reply is a `DbError` at its command's position.
 */
export type Send = (commands: readonly QueueCommand[], isRead: boolean) => Promise<unknown[]>;

/** Stream entries in the order of their IDs. */
export type QueueEntries = readonly QueueEntry<Buffer>[];

/** A row of `XPENDING`. The worker is empty if the job was released. */
export type PendingRow = readonly [id: Buffer, worker: Buffer, idleMs: number, tries: number];

export class QueueStore {
  readonly keys: QueueKeys;
  readonly #send: Send;

  constructor(keys: QueueKeys, send: Send) {
    this.keys = keys;
    this.#send = send;
  }

  /**
   * Sends reads. A reply is null if its command needs the consumer group, which does not exist yet.
   */
  async read(commands: readonly QueueCommand[]): Promise<unknown[]> {
    const replies = await this.#send(commands, true);
    return replies.map((reply) => (isNoGroup(reply) ? null : throwIfError(reply)));
  }

  async write(commands: readonly QueueCommand[]): Promise<unknown[]> {
    return (await this.#send(commands, false)).map(throwIfError);
  }

  /** Reads the next batch of a stream's entries after an ID. */
  async entriesAfter(key: string, id: string, count: number): Promise<QueueEntries> {
    const [reply] = await this.read([["XREAD", ...batchOf(count), "STREAMS", key, id]]);
    return streamsIn(reply)[0] ?? [];
  }

  /** Reads the next batch of delayed jobs after an ID. */
  async delayedAfter(id: string, count: number): Promise<QueueEntries> {
    const range = ["XDELAYED", this.keys.jobs, `(${id}`, "+"];
    const [entries] = await this.read([[...range, ...batchOf(count)]]);
    return entries as QueueEntries;
  }

  /** Yields the entries of a stream that have one of the IDs, in batches. */
  async *entriesWith(key: string, ids: readonly string[]): AsyncGenerator<QueueEntries, void> {
    const wanted = new Set(ids);
    const sorted = ids.toSorted(compareIds);
    for (let at = 0; at < sorted.length;) {
      const some = sorted.slice(at, at + limits.queueBatchMax);
      // XREAD accepts a key several times, and its MAXSIZE applies to the whole reply. For a
      // missing ID, it returns the next entry.
      const streams = [...some.map(() => key), ...some.map(idBefore)];
      const [reply] = await this.read([["XREAD", ...batchOf(1), "STREAMS", ...streams]]);
      const entries = streamsIn(reply).flat();
      if (entries.length === 0) return;
      yield entries.filter(([id]) => wanted.delete(String(id)));
      at += entries.length;
    }
  }

  /** Yields the pending entries after an ID, in batches. */
  async *pendingAfter(id: string): AsyncGenerator<readonly PendingRow[], void> {
    for (let from = id; ;) {
      const range = [`(${from}`, "+", limits.queueBatchMax];
      const command = ["XPENDING", this.keys.jobs, WORKER_GROUP, ...range];
      const page = ((await this.read([command]))[0] ?? []) as PendingRow[];
      yield page;
      if (page.length < limits.queueBatchMax) return;
      from = String(page.at(-1)![0]);
    }
  }

  /** Frees the deduplication keys of jobs. */
  async freeKeys(ids: readonly string[]): Promise<void> {
    await this.write([["XIDMPFORGET", this.keys.jobs, ...ids]]);
  }
}

/** Whether a command has failed because the queue or its consumer group does not exist. */
export function isNoGroup(error: unknown): boolean {
  return error instanceof DbError && error.code === "NOGROUP";
}

/** The options that limit a read to one batch. */
export function batchOf(count: number): (string | number)[] {
  return ["COUNT", Math.min(count, limits.queueBatchMax), "MAXSIZE", limits.queueBatchBytesMax];
}

/** The entries of each stream in a reply of `XREAD`: pairs in RESP2, and a map in RESP3. */
function streamsIn(reply: unknown): QueueEntries[] {
  const items = (reply ?? []) as unknown[];
  const keysAndEntries = Array.isArray(items[0]) ? items.flat() : items;
  return keysAndEntries.filter((_, at) => at % 2 === 1) as QueueEntries[];
}

function throwIfError(reply: unknown): unknown {
  if (reply instanceof DbError) throw reply;
  return reply;
}
