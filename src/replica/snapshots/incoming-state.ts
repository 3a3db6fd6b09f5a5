// Loads a snapshot from another node while it arrives, with the disk engine. The data goes to the
// value log once, and the state gets a local snapshot that refers to it.
import { failpoints } from "../../base/failpoints.ts";
import { limits } from "../../base/limits/limits.ts";
import { LeafImporter } from "../../storage/disk/leaf-importer.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import type { Applier } from "../apply/applier.ts";
import { Section } from "./snapshot-file.ts";
import { SnapshotInstaller, type SnapshotManager } from "./snapshot-manager.ts";
import type { SnapshotFile } from "./snapshot-store.ts";

/** The fraction of the node's cache that the records of an incoming state may use. */
const CACHE_FRACTION = 1 / 16;
/** The scans after which everything is offloaded: the rest of one, then values, then keys. */
const SCANS_MAX = 3;

/** What an incoming state needs from its shard and the node. */
export interface IncomingStateOwner {
  readonly values: ValueFiles;
  readonly snapshots: SnapshotManager;
  /** The node's cache, which makes room for the state while it grows. */
  readonly cache: { readonly limitBytes: number; onLoad(bytes: number): void };
}

export class IncomingState extends SnapshotInstaller {
  readonly applier: Applier;
  /** The memory that the state used after the last chunk. */
  memoryBytes = 0;
  readonly #owner: IncomingStateOwner;
  readonly #importer: LeafImporter;
  /** The memory that was left when the state was last offloaded, such as that of cold leaves. */
  #floorBytes = 0;
  #checkedRecords = 0;
  /**
   * A sync that runs concurrently with later writes, and the value of `addedBytes` at its start.
   */
  #syncing: Promise<void> = Promise.resolve();
  #syncingFrom = 0;

  /** @param applier An empty state machine that uses the owner's value log. */
  constructor(applier: Applier, owner: IncomingStateOwner) {
    super(applier);
    this.applier = applier;
    this.#owner = owner;
    this.#importer = new LeafImporter(applier.keyspace.store, this.loader);
  }

  override onSection(kind: number, payload: Uint8Array): void {
    if (kind === Section.leaves) this.#importer.add(payload);
    else super.onSection(kind, payload);
  }

  /**
   * Loads the next chunk of the transfer.
   *
   * @throws DbError `SNAPSHOT_CORRUPT`, or the disk's error.
   */
  async write(chunk: Uint8Array): Promise<void> {
    this.add(chunk);
    await this.#importer.flush();
    await this.#offload();
    if (this.addedBytes - this.#syncingFrom < limits.snapshotUnsyncedBytesMax / 2) return;
    await this.#syncing;
    this.#syncingFrom = this.addedBytes;
    this.#syncing = this.#owner.values.sync();
    // Avoid an unhandled rejection if the sync fails before it is awaited.
    void Promise.allSettled([this.#syncing]);
  }

  /** Offloads all records once they exceed their share of the cache. */
  async #offload(): Promise<void> {
    const { keyspace } = this.applier;
    const { cache } = this.#owner;
    const offloader = keyspace.offloader!;
    const shareBytes = Math.max(cache.limitBytes * CACHE_FRACTION, limits.cacheMarginBytesMin);
    const before = this.memoryBytes;
    const isLarge = keyspace.stats().liveBytes > this.#floorBytes + shareBytes;
    const partial = isLarge ? this.loader.offloadPartial() : null;
    if (partial !== null) await partial;
    this.memoryBytes = keyspace.stats().liveBytes;
    cache.onLoad(Math.max(0, this.memoryBytes - before));
    // While one large value is being loaded, there are no new records to offload.
    if (this.loader.loadedRecords === this.#checkedRecords) return;
    if (this.memoryBytes <= this.#floorBytes + shareBytes || !this.loader.tryMakeReadable()) return;
    this.#checkedRecords = this.loader.loadedRecords;
    for (const end = offloader.scanCount + SCANS_MAX; offloader.scanCount < end;) {
      await offloader.offload(Infinity, { includesUsed: true, writes: true });
    }
    this.#floorBytes = this.memoryBytes = keyspace.stats().liveBytes;
  }

  /** Completes the load, and saves a durable snapshot of the state. */
  async save(): Promise<SnapshotFile> {
    const meta = this.finish();
    await this.#syncing;
    failpoints.reached?.("install.values.written");
    return this.#owner.snapshots.saveReceived(this.applier, meta);
  }

  /** Ends the transfer, whether it is complete or not. No other call may be in progress. */
  release(): void {
    this.#importer.release();
  }
}
