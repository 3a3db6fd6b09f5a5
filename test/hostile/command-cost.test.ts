// Checks that the cost of commands grows at most about linearly with their arguments. Cost is
// measured as the number of executed code blocks, not as time.
import { Session as Inspector } from "node:inspector/promises";
import { describe, expect, test, vi } from "vitest";
import { changeLimits, limits } from "../../src/base/limits/limits.ts";
import { useScriptEngine } from "../../src/lua/loaded-engine.ts";
import { AccessLog } from "../../src/server/features/acl/access-log.ts";
import { ServerTester, type TestClient } from "../../src/server/testing/server-tester.ts";
import { Broadcasts } from "../../src/server/features/tracking/broadcasts.ts";
import type { TrackedClient } from "../../src/server/features/tracking/tracked-client.ts";
import { TrackedKeys } from "../../src/server/features/tracking/tracked-keys.ts";
import { ShardKeyspace } from "../../src/storage/shard-keyspace.ts";

const FEW = 100;
const TIMES = 8;
/** Allows for sorting, which is slightly worse than linear. */
const GROWTH_MAX = TIMES * 1.5;

/** Returns the total number of code blocks that are executed during `act`. */
async function stepsOf(act: () => void): Promise<number> {
  const inspector = new Inspector();
  inspector.connect();
  await inspector.post("Profiler.enable");
  await inspector.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
  await inspector.post("Profiler.takePreciseCoverage");
  act();
  const { result } = await inspector.post("Profiler.takePreciseCoverage");
  inspector.disconnect();
  const ranges = result.flatMap(({ functions }) => functions.flatMap((each) => each.ranges));
  return ranges.reduce((sum, { count }) => sum + count, 0);
}

const words = (count: number, make: (place: number) => string | readonly string[]): string[] =>
  Array.from({ length: count }, (_, place) => make(place)).flat();
const name = (place: number): string => `n${String(place).padStart(5, "0")}`;

interface CostCase {
  readonly what: string;
  /** Creates the state that the command works on, through this client or others. */
  readonly before?: (client: TestClient, count: number, tester: ServerTester) => void;
  readonly line: (count: number) => readonly string[];
}

const table: readonly CostCase[] = [
  {
    what: "CLIENT TRACKING with many prefixes",
    line: (n) => ["CLIENT", "TRACKING", "ON", "BCAST", ...words(n, (at) => ["PREFIX", name(at)])],
  },
  {
    what: "COMMAND DOCS with many names",
    line: (n) => ["COMMAND", "DOCS", ...words(n, () => "set")],
  },
  {
    what: "COMMAND INFO with many names",
    line: (n) => ["COMMAND", "INFO", ...words(n, () => "set")],
  },
  {
    what: "COMMAND GETKEYS of many keys",
    line: (n) => ["COMMAND", "GETKEYS", "mset", ...words(n, (at) => [name(at), "1"])],
  },
  { what: "SCRIPT EXISTS of many hashes", line: (n) => ["SCRIPT", "EXISTS", ...words(n, name)] },
  { what: "SUBSCRIBE to many channels", line: (n) => ["SUBSCRIBE", ...words(n, name)] },
  {
    what: "PSUBSCRIBE to many patterns",
    line: (n) => ["PSUBSCRIBE", ...words(n, (at) => `${name(at)}*`)],
  },
  {
    what: "UNSUBSCRIBE from many channels",
    before: (client, n) => client.call("SUBSCRIBE", ...words(n, name)),
    line: (n) => ["UNSUBSCRIBE", ...words(n, name)],
  },
  {
    what: "PUNSUBSCRIBE from many patterns",
    before: (client, n) => client.call("PSUBSCRIBE", ...words(n, name)),
    line: (n) => ["PUNSUBSCRIBE", ...words(n, name)],
  },
  {
    what: "PUBSUB NUMSUB of many channels",
    before: (_client, n, tester) => tester.connect().call("SUBSCRIBE", ...words(n, name)),
    line: (n) => ["PUBSUB", "NUMSUB", ...words(n, name)],
  },
  {
    what: "PUBLISH with many pattern subscriptions",
    before: (_client, n, tester) => tester.connect().call("PSUBSCRIBE", ...words(n, name)),
    line: () => ["PUBLISH", "other", "1"],
  },
  {
    what: "CONFIG GET of many patterns",
    line: (n) => ["CONFIG", "GET", ...words(n, (at) => `*${at}`)],
  },
  {
    what: "LATENCY HISTOGRAM of many commands",
    line: (n) => ["LATENCY", "HISTOGRAM", ...words(n, () => "set")],
  },
  { what: "LATENCY RESET of many events", line: (n) => ["LATENCY", "RESET", ...words(n, name)] },
  {
    what: "CLIENT LIST with many IDs and many clients",
    before: (_client, n, tester) => words(n, () => (tester.connect(), "")),
    line: (n) => ["CLIENT", "LIST", "ID", ...words(n, (at) => String(at + 1))],
  },
  {
    what: "CLIENT KILL with many filters and many clients",
    before: (_client, n, tester) => words(n, () => (tester.connect(), "")),
    line: (n) => ["CLIENT", "KILL", ...words(n, (at) => ["ID", String(at + 10_000)])],
  },
  {
    what: "WATCH of many keys",
    before: (_client, _n, { backend }) => {
      backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
    },
    line: (n) => ["WATCH", ...words(n, name)],
  },
  {
    what: "ACL SETUSER with many keys",
    line: (n) => ["ACL", "SETUSER", "ann", ...words(n, (at) => `~${name(at)}`)],
  },
  {
    what: "ACL SETUSER with many passwords",
    line: (n) => ["ACL", "SETUSER", "ann", ...words(n, (at) => `>${name(at)}`)],
  },
  {
    what: "ACL SETUSER with many commands",
    line: (n) => ["ACL", "SETUSER", "ann", ...words(n, (at) => (at % 2 === 0 ? "+get" : "-get"))],
  },
];

