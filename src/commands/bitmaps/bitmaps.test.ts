// Tests the bitmap commands. The expected replies come from redis-server, except for the operations
// that Redis 8.2 added.
import { beforeEach, describe, expect, test } from "vitest";
import { RecordType } from "../../storage/keyspace.ts";
import { CommandTester } from "../testing/command-tester.ts";
import {
  type CommandCase,
  runLines,
  caseRunner,
  SYNTAX,
  NOT_INTEGER,
  WRONG_TYPE,
} from "../testing/run-lines.ts";

const BAD_OFFSET = "-ERR bit offset is not an integer or out of range";
const BAD_BIT = "-ERR bit is not an integer or out of range";
const BAD_TYPE =
  "-ERR Invalid bitfield type. Use something like i16 u8. " +
  "Note that u64 is not supported but i64 is.";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

const testCases = caseRunner(() => tester);

/** Arguments that are not valid bit offsets. */
const INVALID_OFFSETS = [
  "-1",
  "4294967296",
  "9007199254740993",
  "9223372036854775807",
  "9223372036854775808",
  "-9223372036854775808",
  "01",
  " 1",
  "1 ",
  "+1",
  "-0",
  "x",
  "",
];

describe("SETBIT and GETBIT", () => {
  testCases({
    "set, grow and read": [
      ["SETBIT k 7 1", 0],
      ["GET k", "\x01"],
      ["SETBIT k 7 0", 1],
      ["SETBIT k 0 1", 0],
      ["SETBIT k 17 1", 0],
      ["GET k", "\x80\0\x40"],
      ["GETBIT k 0", 1],
      ["GETBIT k 1", 0],
      ["GETBIT k 17", 1],
      ["GETBIT k 24", 0],
      ["GETBIT k 4294967295", 0],
      ["GETBIT missing 3", 0],
    ],
    "clearing a bit also grows the string": [
      ["SETBIT k 20 0", 0],
      ["GET k", "\0\0\0"],
    ],
    "the TTL is preserved": [
      ["SET k abc EX 10", "+OK"],
      ["SETBIT k 7 0", 1],
      ["SETBIT k 100 1", 0],
      ["TTL k", 10],
      ["STRLEN k", 13],
    ],
    "bad bits": ["2", "-1", "x", '""', "01", "9223372036854775807"].map((bit): CommandCase => [
      `SETBIT k 0 ${bit}`,
      BAD_BIT,
    ]),
    "bad offsets": INVALID_OFFSETS.flatMap((offset): CommandCase[] => [
      [["SETBIT", "k", offset, 1], BAD_OFFSET],
      [["SETBIT", "k", offset, "x"], BAD_OFFSET],
      [["GETBIT", "k", offset], BAD_OFFSET],
    ]),
  });

  test("triggers WATCH if the string grows, but not if the bit is unchanged", () => {
    tester.run("setbit", "k", 5, 1);
    const watched = tester.watch("k");
    tester.run("setbit", "k", 5, 1);
    expect(tester.exec(watched, ["get", "k"])).toEqual(["\x04"]);
    tester.run("setbit", "k", 9, 0);
    expect(tester.exec(watched, ["get", "k"])).toEqual(tester.exec(watched));
  });

  test("restores a bit when its transaction is rolled back", () => {
    tester.run("set", "k", "\0".repeat(1000));
    tester.keyspace.begin();
    tester.run("setbit", "k", 77, 1);
    tester.keyspace.rollback();
    expect(tester.run("bitcount", "k")).toBe(0);
  });
});

