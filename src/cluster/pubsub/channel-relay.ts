// Relays Pub/Sub between nodes. It announces this node's subscriptions to the other nodes, tracks
// theirs, and forwards each message to the nodes that have subscribers. The server delivers
// messages to individual clients.
import { limits } from "../../base/limits/limits.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { globMatches } from "../../commands/glob.ts";
import type { MemberMessage } from "../../transport/peer-handler.ts";
import type { ChannelInterest, ChannelMessage } from "../../transport/peer-message.ts";
import { SubscriptionAnnouncer } from "./subscription-announcer.ts";

/** The kind of a subscription: a channel, a pattern or a shard channel. */
export const ChannelScope = { channel: 0, pattern: 1, sharded: 2 } as const;
export type ChannelScope = (typeof ChannelScope)[keyof typeof ChannelScope];

const NO_BYTES = new Uint8Array(0);

/** The ID that stands for the local node in a {@link NodeSelection}. */
export const THIS_NODE = 0;
/** A set of node IDs, or null for all nodes. */
export type NodeSelection = ReadonlySet<number> | null;

/** A tuple with one element for each `ChannelScope`. */
export type ByScope<T> = readonly [T, T, T];

/** The number of clients on one node that subscribe to one name. */
interface SubscriberCount {
  readonly name: Uint8Array;
  count: number;
}

/** By scope and name. Names are Latin-1 strings, with one character per byte. */
type Subscriptions = ByScope<Map<string, SubscriberCount>>;

/** The Pub/Sub state for one other node. */
interface PeerSubscriptions {
  readonly theirs: Subscriptions;
  /** Whether its subscription list is incomplete here, so that it must be sent all messages. */
  isPartial: boolean;
  /** Announces the local subscriptions to that node. */
  readonly announcer: SubscriptionAnnouncer;
  /**
   * The latest version of its announcements that was received. `owesAck` is true until that
   * version has been acknowledged.
   */
  receivedVersion: number;
  owesAck: boolean;
}

interface AckWaiter {
  readonly version: number;
  readonly lastTick: number;
  readonly run: (isAcknowledged: boolean) => void;
}

/** What the relay needs from the connections to other nodes. */
export interface ChannelNetwork {
  send(to: number, message: MemberMessage): boolean;
  isUp(id: number): boolean;
  /** Whether published messages can reach the node. They use a separate connection. */
  carriesMessages(id: number): boolean;
  soon(run: () => void): void;
}

/**
 * The Pub/Sub relay of one node. Each announcement has a version, which the receiver acknowledges,
 * so that a subscription can be confirmed once all reachable nodes forward its messages.
 */
export class ChannelRelay {
  /** Receives messages for the clients of this node. The bytes are valid only during the call. */
  onMessage: (scope: ChannelScope, channel: Uint8Array, data: Uint8Array) => void = () => {};
  readonly #network: ChannelNetwork;
  readonly #links = new Map<number, PeerSubscriptions>();
  readonly #own: ByScope<Map<string, number>> = [new Map(), new Map(), new Map()];
  readonly #firstVersion: number;
  /** The version of the last announcement to any node. */
  #version: number;
  /** An announcement that includes the latest subscription change has at least this version. */
  #newest: number;
  #isAnnounceScheduled = false;
  /** Ordered by version, and therefore also by deadline. */
  #waiters: AckWaiter[] = [];
  #ticks = 0;

  /**
   * @param counterBase The base of this process's versions. It must differ after a restart, because
   *   acknowledgments of earlier versions may still arrive.
   */
  constructor(network: ChannelNetwork, counterBase: number) {
    this.#network = network;
    this.#firstVersion = counterBase + 1;
    this.#version = counterBase;
    this.#newest = counterBase;
  }

  // ---- Subscribing

