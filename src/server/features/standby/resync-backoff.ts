// Delays the full resyncs of a standby that keeps losing its position in the primary's change feed.
import { limits } from "../../../base/limits/limits.ts";

const FIRST_PAUSE_MS = 1_000;
const REMEDY =
  "the primary cluster deletes changes before this standby has read them. Raise " +
  "changefeed-retention on the primary, or free disk space there. " +
  "If the standby or its link is slower than the writes, make it faster or write less";

export class ResyncBackoff {
  #count = 0;
  /** When the data became consistent, on the monotonic clock. Null during a snapshot. */
  #wholeSinceMs: number | null = null;
  #pauseMs = 0;
  #hasPaused = false;

  /** Why the standby does not converge, from its second resync in a row until one completes. */
  get problem(): string | null {
    if (this.#count < 2 || this.#wholeSinceMs !== null) return null;
    return `${this.#count} full resyncs in a row were needed, because ${REMEDY}`;
  }

  /** Called when the primary starts a full resync. Returns false if a pause must come first. */
  admit(nowMs: number): boolean {
    if (this.#hasPaused) {
      this.#hasPaused = false;
      return true;
    }
    if (nowMs - (this.#wholeSinceMs ?? nowMs) > limits.standbyResyncPauseMsMax) this.#count = 0;
    this.#wholeSinceMs = null;
    if (++this.#count < 2) return true;
    const pauseMs = FIRST_PAUSE_MS * 2 ** (this.#count - 2);
    this.#pauseMs = Math.min(pauseMs, limits.standbyResyncPauseMsMax);
    this.#hasPaused = true;
    return false;
  }

  /** Returns the pause that is due, once. */
  takePauseMs(): number {
    const pauseMs = this.#pauseMs;
    this.#pauseMs = 0;
    return pauseMs;
  }

  /** Called when a batch leaves the data consistent. */
  onWhole(nowMs: number): void {
    this.#wholeSinceMs ??= nowMs;
    this.#hasPaused = false;
  }

  /** Called when the standby has all of the primary's changes. */
  onCaughtUp(): void {
    this.#count = 0;
    this.#hasPaused = false;
  }
}
