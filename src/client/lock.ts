// Distributed locks with automatically renewed leases. Each holder gets a fencing token that is
// greater than those of all earlier holders.
import { DbError } from "../base/errors.ts";
import type { Timer } from "../platform/clock.ts";
import { type Command, isTemporary, RetryPolicy } from "./link.ts";
import { commit, randomToken } from "./transactions/commit.ts";
import { valueOrThrow } from "../resp/values.ts";
import type { OrderedLink } from "./order/ordered-link.ts";
import { HANDLER, limitArguments } from "./input/argument-limits.ts";
import { aDurationMs, aNumber, aSignal, aString, checked } from "./input/checks.ts";
import { checkOptions } from "./input/options.ts";

/** The polling interval during an outage. */
export const LOCK_POLL_MS = 50;

/** Options of `Database.lock`. */
export interface LockOptions {
  /**
   * The lease duration in milliseconds. If the holder stops renewing the lock, it becomes free
   * after this time. Default: 10,000.
   */
  readonly ttlMs?: number;
  /** How long to wait for a lock that is held, in milliseconds. Default: 0 (do not wait). */
  readonly waitMs?: number;
  /**
   * A prefix for the lock's keys. With `app:`, the keys are `app:lock:{NAME}` and
   * `app:lock:{NAME}:fence`. It must not contain braces. Only callers with the same prefix exclude
   * each other. Default: none.
   */
  readonly prefix?: string;
  /** Cancels the wait when aborted. The call then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

const TTL_MS = 10_000;
/** The fraction of the TTL after which a holder renews its lease. */
const RENEW_FRACTION = 1 / 3;
/** During an outage, acquisition is retried for at least this long, even if `waitMs` is shorter. */
const OUTAGE_MS_MAX = 10_000;

/** A request for a lock. */
interface LockRequest {
  readonly key: string;
  /** A random ID. It lets a retry recognize a lock that it acquired although the reply was lost. */
  readonly owner: string;
  readonly ttlMs: number;
}

/** A granted lock with its local deadline. */
interface LockLease {
  readonly fence: number;
  /** The local monotonic time after which the holder must consider the lock expired. */
  readonly endMs: number;
}

/** Marks a lock as lost. It keeps that operation out of the public API. */
let markLost: (lock: Lock) => void;

/** An acquired lock. Get one from `Database.lock`. */
export class Lock implements AsyncDisposable {
  /** The name that was passed to `Database.lock`. */
  readonly name: string;
  /** The key that stores the lock, as `KV.FENCE` needs it. */
  readonly key: string;
  /** The fencing token. It is greater than that of every earlier holder of this lock. */
  readonly fence: number;
  /** It is created on demand, because it costs more than the rest of the lock. */
  #lost: AbortController | null = null;
  readonly #link: OrderedLink;
  readonly #owner: string;
  readonly #ttlMs: number;
  /** Starts a renewal or, while one is in progress, marks the lock as lost when its lease ends. */
  #timer: Timer;
  #endMs: number;
  #isHeld = true;

  static {
    limitArguments("lock", this.prototype, { release: HANDLER });
    markLost = (lock) => lock.#lose();
  }

  constructor(
    link: OrderedLink,
    name: string,
    lease: LockLease,
    { key, owner, ttlMs }: LockRequest,
  ) {
    this.#link = link;
    this.name = name;
    this.key = key;
    this.fence = lease.fence;
    this.#owner = owner;
    this.#ttlMs = ttlMs;
    this.#endMs = lease.endMs;
    this.#timer = this.#scheduleRenewal();
  }

  /**
   * Whether this process still holds the lock, as far as it can tell. The lock can expire right
   * after this check, so the protected resource should also check `fence`.
   */
  get isHeld(): boolean {
    this.#checkLease();
    return this.#isHeld;
  }