describe("BITCOUNT", () => {
  testCases({
    ranges: [
      ["SET k foobar", "+OK"],
      ["BITCOUNT k", 26],
      ["BITCOUNT k 0 0", 4],
      ["BITCOUNT k 1 1", 6],
      ["BITCOUNT k 0 -1 BYTE", 26],
      ["BITCOUNT k 5 30 BIT", 17],
      ["BITCOUNT k 1 1 BIT", 1],
      ["BITCOUNT k -2 -1 bit", 1],
      ["BITCOUNT k 5 3 BIT", 0],
      ["BITCOUNT k -1 -2", 0],
      ["BITCOUNT k -100 -200", 0],
      ["BITCOUNT k -200 -100", 4],
      ["BITCOUNT k 6 10", 0],
      ["BITCOUNT k -9223372036854775808 9223372036854775807", 26],
      ["BITCOUNT missing", 0],
      ["BITCOUNT missing 0 -1 BIT", 0],
      ['SET k ""', "+OK"],
      ["BITCOUNT k 0 -1", 0],
    ],
    "rejects invalid arguments even if the key is missing": [
      ["BITCOUNT k 0 1 BIT x", SYNTAX],
      ["BITCOUNT k 0 1 BITS", SYNTAX],
      ["BITCOUNT k 0 x BITS", NOT_INTEGER],
      ["BITCOUNT k x 0", NOT_INTEGER],
      ["BITCOUNT k 0 9223372036854775808", NOT_INTEGER],
    ],
  });

  test("matches a simple loop for ranges of many offsets and lengths", () => {
    const bytes = Buffer.from(Array.from({ length: 300 }, (_, at) => (at * 89 + 7) % 256));
    tester.run("set", "k", bytes);
    const bits = [...bytes].map((byte) => byte.toString(2).padStart(8, "0")).join("");
    const ones = (text: string): number => text.replaceAll("0", "").length;
    for (let from = 0; from < 80; from++) {
      const to = 2400 - 1 - from * 29;
      expect(tester.run("bitcount", "k", from, to, "BIT")).toBe(ones(bits.slice(from, to + 1)));
      expect(tester.run("bitcount", "k", from, from + 50)).toBe(
        ones(bits.slice(from * 8, (from + 51) * 8)),
      );
    }
  });

  test("counts the bits of a string that is longer than a block", () => {
    tester.run("set", "k", Buffer.alloc(100_001, 0xff));
    expect(tester.run("bitcount", "k")).toBe(800_008);
    expect(tester.run("bitcount", "k", 3, 100_000 * 8, "BIT")).toBe(799_998);
  });
});

describe("BITPOS", () => {
  testCases({
    "finds the first 0 or 1 bit": [
      [["SET", "k", "\xff\xf0\x00"], "+OK"],
      ["BITPOS k 0", 12],
      ["BITPOS k 1", 0],
      ["BITPOS k 1 2", -1],
      ["BITPOS k 0 2", 16],
      ["BITPOS k 0 0 0", -1],
      ["BITPOS k 0 0 0 BYTE", -1],
      ["BITPOS k 1 11 23 BIT", 11],
      ["BITPOS k 1 12 23 BIT", -1],
      ["BITPOS k 0 3 11 BIT", -1],
      ["BITPOS k 0 3 12 BIT", 12],
      ["BITPOS k 0 -12 -1 BIT", 12],
      ["BITPOS k 0 5 3", -1],
      ["BITPOS k 1 -100 100", 0],
    ],
    "finds a zero past the end of an all-ones string, unless an end is given": [
      [["SET", "k", "\xff\xff\xff"], "+OK"],
      ["BITPOS k 0", 24],
      ["BITPOS k 0 1", 24],
      ["BITPOS k 0 0 -1", -1],
      ["BITPOS k 0 3", -1],
      ["BITPOS k 0 0 -1 BIT", -1],
    ],
    "handles missing keys and empty strings": [
      ["BITPOS missing 0", 0],
      ["BITPOS missing 1", -1],
      ["BITPOS missing 0 5 7 BIT", 0],
      ['SET k ""', "+OK"],
      ["BITPOS k 0", -1],
      ["BITPOS k 1", -1],
    ],
    "rejects invalid arguments": [
      ["BITPOS k 2", "-ERR The bit argument must be 1 or 0."],
      ["BITPOS k -1 x", "-ERR The bit argument must be 1 or 0."],
      ["BITPOS k x", NOT_INTEGER],
      ["BITPOS k 0 x", NOT_INTEGER],
      ["BITPOS k 0 0 x", NOT_INTEGER],
      ["BITPOS k 0 0 x BITS", SYNTAX],
      ["BITPOS k 0 x 0 BITS", NOT_INTEGER],
      ["BITPOS k 0 x 0 BIT more", SYNTAX],
    ],
  });

  test("finds a bit at any offset in a long string", () => {
    for (const at of [0, 1, 7, 8, 31, 32, 33, 1000, 4095, 799_999]) {
      for (const [fill, bit] of [
        [0, 1],
        [0xff, 0],
      ] as const) {
        const bytes = Buffer.alloc(100_000, fill);
        bytes[at >>> 3]! ^= 0x80 >>> (at & 7);
        tester.run("set", "k", bytes);
        expect(tester.run("bitpos", "k", bit)).toBe(at);
        expect(tester.run("bitpos", "k", bit, at, -1, "BIT")).toBe(at);
        expect(tester.run("bitpos", "k", bit, at + 1, -1, "BIT")).toBe(-1);
      }
    }
  });
});

