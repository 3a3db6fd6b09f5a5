// The root object of one database node. It owns the data directory, the WAL and the local replicas,
// creates the components that work on them, and drives their ticks. Components depend on it through
// narrow `...Owner` interfaces.
import { invariant } from "../base/invariant.ts";
import type { KeySignals } from "../storage/key-signals.ts";
import type { Replica } from "../replica/replica.ts";
import { ReplicaSet } from "../replica/replica-set.ts";
import type { MemberMessage } from "../transport/peer-handler.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";
import type { Wal } from "../wal/wal.ts";
import { ApplyWaiters } from "./apply-waiters.ts";
import { ChangeFeed } from "./changefeed/change-feed.ts";
import type { RetainedChanges } from "./changefeed/retained-changes.ts";
import { Balancer } from "./rebalance/planner/balancing.ts";
import { LoadStats } from "./rebalance/planner/load-stats.ts";
import { stopOnWalFailure } from "./data-dir/log-opening.ts";
import type { FeatureLevel } from "./feature-level.ts";
import { type HeartbeatData, Heartbeats } from "./heartbeats.ts";
import { combineLags } from "./membership/member-lags.ts";
import {
  type NodeEnvironment,
  type NodeOptions,
  type NodeOpenOptions,
  TICK_MS,
} from "./node-environment.ts";
import { type Identity, newIdentity } from "./data-dir/identity.ts";
import type { MembershipHooks, ServerHooks } from "./node-hooks.ts";
import {
  type NodeDirectory,
  openDirectory,
  type RecoveredNode,
  recoverNode,
} from "./node-recovery.ts";
import { Peers } from "./peers.ts";
import { RemoteShards } from "./routing/remote-shards.ts";
import { KeyRelay } from "./pubsub/key-relay.ts";
import { ShardStatusSender } from "./routing/shard-status.ts";
import { Router } from "./routing/router.ts";
import type { Shard } from "./shard.ts";
import { Sharding } from "./rebalance/migration/sharding.ts";
import { SessionEnds } from "./routing/session-ends.ts";
import { ShardSet } from "./shard-set.ts";
import { TransferQueue } from "./catch-up/transfer-queue.ts";
import { stepDownForDisk, stepDownForClock } from "./step-down.ts";
import { Transactions } from "./transactions/transactions.ts";
import { SicknessWatch } from "./sickness/sickness-watch.ts";
import { WatchedDisk } from "./sickness/watched-disk.ts";
import { NodeCorruption } from "./maintenance/node-corruption.ts";

/** A database node. Create one with {@link KvorumNode.open}, and attach it before starting it. */
export class KvorumNode {
  readonly options: NodeOptions;
  readonly identity: Identity;
  /**
   * Describes a member in a message. It is an arrow function because callers pass it on unbound.
   */
  readonly nameOf = (id: number): string => this.#membership.nameOf(id);
  /**
   * Whether the node is about to shut down. Heartbeats report this, so that peers do not transfer
   * leadership to it.
   */
  isEnding = false;
  /** Called when the node starts or stops resting. The node rests only if this is set. */
  onRest: ((isResting: boolean) => void) | null = null;
  /** The features that all members support. The server sets the level from the system data. */
  readonly level: FeatureLevel;
  readonly peers: Peers;
  readonly heartbeats: Heartbeats;
  readonly sickness: SicknessWatch;
  readonly environment: NodeEnvironment;
  readonly replicas: ReplicaSet;
  readonly shardSet: ShardSet;
  readonly shards: ReadonlyMap<number, Shard>;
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
  /** When the node began to recover its data. */
  readonly startedAt: RecoveredNode["startedAt"];
  /** Wakes the clients that are blocked on keys, in any shard. */
  readonly signals: KeySignals;
  /** Limits how many snapshots are sent to other nodes at a time. */
  readonly transferQueue: TransferQueue = new TransferQueue();
  /** The shards that this node reaches through their leaders, because it has no usable replica. */
  readonly remoteShards: RemoteShards;
  /** Relays key changes to nodes that have no replica of the keys' shard. */
  readonly keyRelay: KeyRelay = new KeyRelay(this);
  readonly sessionEnds: SessionEnds = new SessionEnds(this);
  readonly statusSender: ShardStatusSender = new ShardStatusSender(this);
  /** The load statistics of this node and its peers, for the balancer. */
  readonly loadStats: LoadStats = new LoadStats(this);
  /** Lets code wait until a shard has applied certain entries. */
  readonly applyWaiters: ApplyWaiters;
  readonly retainedChanges: RetainedChanges;
  readonly changeFeed: ChangeFeed;
  readonly corruption: NodeCorruption;
  readonly #lock: NodeDirectory["lock"];
  #transport: PeerTransport | null = null;
  #membershipHooks: MembershipHooks | null = null;
  /** Stays null in a node that serves no clients, as in many simulated tests. */
  #server: ServerHooks | null = null;
  readonly #trust: RecoveredNode["trust"];
  /** Whether only a change feed reader releases delayed stream entries. The server sets this. */
  isReleaseTimerOff: () => boolean = () => false;

