// Tests that load at a fixed rate omits no waiting time.
import { expect, test } from "vitest";
import { Histogram } from "./histogram.ts";
import { randomSource } from "./keys.ts";
import { arrivals, openLoop } from "./loops.ts";

test("arrivals have the requested rate", () => {
  expect(arrivals(2_000, 10_000, randomSource(0)).length / 20_000).toBeCloseTo(1, 1);
});

test("sends while earlier calls are unanswered", async () => {
  const waiting: (() => void)[] = [];
  const call = (): Promise<void> =>
    new Promise((resolve) => {
      if (waiting.push(resolve) === 3) waiting.forEach((reply) => reply());
    });
  expect(await openLoop([call], [0, 1, 2], new Histogram())).toBe(3);
});

test("counts a stall of the generator for the calls that it delays", async () => {
  const stall = async (): Promise<unknown> =>
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30);
  const latencies = new Histogram();
  await openLoop([stall, async () => {}], [0, 5], latencies);
  expect(latencies.quantile(0)).toBeGreaterThan(20_000);
});

test("fails if a call fails", async () => {
  const call = (): Promise<void> => Promise.reject(new Error("closed"));
  await expect(openLoop([call], [0, 1], new Histogram())).rejects.toThrow("closed");
});
