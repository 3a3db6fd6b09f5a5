// Tests that the history of the charts keeps spikes and gaps, and drops old points.
import { expect, test } from "vitest";
import { ChartHistory } from "./chart-history.ts";
import { CHART_METRICS, CHART_RANGES, type ChartSample } from "./charts.ts";

function add(history: ChartHistory, second: number, value: number | null, errors = 0): void {
  const sample = Object.fromEntries(CHART_METRICS.map((name) => [name, value])) as ChartSample;
  history.add(second * 1000, sample, new Map([["OOM", errors]]));
}

test("a point keeps the extremes of its seconds, and the sum of their errors", () => {
  const history = new ChartHistory(CHART_RANGES["24h"]);
  for (const [second, value] of [5, 900, null, 0, 5].entries()) add(history, second, value, 2);
  expect(history.read().series).toMatchObject({ replyP99: [900], succeededMin: [0] });
  expect(history.errors()).toEqual([{ code: "OOM", kind: "cluster", count: 10, lastAtMs: 0 }]);
});

test("a time without samples is a gap, even if its row has an older point", () => {
  const history = new ChartHistory(CHART_RANGES["15m"]);
  for (let second = 0; second < 900; second++) add(history, second, 7, 1);
  add(history, 902, 1);
  const { atMs, series } = history.read();
  expect([atMs.length, atMs[0], series.succeeded.slice(-4)]).toEqual([
    900,
    3000,
    [7, null, null, 1],
  ]);
  expect(history.errors()[0]!.count).toBe(897);
});
