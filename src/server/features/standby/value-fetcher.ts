// Fetches the values that are too large for the change feed. If keys are replaced as fast as they
// are transferred, each fetch is newer than the last, and the data never becomes consistent. Such
// keys are therefore pinned together. See docs/internals/standby-replication.md.
import { DbError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import type { FetchedKey, FetchedParts, PrimaryLink } from "./primary-link.ts";
import { isLater } from "./standby-state.ts";

export type ValueSource = Pick<PrimaryLink, "readKey" | "nowMs" | "openSibling" | "closeSiblings">;
type FetchedValue = FetchedKey | FetchedParts;

interface BusyKey {
  readonly database: number;
  readonly key: Uint8Array;
  /** The size of its last value, or 0 if that arrived in parts. */
  readonly bytes: number;
}

export class ValueFetcher {
  readonly #link: ValueSource;
  /** The keys that had changed again when they were fetched. The most recent one is last. */
  readonly #busy = new Map<string, BusyKey>();
  /** The values that wait for the feed to report their keys. */
  readonly #pinned = new Map<string, FetchedValue>();
  /** When the pins were last renewed, on the monotonic clock. */
  #renewedMs = 0;
  #pinFailure: string | null = null;
  /** How often a busy key was fetched again or forgotten since the last consistent state. */
  #refetches = 0;

  constructor(link: ValueSource) {
    this.#link = link;
  }

  /** Why the data does not become consistent, or null if it is expected to. */
  get problem(): string | null {
    if (this.#refetches <= limits.standbyRefetchesMax) return null;
    return (
      "the standby cannot reach a consistent state, because large values change on the primary " +
      "cluster faster than they are transferred. Replace them less often" +
      (this.#pinFailure === null ? "" : `. Fetching them together failed: ${this.#pinFailure}`)
    );
  }

  /** Returns a state of the key that is not older than the event. */
  async fetch({ database, version }: FeedEvent, key: Uint8Array): Promise<FetchedValue> {
    const name = `${database} ${Buffer.from(key).toString("base64")}`;
    if (this.#pinned.get(name)?.version === null) this.#busy.delete(name);
    const pinned = await this.#takePinned(name, version);
    if (pinned !== null) {
      this.#remember(name, database, key, pinned);
      return pinned;
    }
    const read = (): Promise<FetchedValue> => this.#link.readKey(database, key);
    const pinsOthers = this.#busy.delete(name) && this.#busy.size > 0;
    const value = await (pinsOthers ? this.#pinDuring(read) : read());
    if (pinsOthers) this.#refetches++;
    // A missing key, such as the source of a RENAME, must not replace the pins at each change.
    if (value.version !== null && (value.version !== version || pinsOthers))
      this.#remember(name, database, key, value);
    return value;
  }

  /** Keeps the pins while other values are transferred. Call it whenever the reader progresses. */
  async renew(nowMs: number): Promise<void> {
    if (nowMs - this.#renewedMs < limits.valueTransferIdleMsMax / 4) return;
    this.#renewedMs = nowMs;
    await Promise.all(Array.from(this.#pinned.values(), (value) => this.#renewPin(value)));
  }

  /** Ends the pins. The keys whose values were not needed are no longer busy. */
  release(): void {
    for (const name of this.#pinned.keys()) this.#busy.delete(name);
    this.#unpin();
    this.#refetches = 0;
  }

  #remember(name: string, database: number, key: Uint8Array, value: FetchedValue): void {
    const bytes = "parts" in value ? 0 : sizeOf(value.command);
    this.#busy.set(name, { database, key: Buffer.from(key), bytes });
    let total = [...this.#busy.values()].reduce((sum, each) => sum + each.bytes, 0);
    for (const [oldest, each] of this.#busy) {
      if (this.#busy.size <= limits.standbyPinnedKeysMax && total <= limits.standbyPinnedBytesMax)
        break;
      this.#busy.delete(oldest);
      this.#refetches++;
      total -= each.bytes;
    }
  }

  #unpin(): void {
    this.#pinned.clear();
    this.#pinFailure = null;
    this.#link.closeSiblings();
  }

  async #takePinned(name: string, version: string): Promise<FetchedValue | null> {
    const value = this.#pinned.get(name);
    this.#pinned.delete(name);
    if (value === undefined || value.version === null) return null;
    if (isLater(version, value.version)) return null;
    // Using a pin that has ended would restart the reader.
    return (await this.#renewPin(value)) ? value : null;
  }

  async #renewPin(value: FetchedValue): Promise<boolean> {
    return !("renew" in value) || (await this.#attempt(value.renew())) === true;
  }

  /** Requests all busy keys at the same time as `read`. Each transfer needs its own connection. */
  async #pinDuring(read: () => Promise<FetchedValue>): Promise<FetchedValue> {
    this.#unpin();
    const busy = [...this.#busy];
    const links = await Promise.all(busy.map(() => this.#attempt(this.#link.openSibling())));
    // A blocking read of the feed must end first, because it would delay `read`.
    await this.#link.nowMs();
    const [value] = await Promise.all([
      read(),
      ...busy.map(async ([name, { database, key }], at) => {
        const link = links[at];
        const other = link && (await this.#attempt(link.readKey(database, key)));
        if (other) this.#pinned.set(name, other);
      }),
    ]);
    return value;
  }

  /** A key that cannot be pinned is fetched when the feed reports it. */
  async #attempt<T>(step: Promise<T>): Promise<T | null> {
    try {
      return await step;
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      this.#pinFailure = error.message;
      return null;
    }
  }
}

/** Returns the total size of the arguments. */
export function sizeOf(command: readonly Uint8Array[]): number {
  return command.reduce((sum, { length }) => sum + length, 0);
}
