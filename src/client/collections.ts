// The library's handles for hashes, lists, sets, sorted sets and streams. Each is bound to one key.
import { DbError } from "../base/errors.ts";
import { type CommandSender, latestOf, RetryPolicy } from "./link.ts";
import type { ReplyOrError, Word } from "../resp/values.ts";
import type { WaitOptions } from "./blocking-command.ts";
import type { OrderedLink } from "./order/ordered-link.ts";
import {
  boundsOf,
  type RangeOptions,
  scoreArguments,
  type ScoreRange,
  type Scores,
  scoreText,
} from "./score-range.ts";
import { limitArguments } from "./input/argument-limits.ts";
import {
  aCount,
  aNonNegativeNumber,
  aSignal,
  checked,
  integerFrom,
  orInfinity,
} from "./input/checks.ts";
import { eachField, type Fields, fieldWords } from "./input/fields.ts";
import { checkOptions, type OptionChecks } from "./input/options.ts";

/** An element or value. Numbers are stored as their decimal text. */
export type CollectionItem = string | number | bigint | Uint8Array;

/** The fields of a hash without a type parameter. */
export type HashFields = Record<string, CollectionItem>;
/** The types that can describe a hash: those whose members are strings, numbers or bytes. */
export type HashShape<T> = { readonly [Field in keyof T]: CollectionItem | undefined };
/** Some fields of a hash, with their new values. */
export type HashUpdate<T> =
  | Readonly<string extends keyof T ? T : Partial<T>>
  | ReadonlyMap<keyof T & string, CollectionItem | undefined>;
/** A value as it is read from a hash. Numbers are text. */
type StoredText<Value> = Value extends string ? Value : string;
/** A hash as it is read. Any field can be missing, and numbers are text. */
type StoredFields<T> = { [Field in keyof T & string]?: StoredText<NonNullable<T[Field]>> };
/** The fields that can hold a number. */
export type NumericField<T> = string &
  { [Field in keyof T]-?: number extends T[Field] ? Field : never }[keyof T];

const WAIT_CHECKS: OptionChecks<WaitOptions> = { waitMs: aNonNegativeNumber, signal: aSignal };

/**
 * The base of all collection handles. Calls reject with `WRONGTYPE` if the key has another type.
 */
class CollectionHandle {
  /** The key that stores the collection. */
  readonly key: string;
  readonly #link: OrderedLink;
  readonly #reader: CommandSender;

  /** @internal */
  constructor(link: OrderedLink, key: string, reader: CommandSender = link) {
    this.#link = link;
    this.#reader = reader;
    this.key = key;
  }

  /** @internal */
  protected read<T extends ReplyOrError>(name: string, args: readonly Word[] = []): Promise<T> {
    return this.#reader.call(
      [name, this.key, ...args],
      RetryPolicy.idempotent,
      false,
    ) as Promise<T>;
  }

  /** @internal */
  protected write<T extends ReplyOrError>(name: string, args: readonly Word[] = []): Promise<T> {
    return this.#link.call([name, this.key, ...args], RetryPolicy.ifNotRun, false) as Promise<T>;
  }

  /** @internal */
  protected get link(): OrderedLink {
    return this.#link;
  }
}

/** A handle for a Redis hash. Create it with `Database.hash`. */
export class HashMap<T = HashFields> extends CollectionHandle {
  static {
    limitArguments("hash", this.prototype, {
      get: 1,
      set: 1,
      has: 1,
      incr: 2,
      all: 0,
      toObject: 0,
      size: 0,
    });
  }

  /** Resolves with the value of a field as text, or with null if it does not exist (`HGET`). */
  get<Field extends keyof T & string>(
    field: Field,
  ): Promise<StoredText<NonNullable<T[Field]>> | null> {
    return this.read("HGET", [field]);
  }

  /**
   * Sets fields, and resolves with the number of fields that were added (`HSET`). A field whose
   * value is `undefined` is left unchanged. To remove a field, use {@link del}.
   */
  set(fields: HashUpdate<T>): Promise<number> {
    const args = fieldArguments(fields);
    return args.length === 0 ? Promise.resolve(0) : this.write("HSET", args);
  }

  /** Deletes fields, and resolves with the number of fields that existed (`HDEL`). */
  del(...fields: readonly (keyof T & string)[]): Promise<number> {
    return this.write("HDEL", fields);
  }

  /** Resolves with whether a field exists (`HEXISTS`). */
  async has(field: keyof T & string): Promise<boolean> {
    return (await this.read("HEXISTS", [field])) === 1;
  }

