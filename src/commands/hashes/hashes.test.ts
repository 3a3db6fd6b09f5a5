// Tests the basic hash commands. The expected replies come from redis-server.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { type CommandCase, runLines, NOT_INTEGER, WRONG_TYPE } from "../testing/run-lines.ts";
import { RecordedMap } from "../testing/reply-recorder.ts";

const OVERFLOW = "-ERR increment or decrement would overflow";
const NO_FIELDS_WORD = "-ERR Mandatory argument FIELDS is missing or not at the right position";
const BAD_FIELD_COUNT = "-ERR Number of fields must be a positive integer";
const OTHER_FIELD_COUNT = "-ERR The `numfields` parameter must match the number of arguments";
const ODD_NAMES = ["", "__proto__", "\0", "\r\n", "constructor", "\xff\xfe", "x".repeat(5000)];

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

function arityError(name: string): string {
  return `-ERR wrong number of arguments for '${name}' command`;
}

describe("HSET, HMSET, HSETNX, HGET, HMGET", () => {
  const cases: Record<string, CommandCase[]> = {
    "count new fields": [
      ["HSET h a 1 b 2 a 3", 2],
      ["HSET h a 4 c 5", 1],
      ["HMGET h a b c d a", ["4", "2", "5", null, "4"]],
      ["HLEN h", 3],
      ["TYPE h", "+hash"],
      ["HMSET h a 5 d 6", "+OK"],
      ["HGET h a", "5"],
      ["HGET h d", "6"],
      ["HGET h e", null],
    ],
    "HSETNX sets once": [
      ["HSETNX h a 1", 1],
      ["HSETNX h a 2", 0],
      ["HSETNX h b 2", 1],
      ["HGET h a", "1"],
    ],
    "a missing key is an empty hash": [
      ["HGET none a", null],
      ["HMGET none a b", [null, null]],
      ["HGETALL none", new RecordedMap([])],
      ["HKEYS none", []],
      ["HVALS none", []],
      ["HLEN none", 0],
      ["HSTRLEN none a", 0],
      ["HEXISTS none a", 0],
      ["HDEL none a", 0],
      ["EXISTS none", 0],
    ],
    "preserve the TTL": [
      ["HSET h a 1", 1],
      ["EXPIRE h 100", 1],
      ["HSET h b 1", 1],
      ["TTL h", 100],
    ],
    arity: [
      ["HSET h a", arityError("hset")],
      ["HSET h a 1 b", arityError("hset")],
      ["HMSET h a 1 b", arityError("hmset")],
      ["HMSET h", arityError("hmset")],
      ["HSET s a 1 b", arityError("hset")],
      ["EXISTS h", 0],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );

  test("accept arbitrary bytes as fields and values", () => {
    for (const name of ODD_NAMES) expect(tester.run("hset", name, name, `${name}!`)).toBe(1);
    for (const name of ODD_NAMES) {
      expect(tester.run("hset", "all", name, `${name}!`)).toBe(1);
      expect(tester.run("hget", name, name)).toBe(`${name}!`);
      expect(tester.run("hstrlen", name, name)).toBe(name.length + 1);
    }
    expect(tester.run("hmget", "all", ...ODD_NAMES)).toEqual(ODD_NAMES.map((name) => `${name}!`));
    expect(tester.run("hdel", "all", ...ODD_NAMES, "more")).toBe(ODD_NAMES.length);
  });

  test("overwrite values with values of any length, in small and large hashes", () => {
    for (const fields of [3, 400]) {
      for (const length of [0, 1, 127, 128, 0, 200, 1, 20_000, 0, 16_384, 2, 300, 0]) {
        for (let field = 0; field < fields; field++) {
          tester.run("hset", "h", `n${field}`, "v".repeat((length * ((field % 3) + 1)) / 2));
        }
        const all = tester.run("hgetall", "h") as RecordedMap;
        const lengths = new Map(all.pairs.map(([name, value]) => [name, (value as string).length]));
        expect(lengths.size).toBe(fields);
        for (let field = 0; field < fields; field++) {
          expect(lengths.get(`n${field}`)).toBe(Math.floor((length * ((field % 3) + 1)) / 2));
        }
      }
      tester.run("del", "h");
    }
  });
});

describe("HDEL and HGETDEL", () => {
  const cases: Record<string, CommandCase[]> = {
    "delete the key with its last field": [
      ["HSET h a 1 b 2 c 3", 3],
      ["HDEL h a a x", 1],
      ["HDEL h b c b", 2],
      ["EXISTS h", 0],
    ],
    "HGETDEL replies with what it removes": [
      ["HSET h a 1 b 2 c 3", 3],
      ["HGETDEL h FIELDS 3 a x a", ["1", null, null]],
      ["hgetdel h fields 3 b c b", ["2", "3", null]],
      ["EXISTS h", 0],
      ["HGETDEL h FIELDS 1 a", [null]],
    ],
    "HGETDEL checks its count": [
      ["HSET h a 1", 1],
      ["HGETDEL h FIELD 1 a", NO_FIELDS_WORD],
      ["HGETDEL h FIELDS 0 a", BAD_FIELD_COUNT],
      ["HGETDEL h FIELDS -1 a", BAD_FIELD_COUNT],
      ["HGETDEL h FIELDS x a", BAD_FIELD_COUNT],
      ["HGETDEL h FIELDS 01 a", BAD_FIELD_COUNT],
      ["HGETDEL h FIELDS 9223372036854775808 a", BAD_FIELD_COUNT],
      ["HGETDEL h FIELDS 9223372036854775807 a", OTHER_FIELD_COUNT],
      ["HGETDEL h FIELDS 2 a", OTHER_FIELD_COUNT],
      ["HGETDEL h FIELDS 1 a b", OTHER_FIELD_COUNT],
      ["HGETDEL h FIELDS 1", arityError("hgetdel")],
      ["HGET h a", "1"],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("HGETALL, HKEYS, HVALS", () => {
  test.each([1, 20, 1000])("return all %d fields", (count) => {
    const names = Array.from({ length: count }, (_, place) => `n${place}`);
    tester.run("hset", "h", ...names.flatMap((name) => [name, `v${name}`]));
    const all = tester.run("hgetall", "h") as RecordedMap;
    expect(all.pairs.map(([name]) => name)).toEqual(tester.run("hkeys", "h"));
    expect(all.pairs.map(([, value]) => value)).toEqual(tester.run("hvals", "h"));
    const shown = all.pairs.map(([name]) => name as string);
    expect(shown.toSorted()).toEqual(names.toSorted());
    expect(tester.run("hmget", "h", ...shown)).toEqual(shown.map((name) => `v${name}`));
  });
});

describe("HINCRBY", () => {
  const cases: Record<string, CommandCase[]> = {
    "counts from 0, in 64 bits": [
      ["HINCRBY h a 5", 5],
      ["HINCRBY h a -7", -2],
      ["HGET h a", "-2"],
      ["HINCRBY h b 9007199254740993", 9_007_199_254_740_993n],
      ["HINCRBY h b 1", 9_007_199_254_740_994n],
      ["HINCRBY h b -9007199254740994", 0],
      ["HINCRBY h c 9223372036854775807", 9_223_372_036_854_775_807n],
      ["HINCRBY h c 1", OVERFLOW],
      ["HINCRBY h c -9223372036854775807", 0],
      ["HINCRBY h c -9223372036854775808", -9_223_372_036_854_775_808n],
      ["HINCRBY h c -1", OVERFLOW],
      ["HGET h c", "-9223372036854775808"],
      ["HSET h d 9007199254740991", 1],
      ["HINCRBY h d 1", 9_007_199_254_740_992n],
    ],
    "treats a missing field as 0, regardless of adjacent fields": [
      ["HSET h a x b 9 c y d z", 4],
      ["HINCRBY h e 9223372036854775807", 9_223_372_036_854_775_807n],
      ["HINCRBY h f -9223372036854775808", -9_223_372_036_854_775_808n],
    ],
    "rejects non-integers": [
      ["HSET h a x b 01 c 1.5 e 9223372036854775808", 4],
      [["HSET", "h", "d", " 1"], 1],
      ["HINCRBY h a 1", "-ERR hash value is not an integer"],
      ["HINCRBY h b 1", "-ERR hash value is not an integer"],
      ["HINCRBY h c 1", "-ERR hash value is not an integer"],
      ["HINCRBY h d 1", "-ERR hash value is not an integer"],
      ["HINCRBY h e 1", "-ERR hash value is not an integer"],
      ["HINCRBY h new x", NOT_INTEGER],
      ["HINCRBY h new 1.5", NOT_INTEGER],
      ["HINCRBY h new 01", NOT_INTEGER],
      [["HINCRBY", "h", "new", ""], NOT_INTEGER],
      ["HINCRBY h new 9223372036854775808", NOT_INTEGER],
      ["HINCRBY h new -9223372036854775809", NOT_INTEGER],
      ["HEXISTS h new", 0],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("HINCRBYFLOAT", () => {
  const cases: Record<string, CommandCase[]> = {
    "adds as INCRBYFLOAT does": [
      ["HINCRBYFLOAT h a 10.50", "10.5"],
      ["HINCRBYFLOAT h a 0.1", "10.6"],
      ["HINCRBYFLOAT h a -5", "5.6"],
      ["HSET h a 5.0e3", 0],
      ["HINCRBYFLOAT h a 2.0e2", "5200"],
      ["HGET h a", "5200"],
      ["HINCRBYFLOAT h b 0", "0"],
    ],
    "rejects non-numbers": [
      ["HSET h a x b inf", 2],
      ["HINCRBYFLOAT h a 1", "-ERR hash value is not a float"],
      ["HINCRBYFLOAT h b 1", "-ERR increment would produce NaN or Infinity"],
      ["HINCRBYFLOAT h c x", "-ERR value is not a valid float"],
      ["HINCRBYFLOAT h c nan", "-ERR value is not a valid float"],
      [["HINCRBYFLOAT", "h", "c", ""], "-ERR value is not a valid float"],
      ["HINCRBYFLOAT h c inf", "-ERR value is NaN or Infinity"],
      ["HINCRBYFLOAT h c -inf", "-ERR value is NaN or Infinity"],
      ["HEXISTS h c", 0],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

test.each([
  "HSET s a 1",
  "HMSET s a 1",
  "HSETNX s a 1",
  "HGET s a",
  "HMGET s a",
  "HGETALL s",
  "HDEL s a",
  "HGETDEL s FIELD x y",
  "HLEN s",
  "HSTRLEN s a",
  "HEXISTS s a",
  "HKEYS s",
  "HVALS s",
  "HINCRBY s a 1",
  "HINCRBYFLOAT s a 1",
  "HRANDFIELD s",
  "HRANDFIELD s 0",
  "HRANDFIELD s 5 WITHVALUES",
  "HSCAN s 0 COUNT 0",
])("%s rejects a string key", (line) => {
  expect(
    runLines(tester, [
      ["SET s 1", "+OK"],
      [line, WRONG_TYPE],
      ["GET s", "1"],
    ]),
  ).toEqual([]);
});

test("reads count keyspace hits and misses, but writes do not", () => {
  tester.run("hset", "h", "a", "1");
  for (const name of ["hgetall", "hkeys", "hvals", "hlen", "hrandfield"]) {
    tester.run(name, "h");
    tester.run(name, "none");
  }
  for (const name of ["hget", "hmget", "hstrlen", "hexists"]) {
    tester.run(name, "h", "x");
    tester.run(name, "none", "x");
  }
  tester.run("hscan", "h", "0");
  tester.run("hscan", "none", "0");
  tester.run("hdel", "none", "a");
  tester.run("hincrby", "h", "a", "1");
  expect([tester.context.hits, tester.context.misses]).toEqual([10, 10]);
});
