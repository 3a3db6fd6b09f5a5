// Implements the `Database` interface by sending commands over a `DatabaseLink`, which is either
// in-process or remote.
import { DbError } from "../base/errors.ts";
import { AtomicBatches } from "./atomic-batches.ts";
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
import { type SetArguments, setCommand } from "./set-command.ts";
import { type Channels, type SubscribeOptions, Subscription } from "./subscription.ts";
import { transact, type Transaction, type TransactionOptions } from "./transaction.ts";
import {
  type BytesReply,
  isBytes,
  type Reply,
  type ReplyOrError,
  valueOrThrow,
  type Word,
} from "../resp/values.ts";
import { mayBlock, runBlocking } from "./blocking-command.ts";
import { type Watch, Watches, type WatchOptions } from "./watch.ts";
import { warnOfUnknownOptions } from "./known-options.ts";

type KeyArgument = string | Uint8Array;

const NO_OPTIONS = {};
/** Commands that change connection state. They are rejected, because the connection is shared. */
const CONNECTION_STATE_COMMANDS: ReadonlySet<string> = new Set([
  "AUTH",
  "CLIENT ATOMIC",
  "CLIENT REPLY",
  "DISCARD",
  "EXEC",
  "HELLO",
  "MONITOR",
  "MULTI",
  "PSUBSCRIBE",
  "PUNSUBSCRIBE",
  "QUIT",
  "RESET",
  "SELECT",
  "SSUBSCRIBE",
  "SUBSCRIBE",
  "SUNSUBSCRIBE",
  "UNSUBSCRIBE",
  "UNWATCH",
  "WATCH",
]);

/** A `Database` that sends its commands over a link. */
export class LinkDatabase implements Database {
  protected readonly link: DatabaseLink;
  readonly #atomic: AtomicBatches;
  readonly #subscriptions = new Set<Subscription>();
  readonly #watches: Watches;
  readonly #feeds: OpenFeeds = new Set();
  readonly #workers: QueueContext["workers"] = new Set();

  constructor(link: DatabaseLink) {
    this.link = link;
    this.#atomic = new AtomicBatches(link);
    this.#watches = new Watches(link);
  }

  get(key: KeyArgument): Promise<string | null> {
    return this.#read(["GET", key]);
  }

  getBytes(key: KeyArgument): Promise<Buffer | null> {
    return this.link.call(["GET", key], RetryPolicy.idempotent, true) as Promise<Buffer | null>;
  }

