// Tests the list-append checker on handwritten histories, on small random histories against a
// brute-force search, and on long histories.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { checkAppendLists } from "./append-lists.ts";
import type { ListTransaction } from "./list-transactions.ts";
import {
  isSerializableByBruteForce,
  parseTransactions,
  randomTransactions,
} from "./testing/list-histories.ts";
import { propertyRuns } from "../../test/support/scale.ts";

interface Case {
  readonly name: string;
  readonly history: readonly string[];
}

const VALID: Case[] = [
  { name: "an empty history", history: [] },
  {
    name: "sequential appends that a later read sees",
    history: [
      "1 0..1 append x 1",
      "2 2..3 append x 2, append y 3",
      "3 4..5 read x [1 2], read y [3]",
    ],
  },
  {
    name: "a concurrent read that sees the list before or after a transaction",
    history: ["1 0..9 append x 1, append x 2", "2 1..2 read x []", "3 3..4 read x [1 2]"],
  },
  {
    name: "a transaction that sees its own appends",
    history: ["1 0..1 append x 1, read x [1], append x 2, read x [1 2]"],
  },
  {
    name: "an indeterminate transaction that is never seen",
    history: ["1 0..1 append x 1 unknown", "2 2..3 read x []"],
  },
  {
    name: "an indeterminate transaction that is seen late",
    history: ["1 0..1 append x 1 unknown", "2 2..3 read x []", "2 4..5 read x [1]"],
  },
  { name: "an append that is never read", history: ["1 0..1 read x []", "1 2..3 append x 1"] },
  {
    name: "a transaction that reads a list before its own unobserved append",
    history: ["1 0..1 read x [], append x 1"],
  },
];

const INVALID: (Case & { readonly rules: readonly string[] })[] = [
  {
    name: "a lost append that was executed, but whose reply was not stored",
    history: ["1 0..1 append x 1 applied", "2 2..3 read x []"],
    rules: ["lost element", "G-single-realtime"],
  },
  {
    name: "two reads with incompatible orders",
    history: ["1 0..9 append x 1", "2 0..9 append x 2", "3 0..9 read x [1]", "4 0..9 read x [2 1]"],
    rules: ["incompatible order"],
  },
  {
    name: "a duplicate element",
    history: ["1 0..1 append x 1", "2 2..3 read x [1 1]"],
    rules: ["duplicate element"],
  },
  {
    name: "an element that was never appended",
    history: ["2 2..3 read x [1]"],
    rules: ["element never appended"],
  },
  {
    name: "an aborted read",
    history: ["1 0..1 append x 1 failed", "2 2..3 read x [1]"],
    rules: ["G1a"],
  },
  {
    name: "an intermediate read",
    history: ["1 0..9 append x 1, append x 2", "2 0..9 read x [1]"],
    rules: ["G1b", "G-single"],
  },
  {
    name: "a read that sees only the second append of a transaction",
    history: ["1 0..9 append x 1, append x 2", "2 0..9 read x [2]"],
    rules: ["torn transaction"],
  },
  {
    name: "a transaction that does not see its own append",
    history: ["1 0..9 append x 1, read x []"],
    rules: ["internal"],
  },
  {
    name: "a transaction that sees its own later append",
    history: ["1 0..9 read x [1], append x 1"],
    rules: ["internal"],
  },
  {
    name: "a non-repeatable read within a transaction",
    history: ["1 0..9 read x [], read x [1]", "2 0..9 append x 1"],
    rules: ["internal"],
  },
  {
    name: "the loss of an acknowledged element",
    history: ["1 0..1 append x 1", "2 2..3 append x 2", "3 4..5 read x [2]"],
    rules: ["lost element", "G0-realtime"],
  },
  {
    name: "G0: the writes of two transactions are interleaved",
    history: [
      "1 0..9 append x 1, append y 2",
      "2 0..9 append x 3, append y 4",
      "3 10..11 read x [1 3], read y [4 2]",
    ],
    rules: ["G0"],
  },
  {
    name: "G1c: two transactions see each other's writes",
    history: ["1 0..9 append x 1, read y [2]", "2 0..9 append y 2, read x [1]"],
    rules: ["G1c"],
  },
  {
    name: "G-single: a read sees half of a transaction",
    history: ["1 0..9 append x 1, append y 2", "2 0..9 read x [1], read y []"],
    rules: ["G-single"],
  },
  {
    name: "a lost update that a later read observes",
    history: [
      "1 0..9 read x [], append x 1",
      "2 0..9 read x [], append x 2",
      "3 10..11 read x [1 2]",
    ],
    rules: ["G-single"],
  },
  {
    name: "a lost update that no read observes",
    history: ["1 0..9 read x [], append x 1", "2 0..9 read x [], append x 2"],
    rules: ["G2"],
  },
  {
    name: "G2: write skew",
    history: ["1 0..9 read y [], append x 1", "2 0..9 read x [], append y 2"],
    rules: ["G2"],
  },
  {
    name: "a stale read",
    history: ["1 0..1 append x 1", "2 2..3 read x []", "2 4..5 read x [1]"],
    rules: ["G-single-realtime"],
  },
  {
    name: "an append that is seen before it is invoked",
    history: ["1 0..1 read x [1]", "2 2..3 append x 1"],
    rules: ["G1c-realtime"],
  },
  {
    name: "writes that are ordered against real time",
    history: ["1 0..1 append x 1", "2 2..3 append x 2", "3 0..9 read x [2 1]"],
    rules: ["G0-realtime"],
  },
];

