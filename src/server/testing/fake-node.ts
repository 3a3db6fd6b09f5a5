// A fake node for tests of server commands. Tests set its state and inspect the calls it received.
import { FeatureLevel } from "../../cluster/feature-level.ts";
import { SINGLE_SHARD_PLAN } from "../../cluster/rebalance/shard-plan.ts";
import type { EventFacts } from "../events/observation.ts";
import { TxnCounts } from "../../cluster/transactions/txn-host.ts";
import { COMMAND_WORK_MAX } from "../../commands/work.ts";
import { DbError } from "../../base/errors.ts";
import { LatencyHistogram } from "../../telemetry/latency-histogram.ts";
import { evictionDefaults } from "../../replica/expiry/eviction-policy.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import type { ScriptLibrary } from "../../lua/script-engine.ts";
import { FakeSharding } from "./fake-sharding.ts";
import type {
  CertificateView,
  KeyspaceView,
  WalStatsView,
  NodeIdentity,
  NodeSettings,
  NodeView,
  ProcessView,
  SnapshotView,
  StallView,
  ValuesView,
} from "../node-view.ts";
import type { ShardingView } from "../cluster-sharding.ts";
import type {
  NodeDetail,
  ReplicaProgress,
  ClusterReports,
  ShardDetail,
  ReplicaStats,
} from "../report/cluster-report.ts";
import type { NodeRole, DiskSpaceReport, TransferReport } from "../report/types.ts";

/** Returns the Redis Cluster ID of a fake node, which is its number repeated to 40 characters. */
export function fakeName(nodeId: number): string {
  return String(nodeId).repeat(40).slice(0, 40);
}

/** Creates a fake cluster member. By default, node 1 is both the local node and the leader. */
export function fakeMember(nodeId: number, overrides: Partial<NodeDetail> = {}): NodeDetail {
  return {
    id: nodeId,
    name: fakeName(nodeId),
    host: `10.0.0.${nodeId}`,
    port: 6379,
    httpPort: 0,
    peerPort: 16379,
    isSelf: nodeId === 1,
    isOnline: true,
    isVoter: true,
    zone: "",
    hostLabel: "",
    isReplica: false,
    leads: [],
    durableIndex: 100,
    lag: 1,
    lagBytes: 0,
    lagMs: 0,
    isBehind: false,
    isLogFull: false,
    version: "0.1.0",
    diskLatencyUsec: null,
    freeBytes: null,
    downMs: null,
    announcedPort: 6379,
    isLeader: nodeId === 1,
    silentMs: 0,
    linkedAtMs: nodeId === 1 ? 0 : 1_700_000_000_000,
    ...overrides,
  };
}

/** Sample disk engine statistics for {@link FakeNode.valuesNow}. */
export const fakeValues: ValuesView = {
  hits: 90,
  readAhead: 7,
  readBlocking: 3,
  waiting: 2,
  cacheWaits: 5,
  busy: { count: 0, countMax: 4, bytes: 0 },
  limitBytes: 1_000_000,
  diskBytes: 50_000,
  liveDiskBytes: 40_000,
  scrub: { doneRatio: 0.25, lateMs: 2_000, readBytes: 10_000, mendedEntries: 4, damagedEntries: 1 },
};

const identity: NodeIdentity = {
  version: "0.1.0",
  nodeId: 1,
  name: fakeName(1),
  runId: "a".repeat(40),
  clusterId: "c".repeat(40),
  processId: 4711,
  os: "Linux 6.1.0 x86_64",
  runtime: "node v26.1.0",
  executable: "/usr/bin/node",
  configFile: "",
  ioThreads: 0,
  dataDirectory: "/data",
  engine: "memory",
  bind: ["127.0.0.1"],
  port: 6379,
  clusterPort: 0,
  peerPort: 16379,
  httpPort: 0,
  loopbackOnly: true,
  announcesCluster: false,
  isStandalone: false,
  clientsUseTls: false,
  tlsSettings: {},
  debugAllowed: false,
};

/** The fields of a shard that a test specifies. */
export type FakeShard = Partial<ShardDetail> &
  Pick<ShardDetail, "id" | "number" | "slots" | "leader" | "nodes">;

