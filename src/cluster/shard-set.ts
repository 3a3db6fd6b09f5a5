// The local replicas of one node. It reconciles them with the placement plan in the system shard:
// it creates the replicas that the plan assigns to this node, and deletes those that have moved to
// other nodes or whose shards were removed.
import { SYSTEM_SHARD } from "../storage/ownership.ts";
import { failpoints } from "../base/failpoints.ts";
import { readSystemValue } from "../commands/internal/system.ts";
import type { ScriptServices } from "../replica/scripts/script-services.ts";
import { isNoSpace } from "../wal/segment-pool.ts";
import type { MemorySettings } from "./resources/memory-limit.ts";
import { type LoadedShard, snapshotStoreOf, type ShardLoader } from "./data-dir/load-shard.ts";
import type { DiskSpace } from "./resources/disk-space.ts";
import type { LocalSplits } from "./rebalance/split/local-splits.ts";
import type { Shard } from "./shard.ts";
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
import type { ReplicaSet } from "../replica/replica-set.ts";
import type { Wal } from "../wal/wal.ts";
import type { RetainedChanges } from "./changefeed/retained-changes.ts";
import type { Identity } from "./data-dir/identity.ts";
import type { LocalShards } from "./local-shards.ts";
import type { NodeEnvironment, NodeOptions } from "./node-environment.ts";
import type { RestartFence } from "./rebalance/migration/restart-fence.ts";
import type { RemoteShards } from "./routing/remote-shards.ts";
import type { Router } from "./routing/router.ts";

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

interface ShardSetDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly options: NodeOptions;
  readonly wal: Wal;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards<Shard>;
  readonly retainedChanges: RetainedChanges;
  readonly loader: ShardLoader;
  readonly diskSpace: DiskSpace;
  readonly splits: LocalSplits;
  readonly remoteShards: RemoteShards;
  readonly router: Router;
  readonly fence: RestartFence;
  /** Constructs a shard, and adds it to `shards` and `replicas`. */
  readonly newShard: (loaded: LoadedShard) => Shard;
}

export class ShardSet {
  readonly #deps: ShardSetDeps;
  /** The shards of `plan` that should have a replica on this node. */
  #plannedHere: readonly PlannedShard[] = SINGLE_SHARD_PLAN.shards;
  #planText: string | undefined;
  /** The targets of splits that this node is waiting to apply, by ID. */
  readonly #splitTargets = new Map<number, ShardOrigin>();
  /** The targets of splits that need no replica, because this node has already deleted one. */
  readonly #droppedTargets = new Set<number>();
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

  constructor(deps: ShardSetDeps) {
    this.#deps = deps;
    for (const { id, origin } of deps.shards.values())
      if (origin.wasDropped === true) this.#possiblyIncomplete.add(id);
  }

  /** The placement plan that the replicas follow. */
  get plan(): ShardPlan {
    return this.#deps.shards.plan;
  }

  /** Whether the placement plan has been read since the system data last changed. */
  get isPlanCurrent(): boolean {
    return this.#deps.shards.system.replica.state.context.systemIndex === this.#systemIndex;
  }

