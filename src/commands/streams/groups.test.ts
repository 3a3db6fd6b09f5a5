// Tests consumer groups: XGROUP, XREADGROUP, XACK, XPENDING, XCLAIM, XAUTOCLAIM and XINFO. The
// expected replies are those of redis-server.
import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester } from "../testing/command-tester.ts";
import {
  type CommandCase,
  runLines,
  caseRunner,
  SYNTAX,
  NOT_INTEGER,
  WRONG_TYPE,
} from "../testing/run-lines.ts";
import { NIL_ARRAY, type Recorded, RecordedMap } from "../testing/reply-recorder.ts";

const INVALID_ID = "-ERR Invalid stream ID specified as stream command argument";
const NO_KEY =
  "-ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to " +
  "use the MKSTREAM option to create an empty stream automatically.";
const NO_GROUP = "-NOGROUP No such key 's' or consumer group 'no'";
const NO_GROUP_OF_KEY = "-NOGROUP No such consumer group 'no' for key name 's'";
const UNBALANCED =
  "-ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be " +
  "specified.";
const MAX = "18446744073709551615";
const NOW = 1_700_000_000_000;

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
});

const testCases = caseRunner(() => tester);

function meaningless(id: string): string {
  return (
    `-ERR The ${id} ID is meaningless in the context of XREADGROUP: you want to read the history ` +
    `of this consumer by specifying a proper ID, or use the > ID to get new messages. ` +
    `The ${id} ID would just return an empty result set.`
  );
}

function entry(number: number): [string, [string, string]] {
  return [`${number}-0`, ["n", String(number)]];
}

function entries(from: number, to: number): [string, [string, string]][] {
  return Array.from({ length: to - from + 1 }, (_, place) => entry(from + place));
}

/** Creates a stream `s` with `count` entries, and a group `g` that has read none of them. */
function start(count: number): CommandCase[] {
  const adding = entries(1, count).map(([id, [field, value]]): CommandCase => [
    ["XADD", "s", id, field, value],
    id,
  ]);
  return [...adding, ["XGROUP CREATE s g 0 MKSTREAM", "+OK"]];
}

function map(fields: Record<string, Recorded>): RecordedMap {
  return new RecordedMap(Object.entries(fields));
}