describe("BITOP", () => {
  const A = "\x00\x0f\x55\xff\x01\x02\x03\x04\x05";
  const B = "\xff\x3c\x0f\xff\x10";
  const C = "\x80\x81";
  testCases({
    "pads shorter strings with zeros": [
      [["MSET", "a", A, "b", B, "c", C], "+OK"],
      ["BITOP AND d a b", 9],
      ["GET d", "\x00\x0c\x05\xff\x00\0\0\0\0"],
      ["BITOP OR d a b c", 9],
      ["GET d", "\xff\xbf\x5f\xff\x11\x02\x03\x04\x05"],
      ["BITOP XOR d a b c", 9],
      ["GET d", "\x7f\xb2\x5a\x00\x11\x02\x03\x04\x05"],
      ["BITOP not d a", 9],
      ["GET d", "\xff\xf0\xaa\x00\xfe\xfd\xfc\xfb\xfa"],
      ["BITOP AND d a", 9],
      [["GET", "d"], A],
    ],
    "supports the operations of Redis 8.2": [
      [["MSET", "a", A, "b", B, "c", C], "+OK"],
      ["BITOP DIFF d a b c", 9],
      ["GET d", "\x00\x02\x50\x00\x01\x02\x03\x04\x05"],
      ["BITOP DIFF1 d a b c", 9],
      ["GET d", "\xff\xb0\x0a\x00\x10\0\0\0\0"],
      ["BITOP ANDOR d a b c", 9],
      ["GET d", "\x00\x0d\x05\xff\x00\0\0\0\0"],
      ["BITOP ONE d a b c", 9],
      ["GET d", "\x7f\xb2\x5a\x00\x11\x02\x03\x04\x05"],
      ["BITOP ONE d a a a b", 9],
      ["GET d", "\xff\x30\x0a\x00\x10\0\0\0\0"],
      ["BITOP ONE d c", 2],
      ["GET d", C],
    ],
    "accepts a source as the destination, and clears its TTL": [
      [["SET", "a", "\x0f", "EX", "10"], "+OK"],
      [["SET", "b", "\x3c\x01"], "+OK"],
      ["BITOP XOR a a b a a", 2],
      ["GET a", "\x33\x01"],
      ["TTL a", -1],
      ["BITOP NOT b b", 2],
      ["GET b", "\xc3\xfe"],
    ],
    "deletes the destination if all sources are empty": [
      ["SET d 1", "+OK"],
      ['SET e ""', "+OK"],
      ["BITOP OR d e missing", 0],
      ["EXISTS d", 0],
      ["BITOP NOT d missing", 0],
      ["SET a x", "+OK"],
      ["BITOP AND d a missing", 1],
      ["GET d", "\0"],
    ],
    "rejects invalid arguments": [
      ["BITOP NAND d a b", SYNTAX],
      ["BITOP __proto__ d a b", SYNTAX],
      ["BITOP NOT d a b", "-ERR BITOP NOT must be called with a single source key."],
      ["BITOP diff d a", "-ERR BITOP DIFF must be called with at least two source keys."],
      ["BITOP DIFF1 d a", "-ERR BITOP DIFF1 must be called with at least two source keys."],
      ["BITOP ANDOR d a", "-ERR BITOP ANDOR must be called with at least two source keys."],
    ],
  });

  test("rejects a source of another type, but replaces such a destination", () => {
    tester.putRecord("l", RecordType.list);
    expect(
      runLines(tester, [
        ["SET a x", "+OK"],
        ["BITOP OR d a l", WRONG_TYPE],
        ["EXISTS d", 0],
        ["BITOP OR l a", 1],
        ["GET l", "x"],
      ]),
    ).toEqual([]);
  });

  test("combines values that span several blocks", () => {
    const sources = [40_000, 16_384, 70_001].map((length, place) =>
      Buffer.from(Array.from({ length }, (_, at) => (at * 31 + place * 97 + (at >>> 8)) & 0xff)),
    );
    sources.forEach((bytes, place) => tester.run("set", `s${place}`, bytes));
    const at = (place: number, index: number): number => sources[place]![index] ?? 0;
    const combined = (combine: (x: number, y: number, z: number) => number): string =>
      Buffer.from(
        sources[2]!.map((_, index) => combine(at(0, index), at(1, index), at(2, index))),
      ).toString("latin1");
    const operations: [string, (x: number, y: number, z: number) => number][] = [
      ["AND", (x, y, z) => x & y & z],
      ["OR", (x, y, z) => x | y | z],
      ["XOR", (x, y, z) => x ^ y ^ z],
      ["DIFF", (x, y, z) => x & ~(y | z)],
      ["DIFF1", (x, y, z) => ~x & (y | z)],
      ["ANDOR", (x, y, z) => x & (y | z)],
      ["ONE", (x, y, z) => (x & ~y & ~z) | (~x & y & ~z) | (~x & ~y & z)],
    ];
    for (const [name, combine] of operations) {
      expect(tester.run("bitop", name, "d", "s0", "s1", "s2")).toBe(70_001);
      expect(tester.run("get", "d") === combined(combine)).toBe(true);
    }
  });
});

