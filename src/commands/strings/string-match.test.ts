// Tests the string commands of Redis 8.4: conditions on values and digests, and MSETEX.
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

const BAD_DIGEST = "-ERR must be exactly 16 hexadecimal characters";

/** The digests of "hello" and of the empty string. */
const HELLO = "9555e8555c62dcfd";
const EMPTY = "2d06800538d394c2";
const OTHER = "0123456789abcdef";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

const testCases = caseRunner(() => tester);

describe("SET with IFEQ, IFNE, IFDEQ, IFDNE", () => {
  testCases({
    "a missing key": [
      ["SET k v IFEQ v", null],
      ["SET k v IFDEQ x", null],
      ["EXISTS k", 0],
      ["SET k v IFNE v", "+OK"],
      ["DEL k", 1],
      ["SET k v IFDNE x", "+OK"],
      ["GET k", "v"],
    ],
    "a value that is compared": [
      ["SET k hello", "+OK"],
      ["SET k world IFEQ hell", null],
      ["SET k world IFEQ hellO", null],
      ["SET k world ifeq hello", "+OK"],
      ["SET k v IFNE world", null],
      ["SET k v IFNE hello", "+OK"],
      [["SET", "k", "", "IFEQ", "v"], "+OK"],
      [["SET", "k", "\0\r\n", "IFEQ", ""], "+OK"],
      [["SET", "k", "end", "IFEQ", "\0\r\n"], "+OK"],
    ],
    "a digest that is compared": [
      ["SET k hello", "+OK"],
      [`SET k world IFDEQ ${OTHER}`, null],
      [`SET k world IFDNE ${HELLO}`, null],
      [`SET k hello IFDEQ ${HELLO.toUpperCase()}`, "+OK"],
      ["SET k hello IFDNE xxxxxxxxxxxxxxxx", "+OK"],
      ["SET k v IFDEQ 123", BAD_DIGEST],
      [["SET", "k", "v", "IFDNE", "", "GET"], BAD_DIGEST],
      ["GET k", "hello"],
    ],
    "GET returns the old value even if the condition fails": [
      ["SET k v IFEQ x GET", null],
      ["SET k v IFNE x GET", null],
      ["SET k w IFEQ x GET", "v"],
      ["GET k", "v"],
      ["SET k w GET IFEQ v", "v"],
      ["GET k", "w"],
    ],
    expiry: [
      ["SET k v EX 100", "+OK"],
      ["SET k w IFEQ x EX 10", null],
      ["TTL k", 100],
      ["SET k w EX 10 IFEQ v", "+OK"],
      ["TTL k", 10],
      ["SET k x IFEQ w KEEPTTL", "+OK"],
      ["TTL k", 10],
      ["SET k y IFEQ x", "+OK"],
      ["TTL k", -1],
      ["SET k z IFEQ x EX 0", "-ERR invalid expire time in 'set' command"],
    ],
    "one condition only": [
      ["SET k v IFEQ", SYNTAX],
      ["SET k v IFEQ a IFEQ a", SYNTAX],
      ["SET k v IFEQ a IFNE b", SYNTAX],
      ["SET k v NX IFEQ a", SYNTAX],
      ["SET k v IFEQ a XX", SYNTAX],
      ["SET k v IFDEQ a NX", SYNTAX],
      ["GETEX k IFEQ v", SYNTAX],
      ["EXISTS k", 0],
      // The argument after a condition is a value, even if it looks like an option.
      ["SET k IFEQ IFNE IFEQ", "+OK"],
      ["SET k v EX 5 IFEQ IFEQ", "+OK"],
    ],
  });

  test("rejects a key of another type with each condition", () => {
    tester.putRecord("l", RecordType.list);
    for (const option of ["IFEQ", "IFNE", "IFDEQ", "IFDNE"]) {
      expect(runLines(tester, [[`SET l v ${option} x`, WRONG_TYPE]])).toEqual([]);
    }
  });
});

