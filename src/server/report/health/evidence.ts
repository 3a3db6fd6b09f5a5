// Remembers the recent events on a node that health rules need.
import { limits } from "../../../base/limits/limits.ts";
import type { Clock } from "../../../platform/clock.ts";
import type { Failure } from "../../../replica/outcome.ts";

/** A series of failures ends after this time without a command that times out. */
const FAILURE_GAP_MS_MAX = 15_000;

export class Evidence {
  readonly #clock: Clock;
  /** The latest series of timeouts. A failover causes one that is too short to count. */
  readonly #failures = { firstMs: -Infinity, lastMs: -Infinity, error: "" };
  #repairs = { count: 0, seenMs: -Infinity };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Called when a client's command fails without a reply of its own. */
  onFailure({ isTimeout, error }: Failure): void {
    if (isTimeout !== true) return;
    const [failures, nowMs] = [this.#failures, this.#clock.monotonicMs()];
    if (nowMs - failures.lastMs > FAILURE_GAP_MS_MAX) failures.firstMs = nowMs;
    failures.lastMs = nowMs;
    failures.error = error;
  }

  /** The latest error if commands keep timing out, or null. */
  get persistentFailure(): string | null {
    const { firstMs, lastMs, error } = this.#failures;
    const isRecent = this.#clock.monotonicMs() - lastMs <= FAILURE_GAP_MS_MAX;
    return isRecent && lastMs - firstMs >= limits.failingMsMin ? error : null;
  }

  /** Whether this count of repaired entries was first seen recently. */
  isRepairRecent(count: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (count !== this.#repairs.count) this.#repairs = { count, seenMs: nowMs };
    return nowMs - this.#repairs.seenMs < limits.repairWarningMs;
  }
}
