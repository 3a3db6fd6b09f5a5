// Keeps the Raft membership of each shard in line with the placement plan, or with the members of
// the system shard if the plan lists no nodes. Each shard's leader proposes one change at a time.
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { maySplitOff } from "../../../commands/internal/split-shard.ts";
import { membersOf } from "../../../raft/conf-change.ts";
import type { ElectionCause, ConfState, ConfStep } from "../../../raft/types.ts";
import { keepsLiveQuorum } from "../../membership/live-quorum.ts";
import {
  hasSurplusVoter,
  transferTargetOf,
  type MembershipView,
  nextSteps,
  planRemoval,
  demoteSurplusVoter,
} from "../../membership/membership-rules.ts";
import { nextPlacementStep } from "./placement-steps.ts";
import type { FailureDomainOf } from "./failure-domains.ts";

import type { NodeEnvironment } from "../../node-environment.ts";
import { pendingSplitsOf } from "../shard-plan.ts";
import type { ReplicaSet } from "../../../replica/replica-set.ts";
import type { Heartbeats } from "../../heartbeats.ts";
import type { LocalShard, LocalShards } from "../../local-shards.ts";
import type { MemberDirectory } from "../../membership/member-directory.ts";
import type { SicknessWatch } from "../../sickness/sickness-watch.ts";

interface ShardMembersDeps {
  readonly environment: NodeEnvironment;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly heartbeats: Heartbeats;
  readonly sickness: SicknessWatch;
}

export class ShardMembers {
  readonly #deps: ShardMembersDeps;
  readonly #downAfterMs: number;
  readonly #startedMs: number;

  /** @param downAfterMs A voter that is unresponsive for this long is replaced by a learner. */
  constructor(deps: ShardMembersDeps, downAfterMs: number) {
    this.#deps = deps;
    this.#downAfterMs = downAfterMs;
    this.#startedMs = deps.environment.clock.monotonicMs();
  }

  /**
   * Proposes the next membership change in each shard that this node leads. Called on every tick.
   */
  tick(): void {
    const { shards } = this.#deps;
    if (shards.size === 1) return;
    const { replica } = shards.system;
    // A node that has not applied the system shard's latest entries would use a stale member list.
    if (replica.leader === 0 || replica.log.appliedIndex < replica.commitIndex) return;
    const members = replica.members();
    for (const shard of shards.values()) {
      if (shard.id === SYSTEM_SHARD || !shard.replica.serving) continue;
      const { nodes } = shards.planned.get(shard.id) ?? {};
      this.#reconcile(shard, members, nodes?.filter((id) => members.has(id)) ?? []);
    }
  }

