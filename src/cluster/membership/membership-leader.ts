// The membership work of the system shard's leader: it admits joining nodes, records address
// changes, promotes learners that have caught up, and replaces failed members. The rules for
// choosing voters are in `membership-rules.ts`.
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import { JoinOutcome } from "../../transport/generated/messages.ts";
import type { CallReply } from "../../transport/peer-handler.ts";
import type { JoinRequest } from "../../transport/peer-message.ts";
import type { ConfStep } from "../../raft/types.ts";
import { hasResponded, keepsLiveQuorum } from "./live-quorum.ts";
import { fromWire } from "./join.ts";
import { joinReply, acceptedReply } from "./membership-replies.ts";
import {
  demoteDownVoters,
  demoteSecondVoter,
  hasCaughtUp,
  transferTargetOf,
  type MembershipView,
  nextSteps,
  planRemoval,
} from "./membership-rules.ts";
import {
  type ClusterMemberList,
  encodeMemberList,
  hasRemoved,
  type Member,
  type MemberAddress,
  memberOf,
  sameAddress,
  samePeerAddress,
  withMember,
  withoutMember,
} from "./member-list.ts";
import type { QuorumChecks } from "./quorum-checks.ts";
import { isAddressTaken, predecessorOf, withoutStaleSuccessors } from "./successors.ts";
import type { ReplicaSet } from "../../replica/replica-set.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { Heartbeats } from "../heartbeats.ts";
import type { LocalShards } from "../local-shards.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { ShardingPolicy } from "../rebalance/planner/sharding-policy.ts";
import { OversizedData, type OversizedDataDeps } from "../resources/oversized-data.ts";
import type { SicknessWatch } from "../sickness/sickness-watch.ts";
import type { MemberDirectory } from "./member-directory.ts";
import type { TickWaiters } from "./tick-waiters.ts";

/** A join request that is still undecided after this time gets the reply `tryLater`. */
const JOIN_MS_MAX = 4_000;
/**
 * A member that is unresponsive for this long counts as down, rather than as still connecting, when
 * another node joins.
 */
const DOWN_MS = 5_000;

/** A join request that is waiting for its entry in the member list to be applied. */
interface PendingJoin {
  readonly request: JoinRequest;
  readonly reply: (response: CallReply) => void;
  readonly sinceMs: number;
}

interface MembershipLeaderDeps extends OversizedDataDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly sickness: SicknessWatch;
  readonly heartbeats: Heartbeats;
  readonly quorum: QuorumChecks;
  readonly waiters: TickWaiters;
  readonly policy: ShardingPolicy;
}

/** Proposes membership changes while this node leads the system shard. */
export class MembershipLeader {
  readonly #deps: MembershipLeaderDeps;
  readonly #oversized: OversizedData;
  readonly #pendingJoins: PendingJoin[] = [];
  /**
   * When each member last responded. It is cleared when leadership is lost, so a new leader starts
   * all timeouts from zero.
   */
  readonly #respondedMs = new Map<number, number>();

  constructor(deps: MembershipLeaderDeps) {
    this.#deps = deps;
    this.#oversized = new OversizedData(deps);
  }

  /**
   * Handles a request to join or to change an address. Call it only while this node is serving as
   * leader.
   */
  handleJoin(
    request: JoinRequest,
    reply: (response: CallReply) => void,
    joinRejection: (request: JoinRequest) => string | null,
  ): void {
    const { members, identity, environment } = this.#deps;
    const { nodeId } = request;
    if (nodeId !== 0 && memberOf(members.appliedList, nodeId) === undefined) {
      const detail = `node ${nodeId} was removed from this cluster`;
      const advice = `${detail}. To add it again, start it with an empty data directory`;
      const rejection = joinReply(identity, members.self, JoinOutcome.joinRefused, advice);
      // The reply includes the node's ID only if the removal is certain. A partitioned leader may
      // simply have no record yet of a node that joined later.
      reply({
        ...rejection,
        nodeId: hasRemoved(members.appliedList, nodeId) ? nodeId : 0,
      });
      return;
    }
    const isNew = findRequester(members.appliedList, request) === undefined;
    const rejection = isNew ? joinRejection(request) : null;
    if (rejection !== null) {
      reply(joinReply(identity, members.self, JoinOutcome.joinRefused, rejection));
      return;
    }
    invariant(nodeId === 0 || !isNew, "a request with a node ID is accepted only from a member");
    const sinceMs = environment.clock.monotonicMs();
    this.#pendingJoins.push({ request, reply, sinceMs });
    this.run(sinceMs);
  }

