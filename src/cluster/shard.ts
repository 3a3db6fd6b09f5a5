// The local replica of one shard, together with the components that serve only that replica:
// forwarding, expiration, memory limits, snapshots, snapshot transfers and maintenance.
import { Wakeup } from "../base/wakeups.ts";
import { viewOf } from "../base/bytes.ts";
import { invariant } from "../base/invariant.ts";
import type { DataCommand } from "../commands/command.ts";
import { appliedCommands } from "../commands/internal/applied-commands.ts";
import type { ValueFiles } from "../storage/disk/value-files.ts";
import type { Message, SnapshotMetadata } from "../raft/types.ts";
import type { Applier, ShardState } from "../replica/apply/applier.ts";
import { Expirer } from "../replica/expiry/expirer.ts";
import { Releaser } from "../replica/expiry/releaser.ts";
import { ForwardReceiver } from "../replica/forwarding/forward-receiver.ts";
import { LongReads } from "../replica/reads/long-reads.ts";
import { Replica } from "../replica/replica.ts";
import type { ReplyTarget } from "../replica/reply-target.ts";
import type { Args } from "../resp/args.ts";
import { type SnapshotHost, SnapshotManager } from "../replica/snapshots/snapshot-manager.ts";
import type { MemberDirectory } from "./membership/member-directory.ts";
import { MemberLags } from "./membership/member-lags.ts";
import { MemoryLimit } from "./resources/memory-limit.ts";
import { TICK_MS, type NodeEnvironment, type NodeOptions } from "./node-environment.ts";
import { bytesOf, type LoadedShard, type ShardLoader } from "./data-dir/load-shard.ts";
import type { ShardEndpoint } from "./routing/shard-endpoint.ts";
import { SnapshotTransfers } from "./catch-up/snapshot-transfers.ts";
import { ShardMaintenance } from "./maintenance/shard-maintenance.ts";
import { SkippedEntries } from "./maintenance/skipped-entries.ts";
import { ValueLogMaintenance } from "./maintenance/value-log-maintenance.ts";
import { isLeaderRequest } from "../commands/internal/leader-requests.ts";
import { encodedOperation } from "../commands/internal/operation.ts";
import type { Forwarder } from "../replica/forwarding/forwarder.ts";
import type { ReplicaSet } from "../replica/replica-set.ts";
import type { KeySignals } from "../storage/key-signals.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";
import type { Wal } from "../wal/wal.ts";
import type { ApplyWaiters } from "./apply-waiters.ts";
import { SnapshotReceiver } from "./catch-up/snapshot-receiver.ts";
import { SnapshotSender } from "./catch-up/snapshot-sender.ts";
import type { TransferPacer } from "./catch-up/transfer-pacer.ts";
import type { TransferQueue } from "./catch-up/transfer-queue.ts";
import type { RetainedChanges } from "./changefeed/retained-changes.ts";
import type { Identity } from "./data-dir/identity.ts";
import type { Heartbeats } from "./heartbeats.ts";
import type { LocalShard, LocalShards } from "./local-shards.ts";
import { EntryRepair } from "./maintenance/entry-repair.ts";
import type { InheritedFilesGc } from "./maintenance/inherited-files-gc.ts";
import type { NodeCorruption } from "./maintenance/node-corruption.ts";
import { ResyncRepair } from "./maintenance/resync-repair.ts";
import type { ValueCache } from "./maintenance/value-cache.ts";
import { ValueLogGc } from "./maintenance/value-log-gc.ts";
import type { LocalSplits } from "./rebalance/split/local-splits.ts";
import type { DiskSpace } from "./resources/disk-space.ts";
import type { ForwardSender } from "./routing/forward-sender.ts";
import type { RemoteShards } from "./routing/remote-shards.ts";
import type { NodeSearch } from "./search/node-search.ts";
import type { ShardIndexes } from "./search/shard-indexes.ts";
import type { SicknessWatch } from "./sickness/sickness-watch.ts";
import type { LogSpace } from "./resources/log-space.ts";

