// Tests that the encoded requests are valid RESP and use the same keys as redis-benchmark.
import { describe, expect, test } from "vitest";
import { commandsOf } from "./fill.ts";
import { KEY_BYTES, keyOf, respCommand, valueOf, zipf } from "./keys.ts";

test("keys have the same format and length as in redis-benchmark", () => {
  expect(keyOf(42)).toBe("key:000000000042");
  expect(keyOf(999_999)).toHaveLength(KEY_BYTES);
});

test("values have the requested length for any salt", () => {
  for (const length of [1, 8, 50, 100, 200])
    expect(valueOf(length, 123_456_789)).toHaveLength(length);
});

test("a command is an array of bulk strings", () => {
  expect(respCommand("GET", "a")).toBe("*2\r\n$3\r\nGET\r\n$1\r\na\r\n");
});

test("Zipf keys cover the range, with frequencies that fall with the rank", () => {
  const choose = zipf(100);
  const counts = new Array<number>(100).fill(0);
  for (let random = 0; random < 2 ** 32; random += 2 ** 16) counts[choose(random)]!++;
  const sorted = counts.toSorted((left, right) => right - left);
  expect(counts).not.toEqual(sorted);
  for (const rank of [2, 10, 100])
    expect((sorted[rank - 1]! * rank ** 0.99) / sorted[0]!).toBeCloseTo(1, 1);
});

describe("commandsOf", () => {
  const spec = { port: 0, keys: 1000, valueBytes: [50, 200], seed: 9 } as const;

  test("sets every key once, in scattered order, with lengths over the whole range", () => {
    const all = [...commandsOf({ ...spec, command: "set", every: 1 })];
    const keys = all.map((text) => Number(/key:(\d+)/.exec(text)![1]));
    const lengths = all.map((text) => text.split("\r\n")[6]!.length);
    expect(keys.toSorted((left, right) => left - right)).toEqual(keys.map((_, at) => at));
    expect(keys.slice(0, 3)).not.toEqual([0, 1, 2]);
    expect(Math.min(...lengths)).toBe(50);
    expect(Math.max(...lengths)).toBe(200);
  });

  test("deletes every fifth key", () => {
    const all = [...commandsOf({ ...spec, command: "del", every: 5 })];
    expect(all).toHaveLength(200);
    expect(all.every((text) => /DEL.*key:0{9}\d\d[05]/s.test(text))).toBe(true);
  });
});