  /** Reloads the placement plan if it has changed. */
  refreshPlan(): void {
    const { identity, remoteShards } = this.#deps;
    const { state } = this.#deps.shards.system.replica;
    if (this.isPlanCurrent || this.#pendingChange !== null || this.#isClosed) return;
    this.#systemIndex = state.context.systemIndex;
    const text = readSystemValue(state.keyspace, PLAN_NAME);
    const isSame = text === this.#planText;
    this.#planText = text;
    if (isSame) return;
    this.#deps.shards.setPlan(decodePlan(text));
    const { shards } = this.#deps.shards.plan;
    this.#plannedHere = shards.filter((shard) => isPlannedAt(shard, identity.nodeId));
    remoteShards.onPlanChanged();
    this.reconcile();
  }

  /**
   * Starts to create and delete local replicas so that they match the plan. Only one such change
   * runs at a time.
   */
  reconcile(): void {
    const { environment, identity, remoteShards, shards, splits } = this.#deps;
    if (!shards.isSharded && this.#splitTargets.size === 0) return;
    if (this.#pendingChange !== null || this.#isClosed) return;
    const created = this.#missingReplicas();
    // After a restart, the log replays old plans first. A shard with an ID above `lastId` belongs
    // to a later plan, so it must not be treated as removed.
    const removed = [...shards.keys()].filter(
      (id) =>
        id <= shards.plan.lastId && !shards.planned.has(id) && splits.mayRemove(shards.get(id)!),
    );
    const movedAway = [...shards.values()].filter((local) => {
      const shard = shards.planned.get(local.id);
      return (
        shard !== undefined &&
        !isPlannedAt(shard, identity.nodeId) &&
        remoteShards.isRemovedFrom(local) &&
        splits.mayDiscardState(local)
      );
    });
    const caughtUp = [...this.#possiblyIncomplete].filter((id) => {
      const local = shards.get(id);
      return local?.replica.log.trusted === true && !movedAway.includes(local);
    });
    const recovered = [...this.#retired.values()].filter(({ id }) => !this.#isRecoverySourceOf(id));
    const changes = { created, removed, recovered, movedAway, caughtUp };
    if (Object.values(changes).every(({ length }) => length === 0)) return;
    if (environment.clock.monotonicMs() < (this.#noSpaceMs ?? -Infinity) + NO_SPACE_RETRY_MS)
      return;
    this.#pendingChange = this.#applyChanges(changes).catch(environment.onFatal);
  }

  /** Returns the replicas to create, including those that a split of a local replica will fill. */
  #missingReplicas(): ShardOrigin[] {
    const { shards, identity } = this.#deps;
    const { nodeId } = identity;
    const splitHere = pendingSplitsOf(shards.plan).filter(
      ({ id, splitFrom }) =>
        !this.#droppedTargets.has(id) &&
        shards.get(splitFrom!)?.replica.conf.voters.includes(nodeId) === true,
    );
    const planned = this.#isPlanCurrent ? [...splitHere, ...this.#plannedHere] : [];
    const missing = [...this.#splitTargets.values(), ...planned].filter(
      ({ id }) => !shards.has(id),
    );
    return [...new Map(missing.map((origin) => [origin.id, origin])).values()];
  }

  /**
   * Returns whether the empty replicas for the targets of a split exist, so that the split can be
   * applied. If not, it creates them, whatever the plan says.
   */
  prepareSplitTargets(origins: readonly ShardOrigin[]): boolean {
    const missing = origins.filter(
      ({ id }) => !this.#deps.shards.has(id) && !this.#droppedTargets.has(id),
    );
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
    const { nodeId } = this.#deps.identity;
    return (this.#deps.shards.plan.recovery ?? []).some(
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
    const { replica } = this.#deps.shards.system;
    return replica.leader !== 0 && replica.hasAppliedInTerm;
  }

  /** Applies memory settings to all current and future replicas. */
  configureMemory(settings: Readonly<MemorySettings>): void {
    this.#memory = { ...settings };
    for (const { memory } of this.#deps.shards.values()) memory.configure(settings);
    this.#deps.replicas.ticker.tickAll();
  }

  /**
   * Provides the server's services for scripts, such as permission checks, to all current and
   * future replicas.
   */
  setScriptServices(services: ScriptServices): void {
    this.#deps.replicas.scriptServices = services;
  }

  /** Prevents further changes, waits for the one in progress, and closes all replicas. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#deps.splits.close();
    await this.#pendingChange;
    await this.#deps.diskSpace.close();
    const shards = [...this.#deps.shards.values(), ...this.#retired.values()];
    // The target of a split may be reading the files of its source, which has a lower ID.
    for (const shard of shards.toSorted((left, right) => right.id - left.id)) await shard.close();
  }

  async #applyChanges(changes: ReplicaChanges): Promise<void> {
    const { environment, options, splits } = this.#deps;
    const { removed, movedAway, caughtUp } = changes;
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
    splits.resumePaused();
    // The plan may have changed in the meantime.
    this.refreshPlan();
  }

  /**
   * Waits for `step`, and returns false if it failed on a full disk. That is not fatal, because
   * other nodes serve the shards whose replicas are missing here.
   */
  async #completesWithSpace(step: Promise<void>): Promise<boolean> {
    const { clock, report } = this.#deps.environment;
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
    const { remoteShards, splits, shards, router } = this.#deps;
    for (const id of removed) {
      const shard = shards.get(id)!;
      // A split may have been applied while the shard list was being saved.
      if (!splits.mayDiscardState(shard)) continue;
      await this.#stop(shard);
      if (this.#isRecoverySourceOf(id)) this.#retired.set(id, shard);
      else await this.#erase(shard);
      remoteShards.forget(id);
    }
    // Rebuild the slot map, to drop slot owners that only an abandoned shard had recorded.
    if (removed.length > 0) router.onShardStatus();
    for (const shard of recovered) {
      this.#retired.delete(shard.id);
      await this.#erase(shard);
    }
    for (const id of [...caughtUp, ...removed]) this.#possiblyIncomplete.delete(id);
    for (const shard of movedAway) {
      if (remoteShards.isRemovedFrom(shard) && splits.mayDiscardState(shard)) {
        this.#possiblyIncomplete.delete(shard.id);
        await this.#stop(shard);
        await this.#erase(shard);
      } else this.#possiblyIncomplete.add(shard.id);
    }
  }

  /** Takes a replica out of service. Its files stay. */
  async #stop(shard: Shard): Promise<void> {
    const { replicas, remoteShards, shards, retainedChanges } = this.#deps;
    const { id } = shard;
    invariant(id !== SYSTEM_SHARD, "the replica of the system shard is never stopped");
    remoteShards.takeOverFrom(shard);
    replicas.remove(id);
    shards.delete(id);
    // This replica will not apply the shard's latest changes, so clients that cache its values
    // would miss their invalidations. Report all of its data as replaced instead.
    shard.replica.state.context.observer?.onReplaced(0);
    await shard.snapshots.close();
    await retainedChanges.onReplicaRemoved(id);
  }

  /**
   * Deletes a stopped replica. The caller ensures that the shard has no slots left or has replicas
   * on other nodes.
   */
  async #erase(shard: Shard): Promise<void> {
    const { environment, options, wal, replicas, splits } = this.#deps;
    const { id } = shard;
    wal.appendDrop(id);
    // If the drop record cannot be synced, keep the files. The next start then finds the replica as
    // if the node had crashed.
    if (!(await replicas.round.syncLog())) return shard.close();
    failpoints.reached?.("shard.dropped");
    await shard.skipped.clear();
    await snapshotStoreOf(environment, options, id).remove();
    await shard.clearValues();
    splits.onRemoved(id);
    environment.report("info", "shard replica removed", { shard: id });
  }

  async #createReplicas(shards: readonly ShardOrigin[]): Promise<void> {
    const { identity, replicas, router, fence } = this.#deps;
    for (const each of shards) {
      const shard = await this.#createReplica(each);
      // Attach the key observers first, so that they miss none of the replica's changes.
      router.observeAll();
      const { replica } = shard;
      const { voters } = replica.conf;
      const isInPlan = this.#isPlanCurrent && this.#deps.shards.planned.has(each.id);
      if (this.#splitTargets.delete(each.id) && !isInPlan) fence.add(shard.replica);
      // One voter campaigns immediately, so that the shard does not wait for an election timeout.
      // Each shard picks a different voter, which spreads the leaders across the nodes.
      const campaignerId = voters[this.#campaignerIndexOf(each.id, voters) % voters.length];
      const shouldCampaign = replica.isSoleVoter || campaignerId === identity.nodeId;
      if (shouldCampaign && each.wasDropped !== true) replica.elections.campaign();
      replicas.round.schedule(shard.replica);
    }
  }

  /**
   * Returns the shard's position in a round-robin over `voters` that starts at the system shard's
   * leader.
   */
  #campaignerIndexOf(id: number, voters: readonly number[]): number {
    const start = Math.max(0, voters.indexOf(this.#deps.shards.system.replica.leader));
    return start + this.#deps.shards.plan.shards.findIndex((shard) => shard.id === id);
  }

  /** Puts a loaded replica into service. */
  async #createReplica(created: ShardOrigin): Promise<Shard> {
    invariant(!this.#deps.shards.has(created.id), "a node has at most one replica of a shard");
    const shard = this.#deps.newShard(await this.#deps.loader.load(created, undefined));
    if (created.wasDropped === true) this.#possiblyIncomplete.add(created.id);
    if (this.#memory !== null) shard.memory.configure(this.#memory);
    return shard;
  }
}
