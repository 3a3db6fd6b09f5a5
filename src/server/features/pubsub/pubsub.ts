// Tracks the Pub/Sub subscriptions of this node's clients and delivers messages to them. A
// `ChannelRelay` exchanges subscriptions and messages with the other nodes.
import { latin1, viewOf } from "../../../base/bytes.ts";
import { limits } from "../../../base/limits/limits.ts";
import {
  channelMatches,
  type ChannelRelay,
  ChannelScope,
} from "../../../cluster/pubsub/channel-relay.ts";
import { RespWriter } from "../../../resp/writer.ts";
import { EventScope } from "../../core/cluster-masters.ts";
import type { ClientListFields, FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";
import type { Publisher } from "../../core/services.ts";

/** The subscribers of one channel or pattern. */
interface ChannelSubscribers {
  readonly name: Buffer;
  readonly sessions: Set<Session>;
  /** The number of clients whose subscription waits until all nodes have registered it. */
  pending: number;
}

type SubscribersByName = Map<string, ChannelSubscribers>;

/** The first element of a pushed message. */
const MESSAGE = Buffer.from("message");
const SHARDED_MESSAGE = Buffer.from("smessage");
const PATTERN_MESSAGE = Buffer.from("pmessage");
const KEYMISS = Buffer.from("keymiss");

/** The Pub/Sub state of one server. */
export class PubSub implements FeaturePart, Publisher {
  readonly relay: ChannelRelay;
  readonly #server: RespServer;
  readonly #names: readonly [SubscribersByName, SubscribersByName, SubscribersByName] = [
    new Map(),
    new Map(),
    new Map(),
  ];
  readonly #subscribedSessions = new Set<Session>();
  /** The subscriptions of each session. A closed session stays until all of them are removed. */
  readonly #bySession = new Map<Session, Subscriber>();
  readonly #writer = new RespWriter(4096);

  constructor(server: RespServer) {
    this.#server = server;
    this.relay = server.environment.channels;
    this.relay.onMessage = (scope, channel, data) => {
      const name = latin1(channel);
      this.#deliver(scope, name, channel, data, missedKeyOf(name, channel, data));
      server.replies.scheduleFlush();
    };
  }

  /** The number of this server's clients that have a subscription. */
  get subscriberCount(): number {
    return this.#subscribedSessions.size;
  }

  /** Returns the number of channels or patterns that this server's clients subscribe to. */
  count(scope: ChannelScope): number {
    return this.#names[scope].size;
  }

  /** Returns a client's subscriptions, or undefined if it has none. */
  of(session: Session): Subscriber | undefined {
    return this.#bySession.get(session);
  }

  bytesOf(session: Session): number {
    return this.of(session)?.bytes ?? 0;
  }

  describe(session: Session): ClientListFields {
    const names = this.of(session)?.names;
    if (names === undefined) return {};
    return { flags: "P", sub: names[0].size, psub: names[1].size, ssub: names[2].size };
  }

  // ---- publishing

  /** Sends a message to the subscribers on all nodes, and returns their number. */
  publish(scope: ChannelScope, channel: Uint8Array, data: Uint8Array): number {
    // Notifications of the publisher's earlier writes must precede the message.
    this.#server.parts.deliverNotifications();
    const name = latin1(channel);
    const count = this.#deliver(scope, name, channel, data);
    return count + this.relay.publish(scope, name, channel, data);
  }

  /**
   * Publishes a keyspace notification. Each node notifies its own clients, so the notification is
   * relayed only if no other node observes the event.
   */
  notify(channel: Uint8Array, data: Uint8Array, key: Uint8Array, isLocalOnly: boolean): void {
    const name = latin1(channel);
    this.#deliver(ChannelScope.channel, name, channel, data, key);
    if (isLocalOnly) this.relay.publish(ChannelScope.channel, name, channel, data);
  }

  /** Returns the number of subscribers that a message would currently reach. */
  countSubscribers(scope: ChannelScope, channel: Uint8Array): number {
    const name = latin1(channel);
    let count = this.#names[scope].get(name)?.sessions.size ?? 0;
    if (scope === ChannelScope.channel) {
      for (const pattern of this.#names[ChannelScope.pattern].values()) {
        if (channelMatches(pattern.name, channel)) count += pattern.sessions.size;
      }
    }
    return count + this.relay.countElsewhere(scope, name, channel);
  }

  /** @param key The key, if the message is a keyspace notification. */
  #deliver(
    scope: ChannelScope,
    name: string,
    channel: Uint8Array,
    data: Uint8Array,
    key: Uint8Array | null = null,
  ): number {
    let count = 0;
    const subscribers = this.#names[scope].get(name);
    if (subscribers !== undefined) {
      const kind = scope === ChannelScope.sharded ? SHARDED_MESSAGE : MESSAGE;
      count = this.#send(
        scope,
        subscribers,
        new PubSubMessage(this.#writer, [kind, channel, data]),
        key,
      );
    }
    if (scope === ChannelScope.channel) {
      for (const pattern of this.#names[ChannelScope.pattern].values()) {
        if (!channelMatches(pattern.name, channel)) continue;
        const parts = [PATTERN_MESSAGE, pattern.name, channel, data];
        count += this.#send(
          ChannelScope.pattern,
          pattern,
          new PubSubMessage(this.#writer, parts),
          key,
        );
      }
    }
    return count;
  }

  #send(
    scope: ChannelScope,
    { name, sessions }: ChannelSubscribers,
    message: PubSubMessage,
    key: Uint8Array | null,
  ): number {
    const { replies } = this.#server;
    const hasSubscriberAt = (node: number): boolean =>
      this.relay.countOf(scope, latin1(name), new Set([node])) > 0;
    for (const session of sessions) {
      const { user } = session.state;
      if (key !== null && !user.isUnlimited && !user.mayRead(key)) continue;
      if (key === null || this.of(session)!.events.includes(key, hasSubscriberAt))
        replies.push(session, message.encodedFor(session.protocol));
    }
    return sessions.size;
  }

  // ---- subscribing

  /**
   * Announces upcoming subscriptions to the cluster. {@link attach} completes them.
   *
   * @param change -1 withdraws them, because their client has disconnected.
   */
  announce(scope: ChannelScope, names: Iterable<string>, change: 1 | -1): void {
    for (const name of names) {
      const subscribers = this.#subscribersOf(scope, name);
      subscribers.pending += change;
      this.#reportCount(scope, name, subscribers);
    }
  }

  /** Subscribes a client to a channel or pattern that was announced for it. */
  attach(session: Session, scope: ChannelScope, name: string): void {
    const { state } = session;
    const subscriber = this.of(session) ?? new Subscriber(session);
    this.#bySession.set(session, subscriber);
    state.isSubscribed = true;
    this.#server.parts.noteBuffersGrew(subscriber.add(scope, name));
    this.#subscribedSessions.add(session);
    const subscribers = this.#subscribersOf(scope, name);
    subscribers.pending--;
    subscribers.sessions.add(session);
    state.updateRestrictions(session.protocol);
  }

  /** Unsubscribes a client from a channel or pattern. */
  detach(session: Session, scope: ChannelScope, name: string): void {
    const { state } = session;
    const subscriber = this.of(session);
    if (subscriber?.delete(scope, name) !== true) return;
    const subscribers = this.#subscribersOf(scope, name);
    subscribers.sessions.delete(session);
    this.#reportCount(scope, name, subscribers);
    if (!subscriber.isIdle) return;
    state.isSubscribed = false;
    this.#bySession.delete(session);
    this.#subscribedSessions.delete(session);
    state.updateRestrictions(session.protocol);
  }

  onClosed(session: Session): void {
    this.onReset(session);
  }

  /** Removes all subscriptions of a client. For a closed session, this is done in chunks. */
  onReset(session: Session): void {
    const subscriber = this.of(session);
    if (subscriber === undefined) return;
    this.#subscribedSessions.delete(session);
    for (const scope of Object.values(ChannelScope)) {
      const names = subscriber.names[scope];
      if (session.closed) this.#detachInChunks(session, scope, names.values());
      else {
        if (names.size >= limits.longWorkElements) this.#server.backend.announceLongWork();
        for (const name of names) this.detach(session, scope, name);
      }
    }
  }

  #detachInChunks(session: Session, scope: ChannelScope, names: Iterator<string>): void {
    const later = this.newChunkScheduler();
    const next = (): void => {
      const chunk = takeChunk(names);
      for (const name of chunk) this.detach(session, scope, name);
      if (chunk.length === limits.channelsPerIteration) later(next);
    };
    next();
  }

  /**
   * Returns a scheduler for the chunks of one subscription change. Each chunk runs in a later event
   * loop iteration, once the other nodes have registered this node's subscriptions. After one such
   * wait has timed out, later chunks do not wait.
   */
  newChunkScheduler(): (run: () => void) => void {
    let waits = true;
    return (run) => {
      this.#server.scheduler.soon(() => {
        if (!waits || this.relay.isAcknowledged) run();
        else {
          this.relay.whenAcknowledged((isKnown) => {
            waits = isKnown;
            run();
          });
        }
      });
    };
  }

  /** Closes a client that is subscribed to a channel that it may no longer access. */
  onPermissionsChanged(session: Session): void {
    const subscriber = this.of(session);
    if (subscriber === undefined) return;
    for (const scope of Object.values(ChannelScope)) {
      if (!session.closed) this.checkPermissions(session, scope, subscriber.names[scope]);
    }
  }

  /** Closes the client if it may not subscribe to one of these channels or patterns. */
  checkPermissions(session: Session, scope: ChannelScope, names: Iterable<string>): void {
    const { user } = session.state;
    // A client that is being rejected because the node is shutting down disconnects by itself.
    if (user.isUnlimited || user.unavailableError !== null) return;
    for (const name of names) {
      if (user.mayAccessChannel(name, scope === ChannelScope.pattern)) continue;
      session.closeFor("permission for a subscribed channel was revoked");
      return;
    }
  }

  onSecond(): void {
    for (const session of [...this.#subscribedSessions]) session.output.checkSoftLimit();
  }

  #subscribersOf(scope: ChannelScope, name: string): ChannelSubscribers {
    const names = this.#names[scope];
    let subscribers = names.get(name);
    if (subscribers === undefined) {
      subscribers = { name: Buffer.from(name, "latin1"), sessions: new Set(), pending: 0 };
      names.set(name, subscribers);
    }
    return subscribers;
  }

  #reportCount(scope: ChannelScope, name: string, { sessions, pending }: ChannelSubscribers): void {
    const count = sessions.size + pending;
    if (count === 0) this.#names[scope].delete(name);
    this.relay.setSubscribers(scope, name, count);
  }
}

