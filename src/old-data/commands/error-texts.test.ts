// Log entries from before feature level 11 produce the error texts of earlier releases.
import { expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { stampedOnceCommand } from "../../commands/internal/once.ts";
import * as errors from "../../commands/reworded-errors.ts";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester, encodeStep } from "../../commands/testing/command-tester.ts";
import { ErrorText, type Recorded } from "../../commands/testing/reply-recorder.ts";

const DUE = 1_800_000_000_000;
const LATER = DUE + 1;

/** Each case has the name of the current text, commands that fail with it, and the legacy text. */
const CASES: readonly (readonly [keyof typeof errors, readonly string[], string])[] = [
  [
    "TOO_MUCH_WORK",
    ["sunionstore to set set set set", `json.get doc ${`$${".a".repeat(99)} `.repeat(30)}$`],
    "ERR this would hold up all nodes: it looks at more elements than 'command-work-max' " +
      "allows; take fewer or smaller keys at a time",
  ],
  [
    "BAD_WAIT",
    ["kv.lock k ann 5 WAIT -1"],
    "ERR WAIT takes a number of milliseconds, or 0 to wait for ever",
  ],
  [
    "BAD_COUNTER",
    ["kv.lock k ann 5 COUNTER k", "kv.lock k ann 5 COUNTER text"],
    "ERR COUNTER takes another key, which is missing or holds a fence",
  ],
  [
    "LOCK_LOST",
    ["kv.fence k 1"],
    "LOCK_LOST the lock is not held with this fence: stop what it protects",
  ],
  [
    "TOO_SLOW",
    ["cl.throttle k 999999999 1 999999999"],
    "ERR this limit would take more than 285000 years to fill: lower max-burst",
  ],
  [
    "NO_LIMIT",
    ["cl.throttle text 1 1 1"],
    "ERR the key holds a string that is no rate limit: use another key",
  ],
  [
    "NOT_STATIC",
    ["json.set doc $..missing 1"],
    "ERR wrong static path: only a path of single names and indexes makes a value",
  ],
  [
    "tooMuchJson",
    [`json.get doc $[${"'a',".repeat(20)}'a']`],
    "ERR this would make more than 1.2 KiB of JSON: select fewer values",
  ],
  [
    "documentTooLarge",
    [`json.set doc $ ${"1".repeat(301)}`],
    "ERR a JSON document may have 300 bytes in 20 pieces at most: divide it among several " +
      "keys",
  ],
  ["pathTooLong", [`json.get doc ${"a".repeat(201)}`], "ERR a path may have 200 bytes at most"],
  [
    "PASSES_DELAYED",
    [`xadd full ${LATER}-* f v`, `xsetid full ${LATER}-0`],
    "ERR The ID is not below that of the first delayed entry, which would be out of order: " +
      "take a smaller one, or XDEL what XDELAYED lists",
  ],
  [
    "NO_DELAYED_ID",
    ["xadd s AT 5 5-7 f v"],
    "ERR With DELAY or AT give * as the ID; or, to copy an entry that XDELAYED lists, its ID " +
      "and AT with the milliseconds of that",
  ],
  [
    "LAST_ID_IS_LATER",
    ["xadd full DELAY 1 * f v"],
    "ERR The last ID of the stream is later than the time of DELAY or AT, so the entry would " +
      "be out of order: take a later time, or another stream",
  ],
  [
    "BAD_TIME",
    ["xadd s DELAY -1 * f v", "xadd s DELAY 9007199254740000 * f v"],
    "ERR DELAY and AT take milliseconds from 0 on, for a time below 2^53",
  ],
  [
    "NO_ID_FREE",
    ["xadd full * f v", "xnack s g FAIL IDS 1 1-1 TRIES 1 DEADLETTER full"],
    "ERR No ID is free between the last one and that of the first delayed entry: try again " +
      "when that is visible",
  ],
  [
    "DEAD_LETTER_IS_SOURCE",
    ["xnack s g FAIL IDS 1 1-1 TRIES 1 DEADLETTER s"],
    "ERR DEADLETTER must name another stream than those that are read",
  ],
  [
    "TRIES_WITHOUT_CLAIM",
    ["xreadgroup GROUP g c TRIES 1 DEADLETTER d STREAMS s >"],
    "ERR TRIES is about entries that are claimed: add CLAIM min-idle-time",
  ],
  [
    "SECOND_PAUSE",
    ["xnack s g FAIL IDS 1 1-1 DELAY 1 AT 1"],
    "ERR XNACK takes one of DELAY, AT and BACKOFF, once",
  ],
  [
    "BAD_PAUSE",
    ["xnack s g FAIL IDS 1 1-1 DELAY -1"],
    "ERR a pause is whole milliseconds, 0 or more",
  ],
];

