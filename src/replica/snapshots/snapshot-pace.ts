// How fast a snapshot is written beside a load that makes the next one due: evenly over the time
// until then, so that no second is slower than the others.
import type { Clock } from "../../platform/clock.ts";

/** A log that grows more slowly tells of a node that has time. */
const LOAD_BYTES_PER_SECOND = 4 * 1024 * 1024;
/**
 * A snapshot of less than this part of that log is written at once: while one is written, each
 * change keeps what was there before, so that a short time costs less.
 */
const SHORT_PART = 0.5;
/** It takes this part of the time until the next one is due, up to a limit. */
const PART = 0.85;
const MS_MAX = 5_000;

/** How often it is looked whether there is a load. */
const LOOK_MS = 50;

/** What the pace follows. */
export interface SnapshotLoad {
  readonly clock: Clock;
  /** Bytes that the log has taken, ever. */
  readonly logBytes: () => number;
  /** So many of them make the next snapshot due. */
  readonly dueBytes: number;
  /** What this one takes, more or less. */
  readonly expectedBytes: number;
}

export class SnapshotPace {
  /** Somebody waits for the snapshot. */
  isHurried = false;
  readonly #load: SnapshotLoad;
  readonly #startedMs: number;
  /** When it was last looked how fast the log grows, how long it was then, and what came out. */
  #lookedMs: number;
  #lookedBytes: number;
  #perMs = 0;

  constructor(load: SnapshotLoad) {
    this.#load = load;
    this.#startedMs = this.#lookedMs = load.clock.monotonicMs();
    this.#lookedBytes = load.logBytes();
  }

  /** Whether so much is written already that others should run first. */
  isAhead(writtenBytes: number): boolean {
    if (this.isHurried) return false;
    const { clock, dueBytes, expectedBytes } = this.#load;
    const nowMs = clock.monotonicMs();
    const ms = nowMs - this.#startedMs;
    if (nowMs - this.#lookedMs >= LOOK_MS) this.#look(nowMs);
    const perMs = this.#perMs;
    const isShort = expectedBytes < dueBytes * SHORT_PART;
    if (isShort || perMs * 1000 < LOAD_BYTES_PER_SECOND) return false;
    const wholeMs = Math.min(MS_MAX, (dueBytes / perMs) * PART);
    return ms < wholeMs && writtenBytes / expectedBytes > ms / wholeMs;
  }

  #look(nowMs: number): void {
    const bytes = this.#load.logBytes();
    this.#perMs = (bytes - this.#lookedBytes) / (nowMs - this.#lookedMs);
    this.#lookedMs = nowMs;
    this.#lookedBytes = bytes;
  }
}
