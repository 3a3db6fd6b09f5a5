// Tests the leader's view of one follower: the flow control window and rejected appends.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { Inflights, Progress } from "./progress.ts";

function progressAt(match: number, next: number): Progress {
  const progress = new Progress(2, 4, 1000);
  progress.match = match;
  progress.next = next;
  return progress;
}

describe("Inflights", () => {
  test("is full when it reaches the message limit or the byte limit", () => {
    const byCount = new Inflights(2, 1000);
    byCount.add(1, 1);
    expect(byCount.full).toBe(false);
    byCount.add(2, 1);
    expect(byCount.full).toBe(true);
    const byBytes = new Inflights(10, 100);
    byBytes.add(1, 5000);
    expect(byBytes.full).toBe(true);
    expect(() => byBytes.add(2, 1)).toThrow("window is full");
  });

  test("frees appends in order, like a list", async () => {
    const act = fc.record({ add: fc.boolean(), by: fc.integer({ min: 1, max: 9 }) });
    await fc.assert(
      fc.property(fc.array(act, { maxLength: 60 }), (acts) => {
        const window = new Inflights(12, 60);
        let model: { index: number; bytes: number }[] = [];
        let last = 0;
        for (const { add, by } of acts) {
          if (add && !window.full) {
            last += by;
            window.add(last, by);
            model.push({ index: last, bytes: by });
          } else {
            const upTo = last - by;
            window.freeUpTo(upTo);
            model = model.filter(({ index }) => index > upTo);
          }
          expect(window.count).toBe(model.length);
          expect(window.bytes).toBe(model.reduce((sum, { bytes }) => sum + bytes, 0));
        }
      }),
    );
  });
});

describe("Progress", () => {
  test.each([
    { name: "probe, current", state: "probe", rejected: 9, hint: 5, taken: true, next: 6 },
    { name: "probe, stale", state: "probe", rejected: 7, hint: 5, taken: false, next: 10 },
    {
      name: "probe, with a hint below the match index",
      state: "probe",
      rejected: 9,
      hint: 0,
      taken: true,
      next: 4,
    },
    { name: "replicate, current", state: "replicate", rejected: 8, hint: 5, taken: true, next: 4 },
    { name: "replicate, stale", state: "replicate", rejected: 3, hint: 1, taken: false, next: 10 },
    {
      name: "replicate, of an append that was not sent",
      state: "replicate",
      rejected: 10,
      hint: 1,
      taken: false,
      next: 10,
    },
    { name: "snapshot", state: "snapshot", rejected: 9, hint: 5, taken: false, next: 10 },
  ] as const)("handles a rejection: $name", ({ state, rejected, hint, taken, next }) => {
    const progress = progressAt(3, 10);
    progress.state = state;
    expect(progress.maybeDecrease(rejected, hint)).toBe(taken);
    expect(progress.next).toBe(next);
    expect(progress.match).toBe(3);
  });

  test("never lowers the match index on an acknowledgment", () => {
    const progress = progressAt(3, 4);
    expect(progress.maybeUpdate(2)).toBe(false);
    expect(progress.maybeUpdate(3)).toBe(false);
    expect(progress.maybeUpdate(7)).toBe(true);
    expect([progress.match, progress.next]).toEqual([7, 8]);
  });

  test("resumes at the append that did not fit into the send queue", () => {
    const progress = progressAt(3, 4);
    progress.becomeReplicate();
    for (const last of [5, 7, 9]) {
      progress.next = last + 1;
      progress.inflights.add(last, 10);
    }
    progress.rewindTo(5, 1);
    expect(progress.isSendQueueFull).toBe(true);
    expect(progress.view()).toMatchObject({
      state: "replicate",
      next: 6,
      inflightMessages: 1,
      inflightBytes: 10,
    });
    progress.maybeUpdate(5);
    expect([progress.isSendQueueFull, progress.next]).toEqual([false, 6]);
  });

  test("probes after a delivered snapshot, or from the match index after a failed one", () => {
    const progress = progressAt(3, 4);
    progress.becomeSnapshot(20);
    progress.becomeProbe();
    expect([progress.state, progress.next]).toEqual(["probe", 21]);
    progress.becomeSnapshot(20);
    progress.snapshotIndex = 0;
    progress.becomeProbe();
    expect(progress.next).toBe(4);
  });

  test("discards acknowledgments of an earlier incarnation and probes from the old end", () => {
    const progress = progressAt(9, 12);
    progress.state = "replicate";
    progress.inflights.add(11, 10);
    progress.setUntrustedIncarnation(77, 4);
    expect(progress.view()).toMatchObject({
      state: "probe",
      match: 4,
      next: 10,
      inflightMessages: 0,
    });
    progress.setUntrustedIncarnation(0, 3);
    expect([progress.untrustedIncarnation, progress.match]).toEqual([0, 4]);
  });

  test("stays in the snapshot state if the follower may have lost entries", () => {
    const progress = progressAt(9, 12);
    progress.becomeSnapshot(20);
    progress.setUntrustedIncarnation(77, 4);
    expect(progress.view()).toMatchObject({ state: "snapshot", match: 4, snapshotIndex: 20 });
  });
});
