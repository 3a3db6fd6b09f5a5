// Compares the shard clocks, which decide every expiration, with the simulation's true time.
import { limits } from "../../src/base/limits/limits.ts";
import type { Replica } from "../../src/replica/replica.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";

/** How early or late a key may expire, according to docs/concepts/consistency.md. */
export const EXPIRY_ERROR_MS = 1_500;

/**
 * The allowance grows by the skew and drift that the run has really had. A wrong clock (see
 * `HostTime.wallStepMs`) and a suspend get none.
 */
export class TrueTimeMonitor {
  readonly #fleet: Fleet;
  #skewMsMax = 0;

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
  }

  /** Records the skew of the host on which the last event ran. */
  measureClocks(): void {
    const { running: process, clock, nowMs } = this.#fleet.world;
    if (process === null || process.host.time.asleep) return;
    const trueMs = clock.wallMs() + process.nowMs - nowMs;
    const skewMs = process.clock.wallMs() - process.host.time.wallStepMs - trueMs;
    this.#skewMsMax = Math.max(this.#skewMsMax, Math.abs(skewMs));
  }

  /** Whether a shard time is so far ahead of some clock that a leader may set it back. */
  wasFarAhead(timeMs: number): boolean {
    const behindMs = this.#fleet.world.clock.wallMs() - this.#skewMsMax;
    return this.#skewMsMax > 0 && timeMs - behindMs > limits.otherShardAheadMsMax;
  }

  /** Checks a replica that has applied entries. Returns the violation, or null. */
  check(
    { name, host, server }: Machine,
    { clock, options, serving, state }: Replica,
  ): string | null {
    const { world } = this.#fleet;
    const trueMs = world.clock.wallMs() + host.process!.nowMs - world.nowMs;
    // A node detects a suspend when its clock is read, and only then starts settling.
    const nowMs = serving ? clock.nowMs() : 0;
    // A follower may apply old entries, so only a leader shows that the clock is behind.
    const isCurrent = serving && !server!.cluster.node.environment.clock.isSettling;
    const errorMs = isCurrent ? nowMs - trueMs : Math.max(0, state.timeMs - trueMs);
    if (Math.abs(errorMs) <= EXPIRY_ERROR_MS + this.#skewMsMax) return null;
    const allowed = `with a skew of ${Math.round(this.#skewMsMax)} ms`;
    return `shard ${options.shard} on ${name} is off by ${Math.round(errorMs)} ms, ${allowed}`;
  }
}
