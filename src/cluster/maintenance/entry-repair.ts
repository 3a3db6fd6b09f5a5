// Repairs a replica's corrupt value log entries (values or hash table leaves) with data from other
// replicas. If there are any, a Raft log entry that needs corrupt data waits for the repair, and so
// do all later ones. See docs/internals/value-log.md.
import type { Buffer } from "node:buffer";
import type { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import type { LogMessage } from "../../base/log-messages.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { CorruptEntry } from "../../storage/disk/entry-reader.ts";
import {
  repairLocally,
  applyRepair,
  isDetached,
  referrerOf,
  type RepairRequest,
  repairRequestFor,
} from "../../storage/disk/entry-repair.ts";
import { salvageKeys } from "../../storage/disk/discard-corrupt.ts";
import { isChecksumMismatch, unlessCorrupt } from "../../storage/disk/value-log.ts";
import { RepairOutcome } from "../../transport/generated/messages.ts";
import type { RepairReply } from "../../transport/peer-message.ts";
import { appliedVersionOf } from "./repair-reply.ts";
import type { ResyncRepair } from "./resync-repair.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Identity } from "../data-dir/identity.ts";
import { needsMerge } from "../../storage/disk/partial-leaf.ts";
import { markLeafLost } from "../../storage/disk/lost-values.ts";
import type { ReplicaSet } from "../../replica/replica-set.ts";
import type { SnapshotManager } from "../../replica/snapshots/snapshot-manager.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { NodeCorruption } from "./node-corruption.ts";
import type { ShardMaintenance } from "./shard-maintenance.ts";
import type { SkippedEntries } from "./skipped-entries.ts";

/**
 * The interval between requests once the first attempts have failed. It is also the request
 * timeout.
 */
const RETRY_MS = 5_000;
/**
 * The most repairs that one tick processes, because a missing file can have millions of entries.
 */
const REPAIRS_PER_TICK = 64;
/**
 * Each message is logged at most this many times per `LINES_MS`, because there may be millions of
 * corrupt entries.
 */
const LINES_MAX = 10;
const LINES_MS = 10_000;
/** The minimum interval between the snapshots that make repairs durable. */
const SAVE_PAUSE_MS = 5_000;
const KEY_TEXT_MAX = 100;

/** Formats key names for the server log. */
export function formatKeys(keys: readonly Buffer[]): string {
  return keys.map((key) => JSON.stringify(key.toString("utf8", 0, KEY_TEXT_MAX))).join(" ");
}

/** The repair of one value log entry. */
interface PendingRepair {
  readonly corruptEntry: CorruptEntry;
  readonly sinceMs: number;
  /** Resumes the readers that are waiting for the entry. */
  readonly release: () => void;
  /** The pending request to each node. `outcomes` has each node's last `RepairOutcome`. */
  readonly requests: Map<number, PendingRequest>;
  readonly outcomes: Map<number, number>;
  dueMs: number;
  /** When a Raft log entry or a changed leaf first had to wait for the repair, or `Infinity`. */
  awaitedSinceMs: number;
  /** Whether the failure to repair the entry has been logged. */
  isReported: boolean;
}

interface PendingRequest {
  readonly request: number;
  readonly repair: PendingRepair;
  readonly wanted: RepairRequest;
  readonly sentMs: number;
}

interface EntryRepairDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly transport: PeerTransport;
  readonly replicas: ReplicaSet;
  readonly corruption: NodeCorruption;
  readonly shardId: number;
  readonly replica: Replica;
  readonly values: ValueFiles | null;
  readonly snapshots: SnapshotManager;
  readonly maintenance: ShardMaintenance;
  readonly skipped: SkippedEntries;
}

export class EntryRepair {
  /** Whether a pinned state kept the last tick from giving up corrupt data. */
  awaitsPins = false;
  readonly #deps: EntryRepairDeps;
  readonly #resync: ResyncRepair;
  #keyspace: ShardKeyspace;
  /**
   * The pending repairs by error. The one that has gone longest without being processed comes
   * first.
   */
  readonly #repairs = new Map<DbError, PendingRepair>();
  readonly #requests = new Map<number, PendingRequest>();
  /** The repair that the next Raft log entry is waiting for, or null if it is not waiting. */
  #awaited: PendingRepair | null = null;
  /**
   * Whether the newest snapshot still refers to a repaired entry, which a restart would encounter
   * again.
   */
  #isUnsaved = false;
  #savedMs = Number.NEGATIVE_INFINITY;
  readonly #lines = new Map<LogMessage, { sinceMs: number; count: number }>();

