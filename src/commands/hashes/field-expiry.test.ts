// Tests the commands for the TTL of hash fields. The expected replies are those of Redis 8.4.
import { beforeEach, describe, expect, test } from "vitest";
import { checkStore } from "../../storage/testing/check-store.ts";
import { EXPIRED_FIELDS_MAX } from "../internal/expire-keys.ts";
import { CommandTester } from "../testing/command-tester.ts";
import {
  type CommandCase,
  type ReplyMismatch,
  runLines,
  NOT_INTEGER,
  WRONG_TYPE,
} from "../testing/run-lines.ts";
import { RecordedMap } from "../testing/reply-recorder.ts";

const NEGATIVE = "-ERR invalid expire time, must be >= 0";
const TOO_FEW = "-ERR wrong number of arguments";
const NO_FIELDS = "-ERR missing FIELDS argument";
const TWICE = "-ERR FIELDS keyword specified multiple times";
const START_MS = 1_700_000_000_000;

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

/** Commands with their expected replies. A number advances the clock by that many milliseconds. */
type Script = readonly (CommandCase | number)[];

/** Runs a script, and returns the replies that differ from the expected ones. */
function run(script: Script): ReplyMismatch[] {
  const mismatches: ReplyMismatch[] = [];
  for (const line of script) {
    if (typeof line === "number") tester.advance(line);
    else mismatches.push(...runLines(tester, [line]));
  }
  checkStore(tester.keyspace.store);
  return mismatches;
}

describe("HEXPIRE, HTTL, HPERSIST", () => {
  const cases: Record<string, Script> = {
    "set, return and remove a TTL": [
      ["HSET h a 1 b 2 c 3", 3],
      ["HEXPIRE h 10 FIELDS 2 a x", [1, -2]],
      ["HPEXPIRE h 10500 FIELDS 1 b", [1]],
      ["HTTL h FIELDS 4 a b c x", [10, 11, -1, -2]],
      ["HPTTL h FIELDS 2 b c", [10_500, -1]],
      ["HEXPIRETIME h FIELDS 2 a b", [1_700_000_010, 1_700_000_011]],
      ["HPEXPIRETIME h FIELDS 2 a b", [START_MS + 10_000, START_MS + 10_500]],
      ["HPERSIST h FIELDS 3 a c x", [1, -1, -2]],
      ["HTTL h FIELDS 1 a", [-1]],
      ["HEXPIREAT h 1700000020 FIELDS 1 a", [1]],
      ["HPEXPIREAT h 1700000020001 FIELDS 1 b", [1]],
      ["HPTTL h FIELDS 2 a b", [20_000, 20_001]],
      ["HMGET h a b c", ["1", "2", "3"]],
      ["TTL h", -1],
    ],
    "conditions apply per field, and no TTL counts as infinite": [
      ["HSET h a 1 b 2 c 3", 3],
      ["HEXPIRE h 10 NX FIELDS 1 a", [1]],
      ["HEXPIRE h 20 NX FIELDS 2 a b", [0, 1]],
      ["HEXPIRE h 15 GT FIELDS 3 a b c", [1, 0, 0]],
      ["HEXPIRE h 15 LT FIELDS 3 a b c", [0, 1, 1]],
      ["HPERSIST h FIELDS 1 c", [1]],
      ["HEXPIRE h 30 XX FIELDS 4 a b c x", [1, 1, 0, -2]],
      ["HTTL h FIELDS 3 a b c", [30, 30, -1]],
    ],
    "a past time deletes the field, and the key with its last field": [
      ["HSET h a 1 b 2 c 3", 3],
      ["HEXPIRE h 0 FIELDS 1 a", [2]],
      ["HPEXPIREAT h 1 FIELDS 2 a b", [-2, 2]],
      ["HGETALL h", new RecordedMap([["c", "3"]])],
      ["HEXPIRE h 0 FIELDS 2 c c", [2, -2]],
      ["EXISTS h", 0],
    ],
    "a missing key has no fields": [
      ["HEXPIRE h 10 FIELDS 2 a b", [-2, -2]],
      ["HTTL h FIELDS 1 a", [-2]],
      ["HPERSIST h FIELDS 1 a", [-2]],
      ["EXISTS h", 0],
    ],
    "arguments come in any order": [
      ["HSET h a 1 NX 2 FIELDS 3", 3],
      ["HEXPIRE h 10 FIELDS 1 a NX", [1]],
      ["hexpire h 20 fields 1 a gt", [1]],
      ["HEXPIRE h 10 FIELDS 2 NX FIELDS XX", [0, 0]],
      ["HTTL h FIELDS 2 a NX", [20, -1]],
    ],
    "errors of HEXPIRE": [
      ["HSET h a 1", 1],
      ["HEXPIRE h x FIELDS 1 a", NOT_INTEGER],
      ["HEXPIRE h -1 FIELDS 1 a", NEGATIVE],
      ["HEXPIRE h 70368744178 FIELDS 1 a", "-ERR invalid expire time in 'hexpire' command"],
      [
        "HPEXPIREAT h 70368744177664 FIELDS 1 a",
        "-ERR invalid expire time in 'hpexpireat' command",
      ],
      ["HPEXPIREAT h 70368744177663 FIELDS 1 a", [1]],
      ["HEXPIRE h 1 NX GT FIELDS 1 a", "-ERR Multiple condition flags specified"],
      ["HEXPIRE h 1 FIELDS 0 a", "-ERR Parameter `numFields` should be greater than 0"],
      ["HEXPIRE h 1 FIELDS x a", "-ERR Parameter `numFields` should be greater than 0"],
      ["HEXPIRE h 1 FIELDS 2 a", TOO_FEW],
      ["HEXPIRE h 1 FIELDS 1 a b", "-ERR unknown argument: b"],
      ["HEXPIRE h 1 FIELDS 1 a FIELDS 1 a", TWICE],
      [
        "HEXPIRE h 1 NX NX FIELDS",
        "-ERR FIELDS requires at least numfields and one field argument",
      ],
      ["HEXPIRE h 1 NX NX NX", NO_FIELDS],
      ["HEXPIRE h 1 FIELDS 1", "-ERR wrong number of arguments for 'hexpire' command"],
    ],
    "errors of HTTL and HPERSIST": [
      [
        "HTTL h FIELD 1 a",
        "-ERR Mandatory argument FIELDS is missing or not at the right position",
      ],
      ["HPTTL h FIELDS 0 a", "-ERR Number of fields must be a positive integer"],
      [
        "HPERSIST h FIELDS 2 a",
        "-ERR The `numfields` parameter must match the number of arguments",
      ],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, script) => {
    expect(run(script)).toEqual([]);
  });
});

