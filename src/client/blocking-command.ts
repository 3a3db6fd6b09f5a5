// Runs blocking commands, each on a dedicated connection. A command that may consume data is
// cancelled with KV.UNBLOCK, and its reply is awaited, so that cancelling loses nothing.
import { codeOf, DbError } from "../base/errors.ts";
import { injectedBugs } from "../base/injected-bugs.ts";
import type { Timer } from "../platform/clock.ts";
import { type ReplyOrError, valueOrThrow } from "../resp/values.ts";
import { accessOf, nameOf } from "./command-keys.ts";
import {
  type Command,
  isConnectionLost,
  isTransientError,
  type DatabaseLink,
  RetryPolicy,
} from "./link.ts";

/** Options of blocking reads. */
export interface WaitOptions {
  /**
   * The timeout in milliseconds. If it is 0, `Infinity` or omitted, the call waits indefinitely.
   */
  readonly waitMs?: number;
  /**
   * Cancels the wait when aborted. The call then rejects with the signal's reason, unless it has
   * already consumed data, which it returns.
   */
  readonly signal?: AbortSignal;
}

/** A blocking command with its options. */
export interface BlockingRequest extends WaitOptions {
  /** Builds the command for the remaining milliseconds. 0 means no timeout. */
  readonly commandFor: (waitMs: number) => Command;
  /** `RetryPolicy.idempotent` for commands that consume nothing. */
  readonly retry: RetryPolicy;
  readonly asBytes?: boolean;
}

/** The delay before a retry, because finding an available node may take some time. */
const PAUSE_MS = 50;
/** If a node has not confirmed a cancellation by then, the outcome of the command is unknown. */
const CANCEL_MS_MAX = 10_000;

/** Commands that can wait, and would then delay all later commands on a shared connection. */
const BLOCKING_COMMANDS: ReadonlySet<string> = new Set([
  ...["BLMOVE", "BLMOVEM", "BLMPOP", "BLPOP", "BRPOP", "BRPOPLPUSH"],
  ...["BZMPOP", "BZPOPMAX", "BZPOPMIN", "WAIT", "WAITAOF"],
]);
/** Commands that can block if they have the given option. */
const BLOCKING_OPTIONS: ReadonlyMap<string, string> = new Map([
  ["KV.CHANGES", "BLOCK"],
  ["KV.LOCK", "WAIT"],
  ["XREAD", "BLOCK"],
  ["XREADGROUP", "BLOCK"],
]);

/**
 * Whether a command can block. The library does not load the server's command table, so a test
 * compares these lists with it.
 */
export function mayBlock([name, ...args]: Command): boolean {
  const command = nameOf(name);
  if (BLOCKING_COMMANDS.has(command)) return true;
  const wanted = BLOCKING_OPTIONS.get(command);
  if (wanted === undefined) return false;
  return args.some((word) => nameOf(word) === wanted);
}

/** The blocking calls of one database. */
export class BlockingCalls {
  readonly #running = new Map<AbortController, Promise<unknown>>();
  #closed: DbError | null = null;

  /** Runs a command once `turn` has resolved. */
  async run(
    link: DatabaseLink,
    request: BlockingRequest,
    turn: Promise<void>,
  ): Promise<ReplyOrError> {
    const { signal } = request;
    const controller = new AbortController();
    const abort = (): void => controller.abort(signal!.reason);
    if (signal?.aborted === true) abort();
    else if (this.#closed !== null) controller.abort(this.#closed);
    signal?.addEventListener("abort", abort);
    const result = turn.then(() => runWithRetries(link, request, controller.signal));
    this.#running.set(controller, result);
    try {
      return await result;
    } finally {
      this.#running.delete(controller);
      signal?.removeEventListener("abort", abort);
    }
  }

  /** Cancels all calls, and returns their results. */
  close(): Promise<unknown>[] {
    this.#closed = new DbError("CLOSED", "the database is closed");
    for (const controller of this.#running.keys()) controller.abort(this.#closed);
    return [...this.#running.values()];
  }
}

/** If its node goes away, the command is retried on another, unless it may have consumed data. */
async function runWithRetries(
  link: DatabaseLink,
  { commandFor, waitMs = 0, retry, asBytes = false }: BlockingRequest,
  signal: AbortSignal,
): Promise<ReplyOrError> {
  const endMs = waitMs > 0 ? link.clock.monotonicMs() + waitMs : Infinity;
  for (;;) {
    signal.throwIfAborted();
    const leftMs = endMs - link.clock.monotonicMs();
    const command = commandFor(leftMs === Infinity ? 0 : Math.max(1, Math.ceil(leftMs)));
    try {
      const reply = await runOnce(link, command, signal, asBytes);
      if (reply !== null || !signal.aborted) return reply;
    } catch (error) {
      // The node has unblocked its waiting clients without serving them.
      const hasNotRun = isTransientError(error) || codeOf(error) === "UNBLOCKED";
      const isRetried = hasNotRun || (retry === RetryPolicy.idempotent && isConnectionLost(error));
      if (!isRetried || (leftMs <= 0 && !signal.aborted)) throw error;
    }
    signal.throwIfAborted();
    await link.pause(PAUSE_MS);
  }
}

async function runOnce(
  link: DatabaseLink,
  command: Command,
  signal: AbortSignal,
  asBytes: boolean,
): Promise<ReplyOrError> {
  const session = await link.session();
  if (signal.aborted) {
    session.release();
    return null;
  }
  const mayConsume = accessOf(command).isWrite && !injectedBugs.cancelledCallClosesSession;
  let confirmation = null as Promise<unknown> | null;
  let limit = null as Timer | null;
  const cancel = (): void => {
    if (!mayConsume) return session.destroy();
    confirmation = Promise.allSettled([session.callAll([["KV.UNBLOCK"]], false)]);
    limit = link.scheduler.after(CANCEL_MS_MAX, () => session.destroy());
  };
  signal.addEventListener("abort", cancel);
  let replies: ReplyOrError[];
  try {
    replies = await session.callAll([command], asBytes);
  } catch (error) {
    session.destroy();
    if (signal.aborted && !mayConsume) return null;
    throw error;
  } finally {
    signal.removeEventListener("abort", cancel);
    await confirmation;
    limit?.cancel();
  }
  session.release();
  return valueOrThrow(replies[0]!);
}
