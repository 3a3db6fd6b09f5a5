// Tests the lock and rate limit checkers on valid and invalid histories.
import { expect, test } from "vitest";
import { checkRateLimit, checkLocks, type LockAcquisition } from "./locks.ts";

function acquisition(
  fence: number,
  invokedAt: number,
  rest: Partial<LockAcquisition> = {},
): LockAcquisition {
  const times = { invokedAt, returnedAt: invokedAt + 5, leasedUntil: 0, releasedAt: Infinity };
  return { key: "a", owner: `o${invokedAt}`, fence, ...times, ...rest };
}

test.each([
  [[acquisition(10, 10), acquisition(20, 20)], []],
  [[acquisition(20, 10), acquisition(10, 12)], []],
  [[acquisition(20, 10), acquisition(10, 20, { key: "b" })], []],
  [[acquisition(20, 10), acquisition(10, 20)], ["fencing token decreased"]],
  [[acquisition(10, 10), acquisition(10, 12)], ["duplicate fencing token"]],
  [[acquisition(10, 10, { leasedUntil: 21 }), acquisition(20, 20)], ["two holders at once"]],
  [[acquisition(10, 10, { leasedUntil: 20 }), acquisition(20, 20)], []],
  [[acquisition(10, 10, { leasedUntil: 99, releasedAt: 24 }), acquisition(20, 20)], []],
])("checks a pair of lock acquisitions (case %#)", (acquisitions, rules) => {
  expect(checkLocks(acquisitions).findings.map(({ rule }) => rule)).toEqual(rules);
});

test("enforces a rate limit to the millisecond", () => {
  const findingsOf = (...times: number[]): number =>
    checkRateLimit(
      times.map((atMs) => ({ atMs, cost: 1 })),
      2,
      10,
    ).findings.length;
  expect(findingsOf(0, 0, 10, 20, 100, 100)).toBe(0);
  expect(findingsOf(0, 0, 10, 19)).toBe(1);
  expect(findingsOf(0, 100, 100, 100)).toBe(1);
});