describe("DIGEST and DELEX", () => {
  testCases({
    DIGEST: [
      ["DIGEST k", null],
      ["SET k hello", "+OK"],
      ["DIGEST k", HELLO],
      [["SET", "k", ""], "+OK"],
      ["DIGEST k", EMPTY],
      ["DIGEST", "-ERR wrong number of arguments for 'digest' command"],
    ],
    "DELEX on a condition": [
      ["SET k hello", "+OK"],
      ["DELEX k IFEQ world", 0],
      ["DELEX k IFNE hello", 0],
      [`DELEX k IFDEQ ${OTHER}`, 0],
      [`DELEX k IFDNE ${HELLO}`, 0],
      ["DELEX k ifeq hello", 1],
      ["EXISTS k", 0],
      ["SET k hello", "+OK"],
      ["DELEX k IFNE world", 1],
      ["SET k hello", "+OK"],
      [`DELEX k IFDEQ ${HELLO.toUpperCase()}`, 1],
      ["SET k hello", "+OK"],
      [`DELEX k IFDNE ${OTHER}`, 1],
      [["SET", "k", ""], "+OK"],
      [["DELEX", "k", "IFEQ", ""], 1],
    ],
    "DELEX without a condition": [
      ["DELEX k", 0],
      ["SET k v", "+OK"],
      ["DELEX k", 1],
      ["EXISTS k", 0],
    ],
    "DELEX validates the condition only if the key exists": [
      ["DELEX k FOO v", 0],
      ["DELEX k IFDEQ 12", 0],
      ["SET k v", "+OK"],
      ["DELEX k FOO v", "-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"],
      ["DELEX k __proto__ v", "-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE"],
      ["DELEX k IFDEQ 123", BAD_DIGEST],
      [`DELEX k IFDNE 0${HELLO}`, BAD_DIGEST],
      ["DELEX k IFEQ", "-ERR wrong number of arguments for 'delex' command"],
      ["DELEX k IFEQ v x", "-ERR wrong number of arguments for 'delex' command"],
      ["EXISTS k", 1],
    ],
  });

  test("DIGEST rejects other types, and DELEX deletes them only without a condition", () => {
    tester.putRecord("l", RecordType.list);
    expect(
      runLines(tester, [
        ["DIGEST l", WRONG_TYPE],
        ["DELEX l IFEQ v", "-ERR Key should be of string type if conditions are specified"],
        ["DELEX l", 1],
      ]),
    ).toEqual([]);
  });
});

describe("MSETEX", () => {
  const COUNT = "-ERR invalid numkeys value";
  const PAIRS = "-ERR wrong number of key-value pairs";
  testCases({
    "sets all with one expiry": [
      ["MSETEX 2 a 1 b 2 EX 10", 1],
      ["MGET a b", ["1", "2"]],
      ["TTL a", 10],
      ["PTTL b", 10_000],
      ["MSETEX 1 a 3", 1],
      ["TTL a", -1],
      ["MSETEX 2 a 4 b 5 KEEPTTL", 1],
      ["TTL a", -1],
      ["TTL b", 10],
      ["MSETEX 1 a x PXAT 1700000005000", 1],
      ["PTTL a", 5000],
      ["MSETEX 2 a 1 a 2", 1],
      ["GET a", "2"],
    ],
    "all or none": [
      ["MSETEX 2 a 1 b 2 NX EX 10", 1],
      ["MSETEX 2 c 1 b 3 NX", 0],
      ["EXISTS c", 0],
      ["MSETEX 2 c 1 b 3 XX", 0],
      ["MSETEX 2 a 5 b 6 EX 20 XX", 1],
      ["MGET a b", ["5", "6"]],
      ["TTL b", 20],
    ],
    "rejects invalid key counts": [
      ...["0", "-1", "2147483648", "9223372036854775808", "-9223372036854775808", "x", "01"].map(
        (count): CommandCase => [`MSETEX ${count} a 1`, COUNT],
      ),
      ["MSETEX 2147483647 a 1", PAIRS],
      ["MSETEX 2 a 1 b", PAIRS],
      ["MSETEX 2 a 1", PAIRS],
      ["MSETEX 1 a", "-ERR wrong number of arguments for 'msetex' command"],
      ["EXISTS a", 0],
    ],
    "rejects invalid options": [
      ["MSETEX 1 a 1 FOO", SYNTAX],
      ["MSETEX 1 a 1 b 2", SYNTAX],
      ["MSETEX 1 a 1 GET", SYNTAX],
      ["MSETEX 1 a 1 IFEQ 1", SYNTAX],
      ["MSETEX 1 a 1 NX XX", SYNTAX],
      ["MSETEX 1 a 1 EX 10 PX 10", SYNTAX],
      ["MSETEX 1 a 1 KEEPTTL EX 10", SYNTAX],
      ["MSETEX 1 a 1 PERSIST", SYNTAX],
      ["MSETEX 1 a 1 EX", SYNTAX],
      ["MSETEX 1 a 1 EX x", NOT_INTEGER],
      ["MSETEX 1 a 1 EX 0", "-ERR invalid expire time in 'msetex' command"],
      ["MSETEX 1 a 1 PX 9223372036854775807", "-ERR invalid expire time in 'msetex' command"],
      ["EXISTS a", 0],
    ],
  });
});
