// Decides which members of a Raft group should vote. These functions are pure: they map the
// configuration and the leader's view of its followers to the steps of the next membership change.
// See docs/internals/membership.md.
import { invariant } from "../../base/invariant.ts";
import type { ConfState, ConfStep, ProgressView } from "../../raft/types.ts";
import {
  chooseAcrossDomains,
  domainOverlap,
  countHosts,
  sharesHost,
  type FailureDomainOf,
} from "../rebalance/placement/failure-domains.ts";

/** The maximum number of voters. A group normally has 1, 2, 3 or 5. */
export const VOTERS_MAX = 5;
/** A learner has caught up if it is at most this many entries behind the leader. */
export const CAUGHT_UP_ENTRIES = 256;

/** The leader's view of a Raft group, which is the input of every rule in this file. */
export interface MembershipView {
  readonly leader: number;
  readonly conf: ConfState;
  /** The leader's last index. */
  readonly lastIndex: number;
  /** The replication progress of each member except the leader. */
  readonly progress: readonly ProgressView[];
  /** The members that have been unresponsive for so long that they count as down. */
  readonly down: ReadonlySet<number>;
  /**
   * The members whose lag in bytes or time is too high. A few missing entries can be very large.
   */
  readonly lagging: ReadonlySet<number>;
  /**
   * The members that will not return, because another member has their address or has joined to
   * replace them.
   */
  readonly replaced: ReadonlySet<number>;
  /** The members that are being drained, and so are about to be removed. */
  readonly draining?: ReadonlySet<number>;
  /** The members that are sick. They get a vote only if the group would otherwise lack one. */
  readonly sick?: ReadonlySet<number>;
  /** The members that are building a search index, or have given one up. */
  readonly indexing?: ReadonlySet<number>;
  /** Whether the replication factor is 1. A second host then gets no vote. */
  readonly isUnreplicated?: boolean;
  readonly failureDomainOf: FailureDomainOf;
}

/** The steps of the single change that removes a node, or the reason why it cannot be removed. */
export type RemovalPlan =
  | { readonly kind: "steps"; readonly steps: readonly ConfStep[] }
  | { readonly kind: "refused"; readonly reason: string };

/** Whether a learner is so close to the leader that making it a voter would not delay commits. */
export function hasCaughtUp(progress: ProgressView, lastIndex: number): boolean {
  return (
    progress.active &&
    progress.state === "replicate" &&
    progress.match > 0 &&
    progress.match + CAUGHT_UP_ENTRIES >= lastIndex
  );
}

/**
 * Returns the number of voters for this many hosts. Four voters tolerate no more failures than
 * three. Two tolerate none, but every acknowledged write is then on both disks.
 */
export function votersWanted(hosts: number): number {
  if (hosts >= VOTERS_MAX) return VOTERS_MAX;
  return Math.max(1, Math.min(hosts, 3));
}

/**
 * Returns the steps of the next membership change, or none. In order of priority:
 *
 * 1. Replaced learners are removed.
 * 2. A voter that is replaced, down or a read replica gives its vote to a learner that has caught
 *    up. This happens for one voter at a time, and only if there is such a learner, so that a live
 *    quorum is never given up.
 * 3. If no learner could ever take the vote of a replaced voter, the group shrinks. It also shrinks
 *    if no learner is ready to take the vote of a read replica.
 * 4. Learners are promoted, or else a vote moves to improve the spread across failure domains.
 */
export function nextSteps(view: MembershipView): readonly ConfStep[] {
  const { conf, down, replaced, failureDomainOf } = view;
  if (conf.votersOutgoing.length > 0) return [];
  const lost = conf.learners.filter((id) => replaced.has(id));
  if (lost.length > 0) return lost.map((id) => ({ action: "remove", id }));
  const readReplica = conf.voters.find((id) => failureDomainOf(id).isReplica === true);
  const outgoing =
    conf.voters.find((id) => replaced.has(id)) ??
    conf.voters.find((id) => down.has(id)) ??
    readReplica;
  const target =
    outgoing === undefined ? undefined : replacementVoterFor(view, without(conf.voters, outgoing));
  if (outgoing !== undefined && target !== undefined) {
    const action = replaced.has(outgoing) ? "remove" : "addLearner";
    return [
      { action, id: outgoing },
      { action: "addVoter", id: target },
    ];
  }
  if (outgoing !== undefined && replaced.has(outgoing) && !mayGetReplacement(view, outgoing)) {
    const plan = planRemoval(view, outgoing);
    return plan.kind === "steps" ? plan.steps : [];
  }
  if (readReplica !== undefined) return demoteReadReplica(view, readReplica);
  const promoted = promotions(view);
  return promoted.length > 0 ? promoted : spreadVoters(view);
}

