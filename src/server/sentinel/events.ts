// Delivers a Sentinel's events to its subscribers.
import { limits } from "../../base/limits/limits.ts";
import type { Scheduler, Timer } from "../../platform/clock.ts";
import type { SentinelConnection } from "./connection.ts";
import type { EventPublisher } from "./master-watch.ts";

interface DelayedSwitch {
  readonly message: string;
  readonly recipients: readonly SentinelConnection[];
  readonly timer: Timer;
}

/** Publishes events immediately, except for the switch away from a master that is down. */
export class SentinelEvents implements EventPublisher {
  readonly #connections: ReadonlySet<SentinelConnection>;
  readonly #scheduler: Scheduler;
  #delayed: DelayedSwitch | null = null;

  constructor(connections: ReadonlySet<SentinelConnection>, scheduler: Scheduler) {
    this.#connections = connections;
    this.#scheduler = scheduler;
  }

  publish(channel: string, message: string): void {
    for (const connection of this.#connections) connection.deliver(channel, message);
  }

  /**
   * The event is delayed after a crash, because clients are then looking up the new master. If
   * ioredis receives the event during that lookup, it never reconnects.
   * Clients that subscribe meanwhile know the new master, and would only reconnect needlessly.
   */
  publishSwitch(message: string, isFormerUp: boolean): void {
    this.flush();
    const recipients = [...this.#connections].filter((each) => each.subscriptions.count > 0);
    const timer = this.#scheduler.after(limits.sentinelSwitchDelayMs, () => this.flush());
    this.#delayed = { message, recipients, timer };
    if (isFormerUp) this.flush();
  }

  /** Publishes a delayed switch now, if there is one. */
  flush(): void {
    if (this.#delayed === null) return;
    const { message, recipients, timer } = this.#delayed;
    this.#delayed = null;
    timer.cancel();
    for (const connection of recipients) connection.deliver("+switch-master", message);
  }
}
