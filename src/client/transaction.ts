// Optimistic transactions: reads WATCH their keys, writes are buffered until the commit, and the
// whole transaction is retried if a watched key has changed.
import { codeOf, DbError } from "../base/errors.ts";
import { OPTIONAL_TOKEN_PREFIX } from "../base/optional-token.ts";
import type { Random } from "../platform/random.ts";
import {
  type Command,
  isConnectionLost,
  isTransientError,
  type DatabaseLink,
  type LinkSession,
  RetryPolicy,
  tokenExpiryCheck,
} from "./link.ts";
import { type Duration, keysOf, millisecondsOf } from "./key-arguments.ts";
import { msetArguments, type SetArguments, setCommand, type SetValues } from "./set-command.ts";
import {
  errorFrom,
  type Reply,
  type ReplyOrError,
  valueOrThrow,
  type Word,
} from "../resp/values.ts";
import type { AtomicBatches } from "./atomic-batches.ts";
import type { HashFields, HashShape } from "./collections.ts";
import type { QueueOptions } from "./queue/queue.ts";
import {
  hashIn,
  listIn,
  membersIn,
  queueIn,
  sortedSetIn,
  streamIn,
  type TransactionHash,
  type TransactionList,
  type TransactionMembers,
  type TransactionQueue,
  type TransactionScope,
  type TransactionSortedSet,
  type TransactionStream,
} from "./transaction-handles.ts";
import { type BufferedJson, TransactionJson } from "./transaction-json.ts";
import { limitArguments } from "./input/argument-limits.ts";
import {
  aBoolean,
  aFunction,
  anArray,
  aSignal,
  checked,
  integerFrom,
  orInfinity,
} from "./input/checks.ts";
import { checkOptions } from "./input/options.ts";
import { sealed } from "./input/words.ts";

/** Options of `Database.transaction`. */
export interface TransactionOptions {
  /** The maximum number of attempts before the call fails with `CONFLICT`. Default: 32. */
  readonly attempts?: number;
  /**
   * Commits with an idempotency token. If a node or the network fails during the commit, the
   * library can then look up the outcome instead of failing with `UNCERTAIN`. The cluster stores a
   * few hundred bytes per transaction for 15 minutes. Default: the `retryWrites` of `connect`.
   */
  readonly once?: boolean;
  /** Cancels the transaction before it commits. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** How the writes of a transaction run and reply. */
export interface CommitMode {
  /** Whether a failed write rolls back the others and is thrown, if the cluster supports that. */
  readonly rollsBack?: boolean;
  readonly asBytes?: boolean;
}

type CommitSteps = Map<unknown, () => Promise<void>>;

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
 * `MULTI ATOMIC`. The commit then uses a plain MULTI, without rollback. COMPAT(beside 0.2.0)
 */
const NO_ROLLBACK_CODES: ReadonlySet<string> = new Set(["ERR", "TRYAGAIN"]);
/** The errors of an EXEC that did not run, which can mean that there is no memory for its token. */
const NO_TOKEN_CODES: ReadonlySet<unknown> = new Set(["EXECABORT", "OOM"]);
const discardErrors = new WeakSet<DbError>();

/**
 * The handle that `Database.transaction` passes to its callback. Reads run immediately and watch
 * their keys. Writes are buffered until the commit, so reads do not see them.
 */
export class Transaction {
  readonly #session: LinkSession;
  readonly #scope: TransactionScope;
  readonly #bufferedJson: BufferedJson[] = [];
  /** The writes that are buffered for the commit. @hidden */
  readonly writes: Command[] = [];
  /** The error of the last failed read. If it is set, the transaction does not commit. @hidden */
  failure: Error | null = null;

  static {
    limitArguments(
      "tx",
      this.prototype,
      { get: 1, getBytes: 1, ttl: 1 },
      {
        incr: 2,
        expire: 2,
        mset: 1,
        hash: 1,
        list: 1,
        members: 1,
        sortedSet: 1,
        stream: 1,
        json: 1,
        queue: 2,
      },
    );
  }

  constructor(link: DatabaseLink, atomic: AtomicBatches, session: LinkSession, steps: CommitSteps) {
    this.#scope = {
      link,
      atomic,
      reader: { call: (command, _retry, asBytes) => this.#read([command[1]!], command, asBytes) },
      write: (command) => void this.writes.push(sealed(command)),
      beforeCommit: (id, step) => void steps.set(id, step),
    };
    this.#session = session;
  }

  /**
   * Reads and watches a key. Resolves with its value as a string, or with null if it does not
   * exist. The transaction is retried if the key changes before the commit.
   */
  async get(key: string): Promise<string | null> {
    return (await this.read([key], "GET", key)) as string | null;
  }