describe("XGROUP", () => {
  testCases({
    "CREATE creates a group once, and the stream with MKSTREAM": [
      ["XGROUP CREATE s g $", NO_KEY],
      ["XGROUP CREATE s g $ MKSTREAM", "+OK"],
      ["XLEN s", 0],
      ["XGROUP CREATE s g $ MKSTREAM", "-BUSYGROUP Consumer Group name already exists"],
      ["XGROUP create s G 5-5", "+OK"],
      [["XGROUP", "CREATE", "s", "", "0"], "+OK"],
      [["XGROUP", "CREATE", "s", "__proto__\0", "0"], "+OK"],
      [["XGROUP", "CREATE", "s", "__proto__", "0"], "+OK"],
    ],
    "CREATE rejects invalid arguments": [
      ["SET str x", "+OK"],
      ["XGROUP CREATE str g 0", WRONG_TYPE],
      ["XGROUP CREATE s g x MKSTREAM", INVALID_ID],
      ["XGROUP CREATE s g - MKSTREAM", INVALID_ID],
      ["XGROUP CREATE s g 0 ENTRIESREAD a", NOT_INTEGER],
      ["XGROUP CREATE s g 0 ENTRIESREAD -2", "-ERR value for ENTRIESREAD must be positive or -1"],
      [
        "XGROUP CREATE s g 0 x",
        "-ERR unknown subcommand or wrong number of arguments for 'CREATE'. Try XGROUP HELP.",
      ],
      [
        "XGROUP CREATE s g 0 ENTRIESREAD",
        "-ERR unknown subcommand or wrong number of arguments for 'CREATE'. Try XGROUP HELP.",
      ],
      [
        "XGROUP CREATE s g 0 MKSTREAM MKSTREAM MKSTREAM MKSTREAM",
        "-ERR unknown subcommand or wrong number of arguments for 'CREATE'. Try XGROUP HELP.",
      ],
      ["XGROUP CREATE s g", "-ERR wrong number of arguments for 'xgroup|create' command"],
      ["EXISTS s", 0],
    ],
    "SETID moves the read position backward and forward": [
      ...start(4),
      ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(1, 4)]]],
      ["XGROUP SETID s g 2", "+OK"],
      ["XREADGROUP GROUP g d STREAMS s >", [["s", entries(3, 4)]]],
      [
        "XPENDING s g - + 9",
        [
          ["1-0", "c", 0, 1],
          ["2-0", "c", 0, 1],
          ["3-0", "d", 0, 1],
          ["4-0", "d", 0, 1],
        ],
      ],
      ["XGROUP SETID s g -", "+OK"],
      ["XGROUP SETID s g +", "+OK"],
      ["XREADGROUP GROUP g d STREAMS s >", NIL_ARRAY],
      ["XGROUP SETID s g $ ENTRIESREAD 4", "+OK"],
      ["XGROUP SETID s no $", NO_GROUP_OF_KEY],
      ["XGROUP SETID none g $", NO_KEY],
      ["XGROUP SETID s g x", INVALID_ID],
      [
        "XGROUP SETID s g $ MKSTREAM",
        "-ERR unknown subcommand or wrong number of arguments for 'SETID'. Try XGROUP HELP.",
      ],
    ],
    "DESTROY removes all state of a group": [
      ...start(3),
      ["XGROUP CREATE s h 0", "+OK"],
      ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(1, 3)]]],
      ["XREADGROUP GROUP h c STREAMS s >", [["s", entries(1, 3)]]],
      ["XGROUP DESTROY s g", 1],
      ["XGROUP DESTROY s g", 0],
      ["XGROUP DESTROY none g", NO_KEY],
      ["XPENDING s g", "-NOGROUP No such key 's' or consumer group 'g'"],
      ["XPENDING s h", [3, "1-0", "3-0", [["c", "3"]]]],
      ["XGROUP CREATE s g 2", "+OK"],
      ["XPENDING s g", [0, null, null, NIL_ARRAY]],
      ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(3, 3)]]],
      ["XGROUP DESTROY s h", 1],
      ["XPENDING s g", [1, "3-0", "3-0", [["c", "1"]]]],
      ["XRANGE s - +", entries(1, 3)],
    ],
    "CREATECONSUMER and DELCONSUMER": [
      ...start(3),
      ["XGROUP CREATECONSUMER s g c", 1],
      ["XGROUP CREATECONSUMER s g c", 0],
      [["XGROUP", "CREATECONSUMER", "s", "g", ""], 1],
      [["XGROUP", "CREATECONSUMER", "s", "g", "c\0"], 1],
      ["XGROUP CREATECONSUMER s no c", NO_GROUP_OF_KEY],
      ["XGROUP CREATECONSUMER none g c", NO_KEY],
      ["XREADGROUP GROUP g c COUNT 2 STREAMS s >", [["s", entries(1, 2)]]],
      ["XREADGROUP GROUP g d STREAMS s >", [["s", entries(3, 3)]]],
      ["XGROUP DELCONSUMER s g c", 2],
      ["XGROUP DELCONSUMER s g c", 0],
      ["XPENDING s g", [1, "3-0", "3-0", [["d", "1"]]]],
      ["XREADGROUP GROUP g c STREAMS s 0", [["s", []]]],
      ["XGROUP DELCONSUMER s no c", NO_GROUP_OF_KEY],
    ],
  });
});

