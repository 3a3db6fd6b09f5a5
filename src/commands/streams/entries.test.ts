// Tests adding, reading and deleting stream entries. The expected replies are those of
// redis-server.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import {
  type CommandCase,
  runLines,
  caseRunner,
  SYNTAX,
  NOT_INTEGER,
  WRONG_TYPE,
} from "../testing/run-lines.ts";
import { NIL_ARRAY, RecordedMap } from "../testing/reply-recorder.ts";

const INVALID_ID = "-ERR Invalid stream ID specified as stream command argument";
const TOO_SMALL =
  "-ERR The ID specified in XADD is equal or smaller than the target stream top item";
const UNBALANCED =
  "-ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.";
const NOT_OF_GROUP =
  "-ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> " +
  "<consumer> option.";
const MAX = "18446744073709551615";
const NOW = 1_700_000_000_000;

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
});

const testCases = caseRunner(() => tester);

/**
 * Returns entries `from` to `to` of a stream with IDs 1-0, 2-0, ... and the number in field `n`.
 */
function entries(from: number, to: number): [string, [string, string]][] {
  const step = from <= to ? 1 : -1;
  return Array.from({ length: Math.abs(to - from) + 1 }, (_, place) => {
    const number = from + place * step;
    return [`${number}-0`, ["n", String(number)]];
  });
}

function fill(count: number, key = "s"): CommandCase[] {
  return entries(1, count).map(([id, [field, value]]) => [["XADD", key, id, field, value], id]);
}

describe("XADD", () => {
  testCases({
    "generates consecutive IDs from the clock": [
      ["XADD s * a 1", `${NOW}-0`],
      ["XADD s * a 2", `${NOW}-1`],
      ["XADD s * a 3", `${NOW}-2`],
      ["XLEN s", 3],
      ["TYPE s", "+stream"],
    ],
    "keeps IDs increasing when the clock is behind": [
      [`XADD s ${NOW + 5}-7 a 1`, `${NOW + 5}-7`],
      ["XADD s * a 1", `${NOW + 5}-8`],
      [`XADD s ${NOW + 6}-${MAX} a 1`, `${NOW + 6}-${MAX}`],
      ["XADD s * a 1", `${NOW + 7}-0`],
    ],
    "accepts complete IDs and IDs of the form ms-*": [
      ["XADD s 5 a 1", "5-0"],
      ["XADD s 5-* a 1", "5-1"],
      ["XADD s 7-* a 1", "7-0"],
      ["XADD s 6-* a 1", TOO_SMALL],
      [`XADD s 8-${MAX} a 1`, `8-${MAX}`],
      ["XADD s 8-* a 1", TOO_SMALL],
      ["XADD s 9-18446744073709551614 a 1", "9-18446744073709551614"],
      ["XADD s 9-* a 1", `9-${MAX}`],
      ["XADD zero 0-* a 1", "0-1"],
      ["XADD zero 0-0 a 1", "-ERR The ID specified in XADD must be greater than 0-0"],
      ["XADD zero 0-1 a 1", TOO_SMALL],
      ["XADD none 0-0 a 1", "-ERR The ID specified in XADD must be greater than 0-0"],
      ["EXISTS none", 0],
    ],
    "fails after the maximum ID": [
      [`XADD s ${MAX}-${MAX} a 1`, `${MAX}-${MAX}`],
      [
        "XADD s * a 1",
        "-ERR The stream has exhausted the last possible ID, unable to add more items",
      ],
      [
        `XADD s ${MAX}-* a 1`,
        "-ERR The stream has exhausted the last possible ID, unable to add more items",
      ],
      ["XRANGE s - +", [[`${MAX}-${MAX}`, ["a", "1"]]]],
    ],
    "preserves arbitrary bytes and the field order": [
      [["XADD", "s", "1-0", "", "", "\0", "\r\n", "__proto__", "\xff\xfe"], "1-0"],
      [["XADD", "s", "2-0", "f", "x".repeat(70_000)], "2-0"],
      ["XRANGE s 1 1", [["1-0", ["", "", "\0", "\r\n", "__proto__", "\xff\xfe"]]]],
      ["XRANGE s 2 2", [["2-0", ["f", "x".repeat(70_000)]]]],
    ],
    "does not create a stream with NOMKSTREAM": [
      ["XADD s NOMKSTREAM * a 1", null],
      ["EXISTS s", 0],
      ["XADD s 1-0 a 1", "1-0"],
      ["XADD s nomkstream 2-0 a 1", "2-0"],
    ],
    "rejects invalid arguments": [
      ["SET str x", "+OK"],
      ["XADD str * a 1", WRONG_TYPE],
      ["XADD str NOMKSTREAM * a 1", WRONG_TYPE],
      ["XADD s * a", "-ERR wrong number of arguments for 'xadd' command"],
      ["XADD s 1-0 a 1 b", "-ERR wrong number of arguments for 'xadd' command"],
      ["XADD s MAXLEN 5 * a", "-ERR wrong number of arguments for 'xadd' command"],
      ["XADD s NOMKSTREAM MAXLEN 5 MINID", INVALID_ID],
      ["XADD s x a 1", INVALID_ID],
      ["XADD s + a 1", INVALID_ID],
      ["XADD s - a 1", INVALID_ID],
      ["XADD s (5 a 1", INVALID_ID],
      ["XADD s 5-1-2 a 1", INVALID_ID],
      ["XADD s 18446744073709551616 a 1", INVALID_ID],
      ["EXISTS s", 0],
    ],
  });
});

