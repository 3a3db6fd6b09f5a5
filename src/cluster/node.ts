// The root object of one database node. It owns the data directory, the WAL and the local replicas,
// creates the components that work on them, and drives their ticks. No component receives the node.
// Each gets its collaborators, and reports to later components through the callbacks given here.
import { Wakeup } from "../base/wakeups.ts";
import { DbError } from "../base/errors.ts";
import { LATEST_LEVEL, LEVEL_NAME, semanticsAt } from "../base/features.ts";
import { readSystemValue } from "../commands/internal/system.ts";
import { invariant } from "../base/invariant.ts";
import type { KeySignals } from "../storage/key-signals.ts";
import type { ClusterClock } from "../replica/cluster-clock.ts";
import type { Replica } from "../replica/replica.ts";
import { ReplicaSet } from "../replica/replica-set.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";
import type { Wal } from "../wal/wal.ts";
import { wakeSubscribers } from "./apply-subscribers.ts";
import { ApplyWaiters } from "./apply-waiters.ts";
import { ChangeFeed } from "./changefeed/change-feed.ts";
import type { RetainedChanges } from "./changefeed/retained-changes.ts";
import { Balancer } from "./rebalance/planner/balancing.ts";
import { LoadStats } from "./rebalance/planner/load-stats.ts";
import { stopOnWalFailure } from "./data-dir/log-opening.ts";
import { FeatureLevel } from "./feature-level.ts";
import { Heartbeats } from "./heartbeats.ts";
import { type NodeEnvironment, type NodeOptions, TICK_MS } from "./node-environment.ts";
import type { Identity } from "./data-dir/identity.ts";
import type { MembershipHooks, ServerHooks } from "./node-hooks.ts";
import type { NodeDirectory, RecoveredNode } from "./node-recovery.ts";
import { Peers } from "./peers.ts";
import { RemoteShards } from "./routing/remote-shards.ts";
import { KeyRelay } from "./pubsub/key-relay.ts";
import { ShardStatusSender } from "./routing/shard-status.ts";
import { Router } from "./routing/router.ts";
import { Shard } from "./shard.ts";
import { Sharding } from "./rebalance/migration/sharding.ts";
import { SessionEnds } from "./routing/session-ends.ts";
import { ShardSet } from "./shard-set.ts";
import { TransferQueue } from "./catch-up/transfer-queue.ts";
import { StepDown } from "./step-down.ts";
import { Transactions } from "./transactions/transactions.ts";
import { SicknessWatch } from "./sickness/sickness-watch.ts";
import type { WatchedDisk } from "./sickness/watched-disk.ts";
import { NodeCorruption } from "./maintenance/node-corruption.ts";
import { accessLeaseOf } from "./access-lease-inputs.ts";
import { Cuts } from "./backup/cut.ts";
import { TransferPacer } from "./catch-up/transfer-pacer.ts";
import { WalRetention } from "./catch-up/wal-retention.ts";
import { ChangeSources } from "./changefeed/change-sources.ts";
import type { LoadedShard } from "./data-dir/load-shard.ts";
import type { LocalShards } from "./local-shards.ts";
import { LocalStatus } from "./local-status.ts";
import { InheritedFilesGc } from "./maintenance/inherited-files-gc.ts";
import { ValueCache } from "./maintenance/value-cache.ts";
import { MemberDirectory, type MembershipOptions } from "./membership/member-directory.ts";
import type { MemberListCache } from "./membership/member-list-cache.ts";
import { QuorumChecks } from "./membership/quorum-checks.ts";
import { RemovalState } from "./membership/removal-state.ts";
import { Quiescence } from "./quiescence.ts";
import { LargeGathers } from "./rebalance/colocation/large-gathers.ts";
import { SlotMeter } from "./rebalance/colocation/slot-sizes.ts";
import { AbandonRequests } from "./rebalance/migration/abandon-request.ts";
import { MigrationSources } from "./rebalance/migration/migration-sources.ts";
import { RestartFence } from "./rebalance/migration/restart-fence.ts";
import { ShardRecoveries } from "./rebalance/migration/shard-recoveries.ts";
import { CapacityGuard } from "./rebalance/placement/capacity-guard.ts";
import { PlanWriter } from "./rebalance/plan-writer.ts";
import { CapacityThrottle } from "./rebalance/planner/capacity-throttle.ts";
import { CrossShardPolicy } from "./rebalance/planner/cross-shard-policy.ts";
import { JoiningNodes } from "./rebalance/planner/joining-nodes.ts";
import { ShardingPolicy } from "./rebalance/planner/sharding-policy.ts";
import { LocalSplits } from "./rebalance/split/local-splits.ts";
import { SplitProposals } from "./rebalance/split/split-proposals.ts";
import { Capacity } from "./resources/capacity.ts";
import { LogSpace } from "./resources/log-space.ts";
import { DiskSpace } from "./resources/disk-space.ts";
import { TokenMemoryLimit } from "./resources/token-memory-limit.ts";
import { ForwardSender } from "./routing/forward-sender.ts";
import { LeaderQueries } from "./routing/leader-queries.ts";
import { ShardEndpoints } from "./routing/shard-endpoints.ts";
import { LeaderSearches } from "./search/leader-searches.ts";
import { SlotMap } from "./routing/slot-map.ts";
import { sizeRejectionOfArgs, WriteRejections } from "./routing/write-rejections.ts";
import { NodeSearch } from "./search/node-search.ts";
import { ShardLogs } from "./transactions/shard-logs.ts";

