// Defines how an import reads, writes and compares each value type in pages, with ordinary
// commands.
import { itemsOf, textOf } from "../resp/reply-reader.ts";
import { stagingKeyLost } from "./staging-key.ts";
import { ELEMENT_EXPIRY_COMMANDS, type ElementExpiryCommands } from "./element-expiry-commands.ts";
import { bytesOf, type ServerLink } from "./server-link.ts";
import {
  addAll,
  callIfSupported,
  isListOf,
  pagesByCursor,
  pagesByIndex,
  type ValueType,
  type ValueElement,
  type ValuePage,
  type PagedCopy,
} from "./pages.ts";
import { realExpiry } from "./replay/deferred-expiries.ts";
import { isSameDocument, isSameString } from "./same-value.ts";
import { streams } from "./streams.ts";
import { numberOf } from "../client/replies.ts";

/** A type whose values consist of their pages and nothing else. */
interface PlainType extends Omit<ValueType, "copy"> {
  /** @returns The increase of the count, or null if elements may expire during the copy. */
  readonly write: (link: ServerLink, key: Buffer, page: ValuePage) => Promise<number | null>;
}

/** What HPEXPIRETIME and its relatives return for an element that does not exist. */
const MISSING = -2;

const strings: PlainType = {
  countCommand: "STRLEN",
  isIndexed: true,
  pages: (link, key, pageSize) =>
    pagesByIndex(pageSize, async (start, end) => {
      const part = bytesOf(await link.call("GETRANGE", key, start, end));
      return { elements: [[part]], length: part.length };
    }),
  write: async (link, key, { start, elements }) => {
    const part = elements[0]![0]!;
    // The first page creates the key, even if the string is empty.
    if (start === 0) await link.call("SET", key, part);
    else await link.call("SETRANGE", key, String(start), part);
    return part.length;
  },
  has: async (link, key, { start, end, elements }) => {
    const reply = await link.call("GETRANGE", key, String(start), String(end));
    const [left, right] = [elements[0]![0]!, bytesOf(reply)];
    return start === 0 ? isSameString(left, right) : left.equals(right);
  },
};

const lists: PlainType = {
  countCommand: "LLEN",
  isIndexed: true,
  pages: (link, key, pageSize) =>
    pagesByIndex(pageSize, async (start, end) => {
      const elements = itemsOf(await link.call("LRANGE", key, start, end)).map(bytesOf);
      return { elements: elements.map((element) => [element]), length: elements.length };
    }),
  write: (link, key, { elements }) =>
    addAll(link, "RPUSH", key, elements).then(() => elements.length),
  has: async (link, key, { start, end, elements }) => {
    const reply = await link.call("LRANGE", key, String(start), String(end));
    return isListOf(reply, elements.flat());
  },
};

const sets: PlainType = {
  countCommand: "SCARD",
  isIndexed: false,
  pages: (link, key, pageSize) => pagesByCursor(link, "SSCAN", key, pageSize),
  write: (link, key, { elements }) => addAll(link, "SADD", key, elements),
  has: async (link, key, { elements }) => {
    const reply = await link.call("SMISMEMBER", key, ...elements.flat());
    return itemsOf(reply).every((item) => textOf(item) === "1");
  },
};

const sortedSets: PlainType = {
  countCommand: "ZCARD",
  isIndexed: false,
  pages: (link, key, pageSize) => pagesByCursor(link, "ZSCAN", key, pageSize),
  write: (link, key, { elements }) =>
    addAll(
      link,
      "ZADD",
      key,
      elements.map(([member, score]) => [score!, member!]),
    ),
  has: async (link, key, { elements }) => {
    const reply = await link.call("ZMSCORE", key, ...elements.map(([member]) => member!));
    const scores = itemsOf(reply);
    return elements.every(([, score], at) => {
      return scoreOf(textOf(scores[at])) === scoreOf(score!.toString());
    });
  },
};

const hashes: PlainType = {
  countCommand: "HLEN",
  isIndexed: false,
  pages: (link, key, pageSize) => pagesByCursor(link, "HSCAN", key, pageSize),
  write: (link, key, { elements }) => addAll(link, "HSET", key, elements),
  has: async (link, key, { elements }) =>
    isListOf(
      await link.call("HMGET", key, ...elements.map(([field]) => field!)),
      elements.map(([, value]) => value!),
    ),
};

/**
 * Adds element expiration to a type. An element that expires gets its Unix ms as an extra string.
 * @param parts The number of strings per element, without that time.
 */
