// What the server's own commands see of this node and its cluster.
import { membersOf } from "../raft/conf-change.ts";
import { viewOf } from "../base/bytes.ts";
import { slotOf } from "../base/slot.ts";
import type {
  CertificateView,
  KeyspaceView,
  LogView,
  MemberView,
  NodeIdentity,
  NodeRole,
  NodeSettings,
  NodeView,
  ProcessView,
  ProgressView,
  ShardView,
  SlotLeader,
  SnapshotView,
  StallView,
  ValuesView,
} from "./node-view.ts";
import type { NodeFigures } from "./metrics/figures.ts";
import type { ClusterNode } from "../cluster/cluster-node.ts";
import { nodeName } from "../cluster/names.ts";
import type { Member } from "../cluster/membership/membership-types.ts";
import { memberOf } from "../cluster/membership/membership-types.ts";
import type { TransferView } from "../cluster/transfers/transfer-view.ts";
import { PROTOCOL_VERSION } from "../transport/handshake-format.ts";
import { SourceReader } from "../replica/scripts/source-reader.ts";
import type { ScriptLibrary } from "../scripts/script-engine.ts";
import { ANY_LENGTH, LIMITED_WORK, semanticsAt } from "./core/cluster-level.ts";
import { ClusterSharding } from "./cluster-sharding.ts";
import { DataSums } from "./data-sums.ts";
import { sumOf } from "./shard-sums.ts";
import { ShardViews } from "./shard-views.ts";

/** From the least safe on. */
const FSYNC_BY_SAFETY = ["no", "everysec", "always"] as const;

/** Facts and acts that come from the process around the node. */
export interface ViewOptions {
  readonly identity: NodeIdentity;
  readonly settings: NodeSettings;
  process(): ProcessView;
  /** Absent: nothing is encrypted. */
  certificates?(): readonly CertificateView[];
  resetProcessStats(): void;
  /** Longest stall of the event loop since the last call, in milliseconds. */
  takeLoopStallMs(): number;
  shutdown(save: boolean): void;
  sleep(ms: number): void;
  setLogLevel(level: NodeSettings["logLevel"]): void;
}

/** A node as its server sees it. Everything is read from what is in memory. */
export class ClusterView implements NodeView {
  readonly identity: NodeIdentity;
  readonly sharding: ClusterSharding;
  readonly #cluster: ClusterNode;
  readonly #sources: SourceReader;
  readonly #options: ViewOptions;
  readonly #settings: NodeSettings;
  readonly #shards: ShardViews;
  readonly #data: DataSums;
  #level = 1;
  #linkedAtMs = new Map<number, number>();

  constructor(cluster: ClusterNode, options: ViewOptions) {
    this.#cluster = cluster;
    this.#sources = new SourceReader(cluster.node.system.replica.proposer.scripts);
    this.sharding = new ClusterSharding(cluster);
    this.#options = options;
    const { figures } = cluster.node;
    figures.loopBusyMs = () => options.process().loopBusyMs;
    figures.machineOf = (id) => {
      const member = memberOf(cluster.membership.book, id);
      return member?.hostLabel ?? member?.host ?? `${id}`;
    };
    this.identity = options.identity;
    this.#settings = options.settings;
    this.#shards = new ShardViews(cluster, options.identity.clusterId);
    this.#data = new DataSums(cluster.node, cluster.node.environment.clock.wallMs());
    this.#applySettings();
  }

  get settings(): Readonly<NodeSettings> {
    return this.#settings;
  }

  role(): NodeRole {
    return this.#shards.role();
  }

  leadsFirst(): boolean {
    return this.#cluster.node.system.replica.isLeader;
  }

