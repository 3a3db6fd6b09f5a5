// Keeps changes beyond `changefeed-retention` for consumers that are receiving a snapshot or a
// large value, and would otherwise have to start again. See docs/internals/change-feed.md.
import { limits } from "../../base/limits/limits.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { DiskSpace } from "../resources/disk-space.ts";

/** The minimum interval between two announcements, unless an earlier time is held. */
const ANNOUNCE_MS = 1_000;

/** A request to keep all changes from `timeMs` on, until `endMs` on the monotonic clock. */
interface Hold {
  readonly timeMs: number;
  readonly endMs: number;
}

export class ChangeHolds {
  readonly #environment: NodeEnvironment;
  readonly #diskSpace: DiskSpace;
  readonly #announce: (timeMs: number | null) => void;
  /** The holds of local consumers. Those of disconnected ones are merged by their last second. */
  readonly #local = new Map<object | number, Hold>();
  /** The earliest hold of each other node. */
  readonly #remote = new Map<number, Hold>();
  #announced = { timeMs: Infinity, atMs: -Infinity };

  /** @param announce Sends the earliest local hold, or null for none, to the other nodes. */
  constructor(
    environment: NodeEnvironment,
    diskSpace: DiskSpace,
    announce: (timeMs: number | null) => void,
  ) {
    this.#environment = environment;
    this.#diskSpace = diskSpace;
    this.#announce = announce;
  }

  /** The timestamp of the earliest change that any consumer holds, or Infinity. */
  get earliestMs(): number {
    return Math.min(this.#earliestOf(this.#local), this.#earliestOf(this.#remote));
  }

  /**
   * The limit on the size of the held changes. The free space shrinks as they grow, so they take at
   * most half of the space that the node can spare.
   */
  get bytesMax(): number {
    const { freeBytes, lowBytes } = this.#diskSpace;
    if (freeBytes >= Number.MAX_SAFE_INTEGER) return limits.feedHeldBytesFallback;
    return Math.max(0, freeBytes - lowBytes);
  }

  /** Holds the changes from `timeMs` on for `forMs`, instead of those that `consumer` held. */
  set(consumer: object, timeMs: number, forMs: number = limits.feedHoldIdleMsMax): void {
    this.#local.set(consumer, { timeMs, endMs: this.#nowMs + forMs });
    if (timeMs < this.#announced.timeMs) this.#send(timeMs);
  }

  release(consumer: object): void {
    this.#local.delete(consumer);
  }

  /** Lets the hold of a disconnected consumer last until it expires, so that it can resume. */
  abandon(consumer: object): void {
    const hold = this.#local.get(consumer);
    if (hold === undefined) return;
    this.#local.delete(consumer);
    const second = Math.ceil(Math.min(hold.endMs, this.#nowMs + limits.feedHoldIdleMsMax) / 1_000);
    const timeMs = Math.min(hold.timeMs, this.#local.get(second)?.timeMs ?? Infinity);
    this.#local.set(second, { timeMs, endMs: second * 1_000 });
  }

  /** Called with the announcement of another node. */
  onAnnounced(from: number, timeMs: number | null): void {
    if (timeMs === null) this.#remote.delete(from);
    else this.#remote.set(from, { timeMs, endMs: this.#nowMs + limits.feedHoldIdleMsMax });
  }

  /** Called on every tick of the node. */
  tick(): void {
    const { timeMs, atMs } = this.#announced;
    if (timeMs !== Infinity && this.#nowMs - atMs >= ANNOUNCE_MS)
      this.#send(this.#earliestOf(this.#local));
  }

  get #nowMs(): number {
    return this.#environment.clock.monotonicMs();
  }

  #send(timeMs: number): void {
    this.#announced = { timeMs, atMs: this.#nowMs };
    this.#announce(timeMs === Infinity ? null : timeMs);
  }

  /** Also removes the holds that have expired. */
  #earliestOf<Key>(holds: Map<Key, Hold>): number {
    const nowMs = this.#nowMs;
    let earliestMs = Infinity;
    for (const [key, { timeMs, endMs }] of holds) {
      if (endMs <= nowMs) holds.delete(key);
      else earliestMs = Math.min(earliestMs, timeMs);
    }
    return earliestMs;
  }
}
