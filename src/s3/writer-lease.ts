// Keeps a second writer away from a backup in a bucket. The writer holds a lease: an object that it
// rewrites regularly with conditional writes. See docs/internals/backups.md.
import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import { setTimeout as pause } from "node:timers/promises";
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import { type Bucket, etagOf } from "./bucket.ts";
import type { HttpReply } from "./http-exchange.ts";

/** Its first line identifies the holder, and its second line counts the renewals. */
const LEASE_OBJECT = ".writer";
const RENEWALS_PER_LEASE = 4;
const POLL_MS = 500;
/** Without conditional writes, the time in which a competing claim is expected to arrive. */
const SETTLE_MS = 1000;
/** The precision of the times in HTTP headers. */
const HEADER_TIME_MS = 1000;
const HOLDER_BYTES_MAX = 400;

export class WriterLease {
  /** Whether the server enforces conditional writes. */
  isEnforced = true;
  readonly #bucket: Bucket;
  readonly #holder = `process ${process.pid} on ${hostname()}, run ${randomUUID()}`;
  #writes = 0;
  /** When the last successful write of the lease was started. */
  #renewedMs = 0;
  /** The same by the wall clock, because the monotonic clock stops while the host is suspended. */
  #renewedWallMs = 0;
  #etag = "";
  #renewal: Promise<void> | null = null;
  #timer: NodeJS.Timeout | undefined;
  #lost: DbError | null = null;

  private constructor(bucket: Bucket) {
    this.#bucket = bucket;
  }

  /**
   * Takes the lease. If it exists, this waits until it either expires or is renewed.
   *
   * @throws DbError `BACKUP_BUSY`.
   */
  static async acquire(bucket: Bucket): Promise<WriterLease> {
    const lease = new WriterLease(bucket);
    if (!(await lease.#write(await lease.#waitUntilFree()))) throw lease.#busyError(null);
    // The object exists now, so a server that enforces conditions rejects this write.
    if (await lease.#write(null)) {
      lease.isEnforced = false;
      bucket.warn(
        `the server of ${bucket.address.location} does not enforce conditional writes, so two ` +
          "backups that start at the same time may not notice each other, and --follow uploads " +
          "only once a minute",
      );
      await pause(SETTLE_MS);
      await lease.#renew();
    }
    // A failed renewal is repeated and reported by `confirm`, before the next write.
    const renew = (): void => void Promise.allSettled([lease.#renew()]);
    lease.#timer = setInterval(renew, limits.s3LeaseMs / RENEWALS_PER_LEASE).unref();
    return lease;
  }

  /** Resolves when at least half of the lease is left. @throws DbError `BACKUP_BUSY`. */
  async confirm(): Promise<void> {
    if (this.#lost !== null) throw this.#lost;
    while (this.#ageMs > limits.s3LeaseMs / 2) await this.#renew();
  }

  /** Deletes the lease, so that the next writer need not wait. If that fails, it expires. */
  async release(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.allSettled([this.#renewal]);
    if (this.#lost !== null) return;
    try {
      // A repeated or delayed request must not delete the lease of the next writer. The guard stops
      // the former, and the condition stops the latter.
      const guard = (): Promise<void> => this.#requireHeld();
      if (await this.#bucket.removeIf(LEASE_OBJECT, this.#etag, guard)) return;
      await this.#bucket.remove(LEASE_OBJECT, guard);
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      if (error.code === "BACKUP_BUSY") return;
      this.#bucket.warn(`the writer's lease was not released: ${error.message}`);
    }
  }

  async #requireHeld(): Promise<void> {
    const present = await this.#bucket.get(LEASE_OBJECT);
    if (present === null || holderOf(present) !== this.#holder) throw this.#busyError(present);
    await this.confirm();
  }

  get #ageMs(): number {
    return Math.max(performance.now() - this.#renewedMs, Date.now() - this.#renewedWallMs);
  }

  /** Returns the ETag of an expired lease, or null if there is no lease. */
  async #waitUntilFree(): Promise<string | null> {
    const first = await this.#bucket.get(LEASE_OBJECT);
    if (first === null) return null;
    const waitMs = limits.s3LeaseMs - ageOf(first);
    const expiresMs = performance.now() + waitMs;
    if (waitMs > 0) {
      this.#bucket.warn(
        `waiting up to ${Math.ceil(waitMs / 1000)} s to see whether another backup is still ` +
          `writing to ${this.#bucket.address.location}`,
      );
    }
    while (performance.now() < expiresMs) {
      await pause(POLL_MS);
      const present = await this.#bucket.get(LEASE_OBJECT);
      if (present === null) return null;
      if (!present.body.equals(first.body)) throw this.#busyError(present);
    }
    return etagOf(first);
  }

  #renew(): Promise<void> {
    return (this.#renewal ??= this.#readAndWrite().finally(() => (this.#renewal = null)));
  }

  /** Reading first detects another writer even if the server ignores conditions. */
  async #readAndWrite(): Promise<void> {
    while (this.#lost === null) {
      const present = await this.#bucket.get(LEASE_OBJECT);
      if (present === null || holderOf(present) !== this.#holder) {
        this.#lost = this.#busyError(present);
      } else if (await this.#write(etagOf(present))) return;
      // A delayed write of this process may have changed the ETag. If it has not changed, the
      // server's conditions are broken, and trying again would never end.
      else if ((await this.#bucket.get(LEASE_OBJECT))?.body.equals(present.body) === true) {
        const { location } = this.#bucket.address;
        throw new DbError(
          "S3_REFUSED",
          `the server of ${location} rejects a valid If-Match header`,
        );
      }
    }
    throw this.#lost;
  }

  async #write(expected: string | null): Promise<boolean> {
    const [startedMs, startedWallMs] = [performance.now(), Date.now()];
    const body = Buffer.from(`${this.#holder}\n${++this.#writes}\n`);
    const etag = await this.#bucket.putIf(LEASE_OBJECT, body, expected);
    if (etag === null) return false;
    this.#etag = etag;
    this.#renewedMs = startedMs;
    this.#renewedWallMs = startedWallMs;
    return true;
  }

  #busyError(present: HttpReply | null): DbError {
    const { location } = this.#bucket.address;
    const text =
      present === null
        ? `another kvorum backup has taken or removed the writer's lease of ${location}`
        : `another kvorum backup is already writing to ${location} (${holderOf(present)})`;
    return new DbError("BACKUP_BUSY", text);
  }
}

function holderOf({ body }: HttpReply): string {
  return body.toString("utf8", 0, HOLDER_BYTES_MAX).split(/\p{Cc}/u, 1)[0]!;
}

/** Returns a lower bound of an object's age. It uses only the server's clock. */
function ageOf({ headers }: HttpReply): number {
  const ageMs = Date.parse(headers.date ?? "") - Date.parse(headers["last-modified"] ?? "");
  return Math.max(0, ageMs - HEADER_TIME_MS) || 0;
}
