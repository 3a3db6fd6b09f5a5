// Tests the order in which commands return small sets of integers.
import { expect, test } from "vitest";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { RecordedSet } from "../testing/reply-recorder.ts";

const EXTREMES = [
  ...["-9223372036854775808", "-9007199254740993", "-9007199254740992", "-10", "-2", "0", "2"],
  ...["10", "9007199254740992", "9007199254740993", "9223372036854775807"],
];

function integers(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${at * 7 - 100}`);
}

function testerWith(members: readonly string[]): CommandTester {
  const tester = new CommandTester();
  tester.run("sadd", "s", ...members.toReversed());
  return tester;
}

function runLine(tester: CommandTester, line: string): string[] {
  const [name, ...words] = line.split(" ");
  const reply = tester.run(name!, ...words);
  return (reply instanceof RecordedSet ? reply.members : reply) as string[];
}

test.each([
  "smembers s",
  "sinter s s",
  "sunion s missing s",
  "sdiff s missing",
  "srandmember s 512",
  "spop s 512",
  "sort s BY nosort",
  "sort_ro s BY missing_* ALPHA",
])("%s returns integers in ascending order", (line) => {
  for (const members of [integers(2), integers(129), integers(512), EXTREMES]) {
    expect(runLine(testerWith(members), line)).toEqual(members);
  }
});

test("SSCAN returns all matching integers in one call", () => {
  const members = integers(512);
  const tester = testerWith(members);
  expect(runLine(tester, "sscan s 0 COUNT 1")).toEqual(["0", members]);
  const matching = members.filter((member) => member.endsWith("5"));
  expect(runLine(tester, "sscan s 0 MATCH *5")).toEqual(["0", matching]);
  expect(runLine(tester, "sscan missing 0")).toEqual(["0", []]);
  tester.run("sadd", "s", "5000");
  expect(runLine(tester, "sscan s 0")[0]).not.toBe("0");
});

test("an expired non-integer member does not prevent sorting", () => {
  const tester = testerWith([...integers(20), "text"]);
  tester.run("spexpire", "s", 5, "MEMBERS", 1, "text");
  tester.advance(10);
  expect(runLine(tester, "smembers s")).toEqual(integers(20));
});

test.each(["007", "+7", "-0", "", "1.5", "9223372036854775808"])(
  "a set with the member '%s' is returned unchanged",
  (odd) => {
    const members = [...integers(20), odd];
    for (const line of ["smembers s", "sunion s s"]) {
      expect(runLine(testerWith(members), line).toSorted()).toEqual(members.toSorted());
    }
  },
);

test("SORT stores equal weights in ascending order, except in old log entries", () => {
  const members = integers(50);
  const tester = testerWith(members);
  tester.run("sort", "s", "BY", "missing_*", "ALPHA", "STORE", "new");
  expect(runLine(tester, "lrange new 0 -1")).toEqual(members);
  tester.context.semantics = SEMANTICS_OF.queuesAndLocks;
  tester.run("sort", "s", "BY", "missing_*", "ALPHA", "STORE", "old");
  expect(runLine(tester, "lrange old 0 -1")).toEqual(runLine(tester, "smembers s"));
  expect(runLine(tester, "lrange old 0 -1")).not.toEqual(members);
});
