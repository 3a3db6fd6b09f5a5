// Tests XNACK and XREADGROUP's CLAIM against the replies of Redis 8.8, and Kvorum's retry delays
// and dead letters.
/* oxlint-disable vitest/expect-expect -- `check` asserts */
import { beforeEach, describe, expect, test } from "vitest";
import { findKey } from "../arguments.ts";
import { writeRdbValue } from "../rdb/dump.ts";
import { PayloadWriter } from "../rdb/payload-writer.ts";
import { SEMANTICS_OF, UPGRADE_REQUIRED } from "../../base/features.ts";
import { visitKeys } from "../table.ts";
import { argsOf, CommandTester } from "../testing/command-tester.ts";
import { type CommandCase, runLines, WRONG_TYPE } from "../testing/run-lines.ts";
import { NIL_ARRAY, type Recorded } from "../testing/reply-recorder.ts";
import { xnackCommand } from "./xnack.ts";
import { xreadgroupCommand } from "./xreadgroup.ts";

const NOW = 1_700_000_000_000;
const MAX = 2n ** 63n - 1n;
const CLAIM = "XREADGROUP GROUP g d CLAIM 1000";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
  for (let number = 1; number <= 4; number++) run(`xadd s ${number} n ${number}`);
  run("xgroup create s g 0");
  run("xreadgroup GROUP g c STREAMS s >");
  run("set text v");
});

function run(line: string): Recorded {
  const [name, ...words] = line.split(" ");
  return tester.run(name!.toLowerCase(), ...words);
}

function check(...lines: CommandCase[]): void {
  expect(runLines(tester, lines)).toEqual([]);
}

/** Returns an entry of `s`, followed by its idle time and delivery count if they are given. */
const entry = (number: number, ...past: (number | bigint)[]): Recorded[] => [
  `${number}-0`,
  ["n", `${number}`],
  ...past,
];
const read = (...entries: Recorded[]): Recorded => [["s", entries]];
const released = (number: number, count: number | bigint): Recorded => [
  `${number}-0`,
  "",
  -1,
  count,
];
const readyAt = (line: string): number =>
  xreadgroupCommand.waits!.readyAt!(tester.context, argsOf(line.split(" ").slice(1)));

