// Keeps stream readers working when a reset sets the clock back. A reader continues after the last
// ID that it has seen, which would then be greater than all new IDs. Keeping new IDs high instead
// would break delayed entries and ranges by time in the next test.
import { embeddedClock } from "../../platform/system/node-clock.ts";

export class StreamPositions {
  /** The IDs since the last reset that were ahead of the real time when they were generated. */
  readonly #ahead = new Set<string>();
  readonly #withdrawn = new Set<string>();

  onGenerated(id: string): void {
    this.#withdrawn.delete(id);
    if (Number.parseInt(id) > embeddedClock.wallMs()) this.#ahead.add(id);
  }

  isWithdrawn(id: string): boolean {
    return this.#withdrawn.has(id);
  }

  /** Called when all streams have been removed. */
  onReset(): void {
    for (const id of this.#ahead) this.#withdrawn.add(id);
    this.#ahead.clear();
  }
}
