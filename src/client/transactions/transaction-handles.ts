// The typed handles of a transaction. Their reads are those of the database's handles, sent through
// the transaction. Their writes are buffered until the commit, so they have no result.
import type { Attempt } from "./attempt.ts";
import {
  appendArguments,
  type CollectionItem,
  fieldArguments,
  type HashFields,
  type HashUpdate,
  type NumericField,
  HashMap,
  List,
  Members,
  SortedSet,
  Stream,
} from "../collections.ts";
import { type Command, latestOf } from "../link.ts";
import { checkQueueOptions } from "../queue/options.ts";
import { ADD_CHECKS, QueueProducer } from "../queue/producer.ts";
import type { AddOptions, NewJob, QueueOptions } from "../queue/queue.ts";
import {
  boundsOf,
  scoreArguments,
  type ScoreRange,
  type Scores,
  scoreText,
} from "../score-range.ts";
import { limitArguments } from "../input/argument-limits.ts";
import type { Fields } from "../input/fields.ts";

/** A hash in a transaction. */
export interface TransactionHash<T = HashFields> extends Pick<
  HashMap<T>,
  "key" | "get" | "has" | "all" | "toObject" | "size"
> {
  /** Sets fields at the commit (`HSET`), except for those that are `undefined`. */
  set(fields: HashUpdate<T>): void;
  /** Deletes fields at the commit (`HDEL`). */
  del(...fields: readonly (keyof T & string)[]): void;
  /** Adds the integer `by` (default 1) to a field at the commit (`HINCRBY`). */
  incr(field: NumericField<T>, by?: number | bigint): void;
}

/** A list in a transaction. To learn what `pop` or `shift` removes, read it with `range`. */
export interface TransactionList extends Pick<List, "key" | "range" | "size"> {
  /** Appends elements at the commit (`RPUSH`). */
  push(...items: readonly CollectionItem[]): void;
  /** Prepends elements one by one at the commit (`LPUSH`). */
  unshift(...items: readonly CollectionItem[]): void;
  /** Removes the last element at the commit (`RPOP`). */
  pop(): void;
  /** Removes the first element at the commit (`LPOP`). */
  shift(): void;
}

/** A set in a transaction. */
export interface TransactionMembers extends Pick<Members, "key" | "has" | "all" | "size"> {
  /** Adds members at the commit (`SADD`). */
  add(...items: readonly CollectionItem[]): void;
  /** Removes members at the commit (`SREM`). */
  del(...items: readonly CollectionItem[]): void;
}

/** A sorted set in a transaction. */
export interface TransactionSortedSet extends Pick<
  SortedSet,
  "key" | "score" | "rank" | "rankFromLowest" | "top" | "range" | "count" | "size"
> {
  /** Adds members or updates their scores at the commit (`ZADD`). */
  add(scores: Scores): void;
  /** Adds `by` (default 1) to a member's score at the commit (`ZINCRBY`). */
  incr(item: string, by?: number): void;
  /** Removes members at the commit (`ZREM`). */
  del(...items: readonly string[]): void;
  /** Removes the members in a range of scores at the commit (`ZREMRANGEBYSCORE`). */
  delRange(range: ScoreRange): void;
}

/** A stream in a transaction. */
export interface TransactionStream extends Pick<Stream, "key" | "range" | "size"> {
  /** Appends an entry at the commit (`XADD`). With `sizeMax`, about that many entries remain. */
  append(fields: Fields<CollectionItem>, sizeMax?: number): void;
}

/** A queue in a transaction. Its jobs exist only if the transaction commits. */
export interface TransactionQueue<T> {
  /** The name that was passed to `Transaction.queue`. */
  readonly name: string;
  /** Buffers a job for the commit. @throws DbError `BAD_CALL` for invalid data or options. */
  add(data: T, options?: AddOptions): void;
  /** Buffers several jobs for the commit. */
  addAll(jobs: readonly NewJob<T>[]): void;
}

