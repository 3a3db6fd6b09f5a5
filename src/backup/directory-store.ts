// Stores the files of a backup in a directory of a file system.
import { codeOf, DbError } from "../base/errors.ts";
import { readWholeFile, replaceFile } from "../cluster/data-dir/small-file.ts";
import type { Disk, DiskFile, DiskLock } from "../platform/disk.ts";
import { makeDirectories, parentOf, syncFile, writeAll } from "../platform/disk-file.ts";
import type { BackupStore, FileReader, FileWriter } from "./backup-store.ts";
import { requireDiskSpace } from "./fetch-base.ts";
import type { BackupCipher } from "./stored-file.ts";

/** Sync regularly, because one large sync would delay the WAL of a node on the same disk. */
const UNSYNCED_BYTES_MAX = 8 * 1024 * 1024;

export class DirectoryStore implements BackupStore {
  readonly disk: Disk;
  readonly location: string;
  readonly cipher: BackupCipher | null;
  readonly isRemote = false;
  isTemporary = false;
  readonly extendBytesMax: number = Infinity;

  constructor(disk: Disk, directory: string, cipher: BackupCipher | null) {
    this.disk = disk;
    this.location = directory;
    this.cipher = cipher;
  }

  list(directory: string): Promise<string[]> {
    return this.disk.list(this.#pathOf(directory));
  }

  makeDirectory(directory: string): Promise<void> {
    return makeDirectories(this.disk, this.#pathOf(directory));
  }

  syncDirectory(directory: string): Promise<void> {
    return this.disk.syncDirectory(this.#pathOf(directory));
  }

  open(name: string): Promise<FileReader | null> {
    return this.disk.open(this.#pathOf(name), { mode: "read" }).catch(nullIfMissing);
  }

  async sizeOf(name: string): Promise<number | null> {
    const file = await this.open(name);
    if (file === null) return null;
    try {
      return await file.size();
    } finally {
      await file.close();
    }
  }

  readWhole(name: string): Promise<Uint8Array | null> {
    return readWholeFile(this.disk, this.location, name);
  }

  async create(name: string): Promise<FileWriter> {
    const file = await this.disk.open(this.#pathOf(name), { mode: "create" });
    try {
      await file.truncate(0);
    } catch (error) {
      await file.close();
      throw error;
    }
    return writerOf(file);
  }

  async createEmpty(name: string): Promise<void> {
    const path = this.#pathOf(name);
    const file = await this.disk.open(path, { mode: "create" });
    await file.close();
    await this.disk.syncDirectory(parentOf(path));
  }

  replace(name: string, bytes: Uint8Array): Promise<void> {
    const baseName = name.slice(name.lastIndexOf("/") + 1);
    return replaceFile(this.disk, parentOf(this.#pathOf(name)), baseName, bytes);
  }

  async remove(name: string): Promise<void> {
    await this.disk.remove(this.#pathOf(name)).catch(nullIfMissing);
  }

  requireSpace(bytes: number): Promise<void> {
    return requireDiskSpace({ disk: this.disk, directory: this.location }, bytes);
  }

  async lock(): Promise<DiskLock> {
    const { disk, location } = this;
    await makeDirectories(disk, location);
    return disk.lock(location).catch((error: unknown) => {
      if (codeOf(error) !== "EBUSY") throw error;
      throw new DbError("BACKUP_BUSY", `another kvorum backup is already writing to ${location}`);
    });
  }

  #pathOf(name: string): string {
    return name === "" ? this.location : `${this.location}/${name}`;
  }
}

function writerOf(file: DiskFile): FileWriter {
  let [position, syncedPosition] = [0, 0];
  const sync = async (): Promise<void> => {
    if (position > syncedPosition) await syncFile(file);
    syncedPosition = position;
  };
  const append = async (bytes: Uint8Array): Promise<void> => {
    position += bytes.length;
    await writeAll(file, bytes, position - bytes.length);
    if (position - syncedPosition >= UNSYNCED_BYTES_MAX) await sync();
  };
  return { append, sync, close: () => file.close() };
}

function nullIfMissing(error: unknown): null {
  if (codeOf(error) === "ENOENT") return null;
  throw error;
}
