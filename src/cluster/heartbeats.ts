// Node heartbeats, which every node sends to its peers once a second, independently of Raft's
// heartbeats. They report clocks, memory, disk space and replication lag, so that a node can
// enforce its peers' limits and detect that it should not lead.
import type { LogMessage } from "../base/log-messages.ts";
import { failpoints } from "../base/failpoints.ts";
import { limits } from "../base/limits/limits.ts";
import { ageMs } from "../platform/clock.ts";
import { CLOCK_OFFSET_MS_MAX, type ClusterClock } from "../replica/cluster-clock.ts";
import type { NodeCapacity, NodeHeartbeat, NodeUsage } from "../transport/generated/messages.ts";
import { type MemberLag, LagWatch } from "./membership/member-lags.ts";
import { FRESH_MS, PeerClocks } from "./peer-clocks.ts";
import type { LocalStatus } from "./local-status.ts";
import type { StartingNodes } from "./membership/starting-nodes.ts";

/** The interval between two heartbeats. */
export const HEARTBEAT_MS = 1_000;
/** A peer can be a leadership transfer target only if its last heartbeat is at most this old. */
const TRANSFER_TARGET_SILENCE_MS_MAX = 2 * HEARTBEAT_MS;
/**
 * The minimum interval between two attempts to give up leadership, and so between their log
 * messages.
 */
const STEP_DOWN_INTERVAL_MS = 10_000;

/** The fields of the message that this file uses. Its schema in proto/ describes them. */
export type HeartbeatData = Pick<NodeHeartbeat, ClockField | SpaceField | WorkField | SetupField>;
type ClockField = "wallMs" | "clockSteps";
type SpaceField = "memoryPressurePermille" | "isLogFull" | "isDiskFull" | "fullShards" | "capacity";
type WorkField = "lags" | "statelessShards" | "isBusy" | "isShuttingDown" | "usage" | IndexField;
type IndexField = "isIndexing" | "abandonedIndexes";
type SetupField = "maxMemoryBytes" | "isOnDisk" | "sentinelPort" | "defersSyncs";

/** What {@link Heartbeats} asks the node to do. */
export interface HeartbeatEvents {
  /**
   * Sends a heartbeat to all peers. If `isBusy` is set, it must be flushed immediately, because the
   * event loop is about to block.
   */
  send(data: HeartbeatData): void;
  /** Called when the first peer reports a memory limit, or the first one the disk engine. */
  onPeerLimit(): void;
  /** Logs a problem that an operator can fix. */
  warn(text: LogMessage, details: Readonly<Record<string, number>>): void;
}

/** How a node gives up leadership. */
interface StepDowns {
  /** Transfers leadership because this node's clock is too far off to decide when keys expire. */
  forClock(offsetMs: number): void;
  /** Transfers leadership to a node with free disk space, because this node's disk is full. */
  forDisk(): void;
}

/** How close a node is to its memory limit. */
export interface NodeMemoryPressure {
  readonly nodeId: number;
  /** The fraction of the limit that is in use, in thousandths. */
  readonly permille: number;
  /** The limit, or 0 if only its addressable memory limits the node. */
  readonly maxMemoryBytes: number;
}

interface PeerHeartbeat extends Omit<
  HeartbeatData,
  "wallMs" | "isBusy" | "isOnDisk" | "defersSyncs" | "fullShards"
> {
  readonly atMs: number;
  /**
   * The heartbeat's age on arrival, by the two wall clocks. A peer's clock that is behind cannot be
   * distinguished from a delay.
   */
  readonly delayMs: number;
  /**
   * The local data size at which the peer reaches its memory limit, if both store the same shards.
   */
  readonly limitBytes: number;
  /**
   * The local size of each shard when the heartbeat arrived. Null if all nodes store the same
   * shards, or if the peer reported no memory pressure.
   */
  readonly shardBytes: ReadonlyMap<number, number> | null;
}

