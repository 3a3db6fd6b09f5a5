// Tests that moving replicas never reduces the number of up-to-date replicas.
import { expect, test } from "vitest";
import type { ProgressView } from "../../../raft/types.ts";
import { type MembershipView, nextSteps } from "../../membership/membership-rules.ts";
import { nextPlacementStep } from "./placement-steps.ts";
import { defaultFailureDomain } from "./failure-domains.ts";

const LAST_INDEX = 100;

/**
 * Returns the view of node 1, which leads a shard with voters 1, 2 and 3. The nodes in `up`
 * respond.
 */
function membershipView(up: readonly number[], learners: readonly number[] = []): MembershipView {
  const progress = [2, 3, ...learners].map((id) => {
    const active = up.includes(id);
    return { id, active, state: "replicate", match: LAST_INDEX } as ProgressView;
  });
  return {
    leader: 1,
    conf: {
      voters: [1, 2, 3],
      votersOutgoing: [],
      learners: [...learners],
      learnersNext: [],
      autoLeave: false,
    },
    lastIndex: LAST_INDEX,
    progress,
    down: new Set(),
    lagging: new Set(),
    replaced: new Set(),
    failureDomainOf: defaultFailureDomain,
  };
}

test("adds a node as a learner before it replaces a voter", () => {
  expect(nextPlacementStep(membershipView([2, 3]), [1, 2, 4])).toEqual({
    kind: "steps",
    steps: [{ action: "addLearner", id: 4 }],
  });
  expect(nextPlacementStep(membershipView([2, 3, 4], [4]), [1, 2, 4])).toEqual({
    kind: "steps",
    steps: [
      { action: "remove", id: 3 },
      { action: "addVoter", id: 4 },
    ],
  });
});

test("a sick node replaces only a voter that is down", () => {
  const sick = new Set([4]);
  expect(nextPlacementStep({ ...membershipView([2, 3, 4], [4]), sick }, [1, 2, 4])).toBeNull();
  expect(nextPlacementStep({ ...membershipView([2, 4], [4]), sick }, [1, 2, 4])).not.toBeNull();
});

test("a vote goes to a healthy learner rather than to a sick one", () => {
  const sick = new Set([4]);
  expect(nextSteps({ ...membershipView([2, 3, 4, 5], [4, 5]), sick })).toEqual([]);
  expect(nextSteps({ ...membershipView([2, 4, 5], [4, 5]), sick, down: new Set([3]) })).toEqual([
    { action: "addLearner", id: 3 },
    { action: "addVoter", id: 5 },
  ]);
});

test("removes no member while one of the wanted nodes is down", () => {
  expect(nextPlacementStep(membershipView([3, 4], [4]), [1, 2, 4])).toBeNull();
  expect(nextPlacementStep(membershipView([2, 3], [4]), [1, 2, 4])).toBeNull();
});
