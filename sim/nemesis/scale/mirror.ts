// The change feed reader of `npm run nemesis:scale`, which keeps a mirror of the data.
import { setTimeout as pause } from "node:timers/promises";
import type { Reply } from "../../../test/support/reply.ts";
import type { RetryingClient } from "./client.ts";
import { type Contents, fingerprintOf } from "./history.ts";
import type { Tally } from "./tally.ts";
import { COUNTER_PREFIX } from "./writers.ts";

const BATCH = 500;
const BLOCK_MS = 1000;
/** Reading in batches takes far less CPU time than a request for each change. */
const PAUSE_MS = 250;

export class Mirror {
  readonly contents: Contents = new Map();
  readonly #client: RetryingClient;
  readonly #tally: Tally;
  #position: string | null = null;
  #isCopied = false;

  constructor(client: RetryingClient, tally: Tally) {
    this.#client = client;
    this.#tally = tally;
  }

  /** Reads the initial snapshot. */
  async copy(): Promise<void> {
    while (!this.#isCopied) await this.#read();
  }

  /** Applies changes for as long as `isWanted` returns true. */
  async follow(isWanted: () => boolean): Promise<void> {
    while (isWanted()) if ((await this.#read()) < BATCH && this.#isCopied) await pause(PAUSE_MS);
  }

  /** Writes a marker, and applies all changes up to it. The marker is deleted again. */
  async catchUp(timeoutMs: number): Promise<void> {
    const endMs = performance.now() + timeoutMs;
    const hasArrived = (): boolean => this.#isCopied && this.contents.has("marker");
    await this.#client.call(["KV.ONCE", "marker", "SET", "marker", "1"]);
    await this.follow(() => !hasArrived() && performance.now() < endMs);
    await this.#client.call(["DEL", "marker"]);
    if (!hasArrived()) throw new Error(`the feed did not catch up within ${timeoutMs} ms`);
    this.contents.delete("marker");
  }

  async #read(): Promise<number> {
    const from = this.#position === null ? [] : ["FROM", this.#position];
    const command = ["KV.CHANGES", ...from, "COPY", "COUNT", BATCH, "BLOCK", BLOCK_MS];
    const { items } = await this.#client.call(command);
    for (const event of items) this.#apply(event);
    return items.length;
  }

  #apply({ items: [id, event, , , command] }: Reply): void {
    const isFirst = this.#position === null;
    this.#position = id!.text;
    if (event!.text === "position") return;
    if (event!.text === "reset") {
      // A reader that lags while nodes are removed may lose its position, and starts over.
      if (!isFirst) this.#tally.count("feed restarts with a new snapshot");
      this.contents.clear();
      this.#isCopied = false;
    } else if (event!.text === "copied") this.#isCopied = true;
    else this.#change(command!.items.map(({ text }) => text));
  }

  #change([name, key = "", value = ""]: readonly string[]): void {
    if (this.#isCopied) this.#tally.count("feed changes");
    const before = Number(this.contents.get(key) ?? 0);
    // A later change would hide a missing or repeated one from the final comparison.
    if (this.#isCopied && key.startsWith(COUNTER_PREFIX) && Number(value) !== before + 1) {
      this.#tally.reportViolation(`in the feed, ${key} goes from ${before} to ${value}`);
    }
    if (name === "SET") this.contents.set(key, fingerprintOf(value));
    else if (name === "DEL") this.contents.delete(key);
    else this.#tally.reportViolation(`the feed has the unexpected command ${name} ${key}`);
  }
}