/**
 * Returns the learners to promote in one change. Only learners that have caught up are eligible. A
 * group grows from 3 to 5 voters in a single change.
 */
function promotions(view: MembershipView): readonly ConfStep[] {
  const { conf, failureDomainOf } = view;
  const ready = conf.voters.length < 3 ? caughtUpLearners(view) : healthyLearners(view);
  invariant(
    ready.every((id) => !conf.voters.includes(id)),
    "a learner is not also a voter",
  );
  const wanted = votersWanted(countHosts([...conf.voters, ...ready], failureDomainOf));
  if (wanted === 2 && view.isUnreplicated === true) return [];
  const missing = wanted - conf.voters.length;
  return chooseAcrossDomains(ready, conf.voters, missing, failureDomainOf).map((id) => ({
    action: "addVoter",
    id,
  }));
}

/**
 * Whether the number of voters is even and above two. Four voters tolerate no more failures than
 * three. Two voters are kept, because every write is then on both disks.
 */
export function hasSurplusVoter({ voters }: Pick<ConfState, "voters">): boolean {
  return voters.length > 2 && voters.length % 2 === 0;
}

/**
 * Returns the step that demotes one voter of an even number, which remains if a leader that was to
 * be removed stays after all. Empty if there is no surplus, or if promoting a learner could make
 * the number odd.
 */
export function demoteSurplusVoter(view: MembershipView): readonly ConfStep[] {
  const { conf, leader } = view;
  if (!hasSurplusVoter(conf) || mayGetReplacement(view, 0)) return [];
  return [{ action: "addLearner", id: weakestVoter(view, without(conf.voters, leader)) }];
}

/** Returns the step that demotes the second of two voters, if the replication factor is 1. */
export function demoteSecondVoter(view: MembershipView): readonly ConfStep[] {
  const { conf, leader, isUnreplicated } = view;
  if (isUnreplicated !== true || conf.voters.length !== 2 || conf.votersOutgoing.length > 0)
    return [];
  return without(conf.voters, leader)
    .slice(0, 1)
    .map((id) => ({ action: "addLearner", id }));
}

/**
 * Returns the steps that demote the voters that are down, if exactly three others remain. Three
 * voters tolerate another failure, which three of five do not. With four live voters, shrinking
 * would gain nothing, and two voters tolerate no failure either.
 */
export function demoteDownVoters({ conf, down }: MembershipView): readonly ConfStep[] {
  const dead = conf.voters.filter((id) => down.has(id));
  if (conf.votersOutgoing.length > 0 || conf.voters.length - dead.length !== 3) return [];
  return dead.map((id) => ({ action: "addLearner", id }));
}

/**
 * Demotes a voter that is a read replica when no learner can take its vote, which shrinks the
 * group.
 */
function demoteReadReplica(view: MembershipView, id: number): readonly ConfStep[] {
  // The voter may be the leader. That is allowed, because a leader that is demoted to a learner
  // transfers leadership automatically.
  const plan = planRemoval({ ...view, leader: 0 }, id);
  const steps = plan.kind === "steps" ? plan.steps : [];
  return steps.map((step) => (step.action === "remove" ? { action: "addLearner", id } : step));
}

/** Moves one vote to a learner if that spreads the voters better across failure domains. */
function spreadVoters(view: MembershipView): readonly ConfStep[] {
  const { conf, leader, failureDomainOf } = view;
  const ready = healthyLearners(view);
  if (ready.length === 0) return [];
  const cost = (id: number, voter: number): number =>
    domainOverlap(id, without(conf.voters, voter), failureDomainOf);
  const movable = without(conf.voters, leader).toSorted((a, b) => cost(b, b) - cost(a, a));
  for (const voter of movable) {
    const [target] = chooseAcrossDomains(ready, without(conf.voters, voter), 1, failureDomainOf);
    invariant(target !== undefined, "one of the learners that have caught up is chosen");
    if (cost(target, voter) >= cost(voter, voter)) continue;
    return [
      { action: "addLearner", id: voter },
      { action: "addVoter", id: target },
    ];
  }
  return [];
}

/**
 * Returns the best caught-up learner that shares no host with `voters`, or undefined if there is
 * none.
 */
function replacementVoterFor(view: MembershipView, voters: readonly number[]): number | undefined {
  const { failureDomainOf } = view;
  const free = caughtUpLearners(view).filter((id) => !sharesHost(id, voters, failureDomainOf));
  const healthy = free.filter((id) => view.sick?.has(id) !== true);
  return chooseAcrossDomains(healthy.length > 0 ? healthy : free, voters, 1, failureDomainOf)[0];
}