/** A replica counts as serving stale reads for this long after the last one. */
const STALE_READ_TICKS = 60_000 / TICK_MS;

/** A full node replaces a state with the leader's only if that has shrunk to this share of it. */
const SHRUNK_SHARE = 31 / 32;

interface ShardDeps {
  readonly applyWaiters: ApplyWaiters;
  readonly environment: NodeEnvironment;
  readonly logSpace: LogSpace;
  readonly identity: Identity;
  readonly options: NodeOptions;
  readonly counterBase: number;
  readonly wal: Wal;
  readonly signals: KeySignals;
  readonly transport: PeerTransport;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly retainedChanges: RetainedChanges;
  readonly loader: ShardLoader;
  readonly cache: ValueCache | null;
  readonly diskSpace: DiskSpace;
  readonly heartbeats: Heartbeats;
  readonly sickness: SicknessWatch;
  readonly transferQueue: TransferQueue;
  readonly transferPacer: TransferPacer;
  readonly corruption: NodeCorruption;
  readonly splits: LocalSplits;
  readonly forwards: ForwardSender;
  readonly remoteShards: RemoteShards;
  readonly inheritedFiles: InheritedFilesGc;
  readonly search: NodeSearch;
  /** Whether expiration and eviction are suspended, as they are in a standby cluster. */
  readonly isExpirySuspended: () => boolean;
  readonly isStandby: () => boolean;
  readonly isReleaseTimerOff: () => boolean;
}

export class Shard implements LocalShard {
  readonly id: number;
  readonly origin: LoadedShard["origin"];
  readonly replica: Replica;
  /**
   * Sends operations to the shard's leader on another node. `receiver` handles the other direction.
   */
  readonly forwarder: Forwarder;
  readonly receiver: ForwardReceiver;
  /** Proposes the deletion of expired keys and fields. */
  readonly expirer: Expirer;
  readonly #deps: ShardDeps;
  readonly #releaser: Releaser;
  readonly longReads: LongReads;
  readonly memory: MemoryLimit;
  readonly indexes: ShardIndexes;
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
  /** For this many more ticks, the replica counts as serving stale reads. */
  #staleReadTicks = 0;

  /**
   * How far this replica's log lags behind its leader. It is 0 on a leader that is serving, and
   * `Infinity` if it is unknown or the replica has discarded its state.
   */
  get stalenessMs(): number {
    const { serving, isStateLost, leader } = this.replica;
    if (isStateLost) return Infinity;
    return serving ? 0 : this.#deps.heartbeats.stalenessMs(leader);
  }

  /**
   * An upper bound on the age of the applied data, for stale reads. Unlike {@link stalenessMs}, it
   * allows for a leader that has been replaced, and for entries that are not applied yet.
   */
  get dataAgeMs(): number {
    const { replica } = this;
    const { state, serving, leaseExpiry } = replica;
    const { clock } = this.#deps.environment;
    if (serving) return replica.hasOneVoter ? 0 : leaseExpiry.expiredForMs(clock.monotonicMs());
    // A former leader of this shard keeps reporting the lags of the other shards that it leads.
    const ageMs = Math.max(this.stalenessMs, replica.leaderSilentMs);
    if (state.appliedIndex >= replica.commitIndex) return ageMs;
    // Either time can be ahead, so the earlier one gives the upper bound.
    const appliedAtMs = Math.min(state.hlcMs || Infinity, state.timeMs);
    return Math.max(ageMs, clock.wallMs() - appliedAtMs);
  }

