// The local replicas of one node. It reconciles them with the placement plan in the system shard:
// it creates the replicas that the plan assigns to this node, and deletes those that have moved to
// other nodes or whose shards were removed.
import { SYSTEM_SHARD } from "../storage/ownership.ts";
import { failpoints } from "../base/failpoints.ts";
import { readSystemValue } from "../commands/internal/system.ts";
import type { ScriptServices } from "../replica/scripts/script-services.ts";
import { isNoSpace } from "../wal/segment-pool.ts";
import type { MemorySettings } from "./resources/memory-limit.ts";
import { type LoadedShard, loadShard, snapshotStoreOf } from "./data-dir/load-shard.ts";
import { TokenMemoryLimit } from "./resources/token-memory-limit.ts";
import type { ShardEndpoint } from "./routing/shard-endpoint.ts";
import { WalRetention } from "./catch-up/wal-retention.ts";
import { Capacity } from "./resources/capacity.ts";
import { TransferPacer } from "./catch-up/transfer-pacer.ts";
import { DiskSpace, type ReserveFile } from "./resources/disk-space.ts";
import { LocalSplits } from "./rebalance/split/local-splits.ts";
import { Shard } from "./shard.ts";
import {
  markDropped,
  type ShardOrigin,
  loadShards,
  saveShards,
  withoutDrop,
} from "./data-dir/shard-list.ts";
import {
  decodePlan,
  isPlannedAt,
  pendingSplitsOf,
  PLAN_NAME,
  type PlannedShard,
  type ShardPlan,
  SINGLE_SHARD_PLAN,
} from "./rebalance/shard-plan.ts";
import { invariant } from "../base/invariant.ts";
import type { KvorumNode } from "./node.ts";
import { InheritedFilesGc } from "./maintenance/inherited-files-gc.ts";
import { ValueCache } from "./maintenance/value-cache.ts";
import type { DataCommand } from "../commands/command.ts";
import type { Args } from "../resp/args.ts";
import { awaitKeys } from "./routing/cold-keys.ts";

/** The delay before a change of the replicas is retried after it failed on a full disk. */
const NO_SPACE_RETRY_MS = 1_000;

interface ReplicaChanges {
  /** The replicas to create on this node. */
  readonly created: readonly ShardOrigin[];
  /** The shards that were removed from the cluster. */
  readonly removed: readonly number[];
  /** The replicas in `#retired` that are no longer needed as a source for recovery. */
  readonly recovered: readonly Shard[];
  /** The replicas that have moved to other nodes. */
  readonly movedAway: readonly Shard[];
  /** The re-created replicas that have caught up, so that their logs are trusted again. */
  readonly caughtUp: readonly number[];
}

export class ShardSet {
  /** The disk engine's cache, which all local replicas share. Null with the memory engine. */
  readonly cache: ValueCache | null;
  readonly byId: Map<number, Shard>;
  readonly tokens: TokenMemoryLimit;
  /** Tracks the free space on the disk that the replicas share. */
  readonly diskSpace: DiskSpace;
  readonly inheritedFiles: InheritedFilesGc;
  readonly capacity: Capacity;
  readonly transferPacer: TransferPacer;
  readonly walRetention: WalRetention;
  readonly splits: LocalSplits;
  /** The placement plan as of the last entry that this node has applied in the system shard. */
  plan: ShardPlan = SINGLE_SHARD_PLAN;
  /** The shards of `plan` by ID. */
  planned: ReadonlyMap<number, PlannedShard> = new Map([
    [SYSTEM_SHARD, SINGLE_SHARD_PLAN.shards[0]!],
  ]);
  /** The shards of `plan` that should have a replica on this node. */
  #plannedHere: readonly PlannedShard[] = SINGLE_SHARD_PLAN.shards;
  #planText: string | undefined;
  /** The targets of splits that this node is waiting to apply, by ID. */
  readonly #splitTargets = new Map<number, ShardOrigin>();
  /** The targets of splits that need no replica, because this node has already deleted one. */
  readonly #droppedTargets = new Set<number>();
  readonly #node: KvorumNode;
  /**
   * The replicas that were re-created after being dropped, and have not caught up since. Their logs
   * may be missing entries that this node once acknowledged.
   */
  readonly #possiblyIncomplete = new Set<number>();
  /**
   * The replicas of abandoned shards, which an operator gave up after they lost their quorum. They
   * are out of service, but their data is still needed. See docs/internals/abandoning-shards.md.
   */
  readonly #retired = new Map<number, Shard>();
  /**
   * The applier's `systemIndex` (of the latest change to the system data) when the plan was last
   * read, or -1 before the first read. The plan can change only if that index does.
   */
  #systemIndex = -1;
  #memory: MemorySettings | null = null;
  #pendingChange: Promise<void> | null = null;
  /** When a change last failed on a full disk. Null if the last change succeeded. */
  #noSpaceMs: number | null = null;
  #isClosed = false;