describe("compatibility with Redis 8.8", () => {
  test.each([
    ["XNACK none g BAD IDS 1 1", "NOGROUP No such key 'none' or consumer group 'g'"],
    ["XNACK text g BAD IDS 1 1", WRONG_TYPE.slice(1)],
    ["XNACK s g BAD IDS 1 1", "ERR mode must be SILENT, FAIL, or FATAL"],
    ["XNACK s g FAIL IDS 0 1", "ERR numids must be a positive integer"],
    ["XNACK s g FAIL IDS 2 1", "ERR number of IDs doesn't match numids"],
    ["XNACK s g FAIL IDS 1 x y", "ERR Unrecognized XNACK option 'y'"],
    ["XNACK s g FAIL IDS 2 1 -", "ERR Invalid stream ID specified as stream command argument"],
    ["XNACK s g FAIL IDS 1 1 RETRYCOUNT", "ERR Unrecognized XNACK option 'RETRYCOUNT'"],
    ["XNACK s g FAIL IDS 1 1 RETRYCOUNT x", "ERR value is not an integer or out of range"],
    ["XNACK s g FAIL IDS 1 1 RETRYCOUNT -1", "ERR Invalid RETRYCOUNT value, must be >= 0"],
    ["XNACK s g FAIL RETRYCOUNT 1 FORCE", "ERR syntax error, expected IDS keyword"],
    [`${CLAIM} CLAIM x STREAMS s >`, "ERR min-idle-time is not an integer or out of range"],
    [`${CLAIM} CLAIM -1 STREAMS s >`, "ERR min-idle-time must be a positive integer"],
    [
      "XREAD CLAIM x STREAMS s 0",
      "ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.",
    ],
  ])("%s", (line, error) => {
    check([line, `-${error}`], ["XPENDING s g", [4, "1-0", "4-0", [["c", "4"]]]]);
  });

  test("released entries have no owner, and are claimed first, in release order", () => {
    run("xadd s 5 n 5");
    check(
      ["XNACK s g FAIL IDS 3 3 1 3", 3],
      ["XNACK s g SILENT IDS 2 2 2", 2],
      ["XNACK s g FATAL IDS 2 4 5", 1],
      ["XPENDING s g", [4, "1-0", "4-0", []]],
      ["XGROUP DELCONSUMER s g c", 0],
      [
        "XPENDING s g IDLE 99999999999999 - + 9",
        [released(1, 1), released(2, 0), released(3, 1), released(4, MAX)],
      ],
      ["XREADGROUP GROUP g d CLAIM 99999999999999 NOACK STREAMS s >", read(entry(5, 0, 0))],
      [`${CLAIM} COUNT 3 STREAMS s >`, read(entry(1, NOW, 1), entry(3, NOW, 1), entry(2, NOW, 0))],
      [`${CLAIM} STREAMS s >`, read(entry(4, NOW, MAX))],
      [`${CLAIM} STREAMS s >`, NIL_ARRAY],
      [`${CLAIM} STREAMS s 3`, read(entry(4))],
      ["XPENDING s g 4 4 1", [["4-0", "d", 0, MAX]]],
    );
  });

  test("FORCE and RETRYCOUNT work, and XCLAIM, XAUTOCLAIM and XACK accept released entries", () => {
    check(
      ["XACK s g 1 2", 2],
      ["XNACK s g FAIL FORCE IDS 2 1 9", 1],
      ["XNACK s g FATAL IDS 2 2 3 RETRYCOUNT 7 FORCE", 2],
      ["XPENDING s g - + 3", [released(1, 0), released(2, 7), released(3, 7)]],
      ["XCLAIM s g e 99999999999999 1", [entry(1)]],
      ["XACK s g 3", 1],
      ["XAUTOCLAIM s g e 99999999999999 0 JUSTID", ["0-0", ["2-0"], []]],
      [`${CLAIM} STREAMS s >`, NIL_ARRAY],
    );
  });

  test("CLAIM returns the longest idle first, then new ones; deleted entries stay pending", () => {
    check([`${CLAIM} STREAMS s >`, NIL_ARRAY]);
    for (const id of [4, 2]) run(`xclaim s g c 0 ${id} IDLE 500`);
    run("xdel s 1");
    tester.advance(999);
    check([`${CLAIM} STREAMS s >`, read(entry(4, 1499, 2), entry(2, 1499, 2))]);
    tester.advance(1);
    run("xadd s 5 n 5");
    check(
      [`${CLAIM} NOACK STREAMS s >`, read(entry(3, 1000, 1), entry(5, 0, 0))],
      ["XPENDING s g - + 9 c", [["1-0", "c", 1000, 1]]],
      ["XPENDING s g 3 + 1", [["3-0", "d", 0, 2]]],
    );
    expect(readyAt(`${CLAIM} STREAMS s >`)).toBe(NOW + 1999);
  });
});

test("CLAIM is rejected without changes before feature level 10", () => {
  tester.context.semantics = SEMANTICS_OF.exactlyOnceRetries;
  const before = tester.keyspace.digest();
  check([`${CLAIM} STREAMS s >`, `-${UPGRADE_REQUIRED}`]);
  expect(tester.keyspace.digest()).toBe(before);
});

test("destroying a group removes all of its state", () => {
  run("xnack s g FAIL IDS 1 1 DELAY 5");
  run(`${CLAIM} STREAMS s >`);
  run("xgroup destroy s g");
  const other = new CommandTester();
  for (let number = 1; number <= 4; number++) other.run("xadd", "s", number, "n", number);
  other.run("set", "text", "v");
  expect(tester.keyspace.digest()).toBe(other.keyspace.digest());
});

