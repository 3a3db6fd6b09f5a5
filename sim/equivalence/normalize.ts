// Converts a reply to text in which equivalent replies are equal. Everything that is left out or
// rounded here depends on the time, on randomness or on how a server stores a value.
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import { errorCodeOf } from "../../src/resp/error-replies.ts";
import { DAY_SECONDS, FAR_SECONDS, TTL_DAYS_MAX } from "./arguments.ts";
import type { Dialect, Words } from "./draw.ts";
import type { Call } from "./generators.ts";

type Rule = (reply: ReplyValue, words: Words) => ReplyValue;

const label = (text: string): ReplyValue => ({ kind: "simple", text: `<${text}>` });

/** Formats a reply with its RESP types. */
export function show(reply: ReplyValue): string {
  if ("items" in reply) return `${reply.kind}[${reply.items.map(show).join(", ")}]`;
  if ("bytes" in reply) return JSON.stringify(reply.bytes.toString("latin1"));
  if ("text" in reply) return `${reply.kind}(${reply.text})`;
  return reply.kind === "nil" ? "nil" : `${reply.value}`;
}

function mapItems(
  reply: ReplyValue,
  change: (item: ReplyValue, at: number) => ReplyValue,
): ReplyValue {
  return "items" in reply ? { kind: reply.kind, items: reply.items.map(change) } : reply;
}

function mapLeaves(reply: ReplyValue, change: (leaf: ReplyValue) => ReplyValue): ReplyValue {
  return "items" in reply ? mapItems(reply, (item) => mapLeaves(item, change)) : change(reply);
}

/** Replaces the integers from `min` on. Smaller ones are codes, such as -2 for a missing key. */
function integers(min: number, change: (value: number) => string): Rule {
  return (reply) =>
    mapLeaves(reply, (leaf) =>
      leaf.kind === "integer" && Number(leaf.text) >= min ? label(change(Number(leaf.text))) : leaf,
    );
}

/** A relative expiration time is a whole number of days, and an absolute one is far away. */
function remaining(perSecond: number): Rule {
  return integers(0, (value) => {
    const days = Math.round(value / perSecond / DAY_SECONDS);
    return days > TTL_DAYS_MAX ? "far" : `${days} days`;
  });
}

/** An absolute expiration time is compared exactly. */
function expiresAt(perSecond: number): Rule {
  return integers(0, (value) => (value >= FAR_SECONDS * perSecond ? `${value}` : "soon"));
}

const anyNumber = integers(0, () => "number");
/** Keeps the number and the types of randomly chosen elements. */
const anyElements: Rule = (reply) =>
  mapLeaves(reply, (leaf) =>
    leaf.kind === "bulk" || leaf.kind === "double" ? label(leaf.kind) : leaf,
  );

/** Sorts the items of an aggregate in groups of `size`. */
function sorted(reply: ReplyValue, size = 1): ReplyValue {
  if (!("items" in reply)) return reply;
  const groups = Array.from({ length: Math.ceil(reply.items.length / size) }, (_, at) =>
    reply.items
      .slice(at * size, (at + 1) * size)
      .map(show)
      .join(" "),
  );
  return { kind: reply.kind, items: groups.toSorted().map(label) };
}

const unordered: Rule = (reply) => sorted(reply);

function unorderedScan(size: (words: Words) => number): Rule {
  return (reply, words) => mapItems(reply, (item) => sorted(item, size(words)));
}

/** Hides the values of the named fields, at any depth. */
function withoutFields(...names: string[]): Rule {
  const hide = (reply: ReplyValue): ReplyValue =>
    mapItems(reply, (item, at) =>
      names.includes(textOf(itemsOf(reply)[at - 1])) ? label("hidden") : hide(item),
    );
  return hide;
}

const STREAM_FIELDS = [
  ...["idle", "inactive", "seen-time", "active-time", "radix-tree-keys", "radix-tree-nodes"],
  ...["pids-tracked", "iids-tracked"],
];
/** Larger integers in the state of a stream are delivery times. */
const TIME_MS_MIN = 1e12;

function rules(names: string, rule: Rule): [string, Rule][] {
  return names.split(" ").map((name) => [name, rule]);
}

