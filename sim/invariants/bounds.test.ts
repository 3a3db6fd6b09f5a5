// Tests the bounds that the checkers derive from the settings of a run.
import { afterEach, describe, expect, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import { waitFailure } from "../../src/replica/outcome.ts";
import { logBytesOf } from "./memory.ts";
import { isEarlyTimeout } from "./progress.ts";
import { LagBudget, ReplicationCost } from "./replication-cost.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

afterEach(() => changeLimits({}));

describe("the cost of an entry", () => {
  const costWith = (knobs: object): ReplicationCost =>
    new ReplicationCost({
      knobs: { ...defaultNodeOptions, iterationMs: 0, ...knobs },
      delayMs: { max: 20 },
      diskMs: { max: 10 },
    });

  test("is zero with the default settings, however slow the links and disks are", () => {
    expect([10, MIB, 64 * MIB].map((bytes) => costWith({}).entryMs(bytes))).toEqual([0, 0, 0]);
  });

  test("grows with the number of small log files that it fills", () => {
    const cost = costWith({ segmentBytes: 16 * KIB });
    expect(cost.entryMs(100)).toBeLessThan(2);
    expect(cost.entryMs(90 * 16 * KIB) / 90).toBeCloseTo(180, 0);
  });

  test("includes a round trip if the window has a single entry", () => {
    const cost = costWith({ entryBytesPerMessageMax: 1, inflightMessagesMax: 1 });
    expect(cost.entryMs(10)).toBeCloseTo(60, 0);
  });
});

describe("the budget of a lagging node", () => {
  test("runs out if the node does not catch up", () => {
    const budget = new LagBudget();
    budget.grant(50);
    expect([20, 20, 20, 20].map((ms) => budget.spend(ms, true))).toEqual([20, 20, 10, 0]);
  });

  test("is not saved for a later lag", () => {
    const budget = new LagBudget();
    budget.grant(50);
    expect([budget.spend(20, false), budget.spend(20, true)]).toEqual([0, 0]);
  });
});

describe("a timeout without a fault", () => {
  const { error } = waitFailure("lock", false);

  test.each([
    "lock",
    "majority",
    "answer",
    "turn",
    "overload",
    "shard",
    "route",
    "access",
  ] as const)("is a finding with the default settings: %s", (wait) =>
    expect(isEarlyTimeout(waitFailure(wait, false).error, 60_000, 0)).toBe(false),
  );

  test("is correct only if it has expired, and lowered settings explain it", () => {
    changeLimits({ lockedMsMax: 3_228 });
    expect(isEarlyTimeout(error, 3_300, 1_000)).toBe(true);
    expect(isEarlyTimeout(error, 3_300, 100)).toBe(false);
    expect(isEarlyTimeout(error, 3_000, 1_000)).toBe(false);
    expect(isEarlyTimeout("TRYAGAIN for another reason", 3_300, 1_000)).toBe(false);
  });
});

describe("the size of the log in memory", () => {
  const entry = { term: 1, index: 1, type: 0, data: new Uint8Array(MIB) };
  const logWith = (appliedIndex: number): Parameters<typeof logBytesOf>[0] => ({
    logBytes: 17 * MIB,
    appliedIndex,
    lastIndex: 17,
    entryAt: () => entry,
  });

  test("omits only unapplied entries, and only with small log files", () => {
    expect(logBytesOf(logWith(1), 64 * KIB)).toBe(MIB);
    expect(logBytesOf(logWith(17), 64 * KIB)).toBe(17 * MIB);
    expect(logBytesOf(logWith(1), defaultNodeOptions.segmentBytes)).toBe(17 * MIB);
  });
});
