// Tests that JSON commands are charged for both time and memory, so that `command-work-max` bounds
// both.
import { expect, it } from "vitest";
import { TOO_MUCH_WORK } from "../reworded-errors.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { encodeUtf8 } from "./text.ts";

const WORK_MAX = 20_000;

const list = <Item>(length: number, item: (at: number) => Item): Item[] =>
  Array.from({ length }, (_, at) => item(at));
const repeated = (selector: string, count: number): string =>
  `[${list(count, () => selector).join(",")}]`;
const objectOf = (names: string[]): object => Object.fromEntries(names.map((name) => [name, 1]));
const names = objectOf(list(300, (at) => `n${at}`));
const rules = list(500, (at) => ({ text: "ж", pattern: `(?i)[\\S${"ж".repeat(20)}${at}]` }));

function start(document: unknown): CommandTester {
  const tester = new CommandTester();
  tester.run("json.set", "k", "$", encodeUtf8(JSON.stringify(document)));
  tester.context.workMax = WORK_MAX;
  return tester;
}

it.each<[string, unknown, string, ...string[]]>([
  ["returning a value many times", ["x".repeat(10_000)], "get", `$${repeated("0", 100)}`],
  ["storing a value many times", list(1000, () => 0), "set", "$[*]", `"${"x".repeat(1000)}"`],
  ["compiling patterns", rules, "get", "$[?(@.text =~ @.pattern)]"],
  ["comparing pairs", [list(200, () => 1)], "get", "$[?(@[*] < @[*])]"],
  ["nested conditions", list(500, () => 0), "get", `$[?(${"!".repeat(100)}@)]`],
  ["decoding escapes", list(1600, () => "\n"), "get", "$[?(@ < '\\t')]"],
  ["long names in a path", list(500, () => ({})), "get", `$[*].${"n".repeat(5000)}`],
  ["searching for missing members", names, "get", `$${repeated("'x'", 6000)}`],
  ["moving elements", list(9000, () => 1), "arrpop", "$", "4500"],
  ["listing names", [names], "objkeys", `$${repeated("0", 100)}`],
  [
    "names that V8 does not hash",
    objectOf(list(90, (at) => `${at}`.padStart(17_000))),
    "type",
    "$.*",
  ],
])("charges for %s", (_, document, name, ...words) => {
  expect(start(document).run(`json.${name}`, "k", ...words)).toEqual({ error: TOO_MUCH_WORK });
});

it("reads a value once, regardless of how often a path selects it", () => {
  const tester = start([list(2000, () => 1)]);
  const reply = tester.run("json.get", "k", `$${repeated("0", 50)}`) as string;
  expect(JSON.parse(reply)).toHaveLength(50);
});

it("compiles a pattern once for all values that use it", () => {
  const tester = start(list(500, (at) => ({ text: "b", pattern: `${at % 2}a{100}` })));
  expect(tester.run("json.get", "k", "$[?(@.text =~ @.pattern)]")).toBe("[]");
});

// These figures must not change, because they decide which writes a replica rejects.
it.each<[string, unknown, number]>([
  ["nested arrays", list(30, (at) => list(at * 9, () => "a,]")), 14774],
  ["members in any order", [names, { z: names, a: "x".repeat(3000), m: 1 }], 2538],
])("divides %s into pieces for a fixed amount of work", (_, document, work) => {
  const tester = start(null);
  tester.context.workMax = Infinity;
  tester.context.work = 0;
  tester.run("json.set", "k", "$", JSON.stringify(document));
  expect(tester.context.work).toBe(work);
  expect(tester.run("json.get", "k")).toBe(JSON.stringify(document));
});
