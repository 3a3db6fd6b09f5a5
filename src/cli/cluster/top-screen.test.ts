// Tests the screen of `kvorum top` at 80 x 24, for healthy and degraded clusters.
import { expect, test } from "vitest";
import type { NodeReport } from "../../server/report/types.ts";
import { type TopSample, writeLatencyQuantile, writeHistogramOf } from "./top-reader.ts";
import { topScreen } from "./top-screen.ts";
import { bucketsOfMetrics } from "../../server/report/metric-buckets.ts";

const SIZE = { columns: 80, rows: 24 };
const FRESH = { writes: new Map<number, number>(), rates: [], ageMs: 300, problem: "" };

function node(id: number, leads: readonly string[]): NodeReport {
  const place = { host: "127.0.0.1", port: 7000 + id, httpPort: 9000 + id, peerPort: 17_000 + id };
  const state = {
    isSelf: id === 1,
    isOnline: true,
    isVoter: true,
    zone: "",
    hostLabel: "",
    isReplica: false,
    isLogFull: false,
    durableIndex: null,
    lag: null,
    lagBytes: id === 3 ? 5_600_000 : 0,
    lagMs: id === 3 ? 12_300 : 0,
    isBehind: id === 3,
  };
  return { id, name: `${id}`.repeat(40), ...place, ...state, leads };
}

function sampleOf(down: readonly number[], shardCount: number): TopSample {
  const shards = Array.from({ length: shardCount }, (_, at) => ({
    id: `${at}`.padStart(8, "0").repeat(5),
    number: at + 1,
    firstSlot: at * 100,
    lastSlot: at * 100 + 99,
    slots: [[at * 100, at * 100 + 99] as const],
    leader: down.includes(1) ? null : 1,
    nodes: [1, 2, 3],
    role: "leader" as const,
    term: 4,
    lastIndex: 500,
    commitIndex: 500,
    appliedIndex: 500,
    snapshotIndex: 0,
  }));
  const nodes = [node(1, ["a"]), node(2, []), node(3, [])].map((each) =>
    Object.assign(each, { isOnline: !down.includes(each.id) }),
  );
  const cluster = { id: "c", self: 1, version: "0.1.0", nodes, shards };
  const figures = { cluster, keys: 17, clients: 2, commandsPerSecond: 100, loopBusyRatio: 0.25 };
  const up = nodes.filter(({ id }) => !down.includes(id));
  return {
    cluster,
    stats: new Map(up.map(({ id }) => [id, { ...figures, memory: { residentBytes: 2 ** 26 } }])),
    starts: new Map(),
    shardLoads: new Map(shards.map(({ number }) => [number, number * 10])),
    hotKeys: Array.from({ length: 20 }, (_, at) => ({ key: `\x1b[2J${at}`, perSecond: 20 - at })),
    writes: new Map([
      [0.001, 90],
      [0.01, 100],
      [Infinity, 100],
    ]),
  };
}

test("renders three running nodes", () => {
  const past = { ...FRESH, rates: [0, 150, 300] };
  const lines = topScreen(sampleOf([], 1), past, SIZE);
  expect(lines.slice(0, 10)).toEqual([
    "kvorum 0.1.0, 0 s ago: 3 nodes, node 3 behind   (q to quit)",
    "300 commands/s ▁▅█  write p50 <= 1.0 ms, p99 <= 10 ms",
    "",
    "NODE  ADDRESS         ROLE      OPS/S  BUSY  CLIENTS  KEYS    MEMORY   LAG",
    "   1  127.0.0.1:7001  leader      100  25 %        2    17  64.0 MiB     0",
    "   2  127.0.0.1:7002  follower    100  25 %        2    17  64.0 MiB     0",
    "   3  127.0.0.1:7003  follower    100  25 %        2    17  64.0 MiB  12 s",
    "",
    "SHARD  SLOTS  LEADER  NODES  TERM  ENTRIES  OPS/S",
    "    1  0-99        1  1 2 3     4      500     10",
  ]);
  expect(lines).toHaveLength(24);
  expect(lines.every((line) => line.length <= 80)).toBe(true);
});