describe("trimming", () => {
  testCases({
    "by length": [
      ...fill(10),
      ["XTRIM s MAXLEN 7", 3],
      ["XTRIM s MAXLEN = 7", 0],
      ["XTRIM s maxlen = 5", 2],
      ["XRANGE s - +", entries(6, 10)],
      ["XADD s MAXLEN 3 11-0 n 11", "11-0"],
      ["XRANGE s - +", entries(9, 11)],
      ["XADD s MAXLEN 0 12-0 n 12", "12-0"],
      ["XLEN s", 0],
      ["EXISTS s", 1],
      ["XADD s 12-0 n 12", TOO_SMALL],
      ["XTRIM s MAXLEN 0", 0],
    ],
    "by ID": [
      ...fill(10),
      ["XTRIM s MINID 4", 3],
      ["XTRIM s MINID = 4-1", 1],
      ["XTRIM s MINID 0", 0],
      ["XADD s MINID 9-5 11-0 n 11", "11-0"],
      ["XRANGE s - +", entries(10, 11)],
      [`XTRIM s MINID ${MAX}-${MAX}`, 2],
      ["XLEN s", 0],
    ],
    "approximate, up to a limit": [
      ...fill(10),
      ["XTRIM s MAXLEN ~ 5 LIMIT 3", 3],
      ["XTRIM s MAXLEN ~ 5 LIMIT 0", 2],
      ["XTRIM s MINID ~ 9 LIMIT 1", 1],
      ["XTRIM s MAXLEN ~ 1", 3],
      ["XRANGE s - +", entries(10, 10)],
    ],
    "of a missing key": [
      ["XTRIM none MAXLEN 0", 0],
      ["EXISTS none", 0],
    ],
    "rejects invalid arguments": [
      ["SET str x", "+OK"],
      ["XTRIM str MAXLEN 0", WRONG_TYPE],
      ["XTRIM s MAXLEN -1", "-ERR The MAXLEN argument must be >= 0."],
      ["XTRIM s MAXLEN a", NOT_INTEGER],
      ["XTRIM s MAXLEN 9223372036854775808", NOT_INTEGER],
      ["XTRIM s MAXLEN 9223372036854775807", 0],
      ["XTRIM s MAXLEN 01", NOT_INTEGER],
      ["XTRIM s MAXLEN =", NOT_INTEGER],
      ["XTRIM s MINID -", INVALID_ID],
      [
        "XTRIM s LIMIT 5",
        "-ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
      ],
      ["XTRIM s LIMIT 0", "-ERR syntax error, XTRIM must be called with a trimming strategy"],
      [
        "XTRIM s MAXLEN 5 LIMIT 5",
        "-ERR syntax error, LIMIT cannot be used without the special ~ option",
      ],
      [
        "XTRIM s MAXLEN = 5 LIMIT 0",
        "-ERR syntax error, LIMIT cannot be used without the special ~ option",
      ],
      ["XTRIM s MAXLEN ~ 5 LIMIT -1", "-ERR The LIMIT argument must be >= 0."],
      ["XTRIM s MAXLEN ~ 5 LIMIT x", NOT_INTEGER],
      [
        "XTRIM s MAXLEN 5 MINID 5",
        "-ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
      ],
      ["XTRIM s MAXLEN 5 NOMKSTREAM", SYNTAX],
      ["XTRIM s MAXLEN 5 x", SYNTAX],
      ["XTRIM s x 5", SYNTAX],
      [
        "XADD s LIMIT 5 1-0 a 1",
        "-ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
      ],
    ],
  });
});

