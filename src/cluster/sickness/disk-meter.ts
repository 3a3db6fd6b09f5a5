// Measures the latency of one kind of disk call, and finds the calls that do not return.
import { KIB } from "../../base/limits/limit.ts";
import type { Clock } from "../../platform/clock.ts";

/** A large call counts as one more call for each of this many bytes. */
const BYTES_PER_CALL = 256 * KIB;
/** A large call gets the additional time that it needs at this speed. */
const BYTES_PER_MS_MIN = 4 * KIB;

/** A call in progress. */
export interface DiskCall {
  readonly bytes: number;
  /** The time for which the node has been running while it waited for the call. */
  waitedMs: number;
}

/**
 * The measured time is the service time: how long any call was in progress, divided by the number
 * of calls. Unlike the latency of each call, it does not grow with the queue of a busy node.
 */
export class DiskMeter {
  /** How long the oldest call has waited beyond what its size explains. */
  overdueMs = 0;
  /** How long calls have been in progress without any of them ending. */
  silentMs = 0;
  readonly #clock: Clock;
  readonly #calls = new Set<DiskCall>();
  /** The calls that are known to have got a thread of a shared pool. */
  readonly #started = new WeakSet<DiskCall>();
  #busySinceMs = 0;
  #busyMs = 0;
  #ended = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  begin(bytes: number): DiskCall {
    if (this.#calls.size === 0) this.#busySinceMs = this.#clock.monotonicMs();
    const call = { bytes, waitedMs: 0 };
    this.#calls.add(call);
    return call;
  }

  end(call: DiskCall): void {
    const nowMs = this.#clock.monotonicMs();
    this.#calls.delete(call);
    this.record(nowMs - this.#busySinceMs, call.bytes);
    this.#busySinceMs = nowMs;
    this.silentMs = 0;
  }

  /** Measures a call that returns a promise. */
  track<T>(promise: Promise<T>, bytes = 0): Promise<T> {
    const call = this.begin(bytes);
    const end = (): void => this.end(call);
    promise.then(end, end);
    return promise;
  }

  /** Records a call that has been timed. */
  record(ms: number, bytes: number): void {
    this.#busyMs += ms;
    this.#ended += 1 + bytes / BYTES_PER_CALL;
  }

  get isIdle(): boolean {
    return this.#calls.size === 0;
  }

  /** Returns a function that marks the calls that are now in progress as having got a thread. */
  startMarker(): () => void {
    const calls = [...this.#calls];
    return () => calls.forEach((call) => this.#started.add(call));
  }

  /** Forgets the waits of the calls that may not have a thread yet. Returns whether any exist. */
  excuseQueued(): boolean {
    const queued = [...this.#calls].filter((call) => !this.#started.has(call));
    for (const call of queued) call.waitedMs = 0;
    if (queued.length === this.#calls.size) {
      this.silentMs = 0;
      this.#busySinceMs = this.#clock.monotonicMs();
    }
    return queued.length > 0;
  }

  /** Ages the calls. Ticks do that instead of the clock, so that a paused process has no stall. */
  tick(elapsedMs: number): void {
    this.overdueMs = 0;
    if (this.#calls.size === 0) return;
    this.silentMs += elapsedMs;
    for (const call of this.#calls) {
      this.overdueMs = Math.max(this.overdueMs, call.waitedMs - call.bytes / BYTES_PER_MS_MIN);
      call.waitedMs += elapsedMs;
    }
  }

  /** Returns the service time since the previous sample, or null if the disk was not used. */
  takeSample(): number | null {
    if (this.#ended === 0) return this.overdueMs > 0 ? this.overdueMs : null;
    const ms = this.#busyMs / this.#ended;
    this.#busyMs = 0;
    this.#ended = 0;
    return ms;
  }
}