  /** Adds the integer `by` (default 1) to a field, and resolves with the result (`HINCRBY`). */
  incr(field: NumericField<T>, by: number | bigint = 1): Promise<number> {
    return this.write("HINCRBY", [field, by]);
  }

  /**
   * Resolves with all fields and their values as text (`HGETALL`). The result is a `Map`, which
   * `JSON.stringify` turns into `{}`. For a plain object, use {@link toObject}.
   */
  async all(): Promise<Map<keyof T & string, string>> {
    return mapOf(await this.read<string[]>("HGETALL")) as Map<keyof T & string, string>;
  }

  /** Like {@link all}, but resolves with a plain object. It is empty if the key does not exist. */
  async toObject(): Promise<StoredFields<T>> {
    const flat = await this.read<string[]>("HGETALL");
    // Until the object has its prototype, a name such as `__proto__` is an ordinary one.
    const fields = Object.create(null) as Record<string, string>;
    for (let at = 0; at < flat.length; at += 2) {
      if (typeof flat[at] !== "string")
        throw new DbError("BAD_CALL", "the name of a field is not valid UTF-8. Use all() instead");
      fields[flat[at]!] = flat[at + 1]!;
    }
    return Object.setPrototypeOf(fields, Object.prototype) as StoredFields<T>;
  }

  /** Resolves with the number of fields (`HLEN`). */
  size(): Promise<number> {
    return this.read("HLEN");
  }
}

/** A handle for a Redis list. Create it with `Database.list`. */
export class List extends CollectionHandle {
  static {
    limitArguments("list", this.prototype, { pop: 0, shift: 0, take: 1, range: 2, size: 0 });
  }

  /** Appends elements, and resolves with the new length (`RPUSH`). */
  push(...items: readonly CollectionItem[]): Promise<number> {
    return this.write("RPUSH", items);
  }

  /**
   * Prepends elements one by one, so the last argument becomes the first element. Resolves with the
   * new length (`LPUSH`).
   */
  unshift(...items: readonly CollectionItem[]): Promise<number> {
    return this.write("LPUSH", items);
  }

  /** Removes and returns the last element, or null if the list is empty (`RPOP`). */
  pop(): Promise<string | null> {
    return this.write("RPOP");
  }

  /** Removes and returns the first element, or null if the list is empty (`LPOP`). */
  shift(): Promise<string | null> {
    return this.write("LPOP");
  }

  /**
   * Removes and returns the first element, and waits for one if the list is empty.
   * Resolves with null if `waitMs` elapses first. By default, it waits indefinitely.
   *
   * @example
   * const job = await db.list("jobs").take({ waitMs: 30_000, signal });
   */
  async take(options: WaitOptions = {}): Promise<string | null> {
    checkOptions("list.take", options, WAIT_CHECKS);
    const { link, key } = this;
    const { waitMs = 0, signal } = options;
    const endMs = waitMs > 0 ? link.clock.monotonicMs() + waitMs : Infinity;
    // A command with a token cannot block, so `retryWrites` waits with a move that changes nothing.
    const pops = link.writeRetries === undefined;
    const commandFor = (ms: number): Word[] =>
      pops ? ["BLPOP", key, ms / 1000] : ["BLMOVE", key, key, "LEFT", "LEFT", ms / 1000];
    const retry = pops ? RetryPolicy.ifNotRun : RetryPolicy.idempotent;
    for (;;) {
      signal?.throwIfAborted();
      // Unlike a blocking command, this one keeps its place among the calls on the key.
      const item = await this.shift();
      const leftMs = endMs - link.clock.monotonicMs();
      if (item !== null || leftMs <= 0) return item;
      const reply = await link.block({ ...options, waitMs: leftMs, commandFor, retry });
      if (reply === null) return null;
      if (pops) return (reply as [string, string])[1];
    }
  }

  /**
   * Resolves with the elements from index `from` through index `to` (`LRANGE`). Negative indexes
   * count from the end. By default, it returns the whole list.
   */
  range(from = 0, to = -1): Promise<string[]> {
    return this.read("LRANGE", [from, to]);
  }

  /** Resolves with the length of the list (`LLEN`). */
  size(): Promise<number> {
    return this.read("LLEN");
  }
}

/** A handle for a Redis set. Create it with `Database.members`. */
export class Members extends CollectionHandle {
  static {
    limitArguments("members", this.prototype, { has: 1, all: 0, size: 0 });
  }

  /** Adds members, and resolves with the number of members that were new (`SADD`). */
  add(...items: readonly CollectionItem[]): Promise<number> {
    return this.write("SADD", items);
  }

