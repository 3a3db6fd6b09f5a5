// Tests the transitions between Raft configurations, with tables and random sequences of changes.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  confError,
  EMPTY_CONF,
  isVoter,
  nextConf,
  quorumsOverlap,
  isSoleVoter,
} from "./conf-change.ts";
import type { ConfState, ConfStep } from "./types.ts";

const THREE: ConfState = { ...EMPTY_CONF, voters: [1, 2, 3] };
const JOINT: ConfState = {
  voters: [3, 4],
  votersOutgoing: [1, 2, 3],
  learners: [7],
  learnersNext: [1],
  autoLeave: true,
};

function steps(...words: string[]): ConfStep[] {
  return words.map((word) => {
    const id = Number(word.slice(1));
    if (word.startsWith("+")) return { action: "addVoter", id };
    return { action: word.startsWith("~") ? "addLearner" : "remove", id };
  });
}

describe("nextConf", () => {
  test.each([
    { name: "adding a voter", words: ["+4"], next: { voters: [1, 2, 3, 4] } },
    { name: "removing a voter", words: ["-3"], next: { voters: [1, 2] } },
    { name: "adding a learner", words: ["~9"], next: { voters: [1, 2, 3], learners: [9] } },
    { name: "demoting a voter", words: ["~3"], next: { voters: [1, 2], learners: [3] } },
    {
      name: "adding two learners",
      words: ["~8", "~9"],
      next: { voters: [1, 2, 3], learners: [8, 9] },
    },
  ])("uses a single step for $name", ({ words, next }) => {
    expect(nextConf(THREE, { steps: steps(...words) }, 1)).toEqual({ ...EMPTY_CONF, ...next });
  });

  test.each([
    { name: "adding two voters", words: ["+4", "+5"], voters: [1, 2, 3, 4, 5], later: [] },
    { name: "replacing a voter", words: ["+4", "-3"], voters: [1, 2, 4], later: [] },
    { name: "removing the leader", words: ["-1"], voters: [2, 3], later: [] },
    { name: "demoting the leader", words: ["~1"], voters: [2, 3], later: [1] },
  ])("uses joint consensus for $name", ({ words, voters, later }) => {
    expect(nextConf(THREE, { steps: steps(...words) }, 1)).toEqual({
      voters,
      votersOutgoing: [1, 2, 3],
      learners: [],
      learnersNext: later,
      autoLeave: true,
    });
  });

  test("promotes a learner", () => {
    const conf = { ...THREE, learners: [4, 5] };
    const next = { ...EMPTY_CONF, voters: [1, 2, 3, 4], learners: [5] };
    expect(nextConf(conf, { steps: steps("+4") }, 1)).toEqual(next);
  });

  test("stays in the joint configuration if explicitLeave is set", () => {
    const next = nextConf(THREE, { steps: steps("+4"), explicitLeave: true }, 1);
    expect(next).toMatchObject({ votersOutgoing: [1, 2, 3], autoLeave: false });
  });

  test("leaves a joint configuration", () => {
    expect(nextConf(JOINT, { steps: [] }, 3)).toEqual({
      ...EMPTY_CONF,
      voters: [3, 4],
      learners: [1, 7],
    });
  });

  test("keeps the configuration if the change only carries a context", () => {
    expect(nextConf(THREE, { steps: [], context: new Uint8Array(1) }, 1)).toEqual(THREE);
  });

  test.each([
    {
      name: "removing all voters",
      conf: THREE,
      words: ["-1", "-2", "-3"],
      says: "at least one voter",
    },
    { name: "a change without effect", conf: THREE, words: ["+1", "-9"], says: "has no effect" },
    { name: "a node that is listed twice", conf: THREE, words: ["+4", "-4"], says: "listed twice" },
    { name: "node ID 0", conf: THREE, words: ["+0"], says: "not an integer" },
    {
      name: "a node ID above 2^53 - 1",
      conf: THREE,
      words: ["+9007199254740992"],
      says: "not an integer",
    },
    { name: "a change during joint consensus", conf: JOINT, words: ["+9"], says: "in progress" },
    {
      name: "leaving a non-joint configuration",
      conf: THREE,
      words: [],
      says: "no joint configuration",
    },
    { name: "leaving as an outgoing leader", conf: JOINT, words: [], says: "no longer be a voter" },
  ])("rejects $name", ({ conf, words, says }) => {
    expect(nextConf(conf, { steps: steps(...words) }, 1)).toContain(says);
  });

  test("returns a valid configuration that is joint or changes at most one voter", async () => {
    const action = fc.constantFrom("addVoter", "addLearner", "remove" as const);
    const step = fc.record({ action, id: fc.integer({ min: 1, max: 7 }) });
    const changes = fc.array(fc.array(step, { maxLength: 4 }), { maxLength: 12 });
    let accepted = 0;
    await fc.assert(
      fc.property(changes, (list) => {
        let conf: ConfState = { ...EMPTY_CONF, voters: [1] };
        for (const wanted of list) {
          const leader = conf.voters[0]!;
          const next = nextConf(conf, { steps: wanted }, leader);
          if (typeof next === "string") continue;
          expect(confError(next)).toBeNull();
          expect(isVoter(next, leader)).toBe(true);
          const before = new Set(conf.voters);
          const kept = next.voters.filter((id) => before.has(id)).length;
          const moved = before.size + next.voters.length - 2 * kept;
          expect(moved <= 1 || next.votersOutgoing.length > 0).toBe(true);
          conf = next;
          accepted++;
        }
      }),
    );
    expect(accepted).toBeGreaterThan(20);
  });
});

