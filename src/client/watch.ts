// `db.watch`: yields the values of keys whenever they change. A watch reads only when the
// application requests the next value and the last one may be stale, so nothing is buffered for a
// slow application.
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { ReplyValue } from "../resp/reply-reader.ts";
import type { TrackedReads } from "./cache/tracked-reads.ts";
import type { DatabaseLink } from "./link.ts";
import { textOrBytes } from "../resp/values.ts";
import { aPositiveNumber, aSignal } from "./input/checks.ts";
import { checkOptions } from "./input/options.ts";
import { encodeWord } from "./input/words.ts";

type KeyToWatch = string | Uint8Array;
type WatchedValue = string | Buffer | null;

/** Options of `Database.watch` and `Database.watchBytes`. */
export interface WatchOptions {
  /** Ends the watch when aborted. The loop then throws the signal's reason. */
  readonly signal?: AbortSignal;
  /**
   * The keys are read again after this many milliseconds without a notification. This bounds the
   * delay of a change if the connected node is partitioned from the cluster. Default: 10,000.
   */
  readonly maxAgeMs?: number;
}

/** An async iterator over the values of watched keys. Create it with `Database.watch`. */
export interface Watch<T> extends AsyncIterableIterator<T, undefined>, AsyncDisposable {
  /** Ends the watch. Leaving a `for await` loop calls this automatically. */
  return(): Promise<IteratorResult<T, undefined>>;
  /** Lets a `for await` loop receive the values. */
  [Symbol.asyncIterator](): Watch<T>;
}

/** The part of a watch that {@link Watches} uses. */
interface WatchHandle {
  /** The watched keys as Latin-1 strings. */
  readonly names: readonly string[];
  onInvalidate(): void;
  stop(error: Error | null): void;
}

/**
 * The watches of one database. They share one tracking connection, which is open while any exists.
 */
export class Watches {
  readonly link: DatabaseLink;
  readonly #all = new Set<WatchHandle>();
  readonly #byName = new Map<string, Set<WatchHandle>>();
  /** The reads that will be sent in the next microtask, by command and keys. */
  readonly #unsent = new Map<string, Promise<ReplyValue>>();
  #reads: TrackedReads | null = null;
  #isClosed = false;

  constructor(link: DatabaseLink) {
    this.link = link;
  }

  /** Creates a watch. An array of keys yields arrays. @throws DbError `BAD_CALL` */
  watch<T>(
    keys: KeyToWatch | readonly KeyToWatch[],
    asBytes: boolean,
    options: WatchOptions,
  ): Watch<T> {
    checkOptions("db.watch", options, { signal: aSignal, maxAgeMs: aPositiveNumber });
    return new KeyWatch<T>(this, keys, asBytes, options);
  }

