// Sessions that wait to be used again: as many as were in use a moment ago.
import { limits } from "../base/limits/limits.ts";
import type { Clock, Scheduler, Timer } from "../platform/clock.ts";

interface Idle<T> {
  readonly session: T;
  readonly sinceMs: number;
}

export class IdleSessions<T> {
  /** The one used last is the next: those in front have waited longest. */
  readonly #idle: Idle<T>[] = [];
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #isGood: (session: T) => boolean;
  readonly #end: (session: T) => void;
  #timer: Timer | null = null;

  constructor(
    clock: Clock,
    scheduler: Scheduler,
    isGood: (session: T) => boolean,
    end: (session: T) => void,
  ) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#isGood = isGood;
    this.#end = end;
  }

  /** One that is good; undefined: there is none. */
  take(): T | undefined {
    for (let last = this.#idle.pop(); last !== undefined; last = this.#idle.pop()) {
      if (this.#isGood(last.session)) return last.session;
    }
    return undefined;
  }

  /** Takes one that is not used any more. */
  give(session: T): void {
    if (!this.#isGood(session)) {
      this.#end(session);
      return;
    }
    this.#idle.push({ session, sinceMs: this.#clock.monotonicMs() });
    if (this.#idle.length > limits.idleSessionsKept)
      this.#timer ??= this.#scheduler.after(limits.idleSessionMsMax, this.#look);
  }

  /** Ends all. */
  clear(): void {
    this.#timer?.cancel();
    this.#timer = null;
    for (const { session } of this.#idle.splice(0)) this.#end(session);
  }

  readonly #look = (): void => {
    const untilMs = this.#clock.monotonicMs() - limits.idleSessionMsMax;
    const more = this.#idle.length - limits.idleSessionsKept;
    let old = 0;
    while (old < more && this.#idle[old]!.sinceMs <= untilMs) old++;
    for (const { session } of this.#idle.splice(0, old)) this.#end(session);
    this.#timer =
      this.#idle.length > limits.idleSessionsKept
        ? this.#scheduler.after(limits.idleSessionMsMax, this.#look)
        : null;
  };
}
