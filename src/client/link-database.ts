// Implements the `Database` interface by sending commands over a `DatabaseLink`, which is either
// in-process or remote.
import { DbError } from "../base/errors.ts";
import { Changes, type ChangesOptions, type OpenFeeds } from "./changefeed/changes.ts";
import { type HashFields, HashMap, List, Members, SortedSet, Stream } from "./collections.ts";
import { JsonDocument } from "./json.ts";
import type { BatchOptions, Database } from "./database.ts";
import { type Duration, keysOf, millisecondsOf } from "./key-arguments.ts";
import { type Command, type DatabaseLink, withChannelName, RetryPolicy, latestOf } from "./link.ts";
import { type Lock, type LockOptions, acquireLock } from "./lock.ts";
import { Prefix } from "./prefix.ts";
import { type LimitVerdict, type RateLimit, consumeRateLimit } from "./rate-limit.ts";
import { Queue, type QueueContext, type QueueOptions } from "./queue/queue.ts";
import { scan, type ScanOptions } from "./scan.ts";
import { type Script, scriptOf, type ScriptOptions } from "./script.ts";
import type { SearchIndexOptions } from "./search/index-fields.ts";
import { SearchIndex } from "./search/search-index.ts";
import { msetArguments, type SetArguments, setCommand, type SetValues } from "./set-command.ts";
import { type Channels, type SubscribeOptions, Subscription } from "./subscription.ts";
import { transact } from "./transactions/transact.ts";
import type { Transaction, TransactionOptions } from "./transactions/transaction.ts";
import { OrderedLink } from "./order/ordered-link.ts";
import { type BytesReply, type Reply, type ReplyOrError, type Word } from "../resp/values.ts";
import { type Watch, Watches, type WatchOptions } from "./watch.ts";
import { HANDLER, limitArguments } from "./input/argument-limits.ts";
import { runBatch, runCommand } from "./raw-calls.ts";

type KeyArgument = string | Uint8Array;

const NO_OPTIONS = {};

/** A `Database` that sends its commands over a link. */
export class LinkDatabase implements Database {
  protected readonly link: OrderedLink;
  readonly #subscriptions = new Set<Subscription>();
  readonly #watches: Watches;
  readonly #feeds: OpenFeeds = new Set();
  readonly #workers: QueueContext["workers"] = new Set();

  static {
    limitArguments(
      "db",
      this.prototype,
      {
        get: 1,
        getBytes: 1,
        incr: 2,
        expire: 2,
        ttl: 1,
        mset: 1,
        batch: 2,
        transaction: 2,
        publish: 2,
        limit: 2,
        lock: 2,
        close: HANDLER,
      },
      {
        hash: 1,
        list: 1,
        members: 1,
        sortedSet: 1,
        stream: 1,
        json: 1,
        index: 2,
        queue: 2,
        script: 2,
        scan: 1,
        prefix: 1,
        subscribe: 2,
        watch: 2,
        watchBytes: 2,
        changes: 1,
      },
    );
  }

  constructor(link: DatabaseLink) {
    this.link = new OrderedLink(link);
    this.#watches = new Watches(link);
  }

  get(key: KeyArgument): Promise<string | null> {
    return this.#read(["GET", key]);
  }

  getBytes(key: KeyArgument): Promise<Buffer | null> {
    return this.link.call(["GET", key], RetryPolicy.idempotent, true) as Promise<Buffer | null>;
  }

