// The connection to a client that has sent SYNC or PSYNC. Data is sent no faster than the client
// reads it.
import { codeOf, DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { FeedPosition } from "../../../cluster/changefeed/position.ts";
import { yieldToLoop, sleep } from "../../../platform/clock.ts";
import { deferReply } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import type { ReplicationHistory } from "./history.ts";

/** Larger buffers are sent in parts, to distinguish a slow reader from one that has stopped. */
const WRITE_BYTES_MAX = 256 * 1024;
const NEWLINE = Buffer.from("\n");
/** The codes of errors whose messages are complete error replies. */
const REPLIES: ReadonlySet<unknown> = new Set(["REFUSED", "NO_FEED"]);

/**
 * The replica's state, named as in Redis: waiting for its turn, receiving the RDB file, loading
 * that file, or receiving commands.
 */
type Phase = "wait_bgsave" | "send_bulk" | "loading" | "online";

/**
 * A pending request for the stream offset after a feed position. The result is null if the link
 * closes.
 */
interface OffsetQuery {
  readonly position: FeedPosition;
  readonly resolve: (offset: number | null) => void;
}

/** One replication connection. SYNC or PSYNC creates it, and it takes over that command's reply. */
export class ReplicationLink {
  readonly session: Session;
  /** Whether the client sent PSYNC rather than SYNC. */
  readonly isReplica: boolean;
  readonly offsetQueries: OffsetQuery[] = [];
  /** The replication stream. Only a PSYNC client has one. */
  history: ReplicationHistory | null = null;
  phase: Phase = "wait_bgsave";
  /** The offset that the replica has acknowledged, or null if it has not acknowledged any yet. */
  acknowledged: number | null = null;
  /** Completes the deferred reply. Null once the request has been accepted. */
  #respond: ReturnType<typeof deferReply> | null;
  #isDrained = true;
  #wroteMs = 0;
  #wake: (() => void) | null = null;

  constructor(session: Session, isReplica: boolean) {
    this.session = session;
    this.isReplica = isReplica;
    this.#respond = deferReply(session);
  }

  /**
   * Accepts the request. The connection then carries only replication data.
   *
   * @param line The reply, or null for SYNC, which has none.
   */
  accept(line: string | null): void {
    const { session } = this;
    this.requireOpen();
    this.#respond!((reply) => void (line !== null && reply.simple(line)));
    this.#respond = null;
    session.output.setReplies("off");
    session.state.isRedisReplica = true;
    session.server.replies.flush();
    this.#wroteMs = session.server.clock.monotonicMs();
  }

  /** Replies with an error, or closes the connection if the request was already accepted. */
  fail(error: Error): void {
    const { session } = this;
    const isReply = REPLIES.has(codeOf(error));
    this.#respond?.((reply) => reply.error(isReply ? error.message : `ERR ${error.message}`));
    if (this.#respond !== null || session.closed) return;
    const fields = { client: session.connection.remote, reason: error.message };
    if (!session.isEnding)
      session.server.report("warn", "Redis replica needs a full resync", fields);
    session.destroy();
  }

  /**
   * Sends bytes, and waits until the socket has drained.
   *
   * @param bytes Must not be modified afterward.
   * @throws DbError `CLOSED`.
   */
  async send(bytes: Uint8Array): Promise<void> {
    const { connection, server, state } = this.session;
    for (let at = 0; at < bytes.length; at += WRITE_BYTES_MAX) {
      this.requireOpen();
      const part = bytes.subarray(at, at + WRITE_BYTES_MAX);
      server.stats.writes++;
      server.stats.outputBytes += part.length;
      state.outputBytes += part.length;
      this.#wroteMs = server.clock.monotonicMs();
      this.#isDrained = connection.write(part);
      await this.waitUntil(() => this.#isDrained);
    }
  }

  /**
   * Yields to the event loop, or sleeps for `ms`.
   *
   * @throws DbError `CLOSED`.
   */
  async pause(ms = 0): Promise<void> {
    const { scheduler } = this.session.server;
    await (ms === 0 ? yieldToLoop(scheduler) : sleep(scheduler, ms));
    this.requireOpen();
  }

  /**
   * Waits for a condition, which is checked whenever the client drains, acknowledges or
   * disconnects.
   *
   * @throws DbError `CLOSED`.
   */
  async waitUntil(isTrue: () => boolean): Promise<void> {
    for (this.requireOpen(); !isTrue(); this.requireOpen()) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  onAcknowledged(offset: number): void {
    this.acknowledged = offset;
    this.#wake?.();
  }

  onClosed(): void {
    for (const { resolve } of this.offsetQueries.splice(0)) resolve(null);
    this.#wake?.();
  }

  onDrained(): void {
    this.#isDrained = true;
    this.#wake?.();
  }

  /** The time since the client last showed any activity. */
  get silentMs(): number {
    const { server, state } = this.session;
    const nowMs = server.clock.monotonicMs();
    // Ignore input in this phase. A client that sends but does not read must not keep the node's
    // snapshot of the data in memory.
    if (this.phase === "send_bulk") return this.#isDrained ? 0 : nowMs - this.#wroteMs;
    const lastMs = this.phase === "loading" ? this.#wroteMs : 0;
    return nowMs - Math.max(lastMs, state.lastInteractionMs);
  }

  onSecond(): void {
    const { session } = this;
    if (this.#respond !== null) {
      // As in Redis, a newline serves as a keepalive until the data starts.
      session.server.replies.push(session, NEWLINE);
      session.server.replies.scheduleFlush();
    } else if (this.silentMs > limits.redisReplicaUnresponsiveMsMax) {
      session.closeFor("the Redis replica stopped reading or responding");
    }
  }

  /** @throws DbError `CLOSED` if the connection has ended. */
  requireOpen(): void {
    const { closed, isEnding } = this.session;
    if (closed || isEnding) throw new DbError("CLOSED", "the Redis replica disconnected");
  }
}
