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
    { argv: ["--planted"], expected: { injected: "all", seeds: 5_000 } },
    { argv: ["--planted", "--jobs", "1"], expected: { injected: "all", jobs: 1 } },
    { argv: ["--planted", "voteInsideLease"], expected: { injected: "voteInsideLease" } },
    { argv: ["--planted", "--survey"], expected: { injected: "all", survey: true, seeds: 10 } },
    { argv: ["--fault", "old tail"], expected: { fault: "old tail", seeds: 200 } },
    { argv: ["--fault", "zone"], expected: { fault: "zone" } },
    { argv: ["--splits"], expected: { splits: true, overrides: { splits: true } } },
    { argv: ["--fault", "split step"], expected: { fault: "split step" } },
    { argv: ["--load", "long reply"], expected: { load: "long reply" } },
    {
      argv: ["--limit", "snapshotsMax=1", "--limit", "lockedKeysMax=3"],
      expected: { limits: { snapshotsMax: 1, lockedKeysMax: 3 } },
    },
    { argv: ["--no-minimise"], expected: { minimize: false } },
  ])("$argv", ({ argv, expected }) => {
    expect(parseOptions(argv)).toMatchObject(expected);
  });

  test("only the options that are given override the settings of an injected bug", () => {
    expect(parseOptions(["--planted"]).overrides).toEqual({});
    const { overrides } = parseOptions(["--planted", "--commands", "0", "--load", ""]);
    expect(overrides).toEqual({ commands: 0, load: "" });
  });

  test.each([
    { argv: ["--seeds", "many"], message: '--seeds must be a non-negative number, not "many"' },
    { argv: ["--seeds", "0"], message: '--seeds must be a positive integer, not "0"' },
    { argv: ["--jobs", "0"], message: '--jobs must be a positive integer, not "0"' },
    { argv: ["--jobs", "0.5"], message: '--jobs must be a positive integer, not "0.5"' },
    { argv: ["--minutes", "-1"], message: "--minutes" },
    { argv: ["--trace"], message: "--trace requires --seed N" },
    { argv: ["--fault", "rain"], message: 'unknown fault "rain". Valid names: isolate, ' },
    { argv: ["--load", "rain"], message: 'unknown workload "rain". Valid names: string, ' },
    { argv: ["--limit", "rain=1"], message: 'unknown limit "rain". Valid names: ' },
    { argv: ["--limit", "snapshotsMax"], message: "--limit snapshotsMax= must be a non-negative" },
    { argv: ["--survey"], message: "--survey requires --planted" },
    { argv: ["--sed", "1"], message: "--sed" },
  ])("rejects $argv", ({ argv, message }) => {
    expect(() => parseOptions(argv)).toThrow(message);
  });
});
