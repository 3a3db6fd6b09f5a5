// A client that reads the change feed from any node, and can rewind to read events again. It checks
// each event, and records its progress for the checker.
import { comparePositions, parseChangeId } from "../../src/cluster/changefeed/position.ts";
import type { FeedEvent } from "../../src/cluster/changefeed/feed-types.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import { type SeenChange, summarizeChange, type FeedStep } from "../checkers/change-feed.ts";
import { allSucceeded, type WorkloadClient, plainReply } from "./client.ts";

/** Transient errors, after which a reader tries another node. */
const TRANSIENT_ERRORS = /^(TRYAGAIN|CLUSTERDOWN|LOADING) /;
const RETRY_MS_MAX = 200;
/** The maximum number of events by which a reader rewinds. */
const REWIND_EVENTS_MAX = 200;

/** The options with which a reader requests changes. `copy` requests an initial snapshot. */
export interface FeedReadOptions {
  /** Null for all databases. */
  readonly database: number | null;
  readonly prefix: string;
  readonly copy: boolean;
}

/** Collects the observations and findings of readers. */
export interface FeedObserver {
  readonly steps: FeedStep[];
  reportFinding(rule: string, text: string): void;
  /** Called when a reader cannot resume from its position, and gets `TOOOLD` or a `reset` event. */
  onLost(options: FeedReadOptions, text: string): void;
}

export class FeedReader {
  readonly name: string;
  options: FeedReadOptions;
  /** The events received since the reader last started from scratch. */
  events: FeedEvent[] = [];
  /**
   * Whether `events` reproduce the data, because the reader started before the first key was
   * written or with an initial snapshot.
   */
  isComplete: boolean;
  /** The ID before the first of `events`. Null means the current position, and "0" the oldest. */
  #from: string | null;
  /** The number of the connection on which the reader has selected its database. */
  #selectedAt = -1;
  readonly #client: WorkloadClient;
  readonly #observer: FeedObserver;

  constructor(
    name: string,
    client: WorkloadClient,
    observer: FeedObserver,
    options: FeedReadOptions,
    start: { readonly from: string | null; readonly isComplete: boolean },
  ) {
    this.name = name;
    this.options = options;
    this.isComplete = start.isComplete;
    this.#from = start.from;
    this.#client = client;
    this.#observer = observer;
  }

  /** The ID after which the next read resumes. */
  get id(): string | null {
    return this.events.at(-1)?.id ?? this.#from;
  }

  /** Whether the key matches the reader's filter. */
  covers(database: number, key: string): boolean {
    return (this.options.database ?? database) === database && key.startsWith(this.options.prefix);
  }

  /** Discards the latest events, like a consumer that restarts from a checkpoint. */
  rewind(): void {
    const count = this.#client.random.between(1, REWIND_EVENTS_MAX);
    this.events.length = Math.max(0, this.events.length - count);
  }