  constructor(deps: EntryRepairDeps, resync: ResyncRepair) {
    this.#deps = deps;
    this.#resync = resync;
    this.#keyspace = deps.replica.keyspace;
  }

  /** Switches to the replica's current keyspace, at startup or after a snapshot was installed. */
  attach(keyspace: ShardKeyspace): void {
    const { replica, skipped } = this.#deps;
    this.close();
    this.#keyspace = keyspace;
    const { reader } = keyspace.disk!;
    reader.onCorrupt = (corruptEntry) =>
      this.#keyspace === keyspace ? this.#begin(corruptEntry) : null;
    reader.onlyReplica = {
      isOnlyReplica: () => this.#others.length === 0,
      isOnlyVoter: () => replica.isSoleVoter,
      onValueLost: () => skipped.onSkipped(replica.appliedIndex + 1),
      salvage: (corruptEntry, key) =>
        this.#keyspace === keyspace &&
        this.#others.length === 0 &&
        this.#salvage(corruptEntry, key),
    };
    for (const corruptEntry of reader.corruptEntries) void this.#begin(corruptEntry);
  }

  /** Abandons all repairs for the current keyspace. */
  close(): void {
    for (const repair of this.#repairs.values()) this.#end(repair);
  }

  get isIdle(): boolean {
    return this.#repairs.size === 0 && !this.#isUnsaved;
  }

  /** The number of entries that are known to be corrupt and have not been repaired. */
  get count(): number {
    return this.#repairs.size;
  }

  get #nowMs(): number {
    return this.#deps.environment.clock.monotonicMs();
  }

