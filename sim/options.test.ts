// Tests the parsing of the simulator's command line.
import { describe, expect, test } from "vitest";
import { parseOptions } from "./options.ts";

describe("parseOptions", () => {
  test.each([
    { argv: [], expected: { from: 1, seeds: 200, minutes: 0, injected: "" } },
    { argv: ["--seed", "7"], expected: { from: 7, seeds: 1, jobs: 1 } },
    { argv: ["--seed", "7", "--trace"], expected: { from: 7, trace: true } },
    { argv: ["--from", "100", "--seeds", "50"], expected: { from: 100, seeds: 50 } },
    { argv: ["--minutes", "30"], expected: { minutes: 30, seeds: Number.MAX_SAFE_INTEGER } },
    { argv: ["--bug"], expected: { injected: "all", seeds: 5_000 } },
    { argv: ["--bug", "--jobs", "1"], expected: { injected: "all", jobs: 1 } },
    { argv: ["--bug", "voteInsideLease"], expected: { injected: "voteInsideLease" } },
    { argv: ["--bug", "--survey"], expected: { injected: "all", survey: true, seeds: 10 } },
    { argv: ["--fault", "old tail"], expected: { overrides: { fault: "old tail" }, seeds: 200 } },
    { argv: ["--fault", "zone"], expected: { overrides: { fault: "zone" } } },
    { argv: ["--fault", "failpoint"], expected: { overrides: { fault: "failpoint" } } },
    { argv: ["--splits"], expected: { overrides: { splits: true } } },
    { argv: ["--fault", "split step"], expected: { overrides: { fault: "split step" } } },
    { argv: ["--workload", "long reply"], expected: { overrides: { workload: "long reply" } } },
    {
      argv: ["--limit", "snapshotsMax=1", "--limit", "longReadKeys=3"],
      expected: { overrides: { limits: { snapshotsMax: 1, longReadKeys: 3 } } },
    },
    { argv: ["--short", "--replay"], expected: { overrides: { short: true }, replay: true } },
    { argv: ["--load", "bank"], expected: { overrides: { workload: "bank" } } },
    { argv: ["--no-minimize"], expected: { minimize: false } },
  ])("$argv", ({ argv, expected }) => {
    expect(parseOptions(argv)).toMatchObject(expected);
  });

  test("only the options that are given override the settings of an injected bug", () => {
    expect(parseOptions(["--bug"]).overrides).toEqual({});
    const { overrides } = parseOptions(["--bug", "--commands", "0", "--workload", ""]);
    expect(overrides).toEqual({ commands: 0, workload: "" });
  });

  test.each([
    { argv: ["--seeds", "many"], message: '--seeds must be a non-negative number, not "many"' },
    { argv: ["--seeds", "0"], message: '--seeds must be a positive integer, not "0"' },
    { argv: ["--jobs", "0"], message: '--jobs must be a positive integer, not "0"' },
    { argv: ["--jobs", "0.5"], message: '--jobs must be a positive integer, not "0.5"' },
    { argv: ["--minutes", "-1"], message: "--minutes" },
    { argv: ["--trace"], message: "--trace requires --seed N" },
    { argv: ["--fault", "rain"], message: 'unknown fault "rain". Valid names: isolate, ' },
    {
      argv: ["--workload", "rain"],
      message: 'unknown workload "rain". Valid names: change feed, ',
    },
    { argv: ["--limit", "rain=1"], message: 'unknown limit "rain". Valid names: ' },
    { argv: ["--limit", "snapshotsMax"], message: "--limit snapshotsMax= must be a non-negative" },
    { argv: ["--survey"], message: "--survey requires --bug" },
    { argv: ["--from", "x"], message: '--from must be a non-negative number, not "x"' },
    { argv: ["--seed", "1.5"], message: "--seed must be an integer" },
    { argv: ["--seed", "1e20"], message: "--seed must be an integer" },
    { argv: ["--seed", "3", "--seeds", "9"], message: "--seed cannot be used with --seeds" },
    { argv: ["--bug", "--ordinary", "--minutes", "1"], message: "cannot be used with --minutes" },
    { argv: ["--json", "missing/report.json"], message: 'the directory "missing" does not exist' },
    { argv: ["--sed", "1"], message: "--sed" },
  ])("rejects $argv", ({ argv, message }) => {
    expect(() => parseOptions(argv)).toThrow(message);
  });
});