  constructor(deps: ShardDeps, loaded: LoadedShard) {
    this.#deps = deps;
    const { environment, options, replicas, diskSpace, forwards, isExpirySuspended } = deps;
    const { origin, initial, store, file, values, loadedAtMs } = loaded;
    const { id } = origin;
    this.values = values;
    this.id = id;
    this.origin = origin;
    const { clock, scheduler } = environment;
    this.forwarder = deps.remoteShards.forwarderOf(id);
    this.receiver = new ForwardReceiver(
      {
        respond: (to, request, result) =>
          forwards.sendReply(to, request, result, this.replica.leader),
        sendKeepalive: (to, sessions) => forwards.sendKeepalive(id, to, sessions),
      },
      (bytes, target, request) => this.longReads.trySubmitEncoded(bytes, target, request),
      (...timed) => forwards.onForwardTimed?.(...timed),
      () => this.replica,
    );
    const replica = (this.replica = this.#newReplica(loaded));
    this.expirer = new Expirer(this.replica, {
      scheduler,
      sessionId: replicas.identities.allocateForReplica("expirer", id),
      isSuspended: isExpirySuspended,
      // The disk engine's snapshots are small enough to shorten the log with all keys in place.
      sweepsDownTo: () =>
        values === null && deps.logSpace.maySweep ? diskSpace.snapshotBytesMax : null,
    });
    this.#releaser = new Releaser(this.replica, {
      scheduler,
      sessionId: replicas.identities.allocateForReplica("releaser", id),
      tickMs: TICK_MS,
      isSuspended: () => isExpirySuspended() || deps.isReleaseTimerOff(),
    });
    this.longReads = new LongReads(this.replica, environment, appliedCommands);
    replica.clock.isStandby = deps.isStandby;
    const memory = (this.memory = new MemoryLimit({ ...deps, replica }));
    this.indexes = deps.search.add(replica, memory.indexes);
    this.lags = new MemberLags(replica, clock, () => memory.dataBytes, loadedAtMs);
    const [host, valuesBytesMin] = [this.#snapshotHost(), options.snapshotLogBytes / 2];
    this.snapshots = new SnapshotManager(replica, store, host, clock, file, values, valuesBytesMin);
    this.transfers = this.#newTransfers(store);
    const { snapshots, expirer, transfers } = this;
    const parts = { ...deps, shardId: id, replica, values, snapshots, expirer, memory, transfers };
    this.maintenance = new ShardMaintenance(parts, bytesOf(initial.entries));
    this.skipped = new SkippedEntries(parts, store.directory, loaded.skips);
    this.valueMaintenance = values === null ? null : this.#newValueMaintenance(values);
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
    const { adoption, detached } = this.replica.keyspace.split;
    if (adoption !== null || detached !== null || !this.expirer.isIdle) return false;
    if (this.valueMaintenance?.isIdle === false || !this.#releaser.isIdle) return false;
    return this.memory.isIdle && this.transfers.isIdle && this.forwarder.outstanding.count === 0;
  }

  /** Whether anything on this node would notice if a follower applied entries a little later. */
  get #isWatched(): boolean {
    const { signals, applyWaiters } = this.#deps;
    if (signals.watchCount > 0 || this.forwarder.outstanding.count > 0 || !applyWaiters.isEmpty)
      return true;
    const { changes, context } = this.replica.state;
    return this.#staleReadTicks > 0 || changes !== null || context.observer !== null;
  }

