// Slows the writers of a shard down, so that work in the background keeps up with them. Each write
// still goes through: it is late, and its session has fewer open.
import { limits } from "../../base/limits/limits.ts";
import type { Batch } from "./batch.ts";

/** Operations that a session may have open when it is put on lightly. */
const OPEN_MAX = 1024;

export class Brake {
  /** Operations that each session may have open. */
  openMax: number = Infinity;
  #delayMs = 0;

  get isOn(): boolean {
    return this.openMax !== Infinity;
  }

  /**
   * @param force Up to 0: off; from 1 on: as slow as it gets. Each step between them divides the
   *   pace by the same number: some force suits any load and any disk.
   */
  set(force: number): void {
    const part = Math.min(1, force);
    this.openMax = part > 0 ? Math.ceil(OPEN_MAX ** (1 - part)) : Infinity;
    this.#delayMs = part > 0 ? (limits.brakeMsMax + 1) ** part - 1 : 0;
  }

  /** For how many milliseconds a batch has to wait yet. */
  waitMs(batch: Batch, nowMs: number): number {
    // Other shards wait for steps, with their slots locked.
    if (batch.loggedCount === 0 || batch.isLong || batch.steps + batch.locks > 0) return 0;
    return Math.max(0, batch.sinceMs + this.#delayMs - nowMs);
  }
}
