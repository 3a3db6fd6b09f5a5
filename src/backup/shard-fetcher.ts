// Fetches one shard's data for a recovery point from a node: its Raft log entries and, if needed, a
// base snapshot. A cut is the timestamp up to which all shards are backed up. See
// docs/internals/backups.md.
import { viewOf } from "../base/bytes.ts";
import type { DbError } from "../base/errors.ts";
import { invariant } from "../base/invariant.ts";
import type { HeldFiles, ShardEnd } from "../cluster/backup/backup-types.ts";
import { type EntryFrame, EntryFrameReader } from "../cluster/backup/entry-frames.ts";
import { EntryType } from "../raft/types.ts";
import { emptyHeader, readEntryHeader } from "../replica/apply/entry-header.ts";
import { splitIn } from "../replica/apply/split-state.ts";
import { SYSTEM_SHARD } from "../storage/ownership.ts";
import { type BaseRequest, fetchBase, type FetchedBase } from "./fetch-base.ts";
import type { BackupDirectory } from "./backup-directory.ts";
import type { BaseSnapshot, ShardBackup } from "./recovery-point.ts";
import { isTransientError, transientError, type SourceNode } from "./source-nodes.ts";
import { StoredWriter } from "./stored-file.ts";

/** What the backup already has of a shard. */
export interface PreviousShardBackup {
  /** The shard's data in the previous recovery point. */
  readonly backup: ShardBackup;
  readonly base: BaseSnapshot;
}

/** The shard to fetch, and where its files go. */
export interface ShardFetchOptions extends Pick<
  BaseRequest,
  "directory" | "number" | "shard" | "onBytes"
> {
  /** Null if the backup has nothing to continue from. */
  readonly previous: PreviousShardBackup | null;
  /** Connects to each reachable node with a replica of the shard, except the given one. */
  readonly otherReplicas: (end: ShardEnd, except: number) => AsyncIterable<SourceNode>;
}

const header = emptyHeader();

/**
 * The hybrid logical timestamp of an entry, or 0 if it has none. Null if the entry has no
 * operations.
 */
export function timestampOf({ type, data }: EntryFrame): number | null {
  if (type !== EntryType.normal) return null;
  readEntryHeader(viewOf(data), header);
  return header.hlcMs;
}

export class ShardFetcher {
  /** May be replaced by another node, unless {@link needsNode} is true. */
  node: SourceNode;
  readonly #options: ShardFetchOptions;
  readonly #directory: BackupDirectory;
  /** The files that the node holds (keeps for download). Null if no base snapshot is needed. */
  #held: HeldFiles | null = null;
  #holds = 0;
  #base: FetchedBase | null = null;
  #isContinued: boolean;
  #writer: StoredWriter | null = null;
  /** The index of the next entry to fetch. */
  #index = 0;
  #lastChecksum = 0;
  /** The last entry of a committed recovery point that these entries continue, or null. */
  #committedIndex: number | null = null;
  /** The first timestamp among the entries after the base snapshot. All later entries have one. */
  #firstTimestampMs: number | null = null;
  #hasAllTimestamps = true;
  /** The timestamps of the splits among the fetched entries, by index. */
  readonly #splits = new Map<number, number>();

  constructor(options: ShardFetchOptions, node: SourceNode) {
    this.#options = options;
    this.#directory = options.directory;
    this.node = node;
    this.#isContinued = options.previous !== null;
  }