/**
 * Whether any learner could take the vote of `voter`, now or after it has caught up. If `voter` is
 * 0, whether any learner could become an additional voter.
 */
function mayGetReplacement(
  { conf, replaced, failureDomainOf }: MembershipView,
  voter: number,
): boolean {
  const others = without(conf.voters, voter);
  return conf.learners.some(
    (id) =>
      !replaced.has(id) &&
      failureDomainOf(id).isReplica !== true &&
      !sharesHost(id, others, failureDomainOf),
  );
}

function without(ids: readonly number[], id: number): number[] {
  return ids.filter((other) => other !== id);
}

function healthyLearners(view: MembershipView): number[] {
  return caughtUpLearners(view).filter((id) => view.sick?.has(id) !== true);
}

/** Returns the learners that can be promoted now, in ascending order of ID. */
function caughtUpLearners(view: MembershipView): number[] {
  const { conf, lastIndex, progress, replaced, lagging, failureDomainOf } = view;
  return progress
    .filter(({ id }) => conf.learners.includes(id) && failureDomainOf(id).isReplica !== true)
    .filter(({ id }) => !replaced.has(id) && !lagging.has(id))
    .filter((each) => hasCaughtUp(each, lastIndex))
    .map(({ id }) => id)
    .toSorted((left, right) => left - right);
}

/**
 * Plans the removal of a node. A learner that has caught up replaces a removed voter. If there is
 * none and four voters would remain, one of them is demoted.
 */
export function planRemoval(view: MembershipView, id: number): RemovalPlan {
  const { conf, leader } = view;
  if (conf.votersOutgoing.length > 0) return rejected("another membership change is in progress");
  const remove: ConfStep = { action: "remove", id };
  if (conf.learners.includes(id)) return { kind: "steps", steps: [remove] };
  if (!conf.voters.includes(id)) return rejected(`node ${id} is not a cluster member`);
  if (id === leader && conf.voters.length > 1) {
    return rejected("the node is the leader: transfer leadership first");
  }
  const remaining = without(conf.voters, id);
  if (remaining.length === 0)
    return rejected("the node is the only voter, so it cannot be removed");
  const target = replacementVoterFor(view, remaining);
  if (remaining.length % 2 === 1) return { kind: "steps", steps: [remove] };
  if (target !== undefined) {
    return { kind: "steps", steps: [remove, { action: "addVoter", id: target }] };
  }
  // A drained node still works, so its removal can wait for a replacement. Otherwise, two voters
  // would remain, which tolerate no failure.
  if (remaining.length === 2 && view.draining?.has(id) === true && mayGetReplacement(view, id)) {
    return rejected(
      `no other node can replace node ${id} as a voter yet: check whether a node is down or ` +
        "lagging",
    );
  }
  if (!hasSurplusVoter({ voters: remaining })) return { kind: "steps", steps: [remove] };
  const weakest = weakestVoter(view, remaining);
  return { kind: "steps", steps: [remove, { action: "addLearner", id: weakest }] };
}

/**
 * Returns the active voter with the most up-to-date log, as the leadership transfer target, or 0.
 * It prefers one that is not sick, and among those one that can answer searches at once.
 */
export function transferTargetOf(view: MembershipView): number {
  const fit = view.progress.filter(({ id }) => view.sick?.has(id) !== true);
  const ready = fit.filter(({ id }) => !view.indexing?.has(id) && !view.lagging?.has(id));
  const best = (progress: MembershipView["progress"]): number =>
    mostCurrentVoter({ ...view, progress });
  return best(ready) || best(fit) || best(view.progress);
}

function mostCurrentVoter({ conf, progress }: MembershipView): number {
  const voters = progress.filter(({ id, active }) => active && conf.voters.includes(id));
  return voters.toSorted((left, right) => right.match - left.match)[0]?.id ?? 0;
}

/**
 * Picks the voter to demote from `remaining`, never the leader. It prefers an unresponsive voter,
 * then one that is being drained, then a sick one, then the one that is furthest behind.
 */
function weakestVoter(view: MembershipView, remaining: readonly number[]): number {
  const worthOf = ({ id, active, match }: ProgressView): number => {
    if (!active) return -2;
    if (view.draining?.has(id) === true) return -1;
    return view.sick?.has(id) === true ? 0 : match;
  };
  const voters = view.progress.filter(({ id }) => remaining.includes(id));
  return voters.toSorted((left, right) => worthOf(left) - worthOf(right))[0]?.id ?? 0;
}

function rejected(reason: string): RemovalPlan {
  return { kind: "refused", reason };
}
