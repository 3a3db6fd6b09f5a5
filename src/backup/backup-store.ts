// The interface to the place that stores a backup's files. Its implementations are a directory
// (`directory-store.ts`) and an S3 bucket (`src/s3/bucket-store.ts`).
import { codeOf } from "../base/errors.ts";
import type { DiskFile, DiskLock } from "../platform/disk.ts";
import type { BackupCipher } from "./stored-file.ts";

/** A stored file that is open for reading. */
export type FileReader = Pick<DiskFile, "path" | "size" | "read" | "close">;

/** A file that is being written. Each call must finish before the next one starts. */
export interface FileWriter {
  append(bytes: Uint8Array): Promise<void>;
  /** Stores everything that has been appended durably. */
  sync(): Promise<void>;
  /** Frees the writer's resources. Data that has not been synced may be lost. */
  close(): Promise<void>;
}

/** Names are relative to the store, such as `shard-1/00000007.entries`. Its root is `""`. */
export interface BackupStore {
  /** The path or URL, for messages. */
  readonly location: string;
  /** Null if the files are not encrypted. The store itself does not apply it. */
  readonly cipher: BackupCipher | null;
  /** Whether only this process uses the files, so that their digests need not be SHA-256. */
  readonly isTemporary?: boolean;
  /** Whether each access is a network request, and each sync uploads the whole file. */
  readonly isRemote: boolean;
  /**
   * The size up to which a committed file may be extended. It is 0 if a failed attempt could damage
   * the file. Only a locked store knows it.
   */
  readonly extendBytesMax: number;
  /**
   * Present if files cannot be replaced. The store then has no lock: each shard file has a unique
   * mark in its name, and only one writer can create the file of a recovery point.
   */
  readonly writeOnce?: { newMark(): string };
  /** Returns the names in a directory, or an empty list if it does not exist. */
  list(directory: string): Promise<string[]>;
  makeDirectory(directory: string): Promise<void>;
  /** Makes the creation and removal of a directory's files durable. */
  syncDirectory(directory: string): Promise<void>;
  /** Returns null if the file does not exist. */
  open(name: string): Promise<FileReader | null>;
  /** Returns null if the file does not exist. The result may be that of the latest listing. */
  sizeOf(name: string): Promise<number | null>;
  /** Reads a small file in the root. Returns null if it does not exist. */
  readWhole(name: string): Promise<Uint8Array | null>;
  /**
   * Starts a file that replaces any other of that name.
   *
   * @param expectedBytes The approximate size of a file that is synced only once, at its end. Null
   *   for a file that may grow after a sync.
   */
  create(name: string, expectedBytes: number | null): Promise<FileWriter>;
  /** Durably creates an empty file, unless it exists. This needs no lock. */
  createEmpty(name: string): Promise<void>;
  /**
   * Writes a small file atomically and durably.
   *
   * @param isNew Whether an existing file of that name can only be the work of another writer.
   */
  replace(name: string, bytes: Uint8Array, isNew: boolean): Promise<void>;
  /** Removes a file if it exists. */
  remove(name: string): Promise<void>;
  /** @throws DbError `NO_ROOM` if the store is known to have less free space. */
  requireSpace(bytes: number): Promise<void>;
  /** Makes this process the only writer. @throws DbError `BACKUP_BUSY`. */
  lock(): Promise<DiskLock>;
}

/** The codes with which a bucket or a file system refuses an operation. */
const REFUSAL_CODES: ReadonlySet<unknown> = new Set(["S3_DENIED", "S3_REFUSED", "EACCES", "EPERM"]);

/**
 * Whether a store has refused an operation, as it does without permission. A backup continues
 * after a refused deletion, because the files that remain only take up space.
 */
export function isRefusal(error: unknown): error is Error {
  return REFUSAL_CODES.has(codeOf(error));
}

/** Whether the location of a backup is an S3 URL rather than the path of a directory. */
export function isBucketUrl(location: string): boolean {
  return /^s3:\/\//i.test(location);
}