  private constructor(
    environment: NodeEnvironment & { readonly disk: WatchedDisk },
    directory: NodeDirectory,
    recovered: RecoveredNode,
  ) {
    this.environment = environment;
    this.options = directory.options;
    this.identity = directory.identity;
    this.#lock = directory.lock;
    this.counterBase = recovered.incarnation * 2 ** 20;
    this.startedAt = recovered.startedAt;
    this.level = recovered.level;
    this.wal = recovered.wal;
    this.#trust = recovered.trust;
    this.signals = recovered.signals;
    this.retainedChanges = recovered.retainedChanges;
    this.shards = recovered.shards;
    // The constructor of a component may use only what is assigned above it.
    this.peers = new Peers(this);
    this.applyWaiters = new ApplyWaiters(environment.scheduler);
    this.changeFeed = new ChangeFeed(this);
    this.corruption = new NodeCorruption(this);
    this.remoteShards = new RemoteShards(this);
    this.sickness = new SicknessWatch(this, environment.disk);
    this.heartbeats = this.#newHeartbeats();
    this.replicas = this.#newReplicas(recovered, directory.restarted);
    this.replicas.attach(this.wal);
    this.shardSet = new ShardSet(this, recovered.shards, recovered.reserve);
    for (const loaded of recovered.loaded) this.shardSet.add(loaded);
    this.system = this.shardSet.system;
    this.transactions = new Transactions(this);
    this.router = new Router(this);
    this.sharding = new Sharding(this);
    this.balancer = new Balancer(this);
  }

  #newReplicas({ incarnation, hlc }: RecoveredNode, restarted: boolean): ReplicaSet {
    const { environment } = this;
    return new ReplicaSet({
      hlc,
      clock: environment.clock,
      scheduler: environment.scheduler,
      random: environment.random,
      threads: environment.threads,
      tickMs: TICK_MS,
      incarnation,
      restarted,
      send: (shard, message) => this.peers.sendRaft(shard, message),
      flushMessages: () => {
        this.remoteShards.flush();
        this.keyRelay.flush();
        this.#transport?.flush();
      },
      wakeClients: () => {
        this.router.dispatchQueued();
        this.#server?.wakeClients();
      },
      flushReplies: () => this.#server?.flushReplies(),
      beforeIteration: (isClosing) => this.router.beforeIteration(isClosing),
      onApplied: (replica) => this.#onApplied(replica),
      reroute: (batch) => this.router.reroute(batch),
      handleLeaderRequest: (...request) => this.transactions.onLeaderRequest(...request),
      onLeadership: (replica) => this.#onLeadership(replica),
      onLogFull: (isFull) => this.#onLogFull(isFull),
      onLogFailed: (error) => stopOnWalFailure(error, environment, this.replicas, this.#trust),
      onSnapshotWanted: (shard) => this.shards.get(shard)?.maintenance.saveInBackground(),
      installSnapshot: (replica, metadata) => this.#shardOf(replica).install(metadata),
      sendSnapshot: (replica, request) => this.#shardOf(replica).transfers.sender.start(request),
      bulkWriting: () => this.isSavingSnapshot,
      onTick: () => this.#tick(),
      isIdle: (replica) => replica !== this.system.replica && this.#isIdle(this.#shardOf(replica)),
      mayRest: () => this.#mayRest(),
      onRest: (isResting) => {
        this.shardSet.transferPacer.ignoreDelay();
        this.onRest?.(isResting);
      },
    });
  }

