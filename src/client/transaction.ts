// Optimistic transactions: reads WATCH their keys, writes are buffered until the commit, and the
// whole transaction is retried if a watched key has changed.
import { DbError } from "../base/errors.ts";
import type { Random } from "../platform/random.ts";
import {
  type Command,
  isConnectionLost,
  isTransientError,
  type DatabaseLink,
  type LinkSession,
  RetryPolicy,
} from "./link.ts";
import { type SetArguments, setCommand } from "./set-command.ts";
import {
  errorFrom,
  type Reply,
  type ReplyOrError,
  valueOrThrow,
  type Word,
} from "../resp/values.ts";
import { warnOfUnknownOptions } from "./known-options.ts";

/** Options of `Database.transaction`. */
export interface TransactionOptions {
  /** The maximum number of attempts before the call fails with `CONFLICT`. Default: 32. */
  readonly attempts?: number;
  /**
   * Commits with an idempotency token. If a node or the network fails during the commit, the
   * library can then look up the outcome instead of failing with `UNCERTAIN`. The cluster stores a
   * few hundred bytes per transaction for 15 minutes. Default: false.
   */
  readonly once?: boolean;
  /** Cancels the transaction before it commits. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

const ATTEMPTS = 32;
/**
 * The delay after a conflict. It grows with each conflict, so that competing transactions finish.
 */
const PAUSE_MS = 1;
const PAUSE_MS_MAX = 50;
/** The delay between retries during an outage, such as an election. */
const OUTAGE_PAUSE_MS = 100;
const OUTAGE_MS_MAX = 10_000;
/**
 * The errors with which a server before release 0.3.0, or a cluster that includes one, rejects
 * `MULTI ATOMIC`. The commit then uses a plain MULTI, without rollback.
 */
const NO_ROLLBACK_CODES: ReadonlySet<string> = new Set(["ERR", "TRYAGAIN"]);

/**
 * The handle that `Database.transaction` passes to its callback. Reads run immediately and watch
 * their keys. Writes are buffered until the commit, so reads do not see them.
 */
export class Transaction {
  readonly #session: LinkSession;
  /** The writes that are buffered for the commit. */
  readonly writes: Command[] = [];
  /** The error of the last failed read. If it is set, the transaction does not commit. */
  failure: Error | null = null;

  constructor(session: LinkSession) {
    this.#session = session;
  }

  /**
   * Reads and watches a key. Resolves with its value as a string, or with null if it does not
   * exist. The transaction is retried if the key changes before the commit.
   */
  async get(key: string): Promise<string | null> {
    return (await this.read([key], "GET", key)) as string | null;
  }

  /**
   * Runs any read command, and resolves with its reply. The transaction is retried if one of `keys`
   * changes before the commit.
   *
   * @example
   * const all = await tx.read(["user:7"], "HGETALL", "user:7");
   */
  async read(keys: readonly string[], ...words: readonly Word[]): Promise<Reply> {
    try {
      const [watched, reply] = await this.#session.callAll([["WATCH", ...keys], words], false);
      valueOrThrow(watched!);
      return valueOrThrow(reply!) as Reply;
    } catch (error) {
      this.failure = error as Error;
      throw error;
    }
  }

  /** Buffers a `SET` for the commit. */
  set(key: string, value: string | number | Uint8Array, ...options: SetArguments): void {
    this.writes.push(setCommand(key, value, options));
  }

  /** Buffers a `DEL` for the commit. */
  del(...keys: readonly string[]): void {
    this.writes.push(["DEL", ...keys]);
  }