const sortedMembers = unorderedScan(() => 1);
const anyToken = integers(2, () => "token or time");
const anyTime = integers(TIME_MS_MIN, () => "time");

/** The last two items are the seconds until a retry and until the limit is reset. */
const throttle: Rule = (reply, words) =>
  mapItems(reply, (item, at) => (at < 3 ? item : remaining(1)(item, words)));

/** The third item of an entry in the extended form is its idle time. */
const pendingEntries: Rule = (reply, words) => {
  const hideIdle = (entry: ReplyValue): ReplyValue =>
    mapItems(entry, (item, at) => (at === 2 ? label("idle") : item));
  return words.length === 3 ? reply : mapItems(reply, hideIdle);
};

const streamInfo: Rule = (reply, words) =>
  anyTime(withoutFields(...STREAM_FIELDS)(reply, words), words);

const RULES: ReadonlyMap<string, Rule> = new Map([
  ...rules("TTL HTTL STTL ZTTL", remaining(1)),
  ...rules("PTTL HPTTL SPTTL ZPTTL", remaining(1_000)),
  ...rules("EXPIRETIME HEXPIRETIME SEXPIRETIME ZEXPIRETIME", expiresAt(1)),
  ...rules("PEXPIRETIME HPEXPIRETIME SPEXPIRETIME ZPEXPIRETIME", expiresAt(1_000)),
  ...rules("RANDOMKEY HRANDFIELD SRANDMEMBER ZRANDMEMBER", anyElements),
  ...rules("KEYS SPOP", unordered),
  ...rules("MEMORY JSON.DEBUG", anyNumber),
  ...rules("OBJECT", (reply, words) => (words[1] === "REFCOUNT" ? reply : anyNumber(reply, words))),
  // A fencing token is derived from the time.
  ...rules("KV.LOCK KV.RENEW", anyToken),
  ...rules("CL.THROTTLE", throttle),
  ...rules("XPENDING", pendingEntries),
  ...rules("XINFO", streamInfo),
  ...rules("HELLO", withoutFields("id", "version", "kvorum_version", "role", "mode")),
]);

const sortedPairs = unorderedScan((words) => (words.includes("NOVALUES") ? 1 : 2));
const coordinates: Rule = (reply) =>
  mapLeaves(reply, (leaf) =>
    /^\d+\.\d{5,}$/.test(textOf(leaf)) ? label(Number(textOf(leaf)).toFixed(9)) : leaf,
  );

/** Redis has its own order of fields and members, and its own last digits of coordinates. */
const REDIS_RULES: ReadonlyMap<string, Rule> = new Map([
  ...rules("HKEYS HVALS SMEMBERS SINTER SUNION SDIFF", unordered),
  ...rules("HGETALL", (reply) => sorted(reply, 2)),
  ...rules("SSCAN", sortedMembers),
  ...rules("HSCAN ZSCAN", sortedPairs),
  ...rules("GEOPOS GEOSEARCH GEORADIUS GEORADIUS_RO", coordinates),
  ...rules("GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO", coordinates),
  ...rules("HELLO", (reply) => ("items" in reply ? label(reply.kind) : reply)),
]);

function normalized({ words, inner }: Call, reply: ReplyValue, dialect: Dialect): ReplyValue {
  // Only the code of an error is part of the contract with Redis.
  if (reply.kind === "error") return dialect === "redis" ? label(errorCodeOf(reply.text)) : reply;
  if (inner !== undefined)
    return mapItems(reply, (item, at) =>
      at < inner.length ? normalized(inner[at]!, item, dialect) : item,
    );
  const plain = withoutToken(words);
  const rule =
    (dialect === "redis" ? REDIS_RULES.get(plain[0]!) : undefined) ?? RULES.get(plain[0]!);
  return rule?.(reply, plain) ?? reply;
}

/** Returns the text by which the reply to a call is compared. */
export function comparable(call: Call, reply: ReplyValue, dialect: Dialect): string {
  return show(normalized(call, reply, dialect));
}

/** Returns a command without `KV.ONCE` and its token. */
export function withoutToken(words: Words): Words {
  return words[0] === "KV.ONCE" ? words.slice(2) : words;
}
