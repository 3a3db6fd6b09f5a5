// The IDs of sessions whose clients have disconnected, stored compactly as ranges. No operation of
// these sessions may run again, so their replies need not be stored.
import { strict } from "../../base/invariant.ts";

/** An inclusive range of session IDs, with the time of the entry that last reported it as ended. */
export interface EndedRange {
  readonly first: number;
  readonly last: number;
  readonly nowMs: number;
}

/** A set of ended sessions. Like the session table that owns it, it is replicated state. */
export class EndedSessions {
  /** In ascending order. Ranges never overlap or touch. */
  #ranges: EndedRange[] = [];

  get ranges(): readonly EndedRange[] {
    return this.#ranges;
  }

  has(session: number): boolean {
    const at = this.#indexOf(session);
    return at < this.#ranges.length && this.#ranges[at]!.first <= session;
  }

  /** Adds a range, and merges it with those that it overlaps or touches. */
  add({ first, last, nowMs }: EndedRange): void {
    const from = this.#indexOf(first - 1);
    let end = from;
    let [low, high, newestMs] = [first, last, nowMs];
    for (; end < this.#ranges.length && this.#ranges[end]!.first <= last + 1; end++) {
      const range = this.#ranges[end]!;
      low = Math.min(low, range.first);
      high = Math.max(high, range.last);
      newestMs = Math.max(newestMs, range.nowMs);
    }
    strict.invariant?.(!this.has(low - 1) && !this.has(high + 1), "ended ranges never touch");
    this.#ranges.splice(from, end - from, { first: low, last: high, nowMs: newestMs });
  }

  /** Drops the ranges that were last reported before `timeMs`. */
  dropBefore(timeMs: number): void {
    this.#ranges = this.#ranges.filter(({ nowMs }) => nowMs >= timeMs);
  }

  /** Moves all later times back to `timeMs`. */
  rewind(timeMs: number): void {
    this.#ranges = this.#ranges.map((it) => ({ ...it, nowMs: Math.min(it.nowMs, timeMs) }));
  }

  /** Returns the index of the first range that does not end before `session`. */
  #indexOf(session: number): number {
    let [low, high] = [0, this.#ranges.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#ranges[middle]!.last < session) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