/** A database node. `ClusterNode` creates it, and attaches the membership before starting it. */
export class KvorumNode {
  readonly options: NodeOptions;
  readonly identity: Identity;
  /** Called when the node starts or stops resting. The node rests only if this is set. */
  onRest: ((isResting: boolean) => void) | null = null;
  /** The features that all members support. */
  readonly level: FeatureLevel;
  readonly peers: Peers;
  readonly heartbeats: Heartbeats;
  readonly sickness: SicknessWatch;
  readonly environment: NodeEnvironment & { readonly clock: ClusterClock };
  readonly replicas: ReplicaSet;
  readonly shardSet: ShardSet;
  readonly shards: LocalShards<Shard>;
  /** The system shard, which stores the data that all nodes share: users, settings and members. */
  readonly system: Shard;
  readonly router: Router;
  readonly transactions: Transactions;
  readonly sharding: Sharding;
  readonly balancer: Balancer;
  readonly wal: Wal;
  /**
   * The starting value of this run's request and stream counters. It is random for each run, so
   * that a late reply to an earlier run cannot be mistaken for a reply to this one.
   */
  readonly counterBase: number;
  /** Wakes the clients that are blocked on keys, in any shard. */
  readonly signals: KeySignals;
  /** Limits how many snapshots are sent to other nodes at a time. */
  readonly transferQueue: TransferQueue = new TransferQueue();
  /** The shards that this node reaches through their leaders, because it has no usable replica. */
  readonly remoteShards: RemoteShards;
  /** Relays key changes to nodes that have no replica of the keys' shard. */
  readonly keyRelay: KeyRelay;
  readonly sessionEnds: SessionEnds;
  readonly statusSender: ShardStatusSender;
  /** The load statistics of this node and its peers, for the balancer. */
  readonly loadStats: LoadStats;
  /** Lets code wait until a shard has applied certain entries. */
  readonly applyWaiters: ApplyWaiters;
  readonly retainedChanges: RetainedChanges;
  readonly changeFeed: ChangeFeed;
  readonly corruption: NodeCorruption;
  readonly cache: ValueCache | null;
  readonly diskSpace: DiskSpace;
  readonly logSpace: LogSpace;
  readonly capacity: Capacity;
  readonly tokens: TokenMemoryLimit;
  readonly search: NodeSearch;
  readonly localStatus: LocalStatus;
  readonly transferPacer: TransferPacer;
  readonly walRetention: WalRetention;
  readonly splits: LocalSplits;
  readonly forwards: ForwardSender;
  readonly endpoints: ShardEndpoints;
  readonly migrationSources: MigrationSources;
  readonly inheritedFiles: InheritedFilesGc;
  readonly quorum: QuorumChecks;
  readonly policy: ShardingPolicy;
  readonly guard: CapacityGuard;
  readonly planWriter: PlanWriter;
  readonly crossShard: CrossShardPolicy;
  readonly cuts: Cuts;
  readonly memberDirectory: MemberDirectory;
  readonly abandonRequests: AbandonRequests;
  readonly #stepDown: StepDown;
  readonly #lock: NodeDirectory["lock"];
  readonly transport: PeerTransport;
  #membershipHooks: MembershipHooks | null = null;
  /** Stays null in a node that serves no clients, as in many simulated tests. */
  #server: ServerHooks | null = null;
  readonly #trust: RecoveredNode["trust"];
  /** Whether only a change feed reader releases delayed stream entries. The server sets this. */
  isReleaseTimerOff: () => boolean = () => false;