describe("BITFIELD", () => {
  testCases({
    "get, set and add": [
      ["BITFIELD k", []],
      ["EXISTS k", 0],
      ["BITFIELD k SET u8 0 255 GET u4 4 GET i8 0", [0, 15, -1]],
      ["BITFIELD k INCRBY u2 100 1 GET u4 0", [1, 15]],
      ["STRLEN k", 13],
      ["BITFIELD k SET i5 #3 -3 GET i5 15 GET u5 #3", [0, -3, 29]],
      ["BITFIELD k get u8 4294967288 GET i64 1000", [0, 0]],
      ["BITFIELD missing GET u63 5", [0]],
      ["EXISTS missing", 0],
    ],
    "64 bits, exact": [
      ["BITFIELD k SET i64 3 -9223372036854775808", [0]],
      ["BITFIELD k GET i64 3 GET u63 3", [-9223372036854775808n, 4611686018427387904n]],
      ["BITFIELD k INCRBY i64 3 -1", [9223372036854775807n]],
      ["BITFIELD k SET i64 3 -9007199254740993", [9223372036854775807n]],
      ["BITFIELD k INCRBY i64 3 1", [-9007199254740992n]],
      ["BITFIELD k INCRBY i64 3 1", [-9007199254740991]],
      ["BITFIELD k SET u63 0 9223372036854775807 INCRBY u63 0 1", [1152358554653425664n, 0]],
    ],
    "overflow: wrap": [
      ["BITFIELD k SET u8 0 257 GET u8 0", [0, 1]],
      ["BITFIELD k SET u8 0 -1 GET u8 0", [1, 255]],
      ["BITFIELD k INCRBY u8 0 10", [9]],
      ["BITFIELD k INCRBY u8 0 -10", [255]],
      ["BITFIELD k SET i8 0 127 INCRBY i8 0 1", [-1, -128]],
      ["BITFIELD k INCRBY i8 0 -1", [127]],
      ["BITFIELD k SET i1 0 1 GET i1 0", [0, -1]],
      ["BITFIELD k INCRBY i33 0 9223372036854775807", [-33554433]],
    ],
    "overflow: sat": [
      ["BITFIELD k OVERFLOW SAT SET u8 0 300 GET u8 0", [0, 255]],
      ["BITFIELD k OVERFLOW sat SET u8 0 -1 GET u8 0", [255, 255]],
      ["BITFIELD k OVERFLOW SAT INCRBY u8 0 -300", [0]],
      ["BITFIELD k OVERFLOW SAT SET i8 0 200 INCRBY i8 0 -300", [0, -128]],
      ["BITFIELD k OVERFLOW SAT SET i1 0 1 GET i1 0", [-1, 0]],
      ["BITFIELD k OVERFLOW SAT INCRBY i64 0 9223372036854775807", [9223372036854775807n]],
      ["BITFIELD k OVERFLOW SAT INCRBY i64 0 1", [9223372036854775807n]],
      ["BITFIELD k OVERFLOW SAT INCRBY u63 0 9223372036854775807", [9223372036854775807n]],
    ],
    "overflow: fail, then wrap": [
      [
        "BITFIELD k OVERFLOW FAIL SET u2 0 4 INCRBY u2 0 3 INCRBY u2 0 1 GET u2 0",
        [null, 3, null, 3],
      ],
      ["BITFIELD k OVERFLOW FAIL OVERFLOW WRAP INCRBY u2 0 1", [0]],
      ["BITFIELD new OVERFLOW FAIL SET u2 0 4", [null]],
      ["GET new", "\0"],
    ],
    "rejects bad types": ["u64", "i65", "u0", "i0", "u", "", "x8", "I8", "u08", "u 8"].map(
      (type): CommandCase => [["BITFIELD", "k", "GET", type, "x"], BAD_TYPE],
    ),
    "a type ends at a NUL byte": [[["BITFIELD", "k", "GET", "u8\0x", "0"], [0]]],
    "rejects bad offsets": [...INVALID_OFFSETS, "#-1", "#", "#x", "#01", "#4294967296", "##1"].map(
      (offset): CommandCase => [["BITFIELD", "k", "SET", "u8", offset, "x"], BAD_OFFSET],
    ),
    "rejects invalid arguments": [
      ["BITFIELD k GET u8", SYNTAX],
      ["BITFIELD k SET u8 0", SYNTAX],
      ["BITFIELD k FOO u8 0", SYNTAX],
      ["BITFIELD k OVERFLOW", SYNTAX],
      ["BITFIELD k OVERFLOW FOO", "-ERR Invalid OVERFLOW type specified"],
      ["BITFIELD k SET u8 0 x", NOT_INTEGER],
      ["BITFIELD k SET u8 0 9223372036854775808", NOT_INTEGER],
      ["BITFIELD k SET u8 0 1 GET u8", SYNTAX],
      ["EXISTS k", 0],
      ["BITFIELD_RO k GET u8 0 SET u8 0 1", "-ERR BITFIELD_RO only supports the GET subcommand"],
      ["BITFIELD_RO k GET u8 0 OVERFLOW SAT", [0]],
      // This field ends past 512 MiB, which Redis allows for the last field.
      ["BITFIELD k SET u8 4294967289 1", BAD_OFFSET],
    ],
  });

  test("does not trigger WATCH if the value is unchanged", () => {
    tester.run("set", "k", "abc");
    const watched = tester.watch("k");
    tester.run("bitfield", "k", "SET", "u8", 0, 97, "OVERFLOW", "FAIL", "INCRBY", "u8", 0, 255);
    expect(tester.exec(watched, ["get", "k"])).toEqual(["abc"]);
    tester.run("bitfield", "k", "SET", "u8", 0, 98);
    expect(tester.exec(watched, ["get", "k"])).toEqual(tester.exec(watched));
  });
});

test("all bitmap commands reject a key of another type", () => {
  tester.putRecord("l", RecordType.list);
  const commands = [
    "SETBIT l 0 1",
    "GETBIT l 0",
    "BITCOUNT l",
    "BITPOS l 1",
    "BITOP NOT d l",
    "BITFIELD l GET u8 0",
    "BITFIELD l SET u8 0 1",
    "BITFIELD_RO l GET u8 0",
  ];
  expect(
    runLines(
      tester,
      commands.map((command): CommandCase => [command, WRONG_TYPE]),
    ),
  ).toEqual([]);
});