  get #others(): number[] {
    return this.#deps.replica.otherMembers();
  }

  /**
   * Starts a repair. Returns a promise for readers to wait on, or null if there are no other
   * replicas. It may be called in the middle of a command.
   */
  #begin(corruptEntry: CorruptEntry): Promise<void> | null {
    const { scheduler } = this.#deps.environment;
    const { promise: ended, resolve: release } = Promise.withResolvers<void>();
    const [sinceMs, requests, outcomes] = [this.#nowMs, new Map(), new Map()];
    const repair = {
      corruptEntry,
      sinceMs,
      release,
      requests,
      outcomes,
      dueMs: sinceMs,
      awaitedSinceMs: Infinity,
      isReported: false,
    };
    this.#repairs.set(corruptEntry.error, repair);
    // The tree that has a corrupt page may be half changed until the command has ended.
    if (corruptEntry.page !== undefined || !this.#sendRequests(repair))
      scheduler.soon(() => this.#step(repair));
    this.#deps.replicas.round.schedule(this.#deps.replica);
    if (this.#others.length === 0) return null;
    scheduler.after(limits.repairWaitMsMax, release);
    return ended;
  }

  /**
   * Converts a corrupt leaf of the only replica to valid keys with corrupt values. This is done
   * only when a write needs it, because the disk may recover or an operator may restore the file.
   */
  #salvage(corruptEntry: CorruptEntry, key: Uint8Array | null): boolean {
    const referrer = referrerOf(this.#keyspace.store, corruptEntry);
    if (referrer?.ref !== 0) return false;
    if (unlessCorrupt(() => this.#keyspace.disk!.leaves.loadNow(referrer.leaf)) !== null)
      return true;
    const bytes = unlessCorrupt(() => this.#deps.values!.bytesAt(corruptEntry.location));
    const keys =
      bytes === null ? null : salvageKeys(this.#keyspace.store, corruptEntry, bytes, key);
    if (keys === null) return false;
    this.#isUnsaved = true;
    this.#savedMs = Number.NEGATIVE_INFINITY;
    const text = "corrupt data: these keys lost their values; set or delete them";
    this.#log("error", text, corruptEntry, { keys: formatKeys(keys) });
    return true;
  }

  /**
   * Salvages the leaf with this error for an acknowledged write. Returns true if the leaf is now
   * usable.
   */
  salvageFor(error: DbError): boolean {
    const { corruptEntry } = this.#repairs.get(error)!;
    return corruptEntry.page === undefined && this.#salvage(corruptEntry, null);
  }

  /**
   * Records that the next Raft log entry is waiting for the repair of the entry with this error.
   */
  blockApplyOn(error: DbError): void {
    this.#awaited = this.#repairs.get(error)!;
    this.#awaited.awaitedSinceMs = Math.min(this.#awaited.awaitedSinceMs, this.#nowMs);
  }

  /**
   * Whether waiting for a repair is futile: the learners no longer have the data, cannot send it or
   * do not answer, and the only voter cannot get a full resync.
   */
  isBeyondRepair(error: DbError): boolean {
    if (!this.#deps.replica.isSoleVoter) return false;
    const { outcomes, sinceMs, awaitedSinceMs } = this.#repairs.get(error)!;
    // A dead learner cannot even be removed, because that entry would wait behind this one.
    if (this.#nowMs - awaitedSinceMs >= limits.learnerRepairWaitMsMax) return true;
    if (!isChecksumMismatch(error)) return false;
    const isFinal = (learner: number): boolean => {
      const outcome = outcomes.get(learner);
      return outcome === RepairOutcome.repairChanged || outcome === RepairOutcome.repairTooLarge;
    };
    const isLate = this.#nowMs - sinceMs >= limits.repairWaitMsMax;
    const { learners } = this.#deps.replica.conf;
    return learners.every(isFinal) || (isLate && learners.some(isFinal));
  }

  /** Requests a snapshot, so that a restart need not replay the latest entries. */
  saveSoon(): void {
    this.#isUnsaved = true;
  }

  /** Called on every tick of the shard. */
  tick(): void {
    if (this.#deps.replica.isStateLost) return;
    if (this.#awaited !== null) this.#step(this.#awaited);
    if (this.#awaited !== null && this.isBeyondRepair(this.#awaited.corruptEntry.error))
      this.#resumeApplying();
    const due: PendingRepair[] = [];
    let left = Math.min(REPAIRS_PER_TICK, this.#repairs.size);
    for (const [error, repair] of this.#repairs) {
      if (left-- === 0) break;
      this.#repairs.delete(error);
      this.#repairs.set(error, repair);
      if (repair.isReported) due.push(repair);
      if (repair !== this.#awaited && this.#nowMs >= repair.dueMs) this.#step(repair);
    }
    this.awaitsPins = this.#keyspace.pinCount > 0 && due.length > 0;
    if (this.#keyspace.pinCount === 0 && !this.#deps.snapshots.saving) {
      for (const repair of due) this.#resolvePartial(repair);
    }
    if (this.#isUnsaved) this.#save();
  }

  /**
   * No snapshot can be saved while a partial leaf has changes and a corrupt image. If the image is
   * beyond repair, this salvages the leaf or, failing that, makes its cached keys corrupt too.
   */
  #resolvePartial(repair: PendingRepair): void {
    const { corruptEntry } = repair;
    const { db, error, slot } = corruptEntry;
    if (this.#repairs.get(error) !== repair || !isChecksumMismatch(error)) return;
    const referrer = referrerOf(this.#keyspace.store, corruptEntry);
    if (referrer?.ref !== 0 || !needsMerge(this.#keyspace.store, referrer.leaf)) return;
    repair.awaitedSinceMs = Math.min(repair.awaitedSinceMs, this.#nowMs);
    // A transaction's part must find the data on which it was evaluated.
    const { ownership } = this.#keyspace;
    if (ownership.isLocked(slot) && !ownership.isMigrating(slot)) return;
    if (!this.isBeyondRepair(error) || this.#salvage(corruptEntry, null)) return;
    const keys = formatKeys(markLeafLost(this.#keyspace.store, db, referrer.leaf));
    const text = "corrupt data: these cached keys were lost with their group";
    this.#log("error", text, corruptEntry, { keys });
    this.#isUnsaved = true;
    this.#end(repair);
    // This reports the leaf's new image as corrupt.
    void this.#keyspace.disk!.leaves.fetch(db, slot, corruptEntry.hash | 0);
  }

  #step(repair: PendingRepair): void {
    const { corruption, identity } = this.#deps;
    const { corruptEntry, sinceMs, outcomes } = repair;
    if (this.#repairs.get(corruptEntry.error) !== repair || this.#resync.isTorn) return;
    // The scrub finds the entry in the shard that now has its slot.
    if (isDetached(this.#keyspace.store, corruptEntry)) corruption.onFound();
    // If the value's leaf is also corrupt, that now has its own repair, which must finish first.
    const outcome =
      unlessCorrupt(() => repairLocally(this.#keyspace.store, corruptEntry)) ?? "needed";
    if (outcome === "repaired") this.#onRepaired(repair, identity.nodeId);
    if (outcome === "unused") this.#end(repair);
    if (outcome !== "needed") return;
    const isLate = this.#nowMs - sinceMs >= limits.repairWaitMsMax || this.#others.length === 0;
    if (isLate) repair.dueMs = this.#nowMs + RETRY_MS;
    this.#sendRequests(repair);
    if (!isLate) return;
    const helps = (id: number): boolean => {
      const lastOutcome = outcomes.get(id);
      if (lastOutcome === RepairOutcome.repairTooLarge) return true;
      // A resync helps with changed data only if a Raft log entry is waiting for the repair.
      // Otherwise, the write that changed the data on that node will be applied here too, and may
      // not need the old data.
      return lastOutcome === RepairOutcome.repairChanged && repair === this.#awaited;
    };
    if (this.#resync.tryResync(corruptEntry.error, helps) || repair.isReported) return;
    repair.isReported = true;
    corruption.onFound();
    const text = "corrupt data: no replica can repair it, so commands that need it fail";
    this.#log("error", text, corruptEntry, {});
  }

  /**
   * Sends the request to all other replicas concurrently, because a write may be about to change
   * the data on any of them. Returns false if a local repair (`repairLocally`) must be tried first.
   */
  #sendRequests(repair: PendingRepair): boolean {
    const { shardId, replica, transport, corruption } = this.#deps;
    const wanted = repairRequestFor(
      this.#keyspace.store,
      repair.corruptEntry,
      appliedVersionOf(replica.state),
    );
    if (wanted === null) return false;
    const sentMs = this.#nowMs;
    for (const to of this.#others) {
      const before = repair.requests.get(to);
      if (before !== undefined && sentMs - before.sentMs < RETRY_MS) continue;
      const request = corruption.nextRequest();
      if (!transport.send(to, { kind: "repairRequest", request, shard: shardId, ...wanted }))
        continue;
      if (before !== undefined) this.#requests.delete(before.request);
      const pending = { request, repair, wanted, sentMs };
      repair.requests.set(to, pending);
      this.#requests.set(request, pending);
    }
    return true;
  }

  onReply(from: number, { request, outcome, records }: RepairReply): void {
    const pending = this.#requests.get(request);
    if (pending === undefined || this.#resync.isTorn) return;
    const { repair, wanted } = pending;
    this.#requests.delete(request);
    repair.requests.delete(from);
    const isGiven = outcome === RepairOutcome.repairSupplied;
    if (isGiven && applyRepair(this.#keyspace.store, repair.corruptEntry, wanted, records!)) {
      // The keys that were salvaged from a leaf share one entry, and are repaired one at a time.
      const { corruptEntry } = repair;
      const hasMore =
        corruptEntry.page === undefined && referrerOf(this.#keyspace.store, corruptEntry) !== null;
      this.#isUnsaved = true;
      if (hasMore) this.#step(repair);
      else this.#onRepaired(repair, from);
    } else repair.outcomes.set(from, isGiven ? RepairOutcome.repairChanged : outcome);
  }

  #onRepaired(repair: PendingRepair, from: number): void {
    this.#isUnsaved = true;
    this.#deps.corruption.repaired++;
    this.#deps.corruption.onFound();
    this.#log("warn", "corrupt data: repaired", repair.corruptEntry, { from });
    this.#end(repair);
  }

  #end(repair: PendingRepair): void {
    this.#repairs.delete(repair.corruptEntry.error);
    this.#keyspace.disk!.reader.forget(repair.corruptEntry.location);
    for (const { request } of repair.requests.values()) this.#requests.delete(request);
    repair.release();
    if (repair === this.#awaited) this.#resumeApplying();
  }

  #resumeApplying(): void {
    this.#awaited = null;
    this.#deps.replica.resumeApplying();
  }

  #save(): void {
    const { snapshots, maintenance } = this.#deps;
    // Wait for a running snapshot, because it may already have referred to the corrupt entry.
    const isRunning = (): boolean => snapshots.saving;
    if (isRunning() || this.#nowMs - this.#savedMs < SAVE_PAUSE_MS) return;
    maintenance.saveInBackground();
    if (!isRunning()) return;
    this.#isUnsaved = false;
    this.#savedMs = this.#nowMs;
  }

  #log(level: "warn" | "error", text: LogMessage, corruptEntry: CorruptEntry, more: object): void {
    let lines = this.#lines.get(text);
    if (lines === undefined || this.#nowMs - lines.sinceMs > LINES_MS) {
      lines = { sinceMs: this.#nowMs, count: 0 };
      this.#lines.set(text, lines);
    }
    if (lines.count++ >= LINES_MAX) return;
    const { message: why, facts } = corruptEntry.error;
    const all = { shard: this.#deps.shardId, slot: corruptEntry.slot, why, ...facts, ...more };
    this.#deps.environment.report(level, text, all);
  }
}