  /** @param wanted The nodes that should have replicas. Empty means all members. */
  #reconcile(shard: LocalShard, members: ReadonlySet<number>, wanted: readonly number[]): void {
    const { replica } = shard;
    if (replica.conf.votersOutgoing.length > 0) return;
    const holders = wanted.length > 0 ? new Set(wanted) : members;
    if (isSettled(replica.conf, holders, this.#deps.members.failureDomainOf)) return;
    const view = this.#membershipViewOf(shard);
    // A leader cannot remove itself, so a node that has left the cluster transfers leadership.
    if (!members.has(replica.nodeId)) {
      this.#transferLeadership(shard, view, "membership");
      return;
    }
    const steps =
      wanted.length > 0
        ? this.#stepsToPlannedNodes(shard, wanted, view)
        : this.#stepsToAllMembers(members, view);
    if (steps.length === 0 || !keepsLiveQuorum(view, steps, (id) => members.has(id))) return;
    // A replica that is added before a split would receive the slots that are about to leave.
    const present = replica.members();
    if (steps.some(({ id }) => !present.has(id)) && this.#isAboutToSplit(shard)) return;
    replica.changeMembers({ steps, context: new Uint8Array(0) });
  }

  #isAboutToSplit(shard: LocalShard): boolean {
    const { keyspace } = shard.replica;
    return pendingSplitsOf(this.#deps.shards.plan).some(
      ({ id, splitFrom }) => splitFrom === shard.id && maySplitOff(keyspace, id),
    );
  }

  /**
   * Transfers the leadership of all shards except the system shard, before this node shuts down.
   *
   * @returns False while this node still leads a shard that another node could lead.
   */
  transferAllLeadership(): boolean {
    let isDone = true;
    for (const shard of this.#deps.shards.values()) {
      if (shard.id === SYSTEM_SHARD || !shard.replica.isLeader) continue;
      if (this.#transferLeadership(shard, this.#membershipViewOf(shard), "shutdown"))
        isDone = false;
    }
    return isDone;
  }

  #transferLeadership(
    { replica }: LocalShard,
    view: MembershipView,
    cause: ElectionCause,
  ): boolean {
    const transferTarget = transferTargetOf(view);
    if (transferTarget === 0) return false;
    if (replica.elections.transferee === 0) replica.transferLeadership(transferTarget, cause);
    this.#deps.replicas.round.schedule(replica);
    return true;
  }

  #stepsToPlannedNodes(
    shard: LocalShard,
    wanted: readonly number[],
    view: MembershipView,
  ): readonly ConfStep[] {
    const next = nextPlacementStep(view, wanted);
    if (next === null) return voterSteps(view);
    if (next.kind === "steps") return next.steps;
    const progress = view.progress.filter(({ id }) => wanted.includes(id));
    const isDrained = this.#deps.shards.plan.drained?.includes(shard.replica.nodeId);
    this.#transferLeadership(shard, { ...view, progress }, isDrained ? "drain" : "membership");
    return [];
  }

  #stepsToAllMembers(members: ReadonlySet<number>, view: MembershipView): readonly ConfStep[] {
    const present = membersOf(view.conf);
    for (const id of members) if (!present.has(id)) return [{ action: "addLearner", id }];
    for (const id of present) {
      if (members.has(id)) continue;
      const plan = planRemoval(view, id);
      if (plan.kind === "steps") return plan.steps;
    }
    return voterSteps(view);
  }

  #membershipViewOf({ replica, lags }: LocalShard): MembershipView {
    const { conf, lastIndex } = replica;
    const others = replica.otherMembers();
    const progress = others.flatMap((id) => replica.progressOf(id) ?? []);
    const quiet = progress.filter(({ id, active }) => !active && this.#isSilent(id));
    return {
      leader: replica.nodeId,
      conf,
      lastIndex,
      progress,
      down: new Set(quiet.map(({ id }) => id)),
      lagging: lags.lagging(),
      sick: new Set(others.filter((id) => this.#deps.sickness.isUnfit(id))),
      indexing: new Set(others.filter((id) => this.#deps.heartbeats.lacksIndexes(id))),
      replaced: new Set(),
      isUnreplicated: this.#deps.shards.plan.copies === 1,
      failureDomainOf: this.#deps.members.failureDomainOf,
    };
  }

  #isSilent(id: number): boolean {
    const { environment, heartbeats } = this.#deps;
    const silentMs = heartbeats.downtimeMs(id);
    const sinceStartMs = environment.clock.monotonicMs() - this.#startedMs;
    return (silentMs === -1 ? sinceStartMs : silentMs) > this.#downAfterMs;
  }
}

/** Returns the promotions and demotions among the nodes that already have replicas. */
function voterSteps(view: MembershipView): readonly ConfStep[] {
  const steps = nextSteps(view);
  return steps.length > 0 ? steps : demoteSurplusVoter(view);
}

/**
 * Returns whether the voters are exactly `members` and all of them should vote, so that no
 * membership change can be needed.
 */
function isSettled(
  { voters, learners }: ConfState,
  members: ReadonlySet<number>,
  failureDomainOf: FailureDomainOf,
): boolean {
  if (learners.length > 0 || voters.length !== members.size || hasSurplusVoter({ voters }))
    return false;
  return voters.every((id) => members.has(id) && failureDomainOf(id).isReplica !== true);
}
