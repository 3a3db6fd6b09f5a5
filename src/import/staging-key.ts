// Assembles a large value under a temporary key and then renames it, so that the value appears
// atomically.
import { DbError } from "../base/errors.ts";
import { slotOfKey } from "../base/slot.ts";
import { tagOf } from "../base/slot-tags.ts";
import { textOf } from "../resp/reply-reader.ts";
import { isRejection } from "./context.ts";
import type { ServerLink } from "./server-link.ts";

/** The prefix of the keys that an import creates for its own use. */
export const IMPORT_KEY_PREFIX = "kvorum-import:";
/** The TTL of a temporary key, so that one left by a killed import expires after a day. */
const STAGING_TTL_MS = 86_400_000;

/** Returns the error for a temporary key that has lost some of the data written to it. */
export function stagingKeyLost(): DbError {
  return new DbError(
    "REFUSED",
    "part of the value was evicted or deleted in Kvorum while it was being copied",
  );
}

function isDue(timeMs: number | null): boolean {
  return timeMs !== null && timeMs > 0 && timeMs <= Date.now();
}

/** The temporary key that stores a value until it is complete. */
export class StagingKey {
  /** In the same slot as the final key, so that a value of any size can be renamed. */
  readonly name: Buffer;
  readonly #link: ServerLink;
  readonly #key: Buffer;
  #exists = false;
  #isRenameSent = false;
  /**
   * When the value expires with its last field or member, in Unix ms. Null if none was recorded.
   */
  #fieldsEndMs: number | null = null;

  constructor(link: ServerLink, key: Buffer) {
    const tag = tagOf(slotOfKey(key));
    this.name = Buffer.concat([Buffer.from(`${IMPORT_KEY_PREFIX}${tag}`), key]);
    this.#link = link;
    this.#key = key;
  }

  /**
   * Must be called for each field or member of a type whose elements can expire.
   * @param expireAtMs Unix ms, or 0 for no expiration.
   */
  recordFieldExpiry(expireAtMs: number): void {
    this.#fieldsEndMs = Math.max(this.#fieldsEndMs ?? 0, expireAtMs === 0 ? Infinity : expireAtMs);
  }

  /**
   * Sets the TTL of the temporary key. Must be called after each part is written.
   *
   * @throws DbError `REFUSED` if earlier parts were lost.
   */
  async ensureTtl(): Promise<void> {
    const replies = await Promise.all([
      this.#link.call("PEXPIRE", this.name, String(STAGING_TTL_MS), "NX"),
      this.#link.call("EXISTS", this.name),
    ]);
    const [isNew, exists = false] = replies.map((reply) => textOf(reply) === "1");
    // An earlier call gave the key a TTL, so a missing TTL means that the key was lost and this
    // part re-created it. The length would not reveal that for a string, because SETRANGE pads it.
    if (exists ? isNew === true && this.#exists : !isDue(this.#fieldsEndMs)) throw stagingKeyLost();
    this.#exists = exists;
  }

  /**
   * Renames the temporary key to the final key.
   *
   * @param expireAtMs Unix ms, or 0 for no expiration.
   * @param keepsExisting Whether to leave an existing key unchanged.
   * @returns False if an existing key was kept.
   * @throws DbError `REFUSED` if the temporary key was lost.
   */
  async publish(expireAtMs: number, keepsExisting: boolean): Promise<boolean> {
    const link = this.#link;
    if (expireAtMs === 0) await link.call("PERSIST", this.name);
    else await link.call("PEXPIREAT", this.name, String(expireAtMs));
    const isRepeated = this.#isRenameSent;
    this.#isRenameSent = true;
    try {
      return (
        textOf(await link.call(keepsExisting ? "RENAMENX" : "RENAME", this.name, this.#key)) !== "0"
      );
    } catch (error) {
      const isGone = isRejection(error) && textOf(await link.call("EXISTS", this.name)) === "0";
      if (!isGone) throw error;
      if (isDue(expireAtMs) || isDue(this.#fieldsEndMs)) return true;
      // An earlier attempt renamed the key, but its reply was lost.
      if (isRepeated && textOf(await link.call("EXISTS", this.#key)) === "1") return true;
      throw stagingKeyLost();
    }
  }

  async discard(): Promise<void> {
    await this.#link.call("UNLINK", this.name);
  }
}
