// Tests that an injected network delay ends when the fault does.
import { expect, onTestFinished, test, vi } from "vitest";
import { DelayQueue } from "./delay-queue.ts";

test("a delay ends despite continuous traffic, and no chunk overtakes another", () => {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const [queue, written] = [new DelayQueue(), [] as string[]];
  for (const [at, ms] of [120, 1, 0, 0, 10].entries()) {
    queue.hold(ms, () => written.push(`${at} at ${Date.now()}`));
    vi.advanceTimersByTime(50);
  }
  expect(written).toEqual(["0 at 120", "1 at 120", "2 at 120", "3 at 150", "4 at 210"]);
});
