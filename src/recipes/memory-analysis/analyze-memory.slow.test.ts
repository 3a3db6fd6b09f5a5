// Tests the accuracy and the limits of the memory analysis, and that it is not an access.
import { expect, test } from "vitest";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { SimpleText } from "../../commands/testing/reply-recorder.ts";
import { AccessClocks } from "../../storage/records/access-clocks.ts";
import { type AnalysisLink, analyzeMemory } from "./analyze-memory.ts";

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

function analyze(tester: CommandTester, overrides: Partial<AnalysisLink> = {}) {
  const link: AnalysisLink = {
    sendAll: async (commands) =>
      commands.map(([name, ...args]) => asBytes(tester.run(String(name), ...args.map(String)))),
    isOnDisk: false,
    mayAccess: () => true,
    elapsedMs: () => 0,
    ...overrides,
  };
  return analyzeMemory(link, { samples: 1000, prefix: "", delimiter: ":" });
}

test.each(["user:", "{mail}:"])(
  "a small fraction represents {jobs}: and %s fairly",
  async (other) => {
    const { prefixes, sampledKeys } = await analyze(filled({ "{jobs}:": 15_000, [other]: 7_000 }));
    expect(Math.abs(sampledKeys - 1000)).toBeLessThan(100);
    expect(prefixes.map(({ name }) => String(name))).toEqual(["{jobs}:", other]);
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

test("extrapolates from fewer keys when the time is up", async () => {
  const result = await analyze(filled({ k: 900 }), { elapsedMs: () => Infinity });
  expect(result).toMatchObject({ keys: 900, sampledKeys: 1, isSampled: true, isTruncated: true });
});

test("stops reading large values from disk", async () => {
  const tester = filled({ k: 900 });
  tester.keyspace.bytesOfKey = () => 10_000_000;
  const result = await analyze(tester, { isOnDisk: true });
  expect(result).toMatchObject({ bytes: 9e9, sampledKeys: 7, isTruncated: true });
});
