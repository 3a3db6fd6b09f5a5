// Tests how much of a full log's reserve a leader lets small writes use.
import { expect, test } from "vitest";
import { LogSpace } from "./log-space.ts";

const RESERVE_BYTES = 6_000;
const SHARE_BYTES = 1_000;

const full = (smallWriteBytes: number) => ({
  logSpaceBytes: 1,
  smallWriteBytes,
  isDeclining: false,
});
const declining = (smallWriteBytes: number) => ({ ...full(smallWriteBytes), isDeclining: true });

test.each([
  ["the follower with more space is enough", [full(10), full(500)], 500],
  ["a follower that declines does not relieve the other", [full(10), declining(500)], 10],
  ["a follower that declines counts if the other is silent", [declining(10)], 10],
  ["an older follower sets no limit", [full(10), full(0)], SHARE_BYTES],
  ["five voters need two followers", [full(10), full(20), full(30), full(40)], 30],
])("%s", (_name, reports, expected) => {
  const space = new LogSpace({
    clock: { monotonicMs: () => 0 },
    nodeId: 1,
    wal: {
      reserveBytes: RESERVE_BYTES,
      reserveLeftBytes: RESERVE_BYTES,
      pendingBytes: 0,
      freeBytes: 0,
      keptBytes: 0,
      capacityWith: () => 0,
    },
    replicas: { all: [], log: { appendedBytes: 0 } },
  } as never);
  for (const [at, report] of reports.entries()) space.onHeartbeat(at + 2, report, 0);
  const voters = reports.length > 2 ? [1, 2, 3, 4, 5] : [1, 2, 3];
  expect(space.overdraftLeftBytes(voters, 0)).toBe(expected);
});
