// The client-side caching workload (`CLIENT TRACKING`). Clients cache a few hot keys while other
// clients write them. A cached value is dropped only on an invalidation or a lost connection.
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { InvariantName } from "../invariants/names.ts";
import { checkClientCaches, type CachedValue } from "../checkers/client-caching.ts";
import type { CheckResult } from "../checkers/history.ts";
import { allSucceeded, type WorkloadClient, outcomeOf, plainReply } from "./client.ts";
import type { Workload } from "./workload.ts";

const KEYS = ["copy:a", "copy:b", "copy:c"] as const;
const CACHING_CLIENTS = 4;
const READS_MAX = 4;
/** How long a node that was unavailable may take to send the invalidations that it missed. */
const LATE_MS = 15_000;
const POLL_EVERY_MS = 250;

/** A long-lived connection and its cache. */
class CachingClient {
  readonly cache: Map<string, string | null> = new Map();
  cachedCount = 0;
  readonly #client: WorkloadClient;
  /** The number of the connection on which the cached values were read. */
  #number = 0;
  #isBusy = false;

  constructor(client: WorkloadClient) {
    this.#client = client.createSubscriber((push) => this.#onInvalidate(push));
  }

  get number(): number {
    return this.#number;
  }

  /** Reads the keys that are not cached. Returns the number of commands sent. */
  async read(keys: readonly string[]): Promise<number> {
    if (this.#isBusy) return 0;
    this.#isBusy = true;
    const wanted = (await this.ensureTracking()) ? keys.filter((key) => !this.cache.has(key)) : [];
    if (wanted.length > 0) {
      const onReply = (reply: ReplyValue, index: number): void => {
        if (outcomeOf(reply) !== "ok") return;
        this.cache.set(wanted[index]!, plainReply(reply) as string | null);
        this.cachedCount++;
      };
      await this.#client.sendWithCallback(onReply, ...wanted.map((key) => ["GET", key]));
    }
    this.#isBusy = false;
    return wanted.length;
  }

  /** Writes a key and reads it back in one transaction. */
  async writeAndRead(key: string, value: string): Promise<number> {
    if (this.#isBusy) return 0;
    this.#isBusy = true;
    if (await this.ensureTracking()) {
      const onReply = (reply: ReplyValue): void => {
        const read = reply.kind === "array" ? reply.items[1] : undefined;
        if (outcomeOf(read) !== "ok") return;
        this.cache.set(key, plainReply(read!) as string | null);
        this.cachedCount++;
      };
      await this.#client.sendWithCallback(
        onReply,
        ["MULTI"],
        ["SET", key, value],
        ["GET", key],
        ["EXEC"],
      );
    }
    this.#isBusy = false;
    return 4;
  }

  /**
   * Returns whether tracking is on, enabling it if necessary. Clears the cache if the connection
   * was lost, because invalidations may have been missed.
   */
  async ensureTracking(): Promise<boolean> {
    const client = this.#client;
    const isReady = await client.ensureConnected();
    if (isReady && client.number === this.#number) return allSucceeded(await client.send(["PING"]));
    this.cache.clear();
    this.#number = client.number;
    if (!isReady) return false;
    const mode = client.random.chance(0.3) ? ["BCAST", "PREFIX", "copy:"] : [];
    const isOn = allSucceeded(
      await client.send(["HELLO", "3"], ["CLIENT", "TRACKING", "ON", ...mode]),
    );
    if (!isOn) client.disconnect();
    return isOn;
  }

  /** Handles an `invalidate` message, which has a list of keys, or nil for all keys. */
  #onInvalidate(push: ReplyValue): void {
    const [, names] = "items" in push ? push.items : [];
    if (names === undefined) throw new Error("an invalidation has no keys");
    if (!("items" in names)) this.cache.clear();
    else for (const name of names.items) this.cache.delete(String(plainReply(name)));
  }
}

export class ClientCachingWorkload implements Workload {
  readonly name = "client cache";
  readonly rule: InvariantName = "client-side caches are invalidated";
  readonly #clients: CachingClient[] = [];
  #written = 0;
  #last: readonly CachedValue[] = [];

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    const keys = Array.from(
      { length: random.between(1, READS_MAX) },
      () => KEYS[random.between(0, KEYS.length - 1)]!,
    );
    if (random.chance(0.6)) {
      if (this.#clients.length < CACHING_CLIENTS) this.#clients.push(new CachingClient(client));
      const holder = this.#clients[random.between(0, this.#clients.length - 1)]!;
      if (random.chance(0.3)) return holder.writeAndRead(keys[0]!, String(++this.#written));
      return holder.read([...new Set(keys)]);
    }
    const value = String(++this.#written);
    const writes = keys.map((key) => {
      if (random.chance(0.2)) return ["DEL", key];
      const set = ["SET", key, value];
      return random.chance(0.1) ? set.concat("PX", "50") : set;
    });
    await client.send(...writes);
    return writes.length;
  }

  /** Waits up to `LATE_MS` for every cached value to be current. */
  async readAll(client: WorkloadClient): Promise<void> {
    const untilMs = client.nowMs() + LATE_MS;
    do {
      this.#last = await this.#compare(client);
      if (this.#last.every(({ cached, value }) => cached === value)) return;
      await client.sleep(POLL_EVERY_MS);
    } while (client.nowMs() < untilMs);
  }

  check(): CheckResult[] {
    const cachedCount = this.#clients.reduce((sum, holder) => sum + holder.cachedCount, 0);
    return [checkClientCaches(cachedCount, this.#last)];
  }

  async #compare(client: WorkloadClient): Promise<CachedValue[]> {
    const { replies } = await client.sendUntilOk(...KEYS.map((key) => ["GET", key]));
    const values = replies!.map((reply) => plainReply(reply) as string | null);
    for (const holder of this.#clients) await holder.ensureTracking();
    return this.#clients.flatMap(({ number: connection, cache }) =>
      KEYS.flatMap((key, index) => {
        const cached = cache.get(key);
        return cached === undefined ? [] : [{ key, connection, cached, value: values[index]! }];
      }),
    );
  }
}
