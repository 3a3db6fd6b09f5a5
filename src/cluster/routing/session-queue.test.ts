// Tests how long an operation may keep being returned because its route is stale.
import { expect, test } from "vitest";
import { waitTimeoutMs } from "../../replica/outcome.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import { SessionQueue } from "./session-queue.ts";

test.each([
  { replica: "is stalled", entriesPerMs: 0, timeouts: 1 },
  { replica: "is catching up", entriesPerMs: 1, timeouts: 3 },
])("waits $timeouts timeouts if the local replica $replica", ({ entriesPerMs, timeouts }) => {
  const target = { acknowledged: 0 } as ReplyTarget;
  const queue = new SessionQueue(target, 0);
  let nowMs = 0;
  while (nowMs < 1e6 && !queue.recordReroute(target, 0, 4, nowMs, nowMs * entriesPerMs))
    nowMs += 10;
  expect(nowMs).toBe(timeouts * waitTimeoutMs("route") + 20);
});
