// Random values for the arguments of commands, by the names that the arguments have in a syntax
// line. They are chosen so that a command's effect depends on neither the time nor the server.
import { joined, payloadOf, stringOf } from "../../src/commands/testing/payloads.ts";
import { type Draw, KEYS_PER_KIND, keyName, type Kind } from "./draw.ts";

type Source = (draw: Draw) => string;

export const DAY_SECONDS = 86_400;
/** Absolute expiration times are after this time, in the year 2096, or long past. */
export const FAR_SECONDS = 4_000_000_000;
/** Relative expiration times are whole days, up to this many, or not positive. */
export const TTL_DAYS_MAX = 9;
const EXPIRED_CHANCE = 0.08;

const between =
  (min: number, max: number): Source =>
  (draw) =>
    draw.integer(min, max);
const oneOf =
  (...values: string[]): Source =>
  (draw) =>
    draw.pick(values);
const element: Source = (draw) => draw.element();
const value: Source = (draw) => draw.value();

function ttl(perSecond: number): Source {
  return ({ random }) =>
    random.chance(EXPIRED_CHANCE)
      ? "0"
      : `${random.between(1, TTL_DAYS_MAX) * DAY_SECONDS * perSecond}`;
}

function time(perSecond: number): Source {
  return ({ random }) =>
    random.chance(EXPIRED_CHANCE) ? "1" : `${FAR_SECONDS * perSecond + random.between(0, 9_999)}`;
}

/** Returns an index that is usually near an end of a collection. */
const index: Source = (draw) =>
  draw.random.chance(0.85) ? draw.integer(-3, 3) : draw.integer(-150, 150);
const count: Source = (draw) =>
  draw.random.chance(0.8) ? draw.integer(1, 4) : draw.integer(0, 150);
/** Sums and products of quarters are exact, so they do not depend on the order of the terms. */
const quarters: Source = ({ random }) => `${random.between(-20, 40) / 4}`;
const streamId: Source = (draw) => `1-${draw.integer(0, 9)}`;
const digest = oneOf("0123456789abcdef");

function bound(prefixes: readonly string[], inner: Source, open: string): Source {
  return (draw) => (draw.random.chance(0.4) ? open : draw.pick(prefixes) + inner(draw));
}

function jsonDocument(draw: Draw): string {
  const size = draw.random.chance(0.15) ? Math.min(draw.count(), 90) : 3;
  const list = Array.from({ length: size }, (_, at) => at);
  const inner = { n: draw.random.between(0, 9), list: [1], text: "t", flag: false };
  return JSON.stringify({ n: 1, text: draw.element(), flag: true, list, inner });
}

/** Returns a DUMP payload of the RDB type `type` with `parts` strings for each element. */
function payload(type: number, parts: number): Source {
  return (draw) => {
    const elements = type === 0 ? 1 : draw.random.between(1, 40);
    const strings = Array.from({ length: elements * parts }, (_, at) =>
      stringOf(Buffer.from(`restored${at}`)),
    );
    const head = Uint8Array.from(type === 0 ? [type] : [type, elements]);
    return Buffer.from(payloadOf(joined(head, ...strings))).toString("latin1");
  };
}

