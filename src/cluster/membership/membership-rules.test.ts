// Table-driven tests of the membership rules. Each row maps a configuration and the followers'
// progress to the steps of the next change.
import { describe, expect, test } from "vitest";
import type { ConfState, ConfStep, ProgressView } from "../../raft/types.ts";
import {
  CAUGHT_UP_ENTRIES,
  hasCaughtUp,
  nextSteps,
  planRemoval,
  votersWanted,
} from "./membership-rules.ts";
import {
  defaultFailureDomain,
  type FailureDomain,
} from "../rebalance/placement/failure-domains.ts";

const LAST = 10_000;

function conf(voters: number[], learners: number[], votersOutgoing: number[] = []): ConfState {
  return {
    voters,
    learners,
    votersOutgoing,
    learnersNext: [],
    autoLeave: votersOutgoing.length > 0,
  };
}

function progress(id: number, fields: Partial<ProgressView> = {}): ProgressView {
  return {
    id,
    state: "replicate",
    learner: false,
    match: LAST,
    next: LAST + 1,
    active: true,
    round: 0,
    inflightMessages: 0,
    inflightBytes: 0,
    snapshotIndex: 0,
    ...fields,
  };
}

function show(steps: readonly ConfStep[]): string {
  return steps.map((step) => `${step.action} ${step.id}`).join(", ");
}

/** Returns the failure domains of members 1, 2 and so on. Equal letters mean the same host. */
function hosts(letters: string): FailureDomain[] {
  return Array.from(letters).map((host) => ({ zone: "", host }));
}

/** Returns the roles of members 1, 2 and so on. An `r` is a read replica. */
function replicas(letters: string): FailureDomain[] {
  return Array.from(letters).map((letter, at) => {
    return { zone: "", host: `${at}`, isReplica: letter === "r" };
  });
}

/** Returns the failure domains of members 1, 2 and so on. Equal letters mean the same zone. */
function zones(letters: string): FailureDomain[] {
  return Array.from(letters).map((zone, at) => ({ zone, host: `${at}` }));
}

/** Returns the progress of members 2 to 9, which are healthy except for those in `special`. */
function progressOfAll(...special: ProgressView[]): ProgressView[] {
  const rest = [2, 3, 4, 5, 6, 7, 8, 9].filter((id) => !special.some((one) => one.id === id));
  return [...special, ...rest.map((id) => progress(id))];
}

describe("hasCaughtUp", () => {
  test.each([
    { name: "equal logs", fields: {}, expected: true },
    { name: "just close enough", fields: { match: LAST - CAUGHT_UP_ENTRIES }, expected: true },
    {
      name: "one entry too far behind",
      fields: { match: LAST - CAUGHT_UP_ENTRIES - 1 },
      expected: false,
    },
    { name: "not recently active", fields: { active: false }, expected: false },
    { name: "still being probed", fields: { state: "probe" }, expected: false },
    { name: "receiving a snapshot", fields: { state: "snapshot" }, expected: false },
  ] as const)("$name: $expected", ({ fields, expected }) => {
    expect(hasCaughtUp(progress(2, fields), LAST)).toBe(expected);
  });

  test("is false for a member without a match index, even if the log is short", () => {
    expect(hasCaughtUp(progress(2, { match: 0 }), 5)).toBe(false);
  });
});

test("votersWanted returns 1, 2, 3 or 5", () => {
  expect([1, 2, 3, 4, 5, 6, 100].map(votersWanted)).toEqual([1, 2, 3, 3, 5, 5, 5]);
});