describe("HGETEX and HSETEX", () => {
  const cases: Record<string, Script> = {
    "HGETEX returns values, and sets or removes their TTL": [
      ["HSET h a 1 b 2", 2],
      ["HGETEX h FIELDS 2 a x", ["1", null]],
      ["HGETEX h EX 10 FIELDS 1 a", ["1"]],
      ["HGETEX h FIELDS 2 b x PX 2500", ["2", null]],
      ["HPTTL h FIELDS 2 a b", [10_000, 2500]],
      ["HGETEX h FIELDS 1 a", ["1"]],
      ["HTTL h FIELDS 1 a", [10]],
      ["HGETEX h PERSIST FIELDS 2 a a", ["1", "1"]],
      ["HGETEX h PXAT 1700000009000 FIELDS 1 b", ["2"]],
      ["HTTL h FIELDS 2 a b", [-1, 9]],
      ["HGETEX h EXAT 1 FIELDS 3 a b a", ["1", "2", null]],
      ["EXISTS h", 0],
      ["HGETEX h EX 10 FIELDS 2 a b", [null, null]],
    ],
    "HSETEX sets with an expiry, keeps or clears it": [
      ["HSETEX h EX 10 FIELDS 2 a 1 b 2", 1],
      ["HTTL h FIELDS 2 a b", [10, 10]],
      ["HSETEX h KEEPTTL FIELDS 2 a 3 c 4", 1],
      ["HSETEX h FIELDS 1 b 5", 1],
      ["HTTL h FIELDS 3 a b c", [10, -1, -1]],
      ["HMGET h a b c", ["3", "5", "4"]],
      ["HSETEX h FIELDS 1 EX 1 PXAT 1700000001000", 1],
      ["HPTTL h FIELDS 1 EX", [1000]],
    ],
    "HSETEX sets all or none": [
      ["HSETEX h FXX FIELDS 1 a 1", 0],
      ["EXISTS h", 0],
      ["HSETEX h FNX FIELDS 2 a 1 b 2", 1],
      ["HSETEX h FNX FIELDS 2 b 3 c 3", 0],
      ["HSETEX h FXX EX 5 FIELDS 2 b 3 c 3", 0],
      ["HSETEX h FIELDS 2 a 4 b 5 EX 5 FXX", 1],
      [
        "HGETALL h",
        new RecordedMap([
          ["a", "4"],
          ["b", "5"],
        ]),
      ],
    ],
    "HSETEX with a past time deletes the fields": [
      ["HSET h a 1 b 2", 2],
      ["HSETEX h EXAT 1 FIELDS 2 a 3 c 4", 1],
      ["HKEYS h", ["b"]],
      ["HSETEX h PX 0 FIELDS 1 b 3", 1],
      ["EXISTS h", 0],
    ],
    errors: [
      [
        "HGETEX h EX 1 PX 1 FIELDS 1 a",
        "-ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified",
      ],
      [
        "HSETEX h EX 1 KEEPTTL FIELDS 1 a 1",
        "-ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified",
      ],
      ["HSETEX h FNX FXX FIELDS 1 a 1", "-ERR Only one of FXX or FNX arguments can be specified"],
      ["HGETEX h KEEPTTL FIELDS 1 a", "-ERR unknown argument: KEEPTTL"],
      ["HSETEX h PERSIST FIELDS 1 a 1", "-ERR unknown argument: PERSIST"],
      ["HGETEX h FIELDS 1 a EX", "-ERR missing expire time"],
      ["HGETEX h EX -1 FIELDS 1 a", NEGATIVE],
      ["HGETEX h EX a FIELDS 1 a", NOT_INTEGER],
      ["HSETEX h EX 70368744178 FIELDS 1 a 1", "-ERR invalid expire time in 'hsetex' command"],
      ["HGETEX h FIELDS 0 a", "-ERR invalid number of fields"],
      ["HSETEX h FIELDS 2 a 1 b", TOO_FEW],
      ["HSETEX h FIELDS 1 a 1 b", "-ERR unknown argument: b"],
      ["HSETEX h FIELDS 1 a 1 FIELDS 1 a 1", TWICE],
      ["HSETEX h EX 1 FNX FIELDS", "-ERR wrong number of arguments for 'hsetex' command"],
      [
        "HGETEX h EX 1 PERSIST",
        "-ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified",
      ],
      ["HSETEX h EX 1 FNX", "-ERR wrong number of arguments for 'hsetex' command"],
      ["HGETEX h PX 1", "-ERR wrong number of arguments for 'hgetex' command"],
      ["EXISTS h", 0],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, script) => {
    expect(run(script)).toEqual([]);
  });
});