  /** Whether the shard still needs a base from this node, such as a snapshot that it holds. */
  get needsNode(): boolean {
    return (this.#holds > 0 || this.#options.previous === null) && this.#base === null;
  }

  /** The base that has been fetched or derived for this recovery point, or null. */
  get base(): FetchedBase | null {
    return this.#base;
  }

  /** Whether this shard can be restored through a split that is among the fetched entries. */
  canReplaySplit(index: number): boolean {
    return this.#splits.has(index) && (this.#isContinued || this.#baseIndex < index);
  }

  /**
   * Takes "the source up to the split" as the base, so that only entries are fetched. Returns false
   * if the backup cannot replay that split.
   */
  async deriveFrom(source: ShardFetcher): Promise<boolean> {
    if (source.#splits.size === 0) return false;
    const splitFrom = source.#options.shard;
    // A split can be in the log more than once, and only the state shows which entry took effect.
    const index = await source.node.splitIndex(splitFrom, this.#options.shard);
    if (!source.canReplaySplit(index)) return false;
    const [nodeId, orderMs] = [source.node.id, source.#splits.get(index)!];
    this.#base = { nodeId, index, orderMs, snapshot: null, values: null, splitFrom };
    return true;
  }

  /**
   * Makes the node keep a base snapshot for download. The caller must then take a new cut, because
   * an earlier one may precede the snapshot.
   */
  async hold(): Promise<void> {
    // A retry asks for a new snapshot: WAL compaction may have copied the entries after the old
    // one, and copied entries cannot be read back.
    this.#held = await this.node.hold(this.#options.shard, this.#holds++ > 0);
    await this.close();
  }

  /**
   * Fetches the entries through `end`. If they are unavailable, holds a base snapshot and returns
   * false; the caller must retry with a new cut.
   */
  async fetchOrHoldBase(end: ShardEnd): Promise<boolean> {
    if (this.#writer === null) await this.#begin();
    if (await this.fetchEntries(end)) return true;
    const wasContinued = this.#isContinued;
    this.#isContinued = false;
    await this.close();
    if (wasContinued && this.#held !== null) return this.fetchOrHoldBase(end);
    this.#base = null;
    if (this.#holds > 1)
      throw transientError(
        `node ${this.node.id} no longer has the Raft log entries that the backup needs`,
      );
    await this.hold();
    return false;
  }

  /**
   * Appends the entries through `end`, an entry of the shard that follows the cut. Returns false if
   * the node no longer has them, or if its log differs from what the backup or the cut recorded.
   */
  async fetchEntries(end: ShardEnd): Promise<boolean> {
    const { shard, index: last, orderMs } = end;
    const known = this.#isContinued ? this.#options.previous?.backup : undefined;
    if (last < Math.max(this.#index, known?.lastIndex ?? 0)) return false;
    for (let isFirst = true; this.#index <= last; isFirst = false) {
      // Only the last entry proves that a node's log is right, so all pieces come from one node.
      const bytes = await (isFirst && !this.needsNode
        ? this.#entriesFromAnyReplica(end)
        : this.node.entries(shard, this.#index, last));
      if (bytes === null) return false;
      const reader = new EntryFrameReader(`the data sent by node ${this.node.id}`);
      for (const frame of reader.add(bytes)) {
        invariant(frame.index === this.#index, "a node sends entries without gaps");
        this.#index++;
        if (frame.index === known?.lastIndex && frame.checksum !== known.lastChecksum) return false;
        // A replica that installed a snapshot may still have entries that were never committed.
        // Detect them by comparing the last entry's timestamp with the one in the cut.
        if (frame.index === last && timestampOf(frame) !== orderMs) return false;
        this.#recordFrame(frame);
      }
      reader.finish();
      await this.#writer!.write(bytes);
      this.#options.onBytes(bytes.length, bytes.length);
    }
    return true;
  }

  /**
   * Returns the next entries. If the node no longer has them, for example because its replica has
   * moved, the backup continues on a node that does. This avoids a new base snapshot and a gap.
   */
  async #entriesFromAnyReplica(end: ShardEnd): Promise<Buffer | null> {
    const { shard, index: last } = end;
    const ask = (node: SourceNode): Promise<Buffer | null | DbError> =>
      node.entries(shard, this.#index, last).catch(asTransientResult);
    const own = await ask(this.node);
    if (Buffer.isBuffer(own)) return own;
    for await (const other of this.#options.otherReplicas(end, this.node.id)) {
      const bytes = await ask(other);
      if (!Buffer.isBuffer(bytes)) continue;
      // A node that cannot be reached ends the retention by itself.
      if (this.node.isOpen) await this.retainLog(false).catch(asTransientResult);
      this.node = other;
      await other.retainLog(shard, this.#index);
      return bytes;
    }
    if (own !== null) throw own;
    return null;
  }

  /** Makes the node retain its Raft log for the next fetch, or stop retaining it. */
  retainLog(isWanted: boolean): Promise<void> {
    // An upload can fail long after the fetch, and its entries must then be fetched again.
    const committed = this.#directory.store.isRemote ? this.#committedIndex : null;
    return this.node.retainLog(this.#options.shard, isWanted ? (committed ?? this.#index - 1) : 0);
  }

  /** Must be called when a recovery point with all fetched entries has been committed. */
  onCommitted(): void {
    this.#committedIndex = this.#index - 1;
  }

  /**
   * Fetches the held base snapshot, unless it has already been fetched.
   *
   * @param others See {@link BaseRequest.others}.
   */
  async fetchBase(others: readonly FetchedBase[]): Promise<void> {
    const held = this.#held;
    if (held === null || this.#base !== null) return;
    const { node } = this;
    const previous = this.#options.previous?.base ?? null;
    const before = previous?.splitFrom === undefined ? previous : null;
    this.#base = await fetchBase({ ...this.#options, node, held, before, others });
    await node.release(this.#options.shard);
  }

  /** Syncs what has been fetched so far, and returns its description. */
  async sync(): Promise<ShardBackup> {
    const base = this.#base;
    // Another shard is empty before its first entry, but without the system shard, there is no
    // cluster to restore.
    const isEmptyBefore = base?.index === 0 && this.#options.shard !== SYSTEM_SHARD;
    const canRestoreFromBaseTime =
      base !== null && this.#hasAllTimestamps && (base.orderMs > 0 || isEmptyBefore);
    const fromMs = canRestoreFromBaseTime ? base.orderMs : this.#firstTimestampMs!;
    return {
      shard: this.#options.shard,
      base: base && { ...base, fromMs },
      isContinued: this.#isContinued,
      entries: await this.#writer!.sync(),
      lastIndex: this.#index - 1,
      lastChecksum: this.#lastChecksum,
      nodeId: this.node.id,
    };
  }

  async close(): Promise<void> {
    const writer = this.#writer;
    this.#writer = null;
    await writer?.close();
  }

  async #begin(): Promise<void> {
    const { number, shard, previous } = this.#options;
    const afterBase = (this.#held ?? this.#base) === null ? Infinity : this.#baseIndex + 1;
    // Fetch the last known entry again, to verify that the log is the same.
    this.#index = Math.min(afterBase, this.#isContinued ? previous!.backup.lastIndex : Infinity);
    this.#committedIndex = this.#isContinued && this.#held === null ? this.#index : null;
    this.#firstTimestampMs = null;
    this.#hasAllTimestamps = true;
    this.#splits.clear();
    await this.node.retainLog(shard, this.#index);
    const { store } = this.#directory;
    await store.makeDirectory(`shard-${shard}`);
    const name = this.#directory.newFileName(number, shard, ".entries");
    this.#writer = await StoredWriter.create(store, name, null);
  }

  get #baseIndex(): number {
    return this.#held?.snapshot?.index ?? this.#base?.index ?? 0;
  }

  #recordFrame(frame: EntryFrame): void {
    this.#lastChecksum = frame.checksum;
    if (frame.type === EntryType.normal && splitIn(frame.data) !== null) {
      this.#splits.set(frame.index, timestampOf(frame)!);
    }
    if (this.#firstTimestampMs !== null || frame.index <= this.#baseIndex) return;
    const hlcMs = timestampOf(frame);
    if (hlcMs === 0) this.#hasAllTimestamps = false;
    else this.#firstTimestampMs = hlcMs;
  }
}

/** Returns an error that is worth retrying, and throws any other. */
function asTransientResult(error: unknown): DbError {
  if (!isTransientError(error)) throw error;
  return error;
}
