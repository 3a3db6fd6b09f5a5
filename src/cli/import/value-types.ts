// What an import does with values of each type, by plain commands.
import { itemsOf, textOf } from "../../resp/reply-reader.ts";
import { bytesOf, type Link } from "./link.ts";
import {
  addAll,
  isListOf,
  pagesByCursor,
  pagesByIndex,
  type ValueType,
  type Element,
} from "./pages.ts";
import { released } from "./replay/held-expiries.ts";
import { streams } from "./streams.ts";
import { numberOf } from "../replies.ts";

const strings: ValueType = {
  count: "STRLEN",
  isIndexed: true,
  pages: (link, key, step) =>
    pagesByIndex(step, async (start, end) => {
      const part = bytesOf(await link.ask("GETRANGE", key, start, end));
      return { elements: [[part]], length: part.length };
    }),
  write: async (link, key, { start, elements }) => {
    const part = elements[0]![0]!;
    // The first part makes the key, even when it is empty.
    if (start === 0) await link.ask("SET", key, part);
    else await link.ask("SETRANGE", key, String(start), part);
    return part.length;
  },
  has: async (link, key, { start, end, elements }) => {
    const reply = await link.ask("GETRANGE", key, String(start), String(end));
    const [left, right] = [elements[0]![0]!, bytesOf(reply)];
    return start === 0 ? withoutCount(left).equals(withoutCount(right)) : left.equals(right);
  },
};

/** In a HyperLogLog, PFCOUNT of Redis notes its result behind the first eight bytes. */
function withoutCount(string: Buffer): Buffer {
  if (string.length < 16 || string.toString("latin1", 0, 4) !== "HYLL") return string;
  return Buffer.from(string).fill(0, 8, 16);
}

const lists: ValueType = {
  count: "LLEN",
  isIndexed: true,
  pages: (link, key, step) =>
    pagesByIndex(step, async (start, end) => {
      const elements = itemsOf(await link.ask("LRANGE", key, start, end)).map(bytesOf);
      return { elements: elements.map((element) => [element]), length: elements.length };
    }),
  write: (link, key, { elements }) =>
    addAll(link, "RPUSH", key, elements).then(() => elements.length),
  has: async (link, key, { start, end, elements }) => {
    const reply = await link.ask("LRANGE", key, String(start), String(end));
    return isListOf(reply, elements.flat());
  },
};

const sets: ValueType = {
  count: "SCARD",
  isIndexed: false,
  pages: (link, key, step) => pagesByCursor(link, "SSCAN", key, step),
  write: (link, key, { elements }) => addAll(link, "SADD", key, elements),
  has: async (link, key, { elements }) => {
    const reply = await link.ask("SMISMEMBER", key, ...elements.flat());
    return itemsOf(reply).every((item) => textOf(item) === "1");
  },
};

const sortedSets: ValueType = {
  count: "ZCARD",
  isIndexed: false,
  pages: (link, key, step) => pagesByCursor(link, "ZSCAN", key, step),
  write: (link, key, { elements }) =>
    addAll(
      link,
      "ZADD",
      key,
      elements.map(([member, score]) => [score!, member!]),
    ),
  has: async (link, key, { elements }) => {
    const reply = await link.ask("ZMSCORE", key, ...elements.map(([member]) => member!));
    const scores = itemsOf(reply);
    return elements.every(([, score], at) => {
      return scoreOf(textOf(scores[at])) === scoreOf(score!.toString());
    });
  },
};

/** An element is field, value and, where the field expires, Unix ms as text. */
const hashes: ValueType = {
  count: "HLEN",
  isIndexed: false,
  async *pages(link, key, step) {
    for await (const { start, end, elements } of pagesByCursor(link, "HSCAN", key, step)) {
      const times = await timesOf(link, key, elements);
      const fields = elements.map((field, at) => {
        const time = times[at] ?? 0;
        return time > 0 ? field.concat(Buffer.from(String(time))) : field;
      });
      yield { start, end, elements: fields };
    }
  },
  async write(link, key, { elements }) {
    const plain = elements.map(([field, value]) => [field!, value!]);
    const added = await addAll(link, "HSET", key, plain);
    const timed = elements.filter((field) => field.length > 2);
    await Promise.all(
      timed.map(([field, , time]) => link.ask("HPEXPIREAT", key, time!, "FIELDS", "1", field!)),
    );
    return timed.length === 0 ? added : null;
  },
  async has(link, key, { elements }) {
    const names = elements.map(([field]) => field!);
    const [values, times] = await Promise.all([
      link.ask("HMGET", key, ...names),
      timesOf(link, key, elements),
    ]);
    const isTimeSame = elements.every(([, , time], at) => {
      return Number(time ?? -1) === (times[at] ?? -1);
    });
    return (
      isTimeSame &&
      isListOf(
        values,
        elements.map(([, value]) => value!),
      )
    );
  },
};

/** Unix ms for each field, -1 for those that stay; empty where fields cannot expire. */
async function timesOf(link: Link, key: Buffer, fields: readonly Element[]): Promise<number[]> {
  const names = fields.map(([field]) => field!);
  const count = String(names.length);
  const reply = await link.askIfThere("HPEXPIRETIME", key, "FIELDS", count, ...names);
  const times = reply === null ? [] : itemsOf(reply).map(numberOf);
  return link.isHeld ? times.map(released) : times;
}

/** By the name that TYPE gives. */
export const valueTypes: ReadonlyMap<string, ValueType> = new Map([
  ["string", strings],
  ["list", lists],
  ["set", sets],
  ["zset", sortedSets],
  ["hash", hashes],
  ["stream", streams],
]);

/** Releases write the same score with more digits or fewer. NaN: there is none. */
export function scoreOf(text: string): number {
  if (text === "") return Number.NaN;
  return text.endsWith("inf") ? Number(text.replace("inf", "Infinity")) : Number(text);
}
