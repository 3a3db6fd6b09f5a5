// Decides which failures of a bucket a continuous backup waits out. A lasting denial ends it,
// because only a new process can receive new keys.
import { codeOf } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { Clock } from "../platform/clock.ts";

export class BucketOutage {
  readonly #clock: Clock;
  #deniedSinceMs: number | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a failure. Returns whether it comes from the bucket and is worth another attempt. */
  mayPass(error: unknown): boolean {
    if (codeOf(error) !== "S3_DENIED") return codeOf(error) === "S3_UNAVAILABLE";
    const nowMs = this.#clock.monotonicMs();
    this.#deniedSinceMs ??= nowMs;
    return nowMs - this.#deniedSinceMs < limits.s3DeniedMsMax;
  }

  /** Records a success. */
  end(): void {
    this.#deniedSinceMs = null;
  }
}
