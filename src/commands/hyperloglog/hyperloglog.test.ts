// Tests the HyperLogLog commands. The expected replies and bytes come from redis-server.
import { beforeEach, describe, expect, test } from "vitest";
import { RecordType } from "../../storage/keyspace.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { runLines, caseRunner, WRONG_TYPE } from "../testing/run-lines.ts";

const NO_HYPERLOGLOG = "-WRONGTYPE Key is not a valid HyperLogLog string value.";
const CORRUPT = "-INVALIDOBJ Corrupted HLL object detected";

/** The header of a sparse value whose cached cardinality is stale. */
const SPARSE = `HYLL\x01${"\0".repeat(10)}\x80`;

/** The value that redis-server 7.0.15 stored for the elements a to g. */
const GOLDEN = "SFlMTAEAAAAAAAAAAAAAgEZtgFYMgEQ8hDiAULGESYyAQm2AQlo=";
const GOLDEN_RUNS =
  "Z:1646 v:1,1 Z:5645 v:1,1 Z:1085 v:2,1 z:57 v:1,1 Z:4274 v:2,1 Z:2445 v:1,1 Z:622 v:1,1 Z:603";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

const testCases = caseRunner(() => tester);

function addMany(key: string, from: number, to: number): void {
  const elements = Array.from({ length: to - from }, (_, place) => `element-${from + place}`);
  tester.run("pfadd", key, ...elements);
}

describe("PFADD and PFCOUNT", () => {
  testCases({
    "report changes and the cardinality": [
      ["PFADD h", 1],
      ["PFADD h", 0],
      ["GET h", `${SPARSE}\x7f\xff`],
      ["PFCOUNT h", 0],
      ["PFADD h a b c d e f g", 1],
      ["PFADD h a b", 0],
      ["PFCOUNT h", 7],
      ["PFCOUNT h missing h", 7],
      ["PFCOUNT missing", 0],
      [["PFADD", "h", "", "\0", "\r\n", "__proto__"], 1],
      ["PFCOUNT h", 11],
    ],
    "produce the same bytes as Redis": [
      ["PFADD h a b c d e f g", 1],
      ["PFDEBUG DECODE h", GOLDEN_RUNS],
      [["GET", "h"], Buffer.from(GOLDEN, "base64").toString("latin1")],
    ],
    "the TTL is preserved": [
      ["PFADD h a", 1],
      ["EXPIRE h 10", 1],
      ["PFADD h b", 1],
      ["TTL h", 10],
      ["PFMERGE h h", "+OK"],
      ["TTL h", 10],
    ],
    "use the cached cardinality of a single key until an element is added": [
      [["SET", "h", `HYLL\x01\0\0\0\x05\0\0\0\0\0\0\0\x7f\xff`], "+OK"],
      ["PFCOUNT h", 5],
      ["PFCOUNT h h", 0],
      ["PFADD h a", 1],
      ["PFCOUNT h", 1],
      [["SET", "h", `HYLL\x01\0\0\0${"\xff".repeat(7)}\x7f\x7f\xff`], "+OK"],
      ["PFCOUNT h", 9223372036854775807n],
    ],
  });

  test.each([100, 1000, 3000, 20_000])("estimate %d elements to within 2 percent", (count) => {
    addMany("h", 0, count);
    expect(Math.abs((tester.run("pfcount", "h") as number) / count - 1)).toBeLessThan(0.02);
  });

  test("convert a sparse value that gets too long to a dense one with equal registers", () => {
    const lengths: number[] = [];
    for (let from = 0; from < 4000; from += 100) {
      addMany("h", from, from + 100);
      lengths.push(tester.run("strlen", "h") as number);
    }
    expect(lengths[0]).toBeLessThan(300);
    expect(Math.max(...lengths.filter((length) => length !== 12_304))).toBeLessThanOrEqual(3000);
    expect(lengths.at(-1)).toBe(12_304);
    tester.run("pfadd", "sparse", "x");
    addMany("early", 0, 1);
    tester.run("pfdebug", "TODENSE", "early");
    addMany("early", 1, 4000);
    expect(tester.run("get", "early")).toEqual(tester.run("get", "h"));
  });

  test("do not trigger WATCH if no register of a dense value changes", () => {
    addMany("h", 0, 4000);
    const watched = tester.watch("h");
    addMany("h", 0, 4000);
    expect(tester.exec(watched, ["strlen", "h"])).toEqual([12_304]);
    addMany("h", 4000, 4100);
    expect(tester.exec(watched, ["strlen", "h"])).toEqual(tester.exec(watched));
  });
});

