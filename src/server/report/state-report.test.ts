// Tests how the usage of several nodes is aggregated.
import { expect, test } from "vitest";
import type { NodeUsage } from "../../transport/generated/messages.ts";
import { totalsOf } from "./state-report.ts";

const USAGE: NodeUsage = {
  commandsPerSecond: 1,
  inputBytesPerSecond: 2,
  outputBytesPerSecond: 3,
  clients: 4,
  waitingClients: 5,
  hits: 6,
  misses: 7,
  residentBytes: 8,
  dataBytes: 9,
  logBytes: 10,
  logUsedBytes: 4,
  traffic: [],
  busyPermille: 100,
  maxBytes: 0,
};

test("sums the statistics and identifies the busiest and the fullest node", () => {
  const usages = new Map([
    [5, { ...USAGE, maxBytes: 90 }],
    [2, { ...USAGE, busyPermille: 950 }],
    [7, { ...USAGE, maxBytes: 18 }],
  ]);
  expect(totalsOf(usages)).toEqual({
    nodes: [2, 5, 7],
    commandsPerSecond: 3,
    inputBytesPerSecond: 6,
    outputBytesPerSecond: 9,
    clients: 12,
    waitingClients: 15,
    hits: 18,
    misses: 21,
    residentBytes: 24,
    dataBytes: 27,
    logBytes: 30,
    logUsedBytes: 12,
    loopBusyRatio: 0.95,
    busiestNode: 2,
    fullest: { node: 7, ratio: 0.5 },
  });
});

test("reports no fullest node if no node has a memory limit", () => {
  expect(totalsOf(new Map([[1, USAGE]])).fullest).toBeNull();
});
