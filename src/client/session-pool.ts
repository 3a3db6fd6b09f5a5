// A pool of idle sessions (dedicated connections). It keeps `limits.idleSessionPoolSize` of them,
// and closes the others after `IDLE_SESSION_MS_MAX`, so its size follows recent demand.
import { limits } from "../base/limits/limits.ts";
import type { Clock, Scheduler, Timer } from "../platform/clock.ts";

const IDLE_SESSION_MS_MAX = 5_000;

interface IdleSession<T> {
  readonly session: T;
  readonly sinceMs: number;
}

export class SessionPool<T> {
  /** A stack: the most recently used session is reused first, and the oldest are at the front. */
  readonly #idle: IdleSession<T>[] = [];
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #isUsable: (session: T) => boolean;
  readonly #close: (session: T) => void;
  #timer: Timer | null = null;

  constructor(
    clock: Clock,
    scheduler: Scheduler,
    isUsable: (session: T) => boolean,
    close: (session: T) => void,
  ) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#isUsable = isUsable;
    this.#close = close;
  }

  /** Removes and returns a usable session, or undefined if there is none. */
  acquire(): T | undefined {
    for (let last = this.#idle.pop(); last !== undefined; last = this.#idle.pop()) {
      if (this.#isUsable(last.session)) return last.session;
    }
    return undefined;
  }

  /** Returns a session to the pool, or closes it if it is not usable. */
  release(session: T): void {
    if (!this.#isUsable(session)) {
      this.#close(session);
      return;
    }
    this.#idle.push({ session, sinceMs: this.#clock.monotonicMs() });
    if (this.#idle.length > limits.idleSessionPoolSize)
      this.#timer ??= this.#scheduler.after(IDLE_SESSION_MS_MAX, this.#closeExpired);
  }

  /** Closes all idle sessions. */
  clear(): void {
    this.#timer?.cancel();
    this.#timer = null;
    for (const { session } of this.#idle.splice(0)) this.#close(session);
  }

  readonly #closeExpired = (): void => {
    const untilMs = this.#clock.monotonicMs() - IDLE_SESSION_MS_MAX;
    const more = this.#idle.length - limits.idleSessionPoolSize;
    let old = 0;
    while (old < more && this.#idle[old]!.sinceMs <= untilMs) old++;
    for (const { session } of this.#idle.splice(0, old)) this.#close(session);
    this.#timer =
      this.#idle.length > limits.idleSessionPoolSize
        ? this.#scheduler.after(IDLE_SESSION_MS_MAX, this.#closeExpired)
        : null;
  };
}