  /** Constructs the components in dependency order, which the compiler checks. */
  // oxfmt-ignore
  constructor(
    environment: NodeEnvironment & { readonly clock: ClusterClock; readonly disk: WatchedDisk },
    directory: NodeDirectory,
    recovered: RecoveredNode,
    transport: PeerTransport,
    addresses: MemberListCache,
    membership: MembershipOptions,
  ) {
    const { options, identity } = directory;
    const { hlc, wal, signals, shards, loader, retainedChanges, startedAt } = recovered;
    const [{ clock }, { nodeId }] = [environment, identity];
    this.transport = transport;
    this.environment = environment;
    this.options = options;
    this.identity = identity;
    this.#lock = directory.lock;
    const counterBase = (this.counterBase = recovered.incarnation * 2 ** 20);
    const level = (this.level = new FeatureLevel((reached) => this.#useLevel(reached)));
    this.wal = wal;
    this.#trust = recovered.trust;
    this.signals = signals;
    this.retainedChanges = retainedChanges;
    this.shards = shards;

    // Members and the resources of this node.
    const replicas = (this.replicas = this.#newReplicas(recovered, directory.restarted));
    transport.caller = replicas.round;
    const isFounder = !directory.restarted && identity.firstVoters.includes(nodeId);
    if (isFounder) level.observe(LATEST_LEVEL);
    const applyWaiters = (this.applyWaiters = new ApplyWaiters(environment.scheduler));
    const removal = new RemovalState(environment, identity, options, membership.rejoins);
    const members = new MemberDirectory(
      { clock, identity, transport, shards, removal },
      addresses, membership,
    );
    this.memberDirectory = members;
    // What most components use. The type of a constructor selects what it may see of this.
    const base = {
      environment, identity, nodeId, options, level, counterBase, startedAt, hlc, wal, signals,
      transport, replicas, shards, members, applyWaiters,
    };
    const cache = (this.cache =
      options.engine === "disk" ? new ValueCache(environment, options, shards) : null);
    const diskSpace = (this.diskSpace = new DiskSpace({ ...base, cache }, recovered.reserve));
    const logSpace = (this.logSpace = new LogSpace({ clock, nodeId, wal, replicas, diskSpace }));
    environment.disk.mayGrow = (bytes) => logSpace.takeForOtherFile(bytes);
    const capacity = (this.capacity = new Capacity({ ...base, cache, diskSpace }));
    const tokens = (this.tokens = new TokenMemoryLimit(shards));
    const search = (this.search = new NodeSearch(environment, () => shards.system.memory));
    const localStatus = (this.localStatus = new LocalStatus({
      ...base, cache, diskSpace, logSpace, capacity, search,
    }));
    const heartbeats = (this.heartbeats = new Heartbeats(clock, members.starting, localStatus, {
      send: (fields) => this.peers.sendHeartbeat(fields),
      onPeerLimit: () => replicas.all.forEach(({ wakeups }) => wakeups.raise(Wakeup.memory)),
      warn: (text, details) => environment.report("warn", text, details),
    }));
    const sickness = (this.sickness = new SicknessWatch(
      { ...base, diskSpace, heartbeats },
      environment.disk,
    ));
    this.#stepDown = new StepDown({ ...base, diskSpace, heartbeats, sickness });

    // The ways to reach a shard.
    const forwards = (this.forwards = new ForwardSender(hlc, transport));
    const remoteShards = (this.remoteShards = new RemoteShards({
      ...base, forwards,
      reroute: (batch) => this.router.reroute(batch),
      onShardStatus: (moved) => {
        this.router.onShardStatus(moved);
        this.shardSet.reconcile();
      },
    }));
    const endpoints = (this.endpoints = new ShardEndpoints(shards, remoteShards));
    const slotMap = new SlotMap(shards, remoteShards.byId);
    const keyRelay = (this.keyRelay = new KeyRelay({
      ...base, remoteShards, slotMap,
      onWatchersChanged: () => this.router.observeAll(),
    }));
    const logs = new ShardLogs(
      endpoints, replicas.identities, clock, sizeRejectionOfArgs, keyRelay,
    );

    // The local replicas. No constructor above may read `shards`, which is empty until here.
    const transferPacer = (this.transferPacer = new TransferPacer(
      environment, shards, () => heartbeats.usage()?.commandsPerSecond ?? 0,
    ));
    const walRetention = (this.walRetention = new WalRetention(environment, wal, shards));
    const corruption = (this.corruption = new NodeCorruption({ ...base, heartbeats }));
    const splits = (this.splits = new LocalSplits({
      ...base, transferPacer, walRetention,
      prepareSplitTargets: (origins) => this.shardSet.prepareSplitTargets(origins),
    }));
    const migrationSources = (this.migrationSources = new MigrationSources(
      shards, endpoints, slotMap, logs,
    ));
    const inheritedFiles = (this.inheritedFiles = new InheritedFilesGc({
      ...base, diskSpace, splits, migrationSources,
    }));
    const newShard = (loaded: LoadedShard): Shard => {
      const shard = new Shard(
        {
          ...base, retainedChanges, loader, cache, diskSpace, logSpace, heartbeats, sickness,
          search, transferPacer, corruption, splits, forwards, remoteShards, inheritedFiles,
          transferQueue: this.transferQueue,
          isStandby: () => this.#server?.isStandby() ?? false,
          isExpirySuspended: () => this.#server?.isExpirySuspended() ?? false,
          isReleaseTimerOff: () => this.isReleaseTimerOff(),
        },
        loaded,
      );
      shards.set(shard.id, shard);
      replicas.add(shard.replica);
      return shard;
    };
    for (const loaded of recovered.loaded) newShard(loaded);
    this.system = shards.system;
    slotMap.load();

    // The placement plan and the balancer.
    const loadStats = (this.loadStats = new LoadStats({
      ...base, capacity, heartbeats, remoteShards, slotMap, migrationSources,
    }));
    const leaderQueries = new LeaderQueries(base);
    const quorum = (this.quorum = new QuorumChecks({ ...base, heartbeats, remoteShards, slotMap }));
    const policy = (this.policy = new ShardingPolicy({ ...base, logs, loadStats }));
    const guard = (this.guard = new CapacityGuard({
      ...base, cache, capacity, heartbeats, sickness, slotMap, loadStats,
      memory: this.system.memory,
    }));
    const joining = new JoiningNodes({ ...base, loadStats, quorum, policy });
    const planWriter = (this.planWriter = new PlanWriter({
      ...base, logs, policy, guard, joining,
    }));
    const meter = new SlotMeter({ ...base, slotMap, loadStats, leaderQueries });
    const gathers = new LargeGathers({
      ...base, slotMap, loadStats, policy, guard, planWriter, meter,
    });
    const crossShard = (this.crossShard = new CrossShardPolicy({
      ...base, loadStats, policy, guard, planWriter, meter,
    }));
    const throttle = new CapacityThrottle({ ...base, cache, heartbeats, policy });
    this.balancer = new Balancer({
      ...base, slotMap, loadStats, policy, guard, joining, planWriter, gathers, crossShard,
      throttle,
      systemReplica: this.system.replica,
    });
    this.abandonRequests = new AbandonRequests({ ...base, remoteShards, quorum });

    // Operations, and the work that carries out the plan.
    const searches = new LeaderSearches({ ...base, search });
    const transactions = (this.transactions = new Transactions({
      ...base, slotMap, logs, migrationSources, logSpace, loadStats, leaderQueries, searches,
    }));
    const rejections = new WriteRejections({ ...base, removal, diskSpace, heartbeats, search });
    const router = (this.router = new Router({
      ...base, removal, heartbeats, remoteShards, slotMap, keyRelay, rejections, logs, transactions,
      loadStats, gathers, logSpace, searches,
    }));
    this.sessionEnds = new SessionEnds({ ...base, remoteShards, logs });
    const fence = new RestartFence(replicas, logs);
    const shardSet = (this.shardSet = new ShardSet({
      ...base, retainedChanges, loader, diskSpace, splits, remoteShards, router, fence, newShard,
    }));
    const recoveries = new ShardRecoveries({ ...base, slotMap, logs, planWriter, shardSet });
    const splitProposals = new SplitProposals({ ...base, splits });
    this.sharding = new Sharding({
      ...base, heartbeats, remoteShards, endpoints, slotMap, rejections, logs, migrationSources,
      transactions, policy, guard, joining, planWriter, fence, recoveries, splitProposals,
    });

    // The change feed, and the messages of peers.
    const cuts = (this.cuts = new Cuts({ ...base, remoteShards, logs }));
    const changeSources = new ChangeSources({
      ...base, retainedChanges, diskSpace, heartbeats, remoteShards,
    });
    this.changeFeed = new ChangeFeed({
      ...base, retainedChanges, slotMap, logs, cuts, changeSources,
    });
    const statusSender = (this.statusSender = new ShardStatusSender({ ...base, migrationSources }));
    const accessLease = accessLeaseOf(clock, nodeId, counterBase, transport, shards, router);
    const quiescence = new Quiescence(base);
    this.peers = new Peers({
      ...base, tokens, heartbeats, sickness, corruption, splits, remoteShards, keyRelay, loadStats,
      leaderQueries, router, statusSender, changeSources, accessLease, quiescence, logSpace,
      onConnectionChanged: () => this.#membership.onChange(),
    });
  }

  #newReplicas({ incarnation, hlc, wal }: RecoveredNode, restarted: boolean): ReplicaSet {
    const { environment } = this;
    return new ReplicaSet({
      hlc,
      wal,
      clock: environment.clock,
      scheduler: environment.scheduler,
      random: environment.random,
      threads: environment.threads,
      tickMs: TICK_MS,
      incarnation,
      restarted,
      events: {
        send: (shard, message) => this.peers.sendRaft(shard, message),
        onApplied: (replica) => wakeSubscribers(this, replica),
        reroute: (batch) => this.router.reroute(batch),
        handleLeaderRequest: (...request) => this.transactions.onLeaderRequest(...request),
        onLeadership: (replica) => this.#onLeadership(replica),
      },
      onTick: () => this.#tick(),
      isIdle: (replica) => replica !== this.system.replica && this.#isIdle(this.#shardOf(replica)),
      mayRest: () => this.#mayRest(),
      onRest: (isResting) => {
        this.transferPacer.ignoreDelay();
        this.onRest?.(isResting);
      },
    });
  }

  /** Writes the formats of a level from now on, and rejects peers that do not support it. */
  #useLevel(level: number): void {
    if (level > LATEST_LEVEL) {
      const text = `a newer release has raised the feature level to ${level}. Start that release`;
      return this.environment.onFatal(new DbError("BAD_ENTRY", text, { known: LATEST_LEVEL }));
    }
    this.transport.requireVersion(level);
    this.replicas.semantics = semanticsAt(level);
    this.environment.report("info", "feature level in effect", { clusterLevel: level });
  }

  #tick(): void {
    // The server may need a quorum to load the system data, and a quorum may need the level.
    if (!this.level.isKnown)
      this.level.observe(Number(readSystemValue(this.system.replica.keyspace, LEVEL_NAME) ?? 0));
    if (this.replicas.ticker.isResting) this.transferPacer.ignoreDelay();
    for (const shard of this.shards.values()) {
      if (this.replicas.ticker.isTicked(shard.replica)) shard.tick();
    }
    this.transferQueue.tick();
    if (this.remoteShards.tick()) this.system.replica.onAnswered();
    this.statusSender.tick();
    this.keyRelay.tick();
    this.transferPacer.tick();
    this.walRetention.tick();
    this.diskSpace.tick();
    this.logSpace.tick();
    this.inheritedFiles.tick();
    this.capacity.tick();
    this.shardSet.reconcile();
    this.splits.tick();
    this.retainedChanges.tick();
    this.changeFeed.sources.holds.tick();
    this.corruption.scrub?.tick();
    this.transactions.tick();
    this.sessionEnds.tick();
    this.sharding.tick();
    this.loadStats.tick();
    this.balancer.tick();
    this.sickness.tick();
    this.heartbeats.tick(this.#stepDown);
    if (this.logSpace.isReportDue) this.heartbeats.sendNow();
    this.peers.tick();
    this.router.tick();
    this.#trust.watch(this.system.replica, (id) => this.transport.isUp(id));
    this.#membership.onTick();
  }

  #shardOf({ options }: Replica): Shard {
    return this.shards.get(options.shard)!;
  }

