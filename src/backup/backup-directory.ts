// Manages a backup directory: the label that identifies its cluster, and its recovery points
// (stored consistent cuts), which share files. The layout is in docs/internals/backups.md.
import { crc32OfText } from "../base/checksum.ts";
import { DbError } from "../base/errors.ts";
import { clusterName } from "../cluster/names.ts";
import type { DiskLock } from "../platform/disk.ts";
import type { BackupStore } from "./backup-store.ts";
import { filesOf, type RecoveryPoint, shardBackupOf } from "./recovery-point.ts";
import {
  corruptFileError,
  readSmallFile,
  type BackupCipher,
  encryptWhole,
  sha256Of,
} from "./stored-file.ts";

/** The file that identifies a directory as a backup. */
export const LABEL_FILE = "kvorum-backup.json";
const FORMAT = 1;
/** The size of the cache: more than the number of recovery points that follow one base snapshot. */
const CACHED_POINTS_MAX = 2048;
/** How many files of a remote store are read or deleted at once. */
const REMOTE_REQUESTS = 16;
const POINTS_DIRECTORY = "moments";
const POINT_FILE_NAME = /^(\d{8,})\.json$/;
const SHARD_DIRECTORY = /^shard-\d+$/;
/** A shard's file names start with the number of the recovery point that fetched them. */
const FILE_NAME = /^(\d{8,})[-.]/;
/** Names that file systems and locks create in a directory that otherwise counts as empty. */
const IGNORED_NAMES = /^(lost\+found|\..*|LOCK.*|HOLDER|kvorum-backup\.json\.tmp)$/;
/**
 * An empty file `DAMAGED.shard-1.00000007.entries` marks `shard-1/00000007.entries` as corrupt.
 * Only its name is read, so `--check` may create it as another user while a backup runs.
 */
const MARKER_PREFIX = "DAMAGED.";

/** The contents of the label file, which is never encrypted. The field names are fixed. */
export interface BackupLabel {
  readonly clusterId: string;
  /** A random name by which nodes recognize this backup when it reconnects. */
  readonly name: string;
  /** Identifies the encryption key. Null if the backup is not encrypted. */
  readonly keyCheck: string | null;
}

export class BackupDirectory {
  readonly store: BackupStore;
  /** The path or URL of the store. */
  readonly directory: string;
  readonly cipher: BackupCipher | null;
  readonly label: BackupLabel;
  readonly #recoveryPoints = new Map<number, RecoveryPoint>();
  /** In ascending order. */
  #numbers: number[] = [];
  #lock: DiskLock | null = null;

  private constructor(store: BackupStore, label: BackupLabel) {
    this.store = store;
    this.directory = store.location;
    this.cipher = store.cipher;
    this.label = label;
  }

  /**
   * Opens a directory for reading. A running backup may continue to write to it.
   *
   * @throws DbError `NO_BACKUP`, `BACKUP_DAMAGED`, `BACKUP_NEWER`, `BACKUP_KEY`.
   */
  static async open(store: BackupStore): Promise<BackupDirectory> {
    const label = await readLabel(store);
    if (label === null) {
      throw new DbError(
        "NO_BACKUP",
        `${store.location} is not a backup directory: it has no ${LABEL_FILE}`,
      );
    }
    const directory = new BackupDirectory(store, label);
    await directory.reloadNumbers();
    return directory;
  }

  /**
   * Opens and locks a directory for writing. An empty or missing one is labeled for this cluster.
   *
   * @throws As {@link open}, and DbError `BACKUP_FOREIGN`, `NOT_EMPTY`, `BACKUP_BUSY`.
   */
  static async openForWriting(
    store: BackupStore,
    clusterId: string,
    newName: string,
  ): Promise<BackupDirectory> {
    const { cipher } = store;
    // Check before locking, so that not even a lock is written to an unrelated directory.
    await requireOwnOrEmpty(store, clusterId);
    const lock = await store.lock();
    try {
      const known = await requireOwnOrEmpty(store, clusterId);
      const label = known ?? { clusterId, name: newName, keyCheck: cipher?.keyCheck ?? null };
      if (known === null) await store.replace(LABEL_FILE, encodeLabel(label), true);
      await store.makeDirectory(POINTS_DIRECTORY);
      const backupDir = new BackupDirectory(store, label);
      await backupDir.reloadNumbers();
      backupDir.#lock = lock;
      return backupDir;
    } catch (error) {
      await lock.release();
      throw error;
    }
  }

