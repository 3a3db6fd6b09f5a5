// `db.changes`: the change feed as an async iterator. It fetches more only when the application has
// consumed all buffered changes, so nothing piles up for a slow application.
import { codeOf, DbError } from "../../base/errors.ts";
import { Fifo } from "../../base/fifo.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Command } from "../link.ts";
import type { OrderedLink } from "../order/ordered-link.ts";
import type { Change } from "./change.ts";
import { FeedConsumer, CONSUMER_KEYS, isConsumerKey } from "./feed-consumer.ts";
import { FeedReader } from "./feed-reader.ts";
import { aBoolean, aFunction, aKey, aName, aSignal, check } from "../input/checks.ts";
import { checkOptions, type OptionChecks } from "../input/options.ts";

/** Options of `Database.changes`. */
export interface ChangesOptions {
  /**
   * Returns only changes to keys with this literal prefix. Events that apply to all keys, such as
   * `flushdb`, are always returned. Default: all keys.
   */
  readonly prefix?: string | Uint8Array;
  /**
   * Where to start: the `id` of the last change that was processed, or `"0"` for the oldest
   * retained change. By default, the feed starts at the current position.
   */
  readonly from?: string | null | undefined;
  /**
   * Starts with an initial snapshot if `from` is missing, and whenever the position is no longer
   * retained. The snapshot consists of a `reset` event, the current state of all keys, and a
   * `copied` event. Default: false.
   */
  readonly copy?: boolean;
  /**
   * A consumer name under which the cluster stores the position. Only one process per name reads at
   * a time, and the others wait. `from` applies only if the name has no stored position.
   *
   * A change counts as processed when the loop requests the next one. After a crash, changes since
   * the last stored position are delivered again.
   */
  readonly consumer?: string;
  /**
   * For applications that store the position themselves. It is called between changes with an ID
   * that is valid as `from`: once at the start, and about every 5 seconds while there are no
   * changes. If it returns a promise, the next change waits for it.
   */
  readonly onPosition?: (id: string) => unknown;
  /** Stops the feed when aborted. The loop then throws the signal's reason. */
  readonly signal?: AbortSignal;
}

/**
 * The close function of each open feed. If one returns a promise, the link must stay open until it
 * settles.
 */
export type OpenFeeds = Set<() => Promise<unknown> | null>;

const CHECKS: OptionChecks<ChangesOptions> = {
  prefix: aKey,
  from: check(
    'the ID of a change, or "0" for the oldest retained change',
    (from) => from === null || aName(from) === null,
  ),
  copy: aBoolean,
  consumer: aName,
  onPosition: aFunction,
  signal: aSignal,
};
/** The events that remove a consumer's key from its database. */
const DELETES_ALL = new Set(["flushdb", "flushall", "swapdb"]);
const DONE = { done: true, value: undefined } as const;

/** An async iterator over the change feed. Create it with `Database.changes`. */
export class Changes implements AsyncIterableIterator<Change, undefined>, AsyncDisposable {
  /**
   * Resolves when the feed has started, so that every later write will be delivered. With
   * `consumer`, it resolves when this process becomes the active reader.
   */
  readonly ready: Promise<void>;
  readonly #link: OrderedLink;
  readonly #options: ChangesOptions;
  readonly #args: Command;
  readonly #hidesConsumers: boolean;
  readonly #consumer: FeedConsumer | null;
  readonly #open: OpenFeeds;
  readonly #stopped = new AbortController();
  readonly #events = new Fifo<Change>();
  /** Aborts the current reader, when the feed stops or the consumer's lock is lost. */
  #reading = new AbortController();
  #reader: FeedReader | null = null;
  /** Settles when no lock acquisition is in progress. */
  #beginning: Promise<unknown>;
  /** The change that the loop body is processing. */
  #current: Change | null = null;
  /** The time at which the application last received an ID. */
  #lastIdAtMs = -Infinity;
  /** The error that stopped the feed, until it has been thrown. */
  #failure: { readonly error: unknown } | null = null;
  #leaving: Promise<void> | null = null;
  /** Serializes the calls of `next`. */
  #previousNext: Promise<unknown>;