describe("XREADGROUP and XACK", () => {
  testCases({
    "each entry goes to one consumer": [
      ...start(5),
      ["XREADGROUP GROUP g c COUNT 2 STREAMS s >", [["s", entries(1, 2)]]],
      ["XREADGROUP GROUP g d COUNT 2 STREAMS s >", [["s", entries(3, 4)]]],
      ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(5, 5)]]],
      ["XREADGROUP GROUP g c STREAMS s >", NIL_ARRAY],
      ["XREADGROUP GROUP g c BLOCK 1 STREAMS s >", NIL_ARRAY],
      ["XADD s 6-0 n 6", "6-0"],
      ["XREADGROUP GROUP g d STREAMS s >", [["s", entries(6, 6)]]],
    ],
    "a history read returns the consumer's pending entries": [
      ...start(5),
      ["XREADGROUP GROUP g c COUNT 3 STREAMS s >", [["s", entries(1, 3)]]],
      ["XREADGROUP GROUP g d STREAMS s >", [["s", entries(4, 5)]]],
      ["XREADGROUP GROUP g c STREAMS s 0", [["s", entries(1, 3)]]],
      ["XREADGROUP GROUP g c COUNT 1 STREAMS s 1", [["s", entries(2, 2)]]],
      ["XDEL s 2", 1],
      ["XREADGROUP GROUP g c STREAMS s 1-0", [["s", [["2-0", NIL_ARRAY], entry(3)]]]],
      ["XREADGROUP GROUP g c STREAMS s 3-0", [["s", []]]],
      ["XREADGROUP GROUP g new STREAMS s 0", [["s", []]]],
      ["XACK s g 1 3 3 4 9", 3],
      ["XREADGROUP GROUP g c STREAMS s 0", [["s", [["2-0", NIL_ARRAY]]]]],
      ["XREADGROUP GROUP g d STREAMS s 0", [["s", entries(5, 5)]]],
      [
        "XPENDING s g - + 9",
        [
          ["2-0", "c", 0, 3],
          ["5-0", "d", 0, 2],
        ],
      ],
    ],
    "with NOACK nothing is pending": [
      ...start(2),
      ["XREADGROUP GROUP g c NOACK COUNT 1 STREAMS s >", [["s", entries(1, 1)]]],
      ["XREADGROUP GROUP g c STREAMS s 0", [["s", []]]],
      ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(2, 2)]]],
      ["XPENDING s g", [1, "2-0", "2-0", [["c", "1"]]]],
    ],
    "read several streams, and the same stream twice": [
      ...start(3),
      ["XADD t 7-0 a 1", "7-0"],
      ["XGROUP CREATE t g $", "+OK"],
      [
        "XREADGROUP GROUP g c COUNT 1 STREAMS s t s > > >",
        [
          ["s", entries(1, 1)],
          ["s", entries(2, 2)],
        ],
      ],
      [
        "XREADGROUP GROUP g c STREAMS t s 0 0",
        [
          ["t", []],
          ["s", entries(1, 2)],
        ],
      ],
      ["XREADGROUP GROUP g c STREAMS s s > >", [["s", entries(3, 3)]]],
    ],
    "the maximum ID stands for new entries": [
      ...start(1),
      [`XREADGROUP GROUP g c STREAMS s ${MAX}-${MAX}`, [["s", entries(1, 1)]]],
    ],
    "reject invalid arguments": [
      ...start(1),
      ["SET str x", "+OK"],
      ["XREADGROUP GROUP g c STREAMS str >", WRONG_TYPE],
      ["XREADGROUP GROUP no c STREAMS s >", `${NO_GROUP} in XREADGROUP with GROUP option`],
      [
        "XREADGROUP GROUP g c STREAMS s none > >",
        "-NOGROUP No such key 'none' or consumer group 'g' in XREADGROUP with GROUP option",
      ],
      ["XREADGROUP GROUP g c STREAMS s $", meaningless("$")],
      ["XREADGROUP GROUP g c STREAMS s +", meaningless("+")],
      ["XREADGROUP GROUP g c STREAMS s -", INVALID_ID],
      ["XREADGROUP COUNT 1 NOACK NOACK STREAMS s >", "-ERR Missing GROUP option for XREADGROUP"],
      ["XREADGROUP GROUP g c COUNT 1 NOACK", SYNTAX],
      ["XREADGROUP GROUP g c STREAMS s s >", UNBALANCED],
      ["XACK s g x", INVALID_ID],
      ["XACK s no x", 0],
      ["XACK none g 1", 0],
      ["XACK str g 1", WRONG_TYPE],
      // None of the failed commands has changed anything.
      ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(1, 1)]]],
    ],
  });

  test("replies with a map in RESP3", () => {
    runLines(tester, start(1));
    tester.reply.protocol = 3;
    expect(tester.run("xreadgroup", "GROUP", "g", "c", "STREAMS", "s", ">")).toEqual(
      new RecordedMap([["s", entries(1, 1)]]),
    );
  });
});

