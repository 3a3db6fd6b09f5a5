// Tests that the ranges of ended sessions behave like a set of IDs, and stay merged.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { EndedSessions } from "./ended-sessions.ts";

test("contains the added sessions, and merges adjacent ranges", async () => {
  const run = fc.tuple(fc.integer({ min: 1, max: 60 }), fc.integer({ min: 0, max: 8 }));
  await fc.assert(
    fc.property(fc.array(run, { maxLength: 20 }), (added) => {
      const ended = new EndedSessions();
      const expected = new Set<number>();
      for (const [first, more] of added) {
        ended.add({ first, last: first + more, nowMs: 1 });
        for (let session = first; session <= first + more; session++) expected.add(session);
      }
      for (let session = 0; session < 80; session++) {
        expect(ended.has(session)).toBe(expected.has(session));
      }
      const { ranges } = ended;
      for (const [at, { first }] of ranges.slice(1).entries()) {
        expect(first).toBeGreaterThan(ranges[at]!.last + 1);
      }
    }),
  );
});

test("drops ranges that have not been reported recently", () => {
  const ended = new EndedSessions();
  ended.add({ first: 1, last: 5, nowMs: 10 });
  ended.add({ first: 9, last: 9, nowMs: 20 });
  ended.dropBefore(11);
  expect(ended.ranges).toEqual([{ first: 9, last: 9, nowMs: 20 }]);
  ended.add({ first: 6, last: 8, nowMs: 15 });
  expect(ended.ranges).toEqual([{ first: 6, last: 9, nowMs: 20 }]);
});
