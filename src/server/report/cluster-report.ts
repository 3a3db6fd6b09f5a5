// Builds the reports on nodes and shards from this node's in-memory state. This is the only code
// that reads Raft, the member list and the slot map on behalf of operators and tools.
import { limits } from "../../base/limits/limits.ts";
import { SICKNESS_NAMES } from "../../cluster/sickness/sickness-watch.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { ClusterNode } from "../../cluster/cluster-node.ts";
import {
  combineLags,
  isLagExcessive,
  type MemberLag,
} from "../../cluster/membership/member-lags.ts";
import type { Member } from "../../cluster/membership/member-list.ts";
import { nodeName } from "../../cluster/names.ts";
import type { Shard } from "../../cluster/shard.ts";
import { isAutomatic } from "../../cluster/rebalance/planner/size-recommendations.ts";
import { rangesOf, unsplitTargetsOf } from "../../cluster/rebalance/shard-plan.ts";
import { leftMs } from "../../cluster/catch-up/transfer-view.ts";
import type { LatencyHistogram } from "../../telemetry/latency-histogram.ts";
import type { NodeProblem, NodeUsage } from "../../transport/generated/messages.ts";
import { comparableShards, combinedProgress } from "./shard-sums.ts";
import type {
  LogProgress,
  NodeReport,
  NodeRole,
  ShardReport,
  ReportedSlotRange,
  TransferReport,
} from "./types.ts";

/** A node report with the extra fields that the Redis Cluster formats need. */
export interface NodeDetail extends NodeReport {
  /**
   * The port announced to cluster clients: the cluster port if it is set, otherwise the main port.
   */
  readonly announcedPort: number;
  /** True if the node leads the system shard. */
  readonly isLeader: boolean;
  /**
   * The time since the last message from the node, or 0 for this node. If none was received, it is
   * 0 while the node is connected, and otherwise -1.
   */
  readonly silentMs: number;
  /**
   * The Unix time at which a report first saw the connection to the node, or 0 if there is none.
   */
  readonly linkedAtMs: number;
}

/** The progress of a Raft log, with the extra fields that INFO and metrics show. */
export interface ReplicaProgress extends LogProgress {
  /** The memory used to deduplicate writes that other nodes forwarded and may retry. */
  readonly retriedWriteBytes: number;
  /** The remaining time of the leader lease, or 0 if there is none. */
  readonly leaseMs: number;
}

/** A shard report with the extra fields that only the server uses. */
export interface ShardDetail extends ShardReport, ReplicaProgress {
  /**
   * The highest durable log index by node ID. It covers this node and, on the leader, all replicas.
   */
  readonly durable: ReadonlyMap<number, number>;
  /** The number of voters, or 0 if it is unknown. */
  readonly voterCount: number;
}

/** The statistics of a local replica that only metrics use. */
export interface ReplicaStats extends ShardDetail {
  readonly elections: number;
  readonly leaderChanges: number;
  /** The size of the operations that have no reply yet. */
  readonly pendingBytes: number;
  /** The memory of the shard's live data. */
  readonly dataBytes: number;
  /**
   * The replication lag of each member. Omits members that have not responded to the leader yet.
   */
  readonly lags: readonly MemberLag[];
  /** The latency of each stage, by command family. A family is null before its first operation. */
  readonly stages: readonly (readonly LatencyHistogram[] | null)[];
}

/** The public members of {@link ClusterReporter}, as a type that test fakes can implement. */
export type ClusterReports = Pick<ClusterReporter, keyof ClusterReporter>;

export class ClusterReporter {
  readonly #cluster: ClusterNode;
  readonly #clusterId: string;
  /**
   * A cache of the slot ranges of each shard, valid for version `#slotsVersion` of the slot map.
   */
  readonly #slots = new Map<number, readonly ReportedSlotRange[]>();
  #slotsVersion = -1;
  readonly #shardIds = new Map<number, string>();
  readonly #confNodes = new WeakMap<object, readonly number[]>();
  readonly #nodeNames = new Map<number, string>();
  readonly #linkedAtMs = new Map<number, number>();
  readonly #version: string;
  readonly #startedMs: number;

  constructor(cluster: ClusterNode, clusterId: string, version: string) {
    this.#cluster = cluster;
    this.#version = version;
    this.#startedMs = this.#nowMs;
    this.#clusterId = clusterId;
  }

  /** Returns the length of {@link nodes}, without building them. */
  nodeCount(): number {
    const { self, memberList } = this.#cluster.membership;
    return memberList.members.reduce((count, { id }) => (id === self.id ? count : count + 1), 1);
  }