  #newHeartbeats(): Heartbeats {
    const { environment, identity, options } = this;
    return new Heartbeats({
      clock: environment.clock,
      send: (fields) => this.#sendHeartbeat(fields),
      memoryPressurePermille: () => this.#pressurePermille(),
      maxMemoryBytes: () =>
        this.shardSet.cache?.limitBytes ?? this.system.memory.settings.maxMemoryBytes,
      isLogFull: () => this.isLogFull,
      isDiskFull: () => this.shardSet.diskSpace.isFull,
      dataBytes: () => this.shardSet.dataBytesExcept(null),
      shardBytes: () => this.shardSet.ledShardBytes(),
      hasReplica: (node, shard) => this.shardSet.hasReplica(node, shard),
      nodeId: identity.nodeId,
      isOnDisk: options.engine === "disk",
      defersSyncs: options.sync !== "always",
      statelessShards: () => this.corruption.statelessShards,
      capacity: () => this.shardSet.capacity.estimate,
      isShuttingDown: () => this.isEnding,
      isUnfit: (id) => this.sickness.isUnfit(id),
      isLeader: () => this.#ledShards().length > 0,
      isServing: () => this.system.replica.serving,
      lags: () => {
        const isReadReplica = (id: number): boolean => this.failureDomainOf(id).isReplica === true;
        const [led, members] = [this.#ledShards(), this.members()];
        return combineLags(led.map(({ lags }) => lags.listForNodes(members, isReadReplica)));
      },
      stepDownForClock: (offsetMs) => stepDownForClock(this, offsetMs),
      stepDownForDisk: () => stepDownForDisk(this),
      warn: (text, details) => environment.report("warn", text, details),
    });
  }