  /** A follower that declines entries catches up with a snapshot, as soon as one fits. */
  #hasSpaceFor(append: Message): boolean {
    const { logSpace, diskSpace } = this.#deps;
    const { replica, transfers } = this;
    // Entries could overtake that snapshot, whose file would then take space for nothing.
    if (transfers.isReceiving && !replica.isStateLost && logSpace.isDeclining) return false;
    const admission = logSpace.admit(append, replica.conf, replica.keyspace.ownership.count > 0);
    if (admission === "declined") {
      replica.catchUp.declineEntries();
      const usefulBytes = diskSpace.isShort ? this.memory.storedBytes * SHRUNK_SHARE : Infinity;
      transfers.request(Math.ceil(Math.min(this.#replacementBytesMax, usefulBytes + 1)));
    }
    return admission === "accepted";
  }

  /** The size of the largest state whose snapshot fits on the disk beside the current one. */
  get #replacementBytesMax(): number {
    const { storedBytes } = this.memory;
    const fileBytes = this.values === null ? this.maintenance.snapshotBytes : storedBytes;
    return this.#deps.diskSpace.transferBytesMax(Math.max(1, storedBytes / (fileBytes + 1)));
  }

  onStaleRead(): void {
    this.#staleReadTicks = STALE_READ_TICKS;
  }

  /** Called after the replica has applied entries. */
  afterApply(): void {
    const { wakeups } = this.replica;
    if ((wakeups.raised & Wakeup.timers) !== 0) {
      if (this.#releaser.isIdle) wakeups.clear(Wakeup.timers);
      else this.#releaser.scheduleNext();
    }
    this.maintenance.afterApply();
    if (this.skipped.hasRecords) this.skipped.afterApply();
    this.valueMaintenance?.gc.afterApply();
    if (this.indexes.isActive) this.indexes.afterApply();
  }

  /** Called on each tick of the node, unless the shard is idle. */
  tick(): void {
    if (this.#staleReadTicks > 0) this.#staleReadTicks--;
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
    this.transfers.sender.onPeerDown(id);
  }

  /** Called when the send queue to a peer has space again. */
  onWritable(id: number): void {
    this.receiver.sendQueued(id);
    this.forwarder.onWritable(id);
    this.transfers.sender.onWritable(id);
  }

  /** Replaces the replica's state with that of a received snapshot, which Raft has accepted. */
  #install(metadata: SnapshotMetadata): Applier | null {
    const { environment, signals, retainedChanges, splits } = this.#deps;
    // A split has put its state into the replica's own state machine.
    if (splits.takeFirstState(this, metadata.index)) return null;
    const applier = this.transfers.receiver.install(metadata);
    invariant(applier !== null, "Raft installs only a snapshot that has been loaded");
    const before = this.replica.state;
    applier.counts = before.counts;
    applier.timer.timedArgCounts = before.timer.timedArgCounts;
    const { observer } = before.context;
    applier.observe(observer);
    observer?.onReplaced(metadata.index);
    retainedChanges.onInstalled(this.id, applier);
    signals.signalAll();
    this.#release(before);
    this.memory.attach(applier.keyspace);
    this.valueMaintenance?.attach(applier.keyspace);
    environment.report("info", "snapshot installed", { index: metadata.index });
    return applier;
  }

  /**
   * Releases a state that is no longer read, so that value log files that only it refers to can be
   * deleted.
   */
  #release({ keyspace }: ShardState): void {
    this.values?.removeUser(keyspace.logUsage);
  }

  /** Stops the shard's background reads and writes. */
  async close(): Promise<void> {
    this.indexes.close();
    this.#releaser.close();
    this.transfers.sender.close();
    await Promise.all([this.skipped.close(), this.valueMaintenance?.close()]);
  }

  /** Like {@link close}, but also deletes the value log. */
  async clearValues(): Promise<void> {
    this.indexes.close();
    this.#releaser.close();
    this.transfers.sender.close();
    await this.valueMaintenance?.clear();
  }

  // ---- construction

  #newReplica({ applier, raft, initial, loadedAtMs, isFirstReplica }: LoadedShard): Replica {
    const { identity, options, replicas, corruption, splits, heartbeats } = this.#deps;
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
      loadedAtMs,
      isFirstReplica,
    };
    return new Replica(replicaOptions, { raft, applier, initial }, replicas, this.forwarder, {
      areWakeupsRaised: () => {
        const timers = this.#releaser.isIdle ? 0 : Wakeup.timers;
        const garbage = this.replica.keyspace.isClean ? 0 : Wakeup.garbage;
        const needed = timers | garbage | (this.memory.mayBeLimited ? Wakeup.memory : 0);
        return (this.replica.wakeups.raised & needed) === needed;
      },
      // Evict in the same entry as the writes that need the space, to avoid a separate WAL write.
      beforeWrites: () => this.memory.maybeEvict(),
      beforeAppend: (entries) => this.valueMaintenance?.beforeAppend(entries),
      mayApply: (entry) => {
        if (!splits.mayApply(this, entry)) return false;
        const usesValueLogs = this.values !== null || heartbeats.hasPeersOnDisk;
        return !(usesValueLogs || this.skipped.hasRecords) || corruption.mayApply(this, entry);
      },
      onApplyFailed: (error) => this.valueMaintenance?.resync.onApplyFailed(error) ?? false,
      installSnapshot: (metadata) => this.#install(metadata),
      sendSnapshot: (request) => this.transfers.sender.start(request),
      isWatched: () => this.#isWatched,
      mayAppend: (message) => this.#deps.logSpace.isAmple || this.#hasSpaceFor(message),
      onClockRewound: (byMs) =>
        this.#deps.environment.report("warn", "shard clock set back", { shard: this.id, byMs }),
      writeBytesMax: () => this.memory.writeBytesMax,
      isInMemory: () => this.memory.isInMemory,
      space: this.#deps.logSpace,
    });
  }

  #connect(applier: Applier): Applier {
    const { replicas, heartbeats, splits } = this.#deps;
    applier.reading.cluster = replicas;
    applier.setLongWorkHandler(() => heartbeats.announceLongWork());
    applier.splitTargets = splits.targetsFor(this.id);
    return applier;
  }

  #snapshotHost(): SnapshotHost {
    const { wal, replicas, splits, diskSpace } = this.#deps;
    return {
      appendSnapshotMetadata: (shard, index, term) =>
        wal.appendSnapshotMetadata(shard, index, term),
      setFloor: (shard, index) => wal.setFloor(shard, index),
      sync: () => replicas.round.syncLog(),
      beforeSave: () => splits.beforeSave(this),
      flushPages: () => this.valueMaintenance?.flushPages() ?? null,
      freeBytesIfShort: () =>
        this.values === null ? diskSpace.measureIfBelow(this.maintenance.snapshotBytes) : null,
    };
  }

  /** Whether both nodes use the disk engine, so that the peer accepts value log entries. */
  #sendsLeavesTo(id: number): boolean {
    return this.values !== null && this.#deps.heartbeats.isPeerOnDisk(id);
  }

  #newTransfers(store: LoadedShard["store"]): SnapshotTransfers {
    const { transport, splits, identity, replicas, transferPacer, environment } = this.#deps;
    const { diskSpace, logSpace } = this.#deps;
    const { clock, report } = environment;
    const { replica, values, snapshots, memory } = this;
    const scheduleIteration = (): void => replicas.round.schedule(replica);
    const link = { clock, report, transport, nodeId: identity.nodeId, pacer: transferPacer };
    const shared = { ...link, replica, store, scheduleIteration };
    const sender = new SnapshotSender({
      ...shared,
      counterBase: this.#deps.counterBase,
      shardId: this.id,
      queue: this.#deps.transferQueue,
      stream: (to) => this.snapshots.stream(false, this.#sendsLeavesTo(to)),
      stateBytes: () => this.memory.storedBytes + splits.unadoptedBytesOf(this),
    });
    const receiver = new SnapshotReceiver({
      ...shared,
      mayInstall: () => splits.mayDiscardState(this),
      makeSpace: (bytes) => {
        if (!diskSpace.isShort && !logSpace.isDeclining) return true;
        const fits = bytes <= this.#replacementBytesMax;
        if (fits) diskSpace.makeSpaceForTransfer(bytes);
        return fits;
      },
      newApplier: () => this.#connect(this.#deps.loader.newApplier(this.id, this.values)),
      release: (applier) => this.#release(applier),
      disk: values === null ? undefined : { values, snapshots, cache: memory.cache! },
      adopt: (file) => this.snapshots.adopt(file),
    });
    const expectsSplit = (): boolean => splits.waiting.expectsSplit(this);
    return new SnapshotTransfers({ clock, replica, sender, receiver, expectsSplit });
  }

  #newValueMaintenance(values: ValueFiles): ValueLogMaintenance {
    const { id: shardId, replica, snapshots, memory, maintenance, skipped } = this;
    const own = { shardId, replica, values, snapshots, memory, maintenance, skipped };
    const deps = { ...this.#deps, ...own };
    const gc = new ValueLogGc(deps, values);
    const resync = new ResyncRepair(deps);
    const entries = new EntryRepair(deps, resync);
    return new ValueLogMaintenance({ ...deps, gc, resync, entries }, values);
  }
}
