// Derives how many more failures a cluster tolerates, and which nodes it cannot spare.
import { limits } from "../../../base/limits/limits.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import type { ClusterFacts, MemberFacts } from "./rule.ts";

/** The voters that some shards have in common. */
export interface VoterSet {
  readonly shards: readonly number[];
  readonly size: number;
  readonly quorum: number;
  readonly ids: readonly number[];
  readonly up: readonly number[];
}

/** Returns the voters of the system shard, followed by those of the shards that own slots. */
export function voterSetsOf({ report: { voters, sharing }, members }: ClusterFacts): VoterSet[] {
  const up = new Set(members.filter(({ isUp }) => isUp).map(({ id }) => id));
  const setOf = (shards: readonly number[], ids: readonly number[], size: number): VoterSet => {
    return { shards, size, quorum: (size >> 1) + 1, ids, up: ids.filter((id) => up.has(id)) };
  };
  const system = members.filter(({ isVoter }) => isVoter).map(({ id }) => id);
  const others = sharing.voterSets.map((ids, at) =>
    setOf(sharing.voterSetShards[at]!, ids, ids.length),
  );
  return [setOf([SYSTEM_SHARD], system, voters), ...others.filter(({ size }) => size > 0)];
}

/**
 * Describes the set of voters that tolerates the fewest further failures.
 *
 * @param impaired The nodes that cannot help to commit.
 * @returns Null if a quorum is lost, or if the cluster has only one voter.
 */
export function toleranceText(facts: ClusterFacts, impaired: ReadonlySet<number>): string | null {
  const sets = voterSetsOf(facts);
  if (facts.report.voters <= 1 || sets.some(({ up, quorum }) => up.length < quorum)) return null;
  const counts = sets.map(({ size, quorum, up }) => {
    const behind = up.filter((id) => impaired.has(id)).length;
    return { size, behind, down: size - up.length, spare: up.length - behind - quorum };
  });
  const { size, behind, down, spare } = counts.reduce((a, b) => (b.spare < a.spare ? b : a));
  if (size === 1)
    return "some shards have only one voter, so their keys are unavailable if its host fails";
  const failures = spare === 1 ? "failure" : "failures";
  if (size === 2 && behind === 0) return "2 voters: a failure of either will block writes";
  if (down + behind === 0) return `${size} voters, tolerates ${spare} ${failures}`;
  const state =
    `${size} ` +
    `voters${down > 0 ? `, ${down} down` : ""}${behind > 0 ? `, ${behind} behind` : ""}`;
  if (spare < 0) return `${state}: writes are blocked until a quorum recovers`;
  if (spare === 0) return `${state}: one more failure will block writes`;
  return `${state}: tolerates ${spare} more ${failures}`;
}

/**
 * Returns the nodes that should keep running for as long as `member` is impaired.
 *
 * @param broken Those of the impaired nodes that will not recover by catching up.
 */
export function nodesNeededFor(
  member: MemberFacts,
  facts: ClusterFacts,
  impaired: ReadonlySet<number>,
  broken: ReadonlySet<number>,
): number[] {
  const sets = voterSetsOf(facts);
  // If a quorum is already lost, waiting would only delay the restart that may repair it.
  const hasQuorum = ({ up, quorum }: VoterSet): boolean => up.length >= quorum;
  // The member is probably restarting, and nodes should do so one at a time.
  if (!member.isUp && (member.downMs ?? 0) < limits.restartMsMax && hasQuorum(sets[0]!))
    return facts.members.filter(({ isUp }) => isUp).map(({ id }) => id);
  const needed = sets
    // With one or two voters, every restart interrupts the shard.
    .filter((set) => set.ids.includes(member.id) && set.quorum < set.size && hasQuorum(set))
    .flatMap(({ up, quorum }) => {
      if (!member.isUp) return up;
      const working = up.filter((id) => !impaired.has(id));
      if (working.length >= quorum) return working.length === quorum ? working : [];
      // Any other voter that is only behind may be the first to complete the quorum.
      return up.filter((id) => id !== member.id && !broken.has(id));
    });
  return [...new Set(needed)];
}
