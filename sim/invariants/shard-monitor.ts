// Checks the invariants of one shard in a simulated run: the safety properties of Raft, leader
// leases and recovery, and the bounds on memory and disk use. Most checks follow every event, and
// the expensive ones are periodic.
import { crc32 } from "../../src/base/checksum.ts";
import type { ClusterNode } from "../../src/cluster/cluster-node.ts";
import type { Shard } from "../../src/cluster/shard.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import { SPLIT_TERM } from "../../src/replica/apply/split-state.ts";
import { isChecksumMismatch, isValueCorruption } from "../../src/storage/disk/value-log.ts";
import { type ConfState, type Entry, Role } from "../../src/raft/types.ts";
import { raftDefaults } from "../../src/raft/raft-config.ts";
import { defaultServerOptions } from "../../src/server/core/server-options.ts";
import type { Fleet, ClusterChangeListener } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import { EvictionMonitor } from "./eviction.ts";
import { logBytesOf } from "./memory.ts";
import { type InvariantName, INVARIANTS } from "./names.ts";
import type { TrueTimeMonitor } from "./true-time.ts";

// These two are the server's own limits, which no seed varies.
const PENDING_BYTES_MAX = defaultServerOptions.pendingBytesMax;
const LOG_MEMORY_BYTES_MAX = raftDefaults.uncommittedBytesMax;
/** The most bytes on a disk, besides the log and the changes that the run's settings keep. */
const DISK_BYTES_MAX = 64 * 1024 * 1024;

/** Reports a violated invariant. */
export type OnViolation = (rule: InvariantName, text: string) => void;

/** The state of one server process at its last check. */
interface ObservedState {
  readonly server: ClusterNode;
  term: number;
  commit: number;
  applied: number;
  role: Role;
  conf: ConfState;
  timeMs: number;
  upperBoundMs: number;
  evicted: number;
}

/** A committed entry, as it was first observed on any node. */
interface CommittedEntry {
  readonly term: number;
  readonly checksum: number;
  /**
   * The term of the node on which it was first observed. It was committed in this term or earlier.
   */
  readonly seenInTerm: number;
}

/** The term and the last persisted index of a replica when its process exited. */
interface PersistedState {
  readonly term: number;
  readonly index: number;
}

/** Monitors the replicas of one shard on all hosts. */
export class ShardMonitor {
  readonly #shard: number;
  readonly #fleet: Fleet;
  /** The changes within the feed's retention on each machine, when it was last running. */
  readonly #retainedBytes = new Map<Machine, number>();
  readonly #onViolation: OnViolation;
  readonly #onChange: ClusterChangeListener;
  /** For each node, the highest index that its replica has ever persisted. */
  readonly #durable = new Map<number, number>();
  /** The nodes that have dropped their replica. */
  readonly #dropped = new Set<number>();
  /** For each host, the value of `starts` when it was last seen serving. */
  readonly #servedStarts = new Map<number, number>();
  readonly #seen = new Map<number, ObservedState>();
  readonly #leaders = new Map<number, number>();
  readonly #committed: (CommittedEntry | undefined)[] = [];
  /** The applied index at which the replicas were last compared. */
  #compared = 0;
  readonly #persisted = new Map<number, PersistedState>();
  readonly #trueTime: TrueTimeMonitor;
  readonly #evictions = new EvictionMonitor();
  /** How often each rule was checked. A rule that was never checked proves nothing. */
  readonly checkCounts: Map<InvariantName, number> = new Map(INVARIANTS.map((name) => [name, 0]));

  constructor(
    shard: number,
    fleet: Fleet,
    onViolation: OnViolation,
    onChange: ClusterChangeListener,
    trueTime: TrueTimeMonitor,
  ) {
    this.#trueTime = trueTime;
    this.#shard = shard;
    this.#fleet = fleet;
    this.#onViolation = onViolation;
    this.#onChange = onChange;
  }

