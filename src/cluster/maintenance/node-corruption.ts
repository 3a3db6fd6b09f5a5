// The handling of value log corruption that all shards of a node share: the scrub, the check before
// each Raft log entry is applied, repair requests from other nodes, and statistics. See
// docs/internals/value-log.md.
import { ReplacedRecords } from "../../storage/disk/replaced-records.ts";
import { type Entry, EntryType } from "../../raft/types.ts";
import { SkippedWrites } from "../../replica/apply/skipped-writes.ts";
import type { RepairReply, RepairRequest } from "../../transport/peer-message.ts";
import { repairReplyTo, appliedVersionOf, type RepairReplyShard } from "./repair-reply.ts";
import { loadEntryKeys } from "./needed-keys.ts";
import { Scrub, type ScrubOwner } from "./scrub.ts";
import type { SkippedEntries } from "./skipped-entries.ts";

/** What corruption handling needs from the node. */
export interface NodeCorruptionOwner extends ScrubOwner {
  readonly counterBase: number;
  readonly heartbeats: Heartbeats;
  readonly options: NodeOptions;
  readonly shards: ReadonlyMap<number, NodeCorruptionShard>;
  send(to: number, message: MemberMessage): boolean;
}

/** What corruption handling needs from a shard. */
export interface NodeCorruptionShard extends RepairReplyShard {
  readonly id: number;
  readonly skipped: SkippedEntries;
  readonly transfers: SnapshotTransfers;
  readonly values: ValueFiles | null;
  readonly valueMaintenance: {
    readonly isTorn: boolean;
    readonly corruptEntries: number;
    loadPages(entry: Entry): boolean;
    onCorruption(entry: Entry, error: DbError): boolean;
    onRepairReply(from: number, reply: RepairReply): void;
    readonly hasLostSlots: boolean;
    loadOrSkip(entry: Entry): boolean;
    waitsForCache(index: number): boolean;
    waitsForPins(entry: Entry): boolean;
  } | null;
}

import type { DbError } from "../../base/errors.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import type { MemberMessage } from "../../transport/peer-handler.ts";
import type { SnapshotTransfers } from "../catch-up/snapshot-transfers.ts";
import type { Heartbeats } from "../heartbeats.ts";
import type { NodeOptions } from "../node-environment.ts";

export class NodeCorruption {
  /** The number of value log entries that were repaired since the node started. */
  repaired = 0;
  /** Null with the memory engine. */
  readonly scrub: Scrub | null;
  readonly #node: NodeCorruptionOwner;
  readonly #replacedRecords = new ReplacedRecords();
  #lastRequest: number;

  constructor(node: NodeCorruptionOwner) {
    this.#node = node;
    this.#lastRequest = node.counterBase;
    this.scrub = node.options.engine === "disk" ? new Scrub(node) : null;
  }

  /** The number of entries that are known to be corrupt and have not been repaired. */
  get corruptEntries(): number {
    let count = 0;
    for (const { valueMaintenance } of this.#node.shards.values())
      count += valueMaintenance?.corruptEntries ?? 0;
    return count;
  }

  /** The shards whose local replicas have discarded their state or are receiving a snapshot. */
  get statelessShards(): number[] {
    return [...this.#node.shards.values()]
      .filter(({ replica, transfers }) => replica.isStateLost || transfers.isReceiving)
      .map(({ id }) => id);
  }

  /**
   * Called before each Raft log entry is applied. If any peer uses the disk engine, it retains the
   * records that the entry may change, which lagging replicas may need for repairs. Returns false
   * if the entry must wait for pages from disk, for its skip record, or for a repair.
   */
  mayApply(shard: NodeCorruptionShard, entry: Entry): boolean {
    const { replica, skipped } = shard;
    if (entry.type !== EntryType.normal) return true;
    if (skipped.blocksApplying || !this.#loadData(shard, entry)) return false;
    // These operations fail even if their data has become readable.
    const failed = skipped.failedOperationsOf(entry);
    if (failed.size === 0) return true;
    replica.state.context.stepFilter ??= new SkippedWrites(failed);
    skipped.onSkipped(entry.index);
    return true;
  }

  #loadData({ replica, valueMaintenance }: NodeCorruptionShard, entry: Entry): boolean {
    const { data, index } = entry;
    const { state } = replica;
    const { keyspace } = state;
    const { heartbeats, environment } = this.#node;
    const keeps = heartbeats.hasPeersOnDisk;
    if (valueMaintenance?.waitsForCache(index) === true) return false;
    if (!keeps && !keyspace.hasColdValues && valueMaintenance?.hasLostSlots !== true) return true;
    const isOnlyVoter = replica.isSoleVoter;
    if (isOnlyVoter && valueMaintenance?.waitsForPins(entry) === true) return false;
    if (isOnlyVoter && replica.conf.learners.length === 0)
      return valueMaintenance?.loadOrSkip(entry) ?? true;
    const [applied, nowMs] = [appliedVersionOf(state), environment.clock.monotonicMs()];
    const keep = keeps ? this.#replacedRecords.beginEntry(keyspace.store, applied, nowMs) : null;
    const corrupt = loadEntryKeys(state, data, keep);
    if (corrupt !== null) return valueMaintenance!.onCorruption(entry, corrupt.error);
    return valueMaintenance?.loadPages(entry) ?? true;
  }

  nextRequest(): number {
    return ++this.#lastRequest;
  }

  /** Called when a live value log entry turns out to be corrupt. Starts a full scrub round. */
  onFound(): void {
    this.scrub?.startImmediateRound();
  }

  onRequest(from: number, message: RepairRequest): void {
    const { request, shard } = message;
    const reply = repairReplyTo(message, this.#node.shards.get(shard), this.#replacedRecords);
    // The result can be ignored, because the requester retries.
    this.#node.send(from, { kind: "repairReply", request, shard, ...reply });
  }

  onReply(from: number, reply: RepairReply): void {
    this.#node.shards.get(reply.shard)?.valueMaintenance?.onRepairReply(from, reply);
  }
}