describe("retry delays", () => {
  beforeEach(() => void run("xack s g 2 3 4"));

  test("double up to the maximum, and also apply to CLAIM 0 and XAUTOCLAIM", () => {
    const line = "XREADGROUP GROUP g d CLAIM 0 STREAMS s >";
    for (const [place, pauseMs] of [100, 200, 400, 500, 500].entries()) {
      check(["XNACK s g FAIL IDS 1 1 BACKOFF 100 500", 1]);
      tester.advance(pauseMs - 1);
      check([line, NIL_ARRAY], ["XAUTOCLAIM s g d 0 0", ["0-0", [], []]]);
      expect(readyAt(line)).toBe(tester.context.nowMs + 1);
      tester.advance(1);
      check([line, read(entry(1, tester.context.nowMs, place + 1))]);
    }
  });

  test("survive DUMP and RESTORE, as does the order of released entries", () => {
    check(["XNACK s g FAIL IDS 1 1 DELAY 70", 1], ["XNACK s g FAIL IDS 2 4 2 FORCE", 2]);
    tester.run("restore", "s", 0, Buffer.from(run("dump s") as string, "latin1"), "REPLACE");
    check([`${CLAIM} STREAMS s >`, read(entry(4, NOW, 0), entry(2, NOW, 0))]);
    expect(readyAt(`${CLAIM} STREAMS s >`)).toBe(NOW + 70);
  });

  test.each([0, 1])(
    "a Redis 7 dump gives released entries to the consumer '', which owns %i",
    (own) => {
      run("xnack s g FAIL IDS 2 1 3 FORCE");
      if (own > 0) tester.run("xclaim", "s", "g", "", 0, 2, "FORCE");
      const [args, out] = [argsOf(["s"]), new PayloadWriter()];
      const ref = findKey(tester.context, args, 1);
      out.end(writeRdbValue(tester.context, args, ref, out, "redis7"));
      tester.run("restore", "t", 0, out.bytes.subarray(0, out.byteCount));
      check(["XPENDING t g", [2 + own, "1-0", "3-0", [["", `${2 + own}`]]]]);
    },
  );

  test("are ended by XCLAIM and by another XNACK, and are copied with their stream", () => {
    check(
      ["XNACK s g FAIL IDS 1 1 DELAY 9223372036854775807", 1],
      ["XCLAIM s g d 0 1", [entry(1)]],
    );
    check([`XNACK s g FAIL IDS 1 1 AT ${NOW + 70}`, 1], ["COPY s t", 1]);
    check([`${CLAIM} STREAMS s t > >`, NIL_ARRAY], ["XNACK s g FAIL IDS 1 1", 1]);
    check([`${CLAIM} STREAMS s t > >`, read(entry(1, NOW, 2))]);
    expect(readyAt(`${CLAIM} STREAMS s t > >`)).toBe(NOW + 70);
  });
});