  /**
   * Responds to all pending join requests with `response`, because this node is no longer serving
   * as leader.
   */
  onNotLeading(response: () => CallReply): void {
    for (const { reply } of this.#pendingJoins.splice(0)) reply(response());
    this.#respondedMs.clear();
    this.#oversized.reset();
  }

  /**
   * Handles pending join requests, and then proposes the next automatic change. It proposes at most
   * one change, because Raft allows only one in flight.
   */
  run(nowMs: number): void {
    const { members, environment } = this.#deps;
    this.#trackResponses(nowMs);
    this.#oversized.tick(nowMs);
    for (const pending of this.#pendingJoins.slice()) {
      if (this.#processJoin(pending, members.appliedList, nowMs)) return;
    }
    const own = memberOf(members.appliedList, members.self.id);
    if (own === undefined || !sameAddress(own, members.self)) {
      this.#propose(
        [],
        withMember(members.appliedList, { ...members.self, ...successorFields(own?.succeeds) }),
      );
      return;
    }
    const withoutStale = withoutStaleSuccessors(members.appliedList, (id) =>
      this.#isResponsive(id),
    );
    if (withoutStale !== null) {
      this.#propose([], withoutStale);
      return;
    }
    if (this.#oversized.isOversized !== (members.appliedList.isOversized === true)) {
      this.#propose([], { ...members.appliedList, version: members.appliedList.version + 1 });
      return;
    }
    const view = this.#view();
    const preferred = nextSteps(view);
    const steps =
      preferred.length > 0 ? preferred : [...demoteDownVoters(view), ...demoteSecondVoter(view)];
    if (steps.length === 0 || !keepsLiveQuorum(view, steps, () => true)) return;
    const removed = steps.filter((step) => step.action === "remove");
    const list = removed.reduce((left, step) => withoutMember(left, step.id), members.appliedList);
    if (this.#propose(steps, list) !== null) return;
    const change = steps.map((step) => `${step.action} ${step.id}`).join(", ");
    environment.report("info", "membership changing", { change });
  }

  /**
   * Proposes the removal of a node, or only checks it if `dryRun` is set. Returns null on success,
   * or the reason for the rejection.
   */
  remove(id: number, dryRun: boolean): string | null {
    const view = this.#view();
    // A dry run does not reject the leader, because a real removal transfers leadership first.
    const plan = planRemoval(dryRun ? { ...view, leader: 0 } : view, id);
    if (plan.kind === "refused") return plan.reason;
    const rejection = this.#deps.quorum.removalRejection(id, plan.steps);
    if (rejection !== null || dryRun) return rejection;
    return this.#propose(plan.steps, withoutMember(this.#deps.members.appliedList, id));
  }

  /**
   * Transfers the leadership of the system shard, and waits until another node leads.
   *
   * @param to The ID of the target, or 0 for the most up-to-date voter.
   * @returns False if this node is still the leader, because there is no target or `timeoutMs` has
   *   passed.
   */
  async transferLeadership(
    timeoutMs: number,
    to: number = 0,
    cause: "operator" | "shutdown" = "operator",
  ): Promise<boolean> {
    const { shards, environment, replicas, waiters } = this.#deps;
    const { replica } = shards.system;
    const { clock } = environment;
    if (!shards.system.replica.isLeader) return true;
    const endMs = clock.monotonicMs() + timeoutMs;
    while (clock.monotonicMs() < endMs) {
      const leads = shards.system.replica.isLeader;
      if (!leads && replica.leader !== 0 && replica.leader !== replica.nodeId) {
        failpoints.reached?.("close.leaderTransfer.done");
        return true;
      }
      if (leads && replica.elections.transferee === 0) {
        const transferTarget = to === 0 ? this.transferTarget() : to;
        if (transferTarget === 0) return false;
        replica.transferLeadership(transferTarget, cause);
        failpoints.reached?.("close.leaderTransfer.started");
        replicas.round.schedule();
      }
      await waiters.nextTick();
    }
    replica.elections.abortTransfer();
    return !shards.system.replica.isLeader;
  }

  /** Returns the best leadership transfer target, or 0 if there is none. */
  transferTarget(): number {
    return transferTargetOf(this.#view());
  }

  // ---- join requests

  /**
   * Responds to a join request, or proposes its entry in the member list. Returns true if it
   * proposed a change, in which case no other change can be proposed yet.
   */
  #processJoin(pending: PendingJoin, list: ClusterMemberList, nowMs: number): boolean {
    const { request, sinceMs } = pending;
    const known = findRequester(list, request);
    if (known !== undefined && hasSameDetails(known, request)) {
      failpoints.reached?.("join.replied");
      this.#respond(
        pending,
        acceptedReply(this.#deps.identity, this.#deps.members.self, list, known.id),
      );
      return false;
    }
    const holder = this.#liveMemberAt(list, request, known);
    if (holder !== undefined) {
      const detail = `node ${holder.id} already uses that address and is still running`;
      this.#respond(pending, this.#tryLaterReply(detail));
      return false;
    }
    if (nowMs - sinceMs > JOIN_MS_MAX) {
      this.#respond(pending, this.#tryLaterReply("other membership changes must finish first"));
      return false;
    }
    return this.#proposeMember(list, request, known);
  }

  #tryLaterReply(detail: string): CallReply {
    return joinReply(this.#deps.identity, this.#deps.members.self, JoinOutcome.tryLater, detail);
  }

  #respond(pending: PendingJoin, response: CallReply): void {
    const at = this.#pendingJoins.indexOf(pending);
    if (at >= 0) this.#pendingJoins.splice(at, 1);
    pending.reply(response);
  }

  /** Returns another live member that has the address in the request, if there is one. */
  #liveMemberAt(
    list: ClusterMemberList,
    request: JoinRequest,
    known: Member | undefined,
  ): Member | undefined {
    const { replica } = this.#deps.shards.system;
    const isAlive = (id: number): boolean =>
      id === replica.nodeId || replica.progressOf(id)?.active === true;
    return list.members.find(
      (member) =>
        member.id !== known?.id && hasSamePeerAddress(member, request) && isAlive(member.id),
    );
  }