/** Sends this node's heartbeats, and keeps the latest one of each peer. */
export class Heartbeats {
  readonly #clock: ClusterClock;
  readonly #starting: Pick<StartingNodes, "has">;
  readonly #localStatus: Pick<LocalStatus, keyof LocalStatus>;
  /** The peers' reports of full shards, which also count around long-running work. */
  readonly #fullShards = new Map<number, { shards: readonly number[]; atMs: number }>();
  #sentFullShards: readonly number[] = [];
  readonly #events: HeartbeatEvents;
  readonly #latest = new Map<number, PeerHeartbeat>();
  /**
   * The peers in `#latest` that report memory pressure. This is a separate map because every
   * replica queries it on every tick.
   */
  readonly #underPressure = new Map<number, PeerHeartbeat>();
  /**
   * Whether any peer reports a full WAL disk. This is cached because every write checks it and it
   * is rarely true.
   */
  hasFullLogs = false;
  /** Whether any peer reports a disk that is too full for more data. Cached like `hasFullLogs`. */
  hasFullDisks = false;
  /**
   * Whether any peer has reported the disk engine since this node started. It is never reset,
   * because a peer that is down may return.
   */
  hasPeersOnDisk = false;
  /** Returns this node's usage statistics. Set when the server is attached to the node. */
  usage: () => NodeUsage | undefined = () => undefined;
  /** The Sentinel port that this node announces, or 0 if it has none. */
  sentinelPort = 0;
  #sentMs = Number.NEGATIVE_INFINITY;
  #steppedDownMs = Number.NEGATIVE_INFINITY;
  /** Whether this node's last heartbeat announced long-running work. */
  #isBusy = false;
  /** The peers whose last heartbeat announced long-running work, with the time of its arrival. */
  readonly #busySinceMs = new Map<number, number>();
  /** The cache size of each peer with the disk engine. */
  readonly #peersOnDisk = new Map<number, number>();
  /** What each peer has reported on its current connection. */
  readonly #defersSyncs = new Map<number, boolean>();
  readonly #lagWatch = new LagWatch();
  readonly #peerClocks: PeerClocks;

  constructor(
    clock: ClusterClock,
    starting: Pick<StartingNodes, "has">,
    localStatus: Pick<LocalStatus, keyof LocalStatus>,
    events: HeartbeatEvents,
  ) {
    this.#clock = clock;
    this.#peerClocks = new PeerClocks(clock.system);
    this.#starting = starting;
    this.#localStatus = localStatus;
    this.#events = events;
    clock.witnesses = {
      offsetsMs: () => this.#peerClocks.offsetsMs(),
      forgetAheadOf: (offsetMs) => this.#peerClocks.forgetAheadOf(offsetMs),
      isAlone: () => localStatus.hasAllVoters(),
      loggedMs: () => localStatus.loggedTimeMs(),
      onStep: (stepMs) => {
        this.sendSoon();
        events.warn("system clock stepped", { stepMs, correctionMs: clock.correctionMs });
      },
    };
  }

  /** Whether a peer has reported the disk engine in its last heartbeat. */
  isPeerOnDisk(id: number): boolean {
    return this.#peersOnDisk.has(id);
  }

  /** Returns a peer's last reported cache size, or `Infinity` if it has reported none. */
  cacheBytesOf(id: number): number {
    return this.#peersOnDisk.get(id) || Infinity;
  }

  /**
   * Returns whether a peer could not answer searches, because it is building an index or has given
   * up more of them than this node. An index that fits on no node must not prevent all transfers.
   */
  lacksIndexes(id: number): boolean {
    const peer = this.#latest.get(id);
    if (peer === undefined) return false;
    return peer.isIndexing || peer.abandonedIndexes > this.#localStatus.abandonedIndexes;
  }