describe("an expired field", () => {
  const cases: Record<string, Script> = {
    "is invisible to all commands": [
      ["HSETEX h PX 100 FIELDS 2 a 1 b 2", 1],
      ["HSET h c 3", 1],
      99,
      ["HLEN h", 3],
      1,
      ["HGET h a", null],
      ["HMGET h a b c", [null, null, "3"]],
      ["HEXISTS h a", 0],
      ["HSTRLEN h a", 0],
      ["HLEN h", 1],
      ["HKEYS h", ["c"]],
      ["HVALS h", ["3"]],
      ["HGETALL h", new RecordedMap([["c", "3"]])],
      ["HRANDFIELD h", "c"],
      ["HRANDFIELD h 5", ["c"]],
      ["HRANDFIELD h -2", ["c", "c"]],
      ["HSCAN h 0", ["0", ["c", "3"]]],
      ["HTTL h FIELDS 1 a", [-2]],
      ["HPERSIST h FIELDS 1 a", [-2]],
      ["HEXPIRE h 10 FIELDS 1 a", [-2]],
      ["HGETEX h FIELDS 1 a", [null]],
      ["HGETDEL h FIELDS 1 a", [null]],
      ["HDEL h a", 0],
    ],
    "is new when it is written again": [
      ["HSETEX h PX 100 FIELDS 4 a 1 b 2 c 3 d 4", 1],
      ["HSET h e 5", 1],
      100,
      ["HSET h a 7", 1],
      ["HINCRBY h b 5", 5],
      ["HSETNX h c 6", 1],
      ["HSETEX h FNX FIELDS 1 d 8", 1],
      ["HMGET h a b c d", ["7", "5", "6", "8"]],
      ["HTTL h FIELDS 4 a b c d", [-1, -1, -1, -1]],
    ],
    "deletes the key if it is the last field": [
      ["HSETEX h PX 100 FIELDS 2 a 1 b 2", 1],
      100,
      ["EXISTS h", 0],
      ["TYPE h", "+none"],
      ["HLEN h", 0],
      ["KEYS *", []],
      ["SET h 1 NX", "+OK"],
      ["GET h", "1"],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, script) => {
    expect(run(script)).toEqual([]);
  });
});

