// Tests the PRODUCERS and RELEASED listings of XINFO STREAM.
import { beforeEach, expect, test } from "vitest";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester, type TestArgument } from "../testing/command-tester.ts";
import type { ErrorText, Recorded } from "../testing/reply-recorder.ts";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.run("xgroup", "CREATE", "s", "g", "0", "MKSTREAM");
});

const list = (...words: TestArgument[]): Recorded => tester.run("xinfo", "STREAM", "s", ...words);
const errorOf = (...words: TestArgument[]): string => (list(...words) as ErrorText).error;

test("PRODUCERS lists whole producers, with their idempotent IDs in the order sent", () => {
  expect(list("PRODUCERS", 1)).toEqual([]);
  const send = (producer: string, name: string): Recorded[] => [
    name,
    tester.run("xadd", "s", "IDMP", producer, name, "*", "f", "v"),
  ];
  const [ann, bob] = [
    ["ann", [send("ann", "z"), send("ann", "a")]],
    ["bob", [send("bob", "m")]],
  ];
  tester.run("xtrim", "s", "MAXLEN", 0);
  expect(list("PRODUCERS", 3)).toEqual([ann, bob]);
  expect(list("PRODUCERS", 1)).toEqual([ann]);
  expect(list("PRODUCERS", 1, "ann")).toEqual([bob]);
  expect(list("PRODUCERS", 1, "bob")).toEqual([]);
});

test("RELEASED lists entries in claim order, with their retry delays", () => {
  for (const id of ["1-1", "2-1", "3-1", "4-1"]) tester.run("xadd", "s", id, "f", "v");
  tester.run("xreadgroup", "GROUP", "g", "c", "STREAMS", "s", ">");
  expect(list("RELEASED", "g", 9)).toEqual([]);
  tester.run("xnack", "s", "g", "FAIL", "IDS", 1, "1-1", "AT", 5_000);
  tester.run("xnack", "s", "g", "SILENT", "IDS", 2, "3-1", "2-1");
  expect(list("RELEASED", "g", 2)).toEqual([
    ["3-1", 0, 0, "0-1"],
    ["2-1", 0, 0, "0-2"],
  ]);
  expect(list("RELEASED", "g", 2, "0-2")).toEqual([["1-1", 5_000, 1, "5000-1"]]);
  expect(list("RELEASED", "g", 2, "5000-1")).toEqual([]);
});

test("rejects bad arguments, and listings in log entries of an earlier feature level", () => {
  expect(errorOf("PRODUCERS", 0)).toMatch(/positive/);
  expect(errorOf("PRODUCERS")).toMatch(/wrong number/);
  expect(errorOf("RELEASED", "g", "many")).toMatch(/positive/);
  expect(errorOf("RELEASED", "none", 1)).toMatch(/^NOGROUP/);
  expect(errorOf("RELEASED", "g", 1, "cursor")).toMatch(/Invalid stream ID/);
  Object.assign(tester.context, { semantics: SEMANTICS_OF.redis8 - 1, index: 5 });
  expect(errorOf("PRODUCERS", 1)).toMatch(/unknown subcommand/);
});
