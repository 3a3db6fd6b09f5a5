// Tests how the transfers that several nodes report are combined into one estimate.
import { expect, test } from "vitest";
import { summarizeTransfers, uniqueTransfers } from "./transfer-summary.ts";
import type { TransferReport } from "./types.ts";

const SENDING: TransferReport = {
  shard: 2,
  from: 1,
  to: 5,
  phase: "sends",
  bytes: 200,
  totalBytes: 1_000,
  bytesPerSecond: 100,
  leftMs: 8_000,
  attempt: 1,
};
const QUEUED: TransferReport = {
  ...SENDING,
  to: 4,
  phase: "waits",
  bytes: 0,
  bytesPerSecond: -1,
  leftMs: -1,
  attempt: 0,
};

test("prefers the reports of senders, and lists queued transfers last", () => {
  const ofReceivers = [
    { ...QUEUED, totalBytes: 0 },
    { ...SENDING, attempt: 0 },
  ];
  expect(uniqueTransfers([QUEUED, SENDING, ...ofReceivers])).toEqual([SENDING, QUEUED]);
});

test("the sender with the longest queue decides the time left", () => {
  const other = { ...SENDING, shard: 3, from: 2 };
  expect(summarizeTransfers([SENDING, other, QUEUED])).toEqual({
    running: 2,
    queued: 1,
    leftBytes: 2_600,
    leftMs: 18_000,
  });
  expect(summarizeTransfers([SENDING, { ...QUEUED, from: 2 }]).leftMs).toBe(10_000);
});

test("the time left is unknown without a speed or a size", () => {
  expect(summarizeTransfers([QUEUED]).leftMs).toBe(-1);
  expect(summarizeTransfers([SENDING, { ...QUEUED, totalBytes: 0 }]).leftMs).toBe(-1);
});