  /** Removes members, and resolves with the number of members that existed (`SREM`). */
  del(...items: readonly CollectionItem[]): Promise<number> {
    return this.write("SREM", items);
  }

  /** Resolves with whether the set contains a member (`SISMEMBER`). */
  async has(item: CollectionItem): Promise<boolean> {
    return (await this.read("SISMEMBER", [item])) === 1;
  }

  /** Resolves with all members (`SMEMBERS`). */
  async all(): Promise<Set<string>> {
    return new Set(await this.read<string[]>("SMEMBERS"));
  }

  /** Resolves with the number of members (`SCARD`). */
  size(): Promise<number> {
    return this.read("SCARD");
  }
}

/** A member of a sorted set with its score. */
export interface ScoredMember {
  /** The member, as text. */
  item: string;
  /** The score by which the member is sorted. */
  score: number;
}

/** A handle for a Redis sorted set. Create it with `Database.sortedSet`. */
export class SortedSet extends CollectionHandle {
  static {
    limitArguments("sortedSet", this.prototype, {
      add: 1,
      incr: 2,
      score: 1,
      rank: 1,
      rankFromLowest: 1,
      top: 2,
      range: 1,
      count: 1,
      delRange: 1,
      size: 0,
    });
  }

  /** Adds members or updates their scores. Resolves with the number of new members (`ZADD`). */
  add(scores: Scores): Promise<number> {
    return this.write("ZADD", scoreArguments(scores));
  }

  /** Adds `by` (default 1) to a member's score, and resolves with the result (`ZINCRBY`). */
  async incr(item: string, by = 1): Promise<number> {
    return numberOf(await this.write<string>("ZINCRBY", [scoreText(by), item]));
  }

  /** Removes members, and resolves with the number of members that existed (`ZREM`). */
  del(...items: readonly string[]): Promise<number> {
    return this.write("ZREM", items);
  }

  /** Resolves with the score of a member, or with null if it does not exist (`ZSCORE`). */
  async score(item: string): Promise<number | null> {
    const text = await this.read<string | null>("ZSCORE", [item]);
    return text === null ? null : numberOf(text);
  }

  /**
   * Resolves with the rank of a member, where 0 is the highest score, or with null if the member
   * does not exist (`ZREVRANK`). This is the order of {@link top}. For the order of {@link range}
   * and of Redis's `ZRANK`, use {@link rankFromLowest}.
   */
  rank(item: string): Promise<number | null> {
    return this.read("ZREVRANK", [item]);
  }

  /** Like {@link rank}, but 0 is the lowest score (`ZRANK`). */
  rankFromLowest(item: string): Promise<number | null> {
    return this.read("ZRANK", [item]);
  }

  /**
   * Resolves with up to `count` members and their scores, highest score first, starting at rank
   * `from` (default 0).
   */
  async top(count: number, from = 0): Promise<ScoredMember[]> {
    checked("from", from, aCount);
    if (checked("count", count, orInfinity(aCount)) === 0) return [];
    const last = count === Infinity ? -1 : from + count - 1;
    const flat = await this.read<string[]>("ZREVRANGE", [from, last, "WITHSCORES"]);
    return scoredOf(flat);
  }

  /**
   * Resolves with the members in a range of scores, lowest score first (`ZRANGE`).
   *
   * @example
   * await db.sortedSet("prices").range({ min: 10, below: 20, count: 50 });
   */
  async range(options: RangeOptions = {}): Promise<ScoredMember[]> {
    const [min, max] = boundsOf("range", options);
    const { reverse = false, offset = 0, count = Infinity } = options;
    const bounds = reverse ? [max, min, "BYSCORE", "REV"] : [min, max, "BYSCORE"];
    const page = ["LIMIT", offset, count === Infinity ? -1 : count];
    return scoredOf(await this.read<string[]>("ZRANGE", [...bounds, ...page, "WITHSCORES"]));
  }

  /** Resolves with the number of members in a range of scores (`ZCOUNT`). */
  async count(range: ScoreRange): Promise<number> {
    return this.read("ZCOUNT", boundsOf("count", range));
  }

  /** Removes the members in a range of scores, and resolves with their number. */
  async delRange(range: ScoreRange): Promise<number> {
    return this.write("ZREMRANGEBYSCORE", boundsOf("delRange", range));
  }

  /** Resolves with the number of members (`ZCARD`). */
  size(): Promise<number> {
    return this.read("ZCARD");
  }
}

