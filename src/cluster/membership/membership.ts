// One node's part in cluster membership. It tracks the replicated member list and answers calls
// from other nodes. As the system shard's leader, it runs membership changes. Otherwise, it
// announces its address when necessary. See docs/internals/membership.md.
import { DbError } from "../../base/errors.ts";
import { BootstrapOutcome, JoinOutcome } from "../../transport/generated/messages.ts";
import type { CallOrigin, CallReply, CallRequest } from "../../transport/peer-handler.ts";
import type { JoinReply, JoinRequest } from "../../transport/peer-message.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import { bootstrapReply } from "./bootstrap.ts";
import { requestJoin, JoinBackoff, joinRequest, toWire, wireMember } from "./join.ts";
import { joinRequestError, joinReply, statusReply } from "./membership-replies.ts";
import type { MembershipLeader } from "./membership-leader.ts";
import { type ClusterMemberList, type Member, memberOf, sameAddress } from "./member-list.ts";
import type { MembershipHooks } from "../node-hooks.ts";
import { type AdminOperations, rejectedReply } from "./admin-operations.ts";
import type { LeaderBalancer } from "../rebalance/placement/leader-balancer.ts";
import type { RemovalState } from "./removal-state.ts";
import type { ShardMembers } from "../rebalance/placement/shard-members.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { LocalShard, LocalShards } from "../local-shards.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { Router } from "../routing/router.ts";
import type { MemberDirectory } from "./member-directory.ts";
import type { TickWaiters } from "./tick-waiters.ts";

/**
 * After this long without a leader, a node queries its peers and the `--join` addresses (seeds) for
 * current addresses.
 */
const LEADERLESS_MS_MAX = 2_000;

const NOT_MEMBER_ERROR =
  "ERR only cluster members can request this operation, because other callers cannot be " +
  "authenticated without a cluster secret";

interface MembershipDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly transport: PeerTransport;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly router: Router;
  readonly waiters: TickWaiters;
  readonly membershipLeader: MembershipLeader;
  readonly shardMembers: ShardMembers;
  readonly leaderBalancer: LeaderBalancer;
  readonly admin: AdminOperations;
}

/** The cluster membership as one node sees it, and that node's membership tasks. */
export class Membership implements MembershipHooks {
  readonly admin: AdminOperations;
  /**
   * Returns the reason why new nodes may not join, or null if they may. Access control sets it if
   * clients need passwords but peers need no secret, because a new node would receive all data.
   * With a `request`, it also returns the reasons that apply only to that node.
   */
  joinRejection: (request?: JoinRequest) => string | null = () => null;
  readonly #deps: MembershipDeps;
  readonly #backoff: JoinBackoff;
  #leaderSeenMs: number;
  #isAnnouncing = false;
  #stopped = false;

  constructor(deps: MembershipDeps) {
    this.#deps = deps;
    const { environment, members } = deps;
    this.admin = deps.admin;
    this.#backoff = new JoinBackoff(environment.scheduler, environment.random);
    this.#leaderSeenMs = environment.clock.monotonicMs();
    members.connect();
    members.refresh();
  }

  get awaitsTick(): boolean {
    return this.#deps.waiters.awaitsTick;
  }

  get memberList(): ClusterMemberList {
    return this.#deps.members.memberList;
  }

  get self(): Member {
    return this.#deps.members.self;
  }

  get removal(): RemovalState {
    return this.#deps.members.removal;
  }

  find(id: number): Member | undefined {
    return this.#deps.members.find(id);
  }

  waitUntil(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    return this.#deps.waiters.waitUntil(condition, timeoutMs);
  }

  /** Transfers the leadership of the system shard, because this node is shutting down. */
  transferLeadership(timeoutMs: number): Promise<boolean> {
    return this.#deps.membershipLeader.transferLeadership(timeoutMs, 0, "shutdown");
  }

  onChange(): void {
    this.#deps.members.refresh();
    this.#deps.waiters.wake();
  }

  /**
   * Whether messages from a node are processed. While `joinRejection` rejects joins, no secret
   * authenticates peers, so only known nodes are accepted. A single-node cluster then accepts no
   * peer.
   */
  acceptsFrom(id: number): boolean {
    return this.#deps.members.find(id) !== undefined || this.joinRejection() === null;
  }

  /**
   * Resolves when the node can serve clients: every local replica is serving as leader or has a
   * leader, and the system data (such as users and settings) has been recovered from the system
   * shard's log.
   */
  async whenReady(): Promise<void> {
    const { shards, router, waiters, members } = this.#deps;
    const serves = ({ replica }: LocalShard): boolean =>
      replica.serving || (!replica.isLeader && replica.leader !== 0);
    while (![...shards.values()].every(serves) || router.systemIndex < 0) {
      await waiters.nextTick();
    }
    // The member list may have been applied since the last tick.
    members.refresh();
  }

