// Tests the number of I/O threads by platform and core count.
import { expect, test } from "vitest";
import { ioThreadsMax, defaultIoThreads } from "./io-threads.ts";

test.each([
  ["linux", 16],
  ["darwin", 1],
] as const)("%s supports %i I/O threads", (platform, count) => {
  expect(ioThreadsMax(platform)).toBe(count);
});

test("the default is 0 for up to two cores, and grows with the cores where it can", () => {
  const counts = [1, 2, 3, 4, 8, 64].map((cores) => defaultIoThreads(cores, "linux"));
  expect(counts).toEqual([0, 0, 1, 1, 3, 4]);
  expect(defaultIoThreads(64, "darwin")).toBe(1);
});
