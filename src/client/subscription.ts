// `db.subscribe`: Pub/Sub messages as an async iterator. It resubscribes on another node if its
// connection is lost.
import { DbError } from "../base/errors.ts";
import { Fifo } from "../base/fifo.ts";
import type { ChannelNames } from "../resp/values.ts";
import type { DatabaseLink, LinkSubscription } from "./link.ts";
import type { Message } from "./message.ts";
import { aFunction, aNonNegativeNumber, aSignal, someStrings } from "./input/checks.ts";
import { checkOptions } from "./input/options.ts";

const BUFFER_BYTES_MAX = 32 * 1024 * 1024;

/** What to subscribe to: one channel, several channels, or channels and glob patterns. */
export type Channels =
  | string
  | readonly string[]
  | {
      /** The exact names of channels. */
      readonly channels?: readonly string[];
      /** Glob patterns such as `news.*`. */
      readonly patterns?: readonly string[];
    };

/** Options of `Database.subscribe`. */
export interface SubscribeOptions {
  /** Ends the subscription when aborted. The loop then throws the signal's reason. */
  readonly signal?: AbortSignal;
  /**
   * Called where messages may have been lost, because the connection broke or the buffer
   * overflowed. The subscription is active again by then. If it returns a promise, the next message
   * waits for it.
   */
  readonly onGap?: () => unknown;
  /**
   * The maximum size of buffered messages in bytes. If the application reads too slowly, the oldest
   * messages are dropped. Default: 32 MiB.
   */
  readonly maxBufferBytes?: number;
}

/** An async iterator over Pub/Sub messages. Create it with `Database.subscribe`. */
export class Subscription implements AsyncIterableIterator<Message, undefined>, AsyncDisposable {
  /** Resolves when the subscription is active and receives newly published messages. */
  readonly ready: Promise<void>;
  readonly #link: DatabaseLink;
  readonly #options: SubscribeOptions;
  readonly #queue: MessageQueue;
  readonly #open: Set<Subscription>;
  readonly #ready = Promise.withResolvers<void>();
  #connection: LinkSubscription | null = null;
  /** Wakes the calls of `next` that are waiting for a message or the end. */
  #waiting: (() => void)[] = [];
  /**
   * Null while the subscription is active. Once it has ended, `next` throws the error, if any,
   * once.
   */
  #end: { error: Error | null } | null = null;
  readonly #abort = (): void => this.#stop(this.#options.signal?.reason as Error);

  /** @param open The database's open subscriptions. This one is in the set until it ends. */
  constructor(
    link: DatabaseLink,
    channels: Channels,
    options: SubscribeOptions,
    open: Set<Subscription>,
  ) {
    checkOptions("db.subscribe", options, {
      signal: aSignal,
      onGap: aFunction,
      maxBufferBytes: aNonNegativeNumber,
    });
    const names = namesOf(channels);
    this.#link = link;
    this.#options = options;
    this.#queue = new MessageQueue(options.maxBufferBytes ?? BUFFER_BYTES_MAX);
    this.#open = open;
    open.add(this);
    this.ready = this.#ready.promise;
    // Avoids an unhandled rejection if `ready` is never awaited. The loop throws the error too.
    this.ready.catch(() => null);
    options.signal?.addEventListener("abort", this.#abort);
    if (options.signal?.aborted === true) this.#abort();
    void this.#run(names);
  }

  /** Waits for the next message, and keeps the process alive while it waits. */
  async next(): Promise<IteratorResult<Message, undefined>> {
    for (;;) {
      const item = this.#queue.shift();
      if (item === GAP) await this.#options.onGap?.();
      else if (item !== null) return { done: false, value: item };
      else if (this.#end === null) {
        await this.#link.keepAlive(new Promise<void>((resolve) => this.#waiting.push(resolve)));
      } else {
        const { error } = this.#end;
        this.#end = { error: null };
        if (error !== null) throw error;
        return { done: true, value: undefined };
      }
    }
  }

  /** Unsubscribes and drops buffered messages. Leaving a `for await` loop calls this. */
  async return(): Promise<IteratorResult<Message, undefined>> {
    this.#stop(null);
    return { done: true, value: undefined };
  }

  /** Unsubscribes at the end of an `await using` scope. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop(null);
  }

  /** Lets a `for await` loop receive the messages. */
  [Symbol.asyncIterator](): this {
    return this;
  }

  /**
   * Subscribes, and resubscribes whenever the connection ends, until the subscription is stopped.
   */
  async #run(names: ChannelNames): Promise<void> {
    let isFirst = true;
    try {
      while (this.#end === null) {
        const connection = await this.#link.listen(names, (message) => this.#add(message));
        this.#connection = connection;
        if (this.#end !== null) connection.close();
        else if (isFirst) this.#ready.resolve();
        else this.#add(GAP);
        isFirst = false;
        await connection.ended;
      }
    } catch (error) {
      const isClosed = !isFirst && error instanceof DbError && error.code === "CLOSED";
      this.#finish(isClosed ? null : (error as Error));
    }
  }

  #add(item: Message | typeof GAP): void {
    if (this.#end !== null) return;
    this.#queue.add(item);
    this.#wake();
  }

  /** Ends the subscription immediately, and drops buffered messages. */
  #stop(error: Error | null): void {
    this.#queue.clear();
    this.#finish(error);
    this.#connection?.close();
  }

