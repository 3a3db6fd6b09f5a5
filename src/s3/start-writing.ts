// Prepares a bucket for a backup: takes the writer's lease, and tries each operation that may be
// needed later. A failure is fatal only if this backup is certain to need the operation.
import { recoveryPointFileName } from "../backup/backup-directory.ts";
import { DbError } from "../base/errors.ts";
import type { Bucket } from "./bucket.ts";
import { ObjectReader } from "./object-reader.ts";
import { ObjectUpload } from "./object-upload.ts";
import type { WriteGuard } from "./retried-requests.ts";
import { WriterLease } from "./writer-lease.ts";

const PROBE_OBJECT = ".probe";
/** The names that a backup uploads in parts. Other uploads below the prefix are not its own. */
const OWN_UPLOAD = /^(shard-\d+\/\d{8,}[-.][^/]+|\.probe)$/;

/** What a backup is going to do. */
export interface WriterPlan {
  readonly isContinuous?: boolean;
  readonly hasRetention?: boolean;
}

/** Returns the lease, or null for a write-once bucket. @throws DbError `BACKUP_BUSY`, `S3_*`. */
export async function startWriting(
  bucket: Bucket,
  { isContinuous = false, hasRetention = false }: WriterPlan,
): Promise<WriterLease | null> {
  const lease = bucket.isWriteOnce ? null : await WriterLease.acquire(bucket, isContinuous);
  const guard = async (): Promise<void> => lease?.confirm();
  try {
    if (hasRetention) {
      // No recovery point has this number, so this tests only the permission.
      const removal = bucket.remove(recoveryPointFileName(0), guard);
      await warnOnFailure(bucket, "retention will fail", removal);
    }
    await (lease === null ? probeWriteOnce(bucket, guard) : probeWithLease(bucket, guard));
    return lease;
  } catch (error) {
    await lease?.release();
    throw error;
  }
}

async function probeWithLease(bucket: Bucket, guard: WriteGuard): Promise<void> {
  const cleanup = abortAbandonedUploads(bucket, guard);
  await warnOnFailure(bucket, "abandoned multipart uploads were not removed", cleanup);
  await probeTransfers(bucket, PROBE_OBJECT, guard);
  const removal = bucket.remove(PROBE_OBJECT, guard);
  await warnOnFailure(bucket, "the files of an interrupted backup cannot be deleted", removal);
}

async function probeWriteOnce(bucket: Bucket, guard: WriteGuard): Promise<void> {
  const name = `.probes/${bucket.newMark()}`;
  await bucket.put(name, Buffer.from("first"));
  if ((await bucket.putIf(name, Buffer.from("second"), null)) !== null) {
    bucket.warn(
      `the server of ${bucket.address.location} does not prevent overwriting, so two backups ` +
        "that run at the same time can corrupt a recovery point: unset KVORUM_S3_WRITE_ONCE",
    );
  }
  await probeTransfers(bucket, `${name}.parts`, guard);
}

/** Deletes the parts that a killed backup has left. They cost money, but do no other harm. */
async function abortAbandonedUploads(bucket: Bucket, guard: WriteGuard): Promise<void> {
  const uploads = await bucket.openUploads();
  await guard();
  for (const upload of uploads) if (OWN_UPLOAD.test(upload.name)) await bucket.abort(upload);
}

async function probeTransfers(bucket: Bucket, name: string, guard: WriteGuard): Promise<void> {
  const body = Buffer.from(bucket.newMark());
  const context = { bucket, guard, spareBuffers: [] };
  const upload = new ObjectUpload(context, name, body.length);
  await upload.append(body);
  const id = await warnOnFailure(bucket, "large files cannot be backed up", upload.syncInParts());
  await upload.close();
  if (id === null) return;
  await warnOnFailure(bucket, "restores may fail", readBack(bucket, name, body));
  // Aborting the completed upload tests the permission, and leaves nothing behind if it is missing.
  await warnOnFailure(bucket, "failed uploads cannot be aborted", bucket.abort({ name, id }));
}

async function readBack(bucket: Bucket, name: string, expected: Buffer): Promise<void> {
  const reader = await ObjectReader.open(bucket, name);
  const bytes = Buffer.alloc(expected.length);
  await reader?.read(bytes, 0, bytes.length, 0);
  await reader?.close();
  if (bytes.equals(expected)) return;
  throw new DbError("S3_REFUSED", `${bucket.address.location}/${name} differs from its upload`);
}

/** Returns the result of a probe, or reports the effect of its failure and returns null. */
async function warnOnFailure<T>(
  bucket: Bucket,
  effect: string,
  probe: Promise<T>,
): Promise<T | null> {
  try {
    return await probe;
  } catch (error) {
    if (!(error instanceof DbError) || error.code === "BACKUP_BUSY") throw error;
    // Some servers reply in this way to a listing if the bucket has never had an upload.
    if (error.facts["reply"] !== "NoSuchUpload") bucket.warn(`${effect}: ${error.message}`);
    return null;
  }
}
