// Tests medians, quantiles and paired ratios against known values.
import { describe, expect, test } from "vitest";
import { median, medianInterval, pairedRatios, quantile } from "./stats.ts";

describe("median", () => {
  test.each([
    { values: [3], is: 3 },
    { values: [9, 1, 5], is: 5 },
    { values: [4, 1, 2, 3], is: 2.5 },
    { values: [10, 9, 100], is: 10 },
  ])("of $values is $is", ({ values, is }) => expect(median(values)).toBe(is));

  test("rejects an empty array", () => expect(() => median([])).toThrow(RangeError));

  test("does not modify its argument", () => {
    const values = [3, 1, 2];
    median(values);
    expect(values).toEqual([3, 1, 2]);
  });
});

describe("quantile by nearest rank", () => {
  const hundred = Array.from({ length: 100 }, (_, at) => 100 - at);
  test.each([
    { q: 0, is: 1 },
    { q: 0.5, is: 50 },
    { q: 0.99, is: 99 },
    { q: 1, is: 100 },
  ])("at $q", ({ q, is }) => expect(quantile(hundred, q)).toBe(is));

  test("p99 of a few values is the maximum", () => expect(quantile([1, 7, 2], 0.99)).toBe(7));
  test("rejects an empty array", () => expect(() => quantile([], 0.5)).toThrow(RangeError));
});

test("pairs the rounds that both series have", () => {
  expect(pairedRatios([200, 30, 6], [100, 10])).toEqual([2, 3]);
});

describe("medianInterval", () => {
  // The ranks are those of the published tables for the sign test.
  test.each([
    { count: 1, ranks: [1, 1] },
    { count: 6, ranks: [1, 6] },
    { count: 10, ranks: [2, 9] },
    { count: 20, ranks: [6, 15] },
    { count: 100, ranks: [40, 61] },
  ])("of $count values has the ranks $ranks", ({ count, ranks }) => {
    expect(medianInterval(Array.from({ length: count }, (_, at) => count - at))).toEqual(ranks);
  });
});