  constructor(node: KvorumNode, byId: Map<number, Shard>, reserve: ReserveFile | null) {
    this.#node = node;
    this.byId = byId;
    this.tokens = new TokenMemoryLimit(byId);
    this.diskSpace = new DiskSpace(node, reserve);
    this.transferPacer = new TransferPacer(node);
    this.inheritedFiles = new InheritedFilesGc(node);
    this.capacity = new Capacity(node);
    this.cache = node.options.engine === "disk" ? new ValueCache(node) : null;
    this.walRetention = new WalRetention(node);
    this.splits = new LocalSplits(node);
  }

  /**
   * The system shard, which stores the data that all nodes share. Every node has a replica of it.
   */
  get system(): Shard {
    return this.byId.get(SYSTEM_SHARD)!;
  }

  /** Puts a loaded replica into service. */
  add(loaded: LoadedShard): Shard {
    const { id, wasDropped } = loaded.origin;
    const shard = new Shard(this.#node, loaded);
    if (wasDropped === true) this.#possiblyIncomplete.add(id);
    if (this.#memory !== null) shard.memory.configure(this.#memory);
    this.byId.set(id, shard);
    this.#node.replicas.add(shard.replica);
    return shard;
  }

  /**
   * Reloads the placement plan if it has changed. Called after the system shard has applied
   * entries.
   */
  refreshPlan(): void {
    const { state } = this.system.replica;
    const { systemIndex } = state.context;
    if (systemIndex === this.#systemIndex || this.#pendingChange !== null || this.#isClosed) return;
    this.#systemIndex = systemIndex;
    const text = readSystemValue(state.keyspace, PLAN_NAME);
    const isSame = text === this.#planText;
    this.#planText = text;
    if (isSame) return;
    this.plan = decodePlan(text);
    const { shards } = this.plan;
    this.planned = new Map(shards.map((shard) => [shard.id, shard]));
    this.#plannedHere = shards.filter((shard) => isPlannedAt(shard, this.#node.identity.nodeId));
    this.#node.remoteShards.onPlanChanged();
    this.reconcile();
  }

  /** Called on each tick of the node. */
  tick(): void {
    this.transferPacer.tick();
    this.walRetention.tick();
    this.diskSpace.tick();
    this.inheritedFiles.tick();
    this.capacity.tick();
    this.reconcile();
    this.splits.tick();
  }

  /**
   * Starts to create and delete local replicas so that they match the plan. Only one such change
   * runs at a time.
   */
  reconcile(): void {
    if (!this.isSharded && this.#splitTargets.size === 0) return;
    if (this.#pendingChange !== null || this.#isClosed) return;
    const { remoteShards, identity, environment } = this.#node;
    const created = this.#missingReplicas();
    // After a restart, the log replays old plans first. A shard with an ID above `lastId` belongs
    // to a later plan, so it must not be treated as removed.
    const removed = [...this.byId.keys()].filter(
      (id) =>
        id <= this.plan.lastId &&
        !this.planned.has(id) &&
        this.splits.mayRemove(this.byId.get(id)!),
    );
    const movedAway = [...this.byId.values()].filter((local) => {
      const shard = this.planned.get(local.id);
      return (
        shard !== undefined &&
        !isPlannedAt(shard, identity.nodeId) &&
        remoteShards.isRemovedFrom(local) &&
        this.splits.mayDiscardState(local)
      );
    });
    const caughtUp = [...this.#possiblyIncomplete].filter((id) => {
      const local = this.byId.get(id);
      return local?.replica.log.trusted === true && !movedAway.includes(local);
    });
    const recovered = [...this.#retired.values()].filter(({ id }) => !this.#isRecoverySourceOf(id));
    if (
      created.length + removed.length + movedAway.length + caughtUp.length + recovered.length ===
      0
    )
      return;
    if (environment.clock.monotonicMs() < (this.#noSpaceMs ?? -Infinity) + NO_SPACE_RETRY_MS)
      return;
    this.#pendingChange = this.#applyChanges({
      created,
      removed,
      recovered,
      movedAway,
      caughtUp,
    }).catch(environment.onFatal);
  }

  /** Returns the replicas to create, including those that a split of a local replica will fill. */
  #missingReplicas(): ShardOrigin[] {
    const { nodeId } = this.#node.identity;
    const splitHere = pendingSplitsOf(this.plan).filter(
      ({ id, splitFrom }) =>
        !this.#droppedTargets.has(id) &&
        this.byId.get(splitFrom!)?.replica.conf.voters.includes(nodeId) === true,
    );
    const planned = this.#isPlanCurrent ? [...splitHere, ...this.#plannedHere] : [];
    const missing = [...this.#splitTargets.values(), ...planned].filter(
      ({ id }) => !this.byId.has(id),
    );
    return [...new Map(missing.map((origin) => [origin.id, origin])).values()];
  }

  /**
   * Returns whether the empty replicas for the targets of a split exist, so that the split can be
   * applied. If not, it creates them, whatever the plan says.
   */
  prepareSplitTargets(origins: readonly ShardOrigin[]): boolean {
    const missing = origins.filter(({ id }) => !this.byId.has(id) && !this.#droppedTargets.has(id));
    for (const origin of missing) this.#splitTargets.set(origin.id, origin);
    this.reconcile();
    return missing.length === 0;
  }

  /** The replica from which an abandoned shard's slots are recovered; null if there is none. */
  retiredReplica(id: number): Shard["replica"] | null {
    return this.#retired.get(id)?.replica ?? null;
  }

  /** Whether replicas are being created, stopped or deleted. */
  get isChanging(): boolean {
    return this.#pendingChange !== null;
  }

  #isRecoverySourceOf(id: number): boolean {
    const { nodeId } = this.#node.identity;
    return (this.plan.recovery ?? []).some(
      ({ shard, source, targets = [] }) => source === nodeId && [shard, ...targets].includes(id),
    );
  }

  /**
   * Whether the system shard has applied an entry of the current leader's term, and therefore all
   * earlier entries.
   *
   * No replica may be created before that, because the log replays old plans first after a restart.
   * An empty replica of a shard that has since been removed could help to elect a leader that has
   * no record of the removal.
   */
  get #isPlanCurrent(): boolean {
    const { replica } = this.system;
    return replica.leader !== 0 && replica.hasAppliedInTerm;
  }

  /** Whether there are other shards than the system shard. */
  get isSharded(): boolean {
    return this.byId.size > 1 || this.plan.shards.length > 1;
  }

  /**
   * Prefetches the offloaded keys that a scan will read, if this node leads the shard. Returns null
   * if there is nothing to wait for. This implements `ShardDirectory.fetchSpan`.
   */
  fetchSpan(
    id: number,
    command: DataCommand,
    database: number,
    args: Args,
  ): Promise<unknown> | null {
    const shard = this.#node.shards.get(id);
    if (command.spanOf === undefined || shard?.replica.isLeader !== true) return null;
    return awaitKeys(shard, command, database, args);
  }

  /**
   * Returns the endpoint that accepts a shard's operations, or undefined if the shard is unknown.
   */
  endpointOf(id: number): ShardEndpoint | undefined {
    return this.#node.remoteShards.byId.get(id) ?? this.byId.get(id);
  }

  /**
   * Whether a former shard has been removed from both the plan and this node, so that no operation
   * for it is still pending here.
   */
  isRemoved(id: number): boolean {
    return id <= this.plan.lastId && this.endpointOf(id) === undefined && !this.planned.has(id);
  }

  /** Applies memory settings to all current and future replicas. */
  configureMemory(settings: Readonly<MemorySettings>): void {
    this.#memory = { ...settings };
    for (const { memory } of this.byId.values()) memory.configure(settings);
    this.#node.replicas.tickAll();
  }

  /**
   * Provides the server's services for scripts, such as permission checks, to all current and
   * future replicas.
   */
  setScriptServices(services: ScriptServices): void {
    this.#node.replicas.scriptServices = services;
  }

  /**
   * Returns the size of the data in memory of all local replicas except `shard`. Null excludes
   * none.
   */
  dataBytesExcept(shard: Shard | null): number {
    let bytes = 0;
    for (const each of this.byId.values()) if (each !== shard) bytes += each.memory.dataBytes;
    return bytes;
  }

  hasVictimsElsewhere(shard: Shard): boolean {
    for (const other of this.byId.values()) {
      if (other !== shard && other.memory.hasVictims) return true;
    }
    return false;
  }

  /**
   * Returns the data size of each shard that this node leads. Null if every node has a replica of
   * every shard.
   */
  ledShardBytes(): ReadonlyMap<number, number> | null {
    if (this.plan.shards.every(({ nodes }) => nodes === undefined)) return null;
    // Heartbeats estimate a peer's memory limit from its reported pressure and these sizes. A
    // lagging replica may have less data than its peers, so only shards that this node leads count.
    const led = [...this.byId.values()].filter(({ replica }) => replica.serving);
    return new Map(led.map(({ id, memory }) => [id, memory.dataBytes]));
  }

  /** Whether `node` has a replica of `shard`, according to the local replica's configuration. */
  hasReplica(node: number, shard: number): boolean {
    const conf = this.byId.get(shard)?.replica.conf;
    if (conf === undefined) return false;
    return conf.voters.includes(node) || conf.learners.includes(node);
  }

  /** Prevents further changes, waits for the one in progress, and closes all replicas. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.splits.close();
    await this.#pendingChange;
    await this.diskSpace.close();
    const shards = [...this.byId.values(), ...this.#retired.values()];
    // The target of a split may be reading the files of its source, which has a lower ID.
    for (const shard of shards.toSorted((left, right) => right.id - left.id)) await shard.close();
  }

  async #applyChanges(changes: ReplicaChanges): Promise<void> {
    const { removed, movedAway, caughtUp } = changes;
    const { environment, options } = this.#node;
    const stored = await loadShards(environment.disk, options.directory);
    const records = new Map(stored.map((shard) => [shard.id, shard]));
    const created = changes.created.filter(({ id }) => {
      const isPlanned = this.#isPlanCurrent && this.#plannedHere.some((shard) => shard.id === id);
      if (isPlanned || records.get(id)?.splitFrom === undefined) return true;
      // A split that is replayed after a restart must not bring back a replica that was deleted.
      if (records.get(id)!.wasDropped !== true) return true;
      this.#droppedTargets.add(id);
      this.#splitTargets.delete(id);
      return false;
    });
    for (const { id, voters, splitFrom } of created) {
      records.set(id, { ...records.get(id), id, voters, splitFrom });
    }
    // Record the drop on disk before any data is deleted. If the node crashes in between, the worst
    // outcome is that a complete log is treated as possibly incomplete.
    for (const { id, replica } of movedAway)
      records.set(id, markDropped(records.get(id)!, replica.lastIndex));
    for (const id of caughtUp) records.set(id, withoutDrop(records.get(id)!));
    // The record of a removed shard is kept permanently. After a restart, an old plan in the log
    // may briefly re-create the shard, and recovery needs a record for every shard that it finds in
    // the WAL.
    for (const id of removed)
      records.set(id, { ...withoutDrop(records.get(id)!), wasDropped: true });
    const saving = saveShards(environment.disk, options.directory, [...records.values()]);
    if (await this.#completesWithSpace(saving)) {
      await this.#dropReplicas(changes);
      const adding = this.#createReplicas(created.map(({ id }) => records.get(id)!));
      if (await this.#completesWithSpace(adding)) this.#noSpaceMs = null;
    }
    this.#pendingChange = null;
    this.splits.resumePaused();
    // The plan may have changed in the meantime.
    this.refreshPlan();
  }

  /**
   * Waits for `step`, and returns false if it failed on a full disk. That is not fatal, because
   * other nodes serve the shards whose replicas are missing here.
   */
  async #completesWithSpace(step: Promise<void>): Promise<boolean> {
    const { clock, report } = this.#node.environment;
    try {
      await step;
      return true;
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      if (this.#noSpaceMs === null) {
        report("error", "disk full: cannot create or remove replicas", {});
      }
      this.#noSpaceMs = clock.monotonicMs();
      return false;
    }
  }

  async #dropReplicas({ removed, recovered, movedAway, caughtUp }: ReplicaChanges): Promise<void> {
    const { remoteShards } = this.#node;
    for (const id of removed) {
      const shard = this.byId.get(id)!;
      // A split may have been applied while the shard list was being saved.
      if (!this.splits.mayDiscardState(shard)) continue;
      await this.#stop(shard);
      if (this.#isRecoverySourceOf(id)) this.#retired.set(id, shard);
      else await this.#erase(shard);
      remoteShards.forget(id);
    }
    // Rebuild the slot map, to drop slot owners that only an abandoned shard had recorded.
    if (removed.length > 0) this.#node.onShardStatus();
    for (const shard of recovered) {
      this.#retired.delete(shard.id);
      await this.#erase(shard);
    }
    for (const id of [...caughtUp, ...removed]) this.#possiblyIncomplete.delete(id);
    for (const shard of movedAway) {
      if (remoteShards.isRemovedFrom(shard) && this.splits.mayDiscardState(shard)) {
        this.#possiblyIncomplete.delete(shard.id);
        await this.#stop(shard);
        await this.#erase(shard);
      } else this.#possiblyIncomplete.add(shard.id);
    }
  }

  /** Takes a replica out of service. Its files stay. */
  async #stop(shard: Shard): Promise<void> {
    const { replicas, remoteShards } = this.#node;
    const { id } = shard;
    invariant(id !== SYSTEM_SHARD, "the replica of the system shard is never stopped");
    remoteShards.takeOverFrom(shard);
    replicas.remove(id);
    this.byId.delete(id);
    // This replica will not apply the shard's latest changes, so clients that cache its values
    // would miss their invalidations. Report all of its data as replaced instead.
    shard.replica.state.context.observer?.onReplaced(0);
    await shard.snapshots.close();
    await this.#node.retainedChanges.onReplicaRemoved(id);
  }

  /**
   * Deletes a stopped replica. The caller ensures that the shard has no slots left or has replicas
   * on other nodes.
   */
  async #erase(shard: Shard): Promise<void> {
    const { replicas, wal, environment, options } = this.#node;
    const { id } = shard;
    wal.appendDrop(id);
    // If the drop record cannot be synced, keep the files. The next start then finds the replica as
    // if the node had crashed.
    if (!(await replicas.syncLog())) return shard.close();
    failpoints.reached?.("shard.dropped");
    await shard.skipped.clear();
    await snapshotStoreOf(environment, options, id).remove();
    await shard.clearValues();
    this.splits.onRemoved(id);
    environment.report("info", "shard replica removed", { shard: id });
  }

