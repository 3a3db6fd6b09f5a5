// Tests the payloads that DUMP writes, and the payloads that RESTORE accepts and rejects.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester, type TestArgument } from "../testing/command-tester.ts";
import { fill, storedValueOf, type TestValue, inOrder } from "../testing/fill.ts";
import {
  bytesOf,
  joined,
  listpackOf,
  PAYLOAD_CASES,
  payloadOf,
  stringOf,
  ziplistOf,
} from "../testing/payloads.ts";
import { failure, type CommandCase, runLines, SYNTAX, NOT_INTEGER } from "../testing/run-lines.ts";
import { OK } from "../testing/reply-recorder.ts";

const BAD_FORMAT = "ERR Bad data format";
const BAD_FOOTER = "ERR DUMP payload version or checksum are wrong";
const BUSY = "-BUSYKEY Target key name already exists.";
const BAD_TTL = "-ERR Invalid TTL value, must be >= 0";
const BAD_IDLE_TIME = "-ERR Invalid IDLETIME value, must be >= 0";
const BAD_FREQUENCY = "-ERR Invalid FREQ value, must be >= 0 and <= 255";
const SAFE_MAX = 9_007_199_254_740_991;

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

const many = (count: number, name: (at: number) => string): string[] =>
  Array.from({ length: count }, (_, at) => name(at));
const HELLO = payloadOf(bytesOf("00 05 'hello'"));
const LIST = payloadOf(bytesOf("01 01 01 'a'"));

describe("RESTORE reads", () => {
  test.each(PAYLOAD_CASES)("$name", ({ body, holds }) => {
    expect(tester.run("restore", "k", 0, payloadOf(body))).toEqual(OK);
    expect(inOrder(storedValueOf(tester, "k"))).toEqual(inOrder(holds));
    expect(tester.run("pttl", "k")).toBe(-1);
  });

  test.each([1, 6, 9, 10, 11])("version %d", (version) => {
    expect(tester.run("restore", "k", 0, payloadOf(bytesOf("00 00"), version))).toEqual(OK);
  });

  test("the output of DUMP, for values of any size", () => {
    const fillings: TestValue[] = [{ type: "string", value: "x".repeat(70_000) }];
    for (const count of [1, 2, 127, 300, 5000]) {
      const words = many(count, (at) => `${"w".repeat(at % 90)}${at}`);
      const integers = many(count, (at) => String((at - 100) * 77_777));
      for (const names of [words, integers]) {
        fillings.push(
          { type: "list", elements: names },
          { type: "set", members: names },
          { type: "hash", pairs: names.map((name, at) => [name, names[count - 1 - at]!]) },
          { type: "zset", pairs: names.map((name, at) => [name, at / 8 - 3]) },
        );
      }
    }
    fillings.push({ type: "list", elements: ["", "y".repeat(9000), "z".repeat(20_000), "1", ""] });
    for (const filling of fillings) {
      fill(tester, "k", filling);
      const payload = Buffer.from(tester.run("dump", "k") as string, "latin1");
      expect(tester.run("restore", "copy", 0, payload, "REPLACE")).toEqual(OK);
      expect(inOrder(storedValueOf(tester, "copy"))).toEqual(inOrder(filling));
    }
  });
});

