// Announces this node's Pub/Sub subscriptions to one other node: the complete list on a new
// connection, and then the changes. It sends them in parts with flow control, so that they do not
// crowd out other short messages.
import { limits } from "../../base/limits/limits.ts";
import type { ChannelInterest } from "../../transport/peer-message.ts";
import type { ByScope, ChannelScope } from "./channel-relay.ts";

/** The maximum overhead for each name in a message. */
const NAME_OVERHEAD_BYTES = 24;

type ScopedName = readonly [ChannelScope, string];

/** The connection to the other node. */
export interface AnnouncerLink {
  /** Returns false if the send queue is full. */
  send(message: ChannelInterest): boolean;
  /** Returns a version that is higher than all earlier ones. */
  nextVersion(): number;
}

export class SubscriptionAnnouncer {
  /**
   * The other node forwards the messages for all subscriptions up to this version. -1 if there is
   * none.
   */
  ackedVersion = -1;
  readonly #own: ByScope<ReadonlyMap<string, number>>;
  readonly #link: AnnouncerLink;
  readonly #changed: ByScope<Set<string>> = [new Set(), new Set(), new Set()];
  /** The names of the complete list that have not been sent yet, or null if all have been. */
  #unsent: Iterator<ScopedName, undefined> | null = null;
  #isFirst = false;
  #sent = -1;
  /** The size of the announcements that have not been acknowledged. */
  #unackedBytes = 0;
  /**
   * The lowest version whose acknowledgment proves that the other node forwards all needed
   * messages. `Infinity` if no such version has been sent.
   */
  #sufficientVersion = Infinity;

  /** @param own The names that local clients subscribe to, with the number of subscribers. */
  constructor(own: ByScope<ReadonlyMap<string, number>>, link: AnnouncerLink) {
    this.#own = own;
    this.#link = link;
  }

  /** Starts over on a new connection, because earlier announcements are no longer valid. */
  begin(): void {
    for (const names of this.#changed) names.clear();
    this.#unsent = allNames(this.#own);
    this.#isFirst = true;
    this.#sent = -1;
    this.#unackedBytes = 0;
    this.#sufficientVersion = Infinity;
    this.ackedVersion = -1;
    this.announce();
  }

  /** Records that the number of subscribers to a name has changed. */
  change(scope: ChannelScope, name: string): void {
    this.#changed[scope].add(name);
  }

  /** Sends pending announcements, as far as flow control and the send queue allow. */
  announce(): void {
    while (this.#hasMore && this.#unackedBytes < limits.subscriptionWindowBytes) {
      if (!this.#sendPart()) return;
    }
  }

  /** Handles the acknowledgment of all announcements up to a version. */
  onAck(version: number): void {
    if (version >= this.#sufficientVersion)
      this.ackedVersion = Math.max(this.ackedVersion, version);
    if (version < this.#sent) return;
    this.#unackedBytes = 0;
    this.announce();
  }

  get #hasMore(): boolean {
    return this.#isFirst || this.#unsent !== null || this.#changed.some(({ size }) => size > 0);
  }

  /**
   * Sends one announcement. Returns false if the send queue is full, in which case the names stay
   * pending.
   */
  #sendPart(): boolean {
    const { names, bytes } = this.#nextNames();
    const subscriptions = names.map(([scope, name]) => {
      return { scope, name: Buffer.from(name, "latin1"), count: this.#own[scope].get(name) ?? 0 };
    });
    const version = this.#link.nextVersion();
    const isFirst = this.#isFirst;
    this.#isFirst = false;
    // The other node forwards all messages until it has the last part.
    const isPart = this.#hasMore;
    const kind = "channelInterest";
    if (!this.#link.send({ kind, version, isFirst, isPart, subscriptions })) {
      this.#isFirst = isFirst;
      for (const [scope, name] of names) this.change(scope, name);
      return false;
    }
    this.#sent = version;
    this.#unackedBytes += bytes;
    this.#sufficientVersion = Math.min(this.#sufficientVersion, version);
    return true;
  }

  /** Removes the names for the next announcement from the pending ones, and returns them. */
  #nextNames(): { readonly names: readonly ScopedName[]; readonly bytes: number } {
    const names: ScopedName[] = [];
    let bytes = 0;
    const isFull = (name: string): boolean => {
      bytes += name.length + NAME_OVERHEAD_BYTES;
      return bytes >= limits.subscriptionUpdateBytesMax;
    };
    for (const scope of SCOPES) {
      for (const name of this.#changed[scope]) {
        this.#changed[scope].delete(name);
        names.push([scope, name]);
        if (isFull(name)) return { names, bytes };
      }
    }
    while (this.#unsent !== null) {
      const { value } = this.#unsent.next();
      if (value === undefined) this.#unsent = null;
      else {
        names.push(value);
        if (isFull(value[1])) break;
      }
    }
    return { names, bytes };
  }
}

const SCOPES: readonly ChannelScope[] = [0, 1, 2];

/**
 * Iterates over the live maps. A name that is added meanwhile is either included, or sent as a
 * change.
 */
function* allNames(own: ByScope<ReadonlyMap<string, number>>): Generator<ScopedName, undefined> {
  for (const scope of SCOPES) for (const name of own[scope].keys()) yield [scope, name];
}