/** Returns the key of a `keymiss` event, which other nodes relay like any message, or null. */
function missedKeyOf(name: string, channel: Uint8Array, data: Uint8Array): Uint8Array | null {
  if (!name.startsWith("__key")) return null;
  if (/^__keyevent@\d+__:keymiss$/.test(name)) return data;
  const prefix = /^__keyspace@\d+__:/.exec(name)?.[0];
  return prefix !== undefined && KEYMISS.equals(data) ? channel.subarray(prefix.length) : null;
}

/** One message, which is encoded only once for each RESP version. */
class PubSubMessage {
  readonly #writer: RespWriter;
  readonly #parts: readonly Uint8Array[];
  readonly #written: (Buffer | undefined)[] = [];

  constructor(writer: RespWriter, parts: readonly Uint8Array[]) {
    this.#writer = writer;
    this.#parts = parts;
  }

  encodedFor(protocol: number): Buffer {
    return (this.#written[protocol] ??= this.#write(protocol));
  }

  #write(protocol: number): Buffer {
    const writer = this.#writer;
    writer.protocol = protocol;
    writer.push(this.#parts.length);
    for (const chunk of this.#parts) writer.bulk(chunk, viewOf(chunk), 0, chunk.length);
    return writer.take();
  }
}

/** Takes the next chunk of names to process in one event loop iteration. */
export function takeChunk(names: Iterator<string>): string[] {
  const chunk: string[] = [];
  while (chunk.length < limits.channelsPerIteration) {
    const next = names.next();
    if (next.done === true) break;
    chunk.push(next.value);
  }
  return chunk;
}

/** The approximate memory overhead of one subscription, in addition to the name's bytes. */
const NAME_BYTES = 100;

/** The subscriptions of one client. */
export class Subscriber {
  /** The approximate memory use of the subscriptions. */
  bytes = 0;
  /** The total weight of the names. See {@link weightOfName}. */
  weight = 0;
  /** The subscribed names by scope, as latin1 strings. */
  readonly names: readonly [Set<string>, Set<string>, Set<string>] = [
    new Set(),
    new Set(),
    new Set(),
  ];
  readonly events: EventScope;

  constructor(session: Session) {
    this.events = new EventScope(session);
  }

  /** Adds a subscription. Returns the bytes that it uses, or 0 if it already existed. */
  add(scope: ChannelScope, name: string): number {
    if (this.names[scope].has(name)) return 0;
    this.names[scope].add(name);
    this.bytes += NAME_BYTES + name.length;
    this.weight += weightOfName(name.length);
    return NAME_BYTES + name.length;
  }

  /** Removes a subscription. Returns false if it did not exist. */
  delete(scope: ChannelScope, name: string): boolean {
    if (!this.names[scope].delete(name)) return false;
    this.bytes -= NAME_BYTES + name.length;
    this.weight -= weightOfName(name.length);
    return true;
  }

  get isIdle(): boolean {
    return this.names.every(({ size }) => size === 0);
  }

  /**
   * Returns the count for confirmations. Channels and patterns count together, and shard channels
   * separately.
   */
  count(scope: ChannelScope): number {
    const [channels, patterns, sharded] = this.names;
    return scope === ChannelScope.sharded ? sharded.size : channels.size + patterns.size;
  }
}

/**
 * Returns what a name counts toward `channelBytesPerClientMax`. V8 hashes a string of 16 KiB or
 * more by its length only, so all such names of one length collide.
 */
export function weightOfName(length: number): number {
  return length < 16 * 1024 ? length : 16 * length;
}
