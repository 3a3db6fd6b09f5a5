// The `Backend` of a node's sessions. It routes each command to the shard that owns its keys, or
// queues it if it must wait or spans shards. While one shard owns all slots, which is the common
// case, routing costs almost nothing. See docs/internals/routing.md.
import { coldBytesOf, fetchKeys } from "./cold-keys.ts";
import { sizeRejectionOfArgs, type WriteRejections } from "./write-rejections.ts";
import type {
  CommandContext,
  CommandObserver,
  DataCommand,
  KeyRequirements,
  ReadTime,
} from "../../commands/command.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { isScripted } from "../../commands/internal/script.ts";
import type { KeyPrefetch } from "../../storage/key-prefetch.ts";
import { SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";
import type { MigratedSlots } from "../../storage/ownership.ts";
import type { Batch } from "../../replica/operations/batch.ts";
import type { ChangeListener } from "../../replica/notifications/key-change-observer.ts";
import type { KeyEvents } from "../../replica/notifications/key-events.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { BatchObserver } from "../../replica/operations/stage-histograms.ts";
import { timedFrom } from "../../replica/apply/operation-timer.ts";
import type { Args } from "../../resp/args.ts";
import type { RemoteShards } from "./remote-shards.ts";
import { SharedDataRecovery } from "../shared-data-recovery.ts";
import { SharedLogFrame } from "./shared-log-frame.ts";
import { QueueDispatcher } from "./queue-dispatcher.ts";
import { ReadRouter, type RoutedRead } from "./read-router.ts";
import { SessionQueues } from "./session-queues.ts";
import { RouteResolver, type SlotMap } from "./slot-map.ts";
import { notExecuted } from "../../replica/outcome.ts";
import type { LogSpace } from "../resources/log-space.ts";
import type { Wal } from "../../wal/wal.ts";
import type { Heartbeats } from "../heartbeats.ts";
import type { LocalShard, LocalShards } from "../local-shards.ts";
import type { RemovalState } from "../membership/removal-state.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { KeyRelay } from "../pubsub/key-relay.ts";
import type { LargeGathers } from "../rebalance/colocation/large-gathers.ts";
import type { LoadStats } from "../rebalance/planner/load-stats.ts";
import type { SlotLoads } from "../rebalance/planner/slot-loads.ts";
import type { LeaderSearches } from "../search/leader-searches.ts";
import { SearchGateway } from "../search/search-gateway.ts";
import type { ShardLogs } from "../transactions/shard-logs.ts";
import type { Transactions } from "../transactions/transactions.ts";

interface RouterDeps {
  readonly environment: NodeEnvironment;
  readonly wal: Wal;
  readonly logSpace: LogSpace;
  readonly shards: LocalShards;
  readonly removal: RemovalState;
  readonly heartbeats: Heartbeats;
  readonly remoteShards: RemoteShards;
  readonly slotMap: SlotMap;
  readonly keyRelay: KeyRelay;
  readonly rejections: WriteRejections;
  readonly logs: ShardLogs;
  readonly transactions: Transactions;
  readonly loadStats: LoadStats;
  readonly gathers: LargeGathers;
  readonly searches: LeaderSearches;
}

export class Router {
  readonly map: SlotMap;
  readonly rejections: WriteRejections;
  readonly pipelines: QueueDispatcher["pipelines"];
  readonly search: SearchGateway;
  readonly readContext: ReadRouter["leaseContext"];
  readonly staleContext: ReadRouter["staleContext"];
  readonly isLong: ReadRouter["isLong"];
  readonly writeRejection: WriteRejections["of"];
  /** Whether commands need routing, because no single local shard owns all slots. */
  isSharded = true;
  isNoTouch = false;
  readonly #shards: ReadonlyMap<number, LocalShard>;
  readonly #remoteShards: RemoteShards;
  readonly #relay: KeyRelay;
  readonly #removal: RemovalState;
  readonly #system: LocalShard;
  readonly #sharedData: SharedDataRecovery;
  readonly #routes: RouteResolver;
  readonly #reads: ReadRouter;
  readonly #queues: SessionQueues;
  readonly #frame: SharedLogFrame;
  readonly #loads: SlotLoads;
  readonly #heartbeats: Heartbeats;
  #observer: CommandObserver | null = null;
  #timedFrom = timedFrom(appliedCommands.all, false);
  #openMax: number | null = null;

  constructor(deps: RouterDeps) {
    const { environment, shards, loadStats } = deps;
    this.rejections = deps.rejections;
    this.writeRejection = deps.rejections.of.bind(deps.rejections);
    this.#removal = deps.removal;
    this.#shards = shards;
    this.#system = shards.system;
    this.#sharedData = new SharedDataRecovery(shards.system.replica);
    this.#remoteShards = deps.remoteShards;
    this.#loads = loadStats.loads;
    this.#heartbeats = deps.heartbeats;
    this.#relay = deps.keyRelay;
    this.map = deps.slotMap;
    this.map.onOnly = () => (this.isSharded = this.map.only === null);
    this.map.onOnly();
    const { migrationPauses: pauses, gateway } = deps.transactions;
    this.search = new SearchGateway({ ...deps, pauses, atomicReads: gateway.atomicReads });
    this.#routes = new RouteResolver(this.map);
    this.#reads = new ReadRouter(shards, deps.logs, this.#routes, (read, isLogged) => {
      this.submit(read.command, isLogged, read.database, read.args, read.target, read.sequence);
    });
    this.readContext = this.#reads.leaseContext.bind(this.#reads);
    this.staleContext = this.#reads.staleContext.bind(this.#reads);
    this.isLong = this.#reads.isLong.bind(this.#reads);
    this.#frame = new SharedLogFrame({
      replicas: shards,
      logSpaceBytes: () => deps.logSpace.ownBytes,
      logPendingBytes: () => deps.wal.pendingBytes,
      reroute: (batch) => this.#queues.reroute(batch),
    });
    const dispatcher = new QueueDispatcher(deps, this.map, this.#routes, this.#frame);
    this.pipelines = dispatcher.pipelines;
    this.#queues = new SessionQueues(dispatcher, environment.clock);
  }

  // ---- Reads that run immediately

  leaseReadTime(): ReadTime | null {
    const { only } = this.map;
    if (only !== null) return only.replica.leaseReadTime();
    for (const { replica } of this.#shards.values()) {
      const time = replica.leaseReadTime();
      if (time !== null) return time;
    }
    return null;
  }

  localReadTime(): ReadTime {
    return (this.map.only ?? this.#system).replica.localReadTime();
  }

  get hasColdValues(): boolean {
    const { only } = this.map;
    if (only !== null) return only.replica.keyspace.hasColdValues;
    for (const { replica } of this.#shards.values()) {
      if (replica.keyspace.hasColdValues) return true;
    }
    return false;
  }

  fetch(need: KeyRequirements, database: number, args: Args): Promise<unknown> | null {
    return fetchKeys(this.map, need, database, args);
  }

  get isCacheFull(): boolean {
    return this.#system.memory.cache?.isFull === true;
  }

  waitForCacheSpace(need: KeyRequirements, database: number, args: Args): Promise<void> | null {
    const bytes = this.isCacheFull ? coldBytesOf(this.map, need, database, args) : 0;
    return bytes === 0 ? null : this.#system.memory.cache!.waitForSpace(bytes);
  }

  localContext(database: number, slot?: number): CommandContext {
    const { only } = this.map;
    const isRouted = only === null && slot !== undefined;
    const shard = (isRouted ? this.map.shardAt(slot) : only) ?? this.#system;
    return (database === SYSTEM_DATABASE ? this.#system : shard).replica.localContext(database);
  }

  get signals(): Keyspace["signals"] {
    return this.#system.replica.keyspace.signals;
  }

  get prefetch(): KeyPrefetch | null {
    return this.map.only?.replica.keyspace.prefetch ?? null;
  }

  // ---- Submitting operations

  submit(
    command: DataCommand,
    isWrite: boolean,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void {
    const rejection = this.#removal.error ?? sizeRejectionOfArgs(args);
    if (rejection !== null) {
      target.failReply(sequence, notExecuted(rejection));
      return;
    }
    const { only } = this.map;
    const isSystem = database === SYSTEM_DATABASE;
    if (!isSystem && this.#queues.tryBypass(only)) {
      only!.replica.submit(command, isWrite, database, args, target, sequence);
      return;
    }
    const route = isSystem ? this.#system : (only ?? this.#routes.of(command, args, this.#system));
    const mayReorder = isSystem || target.isUnordered === true;
    const mayUseOtherKeys = only === null && isScripted(command.id);
    if (
      typeof route !== "string" &&
      !mayUseOtherKeys &&
      (mayReorder || this.#queues.trySendNow(route, isWrite, target, sequence))
    ) {
      route.submit(command, isWrite, database, args, target, sequence);
      return;
    }
    this.#queues.enqueue(command, isWrite, database, args, target, sequence);
  }

  batchOf(target: ReplyTarget, sequence: number): Batch | null {
    const { only } = this.map;
    // The session's queue would not know of the appended writes.
    if (!this.#queues.tryBypass(only)) return null;
    const open = only!.replica.openBatch;
    return !open.isFull && open.replyTargets.isLast(target, sequence) ? open : null;
  }

  observeNewest(observer: BatchObserver, target: ReplyTarget, sequence: number): number {
    for (const { id, replica } of this.#shards.values()) {
      if (replica.timing.observeNewest(observer, target, sequence)) return id;
    }
    for (const remote of this.#remoteShards.inUse) {
      if (remote.observeNewest(observer, target, sequence)) return remote.id;
    }
    return 0;
  }

  shardsOf(command: DataCommand, args: Args): readonly number[] {
    const { only } = this.map;
    return only === null ? this.#routes.shardsOf(command, args, this.#system) : [only.id];
  }

  submitLong(
    command: DataCommand,
    mode: RoutedRead["mode"],
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void {
    this.#reads.submitLong({ command, database, args, target, sequence, mode });
  }

  /**
   * Reroutes operations that a shard has returned without running them, because slots have left it.
   */
  reroute(batch: Batch): void {
    this.#queues.reroute(batch);
  }

  recordSlotAccess(slot: number, isCrossSlot: boolean, weight: number): void {
    this.#loads.add(slot, isCrossSlot, weight);
  }

  announceLongWork(): void {
    this.#heartbeats.announceLongWork();
  }

  get isOrderRelaxed(): boolean {
    return this.#queues.isRelaxed;
  }

  set isOrderRelaxed(isRelaxed: boolean) {
    this.#queues.isRelaxed = isRelaxed;
  }

  // ---- Events from the node

  /** Called after a shard has applied entries. Returns whether its slot ownership has changed. */
  onApplied(shard: LocalShard): boolean {
    const hasChanged = this.map.syncWith(shard);
    if (hasChanged) this.observeAll();
    return hasChanged;
  }

  /**
   * Updates the slot map after a status update from a remote shard. See `KvorumNode.onShardStatus`.
   */
  onShardStatus(moved?: MigratedSlots): void {
    if (moved === undefined) this.map.rebuild();
    else this.map.merge(moved);
    this.#queues.dispatchQueued();
  }

  /** Whether any session has queued operations. */
  get hasQueuedOperations(): boolean {
    return this.#queues.hasQueued;
  }

  /** Sends the queued operations that no longer have to wait. Called after replies were written. */
  dispatchQueued(): void {
    if (this.#queues.hasQueued) this.#queues.dispatchQueued();
  }

  tick(): void {
    if (this.isSharded) this.#frame.refresh();
    this.pipelines.tick();
    this.#queues.tick();
  }

  /**
   * Called before each event loop iteration over the replicas.
   *
   * @param isClosing Whether this iteration closes the open batches and writes them to the log.
   * @returns Whether this node is the only member of all its shards, which must then apply their
   *   entries together. See {@link SharedLogFrame}.
   */
  beforeIteration(isClosing: boolean): boolean {
    this.#openMax = null;
    if (isClosing) this.#frame.beforeIteration();
    return this.#frame.isOnlyMember;
  }

  // ---- State of all shards

  setNoTouch(isNoTouch: boolean): void {
    this.isNoTouch = isNoTouch;
    for (const { memory } of this.#shards.values()) memory.access.muted = isNoTouch;
  }

  observe(
    observer: CommandObserver | null,
    listener: ChangeListener | null,
    events: KeyEvents | null,
  ): void {
    this.#relay.listen(listener, events);
    this.#observer = observer;
    this.observeAll();
  }

  hasReplica(slot: number): boolean {
    const endpoint = this.map.only ?? this.map.endpointAt(slot);
    return endpoint !== null && endpoint.replica !== null;
  }

  /**
   * Applies the observer and the access and timing settings to all shards, including added ones.
   */
  observeAll(): void {
    for (const { id, replica, memory } of this.#shards.values()) {
      memory.access.muted = this.isNoTouch;
      replica.state.observe(this.#relay.wrapObserver(id, this.#observer));
      replica.state.timer.timedArgCounts = this.#timedFrom;
    }
  }

  timeAll(isAll: boolean): void {
    this.#timedFrom = timedFrom(appliedCommands.all, isAll);
    this.observeAll();
  }

  get systemIndex(): number {
    const { context } = this.#system.replica.state;
    return this.#sharedData.isKnown || this.#sharedData.check() ? context.systemIndex : -1;
  }

  get pendingBytes(): number {
    let bytes = this.#queues.pendingBytes + this.#remoteShards.pendingBytes;
    for (const { replica, longReads } of this.#shards.values()) {
      bytes += replica.pendingBytes + longReads.pendingBytes;
    }
    return bytes;
  }

  get pendingBytesMax(): number {
    return this.#least(({ memory }) => memory.pendingBytesMax);
  }

  get openMax(): number {
    const { only } = this.map;
    if (only !== null && !this.#queues.hasQueued) {
      return Math.min(only.replica.openMax, only.memory.openMax);
    }
    // This is read for every command, so the minimum over all shards is cached for one iteration.
    this.#openMax ??= this.#leastOpenMax();
    return this.#openMax;
  }

  #leastOpenMax(): number {
    let least = this.#least(({ replica, memory }) => Math.min(replica.openMax, memory.openMax));
    for (const { openMax } of this.#remoteShards.byId.values()) least = Math.min(least, openMax);
    return Math.min(least, this.#queues.openMax(this.#system.replica.conf.voters.length));
  }

  #least(of: (shard: LocalShard) => number): number {
    const { only } = this.map;
    if (only !== null) return of(only);
    let least = Infinity;
    for (const shard of this.#shards.values()) least = Math.min(least, of(shard));
    return least;
  }
}
