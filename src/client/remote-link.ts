// The `DatabaseLink` to a remote cluster. It chooses the node to connect to, follows redirections,
// fails over, and decides which commands are safe to retry.
import { limits } from "../base/limits/limits.ts";
import { codeOf, CORRUPT_VALUE_TEXT, DbError } from "../base/errors.ts";
import type { Clock, Scheduler } from "../platform/clock.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { nodeRandom } from "../platform/system/node-random.ts";
import { nodeScheduler, pause } from "../platform/system/node-scheduler.ts";
import { holdProcess, keepAlive, releaseProcess } from "../platform/system/process-hold.ts";
import { speaksTls } from "../platform/system/tls-probe.ts";
import type { Random } from "../platform/random.ts";
import type { ConnectOptions, ConnectionTarget } from "./connect-options.ts";
import {
  type Command,
  isTransientError,
  type DatabaseLink,
  type LinkSession,
  type LinkSubscription,
  RETRY_MS,
  RetryPolicy,
  tokenExpiryCheck,
} from "./link.ts";
import { isSlow, nameOf } from "./command-keys.ts";
import { ConnectionLimit } from "./connection-limit.ts";
import { ConnectionEvents } from "./connection-events.ts";
import { SessionPool } from "./session-pool.ts";
import { SubscriberConnections } from "./subscriber-connections.ts";
import type { Message } from "./message.ts";
import { isMoved, RedirectedBatch } from "./redirected-batch.ts";
import { redirectionIn, SlotRouter } from "./slot-router.ts";
import {
  type ChannelNames,
  errorFrom,
  rejectionCodeOf,
  type ReplyOrError,
  valueOrThrow,
} from "../resp/values.ts";
import {
  ConnectionError,
  type HostPort,
  RemoteConnection,
  PROBE_INTERVAL_MS_MAX,
} from "./remote-connection.ts";
import {
  isKnownError,
  NODE_STOPPING,
  splitError,
  TOO_MANY_CLIENTS,
} from "../resp/error-replies.ts";
import { type InvalidationHandler, TrackedReads } from "./cache/tracked-reads.ts";
import { TrackingSockets } from "./cache/tracking-sockets.ts";
import { sealed } from "./input/words.ts";

/** The delay before the first retry. It doubles with each attempt. */
const PAUSE_MS_MIN = 10;
const PAUSE_MS_MAX = 500;
/** The delay before reconnecting for tracked reads, however many of them are waiting. */
const TRACKING_RECONNECT_MS = 100;
/** The default maximum staleness for `read: "near"`. */
const NEAR_AGE_MS_MAX = 2_000;
/** How long a node is avoided after it has reported a full disk. */
const AVOID_FULL_NODE_MS = 5_000;
/**
 * Errors that a node returns before it checks the idempotency token, so they do not reveal whether
 * an earlier attempt ran.
 */
const PRE_TOKEN_CHECK_CODES: ReadonlySet<string> = new Set([
  "BUSY",
  "MISCONF",
  "NOAUTH",
  "NOPERM",
  "NOREPLICAS",
  "NOSCRIPT",
  "OOM",
  "READONLY",
  "TOO_LARGE",
]);

const TOKEN_MAY_HAVE_EXPIRED =
  "UNCERTAIN the write may or may not have been applied, and its idempotency token may have " +
  "expired";

