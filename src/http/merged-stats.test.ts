// Tests the merging of node statistics. Percentiles must cover all samples instead of averaging the
// nodes' percentiles.
import { expect, test } from "vitest";
import { LatencyHistogram } from "../telemetry/latency-histogram.ts";
import { mergedCommands, mergedHotKeys, mergedBuckets, stageLatencies } from "./merged-stats.ts";
import { bucketsOfMetrics } from "../server/report/metric-buckets.ts";

function timed(usec: number, runs: number) {
  const latency = new LatencyHistogram();
  latency.record(usec, runs);
  const counts = { name: "keys", calls: runs, failedCalls: 1, timedCalls: runs, usec: usec * runs };
  return { latency, counts: { ...counts, histogram: latency.rawBuckets() } };
}

test("a few slow calls on one node raise the tail latency but not the median", () => {
  const [quick, slow] = [timed(10, 980), timed(50_000, 20)];
  const [row] = mergedCommands([quick.counts, slow.counts]);
  quick.latency.addAll(slow.latency);
  expect(row).toMatchObject({
    calls: 1000,
    failedCalls: 2,
    usec: 1_009_800,
    p50: quick.latency.percentile(50),
    p99: quick.latency.percentile(99),
  });
  expect(row!.p50).toBeLessThan(11);
  expect(row!.p99).toBeGreaterThanOrEqual(50_000);
});

test("a node without histograms contributes only to the counts", () => {
  const old = [{ name: "keys", calls: 5, failedCalls: 2, timedCalls: 0, usec: 70, histogram: [] }];
  expect(mergedCommands(old)).toMatchObject([{ calls: 5, failedCalls: 2, usec: 70, p50: null }]);
  expect(mergedCommands([...old, timed(10, 1).counts])).toMatchObject([{ calls: 6, usec: 80 }]);
});

function metrics(...counts: readonly number[]): string {
  const name = "kvorum_command_stage_seconds_bucket";
  const lines = ["0.001", "0.002", "0.004", "+Inf"].map(
    (le, at) => `${name}{shard="1",family="string",stage="total",le="${le}"} ${counts[at]}\n`,
  );
  return lines.join("");
}

test("sums the buckets of each write stage", () => {
  const texts = [metrics(80, 80, 80, 80), metrics(0, 0, 19, 20), ""];
  const stages = stageLatencies(mergedBuckets(texts.map(bucketsOfMetrics)));
  expect(stages.at(-1)).toMatchObject({ stage: "total", count: 100, p50: 625, p99: 4000 });
  // A percentile in the overflow bucket is reported as the last finite bound.
  expect(stages.at(-1)!.p999).toBe(4000);
  expect(stages[0]).toMatchObject({ count: 0, p50: null });
});

function hot(node: number, key: string, accesses: number, database = 0) {
  return { node, database, key, accesses, perSecond: accesses / 2 };
}

test("a key that is the hottest on no node can be the hottest overall", () => {
  const all = [hot(1, "a", 10), hot(1, "b", 6), hot(2, "b", 8), hot(2, "b", 9, 1)];
  expect(mergedHotKeys(all)).toEqual([
    { database: 0, key: "b", accesses: 14, perSecond: 7, nodes: [2, 1] },
    { database: 0, key: "a", accesses: 10, perSecond: 5, nodes: [1] },
    { database: 1, key: "b", accesses: 9, perSecond: 4.5, nodes: [2] },
  ]);
});
