// Tests the MAXCOUNT and MAXSIZE options of XREAD and XREADGROUP (Redis 8.10), which limit the
// reply across all streams.
import { beforeEach, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { type CommandCase, runLines, NOT_INTEGER } from "../testing/run-lines.ts";
import { NIL_ARRAY, type Recorded } from "../testing/reply-recorder.ts";

/** The size in a reply of an entry such as `1-0`, `n`, `1`. */
const ENTRY_BYTES = 31;

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
});

const entries = (from: number, to: number): Recorded[] =>
  Array.from({ length: to - from + 1 }, (_, at) => [`${from + at}-0`, ["n", String(from + at)]]);

/** Creates streams `a`, `b` and `c`, each with three entries and a group `g`. */
const START: CommandCase[] = ["a", "b", "c"].flatMap((name): CommandCase[] => [
  [`XADD ${name} 1-0 n 1`, "1-0"],
  [`XADD ${name} 2-0 n 2`, "2-0"],
  [`XADD ${name} 3-0 n 3`, "3-0"],
  [`XGROUP CREATE ${name} g 0`, "+OK"],
]);

const cases: Record<string, CommandCase[]> = {
  "XREAD returns at most MAXCOUNT entries across all streams": [
    [
      "XREAD MAXCOUNT 4 STREAMS a b c 0 0 0",
      [
        ["a", entries(1, 3)],
        ["b", entries(1, 1)],
      ],
    ],
    ["XREAD MAXCOUNT 3 STREAMS a b 0 0", [["a", entries(1, 3)]]],
    [
      "XREAD COUNT 2 MAXCOUNT 3 STREAMS a b c 1 0 0",
      [
        ["a", entries(2, 3)],
        ["b", entries(1, 1)],
      ],
    ],
    ["XREAD MAXCOUNT 100 STREAMS a b 2 9", [["a", entries(3, 3)]]],
  ],
  "XREAD adds entries until the reply reaches MAXSIZE": [
    [`XREAD MAXSIZE ${ENTRY_BYTES * 2} STREAMS a b 0 0`, [["a", entries(1, 2)]]],
    [`XREAD MAXSIZE ${ENTRY_BYTES * 2 + 1} STREAMS a b 0 0`, [["a", entries(1, 3)]]],
    ["XREAD MAXSIZE 1 STREAMS a b 2 0", [["a", entries(3, 3)]]],
    ["XREAD MAXSIZE 1000 MAXCOUNT 1 STREAMS a b 0 0", [["a", entries(1, 1)]]],
  ],
  "XREADGROUP delivers only the entries within the limits": [
    [
      "XREADGROUP GROUP g x MAXCOUNT 4 STREAMS a b c > > >",
      [
        ["a", entries(1, 3)],
        ["b", entries(1, 1)],
      ],
    ],
    ["XREADGROUP GROUP g x MAXSIZE 32 STREAMS a b c > > >", [["b", entries(2, 3)]]],
    ["XDEL a 1-0", 1],
    [
      "XREADGROUP GROUP g x MAXCOUNT 2 STREAMS a b 0 0",
      [["a", [["1-0", NIL_ARRAY], ...entries(2, 2)]]],
    ],
    ["XREADGROUP GROUP g x MAXSIZE 32 STREAMS a b 1 0", [["a", entries(2, 3)]]],
    ["XPENDING b g", [3, "1-0", "3-0", [["x", "3"]]]],
    ["XREADGROUP GROUP g x STREAMS c >", [["c", entries(1, 3)]]],
  ],
  "the limits must be positive integers, and MAXCOUNT at least COUNT": [
    ["XREAD MAXCOUNT 0 STREAMS a 0", "-ERR MAXCOUNT must be a positive integer"],
    ["XREAD MAXSIZE -1 STREAMS a 0", "-ERR MAXSIZE must be a positive integer"],
    ["XREAD MAXCOUNT x STREAMS a 0", NOT_INTEGER],
    ["XREAD MAXSIZE 1.5 STREAMS a 0", NOT_INTEGER],
    [
      "XREAD COUNT 3 MAXCOUNT 2 STREAMS a 0",
      "-ERR MAXCOUNT must be greater than or equal to COUNT",
    ],
    ["XREAD COUNT 0 MAXCOUNT 1 STREAMS a 0", [["a", entries(1, 1)]]],
  ],
};

test.each(Object.entries(cases))("%s", (_name, lines) => {
  expect(runLines(tester, [...START, ...lines])).toEqual([]);
});
