// Builds a mirror of the recorded keys from the change feed, and compares it with the history.
import { latin1 } from "../../../src/base/bytes.ts";
import type { FeedEvent } from "../../../src/cluster/changefeed/feed-types.ts";
import { type FeedObserver, FeedReader } from "../../workloads/feed-reader.ts";
import type { RealClient } from "../clients.ts";
import type { NemesisContext, Task } from "../context.ts";
import { type Contents, fingerprintOf, type History, HISTORY_PREFIX } from "./history.ts";
import { COUNTER_PREFIX } from "./ledger.ts";

const BATCH = 500;
const BLOCK_MS = 1_000;
const REPLY_MS_MAX = 30_000;
/** Reading in batches takes far less CPU time than a request for each change. */
const PAUSE_MS = 250;
const CATCH_UP_MS_MAX = 600_000;
const RECONNECT_CHANCE = 0.01;
const MARKER = `${HISTORY_PREFIX}marker`;

export class FeedMirror implements Task, FeedObserver {
  readonly steps: FeedObserver["steps"] = [];
  readonly #context: NemesisContext;
  readonly #history: History;
  readonly #client: RealClient;
  readonly #reader: FeedReader;
  readonly #contents: Contents = new Map();
  /** Whether the initial snapshot has been read completely. */
  #hasSnapshot = false;

  constructor(context: NemesisContext, history: History) {
    this.#context = context;
    this.#history = history;
    this.#client = context.clients.create({ replyTimeoutMs: REPLY_MS_MAX });
    const options = { database: 0, prefix: HISTORY_PREFIX, copy: true };
    const start = { from: null, isComplete: true };
    this.#reader = new FeedReader("the mirror", this.#client, this, options, start);
  }

  async prepare(): Promise<void> {
    await this.#client.sendUntilOk(["CONFIG", "SET", "changefeed-retention", "1gb 24h"]);
    await this.#readUntil("the initial snapshot is read", () => this.#hasSnapshot);
  }

  async run(): Promise<void> {
    while (!this.#context.isStopping) {
      if ((await this.#read()) < BATCH && this.#hasSnapshot) await this.#client.sleep(PAUSE_MS);
      if (this.#client.random.chance(RECONNECT_CHANCE)) this.#client.disconnect();
    }
  }

  async verify(): Promise<void> {
    await this.#client.sendUntilOk(["KV.ONCE", MARKER, "SET", MARKER, "1"]);
    const hasMarker = (): boolean => this.#hasSnapshot && this.#contents.has(MARKER);
    await this.#readUntil("the change feed catches up", hasMarker);
    this.#contents.delete(MARKER);
    this.#context.report.compare("the mirror", this.#history.differences(this.#contents, Infinity));
  }

  reportFinding(rule: string, text: string): void {
    this.#context.report.finding(`change feed: ${rule}: ${text}`);
  }

  /** A reader that lags while nodes are removed may lose its position, and starts over. */
  onLost(): void {
    this.#context.report.count("change feed: restarts with a new snapshot");
    this.#contents.clear();
    this.#hasSnapshot = false;
  }

  async #readUntil(what: string, isDone: () => boolean): Promise<void> {
    const poll = (): Promise<boolean> => this.#read().then(isDone);
    await this.#context.cluster.until(what, poll, CATCH_UP_MS_MAX, 0);
  }

  async #read(): Promise<number> {
    // The reader needs only its last event, which has its position.
    const [last] = (this.#reader.events = this.#reader.events.slice(-1));
    const count = await this.#reader.read(BATCH, BLOCK_MS);
    for (const event of this.#reader.events) if (event !== last) this.#apply(event);
    this.steps.length = 0;
    return count ?? 0;
  }

  #apply({ event, command }: FeedEvent): void {
    if (event === "copied") this.#hasSnapshot = true;
    if (event === "copied" || event === "position") return;
    const [name, key = "", value = ""] = (command ?? []).map(latin1);
    if (this.#hasSnapshot) this.#context.report.count("change feed: changes");
    const before = Number(this.#contents.get(key) ?? 0);
    // A later change would hide a missing or repeated one from the final comparison.
    if (this.#hasSnapshot && key.startsWith(COUNTER_PREFIX) && Number(value) !== before + 1) {
      this.reportFinding("missing or repeated change", `${key} goes from ${before} to ${value}`);
    }
    if (name === "SET") this.#contents.set(key, fingerprintOf(value));
    else if (name === "DEL") this.#contents.delete(key);
    else this.reportFinding("unexpected command", `${event}: ${name} ${key}`);
  }
}
