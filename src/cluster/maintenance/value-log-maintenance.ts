// Coordinates the value log maintenance of one replica with the disk engine: prefetching for new
// entries, garbage collection, and the repair of corruption. See docs/internals/value-log.md.
import type { DbError } from "../../base/errors.ts";
import type { MemoryKeyspace } from "../../storage/memory-keyspace.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import { fetchAhead } from "../../replica/apply/look-ahead.ts";
import type { RepairReply } from "../../transport/peer-message.ts";
import { EntryRepair, type EntryRepairOwner, type EntryRepairShard } from "./entry-repair.ts";
import { ResyncRepair, type ResyncRepairOwner, type ResyncRepairShard } from "./resync-repair.ts";
import { ValueLogGc, type ValueLogGcOwner, type ValueLogGcShard } from "./value-log-gc.ts";

/** What value log maintenance needs from the node. */
export interface ValueLogMaintenanceOwner
  extends ValueLogGcOwner, ResyncRepairOwner, EntryRepairOwner {
  readonly shards: ReadonlyMap<number, ValueLogMaintenanceShard>;
}

/** What value log maintenance needs from a shard. */
export interface ValueLogMaintenanceShard
  extends ValueLogGcShard, ResyncRepairShard, EntryRepairShard {
  readonly maintenance: { readonly logBytes: number; saveInBackground(isUrgent?: boolean): void };
}

export class ValueLogMaintenance {
  /** The last index of the Raft log at startup. Entries up to it are being replayed. */
  readonly startupIndex: number;
  readonly #files: ValueFiles;
  readonly #gc: ValueLogGc;
  readonly #resync: ResyncRepair;
  readonly #entries: EntryRepair;

  constructor(files: ValueFiles, shard: ValueLogMaintenanceShard, node: ValueLogMaintenanceOwner) {
    const { replica } = shard;
    this.startupIndex = replica.raft.lastIndex;
    this.#files = files;
    this.#gc = new ValueLogGc(files, shard, node);
    this.#resync = new ResyncRepair(node, shard);
    this.#entries = new EntryRepair(node, shard, this.#resync);
    replica.persister.onEntries = (entries) => {
      const { keyspace } = replica.applier;
      if (keyspace.hasColdValues) fetchAhead(keyspace.prefetch, entries);
    };
    this.attach(replica.applier.keyspace);
  }

  /** Switches to the replica's current keyspace, at startup or after a snapshot was installed. */
  attach({ store }: MemoryKeyspace): void {
    this.#resync.isTorn = false;
    this.#entries.attach(store);
  }

  /** Whether corruption left an entry partly applied, so that none of the state may be used. */
  get isTorn(): boolean {
    return this.#resync.isTorn;
  }

  /** The number of value log entries that are known to be corrupt and have not been repaired. */
  get corruptEntries(): number {
    return this.#entries.count;
  }

  /** See {@link EntryRepair.blocksTransfers}. */
  get blocksTransfers(): boolean {
    return this.#entries.blocksTransfers;
  }

  /**
   * Records that the next Raft log entry is waiting for the repair of the entry with this error.
   */
  blockApplyOn(error: DbError): void {
    this.#entries.blockApplyOn(error);
  }

  /** See {@link EntryRepair.salvageFor}. */
  salvageFor(error: DbError): boolean {
    return this.#entries.salvageFor(error);
  }

  onRepairReply(from: number, reply: RepairReply): void {
    this.#entries.onReply(from, reply);
  }

  /** See {@link ValueLogGc.spareBytes}. */
  get spareBytes(): number {
    return this.#gc.spareBytes;
  }

  get isIdle(): boolean {
    return this.#gc.isIdle && this.#resync.isIdle && this.#entries.isIdle;
  }

  /** Called after entries have been applied. */
  afterApply(): void {
    this.#gc.afterApply();
  }

  /** Called on every tick of the shard. */
  tick(): void {
    this.#gc.tick();
    this.#entries.tick();
  }

  /** Stops all maintenance and closes the value log. */
  async close(): Promise<void> {
    this.#gc.close();
    this.#entries.close();
    await this.#files.close();
  }

  /** Like `close`, but also deletes the value log files. */
  async clear(): Promise<void> {
    this.#gc.close();
    this.#entries.close();
    await this.#files.clear();
  }
}
