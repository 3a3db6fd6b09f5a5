// Tests the queue checker on handwritten histories of one queue.
import { describe, expect, test } from "vitest";
import { checkQueues, type QueueOperation } from "./queues.ts";

/** Parses lines such as `push a`, `push a unknown`, `pop a`, `pop nil` and `pop unknown`. */
function parse(lines: readonly string[]): QueueOperation[] {
  return lines.map((line, place) => {
    const [kind, word = "", end = ""] = line.split(" ");
    const isPush = kind === "push";
    const fate = isPush ? end : word;
    const outcome = fate === "unknown" || fate === "failed" ? fate : "ok";
    return {
      client: place,
      invokedAt: place,
      returnedAt: outcome === "unknown" ? Infinity : place + 1,
      keys: ["q"],
      action: isPush ? { kind: "push", element: word } : { kind: "pop" },
      outcome,
      reply: isPush || outcome !== "ok" || word === "nil" ? null : word,
    };
  });
}

const CASES: readonly (readonly [string, readonly string[], readonly string[], string[]])[] = [
  ["accepts an empty history", [], [], []],
  [
    "accepts pushes and pops that match the final contents",
    ["push a", "push b", "pop a", "pop nil"],
    ["b"],
    [],
  ],
  ["accepts an indeterminate push that took effect", ["push a unknown"], ["a"], []],
  ["accepts an indeterminate push that did not take effect", ["push a unknown", "pop nil"], [], []],
  ["accepts an indeterminate pop that removed an element", ["push a", "pop unknown"], [], []],
  ["reports an element that is popped twice", ["push a", "pop a", "pop a"], [], ["popped twice"]],
  [
    "reports a popped element that is still in the queue",
    ["push a", "pop a"],
    ["a"],
    ["popped twice"],
  ],
  ["reports a lost element", ["push a", "push b"], ["a"], ["lost element"]],
  [
    "reports more missing elements than indeterminate pops",
    ["push a", "push b", "pop unknown"],
    [],
    ["lost element"],
  ],
  ["reports an element that was never pushed", ["pop z"], [], ["never pushed"]],
  ["reports a failed push that took effect", ["push a failed"], ["a"], ["never pushed"]],
];

describe("checkQueues", () => {
  test.each(CASES)("%s", (_, history, left, rules) => {
    const { findings, checkedCount } = checkQueues(parse(history), new Map([["q", left]]));
    expect(findings.map(({ rule }) => rule)).toEqual(rules);
    expect(checkedCount).toBe(history.length);
  });
});