  /** @param open The database's open feeds. This one is in the set until it ends. */
  constructor(link: OrderedLink, options: ChangesOptions, open: OpenFeeds) {
    checkOptions("db.changes", options, CHECKS);
    const { prefix = "", from = null, copy = false, consumer, signal } = options;
    this.#link = link;
    this.#options = options;
    this.#args = [...(copy ? ["COPY"] : []), ...(prefix.length > 0 ? ["PREFIX", prefix] : [])];
    this.#hidesConsumers = !Buffer.from(prefix).toString().startsWith(CONSUMER_KEYS);
    this.#consumer =
      consumer === undefined ? null : new FeedConsumer(link, consumer, from, this.#fail);
    this.#open = open.add(this.#close);
    this.ready = this.#begin(signal);
    // If the application does not await `ready`, the loop throws the error instead.
    this.#previousNext = this.#beginning = this.ready.catch(this.#fail);
    signal?.addEventListener("abort", this.#abort);
  }

  /** Waits for the next change, and keeps the process alive while it waits. */
  next(): Promise<IteratorResult<Change, undefined>> {
    const next = this.#previousNext.then(() => this.#next());
    // The caller handles any failure. Discard the change, so that this promise does not retain it.
    this.#previousNext = next.then(noop, noop);
    return this.#link.keepAlive(next);
  }

  /** Stops the feed. Leaving a `for await` loop calls this automatically. */
  async return(): Promise<IteratorResult<Change, undefined>> {
    this.#stop();
    this.#failure = null;
    await this.#leave();
    return this.#end();
  }

  /** Stops reading the feed at the end of an `await using` scope. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  /** Lets a `for await` loop receive the changes. */
  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Determines the start position, and reads the available events without blocking. */
  async #begin(given?: AbortSignal): Promise<void> {
    given?.throwIfAborted();
    const stopped = this.#stopped.signal;
    const grant = await this.#consumer?.acquire(stopped);
    let from = (grant ?? this.#options).from ?? null;
    if (this.#consumer !== null && this.#options.copy !== true)
      from ??= await this.#consumer.findLostPosition(stopped);
    stopped.throwIfAborted();
    const reading = (this.#reading = new AbortController());
    grant?.lost.addEventListener("abort", () => reading.abort(grant.lost.reason));
    if (grant?.lost.aborted === true) reading.abort(grant.lost.reason);
    this.#reader = new FeedReader(this.#link, this.#args, from, reading.signal);
    this.#events.takeAll();
    await this.#read(false);
    const first = this.#events.first;
    const start = from ?? (first?.event === "position" ? first.id : null);
    if (start !== null) await this.#consumer?.begin(start);
    stopped.throwIfAborted();
    if (reading.signal.aborted) await this.#begin();
  }

  async #read(blocks: boolean): Promise<void> {
    const { signal } = this.#reading;
    try {
      const events = await this.#reader!.read(blocks);
      for (const event of events) this.#events.push(event);
      if (events.some(({ event }) => DELETES_ALL.has(event))) await this.#consumer?.restore();
    } catch (error) {
      // After an abort, the code that aborted the reader decides what happens next.
      if (!signal.aborted) throw error;
    }
  }

  async #next(): Promise<IteratorResult<Change, undefined>> {
    const handled = this.#current;
    this.#current = null;
    // Advance only at the end of a transaction, because an application may act only on its last
    // change.
    if (handled?.more === false) this.#consumer?.advance(handled.id);
    try {
      while (!this.#stopped.signal.aborted) {
        if (this.#reading.signal.aborted) {
          await (this.#beginning = this.#begin().catch(this.#fail));
          continue;
        }
        const event = this.#events.shift();
        if (event === undefined) await this.#read(true);
        else if (event.event === "position") await this.#reportPosition(event);
        else if (!this.#isHidden(event)) return this.#deliver(event);
        // The node sends no `position` events while it sends changes, even ones that are hidden
        // here, so report this change's ID as the position.
        else if (!event.more && this.#isQuiet) await this.#reportPosition(event);
      }
    } catch (error) {
      this.#fail(error);
    }
    await this.#leave();
    return this.#end();
  }

  /** Hides the consumers' own keys. Otherwise each stored position would cause another write. */
  #isHidden({ key }: Change): boolean {
    return this.#hidesConsumers && typeof key === "string" && isConsumerKey(key);
  }

  get #isQuiet(): boolean {
    return this.#link.clock.monotonicMs() - this.#lastIdAtMs >= limits.feedIdleRefreshMs;
  }

  #deliver(value: Change): IteratorResult<Change, undefined> {
    this.#lastIdAtMs = this.#link.clock.monotonicMs();
    this.#current = value;
    return { done: false, value };
  }

  async #reportPosition({ id }: Change): Promise<void> {
    this.#lastIdAtMs = this.#link.clock.monotonicMs();
    await this.#options.onPosition?.(id);
    this.#consumer?.advance(id);
  }

  // ---- stopping

  readonly #abort = (): void => this.#fail(this.#options.signal!.reason);

  readonly #fail = (error: unknown): void => {
    if (this.#stopped.signal.aborted) return;
    this.#failure = { error };
    this.#stop(error);
    // Keep the lock while the loop body runs, so that its change still counts as processed.
    if (this.#current === null) void this.#leave();
  };

  readonly #close = (): Promise<unknown> | null => {
    this.#stop();
    const leaving = this.#leave();
    return this.#consumer === null ? null : leaving;
  };

  #stop(reason: unknown = new DbError("CLOSED", "the feed has ended")): void {
    this.#stopped.abort(reason);
    this.#reading.abort(reason);
    this.#events.takeAll();
    this.#options.signal?.removeEventListener("abort", this.#abort);
  }

  #leave(): Promise<void> {
    this.#leaving ??= this.#beginning
      .then(() => this.#consumer?.leave(codeOf(this.#failure?.error) !== "NO_FEED"))
      .catch((error: unknown) => {
        this.#failure ??= { error };
      })
      .finally(() => this.#open.delete(this.#close));
    return this.#leaving;
  }

  #end(): typeof DONE {
    const failure = this.#failure;
    this.#failure = null;
    if (failure !== null) throw failure.error;
    return DONE;
  }
}

function noop(): void {}