/** An entry of a stream. */
export interface StreamEntry {
  /** The entry ID, in the form `MILLISECONDS-SEQUENCE`. IDs increase within a stream. */
  readonly id: string;
  /** The fields of the entry and their values. `Object.fromEntries` makes them a plain object. */
  readonly fields: ReadonlyMap<string, string>;
}

type RawEntry = readonly [string, readonly string[]];

/** A handle for a Redis stream. Create it with `Database.stream`. */
export class Stream extends CollectionHandle {
  static {
    limitArguments("stream", this.prototype, { append: 2, range: 3, after: 2, size: 0 });
  }

  /**
   * Appends an entry, and resolves with its ID (`XADD`). If `sizeMax` is given, the oldest entries
   * are trimmed so that about that many remain.
   */
  append(fields: Fields<CollectionItem>, sizeMax?: number): Promise<string> {
    return this.write("XADD", appendArguments(fields, sizeMax));
  }

  /**
   * Resolves with the entries with IDs from `from` through `to`, but at most `count` (`XRANGE`). By
   * default, it returns the whole stream.
   */
  async range(from = "-", to = "+", count: number = Infinity): Promise<StreamEntry[]> {
    if (checked("count", count, orInfinity(aCount)) === 0) return [];
    const limit = count === Infinity ? [] : ["COUNT", count];
    return (await this.read<RawEntry[]>("XRANGE", [from, to, ...limit])).map(entryOf);
  }

  /**
   * Resolves with up to `count` entries (default 1,000) after `id`, and waits if there are none yet
   * (`XREAD`). Pass `"$"` to receive only new entries. Resolves with an empty array if `waitMs`
   * elapses first. By default, it waits indefinitely.
   */
  async after(id: string, options: WaitOptions & { count?: number } = {}): Promise<StreamEntry[]> {
    checkOptions("stream.after", options, { count: integerFrom(1), ...WAIT_CHECKS });
    // `$` would skip the entries that are added before the wait begins, or during a retry.
    if (id === "$") {
      const command = ["XREVRANGE", this.key, "+", "-", "COUNT", 1];
      const last = await latestOf(this.link).call(command, RetryPolicy.idempotent, false);
      return this.after((last as RawEntry[])[0]?.[0] ?? "0", options);
    }
    const { count = 1000 } = options;
    const read = ["XREAD", "COUNT", count, "BLOCK"];
    const commandFor = (waitMs: number): Word[] => [...read, waitMs, "STREAMS", this.key, id];
    const request = { ...options, commandFor, retry: RetryPolicy.idempotent };
    const reply = (await this.link.block(request)) as [[string, RawEntry[]]] | null;
    return reply === null ? [] : reply[0][1].map(entryOf);
  }

  /** Resolves with the number of entries (`XLEN`). */
  size(): Promise<number> {
    return this.read("XLEN");
  }
}

/** Returns the arguments of `HSET` after the key, without the fields that are `undefined`. */
export function fieldArguments(fields: object): Word[] {
  const words: Word[] = [];
  eachField("hash.set", fields as Fields<Word | undefined>, (name, value) => {
    if (value !== undefined) words.push(name, value);
  });
  return words;
}

/** Returns the arguments of `XADD` after the key. */
export function appendArguments(fields: Fields<Word>, sizeMax: number | undefined): Word[] {
  const limit = sizeMax === undefined ? [] : ["MAXLEN", "~", checked("sizeMax", sizeMax, aCount)];
  return [...limit, "*", ...fieldWords("stream.append", fields)];
}

function entryOf([id, fields]: RawEntry): StreamEntry {
  return { id, fields: mapOf(fields) };
}

function mapOf(flat: readonly string[]): Map<string, string> {
  const map = new Map<string, string>();
  for (let at = 0; at < flat.length; at += 2) map.set(flat[at]!, flat[at + 1]!);
  return map;
}

/** Groups a reply of alternating names and values. */
export function pairsOf<Item>(flat: readonly Item[]): [Item, Item][] {
  const pairs: [Item, Item][] = [];
  for (let at = 0; at < flat.length; at += 2) pairs.push([flat[at]!, flat[at + 1]!]);
  return pairs;
}

function scoredOf(flat: readonly string[]): ScoredMember[] {
  const members: ScoredMember[] = [];
  for (let at = 0; at < flat.length; at += 2)
    members.push({ item: flat[at]!, score: numberOf(flat[at + 1]!) });
  return members;
}

/** Parses a floating-point number of a reply. */
export function numberOf(text: string): number {
  if (text === "inf") return Infinity;
  return text === "-inf" ? -Infinity : Number(text);
}