describe("XDEL, XLEN, XSETID", () => {
  testCases({
    "XDEL counts the entries that existed": [
      ...fill(5),
      ["XDEL s 2-0 4 9-9 2-0", 2],
      ["XLEN s", 3],
      ["XRANGE s - +", [...entries(1, 1), ...entries(3, 3), ...entries(5, 5)]],
      ["XDEL s 1 3 5", 3],
      ["XLEN s", 0],
      ["EXISTS s", 1],
      ["XADD s 5-0 a 1", TOO_SMALL],
      ["XDEL none 1", 0],
      ["XLEN none", 0],
    ],
    "XDEL deletes nothing if an ID is invalid": [
      ...fill(2),
      ["XDEL s 1 x", INVALID_ID],
      ["XDEL s 1 -", INVALID_ID],
      ["XLEN s", 2],
      ["XDEL none x", 0],
    ],
    "XSETID sets the last ID": [
      ["XSETID s 5-0", "-ERR no such key"],
      ...fill(3),
      [
        "XSETID s 2-0",
        "-ERR The ID specified in XSETID is smaller than the target stream top item",
      ],
      [
        "XSETID s 10-0 ENTRIESADDED 2",
        "-ERR The entries_added specified in XSETID is smaller than the target stream length",
      ],
      ["XSETID s 10-0 ENTRIESADDED 50 MAXDELETEDID 4-0", "+OK"],
      ["XADD s 10-0 a 1", TOO_SMALL],
      ["XADD s 11-0 a 1", "11-0"],
      [
        "XSETID s 3-0",
        "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
      ],
      [
        "XSETID s 20-0 MAXDELETEDID 20-1",
        "-ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
      ],
      ["XSETID s 20-0 ENTRIESADDED -1", "-ERR entries_added must be positive"],
      ["XSETID s 20-0 ENTRIESADDED a", NOT_INTEGER],
      ["XSETID s 20-0 ENTRIESADDED", SYNTAX],
      ["XSETID s 20-0 x 1", SYNTAX],
      ["XSETID s x", INVALID_ID],
      ["XSETID s +", INVALID_ID],
    ],
    "reject keys of other types": [
      ["SET str x", "+OK"],
      ["XDEL str 1", WRONG_TYPE],
      ["XLEN str", WRONG_TYPE],
      ["XSETID str 1", WRONG_TYPE],
      ["XRANGE str - +", WRONG_TYPE],
      ["XREAD STREAMS str 0", WRONG_TYPE],
    ],
  });
});

describe("XRANGE and XREVRANGE", () => {
  testCases({
    "return the entries between two IDs": [
      ...fill(9),
      ["XRANGE s - +", entries(1, 9)],
      ["XREVRANGE s + -", entries(9, 1)],
      ["XRANGE s 3 5", entries(3, 5)],
      ["XREVRANGE s 5 3", entries(5, 3)],
      ["XRANGE s (3-0 (5-0", entries(4, 4)],
      ["XRANGE s (3-0 5-0", entries(4, 5)],
      ["XREVRANGE s (5-0 (3-0", entries(4, 4)],
      // Without a sequence number, a start defaults to the minimum and an end to the maximum.
      ["XRANGE s (3 (5", entries(4, 5)],
      ["XRANGE s 2-1 4-0", entries(3, 4)],
      ["XRANGE s 5 3", []],
      ["XRANGE s 10 +", []],
      ["XRANGE s - 0", []],
      ["XREVRANGE s - +", []],
      ["XRANGE none - +", []],
      ["XRANGE none - + COUNT 0", []],
    ],
    "return at most COUNT entries": [
      ...fill(9),
      ["XRANGE s - + COUNT 2", entries(1, 2)],
      ["XREVRANGE s + - count 3", entries(9, 7)],
      ["XRANGE s 8 + COUNT 9223372036854775807", entries(8, 9)],
      ["XRANGE s - + COUNT 5 COUNT 1", entries(1, 1)],
      ["XRANGE s - + COUNT 0", NIL_ARRAY],
      ["XRANGE s - + COUNT -1", NIL_ARRAY],
      ["XRANGE s - + COUNT -9223372036854775808", NIL_ARRAY],
    ],
    "reject invalid arguments": [
      ["XRANGE s x +", INVALID_ID],
      ["XRANGE s - x", INVALID_ID],
      ["XRANGE s (- +", INVALID_ID],
      ["XRANGE s ( +", INVALID_ID],
      [`XRANGE s (${MAX}-${MAX} +`, "-ERR invalid start ID for the interval"],
      ["XRANGE s - (0-0", "-ERR invalid end ID for the interval"],
      ["XRANGE s - + COUNT", SYNTAX],
      ["XRANGE s - + x 1", SYNTAX],
      ["XRANGE s - + COUNT a", NOT_INTEGER],
      ["XRANGE s - + COUNT 9223372036854775808", NOT_INTEGER],
      ["XRANGE s - + COUNT 1.5", NOT_INTEGER],
    ],
  });
});