  async set(key: KeyArgument, value: Word, ...options: SetArguments): Promise<boolean> {
    return (await this.#write(setCommand(key, value, options))) !== null;
  }

  async del(...given: readonly (KeyArgument | readonly KeyArgument[])[]): Promise<number> {
    const keys = given.flat();
    return keys.length === 0 ? 0 : this.#write(["DEL", ...keys]);
  }

  async exists(...given: readonly (KeyArgument | readonly KeyArgument[])[]): Promise<number> {
    const keys = given.flat();
    return keys.length === 0 ? 0 : this.#read(["EXISTS", ...keys]);
  }

  incr(key: KeyArgument, by: number | bigint = 1): Promise<number> {
    return this.#write(["INCRBY", key, by]);
  }

  async expire(key: KeyArgument, ttl: number | Duration): Promise<boolean> {
    const ttlMs = millisecondsOf(ttl);
    if (ttlMs === Infinity) {
      const commands = ["EXISTS", "PERSIST"].map((name) => [name, key]);
      return (await this.batch(commands, { atomic: true }))[0] === 1;
    }
    return (await this.#write(["PEXPIRE", key, ttlMs])) === 1;
  }

  async ttl(key: KeyArgument): Promise<number | null> {
    const ms = await this.#read<number>(["PTTL", key]);
    if (ms === -2) return null;
    return ms === -1 ? Infinity : ms;
  }

  async mget(
    first: readonly KeyArgument[],
    ...more: readonly KeyArgument[]
  ): Promise<(string | null)[]> {
    const keys = keysOf(first, more);
    return keys.length === 0 ? [] : this.#read(["MGET", ...keys]);
  }

  async mset(values: SetValues): Promise<void> {
    const args = msetArguments(values);
    if (args.length > 0) await this.#write(["MSET", ...args]);
  }

  hash<T = HashFields>(key: string): HashMap<T> {
    return new HashMap(this.link, key);
  }

  list(key: string): List {
    return new List(this.link, key);
  }

  members(key: string): Members {
    return new Members(this.link, key);
  }

  sortedSet(key: string): SortedSet {
    return new SortedSet(this.link, key);
  }

  stream(key: string): Stream {
    return new Stream(this.link, key);
  }

  json<T = unknown>(key: string): JsonDocument<T> {
    return new JsonDocument(this.link, key);
  }

  index<T, Value>(name: string, options: SearchIndexOptions<T>): SearchIndex<T, Value> {
    return new SearchIndex(latestOf(this.link), name, options);
  }

  queue<T>(name: string, options: QueueOptions = NO_OPTIONS): Queue<T> {
    const context = { link: latestOf(this.link), workers: this.#workers };
    return new Queue(context, name, options);
  }

  async command(...words: readonly Word[]): Promise<Reply> {
    return (await runCommand(this.link, words, false)) as Reply;
  }

  async commandBytes(...words: readonly Word[]): Promise<BytesReply> {
    return (await runCommand(this.link, words, true)) as BytesReply;
  }

  async once(token: string, ...words: readonly Word[]): Promise<Reply> {
    return (await this.link.call(["KV.ONCE", token, ...words], RetryPolicy.token, false)) as Reply;
  }

  script<Keys extends string = "keys", Args extends string = "args", Result = Reply>(
    source: string,
    options: ScriptOptions<Keys, Args, Result> = NO_OPTIONS,
  ): Script<Keys, Args, Result> {
    return scriptOf(this.link, source, options);
  }

  batch(
    commands: readonly Command[],
    options: BatchOptions = NO_OPTIONS,
  ): Promise<(Reply | DbError)[]> {
    return runBatch(this.link, commands, options) as Promise<(Reply | DbError)[]>;
  }

  transaction<T>(
    run: (tx: Transaction) => Promise<T> | T,
    options: TransactionOptions = NO_OPTIONS,
  ): Promise<T> {
    return transact(this.link, run, options);
  }

  scan(options: ScanOptions = NO_OPTIONS): AsyncGenerator<string, void, undefined> {
    return scan(this.link, options);
  }

  prefix(prefix: KeyArgument): Prefix {
    return new Prefix(latestOf(this.link), prefix);
  }

  async publish(channel: string, message: string | Uint8Array): Promise<number> {
    try {
      return await this.#write<number>(["PUBLISH", channel, message]);
    } catch (error) {
      throw error instanceof DbError ? withChannelName(error, channel) : error;
    }
  }

  subscribe(channels: Channels, options: SubscribeOptions = NO_OPTIONS): Subscription {
    return new Subscription(this.link, channels, options, this.#subscriptions);
  }

  watch<T>(
    keys: KeyArgument | readonly KeyArgument[],
    options: WatchOptions = NO_OPTIONS,
  ): Watch<T> {
    return this.#watches.watch(keys, false, options);
  }

  watchBytes<T>(
    keys: KeyArgument | readonly KeyArgument[],
    options: WatchOptions = NO_OPTIONS,
  ): Watch<T> {
    return this.#watches.watch(keys, true, options);
  }

  changes(options: ChangesOptions = NO_OPTIONS): Changes {
    return new Changes(latestOf(this.link), options, this.#feeds);
  }

  limit(key: KeyArgument, limit: RateLimit): Promise<LimitVerdict> {
    return consumeRateLimit(this.link, key, limit);
  }

  lock(name: string, options: LockOptions = NO_OPTIONS): Promise<Lock> {
    return acquireLock(this.link, name, options);
  }

  close(): Promise<void> {
    for (const subscription of this.#subscriptions) void subscription.return();
    this.#watches.close();
    const endings = [...this.#feeds].map((end) => end());
    for (const worker of this.#workers) endings.push(worker.abandon());
    const busy = endings.filter((each) => each !== null);
    return busy.length === 0 ? this.link.close() : Promise.all(busy).then(() => this.link.close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #read<T extends ReplyOrError>(command: Command): Promise<T> {
    return this.link.call(command, RetryPolicy.idempotent, false) as Promise<T>;
  }

  #write<T extends ReplyOrError>(command: Command): Promise<T> {
    return this.link.call(command, RetryPolicy.ifNotRun, false) as Promise<T>;
  }
}