describe("XPENDING", () => {
  const reading: CommandCase[] = [
    ...start(6),
    ["XREADGROUP GROUP g c COUNT 3 STREAMS s >", [["s", entries(1, 3)]]],
    ["XREADGROUP GROUP g a STREAMS s >", [["s", entries(4, 6)]]],
    ["XGROUP CREATECONSUMER s g b", 1],
  ];

  test("reports and filters by idle times", () => {
    runLines(tester, reading);
    tester.advance(1000);
    runLines(tester, [["XREADGROUP GROUP g c STREAMS s 2", [["s", entries(3, 3)]]]]);
    tester.advance(500);
    expect(
      runLines(tester, [
        [
          "XPENDING s g",
          [
            6,
            "1-0",
            "6-0",
            [
              ["a", "3"],
              ["c", "3"],
            ],
          ],
        ],
        [
          "XPENDING s g - + 3",
          [
            ["1-0", "c", 1500, 1],
            ["2-0", "c", 1500, 1],
            ["3-0", "c", 500, 2],
          ],
        ],
        [
          "XPENDING s g IDLE 1000 2 5 9",
          [
            ["2-0", "c", 1500, 1],
            ["4-0", "a", 1500, 1],
            ["5-0", "a", 1500, 1],
          ],
        ],
        [
          "XPENDING s g IDLE 1000 - + 9 c",
          [
            ["1-0", "c", 1500, 1],
            ["2-0", "c", 1500, 1],
          ],
        ],
        ["XPENDING s g - + 1 a", [["4-0", "a", 1500, 1]]],
        [
          "XPENDING s g (4 + 9 a",
          [
            ["5-0", "a", 1500, 1],
            ["6-0", "a", 1500, 1],
          ],
        ],
        ["XPENDING s g IDLE 1501 - + 9", []],
        ["XPENDING s g - + 9 b", []],
        ["XPENDING s g - + 9 nobody", []],
        ["XPENDING s g - + 0", []],
        ["XPENDING s g - + -9223372036854775808", []],
        ["XPENDING s g IDLE 9223372036854775807 - + 9", []],
      ]),
    ).toEqual([]);
  });

  testCases({
    "rejects invalid arguments": [
      ...reading,
      ["SET str x", "+OK"],
      ["XPENDING str g", WRONG_TYPE],
      ["XPENDING s no", NO_GROUP],
      ["XPENDING none g", "-NOGROUP No such key 'none' or consumer group 'g'"],
      ["XPENDING s no - +", SYNTAX],
      ["XPENDING s no - + a", NOT_INTEGER],
      ["XPENDING s no x + 1", INVALID_ID],
      ["XPENDING s no - x 1", INVALID_ID],
      [`XPENDING s no (${MAX}-${MAX} + 1`, "-ERR invalid start ID for the interval"],
      ["XPENDING s no - (0-0 1", "-ERR invalid end ID for the interval"],
      ["XPENDING s no IDLE a - + 1", NOT_INTEGER],
      ["XPENDING s no IDLE 5 - +", SYNTAX],
      ["XPENDING s no IDLE 5 - + 1 c x", SYNTAX],
      ["XPENDING s", "-ERR wrong number of arguments for 'xpending' command"],
    ],
  });
});

