// Checks whether removing a node, draining a node or creating shards is safe. It applies the live
// quorum rule of `live-quorum.ts` to this node's view of all shards. Each rejection gives the
// reason and what the operator can do.
import { invariant } from "../../base/invariant.ts";
import { RUNBOOK } from "../../base/runbook.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { isJoint, membersOf } from "../../raft/conf-change.ts";
import type { ConfStep } from "../../raft/types.ts";
import { placeReplicas } from "../rebalance/placement/place-replicas.ts";
import { countHosts } from "../rebalance/placement/failure-domains.ts";
import type { PlannedShard, ShardPlan } from "../rebalance/shard-plan.ts";
import {
  hasResponded,
  type Liveness,
  livenessWithout,
  quorumGapAfter,
  quorumGapIn,
} from "./live-quorum.ts";
import type { Heartbeats } from "../heartbeats.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { LocalShards } from "../local-shards.ts";
import type { RemoteShards } from "../routing/remote-shards.ts";
import type { SlotMap } from "../routing/slot-map.ts";
import type { MemberDirectory } from "./member-directory.ts";

/**
 * A peer counts as responsive for this long after a heartbeat. Heartbeats are sent every second.
 */
const RESPONSIVE_MS_MAX = 3_000;
/** Information about a shard's replicas that is older than this is not relied on. */
const SHARD_STATUS_MS_MAX = 3_000;

/** The nodes that have replicas of a shard. `holders` includes both voters and learners. */
interface ShardReplicaNodes {
  readonly voters: readonly number[];
  readonly holders: readonly number[];
  readonly isJoint: boolean;
}

interface QuorumChecksDeps {
  readonly environment: NodeEnvironment;
  readonly transport: PeerTransport;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly heartbeats: Heartbeats;
  readonly remoteShards: RemoteShards;
  readonly slotMap: SlotMap;
}

/** Decides whether a change of the members or the plan leaves every shard a live quorum. */
export class QuorumChecks {
  readonly #deps: QuorumChecksDeps;

  constructor(deps: QuorumChecksDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the liveness of the members as this node sees it. The system shard's leader uses its
   * replication progress where it can. Otherwise, node heartbeats decide.
   */
  liveness(): Liveness {
    const { transport, shards, heartbeats } = this.#deps;
    const members = this.#deps.members.ids();
    const { replica } = shards.system;
    const isResponsive = (id: number): boolean => {
      if (id === replica.nodeId) return true;
      const progress = replica.isLeader ? replica.progressOf(id) : null;
      if (progress?.active === false) return false;
      if (hasResponded(progress)) return true;
      const silentMs = heartbeats.silentMs(id);
      return silentMs === -1 ? transport.versionOf(id) !== 0 : silentMs <= RESPONSIVE_MS_MAX;
    };
    return { isMember: (id) => members.includes(id), isResponsive };
  }

  /**
   * Returns the reason why a node cannot be removed now, or null if it can. The node counts toward
   * no quorum during the change, because its peers ignore it from the first entry on.
   *
   * @param steps The steps that remove the node from the system shard, which this node leads.
   */
  removalRejection(id: number, steps: readonly ConfStep[]): string | null {
    const removes = (step: ConfStep): boolean => step.action === "remove" && step.id === id;
    invariant(steps.some(removes), "the steps of a removal remove that node");
    const liveness = this.liveness();
    const { conf, nodeId: leader } = this.#deps.shards.system.replica;
    const unavailable = conf.voters.includes(id)
      ? quorumGapAfter({ conf, leader }, steps, livenessWithout(liveness, id))
      : null;
    if (unavailable !== null) {
      const others = unavailable.filter((other) => other !== id);
      const what = `the cluster would have no quorum without node ${id}`;
      return `${what} while ${describeUnreachable(others)}: ${startOrRemove(others)}`;
    }
    for (const shard of this.#deps.shards.plan.shards) {
      const rejection = shard.id === SYSTEM_SHARD ? null : this.#whyShardNeeds(shard, id, liveness);
      if (rejection !== null) return rejection;
    }
    return null;
  }

  /**
   * Whether a shard that owns slots cannot continue without a node that is down. The node's data
   * directory may still be found, and may be the only way to recover that shard. It would be
   * useless once the node is removed.
   */
  isNeededForRecovery(id: number): boolean {
    const liveness = this.liveness();
    return this.#deps.shards.plan.shards.some(
      (shard) =>
        shard.id !== SYSTEM_SHARD &&
        this.#deps.slotMap.owners.includes(shard.id) &&
        this.#whyShardNeeds(shard, id, liveness) !== null,
    );
  }

  /** Whether a node votes in any shard other than the system shard. True if that is unknown. */
  mayVoteElsewhere(id: number): boolean {
    return this.#deps.shards.plan.shards.some(
      (shard) =>
        shard.id !== SYSTEM_SHARD && (this.#replicaNodesOf(shard.id)?.voters.includes(id) ?? true),
    );
  }

