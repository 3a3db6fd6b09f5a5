// Tests that freed stripe numbers are reused for allocations of any size.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { checkStore } from "../testing/check-store.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { SegmentKind, Segments } from "./segments.ts";

const NUMBERS = 80;
const LARGE_BYTES = 270_000;

afterEach(() => changeLimits({}));

test("stripe numbers freed by shared segments serve large buffers, and vice versa", () => {
  changeLimits({ memoryBlocksMax: NUMBERS });
  const segments = new Segments();
  for (let round = 0; round < 3; round++) {
    const shared: number[] = [];
    while (segments.usedStripes < NUMBERS)
      shared.push(segments.allocateSegment(SegmentKind.records));
    expect(() => segments.allocateLarge(LARGE_BYTES, SegmentKind.large)).toThrow(
      expect.objectContaining({ code: "MEMORY_ADDRESS_LIMIT" }),
    );
    for (const first of shared) segments.freeSegment(first);
    expect(segments.usedStripes).toBe(0);
    const large: number[] = [];
    // Number 0 is reserved for shared segments.
    while (large.length < NUMBERS - 1) {
      large.push(segments.allocateLarge(LARGE_BYTES, SegmentKind.large));
    }
    expect(new Set(large).size).toBe(NUMBERS - 1);
    for (const number of large) segments.freeLarge(number);
    expect(segments.usedStripes).toBe(0);
  }
});

test.each([16, 17, 59, 60, 100])(
  "six of %i stripe numbers are left when memory is full",
  (most) => {
    changeLimits({ memoryBlocksMax: most });
    const segments = new Segments();
    while (segments.filledFraction < 1) segments.allocateLarge(LARGE_BYTES, SegmentKind.large);
    expect(segments.usedStripes).toBe(Math.min(most - 6, most * 0.9));
  },
);

test("large values share segments when stripe numbers are scarce", () => {
  changeLimits({ memoryBlocksMax: NUMBERS });
  const keyspace = new ShardKeyspace({ seed0: 3, seed1: 4 });
  const tester = new KeyspaceTester(keyspace);
  keyspace.writeIndex = 1;
  const valueOf = (at: number, round: number): string =>
    `${at} ${round} `.padEnd(LARGE_BYTES + at * 1000 + round, "-");
  const count = Math.floor(NUMBERS * 1.05);
  for (let round = 0; round < 4; round++) {
    for (let at = 0; at < count; at++) {
      tester.put(0, `k${at}`, valueOf(at, round));
      if (keyspace.needsCleaning) keyspace.cleanStep(5);
    }
    checkStore(keyspace.store);
  }
  expect(keyspace.store.arena.segments.usedStripes).toBeLessThan(count);
  for (let at = 0; at < count; at++) {
    expect(tester.read(0, `k${at}`)?.value === valueOf(at, 3)).toBe(true);
  }
});
