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

export class ValueFetcher {
  readonly #link: ValueSource;
  /** The keys that had changed again when they were fetched. The most recent one is last. */
  readonly #busy = new Map<string, readonly [database: number, key: Uint8Array]>();
  /** The values that wait for the feed to report their keys. */
  readonly #pinned = new Map<string, FetchedValue>();
  #pinnedMs = 0;
  #pinFailure: string | null = null;
  /** The number of fetches that have postponed the next consistent state. */
  #postponements = 0;

  constructor(link: ValueSource) {
    this.#link = link;
  }

  /** Why the data does not become consistent, or null if it is expected to. */
  get problem(): string | null {
    if (this.#postponements <= 2 * limits.standbyPinnedKeysMax) return null;
    return (
      "the standby cannot reach a consistent state, because large values change on the primary " +
      "cluster faster than they are transferred. Replace them less often" +
      (this.#pinFailure === null ? "" : `. Fetching them together failed: ${this.#pinFailure}`)
    );
  }

  /** Returns a state of the key that is not older than the event. */
  async fetch({ database, version }: FeedEvent, key: Uint8Array): Promise<FetchedValue> {
    const name = `${database} ${Buffer.from(key).toString("base64")}`;
    const pinned = await this.#takePinned(name, version);
    if (pinned !== null) return pinned;
    const read = (): Promise<FetchedValue> => this.#link.readKey(database, key);
    const pinsOthers = this.#busy.delete(name) && this.#busy.size > 0;
    const value = await (pinsOthers ? this.#pinDuring(read) : read());
    if (value.version !== version) this.#postponements++;
    if (value.version !== version || pinsOthers) this.#busy.set(name, [database, key]);
    if (this.#busy.size > limits.standbyPinnedKeysMax)
      this.#busy.delete(this.#busy.keys().next().value!);
    return value;
  }

  /** Ends the pins. The keys whose values were not needed are no longer busy. */
  release(): void {
    for (const name of this.#pinned.keys()) this.#busy.delete(name);
    this.#unpin();
    this.#postponements = 0;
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
    // The primary ends an idle transfer, and using it then would restart the reader.
    const idleMs = "parts" in value ? (await this.#link.nowMs()) - this.#pinnedMs : 0;
    return idleMs < limits.valueTransferIdleMsMax / 2 ? value : null;
  }

  /** Requests all busy keys at the same time as `read`. Each transfer needs its own connection. */
  async #pinDuring(read: () => Promise<FetchedValue>): Promise<FetchedValue> {
    this.#unpin();
    const busy = [...this.#busy];
    const links = await Promise.all(busy.map(() => this.#attempt(this.#link.openSibling())));
    this.#pinnedMs = await this.#link.nowMs();
    const [value] = await Promise.all([
      read(),
      ...busy.map(async ([name, [database, key]], at) => {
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