describe("XCLAIM", () => {
  const reading: CommandCase[] = [
    ...start(4),
    ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(1, 4)]]],
  ];
  testCases({
    "transfers pending entries to another consumer": [
      ...reading,
      ["XCLAIM s g d 0 1 3 9", [entry(1), entry(3)]],
      ["XCLAIM s g d 0 2 JUSTID", ["2-0"]],
      [
        "XPENDING s g - + 9",
        [
          ["1-0", "d", 0, 2],
          ["2-0", "d", 0, 1],
          ["3-0", "d", 0, 2],
          ["4-0", "c", 0, 1],
        ],
      ],
      ["XREADGROUP GROUP g c STREAMS s 0", [["s", entries(4, 4)]]],
      ["XCLAIM s g d 1 4", []],
      ["XCLAIM s g d -5 4 4", [entry(4), entry(4)]],
    ],
    "drops pending entries that were deleted from the stream": [
      ...reading,
      ["XDEL s 2 3", 2],
      ["XCLAIM s g d 0 2", []],
      ["XCLAIM s g d 9999999 3 FORCE", []],
      ["XPENDING s g", [2, "1-0", "4-0", [["c", "2"]]]],
    ],
    "with FORCE claims entries that are not pending": [
      ...start(2),
      ["XCLAIM s g d 0 1", []],
      ["XCLAIM s g d 500 1 9 FORCE", [entry(1)]],
      ["XCLAIM s g d 0 2 FORCE JUSTID", ["2-0"]],
      [
        "XPENDING s g - + 9",
        [
          ["1-0", "d", 0, 2],
          ["2-0", "d", 0, 1],
        ],
      ],
    ],
    "sets delivery times, delivery counts and the last ID": [
      ...reading,
      ["XCLAIM s g d 0 1 IDLE 700", [entry(1)]],
      [`XCLAIM s g d 0 2 TIME ${NOW - 900}`, [entry(2)]],
      [`XCLAIM s g d 0 3 TIME ${NOW + 900} RETRYCOUNT 77`, [entry(3)]],
      ["XCLAIM s g d 0 4 IDLE -9223372036854775808 RETRYCOUNT 9223372036854775807", [entry(4)]],
      [
        "XPENDING s g - + 9",
        [
          ["1-0", "d", 700, 2],
          ["2-0", "d", 900, 2],
          ["3-0", "d", 0, 77],
          ["4-0", "d", 0, 9_223_372_036_854_775_807n],
        ],
      ],
      ["XCLAIM s g d 800 1 2 JUSTID", ["2-0"]],
      ["XADD s 8-0 n 8", "8-0"],
      ["XADD s 9-0 n 9", "9-0"],
      ["XCLAIM s g d 0 1 JUSTID LASTID 8 RETRYCOUNT -1", ["1-0"]],
      ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(9, 9)]]],
      ["XCLAIM s g d 0 1 JUSTID LASTID 3", ["1-0"]],
      ["XREADGROUP GROUP g c STREAMS s >", NIL_ARRAY],
    ],
    "rejects invalid arguments": [
      ...reading,
      ["SET str x", "+OK"],
      ["XCLAIM str g d 0 1", WRONG_TYPE],
      ["XCLAIM s no d x x", NO_GROUP],
      ["XCLAIM s g d x 1", "-ERR Invalid min-idle-time argument for XCLAIM"],
      ["XCLAIM s g d 0 1 IDLE x", "-ERR Invalid IDLE option argument for XCLAIM"],
      ["XCLAIM s g d 0 1 TIME x", "-ERR Invalid TIME option argument for XCLAIM"],
      ["XCLAIM s g d 0 1 RETRYCOUNT x", "-ERR Invalid RETRYCOUNT option argument for XCLAIM"],
      ["XCLAIM s g d 0 1 LASTID x", INVALID_ID],
      ["XCLAIM s g d 0 1 x", "-ERR Unrecognized XCLAIM option 'x'"],
      ["XCLAIM s g d 0 1 IDLE", "-ERR Unrecognized XCLAIM option 'IDLE'"],
      ["XCLAIM s g d 0 1 FORCE 2", "-ERR Unrecognized XCLAIM option '2'"],
      ["XPENDING s g", [4, "1-0", "4-0", [["c", "4"]]]],
    ],
  });
});

