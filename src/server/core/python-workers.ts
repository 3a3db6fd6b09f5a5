// Keeps the workers of Celery and RQ running while the quorum is lost. They exit at any error that
// a standalone Redis never sends, so their commands wait instead. See docs/internals/outcomes.md.
import { limits } from "../../base/limits/limits.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { Failure } from "../../replica/outcome.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { Args } from "../../resp/args.ts";
import type { CommandEntry } from "./command-entry.ts";
import { followsRedirects } from "./redirection.ts";
import { isKvorumLibrary } from "./session-state.ts";
import type { WaitingSession } from "./input-holds.ts";

const PYTHON_CLIENT = /^(redis|valkey)-py/;
const OUTAGE = /^(CLUSTERDOWN|TRYAGAIN) /;
const KEY_BYTES_MAX = 256;
/** A larger operation is not copied, and so is not submitted again. */
const KEPT_BYTES_MAX = 1024 * 1024;
/** The delay before an operation of a worker is submitted again. */
export const WORKER_RETRY_MS = 100;

/**
 * The kind of a command on the internal keys of Celery or RQ:
 * - `shared`: producers send it too, and repeating it has no effect.
 * - `work`: only a worker sends it.
 * - `delivery`: a Celery worker takes or acknowledges a task with it, and never resends it.
 */
type Kind = "shared" | "work" | "delivery";

/** Each pattern matches a command's name and key. Two control bytes precede a Celery priority. */
/* oxlint-disable no-control-regex */
const KINDS: readonly (readonly [Kind, RegExp])[] = [
  ["shared", /^(sadd|srem|smembers) _kombu\.binding\.|^(llen|exists) .*\x06\x16\d$/],
  ["shared", /^get celery-task-meta-/],
  ["work", /^(set|setex) celery-task-meta-|^publish .*celery\.pidbox$/],
  ["work", /^(expire|hset) rq:worker:|^(blmove|blpop) rq:queue:|^subscribe rq:pubsub:/],
  ["delivery", /^brpop .*\x06\x16\d$|^(zadd|zrem|zrevrangebyscore) .*unacked_index$/],
  ["delivery", /^(set|evalsha) .*unacked_mutex$/],
];
/* oxlint-enable no-control-regex */

type WorkerSession = WaitingSession & { worker: WorkerConnection | null };

/**
 * Follows a connection that may belong to Celery or RQ. The session drops it if the first key shows
 * another application, so that ordinary commands do not pass through it.
 */
export class WorkerConnection {
  /** Whether the connection has sent a command that only a worker sends. */
  isWorker = false;
  readonly #session: WorkerSession;
  #isRecognized = false;
  /** Whether resending everything that the connection has ever sent would be harmless. */
  #isRepeatable = true;
  /** The kind of the current command or transaction. */
  #kind: Kind | undefined;
  #resubmit: (() => void) | null = null;

  constructor(session: WorkerSession) {
    this.#session = session;
  }

  /** Whether the current command continues to wait after its usual timeout. */
  get isWaiting(): boolean {
    const { server, state } = this.#session;
    if (!this.isWorker || this.#hasLeft || state.user.unavailableError !== null) return false;
    return server.clock.monotonicMs() - state.lastInteractionMs < limits.workerWaitMsMax;
  }

  get #hasLeft(): boolean {
    return this.#session.isAbandoned(0, Infinity);
  }

  /**
   * Notes the next command. Returns false if it must wait for earlier replies. A worker runs one
   * command at a time, so that a retry keeps its place in the order.
   */
  admit(entry: CommandEntry, args: Args): boolean {
    const session = this.#session;
    const { holds, order, state } = session;
    const key = keyOf(entry, args);
    const line = key === null ? "" : `${entry.name} ${key}`;
    const kind = key === null ? undefined : KINDS.find(([, pattern]) => pattern.test(line))?.[0];
    this.#isRecognized ||= kind !== undefined || key?.startsWith("rq:") === true;
    // Celery's transaction that measures a queue starts with a key of any name.
    const isDecisive = key !== null && (state.transaction === null || entry.isWrite);
    if (!mayBeRedisPy(session) || (isDecisive && !this.#isRecognized)) {
      session.worker = null;
      return true;
    }
    if (order.open > 0 && (this.isWorker || kind !== undefined)) {
      holds.awaitReplies(true);
      return false;
    }
    this.isWorker ||= kind === "work" || kind === "delivery";
    this.#isRepeatable &&= kind === "shared" || changesNothing(entry);
    this.#kind = kind ?? (state.transaction === null ? undefined : this.#kind);
    this.#resubmit = null;
    return true;
  }

  /** Like `Backend.submit`, but keeps a worker's operation for {@link retries}. */
  submit(
    command: DataCommand,
    isWrite: boolean,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void {
    const { holds, order, server } = this.#session;
    if (this.isWorker && args.span <= KEPT_BYTES_MAX) {
      const copy = args.copy();
      this.#resubmit = () =>
        server.backend.submit(command, isWrite, database, copy, target, order.renumber());
    }
    server.backend.submit(command, isWrite, database, args, target, sequence);
    if (!this.isWorker || order.open === 0) return;
    // Bad input is answered without `admit`, and would take the sequence number of a retry.
    holds.awaitReplies(true);
  }

  /** Whether a failure is withheld, so that the operation, which has not run, can be retried. */
  withholds({ outcome, error }: Failure): boolean {
    return outcome === "notDone" && OUTAGE.test(error) && this.isWaiting;
  }

  /** Returns true if it withholds the failure of the operation from {@link submit}, and retries. */
  retries(failure: Failure): boolean {
    const session = this.#session;
    const resubmit = this.#resubmit;
    if (resubmit === null || !this.withholds(failure)) return false;
    session.server.scheduler.after(WORKER_RETRY_MS, () => {
      if (this.#hasLeft) session.destroy();
      else resubmit();
    });
    return true;
  }

  /**
   * Whether the connection is closed instead of reporting a failure, so that the client reconnects.
   * It may then resend the request, which must not contain a write that may have run.
   */
  closesAfter({ outcome, error }: Failure): boolean {
    if (outcome === "unknown") return this.#kind === "delivery";
    return this.#kind !== undefined && (this.isWorker || this.#isRepeatable) && OUTAGE.test(error);
  }
}

function mayBeRedisPy(session: WaitingSession): boolean {
  const { state } = session;
  // Releases of redis-py before 5.0 send no name.
  const isPython = state.libraryName === "" || PYTHON_CLIENT.test(state.libraryName);
  if (!state.onMainPort || !isPython) return false;
  const isForCluster = state.hasRequestedTopology || state.hasRequestedClusterInfo;
  return !isForCluster && !isKvorumLibrary(state) && !followsRedirects(session);
}

/** Returns the key or channel by which a command is recognized, or null if it has none. */
function keyOf({ name, firstKey, isScript, channels }: CommandEntry, args: Args): string | null {
  if (firstKey <= 0 && !isScript && channels === null) return null;
  let index = isScript ? 3 : 1;
  if (name === "brpop") index = args.count - 2;
  return index < args.count && args.length(index) <= KEY_BYTES_MAX ? args.text(index) : "";
}

function changesNothing({ data, isWrite, isSetup, name }: CommandEntry): boolean {
  return data === null ? isSetup || name === "ping" || name === "exec" : !isWrite;
}