test("escapes terminal control characters in keys", () => {
  const lines = topScreen(sampleOf([], 1), FRESH, SIZE);
  expect(lines.join("")).not.toContain("\x1b");
  expect(lines.join("")).toContain(String.raw`"\x1b[2J0"`);
});

test("lists unresponsive nodes first, and truncates a long list of shards", () => {
  const lines = topScreen(sampleOf([1], 9), FRESH, SIZE);
  expect(lines[0]).toContain("node 1 is down; 9 shards without a leader");
  expect(lines).toContain("and 5 more shards");
  expect(lines.some((line) => line.includes("HOT KEY"))).toBe(true);
});

test("shows a hung node, a starting node and the age of a stale sample", () => {
  const starts = new Map([[2, "reading the log: 41 %"]]);
  const old = { ...FRESH, ageMs: 12_345, problem: "no node responds" };
  const lines = topScreen({ ...sampleOf([1, 2], 1), starts }, old, { columns: 200, rows: 24 });
  expect(lines[0]).toMatch(/^kvorum 0.1.0, 12 s ago: 3 nodes, no node responds; node 1 is down; /);
  expect(lines[0]).toContain("; node 2 is starting (reading the log: 41 %)");
  expect(lines.join("\n")).toMatch(/127.0.0.1:7001 {2}down .*\n.*127.0.0.1:7002 {2}starting /);
});

test("a node that does not reply is not down while its peers can reach it", () => {
  const sample = { ...sampleOf([2, 3], 1), cluster: sampleOf([], 1).cluster };
  const lines = topScreen(sample, FRESH, SIZE);
  expect(lines[0]).toContain("nodes 2, 3 are unreachable");
  expect(lines.join("\n")).not.toContain("down");
});

test("shows shards with several slot ranges or with none", () => {
  const sharded = sampleOf([], 2);
  const [first, second] = sharded.cluster.shards;
  const ranges = [
    [0, 9],
    [20, 99],
  ] as const;
  const shards = [
    { ...first!, slots: ranges },
    { ...second!, firstSlot: 0, lastSlot: -1, slots: [] },
  ];
  const cluster = { ...sharded.cluster, shards };
  const lines = topScreen({ ...sharded, cluster }, FRESH, SIZE);
  expect(lines.join("\n")).toMatch(/ 1 {2}0-9 and 1 more .*\n {4}2 {2}none /);
});

test("computes latency from the writes between two samples", () => {
  const labels = 'shard="1",family="string",stage="total"';
  const line = (bound: string, count: number): string =>
    `kvorum_command_stage_seconds_bucket{${labels},le="${bound}"} ${count}`;
  const text = [line("0.001", 90), line("0.01", 190), line("+Inf", 190)].join("\n");
  const now = writeHistogramOf([bucketsOfMetrics(text)]);
  expect(writeLatencyQuantile(new Map(), now, 0.4)).toBe(0.001);
  expect(writeLatencyQuantile(new Map([[0.001, 90]]), now, 0.4)).toBe(0.01);
  expect(writeLatencyQuantile(now, now, 0.5)).toBeNull();
});

test("with several shards, the node table shows how many of them each node leads", () => {
  expect(topScreen(sampleOf([], 4), FRESH, SIZE)[4]).toMatch(/7001 {2}leader 1\/4 .* MiB +0$/);
});

test("lists the busiest shards, and no keys that are hardly used", () => {
  const hotKeys = [{ key: "once", perSecond: 0.01 }];
  const lines = topScreen({ ...sampleOf([], 9), hotKeys }, FRESH, SIZE);
  expect(lines.slice(9, 13).map((line) => line.slice(-2))).toEqual(["60", "70", "80", "90"]);
  expect(lines.slice(13)).toEqual(["and 5 more shards", ""]);
});
