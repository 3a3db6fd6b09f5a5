// Writes hashes and JSON documents, creates and drops indexes, and searches on every node. A key
// has one writer at a time, and is retired when a write's outcome is unknown or it gets a TTL.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { itemsOf, textOf } from "../../src/resp/reply-reader.ts";
import { type CheckResult, type Finding, tookEffect } from "../checkers/history.ts";
import {
  checkSearchResults,
  type DocumentRead,
  type DocumentWrite,
  type Version,
} from "../checkers/search-results.ts";
import type { InvariantName } from "../invariants/names.ts";
import { isEarlyTimeout } from "../invariants/progress.ts";
import { EXPIRY_ERROR_MS } from "../invariants/true-time.ts";
import { allSucceeded, outcomeOf, type WorkloadClient } from "./client.ts";
import { isReplyQueueFull, isReplyTableFull, QUEUED_REPLIES_ERROR } from "./error-replies.ts";
import {
  createCommand,
  drawSearch,
  existenceOf,
  INDEXED_PREFIX,
  type KeyType,
  nextVersion,
  type Search,
  searchAll,
  type SearchIndex,
  typeOf,
  writeCommand,
} from "./search-documents.ts";
import type { Workload } from "./workload.ts";

const UNKNOWN_INDEX = /^Unknown index name|no such index/i;
/** The number of indexes that a run tries to create under faults. */
const CREATIONS_MAX = 8;
/** With more indexes than this, one is dropped. */
const INDEXES_KEPT = 3;
const EXPIRING_KEYS_MAX = 40;
const TTL_MS_MAX = 300;
/** Some keys share one of this many hash tags, so that they are in the same shard. */
const TAGS = 3;

/** A key that can be written. */
interface Key {
  readonly name: string;
  version: Version;
}

/** The commands of one atomic write, and what they do. */
interface Change {
  readonly commands: readonly (readonly string[])[];
  readonly changes: ReadonlyMap<string, Version>;
  readonly ttlMs?: number;
}

export class SearchWorkload implements Workload {
  readonly name = "search";
  readonly rule: InvariantName = "searches see every acknowledged write";
  /** The workload itself decides whether an index may be unknown. */
  readonly expectedErrors: readonly RegExp[] = [UNKNOWN_INDEX, QUEUED_REPLIES_ERROR];
  readonly #keyCount: number;
  readonly #expiryErrorMs: number;
  readonly #hasOneShard: boolean;
  /** The keys that no client is writing. */
  readonly #free: Key[] = [];
  /** The indexes whose creation was acknowledged, and that nobody has tried to drop. */
  readonly #indexes: SearchIndex[] = [];
  readonly #writes: DocumentWrite[] = [];
  readonly #reads: DocumentRead[] = [];
  readonly #findings: Finding[] = [];
  #keyNumber = 0;
  #latestVersion = 0;
  #creations = 0;
  #expiringKeys = 0;

  /** @param skewMs The maximum clock skew of any node. */
  constructor(random: SimRandom, skewMs: number, hasOneShard: boolean) {
    this.#keyCount = random.between(8, 30);
    this.#expiryErrorMs = EXPIRY_ERROR_MS + skewMs;
    this.#hasOneShard = hasOneShard;
  }