describe("dead letters", () => {
  const letter = (turn: number, number: number, tries: number, ...more: string[]): Recorded => [
    `${tester.context.nowMs}-${500_000 + turn}`,
    ["n", `${number}`, "kv.id", `${number}-0`, "kv.group", "g", "kv.tries", `${tries}`, ...more],
  ];

  test("are created once by XNACK, after the last attempt or with FATAL", () => {
    run("xclaim s g c 0 1 3");
    run("xdel s 3");
    check(
      ["XNACK s g FAIL IDS 4 1 1 2 3 TRIES 2 DEADLETTER dead REASON FORCE", 3],
      ["XNACK s g SILENT IDS 1 4 TRIES 1 DEADLETTER dead", 1],
      ["XNACK s g FATAL IDS 1 2 TRIES 9 DEADLETTER dead", 1],
      ["XRANGE dead - +", [letter(0, 1, 2, "kv.reason", "FORCE"), letter(1, 2, 1)]],
      ["XRANGE s - +", [entry(4)]],
      ["XPENDING s g - + 9", [released(4, 0)]],
    );
  });

  test("from CLAIM do not use up COUNT, and the entries stay for other groups", () => {
    run("xclaim s g c 0 1 2 IDLE 1");
    run("xgroup create s h 1");
    tester.advance(1000);
    check([`${CLAIM} TRIES 2 DEADLETTER dead COUNT 1 STREAMS s >`, read(entry(3, 1000, 1))]);
    const why = ["kv.reason", "its worker died or stopped responding during the attempt"];
    check(["XRANGE dead - +", [letter(0, 1, 2, ...why), letter(1, 2, 2, ...why)]], ["XLEN s", 3]);
  });

  test("from CLAIM have no reason if the entry was released", () => {
    run("xnack s g FAIL IDS 1 1");
    run(`${CLAIM} TRIES 1 DEADLETTER dead COUNT 1 STREAMS s >`);
    check(["XRANGE dead - + COUNT 1", [letter(0, 1, 1)]]);
  });

  test("in legacy log entries keep their original IDs and have no reason", () => {
    tester.context.semantics = SEMANTICS_OF.queuesAndLocks;
    tester.advance(1000);
    run(`${CLAIM} TRIES 1 DEADLETTER dead COUNT 1 STREAMS s >`);
    const fields = ["n", "1", "kv.id", "1-0", "kv.group", "g", "kv.tries", "1"];
    check(["XRANGE dead - + COUNT 1", [[`${tester.context.nowMs}-0`, fields]]]);
  });

  test.each([
    ["XNACK s g FATAL IDS 1 1 TRIES 1 DEADLETTER text", "WRONGTYPE"],
    ["XNACK s g FATAL IDS 1 1 TRIES 1 DEADLETTER full", "exhausted"],
    ["XNACK s g FATAL IDS 1 1 TRIES 1 DEADLETTER s", "different from the source"],
    ["XNACK s g FATAL IDS 1 1 TRIES 0 DEADLETTER dead", "positive"],
    ["XNACK s g FATAL IDS 1 1 TRIES 1", "TRIES n DEADLETTER key"],
    ["XNACK s g FATAL IDS 1 1 TRIES 1 DEADLETTER a TRIES 1 DEADLETTER b", "once"],
    ["XNACK s g FAIL IDS 1 1 DELAY -1", "0 or more"],
    ["XNACK s g FAIL IDS 1 1 DELAY 1 BACKOFF 1 2", "only one DELAY"],
    [`${CLAIM} TRIES 1 DEADLETTER text STREAMS s >`, "WRONGTYPE"],
    ["XREADGROUP GROUP g d TRIES 1 DEADLETTER dead STREAMS s >", "add CLAIM"],
  ])("%s changes nothing", (line, error) => {
    run("xadd full 18446744073709551615-18446744073709551615 a b");
    tester.advance(1000);
    const before = tester.keyspace.digest();
    expect(JSON.stringify(run(line))).toContain(error);
    expect(tester.keyspace.digest()).toBe(before);
  });

  test.each([
    ["XNACK s DEADLETTER FAIL IDS 1 1 REASON DEADLETTER FORCE", "s"],
    ["XNACK s g FAIL REASON TRIES TRIES 1 DEADLETTER IDS IDS 1 1", "s IDS"],
    ["XREADGROUP GROUP DEADLETTER DEADLETTER CLAIM 1 STREAMS DEADLETTER s > >", "DEADLETTER s"],
    ["XREADGROUP GROUP g c NOACK CLAIM 1 TRIES 1 DEADLETTER streams STREAMS s >", "s streams"],
  ])("finds the keys of %s", (line, keys) => {
    const words = line.split(" ");
    const found: string[] = [];
    const command = words[0] === "XNACK" ? xnackCommand : xreadgroupCommand;
    visitKeys(command.keys, argsOf(words.slice(1)), (index) => found.push(words[index]!) > 0);
    expect(found.join(" ")).toBe(keys);
  });
});