describe("nextSteps", () => {
  const behind3 = progress(3, { match: 10 });
  test.each([
    { name: "leaves a single voter unchanged", conf: conf([1], []), steps: "" },
    { name: "promotes the second of two nodes", conf: conf([1], [2]), steps: "addVoter 2" },
    {
      name: "grows from 1 to 3 voters in one change",
      conf: conf([1], [2, 3]),
      steps: "addVoter 2, addVoter 3",
    },
    {
      name: "promotes one learner while the other is still behind",
      conf: conf([1], [2, 3]),
      progress: [progress(2), behind3],
      steps: "addVoter 2",
    },
    {
      name: "promotes only the learners that have caught up",
      conf: conf([1], [2, 3, 4]),
      progress: [progress(2), behind3, progress(4)],
      steps: "addVoter 2, addVoter 4",
    },
    { name: "keeps the fourth node as a learner", conf: conf([1, 2, 3], [4]), steps: "" },
    {
      name: "grows from 3 to 5 voters in one change",
      conf: conf([1, 2, 3], [4, 5]),
      steps: "addVoter 4, addVoter 5",
    },
    {
      name: "grows from 1 to 5 voters in one change",
      conf: conf([1], [2, 3, 4, 5, 6]),
      steps: "addVoter 2, addVoter 3, addVoter 4, addVoter 5",
    },
    { name: "does not grow beyond five voters", conf: conf([1, 2, 3, 4, 5], [6, 7]), steps: "" },
    { name: "grows from two voters to three", conf: conf([1, 2], [3]), steps: "addVoter 3" },
    { name: "keeps two voters if there is no learner", conf: conf([1, 2], []), steps: "" },
    {
      name: "does nothing in a joint configuration",
      conf: conf([1, 2, 3], [4, 5], [1]),
      steps: "",
    },
    {
      name: "gives the vote of a voter that is down to a learner that has caught up",
      conf: conf([1, 2, 3], [4]),
      silent: [3],
      steps: "addLearner 3, addVoter 4",
    },
    {
      name: "keeps a voter that is down if no learner can replace it",
      conf: conf([1, 2, 3], [4]),
      progress: progressOfAll(progress(4, { match: 1 })),
      silent: [3],
      steps: "",
    },
    {
      name: "ignores learners that are down",
      conf: conf([1], [2]),
      progress: [progress(2, { active: false })],
      silent: [2],
      steps: "",
    },
    {
      name: "replaces two voters that are down one at a time",
      conf: conf([1, 2, 3, 4, 5], [6, 7]),
      silent: [2, 3],
      steps: "addLearner 2, addVoter 6",
    },
    {
      name: "removes a replaced voter instead of demoting it",
      conf: conf([1, 2, 3], [4]),
      replaced: [3],
      steps: "remove 3, addVoter 4",
    },
    {
      name: "removes a replaced learner immediately",
      conf: conf([1], [2, 3]),
      replaced: [2],
      steps: "remove 2",
    },
    {
      name: "handles a replaced voter before one that is down",
      conf: conf([1, 2, 3, 4, 5], [6]),
      silent: [2],
      replaced: [3],
      steps: "remove 3, addVoter 6",
    },
    {
      name: "removes a replaced voter without a learner, and keeps the number odd",
      conf: conf([1, 2, 3, 4, 5], []),
      replaced: [2],
      steps: "remove 2, addLearner 3",
    },
    {
      name: "keeps a replaced voter until a learner has caught up",
      conf: conf([1, 2, 3], [4]),
      replaced: [3],
      behind: [4],
      steps: "",
    },
    {
      name: "does not promote a learner whose few missing entries are large",
      conf: conf([1], [2, 3, 4]),
      behind: [2],
      steps: "addVoter 3, addVoter 4",
    },
    {
      name: "promotes one node per host",
      conf: conf([1], [2, 3, 4, 5, 6]),
      sites: hosts("aabbcc"),
      steps: "addVoter 3, addVoter 5",
    },
    {
      name: "never gives one host a second vote",
      conf: conf([1], [2, 3]),
      sites: hosts("aaa"),
      steps: "",
    },
    {
      name: "does not move the vote of a failed host to a host that has one",
      conf: conf([1, 3, 5], [2, 4]),
      silent: [5],
      sites: hosts("aabbc"),
      steps: "",
    },
    {
      name: "spreads the voters across zones",
      conf: conf([1], [2, 3, 4, 5]),
      sites: zones("aaabb"),
      steps: "addVoter 4, addVoter 2, addVoter 5, addVoter 3",
    },
    {
      name: "moves a vote to a zone that has none",
      conf: conf([1, 2, 3], [4]),
      sites: zones("aaab"),
      steps: "addLearner 2, addVoter 4",
    },
    {
      name: "moves no vote if that does not improve the spread",
      conf: conf([1, 2, 4], [3]),
      sites: zones("aaab"),
      steps: "",
    },
    {
      name: "does not promote a read replica",
      conf: conf([1], [2, 3, 4]),
      sites: replicas("vrvv"),
      steps: "addVoter 3, addVoter 4",
    },
    {
      name: "moves the vote of a voter that became a read replica",
      conf: conf([1, 2, 3], [4]),
      sites: replicas("vrvv"),
      steps: "addLearner 2, addVoter 4",
    },
    {
      name: "demotes a read replica even if it is the leader",
      conf: conf([1, 2, 3], [4]),
      sites: replicas("rvvv"),
      steps: "addLearner 1, addVoter 4",
    },
    {
      name: "demotes a read replica even if no learner can take its vote",
      conf: conf([1, 2, 3], []),
      sites: replicas("rvv"),
      steps: "addLearner 1",
    },
    {
      name: "moves the only vote off a read replica once a learner has caught up",
      conf: conf([1], [2, 3]),
      progress: [progress(2, { match: 1 }), progress(3)],
      sites: replicas("rvv"),
      steps: "addLearner 1, addVoter 3",
    },
    {
      name: "keeps the only vote on a read replica until a learner has caught up",
      conf: conf([1], [2, 3]),
      progress: [progress(2, { match: 1 }), progress(3, { match: 1 })],
      sites: replicas("rvv"),
      steps: "",
    },
  ])("$name", ({ conf: state, progress: given, silent, replaced, behind, sites, steps }) => {
    const view = {
      leader: 1,
      conf: state,
      lastIndex: LAST,
      progress: given ?? progressOfAll(),
      down: new Set(silent),
      lagging: new Set(behind),
      replaced: new Set(replaced),
      failureDomainOf: sites === undefined ? defaultFailureDomain : (id: number) => sites[id - 1]!,
    };
    expect(show(nextSteps(view))).toBe(steps);
  });
});