  /** Buffers any write command for the commit. */
  write(...words: readonly Word[]): void {
    this.writes.push(words);
  }
}

/** See `Database.transaction`. */
export async function transact<T>(
  link: DatabaseLink,
  run: (tx: Transaction) => Promise<T>,
  options: TransactionOptions,
): Promise<T> {
  warnOfUnknownOptions("db.transaction", options, ["attempts", "once", "signal"]);
  const { result, replies } = await runWithReplies(link, run, options, true);
  // The replies contain errors only if the cluster does not support rollback.
  for (const reply of replies) valueOrThrow(reply);
  return result;
}

/** The callback's result and the replies to the writes, with errors in place of replies. */
interface TransactionResult<T> {
  readonly result: T;
  readonly replies: readonly ReplyOrError[];
}

/**
 * Like {@link transact}, but also returns the replies to the writes.
 *
 * @param rollsBack Whether a failed write rolls back the others, if the cluster supports that.
 */
export async function runWithReplies<T>(
  link: DatabaseLink,
  run: (tx: Transaction) => Promise<T>,
  { attempts = ATTEMPTS, once = false, signal }: TransactionOptions,
  rollsBack = false,
): Promise<TransactionResult<T>> {
  const endMs = link.clock.monotonicMs() + OUTAGE_MS_MAX;
  let conflicts = 0;
  while (conflicts < attempts) {
    signal?.throwIfAborted();
    const session = await link.session();
    const tx = new Transaction(session);
    let isCommitting = false;
    try {
      const result = await run(tx);
      signal?.throwIfAborted();
      // Do not commit after a failed read, even if `run` caught the error and continued.
      if (tx.failure !== null) throw tx.failure;
      isCommitting = true;
      const replies = await commitWrites(link, session, tx.writes, once, rollsBack);
      session.release();
      if (replies !== null) return { result, replies };
      conflicts++;
      // Add jitter, so that the conflicting transactions do not collide again.
      const pauseMs = Math.min(PAUSE_MS * conflicts, PAUSE_MS_MAX);
      await link.pause(pauseMs * (0.5 + link.random.uint32() / 2 ** 32));
    } catch (error) {
      session.destroy();
      if (!mayRestart(error, tx, isCommitting) || link.clock.monotonicMs() >= endMs) throw error;
      await link.pause(OUTAGE_PAUSE_MS);
    }
  }
  throw new DbError(
    "CONFLICT",
    "the transaction was not committed because its keys changed during every attempt. Retry " +
      "later, or increase attempts",
    { attempts },
  );
}

/** Whether a transaction failed because of an outage, and has certainly written nothing. */
function mayRestart(error: unknown, tx: Transaction, isCommitting: boolean): boolean {
  // Before the commit, only failed reads are retried, not other errors that `run` throws.
  if (!isCommitting)
    return error === tx.failure && (isTransientError(error) || isConnectionLost(error));
  if (isTransientError(error)) return true;
  const isUnsent = error instanceof DbError && error.code === "UNREACHABLE";
  return isUnsent || (tx.writes.length === 0 && isConnectionLost(error));
}

/** Commits the buffered writes. Returns null if a watched key has changed. */
async function commitWrites(
  link: DatabaseLink,
  session: LinkSession,
  writes: readonly Command[],
  once: boolean,
  rollsBack: boolean,
): Promise<readonly ReplyOrError[] | null> {
  if (writes.length === 0) {
    await session.callAll([["UNWATCH"]], false);
    return [];
  }
  const token = once ? `transaction ${randomToken(link.random)}` : null;
  try {
    return await commit(session, writes, token, rollsBack);
  } catch (error) {
    const mayHaveRun = error instanceof DbError && error.code === "UNCERTAIN";
    if (token === null || !mayHaveRun) throw error;
    return outcomeOf(link, token);
  }
}

/** Returns a unique token with 128 random bits. */
export function randomToken(random: Random): string {
  return Array.from({ length: 4 }, () => random.uint32().toString(36)).join("-");
}

/**
 * Determines the outcome of a commit whose replies were lost, by sending an empty transaction with
 * the same idempotency token. If the original ran, this returns its replies. Otherwise the token is
 * used up, so the original can never run, and this returns null.
 *
 * @throws DbError `UNCERTAIN` if the outcome cannot be determined.
 */
async function outcomeOf(
  link: DatabaseLink,
  token: string,
): Promise<readonly ReplyOrError[] | null> {
  try {
    const probe = [["MULTI"], execOf(token)];
    const replies = resultOf(await link.callAll(probe, false, RetryPolicy.token));
    return replies?.length === 0 ? null : replies;
  } catch (error) {
    throw errorFrom(
      "UNCERTAIN the outcome of the transaction could not be determined, so it may or may " +
        "not have been committed",
      error,
    );
  }
}

/**
 * Runs commands in MULTI/EXEC. Returns null if a watched key has changed.
 *
 * @param token The idempotency token. If it is null, the commands run each time they are sent.
 * @param rollsBack Whether a failed command rolls back the others and its error is thrown, if the
 *   cluster supports that.
 */
export async function commit(
  session: Pick<LinkSession, "callAll">,
  commands: readonly Command[],
  token: string | null = null,
  rollsBack = false,
): Promise<readonly ReplyOrError[] | null> {
  let begun = await begin(session, rollsBack ? ["MULTI", "ATOMIC"] : ["MULTI"]);
  if (rollsBack && begun instanceof DbError && NO_ROLLBACK_CODES.has(begun.code)) {
    begun = await begin(session, ["MULTI"]);
  }
  valueOrThrow(begun);
  return resultOf(await session.callAll([...commands, execOf(token)], false));
}

/** MULTI is not pipelined, because if it were rejected, the commands would run individually. */
async function begin(session: Pick<LinkSession, "callAll">, multi: Command): Promise<ReplyOrError> {
  try {
    return (await session.callAll([multi], false))[0]!;
  } catch (error) {
    if (!isConnectionLost(error)) throw error;
    // Whether or not MULTI arrived, nothing was written.
    throw new DbError(
      "UNREACHABLE",
      "the connection broke before the writes were sent, so nothing was written",
      {},
      error,
    );
  }
}

function execOf(token: string | null): Command {
  return token === null ? ["EXEC"] : ["KV.ONCE", token, "EXEC"];
}

function resultOf(replies: readonly ReplyOrError[]): readonly ReplyOrError[] | null {
  // The error of a rejected command is more specific than that of EXEC.
  const rejected = replies.slice(0, -1).find((reply) => reply instanceof DbError);
  if (rejected !== undefined) valueOrThrow(rejected);
  return valueOrThrow(replies.at(-1)!) as readonly ReplyOrError[] | null;
}