  /** Sets the number of local clients that subscribe to a name. */
  setSubscribers(scope: ChannelScope, name: string, count: number): void {
    if (count === 0) this.#own[scope].delete(name);
    else this.#own[scope].set(name, count);
    this.#newest = this.#version + 1;
    for (const [id, { announcer }] of this.#links) {
      // An unreachable node gets the complete list when it reconnects.
      if (this.#network.isUp(id)) announcer.change(scope, name);
    }
    if (this.#isAnnounceScheduled) return;
    this.#isAnnounceScheduled = true;
    this.#network.soon(() => {
      this.#isAnnounceScheduled = false;
      this.#announceAll();
    });
  }

  /** Whether every reachable node has acknowledged the current subscriptions. */
  get isAcknowledged(): boolean {
    return injectedBugs.subscribeConfirmedEarly || this.#newest <= this.#ackedVersion();
  }

  /**
   * Calls `run` with true once the subscriptions made so far are acknowledged, or with false after
   * `channelWaitTicksMax` ticks.
   */
  whenAcknowledged(run: (isAcknowledged: boolean) => void): void {
    const lastTick = this.#ticks + limits.channelWaitTicksMax;
    this.#waiters.push({ version: this.#newest, lastTick, run });
  }

  /** Returns the version up to which all reachable nodes have acknowledged the subscriptions. */
  #ackedVersion(): number {
    let known = Infinity;
    for (const [id, { announcer }] of this.#links) {
      if (this.#network.isUp(id)) known = Math.min(known, announcer.ackedVersion);
    }
    return known;
  }

  #endWaiting(): void {
    if (this.#waiters.length === 0) return;
    const known = this.#ackedVersion();
    const isOpen = ({ version, lastTick }: AckWaiter): boolean =>
      version > known && lastTick > this.#ticks;
    const firstOpen = this.#waiters.findIndex(isOpen);
    const over = this.#waiters.splice(0, firstOpen < 0 ? this.#waiters.length : firstOpen);
    for (const { run, version } of over) run(version <= known);
  }

  #announceAll(): void {
    for (const [id, { announcer }] of this.#links) if (this.#network.isUp(id)) announcer.announce();
  }

  // ---- Publishing

