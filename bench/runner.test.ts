// Tests the order of turns, and what a run does to the result file.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { interleave, type Target } from "./measure.ts";
import { readOptions } from "./options.ts";
import { readResults, resumeResults, writeResults } from "./report/results.ts";
import { Run, type Scenario } from "./run.ts";
import { runScenarios } from "./runner.ts";

const directory = mkdtempSync(join(tmpdir(), "kvorum-results-"));
const path = join(directory, "results.json");
const environment = { processor: "one", "Node.js": "24.0.0" };
afterAll(() => rmSync(directory, { recursive: true }));

test("saves after each scenario, keeps the others, and continues after a failure", async () => {
  const old = { date: "", commit: "", linux: "", samples: { Kvorum: { value: [1] } } };
  writeResults(path, { environment, scenarios: { a: old, kept: old } });
  const saved = (name: string): number =>
    readResults(path).scenarios[name]!.samples["Kvorum"]!["value"]![0]!;
  const scenario = (name: string, value: () => number): Scenario => ({
    name,
    title: name,
    measure: async () => ({ Kvorum: { value: [value()] } }),
  });
  const failing = { name: "b", title: "b", measure: () => Promise.reject(new Error("no leader")) };
  const scenarios = [scenario("a", () => 2), failing, scenario("c", () => saved("a") + 1)];
  const run = new Run(readOptions(["--results", path]), []);
  expect(
    await runScenarios(run, scenarios, resumeResults(path, environment), "abc", () => {}),
  ).toEqual(["b"]);
  expect(Object.keys(readResults(path).scenarios)).toEqual(["a", "kept", "c"]);
  expect(["a", "kept", "c"].map(saved)).toEqual([2, 1, 3]);
});

test.each(Object.keys(environment))("refuses to add results from another %s", (name) => {
  writeResults(path, { environment, scenarios: {} });
  expect(() => resumeResults(path, { ...environment, [name]: "other" })).toThrow(name);
});

test("rotates the turns, and reports counters per operation", async () => {
  let order = "";
  const targets = ["a", "b", "c"].map((name, at): Target => {
    let reads = 100;
    const run = async (): Promise<number> => {
      order += name;
      reads += at;
      return 10;
    };
    return {
      name,
      pids: [],
      warmUpMs: 0,
      driver: { run, close() {} },
      count: async () => ({ reads }),
    };
  });
  const samples = await interleave(new Run(readOptions(["--rounds", "2"]), []), targets);
  expect(order).toBe("abcbcacababc");
  expect(Object.values(samples).flatMap(({ reads }) => reads)).toEqual([0, 0, 0.1, 0.1, 0.2, 0.2]);
});
