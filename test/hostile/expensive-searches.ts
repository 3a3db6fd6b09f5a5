// Worst-case documents and queries for search, each close to a limit.
import type { CommandArgs, ExpensiveInput } from "./expensive-inputs.ts";

const list = <Item>(count: number, item: (at: number) => Item): Item[] =>
  Array.from({ length: count }, (_, at) => item(at));
const word = (at: number): string => `w${((at * 7919) % 1_000_003).toString(36)}`;
const words = (count: number, separator = " "): string => list(count, word).join(separator);

const create = (on: string, schema: string): CommandArgs =>
  `FT.CREATE i ON ${on} SCHEMA ${schema}`.split(" ");
const query = (command: string, text: string, options: string): CommandArgs => [
  command,
  "i",
  text,
  ...`${options} DIALECT 3`.trim().split(" "),
];
const search = (text: string, options = "NOCONTENT"): CommandArgs =>
  query("FT.SEARCH", text, options);
const aggregate = (options: string): CommandArgs => query("FT.AGGREGATE", "*", options);

const HASHES = create("HASH", "t TEXT SORTABLE g TAG n NUMERIC");
/** It waits until the earlier writes are indexed. */
const WAIT = search("*");
const LONG_PART = `${"a".repeat(60_000)}b${"a".repeat(60_000)}`;
const ITEMS = JSON.stringify({ n: 0, items: list(10_000, (at) => ({ f0: `${at}`, all: [at] })) });

/** Inputs that block no node for more than 100 ms. */
export const expensiveSearches: readonly ExpensiveInput[] = [
  {
    what: "indexing the largest hashes",
    given: () => [HASHES],
    lines: () => [
      ["HSET", "words", "t", words(100_000)],
      ["HSET", "tags", "g", words(100_000, ",")],
      ["HSET", "word", "t", `${"ay".repeat(500_000)}ing`],
      ["HSET", "accents", "t", "\u00c3\u0089".repeat(500_000)],
      ["HSET", "tag", "g", "\u00c3\u0089".repeat(500_000)],
      ["HSET", "number", "n", "1".repeat(1_000_000)],
      WAIT,
    ],
  },
  {
    what: "indexing a JSON document with many wildcard paths",
    given: () => [
      create("JSON", list(16, (at) => `$.items[*].f${at} AS f${at} TAG`).join(" ")),
      ["JSON.SET", "k", "$", ITEMS],
      WAIT,
    ],
    lines: () => [["JSON.NUMINCRBY", "k", "$.n", "1"], WAIT],
  },
  {
    what: "returning a large JSON document",
    given: () => [create("JSON", "$.n AS n NUMERIC"), ["JSON.SET", "k", "$", ITEMS], WAIT],
    lines: () => [search("*", ""), search("*", "RETURN 1 $..*"), aggregate("LOAD 1 $..*..*")],
  },
  {
    what: "patterns on a long word",
    given: () => [HASHES, ["HSET", "k", "t", "a".repeat(500_000), "g", "a".repeat(500_000)], WAIT],
    lines: () => [
      search(`*${LONG_PART}*`),
      search(`@g:{*${LONG_PART}*}`),
      search(`w'*${"a".repeat(20)}b'`),
      search(`%%%${LONG_PART}%%%`),
      search("a*", "SORTBY t WITHSORTKEYS"),
      search("a*", "HIGHLIGHT SUMMARIZE"),
    ],
  },
  {
    what: "the largest queries",
    given: () => [
      HASHES,
      ...list(2000, (at) => [
        "HSET",
        word(at),
        "t",
        `x x x ${word(at)}`,
        "g",
        word(at),
        "n",
        `${at}`,
      ]),
      WAIT,
    ],
    lines: () => [
      search(words(2000, "|")),
      search(`@g:{${words(2000, "|")}}`),
      search(list(40, (at) => `%%%${word(at)}%%%`).join("|")),
      search(`"${"x ".repeat(500)}"`),
      search("x ".repeat(100), "SLOP 100"),
      search(`${"-(".repeat(400)}x${")".repeat(400)}`),
      search("\u00c3\u0089".repeat(60_000)),
      search("*", `INKEYS 4000 ${words(4000)}`),
      search("*", `RETURN 2000 ${words(2000)} LIMIT 0 20`),
      search("w*", "LIMIT 0 10000 WITHSCORES"),
      aggregate("LOAD * APPLY split(@t,'x') AS w GROUPBY 2 @w @n REDUCE TOLIST 1 @g SORTBY 1 @n"),
      query("KV.FACETS", "*", "FIELDS 2 g n COUNT 10000"),
    ],
  },
  {
    what: "building an index",
    given: () =>
      list(5000, (at) => ["HSET", word(at), "t", list(10, (n) => word(at * 10 + n)).join(" ")]),
    lines: () => [HASHES, WAIT],
  },
];
