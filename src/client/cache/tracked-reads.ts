// Reads with `CLIENT TRACKING`: the server reports the next change of each key over the connection
// that read it. This works for both embedded and remote databases.
import { DbError } from "../../base/errors.ts";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { isTransientError } from "../link.ts";
import { errorFrom } from "../../resp/values.ts";
import { ConnectionError } from "../remote-connection.ts";

type TrackedCommand = readonly (string | Uint8Array)[];

/** A connection that can receive RESP3 push messages. */
export interface PushClient {
  readonly open: boolean;
  onPush: ((push: ReplyValue) => void) | null;
  onEnd: (() => void) | null;
  send(args: TrackedCommand): Promise<ReplyValue>;
  close(): void;
}

/** Called with the keys that may have changed. Null means all keys, as when a connection closes. */
export type InvalidationHandler = (keys: readonly Buffer[] | null) => void;

/**
 * Enables tracking on a new connection, and closes the connection if that fails.
 *
 * @throws `ConnectionError`, with the server's error if it rejects a command.
 */
export async function startTracking(
  client: PushClient,
  onInvalidate: InvalidationHandler,
): Promise<void> {
  for (const line of ["HELLO 3", "CLIENT TRACKING ON"]) {
    const reply = await send(client, line.split(" "));
    if (reply.kind !== "error") continue;
    client.close();
    throw new ConnectionError(null, false, errorFrom(reply.text));
  }
  if (!client.open) throw new ConnectionError(null, false);
  client.onEnd = () => onInvalidate(null);
  client.onPush = (push) => {
    const [kind, names] = "items" in push ? push.items : [];
    if (kind?.kind !== "bulk" || kind.bytes.toString() !== "invalidate") return;
    const keys = names !== undefined && "items" in names ? names.items : null;
    onInvalidate(keys && keys.flatMap((key) => ("bytes" in key ? [key.bytes] : [])));
  };
}

function send(client: PushClient, args: TrackedCommand): Promise<ReplyValue> {
  return client.send(args).catch((error: unknown) => {
    throw new ConnectionError(error, true);
  });
}

/**
 * Sends a read. One connection tracks all keys, so a MOVED error is not followed. Instead,
 * `READONLY` makes the node forward the reads of any shard.
 */
async function readAt(client: PushClient, args: TrackedCommand): Promise<ReplyValue> {
  const reply = await send(client, args);
  if (reply.kind !== "error" || errorFrom(reply.text).code !== "MOVED") return reply;
  // At a read replica, READONLY alone would also allow stale reads.
  const changes = [["READONLY"], ["KV.CONSISTENCY", "linearizable"]];
  const replies = await Promise.all(changes.map((change) => send(client, change)));
  return replies.some(({ kind }) => kind === "error") ? reply : send(client, args);
}

/** What {@link TrackedReads} needs from a link. */
export interface TrackingLink {
  /** Opens a tracking connection to the next node. @throws `ConnectionError` */
  connect(): Promise<PushClient>;
  /** Retries a read that failed for a temporary reason, with the link's retry policy for reads. */
  retry<T>(read: () => Promise<T>): Promise<T>;
}

/** Runs any number of tracked reads over one connection, which is opened on demand. */
export class TrackedReads {
  readonly #link: TrackingLink;
  #connection: Promise<PushClient> | null = null;
  /** The current connection, and replaced ones that still have pending replies. */
  readonly #clients = new Set<PushClient>();
  #isClosed = false;

  constructor(link: TrackingLink) {
    this.#link = link;
  }

  /** Resolves with the reply. @throws DbError for an error reply, or if retries are exhausted. */
  async read(args: TrackedCommand): Promise<ReplyValue> {
    try {
      return await this.#attempt(args);
    } catch (error) {
      if (!(error instanceof ConnectionError) && !isTransientError(error)) throw error;
      // The retry period starts only now, because detecting a dead connection may take longer.
      return this.#link.retry(() => this.#attempt(args));
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const client of this.#clients) client.close();
  }

  async #attempt(args: TrackedCommand): Promise<ReplyValue> {
    if (this.#isClosed) throw new DbError("CLOSED", "the watch has been closed");
    const connection = (this.#connection ??= this.#connect());
    let isHealthy = false;
    try {
      const reply = await readAt(await connection, args);
      const error = reply.kind === "error" ? errorFrom(reply.text) : null;
      isHealthy = !isTransientError(error);
      if (error !== null) throw error;
      return reply;
    } finally {
      if (!isHealthy && this.#connection === connection) {
        this.#connection = null;
        void retire(connection);
      }
    }
  }

  async #connect(): Promise<PushClient> {
    const client = await this.#link.connect();
    for (const old of this.#clients) if (!old.open) this.#clients.delete(old);
    this.#clients.add(client);
    if (this.#isClosed) client.close();
    return client;
  }
}

/**
 * Closes the connection to a node that cannot serve a read, because it may miss changes too. Its
 * pending replies are awaited first, because they may come from healthy shards.
 */
async function retire(connection: Promise<PushClient>): Promise<void> {
  // Errors are ignored here, because the callers of the pending reads receive them.
  const client = await connection.catch(() => null);
  await client?.send(["PING"]).catch(() => null);
  client?.close();
}
