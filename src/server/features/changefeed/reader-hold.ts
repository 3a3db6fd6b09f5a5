// Decides which changes the cluster holds for a connection that reads the feed with COPY. See
// docs/internals/change-feed.md.
import type { ChangeHolds } from "../../../cluster/changefeed/change-holds.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";

export class ReaderHold {
  readonly #holds: ChangeHolds;
  /** The held time. It stays one read behind, because a consumer may fetch while it applies. */
  #timeMs = Infinity;
  /** The time of the position at which the latest read started. */
  #fromMs = Infinity;
  /** Whether the consumer has yet to catch up after a snapshot or a large value. */
  #isBehind = false;
  #isStandby = false;
  /** Whether the last reply had a large value. A standby reads once more before it fetches that. */
  #hadLargeValue = false;

  constructor(holds: ChangeHolds) {
    this.#holds = holds;
  }

  /** @param latestMs The node's hybrid logical time. */
  beforeRead(from: string | null, latestMs: number): void {
    const fromMs = Number.parseInt(from ?? "", 10) || latestMs;
    this.#timeMs = Math.min(this.#fromMs, fromMs);
    this.#fromMs = fromMs;
    this.#isBehind ||= from === null || from.includes("/");
    this.#update();
  }

  /** @param latestMs As given to `beforeRead`. */
  afterRead(events: readonly FeedEvent[], latestMs: number): void {
    const reset = events.findLast(({ event }) => event === "reset");
    if (reset !== undefined) this.#timeMs = this.#fromMs = Number.parseInt(reset.id, 10);
    const last = events.at(-1);
    const hasLargeValue = events.some(({ key, command }) => key !== null && command === null);
    if (hasLargeValue || this.#hadLargeValue || events.some(isInSnapshot)) this.#isBehind = true;
    else if (last === undefined || Number.parseInt(last.id, 10) >= latestMs) this.#isBehind = false;
    this.#hadLargeValue = hasLargeValue;
    this.#update();
  }

  /** Notes a sign of progress from a standby, which holds its position even if it has caught up. */
  onStandbyActive(): void {
    this.#isStandby = true;
    this.#update();
  }

  close(): void {
    if (this.#isBehind) this.#holds.abandon(this);
    else this.#holds.release(this);
  }

  #update(): void {
    if (this.#isBehind || this.#isStandby) this.#holds.set(this, this.#timeMs);
    else this.#holds.release(this);
  }
}

function isInSnapshot({ id, event }: FeedEvent): boolean {
  return id.includes("/") || event === "copied";
}
