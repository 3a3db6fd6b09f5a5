// Wall time with microseconds, out of clocks of which one tells whole milliseconds and the other
// has no date. Programs make names of such times, so that no two are equal.
const MS = 1000;

export class Microseconds {
  #offsetMs = 0;
  #last = 0;

  /**
   * Unix microseconds within a millisecond of the wall clock; later than all before, unless that
   * clock was set back.
   */
  at(wallMs: number, monotonicMs: number): number {
    const fineMs = monotonicMs + this.#offsetMs;
    if (fineMs < wallMs) this.#offsetMs = wallMs - monotonicMs;
    else if (fineMs >= wallMs + 1) this.#offsetMs = wallMs + 1 - 1 / MS - monotonicMs;
    const now = Math.floor((monotonicMs + this.#offsetMs) * MS);
    const isSetBack = now < this.#last - MS;
    this.#last = now > this.#last || isSetBack ? now : this.#last + 1;
    return this.#last;
  }
}
