// Measures the round trips to one peer, from the timestamps that node heartbeats echo.

/** A distant region has a long round trip, which is normal up to this time. */
const NORMAL_MS_MAX = 300;
/** A longer round trip becomes normal after one to two such periods, as after a change of route. */
const PERIOD_MS = 3_600_000;
/** TCP turns packet loss into occasional delays, so a link is slow if 3 of 8 samples are. */
const SAMPLES = 8;
const SLOW_SAMPLES = 3;

/** All times are on the local monotonic clock, except for those that are echoed. */
export class LinkMeter {
  /** The peer's clock minus the local clock when its last heartbeat arrived. */
  #offsetMs: number | null = null;
  #normalMs = NORMAL_MS_MAX;
  #period = { endMs: 0, shortestMs: NORMAL_MS_MAX };
  #latestMs: number | null = null;
  #samples: readonly { readonly rawMs: number; readonly netMs: number }[] = [];

  onHeartbeat(sentMs: number, echoMs: number, nowMs: number): void {
    this.#offsetMs = sentMs - nowMs;
    if (echoMs === 0) return;
    this.#latestMs = Math.max(0, nowMs - echoMs);
    if (nowMs > this.#period.endMs) {
      this.#normalMs = this.#period.shortestMs;
      this.#period = { endMs: nowMs + PERIOD_MS, shortestMs: NORMAL_MS_MAX };
    }
    this.#period.shortestMs = Math.min(this.#period.shortestMs, this.#latestMs);
    this.#normalMs = Math.min(this.#normalMs, this.#latestMs);
  }

  /** Stops the echo, because the peer may return with another clock. */
  onDisconnected(): void {
    this.#offsetMs = null;
  }

  /** Returns the peer's last timestamp plus the time since it arrived, or 0 if there is none. */
  echoMs(nowMs: number): number {
    return this.#offsetMs === null ? 0 : Math.round(this.#offsetMs + nowMs);
  }

  /**
   * Keeps the last round trip, and returns how much longer than normal the recent ones were.
   *
   * @param ownDelayMs The part that this node's event loop may have caused. `netMs` omits it.
   */
  takeSample(ownDelayMs: number): { readonly rawMs: number; readonly netMs: number } {
    if (this.#latestMs !== null) {
      const rawMs = this.#latestMs - this.#normalMs;
      this.#samples = [...this.#samples, { rawMs, netMs: rawMs - ownDelayMs }].slice(-SAMPLES);
      this.#latestMs = null;
    }
    const slow = (field: "rawMs" | "netMs"): number =>
      this.#samples.map((each) => each[field]).sort((a, b) => b - a)[SLOW_SAMPLES - 1] ?? 0;
    return { rawMs: slow("rawMs"), netMs: slow("netMs") };
  }
}
