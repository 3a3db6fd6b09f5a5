// Keeps a replica's newest snapshot, and the value log files that it may refer to, readable for a
// backup. The hold exists only in memory, so it ends when the node stops.
import { bufferPool } from "../../base/buffer-pool.ts";
import { codeOf, DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import type { HeldValueFiles } from "../../storage/disk/value-file-deletion.ts";
import { valueFileNameOf } from "../../storage/disk/value-file.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import { DeltaFile, type SnapshotBytes } from "../../replica/snapshots/delta-file.ts";
import { isDelta, MAGIC_BYTES } from "../../replica/snapshots/snapshot-file.ts";
import { type HeldFiles, type HeldValueFile, SNAPSHOT_FILE } from "./backup-types.ts";
import { tryAgainError } from "./cut.ts";
import type { LocalShard } from "../local-shards.ts";

/** Whether a replica's log starts at a split, and no snapshot has the data from before it. */
export function lacksFirstSnapshot({ origin, snapshots }: LocalShard): boolean {
  return origin.splitFrom !== undefined && snapshots.index === 0;
}

export class HeldBase {
  readonly files: HeldFiles;
  readonly #disk: Disk;
  readonly #shard: LocalShard;
  /** The file is kept open, so that it stays readable if the replica deletes it. */
  readonly #snapshot: SnapshotBytes | null;
  readonly #releaseValues: () => void;
  /** The reads in flight. No file is closed before they have finished. */
  readonly #reads = new Set<Promise<unknown>>();
  #isReleased = false;

  private constructor(
    disk: Disk,
    shard: LocalShard,
    snapshot: SnapshotBytes | null,
    files: HeldFiles,
    releaseValues: () => void,
  ) {
    this.#disk = disk;
    this.#shard = shard;
    this.#snapshot = snapshot;
    this.files = files;
    this.#releaseValues = releaseValues;
  }

  /**
   * Holds the shard's newest snapshot.
   *
   * @throws DbError `REFUSED` if the snapshot was replaced before it could be opened, or if the
   *   shard needs one and has none.
   */
  static async of(disk: Disk, shard: LocalShard): Promise<HeldBase> {
    if (lacksFirstSnapshot(shard)) throw tryAgainError("the new shard has no snapshot yet");
    const { newest } = shard.snapshots;
    if (newest === null) {
      const files = { snapshot: null, values: shard.values === null ? null : [] };
      return new HeldBase(disk, shard, null, files, () => {});
    }
    // Until the file is open, a snapshot with the same index may replace it and refer to more
    // values. The value log files are therefore protected from deletion both before and after
    // opening it.
    const early = shard.values?.deletion.hold();
    let held: HeldValueFiles | undefined;
    let file: SnapshotBytes | undefined;
    try {
      file = await disk.open(newest.path, { mode: "read" });
      held = shard.values?.deletion.hold();
      if (shard.values !== null) {
        const magic = new Uint8Array(MAGIC_BYTES);
        await file.read(magic, 0, MAGIC_BYTES, 0);
        // A backup receives the full snapshot.
        if (isDelta(magic)) file = await DeltaFile.open(disk, file);
      }
      const snapshot = { index: newest.index, bytes: await file.size() };
      const values: HeldValueFile[] = [];
      for (const { number, file: each, bytes: neededBytes, settledBytes } of held?.files ?? []) {
        const [bytes, identity] = [await each.size(), (await each.identity()) ?? undefined];
        values.push({ number, bytes, settledBytes, neededBytes, identity });
      }
      failpoints.reached?.("backup.base.pinned");
      const files = { snapshot, values: held === undefined ? null : values };
      return new HeldBase(disk, shard, file, files, () => held?.release());
    } catch (error) {
      held?.release();
      await file?.close();
      const isBasePruned =
        codeOf(error) === "SNAPSHOT_MISSING" && shard.snapshots.newest !== newest;
      const isReplaced =
        codeOf(error) === "ENOENT" || isBasePruned || shard.values?.isClosed === true;
      throw isReplaced ? tryAgainError("the snapshot was just replaced by a newer one") : error;
    } finally {
      early?.release();
    }
  }

  /**
   * Reads a range of one of the held files. The result is shorter at the end of the file, and the
   * caller may release it to the buffer pool.
   *
   * @throws DbError `REFUSED` if the file is not held, and the disk's errors.
   */
  async read(number: number, offset: number, length: number): Promise<Buffer> {
    const reading = this.#read(number, bufferPool.acquire(length).subarray(0, length), offset);
    this.#reads.add(reading);
    try {
      return await reading;
    } finally {
      this.#reads.delete(reading);
    }
  }

  async #read(number: number, bytes: Buffer, offset: number): Promise<Buffer> {
    const isSnapshot = number === SNAPSHOT_FILE && this.#snapshot !== null;
    const isHeld = isSnapshot || this.files.values?.some((each) => each.number === number) === true;
    if (!isHeld || this.#isReleased)
      throw new DbError("REFUSED", "ERR the file is not part of the held snapshot");
    const file = isSnapshot ? this.#snapshot : await this.#openValues(number);
    try {
      return bytes.subarray(0, await file.read(bytes, 0, bytes.length, offset));
    } finally {
      if (!isSnapshot) await file.close();
    }
  }

  /** Opens a separate handle, because the shard closes its own when the replica is removed. */
  #openValues(number: number): Promise<DiskFile> {
    const { values } = this.#shard;
    if (values?.isClosed !== false)
      throw tryAgainError("the replica has been removed from this node");
    return this.#disk.open(`${values.directory}/${valueFileNameOf(number)}`, { mode: "read" });
  }

  async release(): Promise<void> {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#releaseValues();
    await Promise.allSettled(this.#reads);
    await this.#snapshot?.close();
  }
}