describe("field expiration times", () => {
  const FIRST = "887be5cf8b010000";
  const forms: [string, Uint8Array][] = [
    ["a hash", bytesOf(`18 ${FIRST} 03 01 01'a' 01'1' 00 01'b' 01'2' 43e9 01'c' 01'3'`)],
    [
      "a hash in a listpack",
      joined(
        `19 ${FIRST}`,
        stringOf(
          listpackOf(
            ...["81'a'", "01", `f4 ${FIRST}`, "81'c'", "03", "f4 707fe5cf8b010000"],
            ...["81'b'", "02", "00"],
          ),
        ),
      ),
    ],
    [
      "a hash from a Redis release candidate",
      bytesOf("16 03 810000018bcfe57b88 01'a' 01'1' 00 01'b' 01'2' 810000018bcfe57f70 01'c' 01'3'"),
    ],
  ];

  test.each(forms)("are read from %s", (_name, body) => {
    expect(tester.run("restore", "k", 0, payloadOf(body, 12))).toEqual(OK);
    expect(tester.run("hmget", "k", "a", "b", "c")).toEqual(["1", "2", "3"]);
    expect(tester.run("hpttl", "k", "FIELDS", "3", "a", "b", "c")).toEqual([5000, -1, 6000]);
  });

  test("are dumped for hashes of any size, and expired fields are omitted", () => {
    for (const count of [3, 800]) {
      for (let at = 0; at < count; at++) tester.run("hset", "h", `f${at}`, at);
      tester.run("hpexpire", "h", 100, "FIELDS", 1, "f0");
      tester.run("hpexpire", "h", 2000, "FIELDS", 1, "f1");
      tester.run("hpexpire", "h", 2 ** 40, "FIELDS", 1, "f2");
      tester.advance(1000);
      const payload = Buffer.from(tester.run("dump", "h") as string, "latin1");
      expect(payload[0]).toBe(24);
      expect(tester.run("restore", "k", 0, payload, "REPLACE")).toEqual(OK);
      expect(tester.run("hlen", "k")).toBe(count - 1);
      const ttls = [-2, 1000, 2 ** 40 - 1000];
      expect(tester.run("hpttl", "k", "FIELDS", 3, "f0", "f1", "f2")).toEqual(ttls);
      tester.advance(1000);
      // Fields that expired between DUMP and RESTORE are omitted too.
      expect(tester.run("restore", "k", 0, payload, "REPLACE")).toEqual(OK);
      expect(tester.run("hlen", "k")).toBe(count - 2);
    }
  });

  test.each([
    ["before 1970", "18 ffffffffffffffff 01 01 01'a' 01'1'"],
    ["beyond the maximum", "16 01 81 0001000000000000 01'a' 01'1'"],
    ["that is not a number", joined(`19 ${FIRST}`, stringOf(listpackOf("81'a'", "01", "81'x'")))],
    ["that is missing", joined(`19 ${FIRST}`, stringOf(listpackOf("81'a'", "01")))],
  ])("a time %s is rejected", (_name, body) => {
    const payload = payloadOf(typeof body === "string" ? bytesOf(body) : body);
    expect(tester.run("restore", "k", 0, payload)).toEqual(failure(BAD_FORMAT));
  });
});

describe("DUMP writes", () => {
  test.each<[string, TestValue, string]>([
    ["a string", { type: "string", value: "12" }, "00 02 '12'"],
    ["a long string", { type: "string", value: "x".repeat(64) }, `00 4040 '${"x".repeat(64)}'`],
    [
      "a list",
      { type: "list", elements: ["a", "-1", "1000000000000"] },
      "12 8000000001 02 8000000017 17000000 0300 8161 02 dfff 02 f40010a5d4e8000000 09 ff",
    ],
    ["a set", { type: "set", members: ["a"] }, "02 01 01'a'"],
    ["a hash", { type: "hash", pairs: [["f", "v"]] }, "04 01 01'f' 01'v'"],
    ["a sorted set", { type: "zset", pairs: [["m", 1.5]] }, "05 01 01'm' 000000000000f83f"],
  ])("%s", (_name, filling, notation) => {
    fill(tester, "k", filling);
    const payload = Buffer.from(tester.run("dump", "k") as string, "latin1");
    expect(payload.toString("hex")).toBe(Buffer.from(payloadOf(bytesOf(notation))).toString("hex"));
  });

  test("null for a missing key", () => {
    expect(runLines(tester, [["DUMP k", null]])).toEqual([]);
  });
});