  /** Returns all known nodes, including this one, ordered by ID. */
  nodes(shards: readonly ShardDetail[] = this.shards()): readonly NodeDetail[] {
    const { node, membership, transport } = this.#cluster;
    const { replica } = node.system;
    const { self, memberList } = membership;
    const voters = new Set([...replica.conf.voters, ...replica.conf.votersOutgoing]);
    const compared = comparableShards(shards);
    const { lastIndex } = combinedProgress(compared);
    const lagShards = shards.filter(
      ({ number }) => this.leadsSystemShard() || node.shards.has(number),
    );
    const lags = this.#lags(lagShards);
    const members = [...memberList.members.filter(({ id }) => id !== self.id), self];
    return byId(members).map((member) => {
      const { id } = member;
      const isSelf = id === self.id;
      const isOnline = isSelf || transport.isUp(id);
      // A node that has no replica of a shard counts as up to date for that shard.
      const known = compared.flatMap(
        (shard) => shard.durable.get(id) ?? (shard.role === "leader" ? shard.lastIndex : []),
      );
      const durableIndex = known.length === 0 ? null : known.reduce((sum, index) => sum + index);
      const lag = lags.find(({ nodeId }) => nodeId === id);
      // A node that restarted on different ports announces them before the member list is updated.
      const { clientPort, httpPort } = membership.find(id) ?? member;
      const { version, freeBytes, downMs } = isSelf ? this.#ownState() : this.#peerState(id);
      return {
        id,
        name: this.#nodeNames.getOrInsertComputed(id, () => nodeName(this.#clusterId, id)),
        host: member.host,
        port: clientPort,
        httpPort,
        peerPort: member.peerPort,
        isSelf,
        isOnline,
        isVoter: voters.has(id),
        zone: member.zone ?? "",
        hostLabel: member.hostLabel ?? "",
        isReplica: member.isReplica ?? false,
        leads: shards.filter(({ leader }) => leader === id).map((shard) => shard.id),
        durableIndex,
        lag: durableIndex === null ? null : Math.max(0, lastIndex - durableIndex),
        lagBytes: lag?.bytes ?? null,
        lagMs: lag?.ms ?? null,
        isBehind: lag === undefined ? null : isLagExcessive(lag),
        isLogFull: node.heartbeats.isLogFull(id),
        version,
        diskLatencyUsec: node.sickness.vitalsOf(id)?.walUsec || null,
        freeBytes,
        downMs,
        announcedPort: announcedPortOf(member),
        isLeader: replica.leader === id,
        // A connected node counts as responsive until its first heartbeat arrives.
        silentMs: isSelf ? 0 : Math.max(node.heartbeats.silentMs(id), isOnline ? 0 : -1),
        linkedAtMs: this.#noteLink(id, isOnline && !isSelf),
      };
    });
  }