describe("isSoleVoter", () => {
  test.each([
    { name: "the only voter", conf: { voters: [1] }, alone: true },
    { name: "the only voter, with learners", conf: { voters: [1], learners: [2] }, alone: true },
    {
      name: "a learner of another single voter",
      conf: { voters: [2], learners: [1] },
      alone: false,
    },
    { name: "one of three voters", conf: { voters: [1, 2, 3] }, alone: false },
    {
      name: "the only incoming voter of a joint configuration",
      conf: { voters: [1], votersOutgoing: [1, 2, 3] },
      alone: false,
    },
    { name: "not a member", conf: {}, alone: false },
  ])("$name: $alone", ({ conf, alone }) => {
    expect(isSoleVoter({ ...EMPTY_CONF, ...conf }, 1)).toBe(alone);
  });
});

describe("confError", () => {
  test.each([
    { fault: "ascending order", conf: { voters: [2, 1] } },
    { fault: "ascending order", conf: { voters: [1, 1] } },
    { fault: "out of range", conf: { voters: [1.5] } },
    { fault: "incoming voters", conf: { votersOutgoing: [1] } },
    { fault: "can be left", conf: { voters: [1], autoLeave: true } },
    { fault: "also a voter", conf: { voters: [1], learners: [1] } },
    { fault: "not an outgoing", conf: { voters: [1], votersOutgoing: [2], learnersNext: [3] } },
    { fault: "also an incoming", conf: { voters: [2], votersOutgoing: [2], learnersNext: [2] } },
  ])("reports $fault for $conf", ({ fault, conf }) => {
    expect(confError({ ...EMPTY_CONF, ...conf })).toContain(fault);
  });

  test("accepts the empty configuration", () => {
    expect(confError(EMPTY_CONF)).toBeNull();
  });
});

describe("quorumsOverlap", () => {
  const five = { ...EMPTY_CONF, voters: [1, 2, 3, 4, 5] };
  const joint = { ...five, votersOutgoing: THREE.voters };

  test.each([
    { name: "adding one voter", before: THREE, after: { ...five, voters: [1, 2, 3, 4] }, is: true },
    { name: "adding two voters in one step", before: THREE, after: five, is: false },
    { name: "entering a joint configuration", before: THREE, after: joint, is: true },
    { name: "entering with the wrong outgoing voters", before: five, after: joint, is: false },
    { name: "leaving a joint configuration", before: joint, after: five, is: true },
    {
      name: "leaving to voters other than the incoming ones",
      before: joint,
      after: THREE,
      is: false,
    },
  ])("$name: $is", ({ before, after, is }) => {
    expect(quorumsOverlap(before, after)).toBe(is);
  });
});