  #mayRest(): boolean {
    const { replica } = this.system;
    if (this.onRest === null || !replica.isAlone || replica.isActive || replica.hasWork)
      return false;
    if (!this.#isIdle(this.system) || this.#membership.awaitsTick) return false;
    const isAtRest = (shard: Shard): boolean =>
      shard.replica.state.holdsExpiries
        ? shard.replica.isAlone && this.#isIdle(shard)
        : !this.replicas.ticker.isTicked(shard.replica);
    return [...this.shards.values()].every((shard) => shard === this.system || isAtRest(shard));
  }

  #isIdle(shard: Shard): boolean {
    return shard.isIdle && this.sharding.isIdle(shard) && this.transactions.isIdle(shard);
  }

  /** Connects the node to the membership. */
  attach(membership: MembershipHooks): void {
    invariant(this.#membershipHooks === null, "the membership attaches only once");
    this.#membershipHooks = membership;
  }

  /** Connects the node to the server that handles its clients. */
  attachServer(server: ServerHooks): void {
    invariant(this.#server === null, "the server attaches only once");
    this.#server = server;
  }

  get #membership(): MembershipHooks {
    invariant(this.#membershipHooks !== null, "the membership attaches before the node is used");
    return this.#membershipHooks;
  }

  /** See {@link LocalStatus.isShuttingDown}. */
  get isEnding(): boolean {
    return this.localStatus.isShuttingDown;
  }

  set isEnding(isEnding: boolean) {
    this.localStatus.isShuttingDown = isEnding;
  }

  /** Returns the IDs of all cluster members. */
  members(): readonly number[] {
    return this.memberDirectory.ids();
  }

  // ---- scheduling and lifecycle

  scheduleIteration(replica?: Replica): void {
    this.replicas.round.schedule(replica);
  }

  /** Saves a snapshot of each shard. If one is already being saved, waits for that one instead. */
  async saveSnapshot(): Promise<void> {
    for (const { maintenance } of this.shards.values()) await maintenance.save();
  }

  /** Starts the ticks. A replica that is the only voter of its shard becomes leader immediately. */
  start(): void {
    const { router, shards, environment } = this;
    this.replicas.round.start({
      router,
      shards,
      senders: [this.remoteShards, this.keyRelay, this.transport],
      wakeClients: () => {
        router.dispatchQueued();
        this.#server?.wakeClients();
      },
      flushReplies: (mayKeep) => this.#server?.flushReplies(mayKeep) === true,
      onFull: (isFull) => this.#onLogFull(isFull),
      onFailed: (error) => stopOnWalFailure(error, environment, this.replicas, this.#trust),
      onSnapshotWanted: (shard) => shards.get(shard)?.maintenance.saveInBackground(),
    });
    for (const { replica } of this.shards.values()) {
      if (replica.isSoleVoter) replica.elections.campaign();
    }
    this.sharding.checkRecovered();
    this.replicas.round.schedule();
  }

  /** Flushes the WAL and releases the directory. No operation may be submitted afterward. */
  async close(): Promise<void> {
    this.replicas.stop();
    this.transactions.commands.close();
    this.router.search.leader.isClosed = true;
    this.changeFeed.close();
    await this.shardSet.close();
    await this.retainedChanges.close();
    try {
      await this.#trust.recordCleanShutdown(await this.wal.close());
    } finally {
      await this.#lock.release();
    }
  }

  // ---- callbacks from the replicas

  #onLeadership(replica: Replica): void {
    const { term, leader, serving } = replica;
    const fields = { shard: replica.options.shard, term, leader, serving };
    this.environment.report("info", "leadership changed", fields);
    this.peers.elections.collect(replica);
    this.remoteShards.removeUnneeded();
    if (this.router.hasQueuedOperations) replica.onAnswered();
    this.statusSender.update(this.#shardOf(replica));
    this.#membership.onChange();
  }

  #onLogFull(isFull: boolean): void {
    this.diskSpace.isLogFull = isFull;
    this.retainedChanges.onLogFull(isFull);
    for (const { maintenance } of this.shards.values()) maintenance.isIdle = false;
    this.replicas.ticker.tickAll();
    if (isFull) this.environment.report("error", "disk full: this node cannot store writes", {});
    else this.environment.report("info", "disk space available: writes resumed", {});
  }
}
