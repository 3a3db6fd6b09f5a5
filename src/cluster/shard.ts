// The local replica of one shard, together with the components that serve only that replica:
// forwarding, expiration, memory limits, snapshots, snapshot transfers and maintenance.
import { levelSupports } from "../base/features.ts";
import { viewOf } from "../base/bytes.ts";
import { invariant } from "../base/invariant.ts";
import type { DataCommand } from "../commands/command.ts";
import { appliedCommands } from "../commands/internal/applied-commands.ts";
import type { ValueFiles } from "../storage/disk/value-files.ts";
import type { SnapshotMetadata } from "../raft/types.ts";
import type { Applier, ShardState } from "../replica/apply/applier.ts";
import { Expirer } from "../replica/expiry/expirer.ts";
import { Releaser } from "../replica/expiry/releaser.ts";
import { ForwardReceiver } from "../replica/forwarding/forward-receiver.ts";
import { LongReads } from "../replica/reads/long-reads.ts";
import { Replica } from "../replica/replica.ts";
import type { ReplyTarget } from "../replica/reply-target.ts";
import type { Args } from "../resp/args.ts";
import { type SnapshotHost, SnapshotManager } from "../replica/snapshots/snapshot-manager.ts";
import { MemberLags } from "./membership/member-lags.ts";
import { MemoryLimit } from "./resources/memory-limit.ts";
import { TICK_MS } from "./node-environment.ts";
import { bytesOf, type LoadedShard, newApplier } from "./data-dir/load-shard.ts";
import type { ShardEndpoint } from "./routing/shard-endpoint.ts";
import { SnapshotTransfers } from "./catch-up/snapshot-transfers.ts";
import { ShardMaintenance } from "./maintenance/shard-maintenance.ts";
import { SkippedEntries } from "./maintenance/skipped-entries.ts";
import { ValueLogMaintenance } from "./maintenance/value-log-maintenance.ts";
import { isLeaderRequest } from "../commands/internal/leader-requests.ts";
import { encodedOperation } from "../commands/internal/operation.ts";
import type { KvorumNode } from "./node.ts";

export class Shard implements ShardEndpoint {
  readonly id: number;
  readonly origin: LoadedShard["origin"];
  readonly replica: Replica;
  /**
   * Sends operations to the shard's leader on another node. `receiver` handles the other direction.
   */
  readonly forwarder: ReturnType<KvorumNode["remoteShards"]["forwarderOf"]>;
  readonly receiver: ForwardReceiver;
  /** Proposes the deletion of expired keys and fields. */
  readonly expirer: Expirer;
  readonly #releaser: Releaser;
  readonly longReads: LongReads;
  readonly memory: MemoryLimit;
  readonly lags: MemberLags;
  readonly snapshots: SnapshotManager;
  readonly maintenance: ShardMaintenance;
  readonly transfers: SnapshotTransfers;
  readonly skipped: SkippedEntries;
  /**
   * The value log, which holds the values that are offloaded to disk. Null if the replica has none.
   */
  readonly values: ValueFiles | null;
  readonly valueMaintenance: ValueLogMaintenance | null;
  readonly #node: KvorumNode;

  /**
   * How far this replica's log lags behind its leader. It is 0 on a leader that is serving, and
   * `Infinity` if it is unknown or the replica has discarded its state.
   */
  get stalenessMs(): number {
    const { serving, isStateLost, leader } = this.replica;
    if (isStateLost) return Infinity;
    return serving ? 0 : this.#node.heartbeats.stalenessMs(leader);
  }

  /**
   * An upper bound on the age of the applied data, for stale reads. Unlike {@link stalenessMs}, it
   * allows for a leader that has been replaced, and for entries that are not applied yet.
   */
  get dataAgeMs(): number {
    const { replica } = this;
    const { state, serving, leaseExpiry } = replica;
    const { clock } = this.#node.environment;
    if (serving) return replica.hasOneVoter ? 0 : leaseExpiry.expiredForMs(clock.monotonicMs());
    // A former leader of this shard keeps reporting the lags of the other shards that it leads.
    const ageMs = Math.max(this.stalenessMs, replica.leaderSilentMs);
    if (state.appliedIndex >= replica.commitIndex) return ageMs;
    const appliedAtMs = state.hlcMs || state.timeMs;
    return Math.max(ageMs, clock.wallMs() - appliedAtMs);
  }