describe("PFMERGE", () => {
  testCases({
    "merges the sources into the destination": [
      ["PFADD a 1 2 3", 1],
      ["PFADD b 3 4 5", 1],
      ["PFMERGE c a b missing", "+OK"],
      ["PFCOUNT c", 5],
      ["PFCOUNT a b", 5],
      ["PFMERGE a b", "+OK"],
      ["PFCOUNT a", 5],
      ["PFMERGE new", "+OK"],
      ["GET new", `${SPARSE}\x7f\xff`],
    ],
    "produces a dense value if a source is dense": [
      ["PFADD a 1 2 3", 1],
      ["PFADD b 4", 1],
      ["PFDEBUG TODENSE b", 1],
      ["PFMERGE a b", "+OK"],
      ["PFDEBUG ENCODING a", "+dense"],
      ["PFCOUNT a", 4],
    ],
  });

  test("produces the same registers as PFADD, for sparse and dense values", () => {
    for (const [left, right] of [
      [10, 30],
      [300, 900],
      [1000, 4000],
    ] as const) {
      tester.run("del", "a", "b", "all");
      addMany("a", 0, left);
      addMany("b", left, right);
      addMany("all", 0, right);
      tester.run("pfmerge", "a", "b");
      expect(tester.run("pfdebug", "GETREG", "a")).toEqual(tester.run("pfdebug", "GETREG", "all"));
    }
  });
});

describe("an invalid HyperLogLog", () => {
  const values: [string, string, string][] = [
    ["is rejected if it is an ordinary string", "abc", NO_HYPERLOGLOG],
    ["is rejected if it is an empty string", "", NO_HYPERLOGLOG],
    ["is rejected if its header is truncated", "HYLL\x01", NO_HYPERLOGLOG],
    ["is rejected if its encoding is unknown", `HYLL\x02${"\0".repeat(11)}`, NO_HYPERLOGLOG],
    [
      "is rejected if it is dense and has the wrong length",
      `HYLL\0${"\0".repeat(100)}`,
      NO_HYPERLOGLOG,
    ],
    ["is rejected if it has no runs", SPARSE, CORRUPT],
    ["is rejected if it has too few registers", `${SPARSE}\x00`, CORRUPT],
    ["is rejected if it has too many registers", `${SPARSE}\x7f\xff\x00`, CORRUPT],
    ["is rejected if it has many long runs", `${SPARSE}${"\x7f\xff".repeat(200)}\x80`, CORRUPT],
    [
      "is rejected if it is longer than any valid value",
      `${SPARSE}${"\x00".repeat(20_000)}`,
      CORRUPT,
    ],
  ];
  test.each(values)("%s", (_name, value, error) => {
    expect(
      runLines(tester, [
        [["SET", "h", value], "+OK"],
        ["PFCOUNT h", error],
        ["PFCOUNT missing h", error],
        ["PFMERGE other h", error],
        ["PFMERGE h", error],
        ["PFDEBUG GETREG h", error],
        ["EXISTS other", 0],
        [["GET", "h"], value],
      ]),
    ).toEqual([]);
  });

  test("is rejected if no run covers a register, or if the key has another type", () => {
    tester.putRecord("l", RecordType.list);
    expect(
      runLines(tester, [
        [["SET", "h", `${SPARSE}\x00`], "+OK"],
        ["PFADD h a b c d e", CORRUPT],
        [["GET", "h"], `${SPARSE}\x00`],
        ["SET s abc", "+OK"],
        ["PFADD s a", NO_HYPERLOGLOG],
        ["PFADD l a", WRONG_TYPE],
        ["PFCOUNT l", WRONG_TYPE],
        ["PFMERGE l", WRONG_TYPE],
        ["PFDEBUG ENCODING l", WRONG_TYPE],
      ]),
    ).toEqual([]);
  });

  test("has no estimate if real data cannot produce its register values", () => {
    const value = `HYLL\0${"\0".repeat(10)}\x80${"\xff".repeat(12_288)}`;
    tester.run("set", "h", Buffer.from(value, "latin1"));
    expect(tester.run("pfcount", "h")).toBe(-9223372036854775808n);
  });
});

describe("PFDEBUG and PFSELFTEST", () => {
  testCases({
    subcommands: [
      ["PFDEBUG ENCODING h", "-ERR The specified key does not exist"],
      ["PFADD h a", 1],
      ["PFDEBUG encoding h", "+sparse"],
      ["PFDEBUG DECODE h", "Z:12711 v:2,1 Z:3672"],
      ["PFDEBUG FOO h", "-ERR Unknown PFDEBUG subcommand 'FOO'"],
      ["PFDEBUG TODENSE h", 1],
      ["PFDEBUG TODENSE h", 0],
      ["PFDEBUG ENCODING h", "+dense"],
      ["PFDEBUG DECODE h", "-ERR HLL encoding is not sparse"],
      ["PFCOUNT h", 1],
      ["PFSELFTEST", "+OK"],
    ],
  });
});
