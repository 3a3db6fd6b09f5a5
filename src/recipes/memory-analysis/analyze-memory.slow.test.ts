// Tests the accuracy and the limits of the memory analysis, and that it is not an access.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { SimpleText } from "../../commands/testing/reply-recorder.ts";
import { AccessClocks } from "../../storage/records/access-clocks.ts";
import { type AnalysisLink, type AnalysisOptions, analyzeMemory } from "./analyze-memory.ts";

function filled(counts: Readonly<Record<string, number>>): CommandTester {
  const tester = new CommandTester();
  for (const [prefix, count] of Object.entries(counts))
    for (let at = 0; at < count; at++) tester.run("set", `${prefix}${at}`, "v");
  return tester;
}

function asBytes(reply: unknown): unknown {
  if (reply instanceof SimpleText) return reply.simple;
  if (Array.isArray(reply)) return reply.map(asBytes);
  return typeof reply === "string" ? Buffer.from(reply) : reply;
}

function analyze(
  tester: CommandTester,
  options: Partial<AnalysisOptions> = {},
  overrides: Partial<AnalysisLink> = {},
) {
  const link: AnalysisLink = {
    sendAll: async (commands) =>
      commands.map(([name, ...args]) => asBytes(tester.run(String(name), ...args.map(String)))),
    elapsedMs: () => 0,
    ...overrides,
  };
  return analyzeMemory(link, { full: false, prefix: "", delimiter: ":", ...options });
}

test.each(["user:", "{mail}:"])(
  "a small fraction represents {jobs}: and %s fairly",
  async (other) => {
    const { prefixes, sampledKeys } = await analyze(filled({ "{jobs}:": 15_000, [other]: 7_000 }), {
      samples: 1000,
    });
    expect(Math.abs(sampledKeys - 1000)).toBeLessThan(100);
    expect(prefixes.map(({ name }) => name)).toEqual(["{jobs}:", other]);
    expect(prefixes[0]!.keys / 15_000).toBeCloseTo(1, 1);
  },
);

test("does not change the eviction order", async () => {
  const tester = filled({ k: 1 });
  const access = new AccessClocks(1);
  tester.keyspace.access = access;
  access.tick(1_000, 1);
  access.reset("recency");
  access.tick(11_100, 1);
  expect((await analyze(tester)).keys).toBe(1);
  expect(tester.run("object", "idletime", "k0")).toBe(10);
});

function withLargeList(tester: CommandTester, key: string): number {
  for (let at = 0; at < 200; at++) tester.run("rpush", key, "x".repeat(100_000));
  return tester.run("memory", "usage", key) as number;
}

test("finds the one key that holds most of the memory", async () => {
  const tester = filled({ "user:": 20_000 });
  const bytes = withLargeList(tester, "log:all");
  const result = await analyze(tester);
  expect(result).toMatchObject({ keys: 20_001, isSampled: false, prefixErrorBytes: 0 });
  expect(result.prefixes[0]).toEqual({ name: "log:", keys: 1, bytes, sampledKeys: 1 });
  expect(result.largestKeys[0]).toEqual({ name: "log:all", type: "list", bytes });
  expect(result.largestKeys).toHaveLength(limits.analysisLargestKeys);
});

test("counts a large key once if a sample has it", async () => {
  const tester = filled({ "user:": 20_000 });
  const { name } = (await analyze(tester, { samples: 1000 })).largestKeys[0]!;
  tester.run("del", name as string);
  const bytes = withLargeList(tester, name as string);
  const result = await analyze(tester, { samples: 1000 });
  expect(result).toMatchObject({ keys: 20_000, isSampled: true });
  expect(result.types[0]).toEqual({ name: "list", keys: 1, bytes, sampledKeys: 1 });
  expect(result.bytes / (await analyze(tester)).bytes).toBeCloseTo(1, 2);
});

test("analyzes a prefix by its own keys, and takes it literally", async () => {
  const tester = filled({ "user:": 20_000, "r*:a:": 2, "r*:b:": 1, "rare:": 1 });
  expect(await analyze(tester, { prefix: "r*:", samples: 100 })).toMatchObject({
    keys: 3,
    isSampled: false,
    prefixes: [{ name: "r*:a:" }, { name: "r*:b:" }],
  });
});

test("bounds the error if there are more prefixes than it can sum", async () => {
  const tester = filled({ "user:": 500 });
  const { bytes } = await analyze(tester);
  for (let at = 0; at < 20_000; at++) tester.run("set", `${at}:x`, "v");
  const { prefixes, prefixErrorBytes, keys } = await analyze(tester);
  expect(prefixes).toHaveLength(limits.analysisPrefixesMax + 1);
  expect(prefixes.reduce((sum, each) => sum + each.keys, 0)).toBe(keys);
  expect(prefixErrorBytes).toBeGreaterThan(0);
  expect(prefixes[1]!.name).toBe("user:");
  expect(bytes - prefixes[1]!.bytes).toBeLessThanOrEqual(prefixErrorBytes);
});

test("extrapolates from fewer keys when the time is up, unless it is a full scan", async () => {
  const [tester, late] = [filled({ a: 4000, b: 4000 }), { elapsedMs: () => Infinity }];
  const truncated = { isSampled: true, isTruncated: true };
  expect(await analyze(tester, {}, late)).toMatchObject({ keys: 8000, ...truncated });
  const part = await analyze(tester, { prefix: "a" }, late);
  expect(part).toMatchObject(truncated);
  expect(Math.abs(part.keys / 4000 - 1)).toBeLessThan(0.3);
  const full = await analyze(tester, { full: true, samples: 100 }, late);
  expect(full).toMatchObject({ sampledKeys: 8000, isSampled: false, isTruncated: false });
});
