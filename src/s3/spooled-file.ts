// Writes a file that grows between syncs. An object cannot be appended to, so the contents are kept
// in a local file, the spool, and each sync uploads all of them.
import { randomUUID } from "node:crypto";
import { type FileHandle, mkdir, open, unlink } from "node:fs/promises";
import { join } from "node:path";
import type { FileWriter } from "../backup/backup-store.ts";
import { codeOf, DbError } from "../base/errors.ts";
import { ObjectUpload, type UploadContext } from "./object-upload.ts";

const COPY_BYTES = 1024 * 1024;

export class SpooledFile implements FileWriter {
  readonly #context: UploadContext;
  readonly #name: string;
  readonly #spool: string;
  readonly #file: FileHandle;
  #bytes = 0;
  #uploadedBytes = -1;

  private constructor(context: UploadContext, name: string, spool: string, file: FileHandle) {
    this.#context = context;
    this.#name = name;
    this.#spool = spool;
    this.#file = file;
  }

  /** @throws DbError `NOT_WRITABLE`, `NO_ROOM`. */
  static async create(context: UploadContext, name: string, spool: string): Promise<SpooledFile> {
    return new SpooledFile(context, name, spool, await openSpoolFile(spool));
  }

  async append(bytes: Uint8Array): Promise<void> {
    await this.#file.appendFile(bytes).catch((error: unknown) => {
      throw spoolError(this.#spool, error);
    });
    this.#bytes += bytes.length;
  }

  async sync(): Promise<void> {
    if (this.#uploadedBytes === this.#bytes) return;
    const upload = new ObjectUpload(this.#context, this.#name, this.#bytes);
    try {
      const buffer = Buffer.allocUnsafeSlow(Math.min(COPY_BYTES, this.#bytes));
      for (let at = 0; at < this.#bytes;) {
        const { bytesRead } = await this.#file.read(buffer, 0, buffer.length, at);
        if (bytesRead === 0) {
          throw new DbError("NOT_WRITABLE", `a file in the spool ${this.#spool} has lost data`);
        }
        await upload.append(buffer.subarray(0, bytesRead));
        at += bytesRead;
      }
      await upload.sync();
      this.#uploadedBytes = this.#bytes;
    } finally {
      await upload.close();
    }
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

/**
 * Creates a file without a name, whose space is freed even if the process is killed.
 *
 * @throws DbError `NOT_WRITABLE`, `NO_ROOM`.
 */
export async function openSpoolFile(spool: string): Promise<FileHandle> {
  const path = join(spool, `kvorum-spool-${randomUUID()}`);
  let file: FileHandle | null = null;
  try {
    await mkdir(spool, { recursive: true, mode: 0o700 });
    file = await open(path, "ax+", 0o600);
    await unlink(path);
    return file;
  } catch (error) {
    await file?.close();
    throw spoolError(spool, error);
  }
}

function spoolError(directory: string, error: unknown): DbError {
  const code = String(codeOf(error));
  return new DbError(
    code === "ENOSPC" || code === "EDQUOT" ? "NO_ROOM" : "NOT_WRITABLE",
    `cannot write to the spool ${directory} (${code}): choose another directory with --spool`,
    { directory },
  );
}