/** Implements {@link NodeView} with plain fields. */
export class FakeNode implements NodeView, ClusterReports {
  readonly report: ClusterReports = this;
  tokenError: string | null = null;
  identity: NodeIdentity = identity;
  settings: NodeSettings = {
    maxMemoryBytes: 0,
    ...evictionDefaults,
    commandWorkMax: COMMAND_WORK_MAX,
    fsync: "always",
    redirect: "auto",
    logLevel: "info",
  };
  sharding: ShardingView = new FakeSharding();
  roleNow: NodeRole = "leader";
  memberList: NodeDetail[] = [fakeMember(1)];
  transferList: TransferReport[] = [];
  /** Omitted fields are derived from `roleNow`, `progressNow` and `memberList`. */
  shardList: FakeShard[] = [
    { id: "5".repeat(40), number: 1, slots: [[0, 16383]], leader: 1, nodes: [1] },
  ];
  progressNow: ReplicaProgress = {
    term: 3,
    lastIndex: 101,
    commitIndex: 100,
    appliedIndex: 100,
    snapshotIndex: 50,
    retriedWriteBytes: 28,
    leaseMs: 750,
  };
  snapshotNow: SnapshotView = {
    running: false,
    isRequested: false,
    runningMs: 0,
    lastAtMs: 1_700_000_000_500,
    lastOk: true,
    lastDurationMs: -1,
    lastBytes: 0,
    count: 0,
  };
  /** Null if the disk space has not been measured. */
  diskSpaceNow: DiskSpaceReport | null = null;
  valuesNow: ValuesView | null = null;
  keyCounts: Map<number, number> = new Map();
  slotKeys: Uint8Array[] = [];
  loopIterations = 0;
  stages: ReplicaStats["stages"] = [];
  level: FeatureLevel = new FeatureLevel(() => {});
  /** The level that the server stores in the system data. With 0, it stores none. */
  levelToStore = 0;
  stalls: StallView = { loopMs: 0, logWriteMs: 0 };
  /** If set, {@link change} fails with this reason. */
  changeRejection: string | null = null;
  /** If set, admin operations fail with this error reply. */
  adminRejection: string | null = null;
  /** The calls that the node received, in order. */
  readonly calls: string[] = [];
  /** The snapshots in progress, which the test resolves or rejects. */
  readonly openSnapshots: { resolve: () => void; reject: (cause: Error) => void }[] = [];

  role(): NodeRole {
    return this.roleNow;
  }

  leadsSystemShard(): boolean {
    return this.roleNow === "leader";
  }

  eventFacts(): EventFacts {
    return {
      plan: SINGLE_SHARD_PLAN,
      isCurrent: true,
      sickness: new Map(),
      repairedEntries: 0,
      elections: { find: () => undefined },
    };
  }

  hasChosenShards(): boolean {
    return true;
  }

  hasSentinels(): boolean {
    return false;
  }

  nodes(): readonly NodeDetail[] {
    return this.memberList;
  }

  transfers(): readonly TransferReport[] {
    return this.transferList;
  }

  usageOf(): undefined {}

  problemsOf(): [] {
    return [];
  }

  condition(): ReturnType<ClusterReports["condition"]> {
    return { sickness: "", stalledShards: [] };
  }

  nodeCount(): number {
    return this.nodes().length;
  }

  localKeyCount(): number {
    return [...this.keyCounts.values()].reduce((sum, count) => sum + count, 0);
  }

  isStalled(): boolean {
    return false;
  }

  isDiskStalled(): boolean {
    return false;
  }

  removalReason(): null {
    return null;
  }

  allShardsHaveLeaders(): boolean {
    return this.shards().every(({ leader }) => leader !== null);
  }

  localShards(): readonly ShardDetail[] {
    return this.shards();
  }

  shards(): readonly ShardDetail[] {
    const durable = new Map<number, number>();
    for (const { id, durableIndex } of this.memberList) {
      if (durableIndex !== null) durable.set(id, durableIndex);
    }
    const rest = { firstSlot: 0, lastSlot: 16383, role: this.roleNow, durable };
    return this.shardList.map((shard) => ({
      ...rest,
      voterCount: shard.nodes.length,
      ...this.progressNow,
      ...shard,
    }));
  }

  leaderAt(slot: number): NodeDetail | null {
    const shard = this.shardList.find(({ slots }) =>
      slots.some(([first, last]) => slot >= first && slot <= last),
    );
    return this.memberList.find(({ id }) => id === shard?.leader) ?? null;
  }

  progress(): ReplicaProgress {
    return this.progressNow;
  }

  keyspace(): KeyspaceView {
    const databases = Array.from({ length: 16 }, (_, database) => ({
      keys: this.keyCounts.get(database) ?? 0,
      expires: 0,
      averageTtlMs: 0,
    }));
    return {
      databases,
      reservedBytes: 2_000_000,
      untouchedBytes: 0,
      liveBytes: 1_500_000,
      deadBytes: 100_000,
      heldBytes: 0,
      tokenBytes: 0,
      expiredKeys: 7,
      expiredFields: 8,
      evictedKeys: 0,
      hits: 20,
      misses: 5,
    };
  }

  firstSlotOfLowestShard(): number {
    return 0;
  }

  tokenRejection(): string | null {
    return this.tokenError;
  }

  values(): ValuesView | null {
    return this.valuesNow;
  }