describe("XAUTOCLAIM", () => {
  const reading: CommandCase[] = [
    ...start(5),
    ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(1, 5)]]],
  ];
  testCases({
    "continues from the returned cursor": [
      ...reading,
      ["XAUTOCLAIM s g d 0 0 COUNT 2", ["3-0", entries(1, 2), []]],
      ["XDEL s 3 5", 2],
      ["XAUTOCLAIM s g d 0 3-0 COUNT 2 JUSTID", ["5-0", ["4-0"], ["3-0"]]],
      ["XAUTOCLAIM s g d 9999 (4 JUSTID", ["0-0", [], ["5-0"]]],
      [
        "XPENDING s g - + 9",
        [
          ["1-0", "d", 0, 2],
          ["2-0", "d", 0, 2],
          ["4-0", "d", 0, 1],
        ],
      ],
      ["XAUTOCLAIM s g d 0 -", ["0-0", [entry(1), entry(2), entry(4)], []]],
    ],
    "scans at most ten times COUNT entries": [
      ...start(25),
      ["XREADGROUP GROUP g c STREAMS s >", [["s", entries(1, 25)]]],
      ["XCLAIM s g c 0 12 24 IDLE 5000 JUSTID", ["12-0", "24-0"]],
      ["XAUTOCLAIM s g d 1000 0 COUNT 1", ["11-0", [], []]],
      ["XAUTOCLAIM s g d 1000 11 COUNT 1", ["13-0", [entry(12)], []]],
      ["XAUTOCLAIM s g d 1000 0 COUNT 100", ["0-0", [entry(24)], []]],
    ],
    "rejects invalid arguments": [
      ["XAUTOCLAIM s no d x 0", "-ERR Invalid min-idle-time argument for XAUTOCLAIM"],
      ["XAUTOCLAIM s no d 0 x", INVALID_ID],
      [`XAUTOCLAIM s no d 0 (${MAX}-${MAX}`, "-ERR invalid start ID for the interval"],
      ["XAUTOCLAIM s no d 0 0 COUNT 0", "-ERR COUNT must be > 0"],
      ["XAUTOCLAIM s no d 0 0 COUNT -1", "-ERR COUNT must be > 0"],
      ["XAUTOCLAIM s no d 0 0 COUNT a", "-ERR COUNT must be > 0"],
      ["XAUTOCLAIM s no d 0 0 COUNT 9223372036854775807", "-ERR COUNT must be > 0"],
      ["XAUTOCLAIM s no d 0 0 COUNT", SYNTAX],
      ["XAUTOCLAIM s no d 0 0 x", SYNTAX],
      ["XAUTOCLAIM s no d 0 0", NO_GROUP],
      ["SET str x", "+OK"],
      ["XAUTOCLAIM str no d 0 0", WRONG_TYPE],
    ],
  });
});

