// One node's part in cluster membership. It tracks the replicated member list and answers calls
// from other nodes. As the system shard's leader, it runs membership changes. Otherwise, it
// announces its address when necessary. See docs/internals/membership.md.
import { DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import type { PeerAddress } from "../../transport/dialer.ts";
import { BootstrapOutcome, JoinOutcome } from "../../transport/generated/messages.ts";
import type { Member as WireMember } from "../../transport/generated/messages.ts";
import type { CallOrigin, CallReply, CallRequest } from "../../transport/peer-handler.ts";
import type { JoinReply, JoinRequest } from "../../transport/peer-message.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import { describeNode } from "../names.ts";
import type { MemberListCache } from "./member-list-cache.ts";
import { bootstrapReply } from "./bootstrap.ts";
import { requestJoin, JoinBackoff, joinRequest, toWire } from "./join.ts";
import { joinRequestError, joinReply, statusReply, wireMember } from "./membership-replies.ts";
import { MembershipLeader, type MembershipLeaderOwner } from "./membership-leader.ts";
import {
  type ClusterMemberList,
  decodeMemberList,
  EMPTY_MEMBER_LIST,
  hasRemoved,
  type Member,
  type MemberAddress,
  memberOf,
  sameAddress,
} from "./member-list.ts";
import type { MembershipHooks } from "../node-hooks.ts";
import { AdminOperations, rejectedReply, type AdminOperationsOwner } from "./admin-operations.ts";
import {
  LeaderBalancer,
  type LeaderBalancerOwner,
  type LeaderBalancerShard,
} from "../rebalance/placement/leader-balancer.ts";
import {
  failureDomainsIn,
  type FailureDomainOf,
  defaultFailureDomain,
} from "../rebalance/placement/failure-domains.ts";
import { RemovalState, type RemovalOwner } from "./removal-state.ts";
import { StartingNodes } from "./starting-nodes.ts";
import { ShardMembers, type ShardMembersOwner } from "../rebalance/placement/shard-members.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ShardPlan, PlannedShard } from "../rebalance/shard-plan.ts";
import type { RemoteShard } from "../routing/remote-shard.ts";
import type { MemberLags } from "./member-lags.ts";

/**
 * After this long without a leader, a node queries its peers and the `--join` addresses (seeds) for
 * current addresses.
 */
const LEADERLESS_MS_MAX = 2_000;

/**
 * Some phases of a startup read nothing from disk. A starting node therefore counts as down only
 * after it has read nothing for this multiple of `downAfterMs`.
 */
const STARTUP_STUCK_FACTOR = 5;

const NOT_MEMBER_ERROR =
  "ERR only cluster members can request this operation, because other callers cannot be " +
  "authenticated without a cluster secret";

/** The details that a node announces about itself, and its membership settings. */
export interface MembershipOptions {
  readonly address: MemberAddress;
  readonly token: string;
  readonly release: string;
  /** How long a voter may be unresponsive before a learner takes over its vote. */
  readonly downAfterMs: number;
  /**
   * How long a member may be unresponsive before it is removed, provided that another node joined
   * while it was down.
   */
  readonly replaceAfterMs: number;
  /** Whether the node rejoins as a new member after it is removed. See `rejoin.ts`. */
  readonly rejoins: boolean;
  /**
   * Resolves the addresses of `--join`, which are needed if those in the member list are out of
   * date.
   */
  seeds(): Promise<readonly PeerAddress[]>;
}

/** What the membership needs from the node. */
export interface MembershipOwner
  extends
    RemovalOwner,
    MembershipLeaderOwner,
    ShardMembersOwner,
    LeaderBalancerOwner,
    AdminOperationsOwner {
  readonly remoteShards: {
    readonly byId: ReadonlyMap<number, RemoteShard>;
    readonly changes: number;
  };
  readonly router: {
    readonly map: { readonly owners: readonly number[] };
    readonly rejections: { removalError: string | null };
    readonly systemIndex: number;
  };
  readonly sharding: {
    downAfterMs: number;
    isMigrating(shard: MembershipShard): boolean;
  };
  readonly shards: ReadonlyMap<number, MembershipShard>;
  readonly shardSet: {
    readonly plan: ShardPlan;
    readonly planned: ReadonlyMap<number, PlannedShard>;
  };
  readonly system: { readonly lags: MemberLags; readonly replica: Replica };
}

/** What the membership needs from a shard. */
export interface MembershipShard extends LeaderBalancerShard {
  readonly stalenessMs: number;
}

/** The cluster membership as one node sees it, and that node's membership tasks. */
export class Membership implements MembershipHooks {
  readonly admin: AdminOperations;
  /**
   * Returns the reason why new nodes may not join, or null if they may. Access control sets it if
   * clients need passwords but peers need no secret, because a new node would receive all data.
   */
  joinRejection: () => string | null = () => null;
  readonly removal: RemovalState;
  readonly starting: StartingNodes;
  readonly #node: MembershipOwner;
  readonly #transport: PeerTransport;
  readonly #addresses: MemberListCache;
  readonly #options: MembershipOptions;
  readonly #membershipLeader: MembershipLeader;
  readonly #shardMembers: ShardMembers;
  readonly #leaderBalancer: LeaderBalancer;
  readonly #backoff: JoinBackoff;
  /**
   * The member list as of the last applied entry. `#appliedText` is the text from which it was
   * decoded.
   */
  #appliedList: ClusterMemberList = EMPTY_MEMBER_LIST;
  #appliedText = "";
  #failureDomainOf: FailureDomainOf = defaultFailureDomain;
  #leaderSeenMs: number;
  #isAnnouncing = false;
  #stopped = false;
  #waiters: (() => void)[] = [];

  constructor(
    node: MembershipOwner,
    transport: PeerTransport,
    addresses: MemberListCache,
    options: MembershipOptions,
  ) {
    this.#node = node;
    this.removal = new RemovalState(node, options.rejoins);
    this.#transport = transport;
    this.#addresses = addresses;
    this.#options = options;
    this.#membershipLeader = new MembershipLeader(node, this);
    this.starting = new StartingNodes({
      clock: node.environment.clock,
      clusterId: node.identity.clusterId,
      transport,
      stuckMs: STARTUP_STUCK_FACTOR * options.downAfterMs,
    });
    this.#shardMembers = new ShardMembers(node, options.downAfterMs);
    node.sharding.downAfterMs = options.downAfterMs;
    this.#leaderBalancer = new LeaderBalancer(node);
    this.admin = new AdminOperations(node, transport, this.#membershipLeader, this);
    this.#backoff = new JoinBackoff(node.environment.scheduler, node.environment.random);
    this.#leaderSeenMs = node.environment.clock.monotonicMs();
    this.#connect();
    this.#refreshMemberList();
  }

  get failureDomainOf(): FailureDomainOf {
    return this.#failureDomainOf;
  }

  nameOf(id: number): string {
    return describeNode(id, this.find(id));
  }

  onChange(): void {
    this.#refreshMemberList();
    this.#wake();
  }

  /**
   * The newest member list that this node has seen. After a restart, it can come from the cache
   * file and be newer than `appliedList`.
   */
  get memberList(): ClusterMemberList {
    return this.#addresses.list;
  }

  /**
   * The member list as of the last applied entry. Membership changes must be based on this list.
   */
  get appliedList(): ClusterMemberList {
    this.#refreshMemberList();
    return this.#appliedList;
  }

  get downAfterMs(): number {
    return this.#options.downAfterMs;
  }

  get replaceAfterMs(): number {
    return this.#options.replaceAfterMs;
  }

  /** This node's entry, with its current address even if the member list has an older one. */
  get self(): Member {
    const { address, token } = this.#options;
    const known = memberOf(this.memberList, this.#node.identity.nodeId);
    return { id: this.#node.identity.nodeId, token: known?.token ?? token, ...address };
  }

  /** Returns a member with its most recent address, or undefined if the node is unknown. */
  find(id: number): Member | undefined {
    return id === this.#node.identity.nodeId ? this.self : this.#addresses.find(id);
  }

  /**
   * Whether messages from a node are processed. While `joinRejection` rejects joins, no secret
   * authenticates peers, so only known nodes are accepted. A single-node cluster then accepts no
   * peer.
   */
  acceptsFrom(id: number): boolean {
    return this.joinRejection() === null || this.find(id) !== undefined;
  }

  /**
   * Resolves when the node can serve clients: every local replica is serving as leader or has a
   * leader, and the system data (such as users and settings) has been recovered from the system
   * shard's log.
   */
  async whenReady(): Promise<void> {
    const { shards, router } = this.#node;
    const serves = ({ replica }: MembershipShard): boolean =>
      replica.serving || (!replica.isLeader && replica.leader !== 0);
    while (![...shards.values()].every(serves) || router.systemIndex < 0) {
      await this.#nextTick();
    }
  }

  /** The message that this node was removed from the cluster, or null if it is a member. */
  get removalMessage(): string | null {
    return this.removal.message;
  }

  /** Stops sending join requests. */
  stop(): void {
    this.#stopped = true;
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
    const { replica } = this.#node.system;
    const { clock } = this.#node.environment;
    if (!this.#node.system.replica.isLeader) return true;
    const endMs = clock.monotonicMs() + timeoutMs;
    while (clock.monotonicMs() < endMs) {
      const leads = this.#node.system.replica.isLeader;
      if (!leads && replica.leader !== 0 && replica.leader !== replica.nodeId) {
        failpoints.reached?.("close.leaderTransfer.done");
        return true;
      }
      if (leads && replica.elections.transferee === 0) {
        const transferTarget = to === 0 ? this.#membershipLeader.transferTarget() : to;
        if (transferTarget === 0) return false;
        replica.transferLeadership(transferTarget, cause);
        failpoints.reached?.("close.leaderTransfer.started");
        this.#node.scheduleIteration();
      }
      await this.#nextTick();
    }
    replica.elections.abortTransfer();
    return !this.#node.system.replica.isLeader;
  }

  /**
   * Transfers the leadership of all shards except the system shard. Returns false if that does not
   * finish within `timeoutMs`.
   */
  async transferOtherShards(timeoutMs: number): Promise<boolean> {
    return this.waitUntil(() => this.#shardMembers.transferAllLeadership(), timeoutMs);
  }

  /**
   * Proposes the removal of a node. This works only on the leader.
   *
   * @returns Null if the change was proposed, though not yet committed, or the reason for the
   *   rejection.
   */
  remove(id: number): string | null {
    if (!this.#node.system.replica.serving) return "this node is not the leader";
    return this.#membershipLeader.remove(id, false);
  }

  /** Waits for a condition, which is checked at least once per tick. Returns false on timeout. */
  async waitUntil(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const { clock } = this.#node.environment;
    const endMs = clock.monotonicMs() + timeoutMs;
    while (!condition()) {
      if (clock.monotonicMs() >= endMs) return false;
      await this.#nextTick();
    }
    return true;
  }

  // ---- tracking the member list

  onTick(): void {
    this.#refreshMemberList();
    const { system, environment } = this.#node;
    const { replica } = system;
    const nowMs = environment.clock.monotonicMs();
    this.starting.tick(this.memberList.members.filter(({ id }) => id !== this.self.id));
    // A leader that joined while this node was down is unreachable until its address is known. It
    // does not count as seen, so that this node queries its peers for the address.
    const { leader } = replica;
    if (leader !== 0 && this.find(leader) !== undefined) this.#leaderSeenMs = nowMs;
    if (replica.serving) {
      this.#updateRemoval(false);
      this.#membershipLeader.run(nowMs);
    } else {
      this.#membershipLeader.onNotLeading(() => this.#redirectReply());
      if (!replica.isLeader) this.#maybeAnnounce(nowMs);
    }
    this.#shardMembers.tick();
    this.#leaderBalancer.tick();
    this.#wake();
  }

  /** Wakes all waiters, so that they check their conditions again. */
  #wake(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const resolve of waiters) resolve();
  }

  get awaitsTick(): boolean {
    return this.#waiters.length > 0;
  }

  /** Resolves when the membership may have changed, and at the next tick at the latest. */
  #nextTick(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiters.push(resolve);
    });
  }

  /** Adopts the member list from the applied log or snapshot, if it has changed. */
  #refreshMemberList(): void {
    const text = this.#node.system.replica.state.members;
    if (text === this.#appliedText) return;
    this.#appliedText = text;
    const wasMember = memberOf(this.#appliedList, this.#node.identity.nodeId) !== undefined;
    this.#appliedList = decodeMemberList(text);
    this.#updateRemoval(wasMember);
    this.#failureDomainOf = failureDomainsIn(this.#appliedList.members);
    if (this.#addresses.update(this.#appliedList)) this.#connect();
  }

  #updateRemoval(wasMember: boolean): void {
    const id = this.#node.identity.nodeId;
    if (memberOf(this.#appliedList, id) !== undefined) this.removal.set(false);
    else if (wasMember) this.removal.set(true);
    if (hasRemoved(this.#appliedList, id)) this.removal.confirm();
  }

  #connect(): void {
    this.#transport.setPeers(this.#addresses.peers());
  }

  // ---- while this node is not the leader

  /**
   * Sends a join request with this node's ID if the member list does not have its current address,
   * or if it cannot find a leader. The replies contain the current addresses of its peers.
   */
  #maybeAnnounce(nowMs: number): void {
    if (this.#isAnnouncing || this.#stopped) return;
    const own = memberOf(this.memberList, this.self.id);
    const known = own !== undefined && sameAddress(own, this.#options.address);
    const found = nowMs - this.#leaderSeenMs < LEADERLESS_MS_MAX;
    if (known && found) {
      this.removal.set(false);
      this.#backoff.reset();
      return;
    }
    this.#isAnnouncing = true;
    this.#announce()
      .catch((error: unknown) => {
        if (this.#stopped) return;
        // This node was probably removed. A partitioned leader may also reject a new member, so
        // this is reversible until `removal.confirm`.
        if (error instanceof DbError && error.code === "JOIN_REFUSED") this.removal.set(true);
        this.#node.environment.report("error", "request to rejoin the cluster failed", {
          error: String(error),
        });
      })
      .finally(() => {
        this.#isAnnouncing = false;
      });
  }

  async #announce(): Promise<void> {
    await this.#backoff.wait();
    if (this.#stopped) return;
    const { token, address, release } = this.#options;
    const request = joinRequest(this.self.id, token, address, release);
    const peers = this.#addresses.peers();
    peers.delete(this.self.id);
    const all = await this.#options.seeds();
    // All nodes are usually given the same `--join` list, so it can include this node.
    const seeds = all.filter(
      ({ host, port }) => host !== address.host || port !== address.peerPort,
    );
    const addresses = [...peers.values(), ...seeds];
    await requestJoin(this.#transport, request, addresses, (reply) => {
      this.#recordAddresses(reply.members);
      const isAboutSelf =
        reply.clusterId === this.#node.identity.clusterId && reply.nodeId === this.self.id;
      if (isAboutSelf && reply.outcome === JoinOutcome.joinRefused) this.removal.confirm();
    });
  }

  /**
   * Records the addresses that other nodes have reported, and connects to any that have changed.
   */
  #recordAddresses(members: readonly WireMember[]): void {
    let hasChanged = false;
    for (const { nodeId, address } of members) {
      if (nodeId === 0 || nodeId === this.self.id || address === undefined) continue;
      if (this.#addresses.overrideAddress({ ...address, id: nodeId, token: "" })) hasChanged = true;
    }
    if (hasChanged) this.#connect();
  }

  // ---- calls

  /** Responds to a call from another node, such as a join request. */
  onCall(origin: CallOrigin, request: CallRequest, reply: (response: CallReply) => void): void {
    switch (request.kind) {
      case "joinRequest":
        this.#onJoin(origin, request, reply);
        break;
      case "bootstrapRequest": {
        const { clusterId } = this.#node.identity;
        const address = toWire(this.self);
        reply(bootstrapReply(BootstrapOutcome.hasCluster, { clusterId, address }));
        break;
      }
      case "statusRequest":
        reply(statusReply(this.#node, this.self, this.memberList, this.#options.release));
        break;
      case "adminRequest":
        if (!this.acceptsFrom(origin.nodeId)) reply(rejectedReply(NOT_MEMBER_ERROR));
        else this.admin.handleRequest(request).then(reply, this.#node.environment.onFatal);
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
      this.#recordAddresses([wireMember({ ...address!, id: nodeId, token: "" })]);
    if (!this.#node.system.replica.serving) {
      reply(this.#redirectReply());
      return;
    }
    this.#membershipLeader.handleJoin(request, reply);
  }

  #redirectReply(): JoinReply {
    const { leader } = this.#node.system.replica;
    const member = leader === 0 || leader === this.self.id ? undefined : this.find(leader);
    if (member === undefined)
      return this.#reply(JoinOutcome.tryLater, "it does not know of a leader");
    const detail = `node ${leader} is the leader`;
    return { ...this.#reply(JoinOutcome.redirect, detail), redirect: toWire(member) };
  }

  #reply(outcome: JoinReply["outcome"], detail: string): JoinReply {
    return joinReply(this.#node, this.self, outcome, detail);
  }
}