  /** Like {@link get}, but resolves with the value as bytes. */
  async getBytes(key: string): Promise<Buffer | null> {
    return (await this.#read([key], ["GET", key], true)) as Buffer | null;
  }

  /** Reads and watches several keys. The result has null for each key without a string value. */
  mget(keys: readonly string[]): Promise<(string | null)[]>;
  async mget(first: readonly string[], ...more: readonly string[]): Promise<(string | null)[]> {
    const keys = keysOf(first, more);
    return keys.length === 0 ? [] : ((await this.read(keys, "MGET", ...keys)) as (string | null)[]);
  }

  /** Watches keys or arrays of keys, and resolves with the number of them that exist. */
  async exists(...given: readonly (string | readonly string[])[]): Promise<number> {
    const keys = given.flat();
    return keys.length === 0 ? 0 : ((await this.read(keys, "EXISTS", ...keys)) as number);
  }

  /** Watches a key, and resolves with its TTL as `Database.ttl` does. */
  async ttl(key: string): Promise<number | null> {
    const ms = (await this.read([key], "PTTL", key)) as number;
    if (ms === -2) return null;
    return ms === -1 ? Infinity : ms;
  }

  /**
   * Runs any read command, and resolves with its reply. The transaction is retried if one of `keys`
   * changes before the commit.
   *
   * @example
   * const all = await tx.read(["user:7"], "HGETALL", "user:7");
   */
  async read(keys: readonly string[], ...words: readonly Word[]): Promise<Reply> {
    checked("the keys of tx.read", keys, anArray);
    return (await this.#read(keys, words, false)) as Reply;
  }

  async #read(keys: readonly Word[], words: Command, asBytes: boolean): Promise<ReplyOrError> {
    try {
      const [watched, reply] = await this.#session.callAll([["WATCH", ...keys], words], asBytes);
      valueOrThrow(watched!);
      return valueOrThrow(reply!);
    } catch (error) {
      this.failure = error as Error;
      throw error;
    }
  }

  /** Buffers a `SET` for the commit. */
  set(key: string, value: Word, ...options: SetArguments): void {
    this.#scope.write(setCommand(key, value, options));
  }

  /** Buffers a `DEL` of keys or arrays of keys for the commit. */
  del(...given: readonly (string | readonly string[])[]): void {
    const keys = given.flat();
    if (keys.length > 0) this.#scope.write(["DEL", ...keys]);
  }

  /** Buffers an `INCRBY` for the commit. */
  incr(key: string, by: number | bigint = 1): void {
    this.#scope.write(["INCRBY", key, by]);
  }

  /** Buffers a new TTL for the commit. The forms of the TTL are those of `Database.expire`. */
  expire(key: string, ttl: number | Duration): void {
    const ttlMs = millisecondsOf(ttl);
    this.#scope.write(ttlMs === Infinity ? ["PERSIST", key] : ["PEXPIRE", key, ttlMs]);
  }

  /** Buffers an `MSET` for the commit. */
  mset(values: SetValues): void {
    const args = msetArguments(values);
    if (args.length > 0) this.#scope.write(["MSET", ...args]);
  }

  /** Returns a handle for the hash at a key. */
  hash<T extends HashShape<T> = HashFields>(key: string): TransactionHash<T> {
    return hashIn(this.#scope, key);
  }

  /** Returns a handle for the list at a key. */
  list(key: string): TransactionList {
    return listIn(this.#scope, key);
  }

  /** Returns a handle for the set at a key. */
  members(key: string): TransactionMembers {
    return membersIn(this.#scope, key);
  }

  /** Returns a handle for the sorted set at a key. */
  sortedSet(key: string): TransactionSortedSet {
    return sortedSetIn(this.#scope, key);
  }

  /** Returns a handle for the stream at a key. */
  stream(key: string): TransactionStream {
    return streamIn(this.#scope, key);
  }

  /** Returns a handle for the JSON document at a key. */
  json<T = unknown>(key: string): TransactionJson<T> {
    return new TransactionJson(this.#scope, this.#bufferedJson, key);
  }

  /**
   * Returns a handle that adds jobs to a queue. Of the options, only `prefix` has an effect.
   *
   * @example
   * tx.json<Order>("order:7").set(order);
   * tx.queue<{ id: number }>("shipping").add({ id: 7 });
   */
  queue<T = unknown>(name: string, options: QueueOptions = {}): TransactionQueue<T> {
    return queueIn(this.#scope, name, options);
  }

  /** Buffers any write command for the commit. */
  write(...words: readonly Word[]): void {
    this.#scope.write(words);
  }
}

/** See `Database.transaction`. */
export async function transact<T>(
  link: DatabaseLink,
  atomic: AtomicBatches,
  run: (tx: Transaction) => Promise<T> | T,
  options: TransactionOptions,
): Promise<T> {
  checkOptions("db.transaction", options, {
    attempts: orInfinity(integerFrom(1)),
    once: aBoolean,
    signal: aSignal,
  });
  checked("the callback of db.transaction", run, aFunction);
  const { result, replies } = await runWithReplies(link, atomic, run, options, { rollsBack: true });
  // The replies contain errors only if the cluster does not support rollback.
  for (const reply of replies) valueOrThrow(reply);
  return result;
}

/** The callback's result and the replies to the writes, with errors in place of replies. */
interface TransactionResult<T> {
  readonly result: T;
  readonly replies: readonly ReplyOrError[];
}

/** Like {@link transact}, but also returns the replies to the writes. */
export async function runWithReplies<T>(
  link: DatabaseLink,
  atomic: AtomicBatches,
  run: (tx: Transaction) => Promise<T> | T,
  { attempts = ATTEMPTS, once, signal }: TransactionOptions,
  mode: CommitMode,
): Promise<TransactionResult<T>> {
  const retries = link.writeRetries;
  const endMs = link.clock.monotonicMs() + (retries?.retryMs ?? OUTAGE_MS_MAX);
  let wasTokenRejected = false;
  let conflicts = 0;
  while (conflicts < attempts) {
    signal?.throwIfAborted();
    const session = await link.session();
    const steps: CommitSteps = new Map();
    const tx = new Transaction(link, atomic, session, steps);
    let hasToken = false;
    let isCommitting = false;
    try {
      const result = await run(tx);
      if (steps.size > 0) await prepare(tx, steps);
      signal?.throwIfAborted();
      // Do not commit after a failed read, even if `run` caught the error and continued.
      if (tx.failure !== null) throw tx.failure;
      isCommitting = true;
      hasToken = once ?? (!wasTokenRejected && retries?.covers(tx.writes) === true);
      const prefix = once ? "transaction " : OPTIONAL_TOKEN_PREFIX;
      const replies = await commitWrites(link, session, tx.writes, hasToken ? prefix : null, mode);
      session.release();
      if (wasTokenRejected) retries?.pauseTokens();
      if (replies !== null) return { result, replies };
      conflicts++;
      // Add jitter, so that the conflicting transactions do not collide again.
      const pauseMs = Math.min(PAUSE_MS * conflicts, PAUSE_MS_MAX);
      await link.pause(pauseMs * (0.5 + link.random.uint32() / 2 ** 32));
    } catch (error) {
      session.destroy();
      if (hasToken && once === undefined && NO_TOKEN_CODES.has(codeOf(error))) {
        wasTokenRejected = true;
        continue;
      }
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

/** Runs the steps that the buffered writes need. A failed step counts as a failed read. */
async function prepare(tx: Transaction, steps: CommitSteps): Promise<void> {
  try {
    for (const step of steps.values()) if (tx.failure === null) await step();
  } catch (error) {
    tx.failure = error as Error;
  }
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
  tokenPrefix: string | null,
  { rollsBack = false, asBytes = false }: CommitMode,
): Promise<readonly ReplyOrError[] | null> {
  if (writes.length === 0) {
    await session.callAll([["UNWATCH"]], false);
    return [];
  }
  const token = tokenPrefix === null ? null : tokenPrefix + randomToken(link.random);
  const mayHaveExpired = tokenExpiryCheck(link.clock);
  try {
    return await commit(session, writes, token, rollsBack, asBytes);
  } catch (error) {
    const mayHaveRun = error instanceof DbError && error.code === "UNCERTAIN";
    if (token === null || !mayHaveRun) throw error;
    const replies = await outcomeOf(link, token, asBytes);
    // An expired token looks like one that was never used.
    if (replies === null && mayHaveExpired()) throw error;
    return replies;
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
  asBytes: boolean,
): Promise<readonly ReplyOrError[] | null> {
  try {
    const probe = [["MULTI"], execOf(token)];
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
  asBytes = false,
): Promise<readonly ReplyOrError[] | null> {
  let begun = await begin(session, rollsBack ? ["MULTI", "ATOMIC"] : ["MULTI"]);
  if (rollsBack && begun instanceof DbError && NO_ROLLBACK_CODES.has(begun.code)) {
    begun = await begin(session, ["MULTI"]);
  }
  throwIfDiscarded(begun);
  return resultOf(await session.callAll([...commands, execOf(token)], asBytes));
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

/** Whether an error is the rejection of MULTI or of a queued command, so that nothing has run. */
export function wasDiscarded(error: unknown): boolean {
  return error instanceof DbError && discardErrors.has(error);
}

function throwIfDiscarded(reply: ReplyOrError): void {
  if (!(reply instanceof DbError)) return;
  discardErrors.add(reply);
  throw reply;
}

function execOf(token: string | null): Command {
  return token === null ? ["EXEC"] : ["KV.ONCE", token, "EXEC"];
}

function resultOf(replies: readonly ReplyOrError[]): readonly ReplyOrError[] | null {
  // The error of a rejected command is more specific than that of EXEC.
  replies.slice(0, -1).forEach(throwIfDiscarded);
  return valueOrThrow(replies.at(-1)!) as readonly ReplyOrError[] | null;
}