  /**
   * Forwards a message to the nodes that have subscribers, and returns the number of those
   * subscribers.
   */
  publish(scope: ChannelScope, name: string, channel: Uint8Array, data: Uint8Array): number {
    // Skip an oversized message. Keyspace notifications can be oversized, because they contain
    // their key and, unlike `PUBLISH`, cannot be rejected.
    const bytesMax = limits.channelMessageBytesMax + limits.channelNameBytesMax;
    if (channel.length + data.length > bytesMax) return 0;
    let count = 0;
    for (const [id, { theirs, isPartial }] of this.#links) {
      const there = countIn(theirs, scope, name, channel);
      if ((there === 0 && !isPartial) || !this.#network.isUp(id)) continue;
      if (this.#network.send(id, { kind: "channelMessage", scope, channel, data })) count += there;
    }
    return count;
  }

  /** Counts the subscribers on other nodes that a message would reach. */
  countElsewhere(scope: ChannelScope, name: string, channel: Uint8Array): number {
    let count = 0;
    for (const [id, { theirs }] of this.#links) {
      if (this.#network.isUp(id)) count += countIn(theirs, scope, name, channel);
    }
    return count;
  }

  /** Counts the clients on the given nodes that subscribe to exactly this name. */
  countOf(scope: ChannelScope, name: string, nodes: NodeSelection = null): number {
    let count = isSelected(THIS_NODE, nodes) ? (this.#own[scope].get(name) ?? 0) : 0;
    for (const [id, { theirs }] of this.#links) {
      if (isSelected(id, nodes) && this.#network.isUp(id))
        count += theirs[scope].get(name)?.count ?? 0;
    }
    return count;
  }

  /** Returns all names that have a subscriber on the given nodes. */
  all(scope: ChannelScope, nodes: NodeSelection = null): ReadonlySet<string> {
    const all = new Set(isSelected(THIS_NODE, nodes) ? this.#own[scope].keys() : []);
    for (const [id, { theirs }] of this.#links) {
      if (!isSelected(id, nodes) || !this.#network.isUp(id)) continue;
      for (const name of theirs[scope].keys()) all.add(name);
    }
    return all;
  }

  // ---- Events from other nodes

  onPeerUp(id: number): void {
    const link = this.#linkTo(id);
    link.owesAck = link.receivedVersion > 0;
    if (this.#network.isUp(id)) link.announcer.begin();
    this.#acknowledge(id, link);
  }

  onPeerDown(): void {
    this.#endWaiting();
  }

  onInterest(from: number, { version, isFirst, isPart, subscriptions }: ChannelInterest): void {
    const link = this.#linkTo(from);
    if (isFirst) for (const names of link.theirs) names.clear();
    for (const { scope, name = NO_BYTES, count } of subscriptions) {
      const names = link.theirs[scope as ChannelScope];
      // Ignore a scope that a newer release has added.
      if (names === undefined) continue;
      const copy = Buffer.from(name);
      if (count === 0) names.delete(copy.toString("latin1"));
      else names.set(copy.toString("latin1"), { name: copy, count });
    }
    link.isPartial = isPart;
    link.receivedVersion = version;
    link.owesAck = true;
    this.#acknowledge(from, link);
  }

  onInterestAck(from: number, version: number): void {
    const isOurs = version >= this.#firstVersion && version <= this.#version;
    if (!isOurs) return;
    this.#linkTo(from).announcer.onAck(version);
    this.#endWaiting();
  }

  onChannelMessage({ scope, channel, data }: ChannelMessage): void {
    this.onMessage(scope as ChannelScope, channel ?? NO_BYTES, data ?? NO_BYTES);
  }

  onWritable(id: number): void {
    this.#links.get(id)?.announcer.announce();
  }

  /** Retries the sends that failed, and times out waiters. Called on every tick of the node. */
  tick(): void {
    this.#ticks++;
    this.#announceAll();
    for (const [id, link] of this.#links) if (link.owesAck) this.#acknowledge(id, link);
    this.#endWaiting();
  }

  /**
   * Acknowledges a node's subscriptions, but only if messages can reach it, because it relies on
   * getting them from then on.
   */
  #acknowledge(id: number, link: PeerSubscriptions): void {
    if (!link.owesAck || !this.#network.isUp(id) || !this.#network.carriesMessages(id)) return;
    const kind = "channelInterestAck";
    link.owesAck = !this.#network.send(id, { kind, version: link.receivedVersion });
  }

  #linkTo(id: number): PeerSubscriptions {
    const known = this.#links.get(id);
    if (known !== undefined) return known;
    const network = this.#network;
    const announcer = new SubscriptionAnnouncer(this.#own, {
      send: (message) => network.send(id, message),
      nextVersion: () => ++this.#version,
    });
    const theirs: Subscriptions = [new Map(), new Map(), new Map()];
    const link = { theirs, isPartial: true, announcer, receivedVersion: 0, owesAck: false };
    this.#links.set(id, link);
    return link;
  }
}

function isSelected(id: number, nodes: NodeSelection): boolean {
  return nodes === null || nodes.has(id);
}

function countIn(
  subscriptions: Subscriptions,
  scope: ChannelScope,
  name: string,
  channel: Uint8Array,
): number {
  let count = subscriptions[scope].get(name)?.count ?? 0;
  if (scope !== ChannelScope.channel) return count;
  for (const pattern of subscriptions[ChannelScope.pattern].values()) {
    if (channelMatches(pattern.name, channel)) count += pattern.count;
  }
  return count;
}

/** Whether a channel name matches a subscription's glob pattern. */
export function channelMatches(pattern: Uint8Array, channel: Uint8Array): boolean {
  return globMatches(pattern, 0, pattern.length, channel, 0, channel.length);
}