/** A name with a kind, such as `json.value`, takes precedence for the commands of that kind. */
const SOURCES: Readonly<Record<string, Source>> = {
  value,
  element: value,
  field: element,
  member: element,
  member1: element,
  member2: element,
  pivot: element,
  known: element,
  "ifeq-value": element,
  "ifne-value": element,
  "ifdeq-digest": digest,
  "ifdne-digest": digest,
  seconds: ttl(1),
  milliseconds: ttl(1_000),
  "unix-time-seconds": time(1),
  "unix-time-milliseconds": time(1_000),
  timeout: oneOf("0.001", "0.004"),
  index,
  start: (draw) => (draw.random.chance(0.5) ? "0" : index(draw)),
  end: (draw) => (draw.random.chance(0.5) ? "-1" : index(draw)),
  stop: (draw) => (draw.random.chance(0.5) ? "-1" : index(draw)),
  count,
  exactly: count,
  limit: count,
  len: count,
  "num-matches": count,
  "min-match-len": between(0, 3),
  "signed-count": index,
  rank: oneOf("1", "2", "-1"),
  offset: between(0, 3),
  position: (draw) => (draw.random.chance(0.7) ? draw.integer(0, 9) : `${draw.size()}`),
  pattern: oneOf("*", "e*", "*1"),
  "own-keys": ({ keys }) => `${keys.prefix}*`,
  "sort-pattern": ({ keys }) => keyName(keys, "counter", "*"),
  db: (draw) => `${draw.pick(draw.keys.databases)}`,
  increment: between(-9, 9),
  decrement: between(-9, 9),
  integer: between(-9, 9),
  float: quarters,
  lowerbound: between(-30, 0),
  upperbound: between(1, 30),
  "counter.value": between(-9, 99),
  "numbers.element": between(0, KEYS_PER_KIND),
  "string.payload": payload(0, 1),
  "list.payload": payload(1, 1),
  "set.payload": payload(2, 1),
  "hash.payload": payload(4, 2),

  bit: between(0, 1),
  "bitmap.value": between(0, 1),
  "bitmap.offset": (draw) => (draw.random.chance(0.8) ? draw.integer(0, 40) : `${draw.size() * 8}`),
  encoding: oneOf("u1", "u5", "i8", "i33", "u63"),
  "hll.element": between(0, 9_999),

  score: quarters,
  weight: between(1, 3),
  min: bound(["", "("], between(-5, 3), "-inf"),
  max: bound(["", "("], between(2, 10), "+inf"),
  "lex.score": oneOf("0"),
  "lex.min": bound(["[", "("], element, "-"),
  "lex.max": bound(["[", "("], element, "+"),

  longitude: ({ random }) => (13 + random.fraction()).toFixed(5),
  latitude: ({ random }) => (52 + random.fraction()).toFixed(5),
  radius: between(20, 90_000),
  width: between(20, 90_000),
  height: between(20, 90_000),

  id: streamId,
  "next-id": oneOf("1-*"),
  "last-id": (draw) => `1-${draw.round * 100}`,
  "read-id": oneOf("0", "0", "1-2", "$"),
  "group-id": oneOf(">", ">", ">", "0"),
  "stream.start": bound([""], streamId, "-"),
  "stream.end": bound([""], streamId, "+"),
  group: ({ random }) => (random.chance(0.95) ? "g0" : "g1"),
  "any-group": oneOf("g0", "g1", "g1"),
  consumer: oneOf("c0", "c1"),
  "min-idle-time": oneOf("0", "0", "0", `${DAY_SECONDS * 1_000}`),
  "entries-read": between(0, 3),
  maxcount: between(150, 300),
  maxsize: between(1, 2_000),
  tries: between(1, 2),
  pid: oneOf("p0", "p1"),
  // An idempotent ID expires, so only the commands of one pipeline share it.
  iid: (draw) => `${draw.round}:${draw.integer(0, 1)}`,
  "idmp-duration": between(DAY_SECONDS - 1, DAY_SECONDS),
  "idmp-maxsize": between(1, 100),

  document: jsonDocument,
  root: oneOf("$"),
  path: oneOf("$", "$.inner", "$..n", "$.list", ".inner", "$.list[0]", "$.*", "$.added"),
  "inner-path": oneOf("$.inner.n", "$.list[0]", "$.added", "$.list[?(@>1)]"),
  "number-path": oneOf("$.n", "$..n", ".n"),
  "text-path": oneOf("$.text", "$..text", ".text"),
  "flag-path": oneOf("$.flag", "$..flag", ".flag"),
  "array-path": oneOf("$.list", "$..list", ".list"),
  "json.value": oneOf("1", "2.5", '"text"', "null", "[1,2]", '{"n":3}'),
  "json-text": oneOf('"a"', '"more text"'),
  indent: oneOf("\t"),
  newline: oneOf("\n"),
  space: oneOf(" "),

  owner: oneOf("first", "first", "second"),
  "lease-ms": oneOf(`${DAY_SECONDS * 1_000}`),
  "max-burst": oneOf("3"),
  period: oneOf(`${DAY_SECONDS}`),
  quantity: between(0, 2),
};

/** Returns the source of the argument with this name, in a command for keys of `kind`. */
export function sourceOf(name: string, kind: Kind): Source | undefined {
  return /^-?\d/.test(name) ? () => name : (SOURCES[`${kind}.${name}`] ?? SOURCES[name]);
}
