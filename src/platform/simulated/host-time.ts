// The clocks of one simulated host, with their rate, wall clock skew and suspension. "True time" is
// the simulation's own time, which these faults do not affect.
import type { SimWorld } from "./sim-world.ts";

/**
 * The state behind a host's monotonic and wall clocks. Changing the rate does not make either clock
 * jump.
 */
export class HostTime {
  /** The offset of the wall clock from true time. */
  wallSkewMs = 0;
  /** A further, large offset, with which the wall clock counts as wrong. */
  wallStepMs = 0;
  /**
   * Counts rate changes, suspensions and resumptions. A timer that was set before a change checks
   * its deadline again.
   */
  changes = 0;
  readonly #world: SimWorld;
  #rate = 1;
  #sinceMs = 0;
  #countedMs = 0;
  #asleepSinceMs = -1;
  #sleptMs = 0;

  constructor(world: SimWorld) {
    this.#world = world;
  }

  /** The milliseconds that these clocks advance per millisecond of true time. */
  get rate(): number {
    return this.#rate;
  }

  set rate(rate: number) {
    this.#rebase();
    this.#rate = rate;
  }

  get asleep(): boolean {
    return this.#asleepSinceMs >= 0;
  }

  /** The total time for which the host was suspended. The monotonic clock does not include it. */
  get sleptMs(): number {
    return this.#sleptMs;
  }

  /**
   * Returns the monotonic clock's reading at the true time `nowMs`, which must not precede the last
   * change.
   */
  monotonicAt(nowMs: number): number {
    return this.asleep ? this.#countedMs : this.#countedMs + (nowMs - this.#sinceMs) * this.#rate;
  }

  /** Stops the monotonic clock. */
  sleep(): void {
    if (this.asleep) return;
    this.#rebase();
    this.#asleepSinceMs = this.#world.nowMs;
  }

  /** Restarts the monotonic clock at the reading where it stopped. */
  wake(): void {
    if (!this.asleep) return;
    this.#sleptMs += this.#world.nowMs - this.#asleepSinceMs;
    this.#rebase();
    this.#asleepSinceMs = -1;
  }

  #rebase(): void {
    const { nowMs } = this.#world;
    this.#countedMs = this.monotonicAt(nowMs);
    this.#sinceMs = nowMs;
    this.changes++;
  }
}

/** A fault in which a wall clock jumps back and forth for a while. */
export interface Strobe {
  /** The size of each jump. Jumps alternate between forward and backward. */
  readonly jumpMs: number;
  readonly everyMs: number;
  readonly forMs: number;
}

/** Makes a host's wall clock jump back and forth. Afterward, its skew is the same as before. */
export function strobeWall(world: SimWorld, time: HostTime, strobe: Strobe): void {
  const endMs = world.nowMs + strobe.forMs;
  const jump = (byMs: number): void => {
    const isLast = byMs < 0 && world.nowMs + strobe.everyMs > endMs;
    time.wallSkewMs += byMs;
    if (!isLast) world.schedule(strobe.everyMs, () => jump(-byMs));
  };
  world.fault("strobe", `wall clock by ${strobe.jumpMs} ms`);
  jump(strobe.jumpMs);
}
