// Commits commands with MULTI and EXEC on a session, and decides when a transaction is tried again.
import { codeOf, DbError } from "../../base/errors.ts";
import { OPTIONAL_TOKEN_PREFIX } from "../../base/optional-token.ts";
import type { Random } from "../../platform/random.ts";
import { REPLY_DIFFERS } from "../../resp/error-replies.ts";
import { errorFrom, type ReplyOrError, valueOrThrow } from "../../resp/values.ts";
import {
  type Command,
  type DatabaseLink,
  isConnectionLost,
  isOutage,
  type LinkSession,
  RetryPolicy,
  tokenExpiryCheck,
} from "../link.ts";

/** How the commands of a transaction run and reply. */
export interface CommitMode {
  /** Whether a failed command rolls back the others, and its error is thrown. */
  readonly rollsBack?: boolean;
  readonly asBytes?: boolean;
  /** See `TransactionOptions`. */
  readonly once?: boolean | undefined;
  readonly attempts?: number | undefined;
}

/** The replies of a transaction. Null means that it did not run, because its reads are outdated. */
export type CommitReplies = readonly ReplyOrError[] | null;

export type Sender = Pick<LinkSession, "callAll" | "isLocal">;

const ATTEMPTS = 32;
/**
 * The delay after a conflict. It grows with each conflict, so that competing transactions finish.
 */
const PAUSE_MS = 1;
const PAUSE_MS_MAX = 50;
/** The delay between retries during an outage, such as an election. */
const OUTAGE_PAUSE_MS = 100;
/** The errors of an EXEC that did not run, which can mean that there is no memory for its token. */
const NO_TOKEN_CODES: ReadonlySet<unknown> = new Set(["EXECABORT", "OOM"]);
const discardErrors = new WeakSet<DbError>();

/** The attempts to commit one transaction. */
export class Committer {
  readonly #link: DatabaseLink;
  readonly #mode: CommitMode;
  readonly #endMs: number;
  #hadOptionalToken = false;
  #wasTokenRejected = false;
  #conflicts = 0;

  constructor(link: DatabaseLink, mode: CommitMode) {
    this.#link = link;
    this.#mode = mode;
    this.#endMs = link.clock.monotonicMs() + link.retryMs;
  }

  /** Commits, with an idempotency token if the mode or `retryWrites` asks for one. */
  async commit(session: Sender, commands: readonly Command[]): Promise<CommitReplies> {
    const { random, clock, writeRetries } = this.#link;
    const { once, rollsBack = false, asBytes = false } = this.#mode;
    this.#hadOptionalToken =
      once === undefined && !this.#wasTokenRejected && writeRetries?.covers(commands) === true;
    const prefix = once ? "transaction " : OPTIONAL_TOKEN_PREFIX;
    const token = once || this.#hadOptionalToken ? prefix + randomToken(random) : null;
    const mayHaveExpired = token === null ? null : tokenExpiryCheck(clock);
    try {
      const isAtomic = rollsBack && !commands.every(isPlainSet);
      const replies = await commit(session, commands, endOf(token), isAtomic, asBytes);
      if (this.#wasTokenRejected) writeRetries?.pauseTokens();
      return replies;
    } catch (error) {
      if (token === null || codeOf(error) !== "UNCERTAIN") throw error;
      const replies = await outcomeOf(this.#link, token, asBytes);
      // An expired token looks like one that was never used.
      if (replies === null && mayHaveExpired!()) throw error;
      return replies;
    }
  }

  /** Waits before the next attempt. @throws DbError `CONFLICT` if there is none. */
  async afterConflict(): Promise<void> {
    const { attempts = ATTEMPTS } = this.#mode;
    if (++this.#conflicts >= attempts) {
      throw new DbError(
        "CONFLICT",
        "the transaction was not committed because what it read changed during every attempt. " +
          "Retry later, or increase attempts",
        { attempts },
      );
    }
    // Add jitter, so that the conflicting transactions do not collide again.
    const pauseMs = Math.min(PAUSE_MS * this.#conflicts, PAUSE_MS_MAX);
    await this.#link.pause(pauseMs * (0.5 + this.#link.random.uint32() / 2 ** 32));
  }

  /** Waits before the next attempt, or throws the error if it is final. */
  async afterError(error: unknown): Promise<void> {
    if (this.#hadOptionalToken && NO_TOKEN_CODES.has(codeOf(error))) {
      this.#hadOptionalToken = false;
      this.#wasTokenRejected = true;
      return;
    }
    if (!isOutage(error) || this.#link.clock.monotonicMs() >= this.#endMs) throw error;
    await this.#link.pause(OUTAGE_PAUSE_MS);
  }
}

/** It cannot fail once it is queued, so it needs no rollback, which costs a trial run. */
function isPlainSet(command: Command): boolean {
  return command[0] === "SET" && command.length === 3;
}

/** Returns a unique token with 128 random bits. */
export function randomToken(random: Random): string {
  const part = (): string => random.uint32().toString(36);
  return `${part()}-${part()}-${part()}-${part()}`;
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
  asBytes: boolean,
): Promise<CommitReplies> {
  try {
    const probe = [["MULTI"], endOf(token)];
    const replies = resultOf(await link.callAll(probe, asBytes, RetryPolicy.token));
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
 * Runs commands after MULTI.
 *
 * @param end The command that runs the transaction.
 * @param rollsBack Whether a failed command rolls back the others and its error is thrown.
 */
export async function commit(
  session: Sender,
  commands: readonly Command[],
  end: Command = ["EXEC"],
  rollsBack = false,
  asBytes = false,
): Promise<CommitReplies> {
  const multi = rollsBack ? ["MULTI", "ATOMIC"] : ["MULTI"];
  if (session.isLocal) return resultOf(await session.callAll([multi, ...commands, end], asBytes));
  // MULTI is not pipelined, because if it were rejected, the commands would run individually.
  throwIfDiscarded((await withoutEffect(session.callAll([multi], false)))[0]!);
  return resultOf(await session.callAll([...commands, end], asBytes));
}

/** Awaits work that writes nothing, so that a lost connection is not an unknown outcome. */
export async function withoutEffect<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!isConnectionLost(error)) throw error;
    const text = "the connection broke before the writes were sent, so nothing was written";
    throw new DbError("UNREACHABLE", text, {}, error);
  }
}

/** Whether a transaction had no effect, and may succeed without one of its commands. */
export function isCausedByCommand(error: unknown): boolean {
  return error instanceof DbError && !isOutage(error) && !/^(UNCERTAIN|CLOSED)$/.test(error.code);
}

/** Whether an error is the rejection of MULTI or of a queued command, so that nothing has run. */
export function wasDiscarded(error: unknown): boolean {
  return error instanceof DbError && discardErrors.has(error);
}

function throwIfDiscarded(reply: ReplyOrError): void {
  if (!(reply instanceof DbError)) return;
  discardErrors.add(reply);
  throw reply;
}

function endOf(token: string | null): Command {
  return token === null ? ["EXEC"] : ["KV.ONCE", token, "EXEC"];
}

/** Returns the result from the replies to the queued commands and to the end of a transaction. */
export function resultOf(replies: readonly ReplyOrError[]): CommitReplies {
  // The error of a rejected command is more specific than that of EXEC.
  replies.slice(0, -1).forEach(throwIfDiscarded);
  const last = replies.at(-1)!;
  if (last instanceof DbError && last.message.startsWith(REPLY_DIFFERS)) return null;
  return valueOrThrow(last) as CommitReplies;
}
