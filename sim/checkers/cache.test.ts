// Tests the checker for evictable keys.
import { expect, test } from "vitest";
import { type CacheOperation, checkCache } from "./cache.ts";
import type { Outcome } from "./history.ts";

/** Returns an operation on the test's only key. */
function operation(
  invokedAt: number,
  returnedAt: number,
  what: { readonly write: string } | { readonly read: string | null },
  outcome: Outcome = "ok",
): CacheOperation {
  const action =
    "write" in what ? ({ kind: "write", value: what.write } as const) : ({ kind: "read" } as const);
  const reply = "read" in what ? what.read : null;
  return { client: 1, invokedAt, returnedAt, keys: ["key"], action, outcome, reply };
}

const write = operation(1, 2, { write: "a" });

test.each([
  { name: "the written value", history: [write, operation(3, 4, { read: "a" })] },
  { name: "a missing key at any time", history: [write, operation(3, 4, { read: null })] },
  {
    name: "an indeterminate write that takes effect after a later write",
    history: [
      operation(1, Infinity, { write: "b" }, "unknown"),
      operation(2, 3, { write: "a" }),
      operation(4, 5, { read: "b" }),
    ],
  },
  {
    name: "either of two concurrent writes",
    history: [write, operation(1, 3, { write: "b" }), operation(4, 5, { read: "a" })],
  },
])("accepts a read of $name", ({ history }) => {
  expect(checkCache(history).findings).toEqual([]);
});

test.each([
  { name: "never written", rule: "value never written", history: [operation(3, 4, { read: "a" })] },
  {
    name: "rejected",
    rule: "value never written",
    history: [operation(1, 2, { write: "a" }, "failed"), operation(3, 4, { read: "a" })],
  },
  {
    name: "evicted",
    rule: "evicted value reappeared",
    history: [write, operation(3, 4, { read: null }), operation(5, 6, { read: "a" })],
  },
  {
    name: "overwritten",
    rule: "evicted value reappeared",
    history: [write, operation(3, 4, { write: "b" }), operation(5, 6, { read: "a" })],
  },
])("reports a read of a value that was $name", ({ rule, history }) => {
  expect(checkCache(history).findings.map((finding) => finding.rule)).toEqual([rule]);
});