describe("XINFO", () => {
  const noProducers = {
    "idmp-duration": 100,
    "idmp-maxsize": 100,
    "pids-tracked": 0,
    "iids-tracked": 0,
    "iids-added": 0,
    "iids-duplicates": 0,
  };
  const fields = {
    length: 3,
    "radix-tree-keys": 1,
    "radix-tree-nodes": 2,
    "last-generated-id": "4-0",
    "max-deleted-entry-id": "2-0",
    "entries-added": 4,
    "recorded-first-entry-id": "1-0",
    ...noProducers,
  };
  const group = {
    name: "g",
    "last-delivered-id": "3-0",
    "entries-read": 3,
    lag: 1,
  };

  test("STREAM describes the stream in the short and the FULL form", () => {
    runLines(tester, [
      ...start(4),
      ["XREADGROUP GROUP g c COUNT 3 STREAMS s >", [["s", entries(1, 3)]]],
      ["XGROUP CREATECONSUMER s g b", 1],
      ["XDEL s 2", 1],
    ]);
    tester.advance(50);
    const pending = ["1-0", "2-0", "3-0"];
    const consumers = [
      map({ name: "b", "seen-time": NOW, "active-time": -1, "pel-count": 0, pending: [] }),
      map({
        name: "c",
        "seen-time": NOW,
        "active-time": NOW,
        "pel-count": 3,
        pending: pending.map((id) => [id, NOW, 1]),
      }),
    ];
    const full = map({
      ...group,
      "pel-count": 3,
      "nacked-count": 0,
      pending: pending.map((id) => [id, "c", NOW, 1]),
      consumers,
    });
    const some = [entry(1), entry(3)];
    const kept = [entry(1), entry(3), entry(4)];
    expect(
      runLines(tester, [
        [
          "XINFO STREAM s",
          map({ ...fields, groups: 1, "first-entry": entry(1), "last-entry": entry(4) }),
        ],
        ["XINFO STREAM s FULL", map({ ...fields, entries: kept, groups: [full] })],
        ["XINFO STREAM s full count 0", map({ ...fields, entries: kept, groups: [full] })],
        [
          "XINFO STREAM s FULL COUNT -9223372036854775808",
          map({ ...fields, entries: kept, groups: [full] }),
        ],
      ]),
    ).toEqual([]);
    const two = tester.run("xinfo", "STREAM", "s", "FULL", "COUNT", "2") as RecordedMap;
    expect(two.pairs[13]).toEqual(["entries", some]);
  });

  test("GROUPS and CONSUMERS list each item in the byte order of the names", () => {
    runLines(tester, [...start(4), ["XREADGROUP GROUP g c COUNT 3 STREAMS s >", []]]);
    tester.advance(50);
    runLines(tester, [
      ["XGROUP CREATE s f $", "+OK"],
      ["XGROUP CREATECONSUMER s g b", 1],
      ["XREADGROUP GROUP g d STREAMS s 0", []],
    ]);
    tester.advance(7);
    const { name, ...progress } = group;
    expect(
      runLines(tester, [
        [
          "XINFO GROUPS s",
          [
            map({
              name: "f",
              consumers: 0,
              pending: 0,
              "last-delivered-id": "4-0",
              "entries-read": null,
              lag: 0,
            }),
            map({ name, consumers: 3, pending: 3, ...progress }),
          ],
        ],
        [
          "XINFO CONSUMERS s g",
          [
            map({ name: "b", pending: 0, idle: 7, inactive: -1 }),
            map({ name: "c", pending: 3, idle: 57, inactive: 57 }),
            map({ name: "d", pending: 0, idle: 7, inactive: -1 }),
          ],
        ],
      ]),
    ).toEqual([]);
  });

  testCases({
    "describes an empty stream": [
      ["XGROUP CREATE s g $ MKSTREAM", "+OK"],
      ["XGROUP DESTROY s g", 1],
      [
        "XINFO STREAM s",
        map({
          length: 0,
          "radix-tree-keys": 0,
          "radix-tree-nodes": 1,
          "last-generated-id": "0-0",
          "max-deleted-entry-id": "0-0",
          "entries-added": 0,
          "recorded-first-entry-id": "0-0",
          ...noProducers,
          groups: 0,
          "first-entry": null,
          "last-entry": null,
        }),
      ],
      ["XINFO GROUPS s", []],
    ],
    "rejects invalid arguments": [
      ["SET str x", "+OK"],
      ["XINFO STREAM none", "-ERR no such key"],
      ["XINFO GROUPS none", "-ERR no such key"],
      ["XINFO CONSUMERS none g", "-ERR no such key"],
      ["XINFO STREAM str", WRONG_TYPE],
      ["XADD s 1-0 a 1", "1-0"],
      ["XINFO CONSUMERS s no", NO_GROUP_OF_KEY],
      [
        "XINFO STREAM s x",
        "-ERR unknown subcommand or wrong number of arguments for 'STREAM'. Try XINFO HELP.",
      ],
      [
        "XINFO STREAM s FULL x",
        "-ERR unknown subcommand or wrong number of arguments for 'STREAM'. Try XINFO HELP.",
      ],
      [
        "XINFO STREAM s FULL x 1",
        "-ERR unknown subcommand or wrong number of arguments for 'STREAM'. Try XINFO HELP.",
      ],
      ["XINFO STREAM s FULL COUNT a", NOT_INTEGER],
      ["XINFO GROUPS s x", "-ERR wrong number of arguments for 'xinfo|groups' command"],
    ],
  });
});

