// Streams a file into an object with bounded memory. A small file takes one request, and a larger
// one is a multipart upload. The object changes only when the upload is complete.
import type { FileWriter } from "../backup/backup-store.ts";
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { HttpReply } from "../platform/http-client.ts";
import { type Bucket, etagOf } from "./bucket.ts";
import { unavailableError } from "./replies.ts";
import type { S3Request, WriteGuard } from "./retried-requests.ts";
import { escapeXml, textOf } from "./xml.ts";

/** S3 allows 10,000 parts. The rest is a reserve for the overhead of encryption. */
const PLANNED_PARTS_MAX = 9_900;
/** Object metadata that tells which upload has created the object. */
const UPLOAD_HEADER = "x-amz-meta-kvorum-upload";

/** What the uploads to one bucket share. */
export interface UploadContext {
  readonly bucket: Bucket;
  readonly guard: WriteGuard;
  /** Unused buffers of `s3PartBytes`. Reusing them keeps memory independent of the collector. */
  readonly spareBuffers: Buffer[];
  /** Called when an object has been stored. */
  readonly onStored?: (name: string, bytes: number) => void;
}

/** Returns the size of the parts of a file. Some servers require all but the last to be equal. */
export function partBytesFor(expectedBytes: number): number {
  return Math.max(limits.s3PartBytes, Math.ceil(expectedBytes / PLANNED_PARTS_MAX));
}

/** `sync` completes the object, so it must be called only once. */
export class ObjectUpload implements FileWriter {
  readonly #context: UploadContext;
  readonly #name: string;
  readonly #partBytes: number;
  readonly #mark: string;
  #buffer: Buffer | null = null;
  #filled = 0;
  #bytes = 0;
  /** The ID of the multipart upload while one is open. */
  #id: string | null = null;
  /** The ETag of each part that has been started. */
  readonly #parts: Promise<string>[] = [];

  constructor(context: UploadContext, name: string, expectedBytes: number) {
    this.#context = context;
    this.#name = name;
    this.#mark = context.bucket.newMark();
    this.#partBytes = partBytesFor(expectedBytes);
  }

  async append(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      if (this.#filled === this.#partBytes) await this.#startPart();
      this.#buffer ??= this.#takeBuffer();
      const piece = bytes.subarray(at, at + this.#partBytes - this.#filled);
      this.#buffer.set(piece, this.#filled);
      this.#filled += piece.length;
      at += piece.length;
    }
    this.#bytes += bytes.length;
  }

  async sync(): Promise<void> {
    const { bucket, guard, onStored } = this.#context;
    if (this.#id === null) {
      const body = this.#buffer?.subarray(0, this.#filled) ?? new Uint8Array(0);
      await bucket.put(this.#name, body, guard);
    } else await this.syncInParts();
    onStored?.(this.#name, this.#bytes);
  }

  /** Completes a file that is not empty as a multipart upload, and returns the upload's ID. */
  async syncInParts(): Promise<string> {
    await this.#startPart();
    await this.#complete(await Promise.all(this.#parts));
    const id = this.#id!;
    this.#id = null;
    return id;
  }

  /** Aborts an unfinished upload, because its parts would stay in the bucket. */
  async close(): Promise<void> {
    const [{ bucket }, id] = [this.#context, this.#id];
    if (this.#buffer !== null) this.#returnBuffer(this.#buffer);
    [this.#buffer, this.#id] = [null, null];
    if (id === null) return;
    await Promise.allSettled(this.#parts);
    try {
      await bucket.abort({ name: this.#name, id });
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      bucket.warn(`an unfinished upload remains until the next backup starts: ${error.message}`);
    }
  }

  /** Starts to send the buffer, once fewer than `s3PartsInFlightMax` parts are in flight. */
  async #startPart(): Promise<void> {
    this.#id ??= await this.#begin();
    await this.#parts.at(-limits.s3PartsInFlightMax);
    const buffer = this.#buffer!;
    const query = { partNumber: `${this.#parts.length + 1}`, uploadId: this.#id };
    const body = buffer.subarray(0, this.#filled);
    const part = this.#send({ method: "PUT", query, body, accepted: [404] })
      .then((reply) => {
        if (reply.status === 404) throw this.#lostError();
        return etagOf(reply);
      })
      .finally(() => this.#returnBuffer(buffer));
    // Prevents an unhandled rejection if the part fails before it is awaited.
    void Promise.allSettled([part]);
    this.#parts.push(part);
    [this.#buffer, this.#filled] = [null, 0];
  }

  async #begin(): Promise<string> {
    let retries = 0;
    const { body } = await this.#send({
      method: "POST",
      query: { uploads: "" },
      headers: { ...this.#context.bucket.encryptionHeaders, [UPLOAD_HEADER]: this.#mark },
      body: new Uint8Array(0),
      element: "UploadId",
      onRetry: () => retries++,
    });
    const id = textOf(body.toString(), "UploadId");
    if (retries > 0) await this.#abortOtherUploads(id);
    return id;
  }

  /** Aborts the uploads that attempts without a reply have started for this object. */
  async #abortOtherUploads(id: string): Promise<void> {
    const { bucket, guard } = this.#context;
    try {
      const uploads = await bucket.openUploads();
      // An upload of the same object could belong to a backup that has taken over the lease.
      await guard();
      for (const upload of uploads)
        if (upload.name === this.#name && upload.id !== id) await bucket.abort(upload);
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      bucket.warn(`an empty upload may remain until the next backup starts: ${error.message}`);
    }
  }

  async #complete(etags: readonly string[]): Promise<void> {
    const parts = etags.map(
      (etag, at) =>
        `<Part><PartNumber>${at + 1}</PartNumber><ETag>${escapeXml(etag)}</ETag></Part>`,
    );
    const { bucket } = this.#context;
    const condition = bucket.isWriteOnce ? bucket.conditionHeaders(null) : {};
    const { status } = await this.#send({
      method: "POST",
      query: { uploadId: this.#id! },
      headers: { "content-type": "application/xml", ...condition },
      body: Buffer.from(`<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`),
      element: "CompleteMultipartUploadResult",
      accepted: [404],
      isProtected: async () => bucket.isWriteOnce && (await this.#isStored()),
    });
    if (status === 404 && !(await this.#isStored())) throw this.#lostError();
  }

  /** Whether an earlier attempt has completed this upload, although its reply was lost. */
  async #isStored(): Promise<boolean> {
    const { headers } = await this.#send({ method: "HEAD", accepted: [404] });
    return headers[UPLOAD_HEADER] === this.#mark;
  }

  #send(request: Omit<S3Request, "name">): Promise<HttpReply> {
    const { bucket, guard } = this.#context;
    return bucket.requests.send({ ...request, name: this.#name, guard });
  }

  #lostError(): DbError {
    const { location } = this.#context.bucket.address;
    return unavailableError(`the server has discarded the upload of ${location}/${this.#name}`);
  }

  #takeBuffer(): Buffer {
    const isUsual = this.#partBytes === limits.s3PartBytes;
    const spare = isUsual ? this.#context.spareBuffers.pop() : undefined;
    return spare ?? Buffer.allocUnsafeSlow(this.#partBytes);
  }

  #returnBuffer(buffer: Buffer): void {
    if (buffer.length === limits.s3PartBytes) this.#context.spareBuffers.push(buffer);
  }
}