describe("checkAppendLists", () => {
  test.each(VALID)("accepts $name", ({ history }) => {
    const transactions = parseTransactions(history);
    expect(checkAppendLists(transactions).findings).toEqual([]);
    expect(isSerializableByBruteForce(transactions)).toBe(true);
  });

  test.each(INVALID)("reports $name", ({ history, rules }) => {
    const transactions = parseTransactions(history);
    expect(checkAppendLists(transactions).findings.map(({ rule }) => rule)).toEqual(rules);
    expect(isSerializableByBruteForce(transactions)).toBe(false);
  });

  test("explains a cycle with its transactions and their dependencies", () => {
    const history = parseTransactions([
      "1 0..4 append x 1, append y 2",
      "2 0..5 read x [1], read y []",
      "3 6..7 read y [2]",
    ]);
    expect(checkAppendLists(history).findings[0]!.text.split("\n")).toEqual([
      "a cycle:",
      "  T1: c2 0..5 read x [1], read y [] -> ok",
      "  T2: c1 0..4 append x 1, append y 2 -> ok",
      "  T1 is before T2: T1 did not see T2's 2 in y (rw)",
      "  T2 is before T1: T1 saw T2's 1 in x (wr)",
    ]);
  });

  test("throws if the workload appends the same element twice", () => {
    const history = parseTransactions(["1 0..1 append x 1", "2 0..1 append x 1"]);
    expect(() => checkAppendLists(history)).toThrow("once in a run");
  });
});

/** Up to five random transactions on two lists, some of which are then mutated. */
const SMALL_HISTORY = fc.iterator(fc.nat(), { minLength: Infinity }).map((chance) => {
  const draw = (count: number): number => chance.next().value! % count;
  const shape = {
    transactionCount: 2 + draw(4),
    clientCount: 1 + draw(5),
    keyCount: 2,
    stepsMax: 3,
    unknownShare: 0.3,
  };
  const history = randomTransactions(new SimRandom(draw(2 ** 31)), shape);
  return history.map((one) => mutate(one, draw));
});

/** Randomly changes a transaction's return time, outcome or reply, or leaves it unchanged. */
function mutate(one: ListTransaction, draw: (count: number) => number): ListTransaction {
  const kind = draw(8);
  const [invokedAt, outcome] = [one.invokedAt, one.outcome];
  if (outcome !== "ok") return one;
  if (kind === 0) return Object.assign({}, one, { returnedAt: invokedAt + 0.01 });
  if (kind === 1) return Object.assign({}, one, { outcome: "failed", reply: null });
  if (kind > 3) return one;
  const reply = one.reply!.map((list) => {
    if (list === null || list.length === 0) return list;
    return kind === 2 ? list.slice(0, draw(list.length)) : list.toReversed();
  });
  return Object.assign({}, one, { reply });
}

test("reports an anomaly exactly when a small history has no valid order", async () => {
  const seen = { true: 0, false: 0 };
  await fc.assert(
    fc.property(SMALL_HISTORY, (history) => {
      const expected = isSerializableByBruteForce(history);
      seen[`${expected}`]++;
      expect(checkAppendLists(history).findings.length === 0).toBe(expected);
    }),
    propertyRuns(8_000),
  );
  expect(Math.min(seen.true, seen.false)).toBeGreaterThan(1_000);
});

const LONG = {
  transactionCount: 2_000,
  clientCount: 8,
  keyCount: 5,
  stepsMax: 4,
  unknownShare: 0.05,
};

test("accepts long valid histories, and reports them once a reply is truncated", () => {
  let foundCount = 0;
  for (let seed = 0; seed < 10; seed++) {
    const random = new SimRandom(seed);
    const history = randomTransactions(random, LONG);
    expect({ seed, findings: checkAppendLists(history).findings }).toEqual({ seed, findings: [] });
    const victims = history.filter(({ reply }) => reply?.some((list) => (list?.length ?? 0) > 3));
    const victim = victims[random.between(0, victims.length - 1)]!;
    const reply = victim.reply!.map((list) => list?.slice(0, -3) ?? null);
    const cut = history.map((one) => (one === victim ? Object.assign({}, one, { reply }) : one));
    if (checkAppendLists(cut).findings.length > 0) foundCount++;
  }
  expect(foundCount).toBeGreaterThanOrEqual(9);
});
