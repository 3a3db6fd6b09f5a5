// Tests the turns in which scripts lock all slots.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { GlobalLockTurns } from "./global-lock-turns.ts";
import { HarnessTime } from "./testing/harness-time.ts";

/** Requests all turns at once, and returns the time at which each starts, or null. */
async function startsOf(heldMs: readonly number[]): Promise<(number | null)[]> {
  const time = new HarnessTime();
  const turns = new GlobalLockTurns(time, time, async () => true);
  const starts = heldMs.map(async (ms) => {
    const end = await turns.take();
    if (end === null) return null;
    const startMs = time.monotonicMs();
    time.after(ms, () => end(ms === 0 ? Infinity : startMs));
    return startMs;
  });
  for (;;) {
    await new Promise(setImmediate);
    if (time.idleMs === Infinity) return Promise.all(starts);
    time.skippedMs += time.idleMs;
    time.fireDue();
  }
}

test("the slots stay free for as long as they were locked", async () => {
  expect(await startsOf([100, 0, 30, 1])).toEqual([0, 200, 200, 260]);
});

test("a script waits out one turn of the maximum length, but not two", async () => {
  const ms = limits.txnAllLockedMsMax;
  expect(await startsOf([ms, ms, 1, 1])).toEqual([0, 2 * ms, null, null]);
});

test("a script waits for any number of shorter turns", async () => {
  const heldMs = Array.from({ length: 20 }, () => 1_000);
  expect(await startsOf(heldMs)).toEqual(heldMs.map((ms, at) => 2 * ms * at));
});

test("a script waits out a turn that cross-shard overhead has made longer", async () => {
  const ms = limits.txnAllLockedTotalMsMax;
  expect(await startsOf([ms, ms, 1])).toEqual([0, 2 * ms, null]);
});

test("the pause after a turn that exceeded the limits is no longer than they are", async () => {
  const ms = limits.txnAllLockedTotalMsMax;
  expect(await startsOf([10 * ms, 1])).toEqual([0, 11 * ms]);
});