  /** Stops sending join requests. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Transfers the leadership of all shards except the system shard. Returns false if that does not
   * finish within `timeoutMs`.
   */
  async transferOtherShards(timeoutMs: number): Promise<boolean> {
    return this.#deps.waiters.waitUntil(
      () => this.#deps.shardMembers.transferAllLeadership(),
      timeoutMs,
    );
  }

  /**
   * Proposes the removal of a node. This works only on the leader.
   *
   * @returns Null if the change was proposed, though not yet committed, or the reason for the
   *   rejection.
   */
  remove(id: number): string | null {
    if (!this.#deps.shards.system.replica.serving) return "this node is not the leader";
    return this.#deps.membershipLeader.remove(id, false);
  }

  // ---- tracking the member list

  onTick(): void {
    const { environment, shards, members, membershipLeader, waiters, shardMembers } = this.#deps;
    members.refresh();
    const { replica } = shards.system;
    const nowMs = environment.clock.monotonicMs();
    members.starting.tick(members.self, members.memberList.members);
    // A leader that joined while this node was down is unreachable until its address is known. It
    // does not count as seen, so that this node queries its peers for the address.
    const { leader } = replica;
    if (leader !== 0 && members.find(leader) !== undefined) this.#leaderSeenMs = nowMs;
    if (replica.serving) {
      members.updateRemoval(false);
      membershipLeader.run(nowMs);
    } else {
      membershipLeader.onNotLeading(() => this.#redirectReply());
      if (!replica.isLeader) this.#maybeAnnounce(nowMs);
    }
    shardMembers.tick();
    this.#deps.leaderBalancer.tick();
    waiters.wake();
  }

  // ---- while this node is not the leader

  /**
   * Sends a join request with this node's ID if the member list does not have its current address,
   * or if it cannot find a leader. The replies contain the current addresses of its peers.
   */
  #maybeAnnounce(nowMs: number): void {
    const { members, environment } = this.#deps;
    if (this.#isAnnouncing || this.#stopped) return;
    const own = memberOf(members.memberList, members.self.id);
    const known = own !== undefined && sameAddress(own, members.options.address);
    const found = nowMs - this.#leaderSeenMs < LEADERLESS_MS_MAX;
    if (known && found) {
      members.removal.set(false);
      this.#backoff.reset();
      return;
    }
    this.#isAnnouncing = true;
    this.#announce()
      .catch((error: unknown) => {
        if (this.#stopped) return;
        // This node was probably removed. A partitioned leader may also reject a new member, so
        // this is reversible until `removal.confirm`.
        if (error instanceof DbError && error.code === "JOIN_REFUSED") members.removal.set(true);
        environment.report("error", "request to rejoin the cluster failed", {
          error: String(error),
        });
      })
      .finally(() => {
        this.#isAnnouncing = false;
      });
  }

  async #announce(): Promise<void> {
    const { members, identity, transport } = this.#deps;
    await this.#backoff.wait();
    if (this.#stopped) return;
    const { token, address, release } = members.options;
    const request = joinRequest(members.self.id, token, address, release);
    const peers = members.addresses.peers();
    peers.delete(members.self.id);
    const all = await members.options.seeds();
    // All nodes are usually given the same `--join` list, so it can include this node.
    const seeds = all.filter(
      ({ host, port }) => host !== address.host || port !== address.peerPort,
    );
    const addresses = [...peers.values(), ...seeds];
    await requestJoin(transport, request, addresses, (reply) => {
      // Only the leader's acceptance lists other members than the sender.
      members.recordAddresses(reply.members, reply.outcome === JoinOutcome.joined);
      const isAboutSelf =
        reply.clusterId === identity.clusterId && reply.nodeId === members.self.id;
      if (isAboutSelf && reply.outcome === JoinOutcome.joinRefused) members.removal.confirm();
    });
  }

  // ---- calls

  /** Responds to a call from another node, such as a join request. */
  onCall(origin: CallOrigin, request: CallRequest, reply: (response: CallReply) => void): void {
    const { members, identity, environment, shards } = this.#deps;
    switch (request.kind) {
      case "joinRequest":
        this.#onJoin(origin, request, reply);
        break;
      case "bootstrapRequest": {
        const { clusterId } = identity;
        const address = toWire(members.self);
        reply(bootstrapReply(BootstrapOutcome.hasCluster, { clusterId, address }));
        break;
      }
      case "statusRequest":
        reply(
          statusReply(
            identity,
            shards.system.replica,
            members.self,
            members.memberList,
            members.options.release,
          ),
        );
        break;
      case "adminRequest":
        if (!this.acceptsFrom(origin.nodeId)) reply(rejectedReply(NOT_MEMBER_ERROR));
        else this.admin.handleRequest(request).then(reply, environment.onFatal);
        break;
      default:
        request satisfies never;
    }
  }

  #onJoin(origin: CallOrigin, request: JoinRequest, reply: (response: CallReply) => void): void {
    const invalidReason = joinRequestError(origin, request);
    if (invalidReason !== null) {
      reply(this.#reply(JoinOutcome.joinRefused, invalidReason));
      return;
    }
    const { nodeId, address } = request;
    if (nodeId !== 0 && this.acceptsFrom(nodeId))
      this.#deps.members.recordAddresses([wireMember({ ...address!, id: nodeId, token: "" })]);
    if (!this.#deps.shards.system.replica.serving) {
      reply(this.#redirectReply());
      return;
    }
    this.#deps.membershipLeader.handleJoin(request, reply, this.joinRejection);
  }

  #redirectReply(): JoinReply {
    const { leader } = this.#deps.shards.system.replica;
    const member =
      leader === 0 || leader === this.#deps.members.self.id
        ? undefined
        : this.#deps.members.find(leader);
    if (member === undefined)
      return this.#reply(JoinOutcome.tryLater, "it does not know of a leader");
    const detail = `node ${leader} is the leader`;
    return { ...this.#reply(JoinOutcome.redirect, detail), redirect: toWire(member) };
  }

  #reply(outcome: JoinReply["outcome"], detail: string): JoinReply {
    return joinReply(this.#deps.identity, this.#deps.members.self, outcome, detail);
  }
}