  #proposeMember(
    list: ClusterMemberList,
    request: JoinRequest,
    known: Member | undefined,
  ): boolean {
    const id = known?.id ?? list.lastId + 1;
    const address = fromWire(request)!;
    invariant(
      known !== undefined || memberOf(list, id) === undefined,
      "a joining node gets an unused ID",
    );
    const token = known?.token ?? request.token;
    const steps: ConfStep[] = known === undefined ? [{ action: "addLearner", id }] : [];
    const succeeds = known === undefined ? this.#predecessorOf(list, address) : known.succeeds;
    const member = { id, token, ...address, ...successorFields(succeeds) };
    if (this.#propose(steps, withMember(list, member)) !== null) return false;
    failpoints.reached?.("join.proposed");
    const view = { node: id, address: `${address.host}:${address.peerPort}` };
    const message = known === undefined ? "node joining" : "node address changed";
    this.#deps.environment.report("info", message, view);
    return true;
  }

  #predecessorOf(list: ClusterMemberList, address: MemberAddress): number | undefined {
    return predecessorOf(list, address, (id) => this.#silentMs(id) > DOWN_MS);
  }

  // ---- failed members

  /** Returns how long a member has been unresponsive during this node's current leadership. */
  #silentMs(id: number): number {
    const { environment, identity } = this.#deps;
    const nowMs = environment.clock.monotonicMs();
    return id === identity.nodeId ? 0 : nowMs - (this.#respondedMs.get(id) ?? nowMs);
  }

  /**
   * Whether an unresponsive member has been replaced, and so should be removed from the cluster.
   */
  #isReplaced(id: number): boolean {
    const { members, quorum, shards } = this.#deps;
    const old = memberOf(members.appliedList, id);
    if (old === undefined) return false;
    if (isAddressTaken(members.appliedList, old) || this.#isDisplaced(old))
      return !quorum.isNeededForRecovery(id);
    const successor = members.appliedList.members.find(({ succeeds }) => succeeds === id);
    if (successor === undefined || this.#silentMs(id) <= members.options.replaceAfterMs)
      return false;
    const { replica } = shards.system;
    const progress = replica.progressOf(successor.id);
    const isLive =
      successor.id === replica.nodeId || (!!progress && hasCaughtUp(progress, replica.lastIndex));
    // The member may still have its data, so it is removed only when it votes in no shard.
    return isLive && !replica.conf.voters.includes(id) && !quorum.mayVoteElsewhere(id);
  }

  /**
   * Whether `member` is down and another member responds at its address. This happens if a node was
   * replaced and its original data directory was then put back. The replacement, `member`, must be
   * removed, or it would displace the original at that node's next restart.
   */
  #isDisplaced(member: Member): boolean {
    const isLive = (other: Member): boolean =>
      samePeerAddress(other, member) && this.#isResponsive(other.id);
    return (
      this.#silentMs(member.id) > DOWN_MS && this.#deps.members.appliedList.members.some(isLive)
    );
  }

  #isResponsive(id: number): boolean {
    const { replica } = this.#deps.shards.system;
    return id === replica.nodeId || hasResponded(replica.progressOf(id));
  }

  // ---- proposing changes

  /**
   * Proposes a configuration change together with its member list. Returns null, or the reason for
   * the rejection.
   */
  #propose(steps: readonly ConfStep[], list: ClusterMemberList): string | null {
    invariant(
      steps.every(({ action, id }) => action !== "remove" || memberOf(list, id) === undefined),
      "the entry that removes a node also removes it from the member list",
    );
    const { members, environment } = this.#deps;
    const isOversized = this.#oversized.isOversized || undefined;
    const isNew = isOversized && members.appliedList.isOversized !== true;
    const context = Buffer.from(encodeMemberList({ ...list, isOversized }));
    const outcome = this.#deps.shards.system.replica.changeMembers({ steps, context });
    this.#deps.replicas.round.schedule();
    if (outcome.kind !== "proposed") return outcome.detail;
    if (isNew) environment.report("warn", "data of the disk engine does not fit in maxmemory", {});
    return null;
  }

  /** Updates `#respondedMs`. A member that is loading its data counts as responsive. */
  #trackResponses(nowMs: number): void {
    for (const { id } of this.#deps.members.appliedList.members) {
      const isResponsive =
        this.#deps.shards.system.replica.progressOf(id)?.active === true ||
        !this.#respondedMs.has(id);
      if (isResponsive || this.#deps.members.isStarting(id)) this.#respondedMs.set(id, nowMs);
    }
  }

  #view(): MembershipView {
    const { shards, members, sickness, policy } = this.#deps;
    const { replica } = shards.system;
    const { conf, lastIndex } = replica;
    const ids = [...new Set([...conf.voters, ...conf.learners])].filter(
      (id) => id !== replica.nodeId,
    );
    const progress = ids.flatMap((id) => replica.progressOf(id) ?? []);
    const inactive = progress.filter(({ active }) => !active).map(({ id }) => id);
    const silent = inactive.filter((id) => this.#silentMs(id) > members.options.downAfterMs);
    return {
      leader: replica.nodeId,
      conf,
      lastIndex,
      progress,
      down: new Set(silent),
      lagging: shards.system.lags.lagging(),
      replaced: new Set(inactive.filter((id) => this.#isReplaced(id))),
      sick: new Set(ids.filter((id) => sickness.isUnfit(id))),
      indexing: new Set(ids.filter((id) => this.#deps.heartbeats.lacksIndexes(id))),
      draining: new Set(shards.plan.drained),
      isUnreplicated: (policy.appliedReplicationFactor ?? shards.plan.copies) === 1,
      failureDomainOf: members.failureDomainOf,
    };
  }
}

function successorFields(succeeds: number | undefined): Pick<Member, "succeeds"> {
  return succeeds === undefined ? {} : { succeeds };
}

/**
 * Finds the sender of a join request in the member list, by its node ID or else by its join token.
 */
function findRequester(list: ClusterMemberList, request: JoinRequest): Member | undefined {
  if (request.nodeId !== 0) return memberOf(list, request.nodeId);
  return list.members.find((member) => member.token === request.token);
}

function hasSameDetails(member: Member, request: JoinRequest): boolean {
  const address = fromWire(request);
  return address !== undefined && sameAddress(member, address);
}

function hasSamePeerAddress(member: Member, { address }: JoinRequest): boolean {
  return member.host === address?.host && member.peerPort === address.peerPort;
}
