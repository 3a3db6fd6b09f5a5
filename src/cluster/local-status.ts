// The state of this node, as its heartbeats report it to the peers.
import type { NodeCapacity } from "../transport/generated/messages.ts";
import type { LocalShards } from "./local-shards.ts";
import type { ValueCache } from "./maintenance/value-cache.ts";
import type { MemberDirectory } from "./membership/member-directory.ts";
import { type MemberLag, combineLags } from "./membership/member-lags.ts";
import type { NodeOptions } from "./node-environment.ts";
import type { Capacity } from "./resources/capacity.ts";
import type { LogSpace } from "./resources/log-space.ts";
import type { DiskSpace } from "./resources/disk-space.ts";
import type { NodeSearch } from "./search/node-search.ts";

interface LocalStatusDeps {
  readonly nodeId: number;
  readonly options: NodeOptions;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly cache: ValueCache | null;
  readonly diskSpace: DiskSpace;
  readonly logSpace: LogSpace;
  readonly capacity: Capacity;
  readonly search: NodeSearch;
}

export class LocalStatus {
  readonly nodeId: number;
  readonly isOnDisk: boolean;
  readonly defersSyncs: boolean;
  /** Whether the node is about to shut down, so that peers must not transfer leadership to it. */
  isShuttingDown = false;
  /**
   * Whether the cluster has yet to store this node's changed eviction policy. Until then, the node
   * reports no memory pressure, because a leader would evict keys for it by the former policy.
   */
  isPolicyUnstored = false;
  readonly #deps: LocalStatusDeps;

  constructor(deps: LocalStatusDeps) {
    this.#deps = deps;
    const { options } = deps;
    this.nodeId = deps.nodeId;
    this.isOnDisk = options.engine === "disk";
    this.defersSyncs = options.sync !== "always";
  }

  memoryPressurePermille(): number {
    if (this.isPolicyUnstored) return 0;
    return Math.max(
      ...[...this.#deps.shards.values()].map(({ memory }) => memory.pressurePermille),
    );
  }

  maxMemoryBytes(): number {
    return this.#deps.cache?.limitBytes ?? this.#deps.shards.system.memory.settings.maxMemoryBytes;
  }

  get isIndexing(): boolean {
    return this.#deps.search.building > 0;
  }

  get abandonedIndexes(): number {
    return this.#deps.search.abandoned;
  }

  isLogFull(): boolean {
    return this.#deps.diskSpace.isLogFull || this.#deps.logSpace.isDeclining;
  }

  isDiskFull(): boolean {
    return this.#deps.diskSpace.isFull;
  }

  /** Returns the size of the data of all local replicas. */
  dataBytes(): number {
    return this.#deps.shards.dataBytesExcept(null);
  }

  statelessShards(): readonly number[] {
    return [...this.#deps.shards.values()]
      .filter(({ replica, transfers }) => replica.isStateLost || transfers.isReceiving)
      .map(({ id }) => id);
  }

  fullShards(): readonly number[] {
    const full: number[] = [];
    for (const { id, memory } of this.#deps.shards.values())
      if (memory.isAddressSpaceFull) full.push(id);
    return full;
  }

  capacity(): NodeCapacity | undefined {
    return this.#deps.capacity.estimate;
  }

  /** Returns a name for a node's host, or null if it is this host. Workers share their host. */
  otherHostOf(id: number): string | null {
    const { members } = this.#deps.members.memberList;
    const hostOf = (node: number): string =>
      members.find((member) => member.id === node)?.hostLabel || `node ${node}`;
    return hostOf(id) === hostOf(this.nodeId) ? null : hostOf(id);
  }

  /** Whether the system shard has a leader, and all of its voters are on this host. */
  hasAllVoters(): boolean {
    // Without a leader, the configuration may be an early one that is about to be replayed.
    const { leader, conf } = this.#deps.shards.system.replica;
    const voters = [leader, ...conf.voters, ...conf.votersOutgoing];
    return leader !== 0 && voters.every((id) => this.otherHostOf(id) === null);
  }

  /** Returns the latest time of an entry that a local replica has applied. */
  loggedTimeMs(): number {
    return Math.max(...[...this.#deps.shards.values()].map(({ replica }) => replica.state.timeMs));
  }

  /** Whether the node leads at least one shard. */
  isLeader(): boolean {
    return this.#deps.shards.led().length > 0;
  }

  /**
   * Whether the node leads the system shard and has applied all entries of earlier terms, so that
   * no peer has newer data.
   */
  isServing(): boolean {
    return this.#deps.shards.system.replica.serving;
  }

  /**
   * Returns the data size of each shard that this node leads. Null if every node has a replica of
   * every shard.
   */
  shardBytes(): ReadonlyMap<number, number> | null {
    if (this.#deps.shards.plan.shards.every(({ nodes }) => nodes === undefined)) return null;
    // Heartbeats estimate a peer's memory limit from its reported pressure and these sizes. A
    // lagging replica may have less data than its peers, so only shards that this node leads count.
    const led = [...this.#deps.shards.values()].filter(({ replica }) => replica.serving);
    return new Map(led.map(({ id, memory }) => [id, memory.dataBytes]));
  }

  /** Whether `node` has a replica of `shard`, according to the local replica's configuration. */
  hasReplica(node: number, shard: number): boolean {
    const conf = this.#deps.shards.get(shard)?.replica.conf;
    if (conf === undefined) return false;
    return conf.voters.includes(node) || conf.learners.includes(node);
  }

  /**
   * Returns the lag of the other members over all shards that this node leads. Empty if it leads
   * none.
   */
  lags(): readonly MemberLag[] {
    const isReadReplica = (id: number): boolean => this.#deps.members.isReadReplica(id);
    const [led, ids] = [this.#deps.shards.led(), this.#deps.members.ids()];
    return combineLags(led.map(({ lags }) => lags.listForNodes(ids, isReadReplica)));
  }
}
