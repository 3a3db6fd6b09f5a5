// The Pub/Sub connections of one database, shared by its subscriptions. Two subscriptions to the
// same name never share a connection, because PUBLISH counts connections to report the number of
// subscribers.
import type { ChannelNames } from "../resp/values.ts";
import { isTransientError, type LinkSubscription } from "./link.ts";
import type { Message } from "./message.ts";
import { ConnectionError, type RemoteConnection } from "./remote-connection.ts";

type MessageHandler = (message: Message) => void;

/** One connection and its subscriptions. */
interface SubscriberConnection {
  readonly connection: Promise<RemoteConnection>;
  /**
   * The handlers by {@link keyOf}. A handler is null while its name is being unsubscribed, when
   * messages may still arrive.
   */
  readonly handlers: Map<string, MessageHandler | null>;
  /** One callback per subscription, which signals that the subscription has ended. */
  readonly endCallbacks: Set<() => void>;
}

export class SubscriberConnections {
  readonly #open: () => Promise<RemoteConnection>;
  readonly #end: (connection: RemoteConnection) => void;
  /** The connections that accept further subscriptions. */
  readonly #subscribers = new Set<SubscriberConnection>();

  constructor(open: () => Promise<RemoteConnection>, end: (connection: RemoteConnection) => void) {
    this.#open = open;
    this.#end = end;
  }

  /**
   * Makes one attempt of `DatabaseLink.listen`.
   * @throws `ConnectionError`, or DbError if the node rejects the request.
   */
  async listen(names: ChannelNames, onMessage: MessageHandler): Promise<LinkSubscription> {
    const keys = keysOf(names);
    const subscriber = this.#subscriberFor(keys);
    for (const key of keys) subscriber.handlers.set(key, onMessage);
    const { promise: ended, resolve: notifyEnded } = Promise.withResolvers<void>();
    subscriber.endCallbacks.add(notifyEnded);
    const connection = await subscriber.connection;
    const close = (): void => {
      notifyEnded();
      if (subscriber.endCallbacks.delete(notifyEnded))
        void this.#unsubscribe(subscriber, connection, names);
    };
    try {
      await connection.subscribe(names);
    } catch (error) {
      // Stop using this connection for subscriptions, so that the next attempt can try another
      // node.
      if (error instanceof ConnectionError || isTransientError(error))
        this.#subscribers.delete(subscriber);
      close();
      throw error;
    }
    return { ended, close };
  }

  #subscriberFor(keys: readonly string[]): SubscriberConnection {
    for (const subscriber of this.#subscribers) {
      if (!keys.some((key) => subscriber.handlers.has(key))) return subscriber;
    }
    const subscriber: SubscriberConnection = {
      connection: this.#connect(() => subscriber),
      handlers: new Map(),
      endCallbacks: new Set(),
    };
    this.#subscribers.add(subscriber);
    return subscriber;
  }

  /**
   * When the connection closes, it is removed before its subscriptions are notified, so that they
   * resubscribe on another connection.
   */
  async #connect(subscriberOf: () => SubscriberConnection): Promise<RemoteConnection> {
    const connection = await this.#open().catch((error: unknown) => {
      this.#subscribers.delete(subscriberOf());
      throw error;
    });
    const subscriber = subscriberOf();
    connection.receiveMessages((message) => {
      const { channel, pattern } = message;
      subscriber.handlers.get(keyOf(pattern ?? channel, pattern !== null))?.(message);
    });
    void connection.ended.finally(() => {
      this.#subscribers.delete(subscriber);
      for (const notifyEnded of subscriber.endCallbacks) notifyEnded();
    });
    return connection;
  }

  async #unsubscribe(
    subscriber: SubscriberConnection,
    connection: RemoteConnection,
    names: ChannelNames,
  ): Promise<void> {
    if (subscriber.endCallbacks.size === 0) {
      this.#subscribers.delete(subscriber);
      this.#end(connection);
      return;
    }
    const keys = keysOf(names);
    // Reserve the names, so that messages in flight do not reach the next subscriber to them.
    for (const key of keys) subscriber.handlers.set(key, null);
    if (await connection.unsubscribe(names))
      for (const key of keys) subscriber.handlers.delete(key);
    // The user may not be permitted to unsubscribe. The connection then accepts no more
    // subscriptions, and closes when the last existing one ends.
    else this.#subscribers.delete(subscriber);
  }
}

function keyOf(name: string, isPattern: boolean): string {
  return `${isPattern ? "p" : "c"}${name}`;
}

/** Normalizes names as they come back in messages, where a lone surrogate becomes U+FFFD. */
function keysOf({ channels, patterns }: ChannelNames): string[] {
  const of = (names: readonly string[], isPattern: boolean): string[] =>
    names.map((name) => Buffer.from(keyOf(name, isPattern)).toString());
  return [...of(channels, false), ...of(patterns, true)];
}
