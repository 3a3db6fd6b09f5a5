// Data whose every write increments a version, and the reads that reveal that version. Most data
// holds it in several places, so a read that is not a snapshot shows different versions.
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { VersionRange } from "../checkers/versions.ts";

type Command = readonly string[];

/** One read or write. */
export interface VersionRequest {
  readonly commands: readonly Command[];
  /** Whether it returns the latest data even in `stale` mode. */
  readonly needsLeader?: true;
  /** Whether it covers only one node's shards for a client that has requested the topology. */
  readonly isKeyless?: true;
  /** Returns the version in the replies, or null if they show a state that never existed. */
  versionOf(replies: readonly ReplyValue[]): VersionRange | null;
}

export interface VersionedData {
  readonly name: string;
  /** Commands that create the parts that never change. They are safe to repeat. */
  readonly setup: readonly Command[];
  write(random: SimRandom): VersionRequest;
  /** @param latest The highest version that any client has seen. */
  read(random: SimRandom, latest: number): VersionRequest;
}

/** With this many elements, a collection is a tree, and exceeds a lowered `longReadKeys`. */
const ELEMENTS = 40;
const PADDING = "-".repeat(30);
const INCREMENT_UNDECLARED =
  "local all = {redis.call('INCR', KEYS[1])} " +
  "for at, key in ipairs(ARGV) do all[at + 1] = redis.call('INCR', key) end return all";

/** Returns the version if there are `count` values and all are equal. A missing value is 0. */
function common(values: readonly number[], count: number): VersionRange | null {
  const first = values[0] ?? Number.NaN;
  return values.length === count && values.every((each) => each === first) ? [first, first] : null;
}

function numbersIn(reply: ReplyValue): number[] {
  return "items" in reply ? reply.items.flatMap(numbersIn) : [Number(textOf(reply))];
}

/** A request whose last reply consists of `count` copies of the version. */
function copies(count: number, ...commands: readonly Command[]): VersionRequest {
  return { commands, versionOf: (replies) => common(numbersIn(replies.at(-1)!), count) };
}

function transaction(commands: readonly Command[]): VersionRequest {
  return copies(commands.length, ["MULTI"], ...commands, ["EXEC"]);
}

/** A request that counts keys, all of which the first write creates. */
function existence(command: Command, count: number): VersionRequest {
  return {
    commands: [command],
    versionOf([reply]) {
      const found = reply!.kind === "integer" ? Number(reply!.text) : itemsOf(reply).length;
      if (found === 0) return [0, 0];
      return found === count ? [1, Infinity] : null;
    },
  };
}

/** Reads or increments one counter with a single command. */
export function plainRequest(key: string, isWrite: boolean): VersionRequest {
  return copies(1, [isWrite ? "INCR" : "GET", key]);
}

/** Increments the keys in a script that declares only the first. */
export function scriptWrite(keys: readonly string[]): VersionRequest {
  return copies(keys.length, ["EVAL", INCREMENT_UNDECLARED, "1", ...keys]);
}

/**
 * Counters that are incremented together. Every request uses the first key, so that they keep their
 * order even with `connection-order shard`.
 */
export function counters(name: string, keys: readonly string[]): VersionedData {
  const first = keys[0]!;
  const get = plainRequest(first, false);
  const increments = transaction(keys.map((key) => ["INCR", key]));
  const plainWrite = keys.length === 1 ? plainRequest(first, true) : increments;
  const all = copies(keys.length, ["MGET", ...keys]);
  const frequent = keys.length === 1 ? get : all;
  const script = "return redis.call('MGET', unpack(KEYS))";
  const reads: VersionRequest[] = [
    ...Array.from({ length: 6 }, () => frequent),
    get,
    existence(["EXISTS", ...keys], keys.length),
    transaction(keys.map((key) => ["GET", key])),
    { ...copies(keys.length, ["EVAL_RO", script, `${keys.length}`, ...keys]), needsLeader: true },
    {
      commands: [["WATCH", first], ["GET", first], ["UNWATCH"]],
      needsLeader: true,
      versionOf: (replies) => common(numbersIn(replies[1]!), 1),
    },
  ];
  // `KEYS` is a snapshot only within a shard.
  if (keys.length > 1 && name.includes("{"))
    reads.push({ ...existence(["KEYS", `${name}:*`], keys.length), isKeyless: true });
  return {
    name,
    setup: [],
    write: (random) => (random.chance(0.15) ? scriptWrite(keys) : plainWrite),
    read: (random) => random.pick(reads),
  };
}

