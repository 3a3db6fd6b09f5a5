// Tests OBJECT and MEMORY USAGE.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { fill, type TestValue } from "../testing/fill.ts";
import { failure, type CommandCase, runLines, SYNTAX, NOT_INTEGER } from "../testing/run-lines.ts";
import { RecordType } from "../../storage/keyspace.ts";
import { AccessClocks } from "../../storage/records/access-clocks.ts";

const NO_FREQUENCY =
  "-ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that " +
  "when switching between policies at runtime LRU and LFU data will take some time to adjust.";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

const many = (count: number, name: (at: number) => string): string[] =>
  Array.from({ length: count }, (_, at) => name(at));
const string = (value: string): TestValue => ({ type: "string", value });
const list = (elements: string[]): TestValue => ({ type: "list", elements });
const set = (members: string[]): TestValue => ({ type: "set", members });
const hash = (names: string[], value = "v"): TestValue => ({
  type: "hash",
  pairs: names.map((name) => [name, value]),
});
const sortedSet = (names: string[]): TestValue => ({
  type: "zset",
  pairs: names.map((name) => [name, 1]),
});
const LONG = "x".repeat(64);

test("OBJECT IDLETIME and FREQ report the eviction data, and do not count as an access", () => {
  const readBoth = (): unknown[] => [
    tester.run("object", "idletime", "k"),
    tester.run("object", "freq", "k"),
  ];
  const noIdleTime = failure(
    "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when " +
      "switching between policies at runtime LRU and LFU data will take some time to adjust.",
  );
  const noFrequency = failure(NO_FREQUENCY.slice(1));
  tester.run("set", "k", "1");
  expect(readBoth()).toEqual([0, noFrequency]);
  const access = new AccessClocks(1);
  tester.keyspace.access = access;
  access.tick(6_400, 1);
  access.reset("recency");
  access.tick(16_500, 1);
  expect([readBoth(), readBoth()]).toEqual([
    [10, noFrequency],
    [10, noFrequency],
  ]);
  access.reset("frequency");
  expect(readBoth()).toEqual([noIdleTime, 5]);
});

describe("OBJECT ENCODING", () => {
  test.each<[string, TestValue, string]>([
    ["an empty string", string(""), "embstr"],
    ["an integer", string("12"), "int"],
    ["the smallest integer", string("-9223372036854775808"), "int"],
    ["the largest integer plus one", string("9223372036854775808"), "embstr"],
    ["digits with leading zeros", string("007"), "embstr"],
    ["44 bytes", string("x".repeat(44)), "embstr"],
    ["45 bytes", string("x".repeat(45)), "raw"],
    ["a short list", list(["a"]), "listpack"],
    ["a list of 8 KiB", list(many(120, () => LONG).concat("x".repeat(141))), "listpack"],
    [
      "a list of 8 KiB and one byte",
      list(many(120, () => LONG).concat("x".repeat(142))),
      "quicklist",
    ],
    ["4092 integers", list(many(4092, () => "1")), "listpack"],
    ["4093 integers", list(many(4093, () => "1")), "quicklist"],
    ["a set of integers", set(many(512, (at) => String(at * 2 ** 40))), "intset"],
    ["a set of too many integers", set(many(513, String)), "hashtable"],
    ["a set of 128 strings", set(many(128, (at) => `${at}x`)), "listpack"],
    ["a set of 129 strings", set(many(129, (at) => `${at}x`)), "hashtable"],
    ["a set with a member of 64 bytes", set([LONG, "1"]), "listpack"],
    ["a set with a member of 65 bytes", set([`${LONG}x`, "1"]), "hashtable"],
    ["a set with one string among integers", set([...many(200, String), "x"]), "hashtable"],
    ["a hash", hash(many(512, String)), "listpack"],
    ["a hash of 513 fields", hash(many(513, String)), "hashtable"],
    ["a hash with a field of 64 bytes", hash([LONG]), "listpack"],
    ["a hash with a field of 65 bytes", hash([`${LONG}x`]), "hashtable"],
    ["a hash with a value of 65 bytes", hash(["f"], `${LONG}x`), "hashtable"],
    ["a sorted set", sortedSet(many(128, String)), "listpack"],
    ["a sorted set of 129 members", sortedSet(many(129, String)), "skiplist"],
    ["a sorted set with a member of 64 bytes", sortedSet([LONG]), "listpack"],
    ["a sorted set with a member of 65 bytes", sortedSet([`${LONG}x`]), "skiplist"],
  ])("%s", (_name, filling, encoding) => {
    fill(tester, "k", filling);
    expect(tester.run("object", "encoding", "k")).toBe(encoding);
  });

  test("a stream", () => {
    tester.putRecord("k", RecordType.stream);
    expect(tester.run("object", "ENCODING", "k")).toBe("stream");
  });
});

