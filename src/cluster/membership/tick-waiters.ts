// Lets membership operations wait for a condition, which is checked on each tick and on each change
// of the members or the leader.
import type { NodeEnvironment } from "../node-environment.ts";

export class TickWaiters {
  readonly #environment: NodeEnvironment;
  readonly #waiters: (() => void)[] = [];

  constructor(environment: NodeEnvironment) {
    this.#environment = environment;
  }

  /** Waits for a condition, which is checked at least once per tick. Returns false on timeout. */
  async waitUntil(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const { clock } = this.#environment;
    const endMs = clock.monotonicMs() + timeoutMs;
    while (!condition()) {
      if (clock.monotonicMs() >= endMs) return false;
      await this.nextTick();
    }
    return true;
  }

  /** Wakes all waiters, so that they check their conditions again. */
  wake(): void {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }

  get awaitsTick(): boolean {
    return this.#waiters.length > 0;
  }

  /** Resolves when the membership may have changed, and at the next tick at the latest. */
  nextTick(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiters.push(resolve);
    });
  }
}
