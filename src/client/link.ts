// The transport on which the whole library is built. A link carries commands either to a node in
// this process or over sockets to a cluster.
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { Clock, Scheduler } from "../platform/clock.ts";
import type { Random } from "../platform/random.ts";
import type { Message } from "./message.ts";
import {
  type ChannelNames,
  rejectionCodeOf,
  type ReplyOrError,
  type Word,
} from "../resp/values.ts";
import type { InvalidationHandler, TrackedReads } from "./cache/tracked-reads.ts";

/** A command: its name and its arguments. */
export type Command = readonly Word[];

/** The retry policy for a command whose connection breaks before its reply arrives. */
export const RetryPolicy = {
  /** Retried even if the command may have run, because it is read-only or idempotent. */
  idempotent: 0,
  /** Retried only if the command certainly did not run. */
  ifNotRun: 1,
  /**
   * A write with an idempotency token. It is retried even if it may have run, and is applied once.
   */
  token: 2,
  /** Like `token`, for a write that may already have run. */
  sentToken: 3,
} as const;
/** One of {@link RetryPolicy}. */
export type RetryPolicy = (typeof RetryPolicy)[keyof typeof RetryPolicy];

/** The default time for which a call is retried during an outage. */
export const RETRY_MS = 10_000;

/** Error codes which mean that the command did not run, and may succeed later. */
const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  "CLUSTERDOWN",
  "LOADING",
  "MASTERDOWN",
  "MOVED",
  "TRYAGAIN",
]);

/** Whether a command failed without running, for a temporary reason. */
export function isTransientError(error: unknown): boolean {
  return TRANSIENT_CODES.has(rejectionCodeOf(error));
}

/** Whether a command failed without running, because no node could serve it. */
export function isOutage(error: unknown): boolean {
  return isTransientError(error) || rejectionCodeOf(error) === "UNREACHABLE";
}

/** Whether the connection or the leader was lost before the reply arrived. */
export function isConnectionLost(error: unknown): boolean {
  return error instanceof DbError && (error.code === "UNCERTAIN" || error.code === "UNREACHABLE");
}

/** Whether a command has failed for a reason that may pass. It may have run. */
export function isTemporary(error: unknown): boolean {
  return isTransientError(error) || isConnectionLost(error);
}

/**
 * Returns a check of whether a token that is first sent now may have expired. It reads both clocks,
 * because the monotonic one stops while the host is suspended.
 */
export function tokenExpiryCheck(clock: Clock): () => boolean {
  const monotonicMs = clock.monotonicMs();
  const wallMs = clock.wallMs();
  return () =>
    Math.max(clock.monotonicMs() - monotonicMs, clock.wallMs() - wallMs) > limits.tokenRetryMsMax;
}

/** A dedicated connection, for commands that depend on connection state or that block. */
export interface LinkSession {
  /** True for a session of an embedded database. Its user is the owner, and MULTI cannot fail. */
  readonly isLocal?: boolean;
  /** Sends commands as one pipeline. Resolves with all replies, with errors in place of replies. */
  callAll(commands: readonly Command[], asBytes: boolean): Promise<ReplyOrError[]>;
  /** Returns the connection for reuse. The caller must have reset any connection state. */
  release(): void;
  /** Closes the connection, which fails all pending commands. */
  destroy(): void;
  /** Like `destroy`, and makes the next session connect to another node if there is one. */
  leaveNode(): void;
}

/** An active Pub/Sub subscription. Its connection may be shared with other subscriptions. */
export interface LinkSubscription {
  /** Resolves when the subscription ends, whether it was closed or its connection broke. */
  readonly ended: Promise<void>;
  close(): void;
}

/** The state of `retryWrites`, for the calls that use a session and so must retry by themselves. */
export interface WriteRetries {
  /** Whether a transaction with these commands gets an idempotency token now. */
  covers(commands: readonly Command[]): boolean;
  /** Reports that a write was rejected with a token, and then accepted without one. */
  pauseTokens(): void;
}

/** The part of a link that sends single commands. */
export type CommandSender = Pick<DatabaseLink, "call" | "latest">;

export interface DatabaseLink {
  /** The scheduler's timers do not keep the process alive. */
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly random: Random;
  /** How long a call is retried during an outage. */
  readonly retryMs: number;
  /** The number of the logical database. */
  readonly database: number;
  /** If this link's reads can be stale, a link whose reads are not. Use {@link latestOf}. */
  readonly latest?: DatabaseLink | undefined;
  /** Present if the link gives writes an idempotency token, and retries them. */
  readonly writeRetries?: WriteRetries | undefined;
  /**
   * Resolves with the reply.
   * @throws DbError for an error reply, `UNCERTAIN`, `UNREACHABLE` or `CLOSED`.
   */
  call(command: Command, retry: RetryPolicy, asBytes: boolean): Promise<ReplyOrError>;
  /** Whether all keys are known to be in one shard. */
  hasOneShard(): boolean;
  /** Runs a read synchronously, and returns its settled result. Null if the read has to wait. */
  readNow?(command: Command, asBytes: boolean): Promise<ReplyOrError> | null;
  /**
   * Like `LinkSession.callAll`, but on the shared connection.
   *
   * @param retry Default: `RetryPolicy.ifNotRun`.
   */
  callAll(
    commands: readonly Command[],
    asBytes: boolean,
    retry?: RetryPolicy,
  ): Promise<ReplyOrError[]>;
  /** @param mayShare Whether a shared connection will do: for one attempt at a plain command. */
  session(mayShare?: boolean): Promise<LinkSession>;
  /** Subscribes, and resolves once every message that is published afterward will be received. */
  listen(names: ChannelNames, onMessage: (message: Message) => void): Promise<LinkSubscription>;
  /**
   * Creates a reader with a dedicated connection, which reports the next change of each key read.
   */
  track(onInvalidate: InvalidationHandler): TrackedReads;
  /** Keeps the process alive until a promise that depends on this link settles. */
  keepAlive<T>(waiting: Promise<T>): Promise<T>;
  /** Sleeps, and keeps the process alive during that time. */
  pause(ms: number): Promise<void>;
  close(): Promise<void>;
}

/** Returns a link with linearizable reads, for those reads that decide what the library writes. */
export function latestOf<Link extends { readonly latest?: unknown }>(
  link: Link,
): Link | NonNullable<Link["latest"]> {
  return link.latest ?? link;
}

/** Adds the channel or pattern to a `NOPERM` error. Other errors are returned unchanged. */
export function withChannelName(error: DbError, name: string): DbError {
  if (error.code !== "NOPERM") return error;
  return new DbError(error.code, `${error.message}: ${JSON.stringify(name)}`, { channel: name });
}
