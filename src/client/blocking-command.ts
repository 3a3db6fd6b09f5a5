// Runs blocking commands. Each uses a dedicated connection, so that closing it cancels the command.
import { DbError } from "../base/errors.ts";
import {
  type Command,
  isConnectionLost,
  isTransientError,
  type DatabaseLink,
  RetryPolicy,
} from "./link.ts";
import { isBytes, type ReplyOrError, valueOrThrow } from "../resp/values.ts";

/** Options of blocking reads. */
export interface WaitOptions {
  /**
   * The timeout in milliseconds. If it is 0, `Infinity` or omitted, the call waits indefinitely.
   */
  readonly waitMs?: number;
  /** Cancels the wait when aborted. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** The delay before a retry, because finding an available node may take some time. */
const PAUSE_MS = 50;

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
  const command = String(name).toUpperCase();
  if (BLOCKING_COMMANDS.has(command)) return true;
  const wanted = BLOCKING_OPTIONS.get(command);
  if (wanted === undefined) return false;
  return args.some(
    (word) => String(isBytes(word) ? Buffer.from(word) : word).toUpperCase() === wanted,
  );
}

/**
 * Runs a blocking command. If its node goes away, the command is retried on another node, provided
 * that it cannot have consumed anything.
 *
 * @param commandFor Builds the command for the remaining milliseconds. 0 means no timeout.
 * @param retry `RetryPolicy.idempotent` for commands that consume nothing.
 */
export async function runBlocking(
  link: DatabaseLink,
  commandFor: (waitMs: number) => Command,
  { waitMs = 0, signal }: WaitOptions,
  retry: RetryPolicy,
  asBytes = false,
): Promise<ReplyOrError> {
  const endMs = waitMs > 0 ? link.clock.monotonicMs() + waitMs : Infinity;
  for (;;) {
    const leftMs = endMs - link.clock.monotonicMs();
    try {
      const command = commandFor(leftMs === Infinity ? 0 : Math.max(1, Math.ceil(leftMs)));
      return await runBlockingOnce(link, command, signal, asBytes);
    } catch (error) {
      signal?.throwIfAborted();
      // The node has unblocked its waiting clients without serving them.
      const isUnblocked = error instanceof DbError && error.code === "UNBLOCKED";
      const hasNotRun = isTransientError(error) || isUnblocked;
      const isRetried = hasNotRun || (retry === RetryPolicy.idempotent && isConnectionLost(error));
      if (!isRetried || leftMs <= 0) throw error;
    }
    await link.pause(PAUSE_MS);
  }
}

/**
 * Like `BLPOP`, for a link that retries writes. A command with a token cannot block, so this waits
 * with a move that leaves the list unchanged, and pops separately.
 */
export async function takeWithToken(
  link: DatabaseLink,
  key: string,
  options: WaitOptions,
): Promise<string | null> {
  const { waitMs = 0, signal } = options;
  const endMs = waitMs > 0 ? link.clock.monotonicMs() + waitMs : Infinity;
  const waitFor = (ms: number): Command => ["BLMOVE", key, key, "LEFT", "LEFT", ms / 1000];
  for (;;) {
    signal?.throwIfAborted();
    const item = (await link.call(["LPOP", key], RetryPolicy.ifNotRun, false)) as string | null;
    const rest = { ...options, waitMs: endMs - link.clock.monotonicMs() };
    if (item !== null || rest.waitMs <= 0) return item;
    if ((await runBlocking(link, waitFor, rest, RetryPolicy.idempotent)) === null) return null;
  }
}

async function runBlockingOnce(
  link: DatabaseLink,
  command: Command,
  signal: AbortSignal | undefined,
  asBytes: boolean,
): Promise<ReplyOrError> {
  signal?.throwIfAborted();
  const session = await link.session();
  const abort = (): void => session.destroy();
  signal?.addEventListener("abort", abort);
  let replies: ReplyOrError[];
  try {
    // The signal may have aborted while the session was being opened.
    signal?.throwIfAborted();
    replies = await session.callAll([command], asBytes);
  } catch (error) {
    session.destroy();
    throw error;
  } finally {
    signal?.removeEventListener("abort", abort);
  }
  session.release();
  return valueOrThrow(replies[0]!);
}
