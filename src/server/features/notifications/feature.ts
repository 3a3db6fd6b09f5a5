// Keyspace notifications: publishes events on keys as Pub/Sub messages to this node's clients.
import {
  lettersOf,
  FIELD_CHANNELS,
  KEY_CHANNELS,
  parseClasses,
} from "../../../replica/notifications/event-classes.ts";
import { KeyEvents } from "../../../replica/notifications/key-events.ts";
import { shared, tunable } from "../../config/parameter.ts";
import type { Feature, FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { publishKeyEvent } from "./messages.ts";

/** Publishes the keyspace events that result from the entries that this node applies. */
class Notifications implements FeaturePart {
  readonly #server: RespServer;
  readonly #events: KeyEvents;
  /** The last enabled classes, which still apply to pending events after they are disabled. */
  #publishedClasses = 0;

  constructor(server: RespServer) {
    this.#server = server;
    // Events of reads need a scheduled delivery, because no applied entry triggers one.
    this.#events = new KeyEvents(server.scheduler, () =>
      server.scheduler.soon(() => server.parts.deliverNotifications()),
    );
    this.#events.txnOrder.hasSubscribers = () =>
      (server.services.publisher?.subscriberCount ?? 0) > 0;
  }

  /** The enabled classes, as the letters of `notify-keyspace-events`. */
  get letters(): string {
    return lettersOf(this.#events.classes);
  }

  /** Sets the enabled classes, as a bit mask. */
  setClasses(classes: number): void {
    this.#events.classes = classes;
    this.#server.keyObservers.setEvents(this.#isEnabled ? this.#events : null);
    if (!this.#isEnabled) return this.#events.releaseHeld();
    this.#publishedClasses = classes;
    this.#server.parts.setEnabled(this, true);
  }

  get #isEnabled(): boolean {
    return (this.#events.classes & (KEY_CHANNELS | FIELD_CHANNELS)) !== 0;
  }

  deliverNotifications(): void {
    // Disable the part only here, so that no stale event remains when notifications are re-enabled.
    if (!this.#isEnabled) this.#server.parts.setEnabled(this, false);
    const events = this.#events.take();
    if (events.length === 0) return;
    const { publisher } = this.#server.services;
    for (const event of events) {
      publishKeyEvent(event, this.#publishedClasses, (channel, data) =>
        publisher?.notify(channel, data, event.key, event.isLocal),
      );
    }
    this.#server.replies.scheduleFlush();
  }
}

const parameter = shared(
  tunable({
    name: "notify-keyspace-events",
    value: "classes",
    defaultValue: "",
    summary:
      "Classes of keyspace notifications to publish, one letter per class; an empty value " +
      "disables them.",
    get: (server) => server.get(Notifications).letters,
    read: (text) => {
      const value = parseClasses(text);
      const error = "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.";
      return value === null ? { error } : { value };
    },
    set: (server, value) => server.get(Notifications).setClasses(value),
  }),
);

export const notificationsFeature: Feature = {
  parts: [Notifications],
  // Each node emits events itself, so one that lags would omit those of the next writes.
  parameters: [{ ...parameter, awaitsAllNodes: true }],
};
