// The one rule for all changes of voters: each group that has to decide afterwards has a majority
// that lives. Pure; who applies it says who lives.
import { invariant } from "../../base/invariant.ts";
import { plantedBugs } from "../../base/planted-bugs.ts";
import { nextConf } from "../../raft/conf-change.ts";
import type { ConfStep, ProgressView } from "../../raft/types.ts";
import type { MembershipFacts } from "./membership-rules.ts";

/** Who can be counted on. */
export interface Living {
  /** It belongs to the cluster: nobody listens to any other. */
  isMember(id: number): boolean;
  /** In the last seconds. */
  isHeard(id: number): boolean;
}

/** The same, once a node has left the cluster. */
export function livingWithout(living: Living, leaver: number): Living {
  if (plantedBugs.leaverCounted) return living;
  return { ...living, isMember: (id) => id !== leaver && living.isMember(id) };
}

/** Null when those who live are a majority of these voters; else the others. */
export function missedIn(voters: readonly number[], living: Living): readonly number[] | null {
  invariant(new Set(voters).size === voters.length, "no vote is counted twice");
  const missed = voters.filter(
    (id) => !living.isMember(id) || !(living.isHeard(id) || plantedBugs.deadVotersCounted),
  );
  return voters.length === 0 || missed.length * 2 < voters.length ? null : missed;
}

/**
 * Null when a group can go on deciding after these steps; else the voters that it would miss. A
 * joint change needs the old voters, too, until it has ended.
 */
export function missedAfter(
  { conf, leader }: Pick<MembershipFacts, "conf" | "leader">,
  steps: readonly ConfStep[],
  living: Living,
): readonly number[] | null {
  invariant(steps.length > 0, "only changes are judged");
  const next = nextConf(conf, { steps }, leader);
  // No change at all: the core refuses it, and says why.
  if (typeof next === "string") return null;
  invariant(next.voters.length > 0, "no change leaves a group without voters");
  return missedIn(next.voters, living) ?? missedIn(next.votersOutgoing, living);
}

/** The same for what a leader does by itself, by whom it hears in that group. */
export function keepsMajority(
  facts: MembershipFacts,
  steps: readonly ConfStep[],
  isMember: (id: number) => boolean,
): boolean {
  const isHeard = (id: number): boolean =>
    id === facts.leader || hasAnswered(facts.progress.find((each) => each.id === id));
  return missedAfter(facts, steps, { isMember, isHeard }) === null;
}

/** Whether a leader has heard a member itself: a new one takes all for active at first. */
export function hasAnswered(progress: ProgressView | null | undefined): boolean {
  return progress?.active === true && progress.match > 0;
}