/** See `Transaction.hash`. */
export function hashIn<T>(attempt: Attempt, key: string): TransactionHash<T> {
  const reads = new HashMap<T>(attempt.link, key, attempt.reader());
  const handle: TransactionHash<T> = {
    key,
    ...methodsOf(reads, ["get", "has", "all", "toObject", "size"]),
    set(fields) {
      const args = fieldArguments(fields);
      if (args.length > 0) attempt.write(["HSET", key, ...args]);
    },
    del: (...fields) => void attempt.write(["HDEL", key, ...fields]),
    incr: (field, by = 1) => attempt.writeWithoutResult(["HINCRBY", key, field, by]),
  };
  return limitArguments("hash", handle, {}, { set: 1, incr: 2 });
}

/** See `Transaction.list`. */
export function listIn(attempt: Attempt, key: string): TransactionList {
  const handle: TransactionList = {
    key,
    ...methodsOf(new List(attempt.link, key, attempt.reader()), ["range", "size"]),
    push: (...items) => void attempt.write(["RPUSH", key, ...items]),
    unshift: (...items) => void attempt.write(["LPUSH", key, ...items]),
    pop: () => attempt.writeWithoutResult(["RPOP", key]),
    shift: () => attempt.writeWithoutResult(["LPOP", key]),
  };
  return limitArguments("list", handle, {}, { pop: 0, shift: 0 });
}

/** See `Transaction.members`. */
export function membersIn(attempt: Attempt, key: string): TransactionMembers {
  return {
    key,
    ...methodsOf(new Members(attempt.link, key, attempt.reader()), ["has", "all", "size"]),
    add: (...items) => void attempt.write(["SADD", key, ...items]),
    del: (...items) => void attempt.write(["SREM", key, ...items]),
  };
}

/** See `Transaction.sortedSet`. */
export function sortedSetIn(attempt: Attempt, key: string): TransactionSortedSet {
  const reads = new SortedSet(attempt.link, key, attempt.reader());
  const handle: TransactionSortedSet = {
    key,
    ...methodsOf(reads, ["score", "rank", "rankFromLowest", "top", "range", "count", "size"]),
    add: (scores) => void attempt.write(["ZADD", key, ...scoreArguments(scores)]),
    incr: (item, by = 1) => attempt.writeWithoutResult(["ZINCRBY", key, scoreText(by), item]),
    del: (...items) => void attempt.write(["ZREM", key, ...items]),
    delRange: (range) =>
      void attempt.write(["ZREMRANGEBYSCORE", key, ...boundsOf("delRange", range)]),
  };
  return limitArguments("sortedSet", handle, {}, { add: 1, incr: 2, delRange: 1 });
}

/** See `Transaction.stream`. */
export function streamIn(attempt: Attempt, key: string): TransactionStream {
  const handle: TransactionStream = {
    key,
    ...methodsOf(new Stream(attempt.link, key, attempt.reader()), ["range", "size"]),
    append: (fields, sizeMax) =>
      void attempt.write(["XADD", key, ...appendArguments(fields, sizeMax)]),
  };
  return limitArguments("stream", handle, {}, { append: 2 });
}

/** See `Transaction.queue`. */
export function queueIn<T>(
  attempt: Attempt,
  name: string,
  options: QueueOptions,
): TransactionQueue<T> {
  const producer = new QueueProducer(latestOf(attempt.link), name, options);
  // Watching the queue would conflict with all its producers and workers. If it is deleted just
  // before the commit, XADD creates its stream, and the next worker creates the rest.
  const write = (command: Command): void => {
    attempt.write(command);
    attempt.steps.set(producer.keys.jobs, () => producer.createIfMissing());
  };
  const handle: TransactionQueue<T> = {
    name,
    add(data, given = {}) {
      checkQueueOptions("queue.add", given, ADD_CHECKS);
      write(producer.addCommand(data, given, true));
    },
    addAll: (jobs) => producer.addCommands(jobs, true).forEach(write),
  };
  return limitArguments("queue", handle, {}, { add: 2, addAll: 1 });
}

function methodsOf<Handle, Name extends keyof Handle>(
  handle: Handle,
  names: readonly Name[],
): Pick<Handle, Name> {
  const bound = names.map((name) => [name, (handle[name] as () => unknown).bind(handle)]);
  return Object.fromEntries(bound) as Pick<Handle, Name>;
}
