// Tests that the simulation and the transcripts detect bugs that are injected into the Raft core.
import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import type { InjectedBug } from "../../src/base/injected-bugs.ts";
import { injectBug } from "../../src/base/testing/inject-bug.ts";
import { RuleViolation } from "./invariants.ts";
import { Simulation } from "./simulation.ts";
import { replay } from "./transcript.ts";

const SEEDS_MAX = 500;
const STEPS = 8000;

/**
 * Returns the rule that the first failing seed violates, or "" if none fails. Rethrows other
 * errors.
 */
function firstBrokenRule(firstSeed: number): string {
  for (let seed = firstSeed; seed < firstSeed + SEEDS_MAX; seed++) {
    try {
      new Simulation(seed).run(STEPS);
    } catch (error) {
      if (error instanceof RuleViolation) return error.rule;
      throw error;
    }
  }
  return "";
}

function outputOf(name: string): string {
  return replay(readFileSync(new URL(name, import.meta.url), "utf8"));
}

describe("the simulation detects the injected bug", () => {
  const found: { bug: InjectedBug; seed: number; rule: string }[] = [
    { bug: "voteNotPersisted", seed: 1, rule: "a leader's own vote is on its disk" },
    { bug: "staleCompletionCounted", seed: 11, rule: "commit needs a quorum's disks" },
    { bug: "jointChangeSkipped", seed: 1029, rule: "a leader has all committed entries" },
    { bug: "commitBeyondMatched", seed: 9, rule: "committed entries never change" },
  ];
  test.each(found)("$bug", ({ bug, seed, rule }) => {
    injectBug(bug);
    expect(firstBrokenRule(seed)).toBe(rule);
  });
});

describe("a transcript exposes the injected bug", () => {
  test("voteNotPersisted: a restarted node votes for a second candidate in the same term", () => {
    injectBug("voteNotPersisted");
    const shown = outputOf("vote-durability.txt");
    expect(shown).toContain("3: term 1 vote 0 commit 0 []");
    // Node 1 wins, although node 3 had already voted for node 2.
    expect(shown).toContain("1: leader term 1");
  });

  test("oldTermCommittedByCount: the entry of figure 8 is committed and then replaced", () => {
    injectBug("oldTermCommittedByCount");
    const shown = outputOf("figure-8.txt");
    expect(shown).toContain("1: 1 2 4 (committed 2)");
    expect(shown).toContain("1: 1 3 5 (committed 3)");
  });
});