  members(): readonly MemberView[] {
    const { node, membership, transport } = this.#cluster;
    const { raft } = node.system.replica;
    const self = membership.self;
    const voters = new Set([...raft.conf.voters, ...raft.conf.votersOutgoing]);
    const known = new Map<number, Member>();
    for (const member of membership.book.members) known.set(member.id, member);
    known.set(self.id, self);
    const lacks = this.#shards.lacks();
    const durable = this.#shards.durable();
    const nowMs = node.environment.clock.wallMs();
    const views: MemberView[] = [];
    for (const member of [...known.values()].toSorted((left, right) => left.id - right.id)) {
      const isSelf = member.id === self.id;
      const isUp = isSelf || transport.isUp(member.id);
      if (isUp && !isSelf && !this.#linkedAtMs.has(member.id)) {
        this.#linkedAtMs.set(member.id, nowMs);
      }
      if (!isUp) this.#linkedAtMs.delete(member.id);
      views.push({
        nodeId: member.id,
        name: nodeName(this.identity.clusterId, member.id),
        host: member.host,
        port: member.clusterPort === 0 ? member.clientPort : member.clusterPort,
        clientPort: member.clientPort,
        peerPort: member.peerPort,
        zone: member.zone ?? "",
        hostLabel: member.hostLabel ?? "",
        isReplica: member.isReplica ?? false,
        isSelf,
        isLeader: raft.leader === member.id,
        isVoter: voters.has(member.id),
        online: isUp,
        matchIndex: durable.get(member.id) ?? -1,
        lag: lacks.get(member.id) ?? null,
        silentMs: isUp ? 0 : -1,
        linkedAtMs: this.#linkedAtMs.get(member.id) ?? 0,
        sendBufferBytes: 0,
      });
    }
    return views;
  }

  shards(): readonly ShardView[] {
    return this.#shards.all();
  }