  /** The numbers of the existing recovery points, in ascending order. */
  get numbers(): readonly number[] {
    return this.#numbers;
  }

  /** Reads a recovery point. @throws DbError `BACKUP_DAMAGED` if its file is corrupt or missing. */
  async recoveryPoint(number: number): Promise<RecoveryPoint> {
    const known = this.#recoveryPoints.get(number);
    if (known !== undefined) return known;
    if (!this.store.isRemote) return this.#readRecoveryPoint(number);
    // Callers walk through consecutive numbers in either direction. A neighbor that cannot be read
    // is not cached, so its error is reported when it is requested.
    const groupOf = (each: number): number => Math.floor(each / REMOTE_REQUESTS);
    const neighbors = this.#numbers.filter(
      (each) =>
        groupOf(each) === groupOf(number) && each !== number && !this.#recoveryPoints.has(each),
    );
    const reads = [number, ...neighbors].map((each) => this.#readRecoveryPoint(each));
    await Promise.allSettled(reads);
    return reads[0]!;
  }

  async #readRecoveryPoint(number: number): Promise<RecoveryPoint> {
    const name = recoveryPointFileName(number);
    const path = `${this.directory}/${name}`;
    const bytes = await readSmallFile(this.store, name);
    const {
      sha256,
      clusterId,
      moment: recoveryPoint,
    } = parseOrEmpty(bytes) as Partial<RecoveryPointFile>;
    const isIntact =
      recoveryPoint !== undefined && sha256 === sha256Of(JSON.stringify(recoveryPoint));
    if (!isIntact) throw corruptFileError(path, "is corrupt or truncated");
    if (clusterId !== this.label.clusterId)
      throw corruptFileError(path, "belongs to another cluster");
    if (recoveryPoint.number !== number)
      throw corruptFileError(path, "belongs to another recovery point");
    this.#cache(recoveryPoint);
    return recoveryPoint;
  }

  /** Yields each recovery point, oldest first, or the error for a missing or corrupt one. */
  async *recoveryPoints(): AsyncGenerator<
    readonly [number: number, moment: RecoveryPoint | DbError]
  > {
    const [first = 1, last = 0] = [this.#numbers[0], this.#numbers.at(-1)];
    for (let number = first; number <= last; number++) {
      yield [number, await this.recoveryPoint(number).catch(asCorruption)];
    }
  }

  /** Whether a recovery point's file exists. It may exist even if {@link commit} failed. */
  async has(number: number): Promise<boolean> {
    if (!this.#numbers.includes(number)) await this.reloadNumbers();
    return this.#numbers.includes(number);
  }

  /** The names of the files of all shards, including those that no recovery point refers to. */
  async shardFiles(): Promise<string[]> {
    const { store } = this;
    const files: string[] = [];
    for (const shard of (await store.list("")).filter((name) => SHARD_DIRECTORY.test(name))) {
      for (const name of await store.list(shard)) {
        if (FILE_NAME.test(name)) files.push(`${shard}/${name}`);
      }
    }
    return files;
  }

  /** The names of the files that were found to be corrupt. */
  async markedFiles(): Promise<ReadonlySet<string>> {
    const markers = (await this.store.list("")).filter((name) => name.startsWith(MARKER_PREFIX));
    return new Set(markers.map((name) => name.slice(MARKER_PREFIX.length).replace(".", "/")));
  }

  /** Records that a file is corrupt, so that no later backup builds on it. It needs no lock. */
  markCorrupt(name: string): Promise<void> {
    return this.store.createEmpty(markerName(name));
  }

  /** Removes the corruption marker of a file that is intact again, or no longer there. */
  unmark(name: string): Promise<void> {
    return this.store.remove(markerName(name));
  }

  /** Chooses the name of a shard's file in a recovery point. `rest` starts with `-` or `.`. */
  newFileName(number: number, shard: number, rest: string): string {
    const { writeOnce } = this.store;
    const mark = writeOnce === undefined ? "" : `-${writeOnce.newMark()}`;
    return `shard-${shard}/${padded(number)}${mark}${rest}`;
  }

  /** Atomically creates or extends a recovery point. All its files must already be synced. */
  async commit(recoveryPoint: RecoveryPoint): Promise<void> {
    const { store, label } = this;
    const isNew = recoveryPoint.number !== this.#numbers.at(-1);
    if (isNew) {
      for (const { shard } of recoveryPoint.shards) await store.syncDirectory(`shard-${shard}`);
    }
    const sha256 = sha256Of(JSON.stringify(recoveryPoint));
    const file: RecoveryPointFile = { sha256, clusterId: label.clusterId, moment: recoveryPoint };
    const name = recoveryPointFileName(recoveryPoint.number);
    const bytes = encryptWhole(store, name, Buffer.from(`${JSON.stringify(file, null, 1)}\n`));
    await store.replace(name, bytes, isNew);
    this.#cache(recoveryPoint);
    if (isNew) this.#numbers.push(recoveryPoint.number);
  }

  /**
   * Deletes the recovery points before `number`, oldest first, and the files that only they need.
   * Returns how many recovery points were deleted.
   */
  async removeBefore(number: number): Promise<number> {
    const removed = this.#numbers.filter((each) => each < number);
    if (removed.length === 0) return 0;
    const named = await this.#sharedFrom(number);
    const numbers = this.#numbers;
    this.#numbers = numbers.slice(removed.length);
    for (const [at, each] of removed.entries()) {
      await this.store.remove(recoveryPointFileName(each)).catch((error: unknown) => {
        this.#numbers = numbers.slice(at);
        throw error;
      });
      this.#recoveryPoints.delete(each);
    }
    await this.store.syncDirectory(POINTS_DIRECTORY);
    await this.#removeFiles((name, of) => of < number && !named.has(name));
    return removed.length;
  }

  /** Deletes the files of failed attempts. In a write-once store, that is left to retention. */
  async removeLeftovers(isUnused: (name: string, number: number) => boolean): Promise<void> {
    if (this.store.writeOnce === undefined) await this.#removeFiles(isUnused);
  }

  /** Deletes the shard files and markers that `isUnused` selects by name and recovery point. */
  async #removeFiles(isUnused: (name: string, number: number) => boolean): Promise<void> {
    const unused = (await this.shardFiles()).filter((name) => isUnused(name, numberOfFile(name)));
    const step = this.store.isRemote ? REMOTE_REQUESTS : 1;
    for (let at = 0; at < unused.length; at += step) {
      const removals = unused.slice(at, at + step).map((name) => this.store.remove(name));
      // No removal may outlast a failure, because the next attempt uses the same names.
      await Promise.allSettled(removals);
      await Promise.all(removals);
    }
    for (const name of await this.markedFiles()) {
      if (isUnused(name, numberOfFile(name))) await this.unmark(name);
    }
  }

  async close(): Promise<void> {
    const lock = this.#lock;
    this.#lock = null;
    await lock?.release();
  }

  #cache(recoveryPoint: RecoveryPoint): void {
    this.#recoveryPoints.set(recoveryPoint.number, recoveryPoint);
    if (this.#recoveryPoints.size > CACHED_POINTS_MAX)
      this.#recoveryPoints.delete(this.#recoveryPoints.keys().next().value!);
  }

  /**
   * Returns the files that recovery points from `number` on may share with earlier ones. A base
   * snapshot shares files only with the latest base snapshots, of any shard, when it is fetched.
   */
  async #sharedFrom(number: number): Promise<ReadonlySet<string>> {
    const shared = new Set<string>();
    const open = new Set((await this.recoveryPoint(number)).shards.map(({ shard }) => shard));
    for (const each of this.#numbers.filter((other) => other >= number)) {
      const recoveryPoint = await this.recoveryPoint(each);
      for (const { name } of filesOf(recoveryPoint)) shared.add(name);
      for (const shard of open) {
        const base = shardBackupOf(recoveryPoint, shard)?.base;
        if (base !== null && base?.splitFrom === undefined) open.delete(shard);
      }
      if (open.size === 0) break;
    }
    return shared;
  }

  /** Reloads the numbers of the recovery points from the store. */
  async reloadNumbers(): Promise<void> {
    const names = await this.store.list(POINTS_DIRECTORY);
    const numbers = names.flatMap((name) => Number(POINT_FILE_NAME.exec(name)?.[1] ?? 0) || []);
    this.#numbers = numbers.toSorted((left, right) => left - right);
  }

  /**
   * Updates the cached state after other processes have deleted files or marked them as corrupt.
   * Also rewrites a missing or corrupt label: nothing can be restored without it, and an external
   * cleanup by file age deletes it first.
   */
  async refresh(): Promise<void> {
    await this.reloadNumbers();
    const [present, marked] = [new Set(this.#numbers), await this.markedFiles()];
    for (const number of this.#recoveryPoints.keys()) {
      if (!present.has(number) || marked.has(recoveryPointFileName(number)))
        this.#recoveryPoints.delete(number);
    }
    const label = await readLabel(this.store).catch(asCorruption);
    if (label !== null && !(label instanceof DbError)) return;
    await this.store.replace(LABEL_FILE, encodeLabel(this.label), false);
  }
}

interface RecoveryPointFile {
  readonly sha256: string;
  readonly clusterId: string;
  readonly moment: RecoveryPoint;
}

/** For `catch`: returns the error of a missing or corrupt file, and throws any other. */
export function asCorruption(error: unknown): DbError {
  if (error instanceof DbError && error.code === "BACKUP_DAMAGED") return error;
  throw error;
}

/** The number of the recovery point that fetched a file, or NaN for an unrelated file. */
export function numberOfFile(name: string): number {
  return Number(FILE_NAME.exec(name.slice(name.indexOf("/") + 1))?.[1]);
}

function markerName(name: string): string {
  return MARKER_PREFIX + name.replace("/", ".");
}

/** The name of a recovery point's file, relative to the backup directory. */
export function recoveryPointFileName(number: number): string {
  return `${POINTS_DIRECTORY}/${padded(number)}.json`;
}

function padded(number: number): string {
  return String(number).padStart(8, "0");
}

/** Returns an empty object for invalid JSON, which the caller then reports as corrupt. */
function parseOrEmpty(bytes: Uint8Array): object {
  try {
    return Object(JSON.parse(Buffer.from(bytes).toString())) as object;
  } catch {
    return {};
  }
}

function encodeLabel(label: BackupLabel): Buffer {
  const file = { format: FORMAT, checksum: crc32OfText(JSON.stringify(label)), label };
  return Buffer.from(`${JSON.stringify(file, null, 2)}\n`);
}

async function readLabel(store: BackupStore): Promise<BackupLabel | null> {
  const { location: directory, cipher } = store;
  const bytes = await store.readWhole(LABEL_FILE);
  if (bytes === null) return null;
  const file = parseOrEmpty(bytes) as { format?: number; checksum?: number; label?: BackupLabel };
  const { format = 0, checksum, label } = file;
  if (format > FORMAT) {
    const text = `${directory} contains backups from a newer release (format ${format})`;
    throw new DbError("BACKUP_NEWER", `${text}: use that release to read them`);
  }
  if (label === undefined || checksum !== crc32OfText(JSON.stringify(label))) {
    throw corruptFileError(`${directory}/${LABEL_FILE}`, "is corrupt or truncated");
  }
  if (label.keyCheck === (cipher?.keyCheck ?? null)) return label;
  const why =
    label.keyCheck === null
      ? "is not encrypted: omit --key-file, or use another directory for encrypted backups"
      : cipher === null
        ? "is encrypted: specify its key with --key-file"
        : "is encrypted with a different key than the one in --key-file";
  throw new DbError("BACKUP_KEY", `${directory} ${why}`);
}

/** Checks that the directory is empty or belongs to the cluster. Returns null if it is empty. */
async function requireOwnOrEmpty(
  store: BackupStore,
  clusterId: string,
): Promise<BackupLabel | null> {
  const directory = store.location;
  const label = await readLabel(store);
  if (label === null && (await store.list("")).some((name) => !IGNORED_NAMES.test(name))) {
    throw new DbError(
      "NOT_EMPTY",
      `${directory} is not empty and is not a backup directory: use a new or empty directory`,
    );
  }
  if (label === null || label.clusterId === clusterId) return label;
  throw new DbError(
    "BACKUP_FOREIGN",
    `${directory} contains backups of cluster ${clusterName(label.clusterId)}, but this is ` +
      `cluster ${clusterName(clusterId)}: use another directory. A restored cluster also counts ` +
      "as a different cluster",
  );
}
