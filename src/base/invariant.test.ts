// Tests the switch for strict invariants.
import { expect, test } from "vitest";
import { InvariantError, strict } from "./invariant.ts";
import { injectBug } from "./testing/inject-bug.ts";

test("tests check strict invariants, unless a bug is injected", () => {
  expect(() => strict.invariant?.(false, "a rule")).toThrow(InvariantError);
  injectBug("forwardedTwice");
  expect(() => strict.invariant?.(false, "a rule")).not.toThrow();
});