/** The setup creates version 0, so a missing key is one version older. */
const BEFORE_SETUP: VersionRange = [-1, -1];

/** A hash or a sorted set, in which the first, a middle and the last element hold the version. */
export function scoredElements(key: string, type: "hash" | "zset"): VersionedData {
  const names = Array.from({ length: ELEMENTS }, (_, at) => `${at}${PADDING}`);
  const changing = [names[0]!, names[ELEMENTS / 2]!, names.at(-1)!];
  const isHash = type === "hash";
  const versionIn = (values: ReadonlyMap<string, number>): VersionRange | null => {
    const isIntact = names.every((name) => changing.includes(name) || values.get(name) === 0);
    const versions = changing.map((name) => values.get(name) ?? Number.NaN);
    return isIntact ? common(versions, changing.length) : null;
  };
  const whole: VersionRequest = {
    commands: [isHash ? ["HGETALL", key] : ["ZRANGE", key, "0", "-1", "WITHSCORES"]],
    versionOf([reply]) {
      const texts = itemsOf(reply).map(textOf);
      if (texts.length === 0) return BEFORE_SETUP;
      if (texts.length !== 2 * ELEMENTS) return null;
      return versionIn(new Map(names.map((_, at) => [texts[2 * at]!, Number(texts[2 * at + 1])])));
    },
  };
  const lookups: VersionRequest = {
    commands: [[isHash ? "HMGET" : "ZMSCORE", key, ...names]],
    versionOf: ([reply]) =>
      itemsOf(reply).every(({ kind }) => kind === "nil")
        ? BEFORE_SETUP
        : versionIn(new Map(numbersIn(reply!).map((value, at) => [names[at]!, value]))),
  };
  const write = transaction(
    changing.map((name) => (isHash ? ["HINCRBY", key, name, "1"] : ["ZINCRBY", key, "1", name])),
  );
  const pairs = names.flatMap((name) => (isHash ? [name, "0"] : ["0", name]));
  return {
    name: key,
    setup: [[isHash ? "HSET" : "ZADD", key, ...pairs]],
    write: () => write,
    read: (random) => (random.chance(0.6) ? whole : lookups),
  };
}

/** A stream whose entry `0-N` is version N. Its reads wait for the next entry, or return a few. */
export function stream(key: string): VersionedData {
  const sequenceOf = (id: ReplyValue | undefined): number => Number(textOf(id).slice(2));
  const write: VersionRequest = {
    commands: [["XADD", key, "0-*", "field", "value"]],
    versionOf: ([id]) => [sequenceOf(id), sequenceOf(id)],
  };
  return {
    name: key,
    setup: [],
    write: () => write,
    read(random, latest) {
      const after = Math.max(0, latest - random.between(0, 2));
      return {
        commands: [["XREAD", "BLOCK", `${random.between(1, 40)}`, "STREAMS", key, `0-${after}`]],
        versionOf([reply]) {
          if (reply!.kind === "nil") return [0, after];
          const entries = itemsOf(itemsOf(itemsOf(reply)[0])[1]);
          const hasGap = entries.some(
            (each, at) => sequenceOf(itemsOf(each)[0]) !== after + at + 1,
          );
          const version = after + entries.length;
          return hasGap || entries.length === 0 ? null : [version, version];
        },
      };
    },
  };
}