  diskSpace(): DiskSpaceReport | null {
    return this.diskSpaceNow;
  }

  log(): WalStatsView {
    return {
      bytes: 65_536,
      usedBytes: 49_152,
      segments: 1,
      writes: 12,
      writtenBytes: 49_152,
      changesSinceSnapshot: 9,
      healthy: true,
    };
  }

  snapshots(): SnapshotView {
    return this.snapshotNow;
  }

  certificates(): readonly CertificateView[] {
    const file = "node.pem";
    return [{ use: "clients", part: "certificate", file, endsAtMs: 1_900_000_000_000 }];
  }

  process(): ProcessView {
    return {
      rssBytes: 50_000_000,
      rssPeakBytes: 60_000_000,
      heapUsedBytes: 10_000_000,
      heapTotalBytes: 20_000_000,
      externalBytes: 5_000_000,
      systemBytes: 8_000_000_000,
      cpuUserSeconds: 1.5,
      cpuSystemSeconds: 0.25,
      threadUserSeconds: 1,
      threadSystemSeconds: 0.125,
      eventLoopStallMsMax: 4.21,
      loopTurns: this.loopIterations,
      loopBusyMs: this.loopIterations / 4,
    };
  }

  replicaStats(): readonly ReplicaStats[] {
    const others = this.memberList.filter(({ isSelf, lagBytes }) => !isSelf && lagBytes !== null);
    const shard = {
      ...this.shards()[0]!,
      elections: 2,
      leaderChanges: 1,
      pendingBytes: 0,
      dataBytes: 1_500_000,
      durable: new Map([[2, this.progressNow.lastIndex - 7]]),
      lags: others.map(({ id, lagBytes, lagMs }) => ({ nodeId: id, bytes: lagBytes!, ms: lagMs! })),
      stages: this.stages,
    };
    return [shard];
  }

  logWriteLatency(): LatencyHistogram {
    return new LatencyHistogram();
  }

  txnCounts(): TxnCounts {
    return new TxnCounts();
  }

  clockOffsetMs(): number {
    return 0;
  }

  /** This node never rests. */
  readonly ticks = { wake(): void {} };

  takeStalls(): StallView {
    const stalls = this.stalls;
    this.stalls = { loopMs: 0, logWriteMs: 0 };
    return stalls;
  }

  targetLevel(): number {
    return this.levelToStore;
  }

  countKeys(firstSlot: number, lastSlot: number): readonly number[] {
    return Array.from({ length: lastSlot - firstSlot + 1 }, (_, at) =>
      firstSlot + at === 1 ? this.slotKeys.length : 0,
    );
  }

  keysInSlot(slot: number, count: number): readonly Uint8Array[] {
    return slot === 1 ? this.slotKeys.slice(0, count) : [];
  }

  syncEvidence(): "acknowledgment" | "query" {
    return this.settings.fsync === "always" ? "acknowledgment" : "query";
  }

  async syncReplicas(): Promise<[]> {
    return [];
  }

  announceCommits(): void {}

  async replicationProgress(): Promise<[]> {
    return [];
  }

  async describeRemoteKey(): Promise<null> {
    return null;
  }

  change<K extends keyof NodeSettings>(name: K, value: NodeSettings[K]): string | null {
    this.calls.push(`change ${name} ${String(value)}`);
    if (this.changeRejection !== null) return this.changeRejection;
    this.settings[name] = value;
    return null;
  }

  resetStats(): void {
    this.calls.push("resetStats");
  }

  snapshot(): Promise<void> {
    this.calls.push("snapshot");
    return new Promise((resolve, reject) => {
      this.openSnapshots.push({ resolve, reject });
    });
  }

  shutdown(save: boolean): void {
    this.calls.push(`shutdown ${save}`);
  }

  async removeNode(id: number): Promise<void> {
    this.calls.push(`removeNode ${id}`);
    if (this.adminRejection !== null) throw new DbError("REFUSED", this.adminRejection);
  }

  async killScript(isFunction: boolean): Promise<void> {
    this.calls.push(`killScript ${isFunction}`);
    if (this.adminRejection !== null) throw new DbError("REFUSED", this.adminRejection);
  }

  async checkScript(source: Uint8Array): Promise<string | null> {
    return (await loadScripts()).check(source);
  }

  async readLibrary(source: Uint8Array): Promise<ScriptLibrary | string> {
    return (await loadScripts()).loadLibrary(source);
  }

  async transferLeadership(to: number): Promise<number> {
    this.calls.push(`transferLeadership ${to}`);
    if (this.adminRejection !== null) throw new DbError("REFUSED", this.adminRejection);
    return to === 0 ? 2 : to;
  }

  sleep(ms: number): void {
    this.calls.push(`sleep ${ms}`);
  }
}