function withElementExpiry(
  plain: PlainType,
  parts: number,
  times: ElementExpiryCommands,
): PlainType {
  const untimed = (page: ValuePage): ValuePage => ({
    ...page,
    elements: page.elements.map((element) => element.slice(0, parts)),
  });
  return {
    ...plain,
    expiryIndex: parts,
    async *pages(link, key, pageSize) {
      for await (const page of plain.pages(link, key, pageSize)) {
        const found = await timesOf(link, times, key, page.elements);
        const elements = page.elements.flatMap((element, at) => {
          const time = found[at] ?? 0;
          // The element expired between the two reads. Without its expiration, it would live
          // forever.
          if (time === MISSING) return [];
          return [time > 0 ? element.concat(Buffer.from(String(time))) : element];
        });
        if (elements.length > 0) yield { ...page, elements };
      }
    },
    async write(link, key, page) {
      const added = await plain.write(link, key, untimed(page));
      const timed = page.elements.filter((element) => element.length > parts);
      const { write, keyword } = times;
      await Promise.all(
        timed.map((element) => link.call(write, key, element[parts]!, keyword, "1", element[0]!)),
      );
      return timed.length === 0 ? added : null;
    },
    async has(link, key, page) {
      const [hasAll, found] = await Promise.all([
        plain.has(link, key, untimed(page)),
        timesOf(link, times, key, page.elements),
      ]);
      const isTimeSame = (element: ValueElement, at: number): boolean =>
        Number(element[parts] ?? -1) === (found[at] ?? -1);
      return hasAll && page.elements.every(isTimeSame);
    },
  };
}

/** Returns Unix ms per element, or -1 for no expiration. Empty if the server lacks the command. */
async function timesOf(
  link: ServerLink,
  { read, keyword }: ElementExpiryCommands,
  key: Buffer,
  elements: readonly ValueElement[],
): Promise<number[]> {
  const names = elements.map(([name]) => name!);
  const reply = await callIfSupported(link, read, key, keyword, String(names.length), ...names);
  const times = reply === null ? [] : itemsOf(reply).map(numberOf);
  return link.hasDeferredExpiries ? times.map(realExpiry) : times;
}

/** A document is always one page. It is marked as indexed so that no count is compared. */
const documents: PlainType = {
  countCommand: "EXISTS",
  isIndexed: true,
  async *pages(link, key) {
    const reply = await link.call("JSON.GET", key);
    if (reply.kind === "bulk") yield { start: 0, end: 0, elements: [[bytesOf(reply)]] };
  },
  write: (link, key, { elements }) =>
    link.call("JSON.SET", key, "$", elements[0]![0]!).then(() => 1),
  async has(link, key, { elements }) {
    const reply = await link.call("JSON.GET", key);
    return reply.kind === "bulk" && isSameDocument(elements[0]![0]!, reply.bytes);
  },
};

function copiedByPages(type: PlainType): ValueType {
  const copy = async (job: PagedCopy): Promise<void> => {
    const { source, target, key, pageSize, staging, endPage } = job;
    let count: number | null = 0;
    for await (const page of type.pages(source, key, pageSize)) {
      if (page.elements.length === 0) continue;
      const added = await type.write(target, staging.name, page);
      count = count === null || added === null ? null : count + added;
      if (type.expiryIndex !== undefined) {
        for (const element of page.elements)
          staging.recordFieldExpiry(Number(element[type.expiryIndex] ?? 0));
      }
      await endPage(page.elements);
    }
    if (count !== null && numberOf(await target.call(type.countCommand, staging.name)) !== count) {
      throw stagingKeyLost();
    }
  };
  return { ...type, copy };
}

/** The supported types by name, as TYPE returns it. */
export const valueTypes: ReadonlyMap<string, ValueType> = new Map([
  ["string", copiedByPages(strings)],
  ["list", copiedByPages(lists)],
  ["set", copiedByPages(withElementExpiry(sets, 1, ELEMENT_EXPIRY_COMMANDS.set))],
  ["zset", copiedByPages(withElementExpiry(sortedSets, 2, ELEMENT_EXPIRY_COMMANDS.zset))],
  ["hash", copiedByPages(withElementExpiry(hashes, 2, ELEMENT_EXPIRY_COMMANDS.hash))],
  ["stream", streams],
  ["ReJSON-RL", copiedByPages(documents)],
]);

/** Parses a score, which releases format with different numbers of digits. NaN if it is absent. */
export function scoreOf(text: string): number {
  if (text === "") return Number.NaN;
  return text.endsWith("inf") ? Number(text.replace("inf", "Infinity")) : Number(text);
}