  /** @throws DbError `CLOSED` */
  add(watcher: WatchHandle): void {
    if (this.#isClosed) throw new DbError("CLOSED", "the database is closed");
    this.#all.add(watcher);
    for (const name of watcher.names) {
      this.#byName.set(name, (this.#byName.get(name) ?? new Set()).add(watcher));
    }
    this.#reads ??= this.link.track((keys) => this.#onInvalidate(keys));
  }

  delete(watcher: WatchHandle): void {
    if (!this.#all.delete(watcher)) return;
    for (const name of watcher.names) {
      const others = this.#byName.get(name);
      others?.delete(watcher);
      if (others?.size === 0) this.#byName.delete(name);
    }
    if (this.#all.size > 0) return;
    const reads = this.#reads;
    this.#reads = null;
    this.#unsent.clear();
    reads?.close();
  }

  /** Defers a read to a microtask, so that all watches that one change wakes can share it. */
  read(command: "GET" | "MGET", names: readonly string[]): Promise<ReplyValue> {
    const reads = this.#reads!;
    const id = JSON.stringify([command, names]);
    const reading =
      this.#unsent.get(id) ??
      Promise.resolve().then(() => {
        this.#unsent.delete(id);
        return reads.read([command, ...names.map((name) => Buffer.from(name, "latin1"))]);
      });
    this.#unsent.set(id, reading);
    return reading;
  }

  /** Ends all watches. */
  close(): void {
    this.#isClosed = true;
    for (const watcher of this.#all) watcher.stop(null);
  }

  #onInvalidate(keys: readonly Buffer[] | null): void {
    const affected = keys?.map((key) => this.#byName.get(key.toString("latin1"))) ?? [this.#all];
    for (const watchers of affected) for (const watcher of watchers ?? []) watcher.onInvalidate();
  }
}

class KeyWatch<T> implements Watch<T>, WatchHandle {
  readonly names: readonly string[];
  readonly #watches: Watches;
  readonly #isList: boolean;
  readonly #asBytes: boolean;
  readonly #signal: AbortSignal | undefined;
  readonly #maxAgeMs: number;
  /** The values that were last yielded. Null before the first call of `next`. */
  #last: readonly WatchedValue[] | null = null;
  /** The time until which those values count as current, unless the server invalidates them. */
  #untilMs = -Infinity;
  /** Null while the watch is active. Once it has ended, `next` throws the error, if any, once. */
  #end: { error: Error | null } | null = null;
  /** Serializes the calls of `next`. */
  #previousNext: Promise<unknown> = Promise.resolve();
  /** `#wake` ends the wait for a change, and `#cancelRead` ends the wait for a reply. */
  #wake: () => void = () => {};
  #cancelRead: () => void = () => {};
  readonly #abort = (): void => this.stop(this.#signal!.reason as Error);

  constructor(
    watches: Watches,
    keys: KeyToWatch | readonly KeyToWatch[],
    asBytes: boolean,
    { signal, maxAgeMs = limits.watchAgeMsMax }: WatchOptions,
  ) {
    this.#isList = Array.isArray(keys);
    this.names = [keys].flat().map(nameOf);
    this.#watches = watches;
    this.#asBytes = asBytes;
    this.#signal = signal;
    this.#maxAgeMs = maxAgeMs;
  }

  /** Waits for the next value, and keeps the process alive while it waits. */
  next(): Promise<IteratorResult<T, undefined>> {
    const next = this.#previousNext.then(() => this.#next());
    // The caller handles any failure. Discard the value, so that this promise does not retain it.
    this.#previousNext = next.then(noop, noop);
    return this.#watches.link.keepAlive(next);
  }

  async return(): Promise<IteratorResult<T, undefined>> {
    this.stop(null);
    return { done: true, value: undefined };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop(null);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  onInvalidate(): void {
    this.#untilMs = -Infinity;
    this.#wake();
  }

  stop(error: Error | null): void {
    if (this.#end !== null) return;
    this.#end = { error };
    this.#last = null;
    this.#signal?.removeEventListener("abort", this.#abort);
    this.#wake();
    this.#cancelRead();
    this.#watches.delete(this);
  }

  async #next(): Promise<IteratorResult<T, undefined>> {
    try {
      if (this.#last === null && this.#end === null) this.#begin();
      while (this.#end === null) {
        const leftMs = this.#untilMs - this.#watches.link.clock.monotonicMs();
        const values = await (leftMs > 0 ? this.#sleep(leftMs) : this.#read());
        if (values === null || this.#end !== null || isSame(values, this.#last)) continue;
        this.#last = values;
        // Copy the buffers, because the application may modify them.
        const own = values.map((value) => (Buffer.isBuffer(value) ? Buffer.from(value) : value));
        return { done: false, value: (this.#isList ? own : own[0]) as T };
      }
    } catch (error) {
      this.stop(error as Error);
    }
    const { error } = this.#end!;
    this.#end = { error: null };
    if (error !== null) throw error;
    return { done: true, value: undefined };
  }

  /**
   * Registers the watch on the first `next`, so that a watch that is never iterated holds nothing.
   */
  #begin(): void {
    this.#signal?.throwIfAborted();
    this.#watches.add(this);
    this.#signal?.addEventListener("abort", this.#abort);
  }

  #sleep(ms: number): Promise<null> {
    return new Promise((resolve) => {
      const timer = this.#watches.link.scheduler.after(ms, () => this.onInvalidate());
      this.#wake = () => {
        timer.cancel();
        resolve(null);
      };
    });
  }

  /** Reads the keys. Returns null if the watch ends during the read. */
  async #read(): Promise<WatchedValue[] | null> {
    // Set before the read, so that an invalidation that arrives during the read is not lost.
    this.#untilMs = Infinity;
    const reply = await new Promise<ReplyValue | null>((resolve, reject) => {
      this.#cancelRead = () => resolve(null);
      if (this.names.length === 0) resolve({ kind: "array", items: [] });
      else this.#watches.read(this.#isList ? "MGET" : "GET", this.names).then(resolve, reject);
    });
    this.#cancelRead = noop;
    if (reply === null) return null;
    const untilMs = this.#watches.link.clock.monotonicMs() + this.#maxAgeMs;
    this.#untilMs = Math.min(this.#untilMs, untilMs);
    return ("items" in reply ? reply.items : [reply]).map((item) => {
      if (!("bytes" in item)) return null;
      // Copy the bytes, because the reply may share its buffer with many others.
      return this.#asBytes ? Buffer.from(item.bytes) : textOrBytes(item.bytes);
    });
  }
}

function noop(): void {}

function nameOf(key: KeyToWatch): string {
  return Buffer.from(encodeWord(key)).toString("latin1");
}

function isSame(values: readonly WatchedValue[], last: readonly WatchedValue[] | null): boolean {
  if (last === null) return false;
  return values.every((value, at) => {
    const before = last[at];
    return Buffer.isBuffer(value) && Buffer.isBuffer(before)
      ? value.equals(before)
      : value === before;
  });
}