  /** The highest index that was observed to be committed on any host. */
  get commitMax(): number {
    return Math.max(0, this.#committed.length - 1);
  }

  /** Checks the host on which the last event ran, or all hosts if the event belonged to none. */
  check(): void {
    const host = this.#fleet.world.running?.host;
    for (const machine of this.#fleet.machines) {
      if (host !== undefined && machine.host !== host) continue;
      const server = machine.server?.cluster;
      if (server === undefined) continue;
      if (!this.#hasReplica(machine)) {
        this.#onReplicaDropped(machine, server);
        continue;
      }
      this.#recordDurableIndex(machine, server);
      this.#checkReplica(machine, server);
      if (this.#holdsLease(machine)) this.#checkLeases();
      this.#count("the slot gate has no deadlock");
      if (internalsOf(this.#shardOf(server).replica).slotGate.isDeadlocked)
        this.#onViolation("the slot gate has no deadlock", `on ${machine.name}`);
    }
  }

  #checkLeases(): void {
    this.#count("one lease at a time");
    const holders = this.#fleet.machines.filter((machine) => this.#holdsLease(machine)).length;
    if (holders > 1) this.#onViolation("one lease at a time", `${holders} machines hold a lease`);
  }

  /**
   * Handles a node that has dropped its replica, so that a later replica starts from scratch. Its
   * durable index is kept until then, because its earlier acknowledgments may still count toward a
   * quorum for a leader that is unaware of the removal.
   */
  #onReplicaDropped({ number }: Machine, { node }: ClusterNode): void {
    this.#seen.delete(number);
    this.#persisted.delete(number);
    this.#dropped.add(node.identity.nodeId);
  }

  /** Records what a host has persisted, just before its process exits. */
  onExiting(machine: Machine): void {
    this.#seen.delete(machine.number);
    if (machine.server === null || !this.#hasReplica(machine)) return;
    // The node may have acknowledged entries in the same event in which it exits.
    this.#recordDurableIndex(machine, machine.server.cluster);
    const { raft } = internalsOf(this.#shardOf(machine.server.cluster).replica);
    this.#persisted.set(machine.number, { term: raft.term, index: raft.persistedIndex });
  }

  /**
   * Called when a host's disk is corrupted, after which it need not recover what it had persisted.
   */
  onCorrupted(machine: Machine): void {
    this.#persisted.delete(machine.number);
  }

  #checkReplica(machine: Machine, server: ClusterNode): void {
    const { raft, applier } = internalsOf(this.#shardOf(server).replica);
    let seen = this.#seen.get(machine.number);
    if (seen === undefined || seen.server !== server) {
      seen = this.#checkRecovery(machine, server);
    }
    if (seen.term !== raft.term || seen.role !== raft.role) this.#checkRole(machine, server, seen);
    if (seen.commit !== raft.commitIndex) this.#checkCommitIndex(machine, server, seen);
    if (seen.conf !== raft.conf) {
      const isNew = seen.conf.voters.join() !== raft.conf.voters.join();
      seen.conf = raft.conf;
      if (isNew && raft.role === Role.leader) this.#onChange("voters", machine);
    }
    if (seen.applied !== applier.appliedIndex) this.#checkApplied(machine, server, seen);
  }

  #recordDurableIndex({ number, starts }: Machine, { node }: ClusterNode): void {
    this.#servedStarts.set(number, starts);
    const { nodeId } = node.identity;
    const { replica, snapshots } = node.shards.get(this.#shard)!;
    const index = Math.max(internalsOf(replica).raft.persistedIndex, snapshots.index);
    const isNewReplica = this.#dropped.delete(nodeId);
    if (isNewReplica || index > (this.#durable.get(nodeId) ?? 0)) this.#durable.set(nodeId, index);
  }

  /** Checks a process for the first time. It must have recovered everything that was persisted. */
  #checkRecovery(machine: Machine, server: ClusterNode): ObservedState {
    const { raft } = internalsOf(this.#shardOf(server).replica);
    const saved = this.#shardOf(server).snapshots.index;
    // Check the start of the log only with the default log cache. With a small cache, entries that
    // are on disk may already have been dropped from memory.
    const reflectsDisk = server.node.options.cachedLogBytes === defaultNodeOptions.cachedLogBytes;
    if (reflectsDisk) this.#count("no gap between snapshot and log");
    // Until a split's target saves a snapshot, its log starts after the state from its source.
    const startsAtSplit =
      this.#shardOf(server).origin.splitFrom !== undefined &&
      raft.termAt(raft.firstIndex - 1) === SPLIT_TERM;
    if (reflectsDisk && !startsAtSplit && raft.firstIndex > saved + 1) {
      const text = `${machine.name}: snapshot ${saved}, log from ${raft.firstIndex}`;
      this.#onViolation("no gap between snapshot and log", text);
    }
    const before = this.#persisted.get(machine.number);
    if (before !== undefined) {
      this.#count("persisted state survives a restart");
      this.#persisted.delete(machine.number);
      if (raft.lastIndex < before.index) {
        const text = `${machine.name} had ${before.index} on disk, has ${raft.lastIndex}`;
        this.#onViolation("persisted state survives a restart", text);
      }
    }
    const seen: ObservedState = {
      server,
      term: raft.term,
      commit: 0,
      applied: 0,
      role: Role.follower,
      conf: raft.conf,
      timeMs: 0,
      upperBoundMs: 0,
      evicted: internalsOf(this.#shardOf(server).replica).applier.counts.evictedKeys,
    };
    this.#seen.set(machine.number, seen);
    return seen;
  }

  #checkRole(machine: Machine, server: ClusterNode, seen: ObservedState): void {
    const { raft } = internalsOf(this.#shardOf(server).replica);
    this.#count("terms never decrease");
    if (raft.term < seen.term) {
      this.#onViolation("terms never decrease", `${machine.name}: ${seen.term} to ${raft.term}`);
    }
    const isNew =
      raft.role === Role.leader && (seen.role !== Role.leader || seen.term !== raft.term);
    seen.term = raft.term;
    seen.role = raft.role;
    if (isNew) this.#checkLeader(machine, server);
  }

  #checkLeader(machine: Machine, server: ClusterNode): void {
    const { raft } = internalsOf(this.#shardOf(server).replica);
    const other = this.#leaders.get(raft.term) ?? machine.number;
    this.#leaders.set(raft.term, machine.number);
    this.#count("election safety");
    if (other !== machine.number) {
      const text = `n${other} and ${machine.name} lead in term ${raft.term}`;
      this.#onViolation("election safety", text);
    }
    this.#onChange("leader", machine);
    this.#count("leader completeness");
    for (let index = raft.firstIndex; index < this.#committed.length; index++) {
      const known = this.#committed[index];
      // A stale leader of an earlier term does not need to have this entry.
      if (known === undefined || known.seenInTerm >= raft.term) continue;
      if (raft.termAt(index) === known.term) continue;
      const text = `${machine.name} leads term ${raft.term} without ${index} of term ${known.term}`;
      this.#onViolation("leader completeness", text);
      return;
    }
  }

  #checkCommitIndex(machine: Machine, server: ClusterNode, seen: ObservedState): void {
    const { raft } = internalsOf(this.#shardOf(server).replica);
    const commit = raft.commitIndex;
    this.#count("the commit index never decreases");
    if (commit < seen.commit) {
      this.#onViolation(
        "the commit index never decreases",
        `${machine.name}: ${seen.commit} to ${commit}`,
      );
    }
    this.#count("the commit index is within the log");
    if (commit > raft.lastIndex) {
      this.#onViolation(
        "the commit index is within the log",
        `${machine.name}: ${commit} > ${raft.lastIndex}`,
      );
    }
    // The configuration is unknown for entries that were committed before the first check.
    if (raft.role === Role.leader && seen.commit > 0) {
      this.#checkQuorum(machine, [raft.conf, seen.conf], commit);
    }
    this.#count("committed entries never change");
    for (let index = Math.max(raft.firstIndex, seen.commit + 1); index <= commit; index++) {
      const entry = raft.entryAt(index);
      if (entry !== null) this.#checkCommittedEntry(machine, raft.term, entry);
    }
    seen.commit = commit;
  }

  /**
   * Checks that a quorum has persisted the commit index. Either the current or the previous
   * configuration may provide the quorum, because this commit may have changed the configuration.
   */
  #checkQuorum(machine: Machine, confs: readonly ConfState[], commit: number): void {
    // A starting node votes and acknowledges entries shortly before the monitor can inspect it.
    const isSeen = ({ number, starts }: Machine): boolean =>
      this.#servedStarts.get(number) === starts;
    if (!this.#fleet.machines.every(isSeen)) return;
    const rule = "committed entries are durable on a quorum";
    this.#count(rule);
    const has = (id: number): boolean => (this.#durable.get(id) ?? 0) >= commit;
    const isMajority = (voters: readonly number[]): boolean =>
      voters.length === 0 || voters.filter(has).length * 2 > voters.length;
    if (confs.some((conf) => isMajority(conf.voters) && isMajority(conf.votersOutgoing))) return;
    const disks = [...this.#durable].map(([id, index]) => `node ${id} ${index}`).join(", ");
    this.#onViolation(rule, `${machine.name} commits ${commit}, on disks: ${disks}`);
  }

  #checkCommittedEntry(machine: Machine, seenInTerm: number, entry: Entry): void {
    const { index, term, data } = entry;
    const checksum = crc32(data, 0, data.length);
    const known = this.#committed[index];
    if (known === undefined) {
      this.#committed[index] = { term, checksum, seenInTerm };
      return;
    }
    if (known.term === term && known.checksum === checksum) return;
    const text = `${machine.name} has term ${term} at ${index}, committed was term ${known.term}`;
    this.#onViolation("committed entries never change", text);
  }

  #checkApplied(machine: Machine, server: ClusterNode, seen: ObservedState): void {
    const { raft, applier } = internalsOf(this.#shardOf(server).replica);
    this.#count("only committed entries are applied");
    if (applier.appliedIndex > raft.commitIndex) {
      const text = `${machine.name}: ${applier.appliedIndex} beyond ${raft.commitIndex}`;
      this.#onViolation("only committed entries are applied", text);
    }
    this.#count("the applied index never decreases");
    if (applier.appliedIndex < seen.applied) {
      const text = `${machine.name}: ${seen.applied} to ${applier.appliedIndex}`;
      this.#onViolation("the applied index never decreases", text);
    }
    this.#count("the shard clock never decreases");
    const isBack = applier.timeMs < seen.timeMs || applier.upperBoundMs < seen.upperBoundMs;
    if (isBack && !this.#trueTime.wasFarAhead(seen.timeMs)) {
      this.#onViolation(
        "the shard clock never decreases",
        `${machine.name} at ${applier.appliedIndex}`,
      );
    }
    this.#count("expiration follows true time");
    const error = this.#trueTime.check(machine, this.#shardOf(server).replica);
    if (error !== null) this.#onViolation("expiration follows true time", error);
    this.#checkMemory(machine, server);
    this.#checkEviction(machine, server, seen);
    seen.applied = applier.appliedIndex;
    seen.timeMs = applier.timeMs;
    seen.upperBoundMs = applier.upperBoundMs;
  }

  #checkEviction({ name }: Machine, { node }: ClusterNode, seen: ObservedState): void {
    const shard = node.shards.get(this.#shard)!;
    const { evictedKeys } = internalsOf(shard.replica).applier.counts;
    const verdict = this.#evictions.check(node, shard, evictedKeys - seen.evicted);
    seen.evicted = evictedKeys;
    if (verdict === null) return;
    this.#count("keys are evicted only at the memory limit");
    if (verdict !== "")
      this.#onViolation("keys are evicted only at the memory limit", `${name}: ${verdict}`);
  }

  #checkMemory(machine: Machine, server: ClusterNode): void {
    const { replica } = this.#shardOf(server);
    this.#count("memory is bounded");
    const { raft } = internalsOf(replica);
    // The first comparison avoids a scan of the log after every event.
    const isLogTooLong =
      raft.logBytes > LOG_MEMORY_BYTES_MAX &&
      logBytesOf(raft, machine.knobs.segmentBytes) > LOG_MEMORY_BYTES_MAX;
    if (replica.pendingBytes > PENDING_BYTES_MAX || isLogTooLong) {
      const text = `${machine.name}: ${replica.pendingBytes} pending, log ${raft.logBytes}`;
      this.#onViolation("memory is bounded", text);
    }
  }

  /** Runs the expensive checks. It is called periodically, not after every event. */
  checkDeep(): void {
    this.#compareReplicas();
    for (const machine of this.#fleet.machines) {
      this.#count("disk is bounded");
      const used = machine.host.storage.usedBytes;
      const changes = machine.server?.cluster.node.retainedChanges;
      if (changes?.setting)
        this.#retainedBytes.set(machine, Math.min(changes.bytes, changes.setting.bytesMax));
      const retainedBytes = this.#retainedBytes.get(machine) ?? 0;
      if (used > DISK_BYTES_MAX + machine.knobs.snapshotLogBytes + retainedBytes)
        this.#onViolation("disk is bounded", `${machine.name}: ${used} bytes`);
    }
  }

  /** Checks that replicas with the same applied index have the same data. */
  #compareReplicas(): void {
    const appliedBy = ({ server }: Machine): number =>
      internalsOf(this.#shardOf(server!.cluster).replica).applier.appliedIndex;
    const holders = this.#fleet.serving.filter((machine) => {
      if (!this.#hasReplica(machine)) return false;
      const { replica, values } = this.#shardOf(machine.server!.cluster);
      return values?.isClosed !== true && !internalsOf(replica).raft.isStateLost;
    });
    for (const index of new Set(holders.map(appliedBy))) {
      const machines = holders.filter((machine) => appliedBy(machine) === index);
      if (machines.length < 2 || this.#compared === index) continue;
      this.#compared = index;
      this.#count("replicas with equal logs have equal states");
      const digests = machines.flatMap((machine) => this.#digestOf(machine) ?? []);
      if (new Set(digests).size <= 1) continue;
      const text = `${machines.map(({ name }) => name).join(", ")} differ at ${index}`;
      this.#onViolation("replicas with equal logs have equal states", text);
    }
  }

  /** Returns the digest of a replica, or null if a disk fault has made a value unreadable. */
  #digestOf({ name, server, wasCorrupted }: Machine): string | null {
    try {
      return internalsOf(this.#shardOf(server!.cluster).replica).applier.keyspace.digest(true);
    } catch (error) {
      if (!isValueCorruption(error)) throw error;
      if (isChecksumMismatch(error) && !wasCorrupted)
        this.#onViolation("storage engines are consistent", `${name}: ${error.message}`);
      return null;
    }
  }

  /** Counts one check of a rule. */
  #count(rule: InvariantName): void {
    this.checkCounts.set(rule, this.checkCounts.get(rule)! + 1);
  }

  #shardOf({ node }: ClusterNode): Shard {
    return node.shards.get(this.#shard)!;
  }

  /** Whether the host currently has a replica of the shard. */
  #hasReplica({ server }: Machine): boolean {
    return server?.cluster.node.shards.has(this.#shard) === true;
  }

  #holdsLease(machine: Machine): boolean {
    const { server, host } = machine;
    // A suspended host serves nothing, and is checked again when it resumes.
    if (server === null || !this.#hasReplica(machine) || host.time.asleep) return false;
    const { serving, lease } = internalsOf(this.#shardOf(server.cluster).replica);
    return serving && lease.isValid(host.process!.clock.monotonicMs());
  }
}