export class RemoteLink implements DatabaseLink {
  readonly scheduler: Scheduler = nodeScheduler;
  readonly clock: Clock = nodeClock;
  readonly random: Random = nodeRandom;
  /** An open socket also keeps the process alive, but there is none during a reconnect. */
  readonly keepAlive: DatabaseLink["keepAlive"] = keepAlive;
  readonly pause: DatabaseLink["pause"] = pause;
  /** It connects when it is first used. */
  readonly latest: RemoteLink | undefined;
  readonly retryMs: number;
  readonly database: number;
  readonly #target: ConnectionTarget;
  readonly #options: ConnectOptions;
  readonly #idle = this.#newPool();
  readonly #idleQueries = this.#newPool();
  readonly #queryLimit = new ConnectionLimit();
  readonly #subscribers = new SubscriberConnections(
    () => this.#open(),
    (wire) => this.#end(wire),
  );
  readonly #all = new Set<RemoteConnection>();
  /** The index of the current address, modulo the number of addresses. */
  #addressIndex = 0;
  /** The target of the last MOVED redirection, or null. */
  #movedTo: HostPort | null = null;
  #shared: Promise<RemoteConnection> | null = null;
  /** The value of `#shared`, once no call still awaits it and could thus be overtaken. */
  #ready: RemoteConnection | null = null;
  /** Connections for redirected batches and for search cursors, by address. */
  readonly #redirected = new Map<string, Promise<RemoteConnection>>();
  /** Routes commands by hash slot once the cluster is sharded. */
  readonly #router: SlotRouter;
  #isClosed = false;
  readonly #events: ConnectionEvents;
  /** The time until which a node with a full disk is avoided, by address. */
  readonly #fullUntilMs = new Map<string, number>();

  constructor(
    target: ConnectionTarget,
    options: ConnectOptions,
    events: ConnectionEvents = new ConnectionEvents(options.onConnection),
  ) {
    this.retryMs = options.retryMs ?? RETRY_MS;
    this.database = target.database;
    this.#events = events;
    this.#target = target;
    this.#options = options;
    if (options.read === "near")
      this.latest = new RemoteLink(target, { ...options, read: "latest" }, events);
    this.#router = new SlotRouter(
      (address) => (address === null ? this.#open() : this.#openAt(address)),
      (wire) => this.#end(wire),
      this.clock,
    );
  }

  /** Connects and authenticates. This works even for a user without any other permissions. */
  async open(): Promise<void> {
    try {
      await this.#retry(RetryPolicy.idempotent, () => this.#connection());
    } catch (error) {
      throw (await this.#explainTls(error)) ?? error;
    }
  }

  /**
   * Probes for TLS, because a server that requires it closes a plain connection without an error.
   */
  async #explainTls(error: unknown): Promise<DbError | null> {
    const { isEncrypted, addresses } = this.#target;
    if (isEncrypted || !(error instanceof DbError) || error.code !== "UNREACHABLE") return null;
    for (const { host, port } of addresses) {
      if (!(await speaksTls(host, port))) continue;
      const text = `${host}:${port} requires TLS: connect with kvorums:// or rediss://`;
      return new DbError("UNREACHABLE", text, {}, error.cause);
    }
    return null;
  }

  call(command: Command, retry: RetryPolicy, asBytes: boolean): Promise<ReplyOrError> {
    try {
      sealed(command);
    } catch (error) {
      return Promise.reject(error);
    }
    if (isSlow(command))
      return this.#queryLimit.run(() => this.#retry(retry, () => this.#query(command, asBytes)));
    return this.#retry(retry, () =>
      this.#ready?.isUsable
        ? this.#send(this.#ready, command, asBytes)
        : this.#connection().then((main) => this.#send(main, command, asBytes)),
    );
  }

  #send(main: RemoteConnection, command: Command, asBytes: boolean): Promise<ReplyOrError> {
    const isNear = this.#options.read === "near";
    const wire = isNear ? main : (this.#router.connectionFor(command, main) ?? main);
    const check = async (error: DbError): Promise<never> => {
      if (wire === main) this.#leaveIfFull([command], [error], wire);
      else if (isTransientError(error)) this.#router.avoid(wire, error);
      throw error;
    };
    return new Promise((resolve, reject) => {
      const onReply = ([reply]: ReplyOrError[]): void =>
        resolve(reply instanceof DbError ? check(reply) : reply!);
      wire.request([command], asBytes, onReply, reject);
    });
  }

  hasOneShard(): boolean {
    if (this.#ready?.isUsable) this.#router.refreshIfDue(this.#ready);
    return this.#router.hasOneShard;
  }

  /** Runs a slow command on a connection that no other kind of call uses. */
  async #query(command: Command, asBytes: boolean): Promise<ReplyOrError> {
    // Only the node that has created a cursor knows it, and a new connection may reach another.
    if (usesCursor(command)) {
      const wire = await this.#connectionTo((await this.#connection()).address);
      return valueOrThrow((await wire.send([command], asBytes))[0]!);
    }
    const wire = this.#idleQueries.acquire() ?? (await this.#openForReads());
    const [reply] = await wire.send([command], asBytes);
    if (isTransientError(reply)) this.#end(wire);
    else this.#idleQueries.release(wire);
    return valueOrThrow(reply!);
  }

  async callAll(
    commands: readonly Command[],
    asBytes: boolean,
    retry: RetryPolicy = RetryPolicy.ifNotRun,
  ): Promise<ReplyOrError[]> {
    const batch = new RedirectedBatch(commands);
    try {
      await this.#retry(retry, () => this.#sendBatch(batch, asBytes, retry));
    } catch (error) {
      if (!batch.hasBegun || !(error instanceof DbError)) throw error;
      batch.fail(error);
    }
    return batch.replies;
  }

  /** Sends the pending commands, and follows redirections as long as that makes progress. */
  async #sendBatch(batch: RedirectedBatch, asBytes: boolean, retry: RetryPolicy): Promise<void> {
    do {
      const { pending, address } = batch;
      // If the redirection target fails, the next attempt uses the shared connection again.
      batch.address = null;
      let wire = address === null && this.#ready?.isUsable ? this.#ready : null;
      wire ??= await (address === null ? this.#connection() : this.#connectionTo(address));
      const replies = await wire.send(pending, asBytes);
      this.#leaveIfFull(pending, replies, wire);
      const moved = replies.find(isMoved);
      const last = replies.at(-1);
      if (moved === undefined && last instanceof DbError) {
        // A transaction did not run if EXEC did not; other batches only if no command did.
        const isTransaction = pending[0]?.[0] === "MULTI";
        if (isTransientError(last) && (isTransaction || replies.every(isTransientError)))
          throw last;
        if (retry === RetryPolicy.token && isOutcomeUnknown(last)) throw last;
      }
      batch.recordReplies(replies);
      // The nodes disagree about the leader, so the next attempt comes after a pause.
      const isStuck = address !== null && batch.pending.length === pending.length;
      if (isStuck && moved instanceof DbError) throw moved;
    } while (batch.pending.length > 0);
  }

  async session(mayShare = false): Promise<LinkSession> {
    // With several shards, the command could wait behind one for an unavailable shard.
    const shared =
      mayShare && !this.#isClosed && !this.#router.isSharded && this.#ready?.isUsable
        ? this.#ready
        : null;
    const own =
      shared ??
      this.#idle.acquire() ??
      (await this.#retry(RetryPolicy.idempotent, () => this.#open()));
    let isRedirected = false;
    return {
      callAll: async (commands, asBytes) => {
        try {
          const replies = await own.send(commands, asBytes);
          for (const reply of replies) this.#switchNodeIfNeeded(reply);
          if (replies.some(isMoved)) {
            // The next session must be a new connection, which goes to the named node.
            isRedirected = true;
            this.#idle.clear();
          }
          this.#leaveIfFull(commands, replies, own);
          return replies;
        } catch (error) {
          throw this.#errorForCaller(error, false);
        }
      },
      release: () => shared ?? (isRedirected ? this.#end(own) : this.#idle.release(own)),
      destroy: () => shared ?? this.#end(own),
      leaveNode: () => this.#leaveNode(own),
    };
  }

  listen(names: ChannelNames, onMessage: (message: Message) => void): Promise<LinkSubscription> {
    return this.#retry(RetryPolicy.idempotent, () => this.#subscribers.listen(names, onMessage));
  }

  track(onInvalidate: InvalidationHandler): TrackedReads {
    const sockets = new TrackingSockets(this.#target, this.#options, this.#addressIndex);
    let isFirst = true;
    return new TrackedReads({
      connect: async () => {
        if (!isFirst) await pause(TRACKING_RECONNECT_MS);
        isFirst = false;
        return sockets.connect(onInvalidate, PROBE_INTERVAL_MS_MAX);
      },
      retry: (read) => this.#retry(RetryPolicy.idempotent, read),
    });
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#events.close();
    this.#idle.clear();
    this.#idleQueries.clear();
    const shared = [this.#shared, ...this.#redirected.values()].map((each) =>
      this.#closeGracefully(each),
    );
    await keepAlive(Promise.all([...shared, this.#router.quit(), this.latest?.close()]));
    for (const wire of this.#all) wire.close();
  }

  // ---- connections

  #newPool(): SessionPool<RemoteConnection> {
    return new SessionPool<RemoteConnection>(
      this.clock,
      this.scheduler,
      (wire) => wire.isUsable && !this.#isClosed,
      (wire) => this.#end(wire),
    );
  }

  #connection(): Promise<RemoteConnection> {
    const known = this.#shared;
    if (known !== null) {
      return known.then((wire) => {
        if (wire.isUsable) return wire;
        if (this.#shared === known) {
          this.#shared = null;
          // This node may be down for a long time, so try the next address first.
          this.#addressIndex++;
        }
        return this.#connection();
      });
    }
    const opening = this.#openForReads();
    this.#shared = opening;
    opening.then(
      (wire) => nodeScheduler.soon(() => this.#shared === opening && (this.#ready = wire)),
      () => this.#shared === opening && (this.#shared = null),
    );
    return opening;
  }

  /** Returns a shared connection to the target of a redirection. */
  async #connectionTo(address: HostPort): Promise<RemoteConnection> {
    const name = `${address.host}:${address.port}`;
    const connection = this.#redirected.get(name) ?? this.#openAt(address);
    this.#redirected.set(name, connection);
    let wire: RemoteConnection | undefined;
    try {
      wire = await connection;
      return wire;
    } finally {
      // Sending on an unusable connection fails, and the next attempt opens a new one.
      if (wire?.isUsable !== true && this.#redirected.get(name) === connection)
        this.#redirected.delete(name);
    }
  }

  /** Opens a connection on which, with `read: "near"`, the node serves stale reads. */
  async #openForReads(): Promise<RemoteConnection> {
    const wire = await this.#open();
    if (this.#options.read !== "near") return wire;
    const { maxAgeMs = NEAR_AGE_MS_MAX } = this.#options;
    const [reply] = await wire.send([["KV.CONSISTENCY", "stale", String(maxAgeMs)]], false);
    if (!(reply instanceof DbError)) return wire;
    this.#end(wire);
    throw reply;
  }

  /**
   * Connects to the redirection target or the current address. On failure, it throws, and the next
   * call tries another address.
   */
  async #open(): Promise<RemoteConnection> {
    const { addresses } = this.#target;
    if (addresses.some((address) => !this.#isFull(address))) {
      while (this.#isFull(addresses[this.#addressIndex % addresses.length]!)) this.#addressIndex++;
    }
    try {
      return await this.#openAt(this.#movedTo ?? addresses[this.#addressIndex % addresses.length]!);
    } catch (error) {
      if (this.#movedTo === null) this.#addressIndex++;
      this.#movedTo = null;
      throw error;
    }
  }

  async #openAt(address: HostPort): Promise<RemoteConnection> {
    const name = `${address.host}:${address.port}`;
    let wire: RemoteConnection;
    try {
      wire = await RemoteConnection.open(address, this.#target, this.#options);
    } catch (error) {
      if (error instanceof ConnectionError) this.#events.recordFailure(name, reasonOf(error));
      throw error;
    }
    void this.#events.observe(name, wire);
    for (const one of this.#all) if (!one.isUsable) this.#all.delete(one);
    if (this.#isClosed) wire.close();
    this.#all.add(wire);
    return wire;
  }

  #end(wire: RemoteConnection): void {
    wire.close();
    this.#all.delete(wire);
  }

  #leaveNode(wire: RemoteConnection): void {
    const { addresses } = this.#target;
    this.#end(wire);
    this.#idle.clear();
    this.#movedTo = null;
    if (addresses[this.#addressIndex % addresses.length] === wire.address) this.#addressIndex++;
  }

  /** Switches nodes if a reply is a redirection, or reports that the node is shutting down. */
  #switchNodeIfNeeded(reply: unknown): void {
    if (!(reply instanceof DbError) || rejectionCodeOf(reply) === "") return;
    const redirection = redirectionIn(reply);
    if (redirection !== null) {
      this.#movedTo = redirection.address;
      this.#router.follow(redirection);
      // In a sharded cluster, a redirection concerns only one slot, so keep the shared connection.
      if (this.#router.isSharded) return;
    } else if (!isKnownError(splitError(reply.message), NODE_STOPPING)) return;
    else if (this.#shared !== null) this.#addressIndex++;
    this.#idle.clear();
    void this.#closeGracefully(this.#shared);
    this.#shared = this.#ready = null;
  }

  /**
   * Moves away from a node whose disk is full, because another node may accept the writes.
   *
   * @throws DbError `TRYAGAIN` if none of the commands ran and another node is available.
   */
  #leaveIfFull(
    commands: readonly Command[],
    replies: readonly ReplyOrError[],
    wire: RemoteConnection,
  ): void {
    const rejection = replies.find(isFullDisk);
    if (rejection === undefined) return;
    const isTransaction = String(commands.at(-1)?.at(-1)).toUpperCase() === "EXEC";
    const hasNoneRun = isTransaction
      ? replies.at(-1) instanceof DbError
      : replies.every(isFullDisk);
    const { host, port } = wire.address;
    this.#fullUntilMs.set(`${host}:${port}`, this.clock.monotonicMs() + AVOID_FULL_NODE_MS);
    if (!hasNoneRun || this.#target.addresses.every((address) => this.#isFull(address))) return;
    this.#movedTo = null;
    this.#idle.clear();
    void wire.quit();
    throw errorFrom(`TRYAGAIN the disk of ${host}:${port} is full`, rejection);
  }

  #isFull({ host, port }: HostPort): boolean {
    return (this.#fullUntilMs.get(`${host}:${port}`) ?? 0) > this.clock.monotonicMs();
  }

  /** Closes a shared connection gracefully, after the replies to its pending commands. */
  async #closeGracefully(connection: Promise<RemoteConnection> | null): Promise<void> {
    const wire = await connection?.catch(() => null);
    await wire?.quit();
  }

  // ---- retries

  /** Calls `run` until it succeeds, is not safe to retry, or `retryMs` has elapsed. */
  async #retry<T>(retry: RetryPolicy, run: () => Promise<T>): Promise<T> {
    const { retryMs } = this;
    const hasToken = retry === RetryPolicy.token || retry === RetryPolicy.sentToken;
    const mayHaveExpired = hasToken ? tokenExpiryCheck(this.clock) : null;
    const limitMs = hasToken ? Math.min(retryMs, limits.tokenRetryMsMax) : retryMs;
    const endMs = this.clock.monotonicMs() + Math.max(1, limitMs);
    let mayHaveRun = retry === RetryPolicy.sentToken;
    holdProcess();
    try {
      for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = Math.min(pauseMs * 2, PAUSE_MS_MAX)) {
        if (this.#isClosed)
          throw this.#errorForCaller(new DbError("CLOSED", "the database is closed"), mayHaveRun);
        if (mayHaveRun && mayHaveExpired?.() === true) throw errorFrom(TOKEN_MAY_HAVE_EXPIRED);
        try {
          return await run();
        } catch (error) {
          this.#switchNodeIfNeeded(error);
          mayHaveRun ||= hasToken && isOutcomeUnknown(error);
          if (this.clock.monotonicMs() >= endMs || !mayRetry(error, retry))
            throw this.#errorForCaller(error, mayHaveRun, retry);
        }
        // Add jitter, so that clients that lost the same node do not all retry at once.
        await this.pause(pauseMs * (0.5 + nodeRandom.uint32() / 2 ** 33));
      }
    } finally {
      releaseProcess();
    }
  }

  /**
   * Converts the final error into the one that the caller sees, such as `UNCERTAIN`.
   *
   * @param mayHaveRun Whether an earlier attempt may have been applied.
   */
  #errorForCaller(
    error: unknown,
    mayHaveRun: boolean,
    retry: RetryPolicy = RetryPolicy.ifNotRun,
  ): unknown {
    if (mayHaveRun) {
      const isReply =
        error instanceof DbError &&
        !isTransientError(error) &&
        // Corruption is also reported before the token is checked. Its code is ERR in every
        // release, so only the text identifies it.
        !error.message.includes(CORRUPT_VALUE_TEXT) &&
        !PRE_TOKEN_CHECK_CODES.has(rejectionCodeOf(error));
      if (isReply && error.code !== "CLOSED") return error;
      return errorFrom(
        "UNCERTAIN no reply was received despite retries, so the write may or may not have " +
          "been applied. Retry with the same idempotency token before it expires",
        error,
      );
    }
    if (!(error instanceof ConnectionError)) return error;
    if (error.rejection !== null) return error.rejection;
    if (!error.wasSent || retry === RetryPolicy.idempotent) {
      const reasons = [...this.#events.failures].map(([address, why]) => `${address} (${why})`);
      const text = `no node can be reached${reasons.length > 0 ? ": " : ""}${reasons.join(", ")}`;
      return new DbError("UNREACHABLE", text, {}, error.cause);
    }
    const text =
      "UNCERTAIN the connection broke before the reply arrived, so the command may or may " +
      "not have run";
    return errorFrom(text, error.cause);
  }
}

function mayRetry(error: unknown, retry: RetryPolicy): boolean {
  if (error instanceof ConnectionError) {
    const { rejection } = error;
    if (rejection !== null)
      return (
        isTransientError(rejection) || isKnownError(splitError(rejection.message), TOO_MANY_CLIENTS)
      );
    return retry !== RetryPolicy.ifNotRun || !error.wasSent;
  }
  return isTransientError(error) || (retry !== RetryPolicy.ifNotRun && isOutcomeUnknown(error));
}

function usesCursor(command: Command): boolean {
  const name = nameOf(command[0]);
  if (name !== "FT.AGGREGATE") return name === "FT.CURSOR";
  return command.some((word) => nameOf(word) === "WITHCURSOR");
}

function isFullDisk(reply: unknown): boolean {
  return rejectionCodeOf(reply) === "MISCONF";
}

/** Returns a short reason for a connection failure, such as `ECONNREFUSED`. */
function reasonOf({ cause, rejection }: ConnectionError): string {
  if (rejection !== null) return rejection.message;
  const code = codeOf(cause);
  if (typeof code === "string") return code;
  return cause instanceof Error ? cause.message : String(cause);
}

/** Whether the command was sent and may have run, although no reply confirms that. */
function isOutcomeUnknown(error: unknown): boolean {
  if (error instanceof ConnectionError) return error.wasSent;
  return error instanceof DbError && error.code === "UNCERTAIN";
}
