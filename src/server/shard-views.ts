// The shards of a cluster as one of its nodes sees them: slots, leaders, progress. All views of the
// server are made of these.
import { membersOf } from "../raft/conf-change.ts";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import { addLags, lacksTooMuch, type MemberLag } from "../cluster/membership/member-lags.ts";
import { nodeName } from "../cluster/names.ts";
import type { Shard } from "../cluster/shard.ts";
import { rangesOf, type SlotRange } from "../cluster/sharding/shard-plan.ts";
import type { ShardFigures } from "./metrics/figures.ts";
import type { LagView, NodeRole, ProgressView, ShardView } from "./node-view.ts";
import { slotCount } from "./shard-sums.ts";

const NO_PROGRESS: ProgressView = {
  term: 0,
  lastIndex: 0,
  commitIndex: 0,
  appliedIndex: 0,
  snapshotIndex: 0,
  retriedWriteBytes: 0,
  leaseMs: 0,
};

export class ShardViews {
  readonly #cluster: ClusterNode;
  readonly #clusterId: string;
  /** By shard, as of a version of the node's map. */
  #slots = new Map<number, readonly SlotRange[]>();
  #slotsVersion = -1;
  readonly #names = new Map<number, string>();

  constructor(cluster: ClusterNode, clusterId: string) {
    this.#cluster = cluster;
    this.#clusterId = clusterId;
  }

  /** By number. */
  all(): readonly ShardView[] {
    return this.#shards().map((shard) => this.#viewOf(shard));
  }

  /** With those that have no copy here, by their leaders' word: each slot is in one of them. */
  withFar(): readonly ShardView[] {
    const { shards, farShards, router } = this.#cluster.node;
    // Slots may have gone to a shard that the plan here does not name yet.
    const ids = new Set([...farShards.byId.keys(), ...router.map.owners]);
    const far = [...ids].filter((id) => !shards.has(id));
    if (far.length === 0) return this.all();
    const views = far.map((id) => this.#farViewOf(id));
    return [...this.all(), ...views].toSorted((left, right) => left.id - right.id);
  }

  #farViewOf(id: number): ShardView {
    const { farShards, shardSet } = this.#cluster.node;
    const far = farShards.byId.get(id);
    const news = far?.news;
    const planned = shardSet.plan.shards.find((shard) => shard.id === id);
    const nodeIds = news
      ? [...news.voters, ...news.learners]
      : (planned?.nodes ?? planned?.voters ?? []);
    return {
      id,
      name: this.#nameOf(id),
      slots: this.#slotsOf({ id }),
      leaderId: far?.leaderAt(this.#nowMs) ?? 0,
      nodeIds: [...new Set(nodeIds)].toSorted((left, right) => left - right),
      role: "follower",
      progress: { ...NO_PROGRESS, term: news?.term ?? 0 },
      durable: new Map(),
    };
  }

  /** By number who leads each shard; 0: nobody is known to. */
  leaders(): ReadonlyMap<number, number> {
    return new Map(this.#shards().map(({ id, replica }) => [id, replica.raft.leader]));
  }

  /** By node id what is durable there of all shards that this node knows it of, added up. */
  durable(): ReadonlyMap<number, number> {
    const shards = this.#shards();
    const led = shards.filter(({ replica }) => replica.isLeader);
    const sum = new Map<number, number>();
    for (const shard of led.length === 0 ? shards : led) {
      for (const [id, index] of this.#durableOf(shard)) sum.set(id, (sum.get(id) ?? 0) + index);
    }
    return sum;
  }

  /** With what only metrics ask for. */
  figures(): readonly ShardFigures[] {
    return this.#shards().map((shard) => this.#figuresOf(shard));
  }

  #figuresOf(shard: Shard): ShardFigures {
    const { raft, roles, pendingBytes, operations, applier } = shard.replica;
    const view = this.#viewOf(shard);
    const { leaderId, role, progress, durable } = view;
    const others = [...durable].filter(([id]) => id !== raft.id);
    return {
      shard: shard.id,
      role,
      leaderId,
      elections: roles.elections,
      leaderChanges: roles.leaderChanges,
      pendingBytes,
      slots: slotCount(view),
      dataBytes: applier.keyspace.stats().liveBytes,
      lags: new Map(others.map(([id, index]) => [id, Math.max(0, raft.lastIndex - index)])),
      lacks: lagViews(shard.lags.list()),
      stages: operations.times.families,
      ...progress,
    };
  }

  /** The node that leads the shard of a slot; 0 when none is known. */
  leaderAt(slot: number): number {
    const { router, farShards } = this.#cluster.node;
    const far = farShards.byId.get(router.map.ownerOf(slot));
    return far?.leaderAt(this.#nowMs) ?? router.map.shardAt(slot)?.replica.raft.leader ?? 0;
  }

  /** What this node is: see `NodeView.role`. */
  role(): NodeRole {
    const { system, shards } = this.#cluster.node;
    for (const { replica } of shards.values()) if (replica.isLeader) return "leader";
    return roleIn(system);
  }

  /** Whether somebody leads each shard that has slots: a new one takes a moment for it. */
  areLed(): boolean {
    const { node } = this.#cluster;
    for (const far of node.farShards.byId.values()) {
      if (far.leader === 0 && this.#slotsOf(far).length > 0) return false;
    }
    return this.#shards().every((shard) => {
      const isNeeded = shard === node.system || this.#slotsOf(shard).length > 0;
      return !isNeeded || shard.replica.raft.leader !== 0;
    });
  }

  /** What members lack, all shards together, by the word of their leaders. */
  lacks(): ReadonlyMap<number, LagView> {
    const { heartbeats } = this.#cluster.node;
    const leaders = new Set(this.#shards().map(({ replica }) => replica.raft.leader));
    leaders.delete(0);
    const told = [...leaders].map((leader) =>
      heartbeats.lagsFrom(leader).concat({ nodeId: leader, bytes: 0, ms: 0 }),
    );
    return lagViews(addLags(told));
  }

  get #nowMs(): number {
    return this.#cluster.node.environment.clock.monotonicMs();
  }

  #shards(): readonly Shard[] {
    const { shards } = this.#cluster.node;
    if (shards.size === 1) return [...shards.values()];
    return [...shards.values()].toSorted((left, right) => left.id - right.id);
  }

  #viewOf(shard: Shard): ShardView {
    const { raft } = shard.replica;
    const nodeIds = [...membersOf(raft.conf)];
    return {
      id: shard.id,
      name: this.#nameOf(shard.id),
      slots: this.#slotsOf(shard),
      leaderId: raft.leader,
      nodeIds: nodeIds.toSorted((left, right) => left - right),
      role: roleIn(shard),
      progress: this.#progressOf(shard),
      durable: this.#durableOf(shard),
    };
  }