  #ownState(): Pick<NodeReport, "version" | "freeBytes" | "downMs"> {
    const { freeBytes } = this.#cluster.node.diskSpace;
    return {
      version: this.#version,
      freeBytes: freeBytes === Infinity ? null : freeBytes,
      downMs: null,
    };
  }

  #peerState(id: number): Pick<NodeReport, "version" | "freeBytes" | "downMs"> {
    const { node, transport } = this.#cluster;
    const health = node.peers.health.of(id);
    const silentMs = node.heartbeats.silentMs(id);
    const isUp = transport.isUp(id) && silentMs < limits.silentNodeMs;
    return {
      version: health?.release ?? null,
      freeBytes: (isUp && health?.freeBytes) || null,
      downMs: isUp ? null : Math.round(silentMs < 0 ? this.#nowMs - this.#startedMs : silentMs),
    };
  }

  /** Returns the problems in another node's last heartbeat. */
  problemsOf(nodeId: number): readonly NodeProblem[] {
    return this.#cluster.node.peers.health.of(nodeId)?.problems ?? [];
  }

  /** Returns the name of this node's sickness, if any, and the shards in which it cannot commit. */
  condition(): { readonly sickness: string; readonly stalledShards: readonly number[] } {
    const { sickness, stalledShards } = this.#cluster.node.sickness.vitalsFor(0);
    return { sickness: SICKNESS_NAMES[sickness]!, stalledShards };
  }

  localKeyCount(): number {
    let count = 0;
    for (const { replica } of this.#local()) {
      for (let db = 0; db < DATABASE_COUNT; db++) count += replica.keyspace.size(db);
    }
    return count;
  }

  /** Returns the shards that have a local replica, ordered by number. */
  localShards(): readonly ShardDetail[] {
    return this.#local().map((shard) => this.#localDetail(shard));
  }

  /**
   * Returns all shards, ordered by number. Remote shards are described by their leaders' updates.
   */
  shards(): readonly ShardDetail[] {
    const { shards, remoteShards, router } = this.#cluster.node;
    if (remoteShards.byId.size === 0 && router.map.only !== null) return this.localShards();
    // Slots may have migrated to a shard that the local copy of the plan does not list yet.
    const ids = new Set([...remoteShards.byId.keys(), ...router.map.owners]);
    for (const id of this.#unsplitTargets()) ids.delete(id);
    const remote = [...ids].filter((id) => !shards.has(id)).map((id) => this.#remoteDetail(id));
    if (remote.length === 0) return this.localShards();
    return [...this.localShards(), ...remote].toSorted((left, right) => left.number - right.number);
  }

  /** Returns the combined progress of all local replicas. */
  progress(): ReplicaProgress {
    return combinedProgress(this.localShards());
  }

  replicaStats(): readonly ReplicaStats[] {
    return this.#local().map((shard) => {
      const { roles, pendingBytes, timing, keyspace } = shard.replica;
      return Object.assign(this.#localDetail(shard), {
        elections: roles.elections,
        leaderChanges: roles.leaderChanges,
        pendingBytes,
        dataBytes: keyspace.stats().liveBytes,
        lags: shard.lags.list(),
        stages: timing.times.families,
      });
    });
  }

  /** Returns the snapshot transfers in progress from or to this node. */
  transfers(): readonly TransferReport[] {
    const all = [...this.#cluster.node.shards.values()].flatMap((each) => each.transfers.list());
    return all.map((transfer) => {
      const { shard, from, to, phase, bytes, totalBytes, bytesPerSecond, attempt } = transfer;
      const time = { bytesPerSecond, leftMs: leftMs(transfer), attempt };
      return Object.assign({ shard, from, to, phase, bytes, totalBytes }, time);
    });
  }

  /** Returns the usage from another node's last heartbeat. */
  usageOf(nodeId: number): NodeUsage | undefined {
    return this.#cluster.node.heartbeats.usageOf(nodeId);
  }

  /** Returns the leader of the shard that owns a slot, or null if no leader is known. */
  leaderAt(slot: number): Pick<NodeDetail, "id" | "isSelf" | "host" | "announcedPort"> | null {
    const { node, membership } = this.#cluster;
    const { map } = node.router;
    const remote = node.remoteShards.byId.get(map.ownerOf(slot));
    const id = remote?.leaderAt(this.#nowMs) ?? map.shardAt(slot)?.replica.leader ?? 0;
    const leader = membership.find(id);
    if (leader === undefined) return null;
    const isSelf = id === membership.self.id;
    return { id, isSelf, host: leader.host, announcedPort: announcedPortOf(leader) };
  }

  /** Returns `leader` if this node leads any shard, otherwise its role in the system shard. */
  role(): NodeRole {
    const { system, shards } = this.#cluster.node;
    for (const { replica } of shards.values()) if (replica.isLeader) return "leader";
    return roleIn(system);
  }

  /** Returns true if this node leads the system shard, which stores the cluster-wide data. */
  leadsSystemShard(): boolean {
    return this.#cluster.node.system.replica.isLeader;
  }

  /** Returns true if there are several shards because an operator has asked for them. */
  hasChosenShards(): boolean {
    const { plan } = this.#cluster.node.shardSet;
    return plan.chosen !== undefined || !isAutomatic(plan);
  }

  /** Returns true if any member answers as a Sentinel. */
  hasSentinels(): boolean {
    const { heartbeats } = this.#cluster.node;
    const { members } = this.#cluster.membership.memberList;
    return (
      heartbeats.sentinelPort > 0 || members.some(({ id }) => heartbeats.sentinelPortOf(id) > 0)
    );
  }

  /**
   * Returns true if the system shard and every shard that owns slots have a leader. Shards without
   * slots are ignored, because a shard that was just created needs time to elect one.
   */
  allShardsHaveLeaders(): boolean {
    const { node } = this.#cluster;
    for (const remote of node.remoteShards.byId.values()) {
      if (remote.leader === 0 && this.#slotsOf(remote.id).length > 0) return false;
    }
    for (const shard of node.shards.values()) {
      const isNeeded = shard === node.system || this.#slotsOf(shard.id).length > 0;
      if (isNeeded && shard.replica.leader === 0) return false;
    }
    return true;
  }

  get #nowMs(): number {
    return this.#cluster.node.environment.clock.monotonicMs();
  }

  #local(): readonly Shard[] {
    const { shards, system, router } = this.#cluster.node;
    if (shards.size === 1 && router.map.only === system) return [system];
    const unsplit = this.#unsplitTargets();
    return byId([...shards.values()].filter(({ id }) => !unsplit.has(id)));
  }

  /** Reports omit these shards, which would otherwise appear to be down. */
  #unsplitTargets(): ReadonlySet<number> {
    const { shardSet, router } = this.#cluster.node;
    return unsplitTargetsOf(shardSet.plan, router.map.owners);
  }

  /** Returns each member's replication lag over all shards, as reported by their leaders. */
  #lags(shards: readonly ShardDetail[]): readonly MemberLag[] {
    const { heartbeats } = this.#cluster.node;
    const leaders = new Set(shards.map(({ leader }) => leader ?? 0));
    leaders.delete(0);
    const reported = [...leaders].map((leader) =>
      heartbeats.lagsFrom(leader).concat({ nodeId: leader, bytes: 0, ms: 0 }),
    );
    return combineLags(reported);
  }

  /** Returns the time at which a link was first seen up by a report, or 0 if it is down. */
  #noteLink(id: number, isUp: boolean): number {
    const { clock } = this.#cluster.node.environment;
    if (!isUp) this.#linkedAtMs.delete(id);
    else if (!this.#linkedAtMs.has(id)) this.#linkedAtMs.set(id, clock.wallMs());
    return this.#linkedAtMs.get(id) ?? 0;
  }

  #localDetail(shard: Shard): ShardDetail {
    const { replica } = shard;
    const { conf, state, leaseExpiry } = replica;
    const leaseMs = leaseExpiry.untilMs - this.#nowMs;
    const durable = new Map<number, number>().set(replica.nodeId, replica.log.persistedIndex);
    const members = this.#confNodes.getOrInsertComputed(conf, () => sorted(replica.members()));
    for (const id of replica.isLeader ? members : []) {
      if (id !== replica.nodeId) durable.set(id, replica.progressOf(id)?.match ?? 0);
    }
    const detail = this.#detailOf(shard.id, replica.leader, members, durable);
    detail.role = roleIn(shard);
    detail.term = replica.term;
    detail.lastIndex = replica.lastIndex;
    detail.commitIndex = replica.commitIndex;
    detail.appliedIndex = state.appliedIndex;
    detail.snapshotIndex = shard.snapshots.index;
    detail.retriedWriteBytes = state.sessions.bytes;
    detail.leaseMs = Number.isFinite(leaseMs) ? Math.max(0, leaseMs) : 0;
    detail.voterCount = conf.voters.length;
    return detail;
  }

  #remoteDetail(number: number): ShardDetail {
    const { remoteShards, shardSet } = this.#cluster.node;
    const remote = remoteShards.byId.get(number);
    const status = remote?.status;
    const planned = shardSet.plan.shards.find(({ id }) => id === number);
    const nodes = status
      ? [...status.voters, ...status.learners]
      : (planned?.nodes ?? planned?.voters);
    const leader = remote?.leaderAt(this.#nowMs) ?? 0;
    const detail = this.#detailOf(number, leader, sorted(nodes), new Map());
    detail.term = status?.term ?? 0;
    detail.voterCount = status?.voters.length ?? 0;
    return detail;
  }

  /** Returns the identity, slots, leader and nodes of a shard. The caller adds its progress. */
  #detailOf(
    number: number,
    leader: number,
    nodes: readonly number[],
    durable: ShardDetail["durable"],
  ): { -readonly [Name in keyof ShardDetail]: ShardDetail[Name] } {
    const id = this.#shardIds.get(number) ?? nodeName(`shard of ${this.#clusterId}`, number);
    this.#shardIds.set(number, id);
    const slots = this.#slotsOf(number);
    return {
      id,
      number,
      firstSlot: slots[0]?.[0] ?? 0,
      lastSlot: slots.at(-1)?.[1] ?? -1,
      slots,
      leader: leader === 0 ? null : leader,
      nodes,
      role: "follower",
      term: 0,
      lastIndex: 0,
      commitIndex: 0,
      appliedIndex: 0,
      snapshotIndex: 0,
      retriedWriteBytes: 0,
      leaseMs: 0,
      durable,
      voterCount: 0,
    };
  }

  #slotsOf(number: number): readonly ReportedSlotRange[] {
    const { map } = this.#cluster.node.router;
    if (map.version !== this.#slotsVersion) {
      this.#slots.clear();
      this.#slotsVersion = map.version;
    }
    let slots = this.#slots.get(number);
    if (slots === undefined) {
      slots = rangesOf(map.table, number);
      this.#slots.set(number, slots);
    }
    return slots;
  }
}

function sorted(ids: Iterable<number> = []): number[] {
  return [...new Set(ids)].toSorted((left, right) => left - right);
}

function byId<T extends { readonly id: number }>(all: readonly T[]): T[] {
  return all.toSorted((left, right) => left.id - right.id);
}

function announcedPortOf({ clusterPort, clientPort }: Member): number {
  return clusterPort === 0 ? clientPort : clusterPort;
}

function roleIn({ replica }: Shard): NodeRole {
  const { isLeader } = replica;
  if (isLeader) return "leader";
  if (replica.conf.learners.includes(replica.nodeId)) return "learner";
  return replica.leader === 0 ? "candidate" : "follower";
}