  async set(
    key: KeyArgument,
    value: string | number | Uint8Array,
    ...options: SetArguments
  ): Promise<boolean> {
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

  incr(key: KeyArgument, by = 1): Promise<number> {
    return this.#write(["INCRBY", key, by]);
  }

  async expire(key: KeyArgument, ttl: number | Duration): Promise<boolean> {
    const ttlMs = millisecondsOf(ttl);
    if (ttlMs === Infinity) {
      const [exists] = await this.batch(
        [
          ["EXISTS", key],
          ["PERSIST", key],
        ],
        { atomic: true },
      );
      return exists === 1;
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

  async mset(values: Readonly<Record<string, string | number | Uint8Array>>): Promise<void> {
    const args = Object.entries(values).flat();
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
    return new JsonDocument(this.link, this.#atomic, key);
  }

  index<T, Value>(name: string, options: SearchIndexOptions<T>): SearchIndex<T, Value> {
    return new SearchIndex(latestOf(this.link), name, options);
  }

  queue<T>(name: string, options: QueueOptions = NO_OPTIONS): Queue<T> {
    const context = { link: latestOf(this.link), atomic: this.#atomic, workers: this.#workers };
    return new Queue(context, name, options);
  }

  async command(...words: readonly Word[]): Promise<Reply> {
    return (await this.#run(words, false)) as Reply;
  }

  async commandBytes(...words: readonly Word[]): Promise<BytesReply> {
    return (await this.#run(words, true)) as BytesReply;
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

  async batch(
    given: readonly Command[],
    options: BatchOptions = NO_OPTIONS,
  ): Promise<(Reply | DbError)[]> {
    warnOfUnknownOptions("db.batch", options, ["atomic"]);
    const commands = given.map(withTextName);
    for (const command of commands) requireShareable(command);
    if (commands.length === 0) return [];
    const replies =
      options.atomic === true ? await this.#atomic.run(commands) : await this.#runAll(commands);
    return replies as (Reply | DbError)[];
  }

  transaction<T>(
    run: (tx: Transaction) => Promise<T> | T,
    options: TransactionOptions = NO_OPTIONS,
  ): Promise<T> {
    return transact(this.link, this.#atomic, run, options);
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
    const busy = [...endings, this.#atomic.whenOver()].filter((each) => each !== null);
    return busy.length === 0 ? this.link.close() : Promise.all(busy).then(() => this.link.close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #run(given: Command, asBytes: boolean): Promise<ReplyOrError> {
    const command = withTextName(given);
    requireShareable(command);
    if (queriesTopology(command))
      return valueOrThrow((await this.#runOnOwnConnection([command], asBytes))[0]!);
    if (!mayBlock(command)) return this.link.call(command, RetryPolicy.ifNotRun, asBytes);
    return runBlocking(this.link, () => command, NO_OPTIONS, RetryPolicy.ifNotRun, asBytes);
  }

  #runAll(commands: readonly Command[]): Promise<readonly ReplyOrError[]> {
    const end = commands.findIndex(queriesTopology) + 1;
    if (end > 0 && end < commands.length) return this.#runInTwoParts(commands, end);
    const needsOwnConnection = commands.some(
      (command) => mayBlock(command) || queriesTopology(command),
    );
    return needsOwnConnection
      ? this.#runOnOwnConnection(commands, false)
      : this.link.callAll(commands, false);
  }

  /** Keeps the commands after a topology query off its connection, which may be redirected. */
  async #runInTwoParts(commands: readonly Command[], end: number): Promise<ReplyOrError[]> {
    const first = await this.#runAll(commands.slice(0, end));
    const rest = commands.slice(end);
    try {
      return [...first, ...(await this.#runAll(rest))];
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      return [...first, ...rest.map(() => error)];
    }
  }

  /** Runs commands on a connection that is closed afterwards. */
  async #runOnOwnConnection(
    commands: readonly Command[],
    asBytes: boolean,
  ): Promise<readonly ReplyOrError[]> {
    const session = await this.link.session();
    try {
      return await session.callAll(commands, asBytes);
    } finally {
      session.destroy();
    }
  }

  #read<T extends ReplyOrError>(command: Command): Promise<T> {
    return this.link.call(command, RetryPolicy.idempotent, false) as Promise<T>;
  }

  #write<T extends ReplyOrError>(command: Command): Promise<T> {
    return this.link.call(command, RetryPolicy.ifNotRun, false) as Promise<T>;
  }
}

/** Converts the command name to a string. It may be bytes, as in `Change.commandBytes`. */
function withTextName(command: Command): Command {
  const name = command[0];
  const isText = typeof name === "string" || !isBytes(name);
  return isText ? command : command.with(0, Buffer.from(name).toString());
}

/**
 * After these commands, a node replies with MOVED instead of forwarding commands, so they must not
 * run on the shared connection.
 */
function queriesTopology([name, first]: Command): boolean {
  return /^cluster$/i.test(String(name)) && /^(slots|shards|nodes)$/i.test(String(first));
}

function requireShareable([name, first]: Command): void {
  if (typeof name !== "string" || name === "") {
    throw new DbError("BAD_COMMAND", "a command must start with its name, as a non-empty string");
  }
  const command = name.toUpperCase();
  const whole = command === "CLIENT" ? `CLIENT ${String(first).toUpperCase()}` : command;
  if (!CONNECTION_STATE_COMMANDS.has(whole)) return;
  throw new DbError(
    "BAD_COMMAND",
    `${whole} is not allowed because it changes the state of a shared connection. Use ` +
      "transaction(), batch(), subscribe() or a Redis client instead",
  );
}