function run(tester: CommandTester, line: string): Recorded {
  const [name, ...words] = line.split(" ");
  return tester.run(name!, ...words);
}

function testerAt(semantics: number): CommandTester {
  changeLimits({ jsonBytesMax: 300, jsonPiecesMax: 20, jsonPathBytesMax: 200 });
  const tester = new CommandTester();
  tester.context.semantics = semantics;
  tester.run("sadd", "set", ...Array.from({ length: 300 }, (_, number) => `m${number}`));
  const lines = [
    "set text words",
    `json.set doc $ {"a":"${"x".repeat(100)}"}`,
    "xgroup CREATE s g 0 MKSTREAM",
    // No ID is left between the last ID of this stream and its delayed entry.
    `xadd full AT ${DUE} * f v`,
    `xsetid full ${DUE}-999999`,
  ];
  for (const line of lines) expect(run(tester, line)).not.toBeInstanceOf(ErrorText);
  tester.context.workMax = 1_000;
  return tester;
}

test.each(CASES)("%s has its old text only in old entries", (name, lines, oldText) => {
  const [old, current] = [testerAt(SEMANTICS_OF.queuesAndLocks), testerAt(SEMANTICS_OF.redis8)];
  const error = { ...errors }[name];
  const newText = typeof error === "string" ? error : error();
  for (const line of lines) {
    expect(run(old, line)).toEqual(new ErrorText(oldText));
    expect(run(current, line)).toEqual(new ErrorText(newText));
  }
});

test.each([
  [
    SEMANTICS_OF.queuesAndLocks,
    "TOKENUSED this token belongs to another write, which has run: give each write its own",
  ],
  [SEMANTICS_OF.redis8, errors.TOKEN_USED],
])("a reused idempotency token has the text of semantics version %i", (semantics, text) => {
  const tester = testerAt(semantics);
  const write = (key: string): Recorded => {
    const stamp = `${"owner".padEnd(8)}${key.padEnd(16)}\x02`;
    return tester.apply(stampedOnceCommand, ["token", stamp, encodeStep(["incr", key])]);
  };
  write("a");
  expect(write("b")).toEqual(new ErrorText(text));
});

test("every reworded error is covered above", () => {
  const covered = ["TOKEN_USED", ...CASES.map(([name]) => name)];
  expect(covered.toSorted()).toEqual(Object.keys(errors).toSorted());
});

test("RESTORE of a JSON document has the old text in an old entry", () => {
  const tester = testerAt(SEMANTICS_OF.queuesAndLocks);
  const payload = tester.run("dump", "doc") as string;
  tester.context.workMax = 2;
  expect(tester.run("restore", "copy", 0, payload)).toEqual(new ErrorText(CASES[0]![2]));
});

test("a read outside the log has the new text", () => {
  const tester = testerAt(SEMANTICS_OF.queuesAndLocks);
  // The tester advances the index before it runs a command, so this one runs with index 0.
  tester.context.index = -1;
  expect(run(tester, "kv.fence k 1")).toEqual(new ErrorText(errors.LOCK_LOST));
});

test("RESTORE of a JSON document is rejected if earlier steps have used up the work limit", () => {
  const tester = testerAt(SEMANTICS_OF.redis8);
  const payload = tester.run("dump", "doc") as string;
  const replies = tester.exec(
    [],
    ["sunionstore", "to", "set", "set", "set", "set"],
    ["restore", "copy", 0, payload],
  );
  expect(replies).toEqual([0, 1].map(() => new ErrorText(errors.TOO_MUCH_WORK)));
  expect(tester.run("exists", "copy")).toBe(0);
});