  /**
   * Discards all events and the position. This is for a reader that requests an initial snapshot.
   */
  restart(): void {
    [this.events, this.#from] = [[], null];
  }

  /** Sends one request. Returns the number of events, or null after an error or without a reply. */
  async read(countMax: number, waitMs: number): Promise<number | null> {
    const [client, { database, prefix, copy }, { id }] = [this.#client, this.options, this];
    const words = [
      ...["KV.CHANGES", "COUNT", `${countMax}`],
      ...(id === null ? [] : ["FROM", id]),
      ...(copy ? ["COPY"] : []),
      ...(database === null ? ["ALLDBS"] : []),
      ...(prefix === "" ? [] : ["PREFIX", prefix]),
      ...(waitMs === 0 ? [] : ["BLOCK", `${waitMs}`]),
    ];
    const reply = (await this.#connect()) ? (await client.send(words)).replies?.[0] : undefined;
    if (reply?.kind === "array") {
      for (const item of reply.items) this.#onEvent(eventOf(item));
      return reply.items.length;
    }
    if (reply?.kind === "error") this.#onError(reply.text);
    client.disconnect();
    await client.sleep(client.random.between(1, RETRY_MS_MAX));
    return null;
  }

  async #connect(): Promise<boolean> {
    const [client, { database }] = [this.#client, this.options];
    if (!(await client.ensureConnected())) return false;
    if ((database ?? 0) === 0 || this.#selectedAt === client.number) return true;
    this.#selectedAt = client.number;
    return allSucceeded(await client.send(["SELECT", `${database}`]));
  }

  #onError(text: string): void {
    if (TRANSIENT_ERRORS.test(text)) return;
    const oldest = /^TOOOLD changes before (\S+)/.exec(text)?.[1];
    const message = `${this.name} at ${this.id}: ${text}`;
    if (oldest === undefined || this.options.copy)
      return this.#observer.reportFinding("unexpected error", message);
    this.#observer.onLost(this.options, message);
    if (this.#client.random.chance(0.5)) this.options = { ...this.options, copy: true };
    else [this.events, this.#from, this.isComplete] = [[], oldest, false];
  }

  #onEvent(event: FeedEvent): void {
    const { id, name } = this;
    const hasPosition = id !== null && id !== "0";
    if (hasPosition) this.#checkEvent(id, event);
    if (event.event !== "reset") {
      this.events.push(event);
      return;
    }
    if (hasPosition) this.#observer.onLost(this.options, `${name} at ${id}: reset, ${event.id}`);
    [this.events, this.#from, this.isComplete] = [[], event.id, true];
  }

  #checkEvent(id: string, event: FeedEvent): void {
    const [before, now] = [parseChangeId(id), parseChangeId(event.id)];
    const isChange = !["position", "reset", "copy", "copied"].includes(event.event);
    const order = comparePositions(now.position, before.position);
    const isBack =
      event.event !== "reset" && (now.cursor ?? Infinity) < (before.cursor ?? Infinity);
    if (order < 0 || (order === 0 && isChange) || isBack) {
      this.#observer.reportFinding(
        "IDs increase",
        `${this.name} at ${id} gets ${event.event} ${event.id}`,
      );
    }
    if (event.event === "reset") return;
    const delivered = isChange ? summarizeChange(now.position, event) : null;
    if (delivered !== null && !this.#matchesFilter(delivered)) {
      this.#observer.reportFinding(
        "a filter holds",
        `${this.name} gets ${delivered.args.join(" ")}`,
      );
    }
    // During an initial snapshot, it is unknown which keys the reader already has, so only
    // deletions and changes without a key are required. The final comparison of the data checks the
    // rest.
    const mustReceive = (change: SeenChange): boolean =>
      change.mayMove !== true &&
      this.#matchesFilter(change) &&
      (before.cursor === null || change.key === null || change.args[0] === "DEL");
    const [after, until] = [before.position, now.position];
    this.#observer.steps.push({ reader: this.name, after, until, delivered, mustReceive });
  }

  #matchesFilter({ event, database, key, args }: SeenChange): boolean {
    const own = this.options.database;
    if (key !== null) return this.covers(database, key);
    if (own === null || event === "flushall") return true;
    return event === "swapdb" ? args.includes(`${own}`) : database === own;
  }
}

/** Parses one element of the reply to `KV.CHANGES`. */
export function eventOf(reply: ReplyValue): FeedEvent {
  if (reply.kind !== "array") throw new Error(`an event cannot be a ${reply.kind}`);
  const [id, event, database, key, command, version, more] = reply.items;
  const bytesOf = (word: ReplyValue): Buffer | null => ("bytes" in word ? word.bytes : null);
  return {
    id: String(plainReply(id!)),
    event: String(plainReply(event!)),
    database: Number(plainReply(database!)),
    key: bytesOf(key!),
    command: command!.kind === "array" ? command!.items.map((word) => bytesOf(word)!) : null,
    version: String(plainReply(version!)),
    more: plainReply(more!) === 1,
  };
}