describe("planRemoval", () => {
  test.each([
    {
      name: "removes a learner without other changes",
      conf: conf([1], [2]),
      id: 2,
      plan: "remove 2",
    },
    {
      name: "replaces a voter with a learner that has caught up",
      conf: conf([1, 2, 3], [4, 5]),
      id: 3,
      plan: "remove 3, addVoter 4",
    },
    {
      name: "does not promote a learner that is behind",
      conf: conf([1, 2, 3], [4]),
      progress: progressOfAll(progress(4, { match: 1 })),
      id: 3,
      plan: "remove 3",
    },
    {
      name: "shrinks three voters to two if there is no learner",
      conf: conf([1, 2, 3], []),
      id: 2,
      plan: "remove 2",
    },
    {
      name: "demotes the unresponsive voter when five shrink to three",
      conf: conf([1, 2, 3, 4, 5], []),
      progress: progressOfAll(progress(3, { active: false }), progress(4, { match: 7 })),
      id: 2,
      plan: "remove 2, addLearner 3",
    },
    {
      name: "demotes the voter that is furthest behind when five shrink to three",
      conf: conf([1, 2, 3, 4, 5], []),
      progress: progressOfAll(progress(4, { match: 7 })),
      id: 2,
      plan: "remove 2, addLearner 4",
    },
    { name: "shrinks two voters to one", conf: conf([1, 2], []), id: 2, plan: "remove 2" },
    {
      name: "rejects the removal of the leader",
      conf: conf([1, 2, 3], []),
      id: 1,
      plan: "!the node is the leader",
    },
    {
      name: "rejects the removal of the only voter",
      conf: conf([1], [2]),
      id: 1,
      plan: "!the node is the only voter",
    },
    {
      name: "rejects a non-member",
      conf: conf([1], [2]),
      id: 9,
      plan: "!node 9 is not a cluster member",
    },
    {
      name: "rejects a concurrent change",
      conf: conf([1, 2, 3], [], [1]),
      id: 2,
      plan: "!another",
    },
  ])("$name", ({ conf: state, progress: given, id, plan }) => {
    const none: ReadonlySet<number> = new Set();
    const progressNow = given ?? progressOfAll();
    const view = {
      leader: 1,
      conf: state,
      lastIndex: LAST,
      progress: progressNow,
      down: none,
      lagging: none,
      replaced: none,
      failureDomainOf: defaultFailureDomain,
    };
    const found = planRemoval(view, id);
    const text = found.kind === "refused" ? `!${found.reason}` : show(found.steps);
    expect(plan.startsWith("!") ? text.slice(0, plan.length) : text).toBe(plan);
  });
});