  #nameOf(id: number): string {
    let name = this.#names.get(id);
    if (name === undefined) {
      name = nodeName(`shard of ${this.#clusterId}`, id);
      this.#names.set(id, name);
    }
    return name;
  }

  #slotsOf({ id }: Pick<Shard, "id">): readonly SlotRange[] {
    const { map } = this.#cluster.node.router;
    if (map.version !== this.#slotsVersion) {
      this.#slots.clear();
      this.#slotsVersion = map.version;
    }
    let slots = this.#slots.get(id);
    if (slots === undefined) {
      slots = rangesOf(map.table, id);
      this.#slots.set(id, slots);
    }
    return slots;
  }

  #progressOf({ replica, snapshots }: Shard): ProgressView {
    const { raft, lease, applier } = replica;
    const leftMs = lease.untilMs - this.#nowMs;
    return {
      term: raft.term,
      lastIndex: raft.lastIndex,
      commitIndex: raft.commitIndex,
      appliedIndex: applier.appliedIndex,
      snapshotIndex: snapshots.index,
      retriedWriteBytes: applier.sessions.bytes,
      leaseMs: Number.isFinite(leftMs) ? Math.max(0, leftMs) : 0,
    };
  }

  #durableOf({ replica }: Shard): ReadonlyMap<number, number> {
    const { raft, isLeader } = replica;
    const durable = new Map([[raft.id, raft.persistedIndex]]);
    if (!isLeader) return durable;
    for (const { id } of this.#cluster.membership.book.members) {
      if (id !== raft.id) durable.set(id, raft.progress(id)?.match ?? 0);
    }
    return durable;
  }
}

function roleIn({ replica }: Shard): NodeRole {
  const { raft, isLeader } = replica;
  if (isLeader) return "leader";
  if (raft.conf.learners.includes(raft.id)) return "learner";
  return raft.leader === 0 ? "candidate" : "follower";
}

function lagViews(lags: readonly MemberLag[]): Map<number, LagView> {
  return new Map(
    lags.map(({ nodeId, bytes, ms }) => [
      nodeId,
      { bytes, ms, isTooMuch: lacksTooMuch({ bytes, ms }) },
    ]),
  );
}