describe("entries-read and lag of a group", () => {
  /** Returns `entries-read` and `lag` of the group `g`. */
  function progress(): [Recorded, Recorded] {
    const [first] = tester.run("xinfo", "GROUPS", "s") as [RecordedMap];
    return [first.pairs[4]![1], first.pairs[5]![1]];
  }

  // The replies of redis-server 7.0.15, or of newer releases where unread entries were trimmed.
  test.each<[string, string[], Recorded, Recorded]>([
    ["nothing read yet", [], null, 6],
    ["with ENTRIESREAD", ["XGROUP SETID s g 0 ENTRIESREAD 0"], 0, 6],
    ["positioned at the last entry", ["XGROUP SETID s g $"], null, 0],
    ["positioned at the first entry", ["XGROUP SETID s g 1-0"], null, 5],
    ["positioned in the middle", ["XGROUP SETID s g 3-0"], null, null],
    ["positioned beyond the last entry", ["XGROUP SETID s g 9-0"], null, null],
    ["a gap after the position", ["XGROUP SETID s g 1-0 ENTRIESREAD 1", "XDEL s 2"], 1, null],
    ["a gap at the position", ["XGROUP SETID s g 2-0 ENTRIESREAD 1", "XDEL s 2"], 1, null],
    ["a gap before the position", ["XGROUP SETID s g 2-1 ENTRIESREAD 1", "XDEL s 2"], 1, 5],
    [
      "a gap before the first entry",
      ["XGROUP SETID s g 2-0 ENTRIESREAD 1", "XDEL s 2", "XTRIM s MAXLEN 3"],
      1,
      3,
    ],
    [
      "unread entries trimmed",
      ["XREADGROUP GROUP g c COUNT 1 STREAMS s >", "XTRIM s MAXLEN 1"],
      1,
      1,
    ],
    ["unread entries deleted", ["XGROUP SETID s g 1-0 ENTRIESREAD 1", "XDEL s 1 2 3"], 1, 3],
    [
      "emptied after a read",
      ["XREADGROUP GROUP g c COUNT 1 STREAMS s >", "XTRIM s MAXLEN 0"],
      1,
      0,
    ],
    ["trimmed before any read", ["XTRIM s MAXLEN 3"], null, 3],
    ["emptied before any read", ["XTRIM s MAXLEN 0"], null, 0],
    ["two entries read", ["XREADGROUP GROUP g c COUNT 2 STREAMS s >"], 2, 4],
    ["read across a gap", ["XDEL s 2", "XREADGROUP GROUP g c COUNT 2 STREAMS s >"], null, null],
    ["read to the end across a gap", ["XDEL s 2", "XREADGROUP GROUP g c STREAMS s >"], 6, 0],
    ["ENTRIESREAD above the total", ["XGROUP SETID s g 1-0 ENTRIESREAD 100"], 100, -94],
    [
      "the maximum ENTRIESREAD",
      ["XGROUP SETID s g 1-0 ENTRIESREAD 9223372036854775807"],
      9_223_372_036_854_775_807n,
      -9_223_372_036_854_775_801n,
    ],
  ])("%s", (_name, lines, read, lag) => {
    runLines(tester, start(6));
    for (const line of lines) {
      const [name = "", ...words] = line.split(" ");
      tester.run(name.toLowerCase(), ...words);
    }
    expect(progress()).toEqual([read, lag]);
  });

  test.each([
    [SEMANTICS_OF.queuesAndLocks, 5],
    [SEMANTICS_OF.queuesAndLocks - 1, 2],
  ])(
    "trimmed unread entries count as read, except in legacy log entries: %d",
    (semantics, read) => {
      Object.assign(tester.context, { semantics });
      runLines(tester, start(6));
      tester.run("xreadgroup", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "s", ">");
      tester.run("xtrim", "s", "MAXLEN", 2);
      tester.run("xreadgroup", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "s", ">");
      expect(progress()).toEqual([read, 1]);
    },
  );

  test("the lag equals the number of unread entries, regardless of trimming", async () => {
    const anyStep = fc.record({
      name: fc.constantFrom("xadd", "xreadgroup", "xtrim"),
      count: fc.integer({ min: 1, max: 4 }),
    });
    await fc.assert(
      fc.property(fc.array(anyStep, { maxLength: 40 }), (steps) => {
        tester.run("del", "s");
        tester.run("xgroup", "CREATE", "s", "g", "0", "MKSTREAM", "ENTRIESREAD", 0);
        let [added, read, first] = [0, 0, 1];
        for (const { name, count } of steps) {
          if (name === "xadd") tester.run("xadd", "s", `${++added}-0`, "f", "v");
          else if (name === "xtrim") {
            tester.run("xtrim", "s", "MAXLEN", count);
            first = Math.max(first, added - count + 1);
          } else {
            tester.run("xreadgroup", "GROUP", "g", "c", "COUNT", count, "STREAMS", "s", ">");
            read = Math.min(added, Math.max(read, first - 1) + count);
          }
          expect(progress()[1]).toBe(added - Math.max(read, first - 1));
        }
      }),
    );
  });
});