describe("RESTORE", () => {
  const cases: Record<string, CommandCase[]> = {
    "sets a relative or an absolute TTL": [
      [["RESTORE", "a", 1000, HELLO], "+OK"],
      ["PTTL a", 1000],
      [["RESTORE", "b", 1_700_000_005_000, LIST, "ABSTTL"], "+OK"],
      ["PTTL b", 5000],
      [["RESTORE", "c", "9223372036854775807", LIST], "+OK"],
      ["PEXPIRETIME c", SAFE_MAX],
      [["RESTORE", "d", "9223372036854775807", HELLO, "ABSTTL"], "+OK"],
      ["PEXPIRETIME d", SAFE_MAX],
    ],
    "does not create a key that has already expired": [
      [["RESTORE", "a", 1, HELLO, "ABSTTL"], "+OK"],
      ["EXISTS a", 0],
      ["SET a 1", "+OK"],
      [["RESTORE", "a", 1_700_000_000_000, LIST, "absttl", "replace"], "+OK"],
      ["EXISTS a", 0],
    ],
    "keeps an existing key unless REPLACE is given": [
      ["SET a 1 EX 100", "+OK"],
      [["RESTORE", "a", 0, LIST], BUSY],
      [["RESTORE", "a", "x", LIST], BUSY],
      [["RESTORE", "a", 0, "x"], BUSY],
      ["GET a", "1"],
      [["RESTORE", "a", 0, LIST, "replace"], "+OK"],
      ["TYPE a", "+list"],
      ["TTL a", -1],
      [["RESTORE", "a", 0, HELLO, "REPLACE"], "+OK"],
      ["GET a", "hello"],
    ],
    "validates and ignores IDLETIME and FREQ": [
      [["RESTORE", "a", 0, HELLO, "IDLETIME", 0], "+OK"],
      [["RESTORE", "b", 0, HELLO, "FREQ", 255, "ABSTTL"], "+OK"],
      [["RESTORE", "c", 0, HELLO, "idletime", "9223372036854775807", "IDLETIME", 1], "+OK"],
      [["RESTORE", "d", 0, HELLO, "IDLETIME", -1], BAD_IDLE_TIME],
      [["RESTORE", "d", 0, HELLO, "IDLETIME", "9223372036854775808"], NOT_INTEGER],
      [["RESTORE", "d", 0, HELLO, "IDLETIME"], SYNTAX],
      [["RESTORE", "d", 0, HELLO, "FREQ", 256], BAD_FREQUENCY],
      [["RESTORE", "d", 0, HELLO, "FREQ", -1], BAD_FREQUENCY],
      [["RESTORE", "d", 0, HELLO, "FREQ", "01"], NOT_INTEGER],
      [["RESTORE", "d", 0, HELLO, "FREQ"], SYNTAX],
      [["RESTORE", "d", 0, HELLO, "FREQ", 1, "IDLETIME", 1], SYNTAX],
      [["RESTORE", "d", 0, HELLO, "IDLETIME", 1, "FREQ", 1], SYNTAX],
      [["RESTORE", "d", 0, HELLO, "__proto__"], SYNTAX],
      [["RESTORE", "d", 0, HELLO, ""], SYNTAX],
      ["EXISTS d", 0],
    ],
    "validates the TTL before the payload": [
      [["RESTORE", "a", -1, "x"], BAD_TTL],
      [["RESTORE", "a", "-9223372036854775808", "x"], BAD_TTL],
      [["RESTORE", "a", "9223372036854775808", "x"], NOT_INTEGER],
      [["RESTORE", "a", "01", "x"], NOT_INTEGER],
      [["RESTORE", "a", " 1", "x"], NOT_INTEGER],
      [["RESTORE", "a", "", "x"], NOT_INTEGER],
      [["RESTORE", "a", 0], "-ERR wrong number of arguments for 'restore' command"],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );

  test("replaces a key that has expired", () => {
    fill(tester, "k", { type: "set", members: many(500, String) });
    tester.run("pexpire", "k", 10);
    tester.advance(10);
    expect(tester.run("restore", "k", 0, LIST)).toEqual(OK);
    expect(storedValueOf(tester, "k")).toEqual({ type: "list", elements: ["a"] });
  });
});

const corrupt = (name: string, at: number, value: number): Uint8Array => {
  const found = PAYLOAD_CASES.find((each) => each.name === name)!;
  const body = Uint8Array.from(found.body);
  body[at < 0 ? body.length + at : at] = value;
  return body;
};
const ELEVEN_LETTERS = "0b 'abcdefghijk'";

describe("RESTORE rejects", () => {
  test.each<[string, TestArgument]>([
    ["an empty payload", ""],
    ["a payload shorter than a footer", "x".repeat(9)],
    ["a newer version", payloadOf(bytesOf("00 00"), 16)],
    ["an unknown version", payloadOf(bytesOf("00 00"), 65535)],
    ["a wrong checksum", HELLO.map((byte, at) => (at === HELLO.length - 1 ? byte ^ 1 : byte))],
    ["a changed byte in the value", HELLO.map((byte, at) => (at === 2 ? byte ^ 1 : byte))],
    ["a checksum of zeros", HELLO.map((byte, at) => (at < HELLO.length - 8 ? byte : 0))],
  ])("an invalid footer: %s", (_name, payload) => {
    expect(tester.run("restore", "k", 0, payload)).toEqual(failure(BAD_FOOTER));
  });

  test.each<[string, Uint8Array]>([
    ["an empty value", bytesOf("")],
    ["a type without a value", bytesOf("00")],
    ["an unknown type", bytesOf("08 00")],
    ["an expiration opcode instead of a type", bytesOf("fc 0000000000000000 00 00")],
    ["a string that extends beyond the end", bytesOf("00 02 'a'")],
    ["a string that extends into the footer", bytesOf("00 0a")],
    ["trailing bytes after a string", bytesOf("00 01 'ab'")],
    ["a 32-bit length beyond the end", bytesOf("00 80 ffffffff 'a'")],
    ["the maximum 64-bit length", bytesOf("00 81 ffffffffffffffff 'a'")],
    ["a truncated length", bytesOf("00 80 0000")],
    ["an unknown length encoding", bytesOf("00 82 00000001 'a'")],
    ["an unknown string encoding", bytesOf("00 c4 00")],
    ["a truncated integer", bytesOf("00 c2 000000")],
    ["an encoded integer instead of a count", bytesOf("01 c0 01 01'a'")],
    ["more elements than the limit", joined("01 80 01000001", new Uint8Array(2 ** 24 + 1))],
    ["a list without elements", bytesOf("01 00")],
    ["a list with too few elements", bytesOf("01 02 01'a'")],
    ["a list with too many elements", bytesOf("01 01 01'a' 01'b'")],
    ["a huge count", bytesOf("01 81 7fffffffffffffff 01'a'")],
    ["a set with a duplicate member", bytesOf("02 03 01'a' 01'b' 01'a'")],
    ["a set with a duplicate integer", bytesOf("02 02 01'1' c001")],
    ["a hash with a duplicate field", bytesOf("04 02 01'a'00 01'a'01'x'")],
    ["a hash without a value", bytesOf("04 01 01'a'")],
    ["a sorted set with a duplicate member", bytesOf("03 02 01'a'fe 01'a'ff")],
    ["a binary NaN score", bytesOf("05 01 01'a' 000000000000f87f")],
    ["a truncated score", bytesOf("05 01 01'a' 000000")],
    ["a text score with the NaN tag", bytesOf("03 01 01'a' fd")],
    ["a text score that is not a number", bytesOf("03 01 01'a' 03'abc'")],
    ["a truncated text score", bytesOf("03 01 01'a' 04'1.5'")],
    ["a list without nodes", bytesOf("0e 00")],
    ["a list of empty nodes", joined("0e 01", stringOf(ziplistOf()))],
    ["a node of an unknown kind", joined("12 01 03", stringOf(listpackOf("81'a'")))],
    ["a list with a missing node", joined("12 02 02", stringOf(listpackOf("81'a'")))],
    ["a set in an empty listpack", joined("14", stringOf(listpackOf()))],
    ["a listpack with a duplicate member", joined("14", stringOf(listpackOf("81'1'", "01")))],
    ["a listpack with a field and no value", joined("10", stringOf(listpackOf("81'a'")))],
    ["a listpack with a non-numeric score", joined("11", stringOf(listpackOf("81'a'", "81'b'")))],
    ["a listpack with a NaN score", joined("11", stringOf(listpackOf("81'a'", "83'nan'")))],
    ["a listpack with a member and no score", joined("11", stringOf(listpackOf("81'a'")))],
    ["a listpack with only a header", bytesOf("10 06 06000000 0000")],
    ["a listpack with a wrong size", corrupt("a hash in a listpack", 2, 0x12)],
    ["a listpack with a wrong count", corrupt("a hash in a listpack", 6, 5)],
    ["a listpack without its end", corrupt("a hash in a listpack", -1, 0)],
    ["a listpack with a wrong back length", corrupt("a hash in a listpack", 10, 3)],
    ["a listpack with an overlong string", corrupt("a hash in a listpack", 8, 0xbf)],
    ["a listpack with an unknown tag", corrupt("a hash in a listpack", 8, 0xf5)],
    ["a listpack with an early end tag", corrupt("a hash in a listpack", 8, 0xff)],
    ["a ziplist with a wrong size", corrupt("a hash in a ziplist", 2, 0)],
    ["a ziplist with a wrong tail offset", corrupt("a hash in a ziplist", 6, 0)],
    ["a ziplist with a wrong count", corrupt("a hash in a ziplist", 10, 5)],
    ["a ziplist without its end", corrupt("a hash in a ziplist", -1, 0xfe)],
    ["a ziplist with a wrong previous size", corrupt("a hash in a ziplist", 15, 9)],
    ["a ziplist with an unknown tag", corrupt("a hash in a ziplist", 13, 0xc1)],
    ["an intset of 3-byte integers", corrupt("an intset of two bytes", 2, 3)],
    ["an intset with a wrong count", corrupt("an intset of two bytes", 6, 4)],
    ["an intset out of order", corrupt("an intset of two bytes", 11, 0x7f)],
    ["an intset with a duplicate integer", bytesOf("0b 0c 0200000002000000 01000100")],
    ["an intset without integers", bytesOf("0b 08 0200000000000000")],
    ["a truncated intset", bytesOf("0b 04 02000000")],
    ["a zipmap with a wrong count", corrupt("a zipmap", 2, 3)],
    ["a zipmap without its end", corrupt("a zipmap", -1, 0)],
    ["a zipmap with an overlong value", corrupt("a zipmap", 5, 0x7f)],
    ["a zipmap with a length beyond the end", corrupt("a zipmap", 3, 0xfe)],
    ["a zipmap with too many unused bytes", corrupt("a zipmap", 6, 0xff)],
    ["a compressed string with an impossible size", bytesOf(`00 c3 01 4059 00`)],
    ["a compressed string of 512 MiB", bytesOf("00 c3 03 80 20000000 e0ff00")],
    ["a compressed string with a huge size", bytesOf("00 c3 03 81 00ffffffffffffff e0ff00")],
    ["a compressed string shorter than declared", bytesOf(`00 c3 0c 0c ${ELEVEN_LETTERS}`)],
    ["a compressed string longer than declared", bytesOf("00 c3 04 02 02 'abc'")],
    ["a back reference before the start", bytesOf("00 c3 04 04 00 'a' 2005")],
    ["a truncated compressed string", bytesOf("00 c3 05 05 02 'abc'")],
    ["a truncated back reference", bytesOf("00 c3 03 05 00 'a' 20")],
  ])("an invalid value: %s", (_name, body) => {
    tester.run("set", "k", "kept");
    const before = tester.watch("k");
    expect(tester.run("restore", "k", 0, payloadOf(body), "REPLACE")).toEqual(failure(BAD_FORMAT));
    expect(tester.watch("k")).toEqual(before);
    expect(tester.run("dbsize")).toBe(1);
  });
});