  /** Records a heartbeat from a peer. */
  onHeartbeat(from: number, data: HeartbeatData & { readonly heardClockSteps: number }): void {
    const { wallMs, memoryPressurePermille, maxMemoryBytes, isLogFull } = data;
    const isFirstLimit = memoryPressurePermille > 0 && !this.hasPressure;
    if (isFirstLimit || (data.isOnDisk && !this.hasPeersOnDisk)) this.#events.onPeerLimit();
    this.hasPeersOnDisk ||= data.isOnDisk;
    if (data.isOnDisk) this.#peersOnDisk.set(from, maxMemoryBytes);
    else this.#peersOnDisk.delete(from);
    this.#defersSyncs.set(from, data.defersSyncs);
    if (data.fullShards.length === 0) this.#fullShards.delete(from);
    else this.#fullShards.set(from, { shards: data.fullShards, atMs: this.#clock.monotonicMs() });
    // Around long-running work, the peer's memory use differs from the local one by the effect of
    // that work, so the two are not comparable. The other fields of the announcement are therefore
    // ignored, as is a heartbeat that follows it immediately.
    if (data.isBusy) {
      this.#busySinceMs.set(from, this.#clock.monotonicMs());
      return;
    }
    const wasBusy = this.#busySinceMs.delete(from);
    if (wasBusy && this.#latest.has(from) && this.silentMs(from) < HEARTBEAT_MS) return;
    const shardBytes = memoryPressurePermille > 0 ? this.#localStatus.shardBytes() : null;
    // A step of the local clock must be detected before the heartbeat counts as evidence.
    this.#clock.wallMs();
    const host = this.#localStatus.otherHostOf(from);
    const hasChanged = this.#peerClocks.record(from, host, wallMs, this.#clock.correctionMs);
    // A peer that is new, or whose clock has stepped, needs the time of this node.
    if (hasChanged || data.clockSteps !== this.clockStepsOf(from)) this.sendSoon();
    const heardSteps = this.#peerClocks.hasShownOffset(from) ? data.heardClockSteps : -1;
    this.#clock.onHeartbeat(this.#peerClocks.offsetMsOf(from), hasChanged, heardSteps);
    const latest = {
      ...data,
      atMs: this.#clock.monotonicMs(),
      delayMs: Math.max(0, this.#clock.wallMs() - wallMs),
      limitBytes: shardBytes === null ? this.#limitBytesOf(data) : Infinity,
      shardBytes,
    };
    this.#latest.set(from, latest);
    this.hasFullLogs ||= isLogFull;
    if (memoryPressurePermille > 0) this.#underPressure.set(from, latest);
    else this.#underPressure.delete(from);
  }

  #limitBytesOf({ memoryPressurePermille, maxMemoryBytes }: HeartbeatData): number {
    // A peer reports no pressure if it has no limit, is far below it, or uses it only as a cache
    // size.
    if (memoryPressurePermille === 0 || !this.#localStatus.isServing()) return Infinity;
    // A peer without a limit has filled its addressable memory, whose size must be estimated from
    // the local data size. The estimate would be far too low on a node that is lagging.
    return maxMemoryBytes || (this.#localStatus.dataBytes() * 1000) / memoryPressurePermille;
  }

  /**
   * Notifies the peers that this node is about to block its event loop for a long time, so that
   * they do not treat it as failed. See decision 0037.
   */
  announceLongWork(): void {
    if (this.#isBusy || this.#latest.size === 0) return;
    failpoints.reached?.("heartbeat.busy");
    this.#isBusy = true;
    this.#send(this.#localStatus.lags());
  }

  /**
   * Calls `visit` for each peer that announced long-running work less than `longWorkMsMax` ago and
   * has not sent a heartbeat since.
   */
  forEachBusy(visit: (id: number) => void): void {
    for (const [id, sinceMs] of this.#busySinceMs) {
      if (this.#clock.monotonicMs() - sinceMs < limits.longWorkMsMax) visit(id);
      else this.#busySinceMs.delete(id);
    }
  }

  /** Ends the grace period for a peer's long-running work, because its connection was lost. */
  onPeerDown(id: number): void {
    this.#busySinceMs.delete(id);
    this.#defersSyncs.delete(id);
  }

  /** Whether a node defers syncs. Undefined for a silent peer, which may have new settings. */
  defersSyncs(id: number): boolean | undefined {
    if (id === this.#localStatus.nodeId) return this.#localStatus.defersSyncs;
    return this.#recentOf(id) && this.#defersSyncs.get(id);
  }

  /** Returns a peer's usage statistics, or undefined if it has not reported them recently. */
  usageOf(id: number): NodeUsage | undefined {
    return this.#recentOf(id)?.usage;
  }

  /** Returns the number of clock steps in a peer's last heartbeat, or 0 if there was none. */
  clockStepsOf(id: number): number {
    return this.#latest.get(id)?.clockSteps ?? 0;
  }

  /** Returns the Sentinel port in a peer's last heartbeat, or 0 if there was none. */
  sentinelPortOf(id: number): number {
    return this.#latest.get(id)?.sentinelPort ?? 0;
  }

  /** Returns the memory limit and its used fraction in a peer's last heartbeat, if any. */
  memoryOf(id: number): { permille: number; limitBytes: number } | undefined {
    const latest = this.#latest.get(id);
    return latest && { permille: latest.memoryPressurePermille, limitBytes: latest.maxMemoryBytes };
  }

  /** Returns a peer's capacity, or undefined if it has not reported it recently. */
  capacityOf(id: number): NodeCapacity | undefined {
    return this.#recentOf(id)?.capacity;
  }

  /**
   * Returns how stale the local replicas of the shards that `leader` leads may be. This is the lag
   * that `leader` last reported for this node, plus the age of that report. `Infinity` if its last
   * heartbeat had no lag for this node, or if there was none.
   */
  stalenessMs(leader: number): number {
    const latest = this.#latest.get(leader);
    const lag = latest?.lags.find(({ nodeId }) => nodeId === this.#localStatus.nodeId);
    if (latest === undefined || lag === undefined) return Infinity;
    return lag.ms + latest.delayMs + ageMs(this.#clock, latest.atMs);
  }

  /** Returns the time since the last heartbeat from a node, or -1 if none was ever received. */
  silentMs(id: number): number {
    const latest = this.#latest.get(id);
    return latest === undefined ? -1 : this.#clock.monotonicMs() - latest.atMs;
  }

  /**
   * Returns the time since a member's last heartbeat, or -1 if none was ever received. A member
   * that is still loading its data counts as up.
   */
  downtimeMs(id: number): number {
    return this.#starting.has(id) ? 0 : this.silentMs(id);
  }

  /** Returns the lags that `leader` reports, which may be this node. */
  lagsFrom(leader: number): readonly MemberLag[] {
    if (leader === this.#localStatus.nodeId) return this.#localStatus.lags();
    return this.#recentOf(leader)?.lags ?? [];
  }

  /**
   * Whether a peer could lead, although it may be sick. It must have sent a heartbeat very
   * recently, must not be shutting down, and must have space for its WAL. It needs space for data
   * too, unless this node has none either. Its clock must be within half of the allowed offset, so
   * that it does not have to give up leadership again.
   */
  isEligible(id: number): boolean {
    const latest = this.#latest.get(id);
    if (latest === undefined || latest.isShuttingDown || latest.isLogFull) return false;
    if (latest.isDiskFull && !this.#localStatus.isDiskFull()) return false;
    if (this.silentMs(id) > TRANSFER_TARGET_SILENCE_MS_MAX) return false;
    const offsetMs = this.#peerClocks.offsetMsOf(id) - (this.#peerClocks.medianMs() ?? 0);
    return Math.abs(offsetMs) <= CLOCK_OFFSET_MS_MAX / 2;
  }

  /**
   * Returns how far this node is behind the median of all system clocks. It checks both the system
   * clock and the clock by which keys expire. Returns 0 if fewer than three clocks are known.
   */
  clockOffsetMs(): number {
    this.#clock.wallMs();
    const systemMs = this.#peerClocks.medianMs();
    if (systemMs === null) return 0;
    const usedMs = systemMs - this.#clock.correctionMs;
    return Math.abs(usedMs) > Math.abs(systemMs) ? usedMs : systemMs;
  }

  /** Whether a peer with a replica of `shard` uses more than `permille` of its memory limit. */
  anyOverMemory(permille: number, shard: number): boolean {
    // This runs for every input batch, so it must not allocate.
    for (const [id, { memoryPressurePermille, atMs, shardBytes }] of this.#underPressure) {
      if (memoryPressurePermille <= permille || !this.#isFresh(atMs)) continue;
      if (shardBytes === null || this.#localStatus.hasReplica(id, shard)) return true;
    }
    return false;
  }

  /** Returns the peer with a replica of `shard` that is closest to its memory limit, if any. */
  fullest(shard: number): NodeMemoryPressure | null {
    let fullest: NodeMemoryPressure | null = null;
    for (const [nodeId, latest] of this.#underPressure) {
      const { memoryPressurePermille: permille, maxMemoryBytes, atMs, shardBytes } = latest;
      if (permille <= (fullest?.permille ?? 0) || !this.#isFresh(atMs)) continue;
      if (shardBytes === null || this.#localStatus.hasReplica(nodeId, shard))
        fullest = { nodeId, permille, maxMemoryBytes };
    }
    return fullest;
  }

  /** Whether a peer has recently reported that its replica of `shard` cannot address more data. */
  hasFullReplica(shard: number): boolean {
    for (const [id, { shards, atMs }] of this.#fullShards)
      if ((this.#isFresh(atMs) || this.#busySinceMs.has(id)) && shards.includes(shard)) return true;
    return false;
  }

  /** Whether a peer has recently reported that its replica of `shard` has no state. */
  lacksState(id: number, shard: number): boolean {
    return this.#recentOf(id)?.statelessShards.includes(shard) === true;
  }

  /** Whether a node's WAL disk is full. For a peer, this requires a recent heartbeat. */
  isLogFull(id: number): boolean {
    if (id === this.#localStatus.nodeId) return this.#localStatus.isLogFull();
    return this.#recentOf(id)?.isLogFull === true;
  }

  /**
   * Whether a node's disk is too full for more data. For a peer, this requires a recent heartbeat.
   */
  isDiskFull(id: number): boolean {
    if (id === this.#localStatus.nodeId) return this.#localStatus.isDiskFull();
    return this.#recentOf(id)?.isDiskFull === true;
  }

  /**
   * Returns the size of `shard` at which the first peer with a replica of it reaches its memory
   * limit, assuming that all shards on that peer change size in the same proportion. `Infinity` if
   * all nodes store the same shards, in which case {@link limitBytes} applies.
   */
  shardLimitBytes(shard: number): number {
    let bytes = Infinity;
    for (const [id, { memoryPressurePermille, atMs, shardBytes }] of this.#underPressure) {
      const part = shardBytes?.get(shard);
      if (part === undefined || !this.#isFresh(atMs)) continue;
      const most = (part * 1000) / memoryPressurePermille;
      if (most < bytes && this.#localStatus.hasReplica(id, shard)) bytes = most;
    }
    return bytes;
  }

  /** Whether any peer has reported that it has a memory limit and uses a part of it. */
  get hasPressure(): boolean {
    return this.#underPressure.size > 0;
  }

  /**
   * Returns the local data size at which the first peer reaches its memory limit, or `Infinity`.
   */
  limitBytes(): number {
    let bytes = Infinity;
    for (const { limitBytes, atMs } of this.#underPressure.values()) {
      if (limitBytes < bytes && this.#isFresh(atMs)) bytes = limitBytes;
    }
    return bytes;
  }

  /**
   * Called on each tick of the node. Sends a heartbeat if one is due, and gives up leadership if
   * this node's disk is full or its clock is off.
   */
  tick(stepDown: StepDowns): void {
    const nowMs = this.#clock.monotonicMs();
    this.#peerClocks.stalls.tick(nowMs);
    // Reading the clock detects a step, which makes a heartbeat due.
    this.#clock.wallMs();
    const hasFilled = this.#localStatus
      .fullShards()
      .some((id) => !this.#sentFullShards.includes(id));
    const isDue = nowMs - this.#sentMs >= HEARTBEAT_MS || this.#isBusy || hasFilled;
    if (isDue || this.#clock.isSettling) this.#clock.review();
    if (!isDue) return;
    this.#isBusy = false;
    this.#sentMs = nowMs;
    this.hasFullLogs = [...this.#latest.keys()].some((id) => this.isLogFull(id));
    this.hasFullDisks = [...this.#latest.keys()].some((id) => this.isDiskFull(id));
    const lags = this.#localStatus.lags();
    const lagsOfOnline = lags.filter(({ nodeId }) => this.#recentOf(nodeId) !== undefined);
    for (const { nodeId, bytes } of this.#lagWatch.findStuck(nowMs, lagsOfOnline)) {
      this.#events.warn("follower is not catching up", { nodeId, bytes });
    }
    this.#send(lags);
    if (!this.#localStatus.isLeader() || nowMs - this.#steppedDownMs < STEP_DOWN_INTERVAL_MS)
      return;
    if (this.#localStatus.isLogFull() || this.#localStatus.isDiskFull()) {
      this.#steppedDownMs = nowMs;
      stepDown.forDisk();
      return;
    }
    const offsetMs = this.clockOffsetMs();
    if (Math.abs(offsetMs) <= CLOCK_OFFSET_MS_MAX || this.#clock.isSettling) return;
    failpoints.reached?.("clock.skewed");
    this.#steppedDownMs = nowMs;
    stepDown.forClock(offsetMs);
  }

  /** Makes the next tick send a heartbeat. */
  sendSoon(): void {
    this.#sentMs = Number.NEGATIVE_INFINITY;
  }

  /** Sends a heartbeat that is not due yet. */
  sendNow(): void {
    this.#send(this.#localStatus.lags());
  }

  #send(lags: readonly MemberLag[]): void {
    this.#sentFullShards = this.#localStatus.fullShards();
    this.#events.send({
      wallMs: this.#clock.system.wallMs(),
      clockSteps: this.#clock.stepCount,
      memoryPressurePermille: this.#localStatus.memoryPressurePermille(),
      maxMemoryBytes: this.#localStatus.maxMemoryBytes(),
      isLogFull: this.#localStatus.isLogFull(),
      isDiskFull: this.#localStatus.isDiskFull(),
      lags,
      isShuttingDown: this.#localStatus.isShuttingDown,
      statelessShards: this.#localStatus.statelessShards(),
      fullShards: this.#sentFullShards,
      isOnDisk: this.#localStatus.isOnDisk,
      defersSyncs: this.#localStatus.defersSyncs,
      isIndexing: this.#localStatus.isIndexing,
      abandonedIndexes: this.#localStatus.abandonedIndexes,
      isBusy: this.#isBusy,
      // A node without peers skips the measurement.
      usage: this.#latest.size === 0 ? undefined : this.usage(),
      capacity: this.#localStatus.capacity(),
      sentinelPort: this.sentinelPort,
    });
  }

  /** Returns a peer's last heartbeat if it is recent enough to count. */
  #recentOf(id: number): PeerHeartbeat | undefined {
    const latest = this.#latest.get(id);
    return latest !== undefined && this.#isFresh(latest.atMs) ? latest : undefined;
  }

  #isFresh(atMs: number): boolean {
    return this.#clock.monotonicMs() - atMs < FRESH_MS;
  }
}
