// Tests XDELEX and XACKDEL against the documentation of Redis 8.2.
import { beforeEach, describe } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { type CommandCase, caseRunner, SYNTAX, WRONG_TYPE } from "../testing/run-lines.ts";
import { NIL_ARRAY } from "../testing/reply-recorder.ts";

const INVALID_ID = "-ERR Invalid stream ID specified as stream command argument";
const NO_COUNT = "-ERR Number of IDs must be a positive integer";
const NO_MATCH = "-ERR The `numids` parameter must match the number of arguments";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
  for (let number = 1; number <= 5; number++) tester.run("xadd", "s", `${number}-0`, "n", number);
  // Group g has read all entries and acknowledged the first. Group h has read two and acknowledged
  // the second.
  for (const [group, count] of [
    ["g", 5],
    ["h", 2],
  ] as const) {
    tester.run("xgroup", "CREATE", "s", group, "0");
    tester.run("xreadgroup", "GROUP", group, "c", "COUNT", count, "STREAMS", "s", ">");
  }
  tester.run("xack", "s", "g", "1");
  tester.run("xack", "s", "h", "2");
});

const testCases = caseRunner(() => tester);

const PENDING_ALL: CommandCase[] = [
  ["XPENDING s g", [4, "2-0", "5-0", [["c", "4"]]]],
  ["XPENDING s h", [1, "1-0", "1-0", [["c", "1"]]]],
];

describe("XDELEX", () => {
  testCases({
    "keeps pending references by default": [
      ["XDELEX s IDS 3 1 2-0 9", [1, 1, -1]],
      ["XDELEX s KEEPREF IDS 2 1 3", [-1, 1]],
      ["XLEN s", 2],
      ...PENDING_ALL,
    ],
    "with DELREF removes pending references, even those of deleted entries": [
      ["XDEL s 3", 1],
      ["XDELEX s IDS 3 1 3 4 delref", [1, -1, 1]],
      ["XLEN s", 2],
      ["XPENDING s g", [2, "2-0", "5-0", [["c", "2"]]]],
      ["XPENDING s h", [0, null, null, NIL_ARRAY]],
    ],
    "with ACKED keeps entries that a group still references": [
      ["XDELEX s ACKED IDS 4 1 2 3 9", [2, 2, 2, 2]],
      ["XACK s g 2 3", 2],
      // Group h has not read the third entry.
      ["XDELEX s ACKED IDS 3 1 2 3", [2, 1, 2]],
      ["XGROUP DESTROY s h", 1],
      ["XDELEX s ACKED IDS 4 1 2 3 4", [1, -1, 1, 2]],
      ["XGROUP DESTROY s g", 1],
      ["XDELEX s ACKED IDS 1 4", [1]],
      ["XRANGE s - +", [["5-0", ["n", "5"]]]],
      [
        "XADD s 5 n 5",
        "-ERR The ID specified in XADD is equal or smaller than the target stream top item",
      ],
    ],
    "rejects invalid arguments": [
      ["SET str x", "+OK"],
      ["XDELEX str IDS 1 1", WRONG_TYPE],
      ["XDELEX none IDS 2 1 2", [-1, -1]],
      ["XDELEX s IDS 0 1", NO_COUNT],
      ["XDELEX s IDS -1 1", NO_COUNT],
      ["XDELEX s IDS x 1", NO_COUNT],
      ["XDELEX s IDS 9223372036854775808 1", NO_COUNT],
      ["XDELEX s IDS 9223372036854775807 1", NO_MATCH],
      ["XDELEX s IDS 2 1", NO_MATCH],
      ["XDELEX s IDS 1 1 2", SYNTAX],
      ["XDELEX s IDS 2 1 x", INVALID_ID],
      ["XDELEX s ACKED KEEPREF IDS", SYNTAX],
      ["XDELEX s 1 2 3", SYNTAX],
      ["XDELEX s ACKED KEEPREF DELREF", SYNTAX],
      ["XDELEX s IDS 1", "-ERR wrong number of arguments for 'xdelex' command"],
      ["XLEN s", 5],
      ...PENDING_ALL,
    ],
  });
});

describe("XACKDEL", () => {
  testCases({
    "deletes only entries that are pending in the group": [
      ["XACKDEL s g IDS 3 1 2 9", [-1, 1, -1]],
      ["XACKDEL s g KEEPREF IDS 1 3", [1]],
      ["XLEN s", 3],
      ["XPENDING s g", [2, "4-0", "5-0", [["c", "2"]]]],
      ["XPENDING s h", [1, "1-0", "1-0", [["c", "1"]]]],
    ],
    "acknowledges entries that were already deleted": [
      ["XDEL s 2", 1],
      ["XACKDEL s g IDS 2 2 2", [1, -1]],
      ["XLEN s", 4],
    ],
    "with DELREF also removes the references of other groups": [
      ["XGROUP SETID s h 0", "+OK"],
      [
        "XREADGROUP GROUP h d STREAMS s >",
        [["s", [1, 2, 3, 4, 5].map((n) => [`${n}-0`, ["n", `${n}`]])]],
      ],
      ["XACKDEL s g DELREF IDS 2 2 3", [1, 1]],
      [
        "XPENDING s h - + 9",
        [
          ["1-0", "d", 0, 1],
          ["4-0", "d", 0, 1],
          ["5-0", "d", 0, 1],
        ],
      ],
    ],
    "with ACKED keeps entries that other groups still reference": [
      ["XACKDEL s g ACKED IDS 3 1 2 3", [-1, 1, 2]],
      ["XACKDEL s h ACKED IDS 2 1 3", [1, -1]],
      ["XLEN s", 3],
      ["XPENDING s g", [2, "4-0", "5-0", [["c", "2"]]]],
    ],
    "rejects invalid arguments": [
      ["SET str x", "+OK"],
      ["XACKDEL str g IDS 1 1", WRONG_TYPE],
      ["XACKDEL none g IDS 2 1 2", [-1, -1]],
      ["XACKDEL s no IDS 2 1 2", [-1, -1]],
      ["XACKDEL s g IDS 2 2 x", INVALID_ID],
      ["XACKDEL s g IDS 0 2", NO_COUNT],
      ["XACKDEL s g IDS 3 2 3", NO_MATCH],
      ["XACKDEL s g ACKED IDS", "-ERR wrong number of arguments for 'xackdel' command"],
      ["XLEN s", 5],
      ...PENDING_ALL,
    ],
  });
});
