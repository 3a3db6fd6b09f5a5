// Tests the counter checker on handwritten and random histories of one counter.
import { describe, expect, test } from "vitest";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { checkCounters, type CounterOperation } from "./counters.ts";
import { tookEffect } from "./history.ts";

/** Parses lines such as `0..5 increment 1`, `0..5 read nil` and `0..5 increment unknown`. */
function parse(lines: readonly string[]): CounterOperation[] {
  return lines.map((line, place) => {
    const [times = "", kind, end = ""] = line.split(" ");
    const [invokedAt = 0, returnedAt = 0] = times.split("..").map(Number);
    const outcome = end === "unknown" || end === "failed" || end === "applied" ? end : "ok";
    return {
      client: place,
      invokedAt,
      returnedAt: tookEffect(outcome) ? returnedAt : Infinity,
      keys: ["n"],
      action: { kind: kind as "read" },
      outcome,
      reply: outcome !== "ok" || end === "nil" ? null : Number(end),
    };
  });
}

interface Case {
  readonly name: string;
  readonly history: readonly string[];
  readonly final?: number;
  readonly rules: readonly string[];
}

const CASES: Case[] = [
  {
    name: "reports a lost increment that was executed, but whose reply was not stored",
    history: ["0..1 increment applied", "2..3 read nil"],
    final: 0,
    rules: ["increment lost", "increment lost"],
  },
  { name: "accepts an empty history", history: [], rules: [] },
  {
    name: "accepts sequential increments and reads",
    history: ["0..1 read nil", "2..3 increment 1", "4..5 read 1", "6..7 increment 2"],
    final: 2,
    rules: [],
  },
  {
    name: "accepts concurrent increments",
    history: ["0..9 increment 2", "0..9 increment 1"],
    rules: [],
  },
  {
    name: "accepts an indeterminate increment that took effect",
    history: ["0..1 increment unknown", "2..3 increment 2"],
    final: 2,
    rules: [],
  },
  {
    name: "accepts an indeterminate increment that did not take effect",
    history: ["0..1 increment unknown", "2..3 increment 1"],
    final: 1,
    rules: [],
  },
  {
    name: "reports two increments that return the same value",
    history: ["0..9 increment 1", "0..9 increment 1"],
    rules: ["duplicate increment result"],
  },
  {
    name: "reports a non-monotonic read",
    history: ["0..9 increment 1", "1..2 read 1", "3..4 read nil"],
    rules: ["counter decreased"],
  },
  {
    name: "reports an increment that returns a value that was already read",
    history: ["0..20 increment 2", "0..1 increment unknown", "2..3 read 2", "4..5 increment 2"],
    rules: ["duplicate increment result", "counter decreased"],
  },
  {
    name: "reports an acknowledged increment that is not visible",
    history: ["0..1 increment 1", "0..1 increment 1", "2..3 read 1"],
    rules: ["duplicate increment result", "increment lost"],
  },
  {
    name: "reports a value above the number of increments sent",
    history: ["0..1 increment 1", "2..3 read 2"],
    rules: ["increment applied twice"],
  },
  {
    name: "reports a failed increment that took effect",
    history: ["0..1 increment failed", "2..3 read 1"],
    rules: ["increment applied twice"],
  },
  {
    name: "reports a final value that is too low",
    history: ["0..1 increment 1"],
    final: 0,
    rules: ["increment lost"],
  },
  {
    name: "reports a final value that is too high",
    history: ["0..1 increment 1", "0..1 increment unknown"],
    final: 3,
    rules: ["increment applied twice"],
  },
];

describe("checkCounters", () => {
  test.each(CASES)("$name", ({ history, final, rules }) => {
    const finals = new Map(final === undefined ? [] : [["n", final]]);
    const { findings, checkedCount } = checkCounters(parse(history), finals);
    expect(findings.map(({ rule }) => rule)).toEqual(rules);
    expect(checkedCount).toBe(history.length);
  });

  test("accepts long valid histories, and reports them once a value is changed", () => {
    for (let seed = 0; seed < 20; seed++) {
      const random = new SimRandom(seed);
      let value = 0;
      const history = Array.from({ length: 1_000 }, (_, place): CounterOperation => {
        const kind = random.chance(0.6) ? "increment" : "read";
        const isUnknown = random.chance(0.05);
        if (kind === "increment" && !(isUnknown && random.chance(0.5))) value++;
        return {
          client: 0,
          invokedAt: place - random.fraction() * 5,
          returnedAt: isUnknown ? Infinity : place + random.fraction() * 5,
          keys: ["n"],
          action: { kind },
          outcome: isUnknown ? "unknown" : "ok",
          reply: isUnknown ? null : value,
        };
      });
      const finals = new Map([["n", value]]);
      expect(checkCounters(history, finals).findings).toEqual([]);
      const victims = history.filter(({ reply }) => reply !== null && reply > 50);
      const victim = victims[random.between(0, victims.length - 1)]!;
      const wrong = Object.assign({}, victim, { reply: victim.reply! - 20 });
      const mutated = history.map((one) => (one === victim ? wrong : one));
      expect(checkCounters(mutated, finals).findings).not.toEqual([]);
    }
  });
});