describe("a field's TTL", () => {
  const cases: Record<string, Script> = {
    "is kept by an increment, and cleared by HSET": [
      ["HSETEX h EX 10 FIELDS 3 a 1 b 2 c 3", 1],
      ["HINCRBY h a 1", 2],
      ["HINCRBYFLOAT h b 0.5", "2.5"],
      ["HSET h c 4", 0],
      ["HSETNX h a 4", 0],
      ["HTTL h FIELDS 3 a b c", [10, 10, -1]],
    ],
    "shows in the encoding": [
      ["HSET h a 1 b 2", 2],
      ["OBJECT ENCODING h", "listpack"],
      ["HEXPIRE h 10 FIELDS 1 a", [1]],
      ["OBJECT ENCODING h", "listpackex"],
      ["HPERSIST h FIELDS 1 a", [1]],
      ["OBJECT ENCODING h", "listpack"],
    ],
    "is preserved by COPY, RENAME and MOVE": [
      ["HSETEX h EX 10 FIELDS 1 a 1", 1],
      ["HSET h b 2", 1],
      ["COPY h i", 1],
      ["RENAME h j", "+OK"],
      ["MOVE j 1", 1],
      10_000,
      ["HGETALL i", new RecordedMap([["b", "2"]])],
      ["SWAPDB 0 1", "+OK"],
      ["HGETALL j", new RecordedMap([["b", "2"]])],
    ],
    "is independent of the key's TTL": [
      ["HSETEX h EX 10 FIELDS 1 a 1", 1],
      ["HSET h b 2", 1],
      ["EXPIRE h 20", 1],
      ["TTL h", 20],
      10_000,
      ["HLEN h", 1],
      ["PERSIST h", 1],
      ["EXPIRE h 5", 1],
      5000,
      ["EXISTS h", 0],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, script) => {
    expect(run(script)).toEqual([]);
  });

  test.each([10, 4000])("is enforced for each field of a hash with %d fields", (count) => {
    for (let at = 0; at < count; at++) tester.run("hset", "h", `f${at}`, `v${at}`);
    for (let at = 0; at < count; at += 2) {
      tester.run("hpexpire", "h", 1000 + (at % 500), "FIELDS", 1, `f${at}`);
    }
    tester.advance(1250);
    const left = Array.from({ length: count }, (_, at) => at).filter(
      (at) => at % 2 === 1 || at % 500 > 250,
    );
    expect(tester.run("hlen", "h")).toBe(left.length);
    const some = tester.run("hrandfield", "h", count) as string[];
    expect(some.toSorted()).toEqual(left.map((at) => `f${at}`).toSorted());
    const expired = count - left.length;
    for (let rest = expired; rest > 0; rest -= EXPIRED_FIELDS_MAX) {
      expect(tester.run("kvorum.expire-keys", "h")).toBe(Math.min(rest, EXPIRED_FIELDS_MAX));
    }
    expect(tester.run("kvorum.expire-keys", "h")).toBe(0);
    checkStore(tester.keyspace.store);
    expect(tester.run("hkeys", "h")).toHaveLength(left.length);
  });
});

test.each([
  "HEXPIRE s 1 FIELDS 1 a",
  "HTTL s x x x",
  "HPERSIST s x x x",
  "HGETEX s x x x",
  "HSETEX s FIELDS 1 a 1",
])("%s rejects a string key", (line) => {
  const script: Script = [
    ["SET s 1", "+OK"],
    [line, WRONG_TYPE],
  ];
  expect(run(script)).toEqual([]);
});