  transfers(): readonly TransferView[] {
    return [...this.#cluster.node.shards.values()].flatMap(({ transfers }) => transfers.list());
  }

  leaders(): ReadonlyMap<number, number> {
    return this.#shards.leaders();
  }

  allShards(): readonly ShardView[] {
    return this.#shards.withFar();
  }

  leaderAt(slot: number): SlotLeader | null {
    const { membership } = this.#cluster;
    const leader = membership.find(this.#shards.leaderAt(slot));
    if (leader === undefined) return null;
    const { id, host, clusterPort, clientPort } = leader;
    return {
      isSelf: id === membership.self.id,
      host,
      port: clusterPort === 0 ? clientPort : clusterPort,
    };
  }

  removed(): string | null {
    return this.#cluster.membership.removed;
  }

  isLed(): boolean {
    return this.#shards.areLed();
  }

  levelShown(): number {
    const { node, membership, transport } = this.#cluster;
    const inBook = membership.book.members.map(({ id }) => id);
    const ids = new Set([...inBook, ...membersOf(node.system.replica.raft.conf)]);
    ids.delete(node.identity.nodeId);
    return Math.min(PROTOCOL_VERSION, ...[...ids].map((id) => transport.versionOf(id)));
  }

  useLevel(level: number): void {
    this.#level = level;
    this.sharding.useLevel(level);
    this.#cluster.transport.requireVersion(level);
    this.#applySettings();
  }

  progress(): ProgressView {
    return sumOf(this.shards()).progress;
  }

  keyspace(): KeyspaceView {
    return this.#data.keyspace();
  }

  refuseToken(name: string, ownerOf: () => Uint8Array): string | null {
    return this.#cluster.node.shardSet.tokens.refusalOf(Buffer.from(name), ownerOf);
  }

  values(): ValuesView | null {
    const { engine, cacheBytes } = this.#cluster.node.options;
    if (engine === "memory") return null;
    return { ...this.#data.values(), limitBytes: this.#settings.maxMemoryBytes || cacheBytes };
  }

  log(): LogView {
    const { node } = this.#cluster;
    return {
      bytes: node.wal.segmentCount * node.wal.options.segmentBytes,
      segments: node.wal.segmentCount,
      writes: node.wal.nextSequence,
      writtenBytes: node.replicas.log.appendedBytes,
      changesSinceSnapshot: this.#data.changesSinceSnapshot(),
      healthy: !node.isLogFull,
    };
  }

  snapshots(): SnapshotView {
    return this.#data.snapshots();
  }

  process(): ProcessView {
    return this.#options.process();
  }

  certificates(): readonly CertificateView[] {
    return this.#options.certificates?.() ?? [];
  }

  figures(): NodeFigures {
    const { node } = this.#cluster;
    return {
      shards: this.#shards.figures(),
      logWrites: node.replicas.logTimes.all,
      clockOffsetMs: node.heartbeats.clockOffsetMs(),
    };
  }

  takeStalls(): StallView {
    return {
      loopMs: this.#options.takeLoopStallMs(),
      logWriteMs: this.#cluster.node.replicas.logTimes.take(),
    };
  }

  countKeys(firstSlot: number, lastSlot: number): readonly number[] {
    const { map } = this.#cluster.node.router;
    return Array.from({ length: lastSlot - firstSlot + 1 }, (_, at) => {
      const shard = map.shardAt(firstSlot + at);
      return shard?.replica.applier.keyspace.sizeOfSlot(0, firstSlot + at) ?? 0;
    });
  }

  keysInSlot(slot: number, countMax: number): readonly Uint8Array[] {
    const keyspace = this.#cluster.node.router.map.shardAt(slot)?.replica.applier.keyspace;
    const keys: Uint8Array[] = [];
    if (countMax <= 0 || keyspace === undefined) return keys;
    keyspace.walk(0, { slot, hash: 0 }, (ref) => {
      const offset = keyspace.keyOffsetOf(ref);
      const key = keyspace.bytesOf(ref).subarray(offset, offset + keyspace.keyLengthOf(ref));
      if (slotOf(viewOf(key), 0, key.length) !== slot) return false;
      if (keys.length < countMax) keys.push(new Uint8Array(key));
      return keys.length < countMax;
    });
    return keys;
  }

  change<K extends keyof NodeSettings>(name: K, value: NodeSettings[K]): string | null {
    if (name === "fsync") return this.#refuseFsync(value as NodeSettings["fsync"]);
    this.#settings[name] = value;
    this.#applySettings();
    return null;
  }

  /** Writes may be safer than is asked for: nobody is told less than the truth. */
  #refuseFsync(wanted: NodeSettings["fsync"]): string | null {
    const isKept = FSYNC_BY_SAFETY.indexOf(wanted) <= FSYNC_BY_SAFETY.indexOf(this.#settings.fsync);
    return isKept ? null : `writes are less safe now: restart the node with --fsync ${wanted}`;
  }

  #applySettings(): void {
    this.#cluster.node.shardSet.configureMemory(this.#settings);
    this.#options.setLogLevel(this.#settings.logLevel);
    const { commandWorkMax } = this.#settings;
    // Entries with a limit are unknown to older nodes.
    const isLimited = commandWorkMax > 0 && this.#level >= LIMITED_WORK;
    const { replicas, router } = this.#cluster.node;
    router.operationLimit.isRaised = this.#level >= ANY_LENGTH;
    replicas.workMax = isLimited ? commandWorkMax : Infinity;
    replicas.semantics = semanticsAt(this.#level);
  }

  resetStats(): void {
    this.#options.resetProcessStats();
    this.#data.reset();
  }

  async snapshot(): Promise<void> {
    await this.#data.saving(() => this.#cluster.node.saveSnapshot());
  }

  shutdown(save: boolean): void {
    this.#options.shutdown(save);
  }

  removeNode(id: number): Promise<void> {
    return this.#cluster.membership.acts.remove(id);
  }

  killScript(isFunction: boolean): Promise<void> {
    return this.#cluster.membership.acts.killScript(isFunction);
  }

  checkScript(source: Uint8Array): Promise<string | null> {
    return this.#sources.check(source);
  }

  readLibrary(source: Uint8Array): Promise<ScriptLibrary | string> {
    return this.#sources.library(source);
  }

  moveLeadership(to: number): Promise<number> {
    return this.#cluster.membership.acts.moveLeadership(to);
  }

  sleep(ms: number): void {
    this.#options.sleep(ms);
  }
}
