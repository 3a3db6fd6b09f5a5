// Tests that a write history finds wrong data, and only wrong data.
import { expect, test } from "vitest";
import { fingerprintOf, History } from "./history.ts";

function differencesAt(timeMs: number, found: Record<string, string>): string[] {
  const history = new History();
  history.initial.set("a", "5").set("b", "5");
  const transfer = Object.entries({ a: "4", b: "6" });
  history
    .addWriter()
    .push(
      { startMs: 100, acknowledgedMs: 200, changes: transfer },
      { startMs: 300, acknowledgedMs: Infinity, changes: [["a", null]] },
    );
  return history.differences(new Map(Object.entries(found)), timeMs);
}

test("an operation in flight may be present or absent, but not in part", () => {
  expect(differencesAt(150, { a: "5", b: "5" })).toEqual([]);
  expect(differencesAt(150, { a: "4", b: "6" })).toEqual([]);
  expect(differencesAt(150, { a: "4", b: "5" })).toEqual(["a is 4, not 5"]);
  expect(differencesAt(Infinity, { a: "4", b: "6" })).toEqual([]);
  expect(differencesAt(Infinity, { b: "6" })).toEqual([]);
});

test("an acknowledged operation must be present, and a later one absent", () => {
  expect(differencesAt(250, { a: "5", b: "5" })).toEqual(["a is 5, not 4", "b is 5, not 6"]);
  expect(differencesAt(250, { b: "6" })).toEqual(["a is absent, not 4"]);
  expect(differencesAt(50, { a: "5", b: "5", c: "1" })).toEqual(["c is 1, not absent"]);
});

test("long values that differ only at the end have different fingerprints", () => {
  expect(fingerprintOf(`${"x".repeat(99)}a`)).not.toBe(fingerprintOf(`${"x".repeat(99)}b`));
});
