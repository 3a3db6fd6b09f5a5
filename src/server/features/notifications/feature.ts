// What happened to keys, as the clients of this node that listen hear of it: keyspace
// notifications here, client-side caching in `tracking/`.
import { BY_EVENT, BY_KEY, lettersOf } from "../../../replica/notifications/event-classes.ts";
import { type KeyEvent, KeyEvents } from "../../../replica/notifications/key-events.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { Tracking } from "../tracking/tracking.ts";

/** The events of one server, which come out of what its node applies. */
export class Notifications {
  readonly tracking: Tracking;
  readonly #server: RespServer;
  readonly #events: KeyEvents;

  constructor(server: RespServer) {
    this.#server = server;
    // Events of reads: no entry is applied behind which they would be told.
    this.#events = new KeyEvents(() => server.scheduler.soon(() => this.deliver()));
    this.tracking = new Tracking(server, () => this.#observe());
  }

  /** What is told, in the letters of `notify-keyspace-events`. */
  get letters(): string {
    return lettersOf(this.#events.classes);
  }

  /** Bits of what is to be told. */
  set classes(classes: number) {
    this.#events.classes = classes;
    this.#observe();
  }

  /** Nobody watches commands while nobody wants to hear of them. */
  #observe(): void {
    const isWanted = (this.#events.classes & (BY_KEY | BY_EVENT)) !== 0;
    const { backend } = this.#server;
    const events = isWanted ? this.#events : null;
    backend.listen(this.tracking.clients.size > 0 ? this.tracking : null, events);
    backend.observe(this.tracking.observerBeside(events));
  }

  /** Tells all that has happened since the last time. */
  deliver(): void {
    if (this.tracking.clients.size > 0) this.tracking.deliver();
    const events = this.#events.take();
    if (events.length === 0) return;
    for (const event of events) this.#tell(event);
    this.#server.replies.wantFlush();
  }

  #tell({ name, database, key, isOurs }: KeyEvent): void {
    const { channels } = this.#server;
    const { classes } = this.#events;
    if ((classes & BY_KEY) !== 0) {
      const channel = Buffer.concat([Buffer.from(`__keyspace@${database}__:`), key]);
      channels.notify(channel, Buffer.from(name), isOurs);
    }
    if ((classes & BY_EVENT) !== 0) {
      channels.notify(Buffer.from(`__keyevent@${database}__:${name}`), key, isOurs);
    }
  }
}