  /**
   * A signal that aborts with `LOCK_LOST` if the lock is lost, as when it could not be renewed in
   * time.
   */
  get lost(): AbortSignal {
    this.#checkLease();
    return (this.#lost ??= new AbortController()).signal;
  }

  /** Releases the lock. It does nothing if the lock was already released or lost. */
  async release(): Promise<void> {
    if (!this.#isHeld) return;
    this.#stop();
    await this.#link.call(["KV.UNLOCK", this.key, this.#owner], RetryPolicy.idempotent, false);
  }

  /** Releases the lock at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** The timer alone is not enough, because it cannot run while the event loop is blocked. */
  #checkLease(): void {
    if (this.#leftMs === 0) this.#lose();
  }

  #scheduleRenewal(): Timer {
    const [leftMs, renewMs] = [this.#leftMs, this.#ttlMs * RENEW_FRACTION];
    if (leftMs <= renewMs) return this.#link.scheduler.after(leftMs, () => this.#lose());
    return this.#link.scheduler.after(renewMs, () => void this.#renew());
  }

  async #renew(): Promise<void> {
    const endMs = this.#link.clock.monotonicMs() + this.#ttlMs;
    const renewal = ["KV.RENEW", this.key, this.#owner, this.#ttlMs];
    this.#timer = this.#link.scheduler.after(this.#leftMs, () => this.#lose());
    try {
      if (await this.#link.unordered.call(renewal, RetryPolicy.idempotent, false))
        this.#endMs = endMs;
      else this.#lose();
    } catch (error) {
      // The next renewal may succeed.
      if (!isTemporary(error)) this.#lose(error);
    }
    this.#timer.cancel();
    if (this.#isHeld) this.#timer = this.#scheduleRenewal();
  }

  get #leftMs(): number {
    return Math.max(0, this.#endMs - this.#link.clock.monotonicMs());
  }

  #lose(cause?: unknown): void {
    if (!this.#isHeld) return;
    this.#stop();
    this.#lost ??= new AbortController();
    this.#lost.abort(new DbError("LOCK_LOST", "the lock could not be renewed in time", {}, cause));
  }

  #stop(): void {
    this.#isHeld = false;
    this.#timer.cancel();
  }
}

/** See `Database.lock`. */
export async function acquireLock(
  link: OrderedLink,
  name: string,
  options: LockOptions,
): Promise<Lock> {
  checked("the name of a lock", name, aString);
  checkOptions("db.lock", options, {
    ttlMs: aDurationMs,
    waitMs: aNumber,
    prefix: aString,
    signal: aSignal,
  });
  const { ttlMs = TTL_MS, prefix = "", signal } = options;
  // A brace could put the two keys of the lock into different slots.
  if (/[{}]/.test(prefix)) {
    throw new DbError("BAD_CALL", "prefix must be a string without braces");
  }
  const waitMs = options.waitMs || 0;
  const key = `${prefix}${keyOf(name)}`;
  const { clock } = link;
  const startedMs = clock.monotonicMs();
  const request = { key, owner: randomToken(link.random), ttlMs: Math.ceil(ttlMs) };
  const triedUntilMs = startedMs + Math.max(waitMs, OUTAGE_MS_MAX);
  let waiter: LockWaiter | null = null;
  try {
    for (let isFirst = true; ; isFirst = false) {
      signal?.throwIfAborted();
      const access = { keys: [key], isWrite: true };
      const outcome = await link.inTurn(access, () =>
        attempt(link, request, triedUntilMs, isFirst),
      );
      if (typeof outcome === "object") return new Lock(link, name, outcome, request);
      if (outcome === "outage") continue;
      const leftMs = startedMs + waitMs - clock.monotonicMs();
      if (leftMs <= 0)
        throw new DbError("LOCKED", "another holder has the lock. Retry later, or increase waitMs");
      waiter ??= new LockWaiter(link, key);
      if (waiter.isFirst) await waitAtNode(link, request, leftMs, signal);
      else await waiter.wait(leftMs, signal);
    }
  } finally {
    waiter?.leave();
  }
}

/**
 * Tries once. During an outage, it returns `outage` so that the caller tries again, on a dedicated
 * session, and throws once `untilMs` has passed.
 */
async function attempt(
  link: OrderedLink,
  request: LockRequest,
  untilMs: number,
  isFirst: boolean,
): Promise<LockLease | "held" | "outage"> {
  const session = await link.session(isFirst);
  try {
    const sentMs = link.clock.monotonicMs();
    const [reply] = await session.callAll([lockCommand(request)], false);
    const fence = valueOrThrow(reply!) as number | null;
    session.release();
    return fence === null ? "held" : { fence, endMs: sentMs + request.ttlMs };
  } catch (error) {
    session.destroy();
    if (!isTemporary(error) || link.clock.monotonicMs() >= untilMs)
      throw withLockKeys(error, request);
    await link.pause(LOCK_POLL_MS);
    return "outage";
  }
}

function lockCommand({ key, owner, ttlMs }: LockRequest): Command {
  return ["KV.LOCK", key, owner, ttlMs, "COUNTER", counterOf(key)];
}

/** The key that stores the last fencing token of a lock, also for other versions of the library. */
function counterOf(key: string): string {
  return `${key}:fence`;
}

/** The server's `NOPERM` does not name the keys, and the caller gave only the lock's name. */
function withLockKeys(error: unknown, { key }: LockRequest): unknown {
  if (!(error instanceof DbError) || error.code !== "NOPERM") return error;
  const keys = [key, counterOf(key)].map((each) => JSON.stringify(each)).join(" and ");
  return new DbError(error.code, `${error.message} (the lock uses the keys ${keys})`);
}

/**
 * Blocks on the server until the lock is acquired or the time is up. The client cannot know when a
 * lease that was granted here began, so the caller's next attempt restarts the lease, with the same
 * fencing token.
 */
async function waitAtNode(
  link: OrderedLink,
  request: LockRequest,
  waitMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  const commandFor = (ms: number): Command => [...lockCommand(request), "WAIT", ms];
  try {
    const retry = RetryPolicy.idempotent;
    await link.block({ commandFor, retry, waitMs, ...(signal && { signal }) });
  } catch (error) {
    if (signal?.aborted !== true && !isTemporary(error)) throw error;
  }
  if (signal?.aborted !== true) return;
  // The lock may have been granted just now. If this release fails, its lease expires anyway.
  await Promise.allSettled([
    link.call(["KV.UNLOCK", request.key, request.owner], RetryPolicy.idempotent, false),
  ]);
}

/**
 * Runs `writes` atomically with a check of the lock. Returns false, without writing, if it is lost.
 */
export async function writeIfHeld(
  link: OrderedLink,
  lock: Lock,
  writes: readonly Command[],
): Promise<boolean> {
  const { key } = lock;
  const reads = ["WATCH", "GET"].map((name) => [name, key]);
  const session = await link.session();
  try {
    // Retry on a conflict, because the holder's own renewal also changes the watched key.
    for (;;) {
      const [, holder] = (await session.callAll(reads, false)).map(valueOrThrow);
      if (Number.parseInt(String(holder), 10) !== lock.fence) break;
      const replies = await commit(session, writes);
      if (replies === null) continue;
      for (const reply of replies) valueOrThrow(reply);
      session.release();
      return true;
    }
  } catch (error) {
    session.destroy();
    throw error;
  }
  session.destroy();
  markLost(lock);
  return false;
}

/** Returns the key prefix of all locks whose names start with `name`. */
export function lockKeyPrefix(name: string): string {
  return `lock:{${name}`;
}

/** The hash tag keeps both keys of a lock in one slot. */
function keyOf(name: string): string {
  return `${lockKeyPrefix(name)}}`;
}

/** The FIFO queue of local waiters, by link and lock key. */
const queues = new WeakMap<OrderedLink, Map<string, LockWaiter[]>>();

/** One call's entry in the local queue for a lock. Only the first waiter blocks on the server. */
class LockWaiter {
  readonly #link: OrderedLink;
  readonly #key: string;
  readonly #queue: LockWaiter[];
  /** Ends the current `wait`. */
  wake = (): void => {};

  constructor(link: OrderedLink, key: string) {
    this.#link = link;
    this.#key = key;
    this.#queue = queues.getOrInsert(link, new Map()).getOrInsert(key, []);
    this.#queue.push(this);
  }

  get isFirst(): boolean {
    return this.#queue[0] === this;
  }

  /** Resolves when this waiter becomes the first, and after `leftMs` at the latest. */
  async wait(leftMs: number, signal: AbortSignal | undefined): Promise<void> {
    if (signal?.aborted === true) return;
    const { promise: woken, resolve } = Promise.withResolvers<void>();
    const wake = (this.wake = (): void => resolve());
    const end = this.#link.scheduler.after(leftMs, wake);
    signal?.addEventListener("abort", wake, { once: true });
    try {
      await this.#link.keepAlive(woken);
    } finally {
      end.cancel();
      signal?.removeEventListener("abort", wake);
    }
  }

  /**
   * Leaves the queue after acquiring the lock or giving up, and wakes the waiter that is now first.
   */
  leave(): void {
    const queue = this.#queue;
    queue.splice(queue.indexOf(this), 1);
    if (queue.length === 0) queues.get(this.#link)!.delete(this.#key);
    else queue[0]!.wake();
  }
}