test("a changed key is not compared with every tracked prefix", async () => {
  const broadcasts = new Broadcasts();
  const client = { prefixes: new Set<string>() } as unknown as TrackedClient;
  const steps: number[] = [];
  for (const count of [FEW, FEW * TIMES]) {
    for (const prefix of words(count, name)) broadcasts.add(prefix, client);
    steps.push(await stepsOf(() => broadcasts.recordChange("other", 1)));
  }
  expect(steps[1]).toBe(steps[0]);
});

test("logging a denial costs the same however long ACL LOG is", async () => {
  const steps: number[] = [];
  // The first run is a warm-up.
  for (const count of [FEW, FEW, FEW * TIMES]) {
    const log = new AccessLog();
    const deny = (object: string): void => {
      log.add({ reason: "key", context: "toplevel", object, username: "u", client: "" }, 0);
    };
    log.resize(count);
    for (const key of words(count, name)) deny(key);
    steps.push(await stepsOf(() => [name(1), "other"].forEach(deny)));
  }
  expect(steps[2]! / steps[1]!).toBeLessThan(2);
});

test("finding the oldest tracked key does not iterate over deleted keys", () => {
  const keys = new TrackedKeys();
  keys.max = 10;
  const walks = vi.spyOn(Map.prototype, "keys");
  try {
    for (let place = 0; place < 10_000; place++) {
      keys.add(name(place), 1);
      const surplus = keys.nextToEvict();
      expect(surplus).toBe(place < 10 ? undefined : name(place - 10));
      if (surplus !== undefined) keys.take(surplus);
    }
    expect(walks).toHaveBeenCalledTimes(1);
  } finally {
    walks.mockRestore();
  }
  expect(keys.size).toBe(10);
});

test("the prefix limit of a connection applies across calls", async () => {
  const client = (await ServerTester.start()).connect();
  const track = (...prefixes: string[]): string =>
    client.call("CLIENT", "TRACKING", "ON", "BCAST", ...prefixes.flatMap((one) => ["PREFIX", one]));
  const refusal = "-ERR a connection can track at most 2 prefixes";
  changeLimits({ prefixesPerClientMax: 2 });
  try {
    const replies = [track("a", "b", "c"), track("a"), track("b", "c"), track("b")];
    expect(replies).toEqual([refusal, "+OK", refusal, "+OK"]);
  } finally {
    changeLimits({});
  }
});

test("a script or library that exceeds the size limit is not compiled", async () => {
  changeLimits({ loadedScriptsBytesMax: 1_000, librariesBytesMax: 1_000 });
  const compile = vi.fn<() => string>(() => "ERR it was compiled");
  const run = (): void => {};
  useScriptEngine({ check: compile, loadLibrary: compile, run, runFunction: run });
  try {
    const tester = await ServerTester.start();
    const client = tester.connect();
    const long = " ".repeat(limits.loadedScriptsBytesMax + 1);
    for (const [command, error] of [
      [["SCRIPT", "LOAD", long], "loaded scripts are limited to 1000 bytes"],
      [["FUNCTION", "LOAD", `#!lua name=a\n${long}`], "libraries are limited to 1000 bytes"],
    ] as const) {
      client.command(...command);
      await vi.waitFor(() => {
        tester.settle();
        expect(client.replies()).toContain(error);
      }, 60_000);
    }
    expect(compile).not.toHaveBeenCalled();
  } finally {
    useScriptEngine(null);
    changeLimits({});
  }
});

describe("the cost of a command grows linearly with its arguments", () => {
  test.each(table)("$what", async ({ before, line }) => {
    const steps: number[] = [];
    // The first run is a warm-up.
    for (const count of [FEW, FEW, FEW * TIMES]) {
      const tester = await ServerTester.start();
      const client = tester.connect();
      before?.(client, count, tester);
      client.replies();
      steps.push(await stepsOf(() => client.command(...line(count))));
      expect(client.replies()).not.toMatch(/^-/u);
    }
    expect(steps[2]! / steps[1]!).toBeLessThan(GROWTH_MAX);
  });
});