  constructor(node: KvorumNode, loaded: LoadedShard) {
    const { origin, initial, store, file, values, loadedAt } = loaded;
    const { id } = origin;
    this.values = values;
    this.#node = node;
    this.id = id;
    this.origin = origin;
    const { environment, replicas, options } = node;
    const { clock, scheduler } = environment;
    this.forwarder = node.remoteShards.forwarderOf(id);
    this.receiver = new ForwardReceiver(
      {
        respond: (to, request, result) =>
          node.peers.sendReply(to, request, result, this.replica.leader),
        supportsParts: (to) => node.peers.acceptsParts(to),
        sendKeepalive: (to, sessions) => node.peers.sendKeepalive(id, to, sessions),
      },
      (bytes, target, request) => this.longReads.trySubmitEncoded(bytes, target, request),
      (...timed) => node.peers.onForwardTimed?.(...timed),
    );
    this.replica = this.#newReplica(loaded);
    this.expirer = new Expirer(this.replica, {
      scheduler,
      sessionId: replicas.identities.allocateForReplica("expirer", id),
      isSuspended: () => node.isExpirySuspended(),
      maySleep: () => node.level.supports("clockOnDemand"),
    });
    this.#releaser = new Releaser(this.replica, {
      scheduler,
      sessionId: replicas.identities.allocateForReplica("releaser", id),
      tickMs: TICK_MS,
      isSuspended: () => node.isExpirySuspended() || node.isReleaseTimerOff(),
    });
    this.longReads = new LongReads(this.replica, environment, appliedCommands);
    this.memory = new MemoryLimit(node, this);
    const { memory } = this;
    this.lags = new MemberLags(this.replica, clock, () => memory.dataBytes, loadedAt.monotonicMs);
    const valuesBytesMin = options.snapshotLogBytes / 2;
    this.snapshots = new SnapshotManager(
      this.replica,
      store,
      this.#snapshotHost(),
      clock,
      file,
      values,
      valuesBytesMin,
    );
    this.maintenance = new ShardMaintenance(node, this, bytesOf(initial.entries));
    this.transfers = this.#newTransfers(store);
    this.skipped = new SkippedEntries(node, this, store.directory, loaded.skips);
    this.valueMaintenance = values === null ? null : new ValueLogMaintenance(values, this, node);
  }

  // ---- operations

  get epoch(): number {
    return this.replica.epoch;
  }

  get waitReason(): ShardEndpoint["waitReason"] {
    return this.replica.waitReason;
  }

  submit(
    command: DataCommand,
    isWrite: boolean,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void {
    const { replica } = this;
    if (!replica.serving || !isLeaderRequest(command.id)) {
      replica.submit(command, isWrite, database, args, target, sequence);
    } else
      replica.handleLeaderRequest(encodedOperation(command.id, database, args), target, sequence);
  }

  submitEncoded(isWrite: boolean, bytes: Uint8Array, target: ReplyTarget, sequence: number): void {
    this.replica.submitEncoded(this.epoch, isWrite, bytes, viewOf(bytes), target, sequence);
  }

  // ---- events and lifecycle

  /**
   * Whether the shard can skip ticks until an event wakes it. The system shard is never idle. Any
   * time-driven work of a shard must be accounted for here (decision 0029).
   */
  get isIdle(): boolean {
    if (!this.maintenance.isIdle || !this.replica.isIdle || !this.skipped.isIdle) return false;
    // Adoption can add delayed entries, and ticks are what frees detached slots.
    const { adoption, detached } = this.replica.keyspace.store;
    if (adoption !== null || detached !== null || !this.expirer.isIdle) return false;
    if (this.valueMaintenance?.isIdle === false || !this.#releaser.isIdle) return false;
    return this.memory.isIdle && this.transfers.isIdle && this.forwarder.count === 0;
  }

  /** Called after the replica has applied entries. */
  afterApply(): void {
    this.#releaser.scheduleNext();
    this.maintenance.afterApply();
    this.skipped.afterApply();
    this.valueMaintenance?.afterApply();
  }

  /** Called on each tick of the node, unless the shard is idle. */
  tick(): void {
    this.transfers.tick();
    this.expirer.run();
    this.#releaser.run();
    this.maintenance.tick();
    this.skipped.tick();
    this.valueMaintenance?.tick();
    this.transfers.requestLostState();
    this.lags.tick();
  }

  onPeerUp(id: number): void {
    this.receiver.sendQueued(id);
    this.transfers.sender.onPeerUp(id);
  }

  onPeerDown(id: number): void {
    this.replica.links.reportUnreachable(id);
    this.transfers.onPeerDown(id);
  }

  /** Called when the send queue to a peer has space again. */
  onWritable(id: number): void {
    this.receiver.sendQueued(id);
    this.forwarder.onWritable(id);
    this.transfers.sender.onWritable(id);
  }

  /** Replaces the replica's state with that of a received snapshot, which Raft has accepted. */
  install(metadata: SnapshotMetadata): Applier | null {
    // A split has put its state into the replica's own state machine.
    if (this.#node.splits.takeFirstState(this, metadata.index)) return null;
    const applier = this.transfers.receiver.install(metadata);
    invariant(applier !== null, "Raft installs only a snapshot that has been loaded");
    const before = this.replica.state;
    applier.counts = before.counts;
    applier.timer.timedArgCounts = before.timer.timedArgCounts;
    const { observer } = before.context;
    applier.observe(observer);
    observer?.onReplaced(metadata.index);
    this.#node.retainedChanges.onInstalled(this.id, applier);
    this.#node.signals.signalAll();
    this.#release(before);
    this.memory.attach(applier.keyspace);
    this.valueMaintenance?.attach(applier.keyspace);
    this.#node.environment.report("info", "snapshot installed", { index: metadata.index });
    return applier;
  }

  /**
   * Releases a state that is no longer read, so that value log files that only it refers to can be
   * deleted.
   */
  #release({ keyspace }: ShardState): void {
    this.values?.removeUser(keyspace.store.arena.logUsage);
  }

  /** Stops the shard's background reads and writes. */
  async close(): Promise<void> {
    this.#releaser.close();
    this.transfers.sender.close();
    await Promise.all([this.skipped.close(), this.valueMaintenance?.close()]);
  }

  /** Like {@link close}, but also deletes the value log. */
  async clearValues(): Promise<void> {
    this.#releaser.close();
    this.transfers.sender.close();
    await this.valueMaintenance?.clear();
  }

  // ---- construction

  #newReplica({ applier, raft, initial, loadedAt, isFirstReplica }: LoadedShard): Replica {
    const { identity, options, replicas } = this.#node;
    const { electionTicks, sync } = options;
    this.#connect(applier);
    const replicaOptions = {
      shard: this.id,
      nodeId: identity.nodeId,
      electionTimeoutMs: electionTicks * TICK_MS,
      // Only `no` acknowledges entries before they are written. `everysec` waits until the
      // operating system has the bytes, so a process crash cannot lose them.
      relaxedSync: sync === "no",
      cachedLogBytes: options.cachedLogBytes,
      loadedAt,
      isFirstReplica,
    };
    return new Replica(replicaOptions, { raft, applier, initial }, replicas, this.forwarder, {
      // Evict in the same entry as the writes that need the space, to avoid a separate WAL write.
      beforeWrites: () => this.memory.maybeEvict(),
      beforeAppend: (entries) => this.valueMaintenance?.beforeAppend(entries),
      mayApply: (entry) =>
        this.#node.splits.mayApply(this, entry) && this.#node.corruption.mayApply(this, entry),
      onApplyFailed: (error) => this.valueMaintenance?.onApplyFailed(error) ?? false,
      writeBytesMax: () => this.memory.writeBytesMax,
    });
  }

  #connect(applier: Applier): Applier {
    const { heartbeats, replicas, splits } = this.#node;
    applier.reading.cluster = replicas;
    applier.setLongWorkHandler(() => heartbeats.announceLongWork());
    applier.splitTargets = splits.targetsFor(this);
    return applier;
  }

  #snapshotHost(): SnapshotHost {
    const { replicas, wal } = this.#node;
    return {
      appendSnapshotMetadata: (shard, index, term) =>
        wal.appendSnapshotMetadata(shard, index, term),
      setFloor: (shard, index) => wal.setFloor(shard, index),
      sync: () => replicas.syncLog(),
      beforeSave: () => this.#node.splits.beforeSave(this),
      flushPages: () => this.valueMaintenance?.flushPages() ?? null,
      allowsDeltas: () => this.#node.level.supports("deltaSnapshots"),
    };
  }

  /** Whether both nodes use the disk engine, and the peer accepts value log entries. */
  #sendsLeavesTo(id: number): boolean {
    const node = this.#node;
    const isOnDisk = this.values !== null && node.heartbeats.isPeerOnDisk(id);
    return isOnDisk && levelSupports(node.versionOf(id), "leafTransfers");
  }

  #newTransfers(store: LoadedShard["store"]): SnapshotTransfers {
    const node = this.#node;
    const { clock, report } = node.environment;
    const { values, snapshots, memory } = this;
    return new SnapshotTransfers({
      replica: this.replica,
      store,
      clock,
      nodeId: node.identity.nodeId,
      queue: node.transferQueue,
      pacer: node.shardSet.transferPacer,
      counterBase: node.counterBase,
      stream: (to) => this.snapshots.stream(false, this.#sendsLeavesTo(to)),
      blocksTransfers: () => this.valueMaintenance?.blocksTransfers === true,
      mayInstall: () => node.splits.mayDiscardState(this),
      expectsSplit: () => node.splits.waiting.expectsSplit(this),
      stateBytes: () => this.memory.storedBytes + node.splits.unadoptedBytesOf(this),
      versionOf: (id) => node.versionOf(id),
      newApplier: () => this.#connect(newApplier(node, this.id, this.values)),
      release: (applier) => this.#release(applier),
      ...(values !== null && { disk: { values, snapshots, cache: memory.cache! } }),
      send: (to, message) => node.send(to, message),
      adopt: (file) => this.snapshots.adopt(file),
      scheduleIteration: () => node.replicas.scheduleIteration(this.replica),
      report,
    });
  }
}