  async prepare(client: WorkloadClient): Promise<void> {
    while (this.#free.length < this.#keyCount) this.#free.push(this.#newKey(client.random));
    for (const on of ["HASH", "JSON"] as const) {
      while (!this.#indexes.some((index) => index.on === on)) {
        if (await client.ensureConnected()) await this.#create(client, on);
        await client.sleep(20);
      }
    }
    const keys = this.#free.splice(0, this.#keyCount / 2);
    if (await client.ensureConnected()) await this.#write(client, keys, this.#store(client, keys));
    else this.#free.push(...keys);
  }

  async step(client: WorkloadClient): Promise<number> {
    const { random } = client;
    if (random.chance(0.03) && this.#creations < CREATIONS_MAX) return this.#changeIndexes(client);
    const writes = random.chance(0.65) && this.#free.length > 0;
    if (writes) await this.#writeSome(client);
    // A search is most likely to miss a write right after its acknowledgment.
    if (writes && random.chance(0.4)) return 1;
    if (!(await client.ensureConnected())) return 1;
    if (random.chance(0.1)) await this.#searchInMode(client);
    else await this.#search(client, random.pick(this.#indexes));
    return writes ? 2 : 1;
  }

  async readAll(client: WorkloadClient): Promise<void> {
    for (const index of this.#indexes) {
      while (!(await client.ensureConnected()) || !(await this.#read(client, searchAll(index)))) {
        if (this.#findings.length > 0) return;
        client.disconnect();
        await client.sleep(100);
      }
    }
  }

  check(): CheckResult[] {
    const groupOf = (key: string): string =>
      this.#hasOneShard ? "" : (/\{.+\}/.exec(key)?.[0] ?? key);
    const result = checkSearchResults(this.#writes, this.#reads, groupOf);
    return [{ ...result, findings: [...this.#findings, ...result.findings] }];
  }

  // ---- indexes

  /** Creates or drops an index, and then queries it on every node. */
  async #changeIndexes(client: WorkloadClient): Promise<number> {
    const others = await client.connectToAll();
    if (this.#indexes.length > INDEXES_KEPT) await this.#drop(client, others);
    else {
      const index = await this.#create(client, client.random.pick(["HASH", "JSON"]));
      if (index !== null) await Promise.all(others.map((other) => this.#search(other, index)));
    }
    for (const other of others) other.disconnect();
    return 1 + others.length;
  }

  async #create(client: WorkloadClient, on: KeyType): Promise<SearchIndex | null> {
    const index = { name: `index${++this.#creations}`, on };
    if (!allSucceeded(await client.send(createCommand(index, client.random.between(0, 5)))))
      return null;
    this.#indexes.push(index);
    return index;
  }

  async #drop(client: WorkloadClient, others: readonly WorkloadClient[]): Promise<void> {
    const { name } = this.#indexes.splice(client.random.between(0, INDEXES_KEPT), 1)[0]!;
    if (!allSucceeded(await client.send(["FT.DROPINDEX", name]))) return;
    const results = await Promise.all(others.map((other) => other.send(["FT.SEARCH", name, "*"])));
    if (results.some(allSucceeded))
      this.#findings.push({ rule: "a dropped index answers", text: name });
  }

  // ---- writes

  #newKey(random: SimRandom): Key {
    const prefix = random.chance(0.9) ? INDEXED_PREFIX : "unsearched:";
    const tag = random.chance(0.4) ? `{search${random.between(1, TAGS)}}` : "";
    return { name: `${prefix}${tag}${++this.#keyNumber}`, version: null };
  }

  async #writeSome(client: WorkloadClient): Promise<void> {
    const { random } = client;
    const count = Math.min(this.#free.length, random.pick([1, 1, 1, 2, 2, 4]));
    const keys = Array.from({ length: count }, () =>
      this.#free.splice(random.between(0, this.#free.length - 1), 1),
    ).flat();
    const change = this.#drawChange(client, keys);
    await this.#write(client, keys, change);
    if (change.ttlMs === undefined) return;
    await client.sleep(change.ttlMs);
    if (await client.ensureConnected()) await this.#read(client, existenceOf(keys[0]!.name));
  }

  #drawChange(client: WorkloadClient, keys: readonly Key[]): Change {
    const { random } = client;
    const names = keys.map(({ name }) => name);
    const { name, version } = keys[0]!;
    if (random.chance(0.12))
      return { commands: [["DEL", ...names]], changes: new Map(names.map((key) => [key, null])) };
    if (keys.length === 2 && version !== null && random.chance(0.6)) {
      const changes = new Map<string, Version>([[names[1]!, version]]);
      if (random.chance(0.3)) return { commands: [["COPY", ...names, "REPLACE"]], changes };
      return { commands: [["RENAME", ...names]], changes: changes.set(name, null) };
    }
    const stored = this.#store(client, keys);
    if (keys.length > 1 || this.#expiringKeys >= EXPIRING_KEYS_MAX || random.chance(0.85))
      return stored;
    this.#expiringKeys++;
    const ttlMs = random.between(1, TTL_MS_MAX);
    const expiresFields = typeOf(stored.changes.get(name)!) === "HASH" && random.chance(0.5);
    const expire = expiresFields
      ? ["HPEXPIRE", name, `${ttlMs}`, "FIELDS", "4", "version", "color", "text", "place"]
      : ["PEXPIRE", name, `${ttlMs}`];
    return { ...stored, commands: [...stored.commands, expire], ttlMs };
  }

  /** Gives each key a new version, usually of the type that it has. */
  #store({ random }: WorkloadClient, keys: readonly Key[]): Change {
    const changes = new Map<string, Version>();
    const commands = keys.flatMap(({ name, version }) => {
      const old = version === null ? null : typeOf(version);
      const drawn = random.chance(0.1) ? "STRING" : random.pick(["HASH", "JSON"] as const);
      const type = old !== null && old !== "STRING" && random.chance(0.7) ? old : drawn;
      this.#latestVersion = nextVersion(this.#latestVersion, type);
      changes.set(name, this.#latestVersion);
      const write = writeCommand(name, this.#latestVersion, random);
      return old === null || old === type || type === "STRING" ? [write] : [["DEL", name], write];
    });
    return { commands, changes };
  }

  /** Sends and records a write, and then frees or replaces its keys. */
  async #write(client: WorkloadClient, keys: readonly Key[], change: Change): Promise<void> {
    const { commands, changes, ttlMs } = change;
    const sent = commands.length === 1 ? commands : [["MULTI"], ...commands, ["EXEC"]];
    const { replies, invokedAt, ...result } = await client.send(...sent);
    const outcome = outcomeOf(replies?.at(-1));
    const error = itemsOf(replies?.at(-1)).find(({ kind }) => kind === "error");
    if (error !== undefined)
      this.#findings.push({ rule: "a transaction fails in part", text: textOf(error) });
    if (outcome !== "ok") client.disconnect();
    if (outcome === "failed") return void this.#free.push(...keys);
    const returnedAt = tookEffect(outcome) ? result.returnedAt : Infinity;
    this.#writes.push({ invokedAt, returnedAt, changes });
    if (ttlMs !== undefined) {
      this.#writes.push({
        invokedAt: invokedAt + Math.max(0, ttlMs - this.#expiryErrorMs),
        returnedAt: returnedAt + ttlMs + this.#expiryErrorMs,
        changes: new Map([[keys[0]!.name, null]]),
      });
    }
    const isRetired = outcome === "unknown" || ttlMs !== undefined;
    for (const key of keys) {
      if (changes.has(key.name)) key.version = changes.get(key.name)!;
      this.#free.push(isRetired ? this.#newKey(client.random) : key);
    }
  }

  // ---- reads

  /** No read mode weakens a search. */
  async #searchInMode(client: WorkloadClient): Promise<void> {
    const { random } = client;
    const other = await client.connectAnother();
    if (other === null) return;
    if (allSucceeded(await other.send(["KV.CONSISTENCY", random.pick(["quorum", "stale"])])))
      await this.#search(other, random.pick(this.#indexes));
    other.disconnect();
  }

  async #search(client: WorkloadClient, index: SearchIndex): Promise<void> {
    await this.#read(client, drawSearch(client.random, index, this.#latestVersion));
  }

  /** Sends and records a read. Returns whether it was answered. */
  async #read(client: WorkloadClient, search: Search): Promise<boolean> {
    const { words, query } = search;
    const period = client.faultFreeId();
    const { replies, invokedAt, returnedAt } = await client.send(words);
    const reply = replies?.[0];
    if (reply === undefined) return false;
    const report = (rule: string, text: string): void =>
      void this.#findings.push({ rule, text: `${query.text} -> ${text}` });
    if (reply.kind !== "error") {
      const result = search.parse(reply);
      if (typeof result === "string") report("the fields of a row disagree", result);
      else this.#reads.push({ invokedAt, returnedAt, query, ...result });
      return true;
    }
    const { text } = reply;
    const tookMs = returnedAt - invokedAt;
    const isQuiet =
      period !== null && period === client.faultFreeId() && !client.hadFaultWithin(tookMs);
    const isAtLimit =
      isReplyQueueFull(text) ||
      isReplyTableFull(text) ||
      isEarlyTimeout(text, tookMs, client.explainedWithin(tookMs));
    if (UNKNOWN_INDEX.test(text)) {
      if (this.#indexes.some(({ name }) => name === words[1]))
        report("an acknowledged index is unknown", text);
    } else if (outcomeOf(reply) !== "failed") report("a read has an unknown outcome", text);
    else if (isQuiet && !isAtLimit) report("a read fails without a fault", text);
    return false;
  }
}