  #tick(): void {
    if (this.replicas.isResting) this.shardSet.transferPacer.ignoreDelay();
    for (const shard of this.shards.values()) {
      if (this.replicas.isTicked(shard.replica)) shard.tick();
    }
    this.transferQueue.tick();
    if (this.remoteShards.tick()) this.system.replica.onAnswered();
    this.statusSender.tick();
    this.keyRelay.tick();
    this.shardSet.tick();
    this.retainedChanges.tick();
    this.changeFeed.sources.holds.tick();
    this.corruption.scrub?.tick();
    this.transactions.tick();
    this.sessionEnds.tick();
    this.sharding.tick();
    this.loadStats.tick();
    this.balancer.tick();
    this.sickness.tick();
    this.heartbeats.tick();
    this.peers.tick();
    this.router.tick();
    this.#trust.watch(this.system.replica, (id) => this.#transport?.isUp(id) ?? false);
    this.#membership.onTick();
  }

  #pressurePermille(): number {
    return Math.max(...[...this.shards.values()].map(({ memory }) => memory.pressurePermille));
  }

  #shardOf({ options }: Replica): Shard {
    return this.shards.get(options.shard)!;
  }

  #ledShards(): Shard[] {
    return [...this.shards.values()].filter(({ replica }) => replica.isLeader);
  }

  #mayRest(): boolean {
    const { replica } = this.system;
    if (this.onRest === null || !replica.isAlone || replica.isActive || replica.hasWork)
      return false;
    if (!this.#isIdle(this.system) || this.#membership.awaitsTick) return false;
    const isAtRest = (shard: Shard): boolean =>
      shard.replica.state.holdsExpiries
        ? shard.replica.isAlone && this.#isIdle(shard)
        : !this.replicas.isTicked(shard.replica);
    return [...this.shards.values()].every((shard) => shard === this.system || isAtRest(shard));
  }

  #isIdle(shard: Shard): boolean {
    return shard.isIdle && this.sharding.isIdle(shard) && this.transactions.isIdle(shard);
  }

  /** The shard splits that are in progress on this node. */
  get splits(): ShardSet["splits"] {
    return this.shardSet.splits;
  }

  get isLogFull(): boolean {
    return this.router.rejections.isLogFull;
  }

  /**
   * False if the WAL disk is full and cannot hold the snapshots of all shards. The shards share the
   * WAL, so saving only some of them would not shorten it, and would use up the space that it needs
   * to continue.
   */
  get hasSpaceForSnapshots(): boolean {
    if (!this.isLogFull) return true;
    let bytes = 0;
    for (const { maintenance } of this.shards.values()) bytes += maintenance.unsavedBytes;
    return bytes <= this.wal.freeBytes;
  }

  /** Whether any local replica is saving a snapshot. */
  get isSavingSnapshot(): boolean {
    for (const { snapshots } of this.shards.values()) if (snapshots.saving) return true;
    return false;
  }

  /** Connects the node to the peer transport and the membership. */
  attach(transport: PeerTransport, membership: MembershipHooks): void {
    invariant(this.#membershipHooks === null, "the membership attaches only once");
    this.#transport = transport;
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

  get failureDomainOf(): MembershipHooks["failureDomainOf"] {
    return this.#membership.failureDomainOf;
  }

  /** Whether a member is still loading its data after a restart. */
  isStarting(id: number): boolean {
    return this.#membership.starting.has(id);
  }

  /** Whether expiration and eviction are suspended, as they are in a standby cluster. */
  isExpirySuspended(): boolean {
    return this.#server?.isExpirySuspended() ?? false;
  }

  /** Notifies the membership that members, their roles or their connections may have changed. */
  notifyMembership(): void {
    this.#membership.onChange();
  }

  get transport(): PeerTransport | null {
    return this.#transport;
  }

  /**
   * Whether the Raft log counts as containing every entry that this node has ever acknowledged.
   * That is either known, or assumed because of `--accept-loss`.
   */
  get isLogTrusted(): boolean {
    return this.#trust.trusted;
  }

  // ---- peers

  /** Sends a message to a peer. Returns false if there is no connection or its queue is full. */
  send(to: number, message: MemberMessage): boolean {
    return this.#transport?.send(to, message) ?? false;
  }

  /** Returns the IDs of all cluster members, from the system shard's Raft configuration. */
  members(): readonly number[] {
    return [...this.system.replica.members()];
  }

  /**
   * Returns the time since a member's last heartbeat, or -1 if none was ever received. A member
   * that is still loading its data counts as up.
   */
  downtimeMs(id: number): number {
    return this.isStarting(id) ? 0 : this.heartbeats.silentMs(id);
  }

  /** Returns the protocol version of a peer, or 0 if there is no connection to it. */
  versionOf(id: number): number {
    return this.#transport?.versionOf(id) ?? 0;
  }

  /**
   * Updates the routing and the local replicas after the status of another shard has changed.
   *
   * @param moved The migrated slot ranges to merge into the slot map. If absent, the map is
   *   rebuilt.
   */
  onShardStatus(moved?: readonly number[]): void {
    this.router.onShardStatus(moved);
    this.shardSet.reconcile();
  }

  // ---- scheduling and lifecycle

  scheduleIteration(replica?: Replica): void {
    this.replicas.scheduleIteration(replica);
  }

  /** Saves a snapshot of each shard. If one is already being saved, waits for that one instead. */
  async saveSnapshot(): Promise<void> {
    for (const { maintenance } of this.shards.values()) await maintenance.save();
  }

  /**
   * Locks a data directory and recovers the node from it.
   *
   * @param identify Provides the identity if the directory has none yet. It is called while the
   *   lock is held. By default, the node becomes the only member of a new cluster.
   * @param onIdentity Receives the identity before the data is loaded, which can take a long time.
   * @throws DbError with the file and offset if the data is corrupt, `NOT_WRITABLE`,
   *   `OTHER_ENGINE`, or `EBUSY` if another process is using the directory.
   */
  static async open(
    platform: NodeEnvironment,
    requested: NodeOpenOptions,
    identify: () => Promise<Identity> = async () => newIdentity(platform.random),
    onIdentity: (identity: Identity) => void = () => {},
  ): Promise<KvorumNode> {
    const disk = new WatchedDisk(platform.disk, platform.clock, requested.directory);
    const environment = { ...platform, disk };
    const directory = await openDirectory(environment, requested, identify);
    try {
      onIdentity(directory.identity);
      return new KvorumNode(environment, directory, await recoverNode(environment, directory));
    } catch (error) {
      await directory.lock.release();
      throw error;
    }
  }

  /** Starts the ticks. A replica that is the only voter of its shard becomes leader immediately. */
  start(): void {
    this.replicas.start();
    for (const { replica } of this.shards.values()) {
      if (replica.isSoleVoter) replica.elections.campaign();
    }
    this.sharding.checkRecovered();
    this.replicas.scheduleIteration();
  }

  /** Flushes the WAL and releases the directory. No operation may be submitted afterward. */
  async close(): Promise<void> {
    this.replicas.stop();
    this.transactions.commands.close();
    this.changeFeed.close();
    await this.shardSet.close();
    await this.retainedChanges.close();
    try {
      await this.#trust.recordCleanShutdown(await this.wal.close());
    } finally {
      await this.#lock.release();
    }
  }

  // ---- callbacks from the replicas and heartbeats

  #onApplied(replica: Replica): void {
    // A replica can be dropped while the shard's leader is still processing a request.
    if (this.shards.get(replica.options.shard)?.replica !== replica) return;
    const shard = this.#shardOf(replica);
    shard.afterApply();
    this.splits.onApplied(shard);
    if (this.router.onApplied(shard)) this.statusSender.update(shard);
    if (replica === this.system.replica) this.shardSet.refreshPlan();
    this.applyWaiters.onApplied();
  }

  #sendHeartbeat(fields: HeartbeatData): void {
    const transport = this.#transport;
    if (transport === null) return;
    const elections = this.peers.elections.announce(this.shards.values());
    const lagRecipients = new Set(
      this.#ledShards().flatMap(({ replica }) => Array.from(replica.members())),
    ).add(this.system.replica.leader);
    // A node that is waiting for its first snapshot knows the members only from its join reply.
    const hasState = this.system.replica.appliedIndex > 0;
    const health = this.peers.health.takeOutgoing(fields.isBusy);
    for (const id of hasState ? this.members() : transport.peerIds()) {
      if (id === this.identity.nodeId) continue;
      transport.send(id, {
        kind: "nodeHeartbeat",
        nodeId: this.identity.nodeId,
        incarnation: this.replicas.incarnation,
        ...fields,
        // Lags are sent only to the nodes that have replicas of the shards that this node leads,
        // and to the system shard's leader, which reports the status of the cluster.
        lags: lagRecipients.has(id) ? fields.lags : [],
        elections,
        validUpdates: this.statusSender.validStatusesFor(id),
        isUpdateMissing: this.remoteShards.takeResendRequest(id),
        vitals: this.sickness.vitalsFor(id),
        health,
        address: undefined,
        release: "",
      });
    }
    if (fields.isBusy) transport.flush();
  }

  #onLeadership(replica: Replica): void {
    const { term, leader, serving } = replica;
    const fields = { shard: replica.options.shard, term, leader, serving };
    this.environment.report("info", "leadership changed", fields);
    this.peers.elections.collect(replica);
    this.remoteShards.removeUnneeded();
    if (this.router.hasQueuedOperations) replica.onAnswered();
    this.statusSender.update(this.#shardOf(replica));
    this.notifyMembership();
  }

  #onLogFull(isFull: boolean): void {
    this.router.rejections.isLogFull = isFull;
    this.retainedChanges.onLogFull(isFull);
    for (const { maintenance } of this.shards.values()) maintenance.isIdle = false;
    this.replicas.tickAll();
    if (isFull) this.environment.report("error", "disk full: this node cannot store writes", {});
    else this.environment.report("info", "disk space available: writes resumed", {});
  }
}
