// Stores the files of a backup as objects in an S3-compatible bucket, with the same names and
// contents as in a directory. See docs/internals/backups.md.
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import type { BackupStore, FileReader, FileWriter } from "../backup/backup-store.ts";
import type { BackupCipher } from "../backup/stored-file.ts";
import { limits } from "../base/limits/limits.ts";
import type { DiskLock } from "../platform/disk.ts";
import type { Bucket } from "./bucket.ts";
import { ObjectReader } from "./object-reader.ts";
import { ObjectUpload, type UploadContext } from "./object-upload.ts";
import { openSpoolFile, SpooledFile } from "./spooled-file.ts";
import { startWriting, type WriterPlan } from "./start-writing.ts";
import type { WriterLease } from "./writer-lease.ts";

/** Up to this size, `--follow` extends a file of Raft log entries by uploading it again. */
const S3_EXTEND_BYTES_MAX = 16 * 1024 * 1024;
/** How long a listing of several pages is reused. A new one reveals what others have deleted. */
const S3_LISTING_MS_MAX = 600_000;

/** How to use a bucket. */
export interface BucketStoreOptions extends WriterPlan {
  readonly cipher: BackupCipher | null;
  /** The directory for files that still grow. The default is the system's temporary directory. */
  readonly spool?: string | undefined;
}

interface Listing {
  readonly sizes: Map<string, number>;
  /** Until this time, it is used instead of a new listing. */
  reusableUntilMs: number;
}

export class BucketStore implements BackupStore {
  readonly location: string;
  readonly cipher: BackupCipher | null;
  readonly isRemote = true;
  readonly writeOnce?: { newMark(): string };
  readonly #bucket: Bucket;
  readonly #plan: WriterPlan;
  readonly #spool: string;
  readonly #uploads: UploadContext;
  /** The latest listing of each directory, with this process's later changes. */
  readonly #listings = new Map<string, Listing>();
  #lease: WriterLease | null = null;
  /** The object that `replace` has last written conditionally. */
  #replaced: { readonly name: string; readonly etag: string } | null = null;

  constructor(bucket: Bucket, { cipher, spool, ...plan }: BucketStoreOptions) {
    this.#bucket = bucket;
    this.#plan = plan;
    if (bucket.isWriteOnce) this.writeOnce = bucket;
    this.location = this.#bucket.address.location;
    this.cipher = cipher;
    this.#spool = resolve(spool ?? tmpdir());
    const onStored = (name: string, bytes: number): void => this.#record(name, bytes);
    this.#uploads = { bucket: this.#bucket, guard: this.#guard, spareBuffers: [], onStored };
  }

  /**
   * A server without conditional writes may not replace objects atomically either. For example,
   * `rclone serve s3` deletes an object if the upload of its next version is cut short.
   */
  get extendBytesMax(): number {
    return this.#lease?.isEnforced === true ? S3_EXTEND_BYTES_MAX : 0;
  }

  async list(directory: string): Promise<string[]> {
    const { clock } = this.#bucket.host;
    let listing = this.#listings.get(directory);
    if (listing === undefined || clock.monotonicMs() >= listing.reusableUntilMs) {
      const sizes = await this.#bucket.list(directory);
      // Only the holder of the lease changes subdirectories, so it need not repeat long listings.
      const isReusable = this.#lease !== null && directory !== "" && sizes.size > limits.s3PageKeys;
      const reusableUntilMs = isReusable ? clock.monotonicMs() + S3_LISTING_MS_MAX : 0;
      listing = { sizes, reusableUntilMs };
      this.#listings.set(directory, listing);
    }
    return [...listing.sizes.keys()];
  }

  /** A bucket has no directories, only names with slashes. */
  async makeDirectory(): Promise<void> {}

  /** A change is durable when the server has acknowledged it. */
  async syncDirectory(): Promise<void> {}

  /** A bucket does not report its free space. */
  async requireSpace(): Promise<void> {}

  open(name: string): Promise<FileReader | null> {
    return ObjectReader.open(this.#bucket, name);
  }

  async sizeOf(name: string): Promise<number | null> {
    const [directory, baseName] = split(name);
    if (!this.#listings.has(directory)) await this.list(directory);
    return this.#listings.get(directory)!.sizes.get(baseName) ?? null;
  }

  async readWhole(name: string): Promise<Uint8Array | null> {
    const reply = await this.#bucket.get(name);
    // Some servers report a missing bucket only in reply to a listing.
    if (reply === null) await this.list("");
    return reply?.body ?? null;
  }

  async create(name: string, expectedBytes: number | null): Promise<FileWriter> {
    if (expectedBytes === null) return SpooledFile.create(this.#uploads, name, this.#spool);
    return new ObjectUpload(this.#uploads, name, expectedBytes);
  }

  createEmpty(name: string): Promise<void> {
    return this.#change(name, 0, () => this.#bucket.put(name, new Uint8Array(0), this.#guard));
  }

  replace(name: string, bytes: Uint8Array, isNew: boolean): Promise<void> {
    return this.#change(name, bytes.length, async () => {
      const known = this.#replaced?.name === name ? this.#replaced.etag : null;
      // The label is rewritten only if it has been lost or damaged, so its ETag is not known.
      if (!isNew && (known === null || !name.includes("/"))) {
        return this.#bucket.put(name, bytes, this.#guard);
      }
      const etag = await this.#bucket.putIf(name, bytes, isNew ? null : known, this.#guard);
      if (etag === null) throw this.#bucket.conflictError(name);
      this.#replaced = { name, etag };
    });
  }

  remove(name: string): Promise<void> {
    return this.#change(name, null, () => this.#bucket.remove(name, this.#guard));
  }

  async lock(): Promise<DiskLock> {
    // Report an unusable spool before anything is written to the bucket.
    await (await openSpoolFile(this.#spool)).close();
    const lease = await startWriting(this.#bucket, this.#plan);
    this.#lease = lease;
    return { release: async () => lease?.release() };
  }

  readonly #guard = async (): Promise<void> => this.#lease?.confirm();

  /** Runs a write after which an object has `bytes`, or does not exist if that is null. */
  async #change(name: string, bytes: number | null, write: () => Promise<void>): Promise<void> {
    try {
      await write();
    } catch (error) {
      // The write may have taken effect all the same.
      for (const listing of this.#listings.values()) listing.reusableUntilMs = 0;
      throw error;
    }
    this.#record(name, bytes);
  }

  #record(name: string, bytes: number | null): void {
    const [directory, baseName] = split(name);
    const sizes = this.#listings.get(directory)?.sizes;
    if (bytes === null) sizes?.delete(baseName);
    else sizes?.set(baseName, bytes);
  }
}

function split(name: string): [directory: string, baseName: string] {
  const slash = name.lastIndexOf("/");
  return [name.slice(0, Math.max(0, slash)), name.slice(slash + 1)];
}
