// Keeps a second writer away from a backup in a bucket. The writer holds a lease: an object that it
// rewrites regularly with conditional writes. See docs/internals/backups.md.
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { HttpReply } from "../platform/http-client.ts";
import { type Bucket, etagOf } from "./bucket.ts";
import { ageOf, isRejection } from "./replies.ts";

/** Its first line identifies the holder, and its second line counts the renewals. */
const LEASE_OBJECT = ".writer";
const RENEWALS_PER_LEASE = 4;
const POLL_MS = 500;
/** Without conditional writes, the time in which a competing claim is expected to arrive. */
const SETTLE_MS = 1000;
const HOLDER_BYTES_MAX = 400;

export class WriterLease {
  /** Whether the server enforces conditional writes. */
  isEnforced = false;
  readonly #bucket: Bucket;
  readonly #clock: Clock;
  readonly #holder: string;
  #writes = 0;
  /** When the last successful write of the lease was started. */
  #renewedMs = 0;
  /** The same by the wall clock, because the monotonic clock stops while the host is suspended. */
  #renewedWallMs = 0;
  #etag = "";
  #renewal: Promise<void> | null = null;
  #timer: Timer | undefined;
  #lost: DbError | null = null;

  private constructor(bucket: Bucket) {
    this.#bucket = bucket;
    this.#clock = bucket.host.clock;
    this.#holder = `${bucket.host.processName}, run ${bucket.newMark()}`;
  }

  /**
   * Takes the lease. If it exists, this waits until it either expires or is renewed.
   *
   * @param mustRenew Whether to fail, rather than warn, if the server rejects renewals.
   * @throws DbError `BACKUP_BUSY`.
   */
  static async acquire(bucket: Bucket, mustRenew: boolean): Promise<WriterLease> {
    const lease = new WriterLease(bucket);
    const expired = await lease.#waitUntilFree();
    const isTaken = await lease.#write(expired).catch((error: unknown) => {
      throw expired !== null && isRejection(error) ? withOverwriteAdvice(error) : error;
    });
    if (!isTaken) throw lease.#busyError(null);
    try {
      await lease.#probe();
    } catch (error) {
      const failure = isRejection(error) ? withOverwriteAdvice(error) : error;
      if (mustRenew || !isRejection(failure)) {
        await lease.release();
        throw failure;
      }
      const seconds = limits.s3LeaseMs / 2000;
      bucket.warn(`the backup will fail if it takes over ${seconds} s: ${failure.message}`);
    }
    lease.#scheduleRenewal();
    return lease;
  }

  /** Tests a renewal, and that the server rejects a write with either kind of false condition. */
  async #probe(): Promise<void> {
    const outdated = this.#etag;
    if (!(await this.#write(null))) {
      await this.#renew();
      this.isEnforced = !(await this.#write(outdated));
      if (this.isEnforced) return;
    }
    const { address, host } = this.#bucket;
    host.warn(
      `the server of ${address.location} does not enforce conditional writes, so two backups ` +
        "that start at the same time may not notice each other, and --follow uploads only once " +
        "a minute",
    );
    await host.pause(SETTLE_MS);
    await this.#renew();
  }

  #scheduleRenewal(): void {
    this.#timer = this.#bucket.host.scheduler.after(limits.s3LeaseMs / RENEWALS_PER_LEASE, () => {
      // A failed renewal is repeated and reported by `confirm`, before the next write.
      void Promise.allSettled([this.#renew()]);
      if (this.#lost === null) this.#scheduleRenewal();
    });
  }

  /** Resolves when at least half of the lease is left. @throws DbError `BACKUP_BUSY`. */
  async confirm(): Promise<void> {
    if (this.#lost !== null) throw this.#lost;
    while (this.#ageMs > limits.s3LeaseMs / 2) await this.#renew();
  }

  /** Deletes the lease, so that the next writer need not wait. If that fails, it expires. */
  async release(): Promise<void> {
    this.#timer?.cancel();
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
    return Math.max(
      this.#clock.monotonicMs() - this.#renewedMs,
      this.#clock.wallMs() - this.#renewedWallMs,
    );
  }

  /** Returns the ETag of an expired lease, or null if there is no lease. */
  async #waitUntilFree(): Promise<string | null> {
    const first = await this.#bucket.get(LEASE_OBJECT);
    if (first === null) return null;
    const waitMs = limits.s3LeaseMs - ageOf(first);
    const expiresMs = this.#clock.monotonicMs() + waitMs;
    if (waitMs > 0) {
      this.#bucket.warn(
        `waiting up to ${Math.ceil(waitMs / 1000)} s to see whether another backup is still ` +
          `writing to ${this.#bucket.address.location}`,
      );
    }
    while (this.#clock.monotonicMs() < expiresMs) {
      await this.#bucket.host.pause(POLL_MS);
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
    // The write also fails if a delayed one of this process has changed the ETag.
    while (this.#lost === null) {
      const present = await this.#bucket.get(LEASE_OBJECT);
      if (present === null || holderOf(present) !== this.#holder) {
        this.#lost = this.#busyError(present);
      } else if (await this.#write(etagOf(present))) return;
    }
    throw this.#lost;
  }

  async #write(expected: string | null): Promise<boolean> {
    const [startedMs, startedWallMs] = [this.#clock.monotonicMs(), this.#clock.wallMs()];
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

function withOverwriteAdvice({ code, message, facts }: DbError): DbError {
  const advice = "If the bucket forbids overwriting, set KVORUM_S3_WRITE_ONCE=true";
  return new DbError(code, `${message}. ${advice}`, facts);
}
