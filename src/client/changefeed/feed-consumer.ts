// A named consumer of the change feed. An ordinary key stores its position, and a lock selects the
// one process that reads. The server has no special support for either.
import { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Timer } from "../../platform/clock.ts";
import { FeedReader } from "./feed-reader.ts";
import { isTemporary, isTransientError, RetryPolicy } from "../link.ts";
import type { OrderedLink } from "../order/ordered-link.ts";
import { type Lock, lockKeyPrefix, acquireLock, writeIfHeld, LOCK_POLL_MS } from "../lock.ts";

/** The prefix of the keys that store consumer positions. */
export const CONSUMER_KEYS = "kvorum:consumer:";
const CONSUMER_LOCKS = lockKeyPrefix(CONSUMER_KEYS);

/** Whether a key belongs to the position or the lock of any consumer. */
export function isConsumerKey(key: string): boolean {
  return key.startsWith(CONSUMER_KEYS) || key.startsWith(CONSUMER_LOCKS);
}

export class FeedConsumer {
  readonly #link: OrderedLink;
  readonly #key: string;
  readonly #fail: (error: unknown) => void;
  /** The position after the last processed change, as far as this process has seen. */
  #position: string | null;
  /** The position that is stored in the key. */
  #stored: string | null = null;
  /** The position that `restore` has stored. This process may have advanced since. */
  #restored: string | null = null;
  #lock: Lock | null = null;
  /** True once the key was read under the current lock. Only then may `#position` overwrite it. */
  #isAcquired = false;
  #storing: Promise<void> | null = null;
  /** Rate-limits stores: none starts while this timer is pending. */
  #cooldown: Timer | null = null;
  #hasLeft = false;

  /**
   * @param from The start position if the name has no stored position.
   * @param fail Called if the position cannot be stored because of a permanent error.
   */
  constructor(
    link: OrderedLink,
    name: string,
    from: string | null,
    fail: (error: unknown) => void,
  ) {
    this.#link = link;
    this.#key = `${CONSUMER_KEYS}${name}`;
    this.#position = from;
    this.#fail = fail;
  }

  /**
   * Waits for the lock. Resolves with the start position, and a signal that aborts if the lock is
   * lost.
   */
  async acquire(signal: AbortSignal): Promise<{ from: string | null; lost: AbortSignal }> {
    await this.#storing;
    this.#isAcquired = false;
    for (;;) {
      signal.throwIfAborted();
      try {
        if (this.#lock?.isHeld !== true) this.#lock = await this.#tryLock(signal);
        // Read the position even without the lock. A flush deletes both the key and the lock, and
        // this process can then continue from the last position that it has seen.
        const stored = await this.#link.call(["GET", this.#key], RetryPolicy.idempotent, false);
        this.#stored = stored as string | null;
        if (stored !== null && stored !== this.#restored) this.#position = this.#stored;
        if (this.#lock === null) continue;
        this.#isAcquired = true;
        this.#lock.lost.addEventListener("abort", this.#onLost);
        return { from: this.#position, lost: this.#lock.lost };
      } catch (error) {
        if (!isTransientError(error)) throw error;
        await this.#link.pause(LOCK_POLL_MS);
      }
    }
  }

  /** A flush deletes the lock too, so this notices it even while the loop body is busy. */
  readonly #onLost = (): void => void this.restore().catch(this.#fail);

  /** Stores the position again if its key is gone. It needs no lock, as it overwrites nothing. */
  async restore(): Promise<void> {
    if (!this.#isAcquired || this.#stored === null) return;
    const position = this.#position!;
    try {
      const write = ["SET", this.#key, position, "NX"];
      const reply = await this.#link.call(write, RetryPolicy.idempotent, false);
      if (reply !== null) this.#restored = position;
    } catch (error) {
      throwUnlessOutage(error);
    }
  }

  /**
   * Searches the retained changes for a position that a flush or an eviction has deleted. Returns
   * null if there is none, or if the user has deleted the key.
   */
  async findLostPosition(signal: AbortSignal, from = "0"): Promise<string | null> {
    const ended = new AbortController();
    const end = (): void => ended.abort(signal.reason);
    signal.throwIfAborted();
    signal.addEventListener("abort", end);
    let oldest: string;
    try {
      const reader = new FeedReader(this.#link, ["PREFIX", this.#key], from, ended.signal);
      for (let position: string | null = null; ;) {
        const events = await reader.read(false);
        if (events.length === 0) return position;
        for (const { key, event, command } of events) {
          if (key === this.#key && event === "set") position = command?.[2] ?? null;
          else if (key === this.#key && event === "del") position = null;
        }
      }
    } catch (error) {
      if (!(error instanceof DbError) || error.code !== "TOO_OLD") throw error;
      oldest = String(error.facts["oldest"]);
    } finally {
      signal.removeEventListener("abort", end);
      end();
    }
    // The oldest changes were deleted during the search, or the feed has a gap.
    return this.findLostPosition(signal, oldest);
  }

  async #tryLock(signal: AbortSignal): Promise<Lock | null> {
    try {
      const options = { waitMs: limits.consumerCheckpointMs, signal };
      return await acquireLock(this.#link, this.#key, options);
    } catch (error) {
      if (error instanceof DbError && error.code === "LOCKED") return null;
      throw error;
    }
  }

  /** Records that all changes up to `position` are processed, and schedules storing that. */
  advance(position: string): void {
    this.#position = position;
    this.#scheduleStore();
  }

  /**
   * Stores the start position immediately, if it is new. Otherwise a process that takes over would
   * start at a later position and miss changes.
   */
  async begin(position: string): Promise<void> {
    this.#position = position;
    if (position === this.#stored) return;
    for (await this.#store(); this.#needsStore; await this.#store()) {
      await this.#link.pause(LOCK_POLL_MS);
    }
  }

  /**
   * Stores the position and releases the lock.
   *
   * @param hasFeed False if the feed was disabled, so that a deleted position is of no more use.
   */
  async leave(hasFeed: boolean): Promise<void> {
    this.#hasLeft = true;
    this.#cooldown?.cancel();
    this.#lock?.lost.removeEventListener("abort", this.#onLost);
    await this.#storing;
    try {
      if (this.#needsStore) await this.#store();
      if (hasFeed) await this.restore();
    } finally {
      await this.#lock?.release().catch(throwUnlessOutage);
    }
  }

  get #needsStore(): boolean {
    return this.#isAcquired && this.#lock?.isHeld === true && this.#position !== this.#stored;
  }

  #scheduleStore(): void {
    if (this.#storing !== null || this.#cooldown !== null || this.#hasLeft || !this.#needsStore)
      return;
    this.#cooldown = this.#link.scheduler.after(limits.consumerCheckpointMs, () => {
      this.#cooldown = null;
      this.#scheduleStore();
    });
    this.#storing = this.#store()
      .catch(this.#fail)
      .finally(() => {
        this.#storing = null;
        this.#scheduleStore();
      });
  }

  async #store(): Promise<void> {
    const position = this.#position!;
    try {
      const write = ["SET", this.#key, position];
      if (await writeIfHeld(this.#link, this.#lock!, [write])) this.#stored = position;
    } catch (error) {
      throwUnlessOutage(error);
    }
  }
}

/** Ignoring an outage loses no changes: some are delivered again, and the lock expires. */
function throwUnlessOutage(error: unknown): void {
  if (!isTemporary(error)) throw error;
}