describe("XREAD", () => {
  testCases({
    "returns the entries after an ID": [
      ...fill(4),
      ...fill(2, "t"),
      ["XREAD STREAMS s 2", [["s", entries(3, 4)]]],
      ["XREAD COUNT 1 STREAMS s 2-0", [["s", entries(3, 3)]]],
      ["XREAD COUNT -5 STREAMS s 0", [["s", entries(1, 4)]]],
      [
        "XREAD COUNT 2 STREAMS t none s 1 0 1",
        [
          ["t", entries(2, 2)],
          ["s", entries(2, 3)],
        ],
      ],
      [
        "XREAD STREAMS s s 3 0-5",
        [
          ["s", entries(4, 4)],
          ["s", entries(1, 4)],
        ],
      ],
      ["XREAD STREAMS s 4", NIL_ARRAY],
      ["XREAD STREAMS s $", NIL_ARRAY],
      ["XREAD BLOCK 1 STREAMS s $", NIL_ARRAY],
      ["XREAD STREAMS none 0", NIL_ARRAY],
      [`XREAD STREAMS s ${MAX}-${MAX}`, NIL_ARRAY],
    ],
    "returns the last entry for +": [
      ...fill(4),
      ["XREAD STREAMS s +", [["s", entries(4, 4)]]],
      ["XDEL s 4-0", 1],
      ["XREAD STREAMS s none + +", [["s", entries(3, 3)]]],
      ["XTRIM s MAXLEN 0", 3],
      ["XREAD STREAMS s +", NIL_ARRAY],
    ],
    "rejects invalid arguments": [
      ["XREAD COUNT 1 x", SYNTAX],
      ["XREAD COUNT 1 STREAMS", SYNTAX],
      ["XREAD STREAMS a b 0", UNBALANCED],
      ["XREAD COUNT a STREAMS s 0", NOT_INTEGER],
      ["XREAD BLOCK a STREAMS s 0", "-ERR timeout is not an integer or out of range"],
      ["XREAD BLOCK -1 STREAMS s 0", "-ERR timeout is negative"],
      ["XREAD BLOCK 9223372036854775807 STREAMS s 0", "-ERR timeout is out of range"],
      ["XREAD STREAMS s -", INVALID_ID],
      ["XREAD STREAMS s >", NOT_OF_GROUP],
      [
        "XREAD GROUP g c STREAMS s 0",
        "-ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.",
      ],
      [
        "XREAD NOACK STREAMS s 0",
        "-ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.",
      ],
    ],
  });

  test("returns a map in RESP3", () => {
    runLines(tester, fill(2));
    tester.reply.protocol = 3;
    expect(tester.run("xread", "STREAMS", "s", "1")).toEqual(
      new RecordedMap([["s", entries(2, 2)]]),
    );
  });
});

test("a large stream can be read in both directions, trimmed and copied", () => {
  for (let number = 1; number <= 3000; number++)
    tester.run("xadd", "s", `${number}-0`, "n", number);
  const lines: CommandCase[] = [
    ["XLEN s", 3000],
    ["XRANGE s 1490 1510", entries(1490, 1510)],
    ["XREVRANGE s 1510 1490", entries(1510, 1490)],
    ["XREAD COUNT 5 STREAMS s 2000-0", [["s", entries(2001, 2005)]]],
    ["XREVRANGE s + - COUNT 3", entries(3000, 2998)],
    ["XTRIM s MAXLEN 10", 2990],
    ["XRANGE s - +", entries(2991, 3000)],
    ["COPY s t", 1],
    ["XTRIM s MAXLEN 0", 10],
    ["XRANGE t - +", entries(2991, 3000)],
  ];
  expect(runLines(tester, lines)).toEqual([]);
});