  async #createReplicas(shards: readonly ShardOrigin[]): Promise<void> {
    const { identity, replicas } = this.#node;
    for (const each of shards) {
      const shard = await this.#createReplica(each);
      // Attach the key observers first, so that they miss none of the replica's changes.
      this.#node.router.observeAll();
      const { replica } = shard;
      const { voters } = replica.conf;
      const isInPlan = this.#isPlanCurrent && this.planned.has(each.id);
      if (this.#splitTargets.delete(each.id) && !isInPlan) this.#node.sharding.fence(shard.replica);
      // One voter campaigns immediately, so that the shard does not wait for an election timeout.
      // Each shard picks a different voter, which spreads the leaders across the nodes.
      const campaignerId = voters[this.#campaignerIndexOf(each.id, voters) % voters.length];
      const shouldCampaign = replica.isSoleVoter || campaignerId === identity.nodeId;
      if (shouldCampaign && each.wasDropped !== true) replica.elections.campaign();
      replicas.scheduleIteration(shard.replica);
    }
  }

  /**
   * Returns the shard's position in a round-robin over `voters` that starts at the system shard's
   * leader.
   */
  #campaignerIndexOf(id: number, voters: readonly number[]): number {
    const start = Math.max(0, voters.indexOf(this.system.replica.leader));
    return start + this.plan.shards.findIndex((shard) => shard.id === id);
  }

  async #createReplica(created: ShardOrigin): Promise<Shard> {
    invariant(!this.byId.has(created.id), "a node has at most one replica of a shard");
    return this.add(await loadShard(this.#node, created, undefined));
  }
}