  #finish(error: Error | null): void {
    if (this.#end !== null) return;
    this.#end = { error };
    this.#ready.reject(error ?? new DbError("CLOSED", "the subscription has ended"));
    this.#options.signal?.removeEventListener("abort", this.#abort);
    this.#open.delete(this);
    this.#wake();
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}

function namesOf(channels: Channels): ChannelNames {
  const isList = typeof channels === "string" || Array.isArray(channels);
  const given = isList ? { channels: [channels].flat() as string[] } : (channels as object);
  checkOptions("db.subscribe", given as ChannelNames, {
    channels: someStrings,
    patterns: someStrings,
  });
  const { channels: names = [], patterns = [] } = given as Partial<ChannelNames>;
  if (names.length + patterns.length === 0) {
    throw new DbError("BAD_CALL", "subscribe() requires at least one channel or pattern");
  }
  return { channels: [...new Set(names)], patterns: [...new Set(patterns)] };
}

/** The approximate memory use of a message in addition to its payload. */
const OVERHEAD_BYTES = 200;

/** Marks a position in the queue at which messages may be missing. */
const GAP = "gap";

/**
 * The messages that the application has not consumed yet. The queue is bounded in bytes, so a slow
 * consumer loses messages and sees a gap instead of exhausting memory.
 */
class MessageQueue {
  readonly #bytesMax: number;
  readonly #items = new Fifo<Message | typeof GAP>();
  #bytes = 0;
  #hasDropped = false;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Appends an item, and drops the oldest ones while over the limit. The newest is always kept. */
  add(item: Message | typeof GAP): void {
    this.#items.push(item);
    this.#bytes += sizeOf(item);
    while (this.#bytes > this.#bytesMax && this.#items.length > 1) {
      this.#bytes -= sizeOf(this.#items.shift()!);
      this.#hasDropped = true;
    }
  }

  /** Removes and returns the oldest item, or null if the queue is empty. */
  shift(): Message | typeof GAP | null {
    if (this.#hasDropped) {
      this.#hasDropped = false;
      return GAP;
    }
    const item = this.#items.shift() ?? null;
    if (item !== null) this.#bytes -= sizeOf(item);
    return item;
  }

  clear(): void {
    this.#items.takeAll();
    this.#bytes = 0;
    this.#hasDropped = false;
  }
}

function sizeOf(item: Message | typeof GAP): number {
  return OVERHEAD_BYTES + (item === GAP ? 0 : item.bytes.length);
}
