// Reads the primary's change feed ahead while a standby receives a large collection, so that the
// primary does not discard these changes before they are read.
import { limits } from "../../../base/limits/limits.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import type { PrimaryLink } from "./primary-link.ts";
import { timeOf } from "./standby-state.ts";

/** The approximate memory of an event or an argument, in addition to its bytes. */
const OBJECT_BYTES = 100;

type PendingRead = Promise<[PromiseSettledResult<FeedEvent[]>]>;

/** The events that follow those that the standby is writing. */
export class FeedBacklog {
  readonly #link: PrimaryLink;
  readonly #sourceId: string;
  /** The ID of the last event that was read. */
  #from: string | null;
  #pending: PendingRead | null = null;
  readonly #replies: FeedEvent[][] = [];
  #bytes = 0;
  #filledMs = Number.NEGATIVE_INFINITY;

  constructor(link: PrimaryLink, sourceId: string, from: string | null) {
    this.#link = link;
    this.#sourceId = sourceId;
    this.#from = from;
  }

  /** Starts a blocking read, unless events are available. */
  prefetch(): void {
    if (this.#replies.length === 0) this.#pending = this.#request(true);
  }

  /** Returns the next events. Without a prefetch, an empty result proves that there are none. */
  async next(nowMs: number): Promise<FeedEvent[]> {
    if (this.#replies.length > 0) await this.fill(nowMs);
    const events = this.#replies.shift();
    if (events === undefined) return this.#read();
    this.#bytes -= sizeOf(events);
    return events;
  }

  /** Reads up to the primary's current time, at most once per `followBeatMs`. */
  async fill(nowMs: number): Promise<void> {
    if (Math.abs(nowMs - this.#filledMs) < limits.followBeatMs) return;
    this.#filledMs = nowMs;
    const untilMs = await this.#link.nowMs();
    while (this.#bytes < limits.followBacklogBytesMax) {
      const events = await this.#read();
      if (events.length === 0) return;
      this.#replies.push(events);
      this.#bytes += sizeOf(events);
      if (timeOf(events.at(-1)!.id) >= untilMs) return;
    }
  }

  #request(waits: boolean): PendingRead {
    return Promise.allSettled([this.#link.read(this.#from, this.#sourceId, waits)]);
  }

  async #read(): Promise<FeedEvent[]> {
    const [result] = await (this.#pending ?? this.#request(false));
    this.#pending = null;
    if (result.status === "rejected") throw result.reason;
    this.#from = result.value.at(-1)?.id ?? this.#from;
    return result.value;
  }
}

function sizeOf(events: readonly FeedEvent[]): number {
  let bytes = 0;
  for (const { key, command } of events) {
    bytes += OBJECT_BYTES + (key?.length ?? 0);
    for (const { length } of command ?? []) bytes += OBJECT_BYTES + length;
  }
  return bytes;
}
