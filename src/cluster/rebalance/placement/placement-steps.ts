// Computes the next membership change that moves a shard's replicas to their planned nodes. This is
// a pure function of the leader's view of the Raft group.
import { invariant } from "../../../base/invariant.ts";
import { membersOf } from "../../../raft/conf-change.ts";
import type { ConfStep } from "../../../raft/types.ts";
import {
  hasCaughtUp,
  type MembershipView,
  votersWanted,
} from "../../membership/membership-rules.ts";
import { chooseAcrossDomains, countHosts } from "./failure-domains.ts";

/**
 * The next action of the leader: a membership change (`steps`), or a leadership transfer to a
 * wanted node (`handOver`).
 */
export type PlacementStep =
  | { readonly kind: "steps"; readonly steps: readonly ConfStep[] }
  | { readonly kind: "handOver" };

/**
 * Returns the next step toward having replicas on exactly the `wanted` nodes. No member is removed
 * until all wanted nodes, other than read replicas, are up and have caught up, so the number of
 * up-to-date replicas never drops.
 *
 * @returns Null if the replicas are in place, or if the leader must wait for a node to catch up.
 */
export function nextPlacementStep(
  view: MembershipView,
  wanted: readonly number[],
): PlacementStep | null {
  const { conf, leader, progress, lastIndex, lagging, failureDomainOf } = view;
  const present = membersOf(conf);
  const voting = wanted.filter((id) => failureDomainOf(id).isReplica !== true);
  const missing = wanted.find((id) => !present.has(id));
  if (missing !== undefined) {
    return { kind: "steps", steps: [{ action: "addLearner", id: missing }] };
  }
  const surplus = [...present].filter((id) => !wanted.includes(id));
  if (surplus.length === 0) return null;
  const isCaughtUp = (id: number): boolean => {
    const found = progress.find((each) => each.id === id);
    return found !== undefined && !lagging.has(id) && hasCaughtUp(found, lastIndex);
  };
  const isWorking = (id: number): boolean => id === leader || isCaughtUp(id);
  // Check the current voters too, because one that is down cannot make up for a removed replica.
  if (!voting.every(isWorking)) return null;
  const joining = voting.filter((id) => !conf.voters.includes(id));
  // A node may have become sick during its transfer. It then replaces no voter that still works.
  if (joining.some((id) => view.sick?.has(id)) && conf.voters.every(isWorking)) return null;
  const staying = voting.filter((id) => conf.voters.includes(id));
  invariant(
    joining.every((id) => present.has(id)),
    "a node has a replica before it becomes a voter",
  );
  const votesMissing = votersWanted(countHosts(voting, failureDomainOf)) - staying.length;
  const steps: ConfStep[] = [
    ...surplus.filter((id) => id !== leader).map((id) => ({ action: "remove", id }) as const),
    ...chooseAcrossDomains(joining, staying, votesMissing, failureDomainOf).map(
      (id) => ({ action: "addVoter", id }) as const,
    ),
  ];
  invariant(
    steps.length > 0 || (surplus.length === 1 && surplus[0] === leader),
    "leadership is transferred only if the leader is the last member to remove",
  );
  // A leader that must go transfers leadership to a remaining node, which then removes it.
  return steps.length === 0 ? { kind: "handOver" } : { kind: "steps", steps };
}