const cases: Record<string, CommandCase[]> = {
  "OBJECT on existing and missing keys": [
    ["SET k 1", "+OK"],
    ["OBJECT REFCOUNT k", 1],
    ["OBJECT IDLETIME k", 0],
    ["OBJECT FREQ k", NO_FREQUENCY],
    ["OBJECT ENCODING x", null],
    ["OBJECT REFCOUNT x", null],
    ["OBJECT IDLETIME x", null],
    ["OBJECT FREQ x", null],
    ["OBJECT ENCODING", "-ERR wrong number of arguments for 'object|encoding' command"],
    ["OBJECT FREQ k k", "-ERR wrong number of arguments for 'object|freq' command"],
  ],
  "MEMORY USAGE": [
    ["SET k 1", "+OK"],
    ["MEMORY USAGE x", null],
    ["MEMORY USAGE k", 32],
    ["MEMORY USAGE k SAMPLES 0", 32],
    ["MEMORY USAGE k samples 1 SAMPLES 9223372036854775807", 32],
    ["MEMORY USAGE k SAMPLES -1", SYNTAX],
    ["MEMORY USAGE k SAMPLES -9223372036854775808", SYNTAX],
    ["MEMORY USAGE x SAMPLES 9223372036854775808", NOT_INTEGER],
    ["MEMORY USAGE k SAMPLES 01", NOT_INTEGER],
    ["MEMORY USAGE k SAMPLES", SYNTAX],
    ["MEMORY USAGE k FOO 1", SYNTAX],
    ["MEMORY USAGE", "-ERR wrong number of arguments for 'memory|usage' command"],
  ],
};
test.each(Object.entries(cases))("%s", (_name, lines) =>
  expect(runLines(tester, lines)).toEqual([]),
);

describe("MEMORY USAGE", () => {
  test.each<[string, TestValue]>([
    ["a string", string("x".repeat(1000))],
    ["a string with a dedicated buffer", string("x".repeat(1_000_000))],
    ["a small hash", hash(["f"])],
    ["a list", list(many(20_000, (at) => "x".repeat(at % 50)))],
    ["a list with a long element", list(["x".repeat(300_000), ...many(500, String)])],
    ["a set", set(many(20_000, String))],
    ["a sorted set, which has two trees", sortedSet(many(20_000, String))],
  ])("is exact with SAMPLES 0, and approximate otherwise: %s", (_name, filling) => {
    tester = CommandTester.inMemory();
    const liveBytes = (): number => {
      // Each change frees the garbage of the previous one, so always make the same change last.
      fill(tester, "other", string(""));
      return tester.keyspace.stats().liveBytes;
    };
    fill(tester, "other", string(""));
    fill(tester, "k", string(""));
    const before = liveBytes() - (tester.run("memory", "usage", "k") as number);
    fill(tester, "k", filling);
    const taken = liveBytes() - before;
    const all = tester.run("memory", "usage", "k", "SAMPLES", 0) as number;
    const some = tester.run("memory", "usage", "k") as number;
    expect(all).toBe(taken);
    expect(some).toBeGreaterThan(all * 0.8);
    expect(some).toBeLessThan(all * 1.2);
  });

  test.each([1_024, 1_536, 6_144])("grows little for short fields beside %i bytes", (size) => {
    tester = CommandTester.inMemory();
    const [vector, title] = [
      ["v", "x".repeat(size)],
      ["t", "x".repeat(50)],
    ];
    const usageOf = (...fields: string[][]): number => {
      tester.run("del", "k");
      tester.run("hset", "k", ...fields.flat());
      return tester.run("memory", "usage", "k", "SAMPLES", 0) as number;
    };
    expect(usageOf(vector, title, ["n", "12"]) - usageOf(vector)).toBeLessThan(400);
    expect(usageOf(["a", "12"], vector, ["z", title[1]!]) - usageOf(vector)).toBeLessThan(400);
  });
});