  /** Returns the reason why a shard still needs a node, or null if it does not. */
  #whyShardNeeds(shard: PlannedShard, id: number, liveness: Liveness): string | null {
    const name = `shard ${shard.id}`;
    const replicaNodes = this.#replicaNodesOf(shard.id);
    if (replicaNodes === null) {
      const what = `the leader of ${name} is unreachable, and the shard may still need node ${id}`;
      const abandonHint = `kvorum shard abandon ${shard.id} --from NODE keeps a surviving replica`;
      const lost = `If their data is lost, follow ${RUNBOOK}: ${abandonHint}`;
      return `${what}. Start the nodes that are down, and try again. ${lost}`;
    }
    const { voters, holders } = replicaNodes;
    if (replicaNodes.isJoint && holders.includes(id))
      return `a membership change is in progress in ${name}: try again`;
    const rest = livenessWithout(liveness, id);
    const unavailable = voters.includes(id) ? quorumGapIn(voters, rest) : null;
    if (unavailable !== null) {
      const others = unavailable.filter((other) => other !== id);
      const what = `${name} cannot change its membership without node ${id}`;
      const gone = others.find((other) => !liveness.isMember(other));
      if (gone !== undefined)
        return `${what} until it has finished removing node ${gone}: try again`;
      const why = others.length === 0 ? "" : ` while ${describeUnreachable(others)}`;
      return `${what}${why}: first run kvorum node drain ${id}`;
    }
    // While replicas are moving, the shard's leader may have changed the voters since its last
    // report, so check the planned voters too. It never gives a vote to an unresponsive node,
    // though.
    const wanted = (shard.nodes ?? this.#deps.members.ids()).filter((each) =>
      liveness.isMember(each),
    );
    const isMoving = holders.some((holder) => !wanted.includes(holder));
    if (!isMoving || !liveness.isResponsive(id) || this.#deps.members.isReadReplica(id))
      return null;
    const futureVoters = wanted.filter((each) => !this.#deps.members.isReadReplica(each));
    const isNeeded = futureVoters.includes(id)
      ? quorumGapIn(futureVoters, rest) !== null
      : voters.length === 1 && holders.includes(id);
    if (!isNeeded) return null;
    const what = `the replicas of ${name} are being moved and may need node ${id}`;
    return `${what}: try again when the move is complete, or run kvorum node drain ${id}`;
  }

  /**
   * Returns a shard's replicas as its leader reported them in the last few seconds, or null if
   * there is no such report.
   */
  #replicaNodesOf(id: number): ShardReplicaNodes | null {
    const { environment, shards, remoteShards } = this.#deps;
    invariant(id !== SYSTEM_SHARD, "the system shard is checked by the steps of its own change");
    const local = shards.get(id);
    const status = remoteShards.byId.get(id)?.status;
    const isStatusFresh =
      status && environment.clock.monotonicMs() - status.atMs <= SHARD_STATUS_MS_MAX;
    if (isStatusFresh && local?.replica.serving !== true) {
      const { voters, learners } = status;
      // In a joint configuration, an outgoing voter is in both lists.
      const isChanging = learners.some((learner) => voters.includes(learner));
      return {
        voters: [...new Set(voters)],
        holders: [...voters, ...learners],
        isJoint: isChanging,
      };
    }
    if (local === undefined || local.stalenessMs > SHARD_STATUS_MS_MAX) return null;
    const { replica } = local;
    // A new replica has only the initial configuration until it applies an entry of the current
    // term.
    if (!replica.hasAppliedInTerm) return null;
    const { conf } = replica;
    return { voters: conf.voters, holders: [...membersOf(conf)], isJoint: isJoint(conf) };
  }

  /**
   * Returns the reason why a node cannot be drained, or null if it can. A replica is removed only
   * when all nodes that should have replicas of its shard are up.
   *
   * @param plan The placement plan in which the node is marked as drained.
   */
  drainRejection(plan: ShardPlan, id: number): string | null {
    const { members } = this.#deps;
    const { drained = [], copies = Infinity, shards } = plan;
    invariant(drained.includes(id), "the plan that is checked drains the node");
    const liveness = this.liveness();
    const staying = members
      .ids()
      .filter((each) => !drained.includes(each) && !members.isReadReplica(each));
    if (staying.length === 0) return "no node that can vote would remain: add a node first";
    // Draining an unresponsive node loses no live replica.
    if (!liveness.isResponsive(id)) return null;
    const down = staying.filter((each) => !liveness.isResponsive(each));
    const up = staying.filter((each) => !down.includes(each));
    const needed =
      shards.length === 1 ? 1 : Math.min(copies, countHosts(staying, members.failureDomainOf));
    if (countHosts(up, members.failureDomainOf) >= needed) return null;
    const what = `too few nodes can take over from node ${id} while ${describeUnreachable(down)}`;
    return `${what}: add a node, or ${startOrRemove(down)}`;
  }

  /**
   * Returns the reason why a shard that `plan` adds to `present` could not elect a leader, or null
   * if all of them could.
   */
  newShardRejection(present: ShardPlan, plan: ShardPlan): string | null {
    if (plan.lastId === present.lastId) return null;
    const liveness = this.liveness();
    const { members } = this.#deps;
    const { shards } = placeReplicas(plan, members.ids(), present.lastId, members.failureDomainOf);
    for (const { id, voters, splitFrom } of shards) {
      // A shard that is split off gets the voters of its source.
      const startsEmpty = id > present.lastId && splitFrom === undefined;
      const unavailable = startsEmpty ? quorumGapIn(voters, liveness) : null;
      if (unavailable === null) continue;
      return (
        `a new shard would have no quorum while ${describeUnreachable(unavailable)}: ` +
        startOrRemove(unavailable)
      );
    }
    return null;
  }
}

function describeUnreachable(ids: readonly number[]): string {
  if (ids.length === 1) return `node ${ids[0]} is unreachable`;
  return ids.length === 0 ? "there are no other voters" : `nodes ${ids.join(", ")} are unreachable`;
}

function startOrRemove(ids: readonly number[]): string {
  if (ids.length === 0) return "add a node first";
  return `start ${ids.length === 1 ? "it" : "them"}, or first run kvorum node remove ${ids[0]}`;
}
