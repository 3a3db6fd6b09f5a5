// The search indexes of a node: which ones its replicas keep, and the memory and time that they and
// the queries get. See docs/internals/search.md.
import { MIB } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Clock, Scheduler, Timer } from "../../platform/clock.ts";
import type { IndexDefinition } from "../../search/definition.ts";
import type { MemoryBudget } from "../../search/query-memory.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { IndexMemory, MemoryLimit } from "../resources/memory-limit.ts";
import { type IndexedReplica, ShardIndexes } from "./shard-indexes.ts";
import { TimeSlices } from "./time-slices.ts";

/** Indexing gets this much more time per turn while queries wait for it. */
const URGENT_MS = 2.5;
/** The delay before a blocked replica gets another turn. */
const BLOCKED_MS = 1;
/** Above this use of `maxmemory`, in thousandths, a dropped index is freed at once. */
const PRESSURE_PERMILLE_MAX = 900;
/** Queries may use a quarter of the heap and half of `maxmemory`, unless that is less than this. */
const BUDGET_BYTES_MIN = 64 * MIB;

/** Returns the accounting for the node's `maxmemory`. */
type NodeMemory = () => Pick<MemoryLimit, "cache" | "settings" | "pressurePermille">;

export class NodeSearch {
  readonly clock: Clock;
  readonly report: NodeEnvironment["report"];
  readonly onFatal: NodeEnvironment["onFatal"];
  readonly slices: TimeSlices;
  readonly budget: MemoryBudget;
  /** The definitions for which replicas keep an index, by ID. */
  readonly wanted: Map<string, IndexDefinition> = new Map();
  /** The memory of all indexes, and the part of it for rows that have not been replaced. */
  bytes = 0;
  liveBytes = 0;
  /** Whether writes that add data are rejected because of `search-maxmemory`. */
  isFull = false;
  readonly #scheduler: Scheduler;
  readonly #memory: NodeMemory;
  #limitBytes = Infinity;
  /** The value of `buildBytesMax` after the last change of the settings. */
  #lastBuildBytesMax = Infinity;
  readonly #ids = new WeakMap<IndexDefinition, string>();
  #defined = new Set<string>();
  /** The wanted indexes that are not defined: dropped ones, and those that only a query named. */
  readonly #leaving = new Map<string, { readonly timer: Timer; readonly isDropped: boolean }>();
  readonly #shards = new Set<ShardIndexes>();
  /** The replicas that wait for a turn. */
  readonly #queue = new Set<ShardIndexes>();
  readonly #blocked = new Set<ShardIndexes>();

  constructor(
    environment: Pick<NodeEnvironment, "clock" | "scheduler" | "heapBytes" | "report" | "onFatal">,
    memory: NodeMemory,
  ) {
    this.clock = environment.clock;
    this.report = environment.report;
    this.onFatal = environment.onFatal;
    this.#scheduler = environment.scheduler;
    this.#memory = memory;
    this.slices = new TimeSlices(environment);
    this.budget = {
      usedBytes: 0,
      get limitBytes() {
        const share = Math.max(
          BUDGET_BYTES_MIN,
          (memory().settings.maxMemoryBytes || Infinity) / 2,
        );
        return Math.min(
          limits.searchMemoryBytesMax,
          (environment.heapBytes ?? Infinity) / 4,
          share,
        );
      },
    };
  }

  /** The number of local indexes that are being built. */
  get building(): number {
    if (this.wanted.size === 0) return 0;
    return [...this.#shards].reduce((sum, { building }) => sum + building, 0);
  }

  /** The number of defined indexes that a local replica has given up. */
  get abandoned(): number {
    const ids = [...this.#shards].flatMap((shard) => shard.abandonedIds);
    return new Set(ids.filter((id) => this.#defined.has(id))).size;
  }

  /** The number of changed keys that have yet to be indexed. */
  get dirtyKeys(): number {
    return [...this.#shards].reduce((sum, { dirtyKeys }) => sum + dirtyKeys, 0);
  }

  // ---- definitions

  /** Sets the stored definitions. The index of a dropped one is kept for a while. */
  setDefinitions(definitions: readonly IndexDefinition[]): void {
    const before = this.#defined;
    if (before.size + definitions.length === 0) return;
    this.#defined = new Set();
    for (const definition of definitions) {
      const id = this.idOf(definition);
      this.#defined.add(id);
      this.wanted.set(id, definition);
      this.#leaving.get(id)?.timer.cancel();
      this.#leaving.delete(id);
    }
    for (const id of before) {
      if (this.#defined.has(id)) continue;
      this.#keep(id, true);
      for (const shard of this.#shards) shard.onDropped(id);
    }
    this.#updateShards();
    this.freeDroppedIfShort();
  }

  /** Returns the ID of a query's definition. A query can arrive before its definition does. */
  use(definition: IndexDefinition): string {
    const id = this.idOf(definition);
    if (this.#defined.has(id)) return id;
    this.#keep(id, false);
    if (this.wanted.has(id)) return id;
    this.wanted.set(id, definition);
    this.#updateShards();
    return id;
  }

  /** Equal definitions have the same ID, and so share an index. */
  idOf(definition: IndexDefinition): string {
    return this.#ids.getOrInsertComputed(definition, JSON.stringify);
  }

  #keep(id: string, isDropped: boolean): void {
    this.#leaving.get(id)?.timer.cancel();
    this.#leaving.delete(id);
    const timer = this.#scheduler.after(limits.searchDroppedIndexMs, () => this.#free(id));
    this.#leaving.set(id, { timer, isDropped });
    if (this.#leaving.size > limits.searchIndexesMax) this.#free([...this.#leaving.keys()][0]!);
  }

  #free(id: string): void {
    this.#leaving.get(id)?.timer.cancel();
    this.#leaving.delete(id);
    this.wanted.delete(id);
    this.#updateShards();
  }

  #updateShards(): void {
    for (const shard of this.#shards) shard.update();
  }

  /** Creates the indexes of a new replica. */
  add(replica: IndexedReplica, memory: IndexMemory): ShardIndexes {
    const shard = new ShardIndexes(this, replica, memory);
    this.#shards.add(shard);
    if (this.wanted.size > 0) shard.update();
    return shard;
  }

  remove(shard: ShardIndexes): void {
    for (const shards of [this.#shards, this.#queue, this.#blocked]) shards.delete(shard);
    if (this.#shards.size === 0) for (const { timer } of this.#leaving.values()) timer.cancel();
  }

  // ---- memory

  /** Sets `search-maxmemory`, where 0 means no limit. It must also follow a new `maxmemory`. */
  setLimit(bytes: number): void {
    this.#limitBytes = bytes || Infinity;
    this.addBytes(0, 0);
    this.freeDroppedIfShort();
    const isRaised = this.buildBytesMax > this.#lastBuildBytesMax;
    this.#lastBuildBytesMax = this.buildBytesMax;
    if (isRaised) for (const shard of this.#shards) shard.onLimitRaised();
  }

  addBytes(bytes: number, liveBytes: number): void {
    this.bytes += bytes;
    this.liveBytes += liveBytes;
    this.isFull = this.liveBytes > this.#limitBytes;
  }

  /** The size of all indexes above which a build is abandoned. */
  get buildBytesMax(): number {
    const { cache, settings } = this.#memory();
    return Math.min(this.#limitBytes, (cache === null && settings.maxMemoryBytes) || Infinity);
  }

  /** Whether builds must be abandoned. Dropped indexes are freed first. */
  get stopsBuilds(): boolean {
    if (this.liveBytes === 0 || this.liveBytes <= this.buildBytesMax) return false;
    return ![...this.#leaving.values()].some(({ isDropped }) => isDropped);
  }

  /** Frees dropped indexes before they cause evictions or rejected writes. */
  freeDroppedIfShort(): void {
    for (const [id, { isDropped }] of this.#leaving) {
      if (!isDropped) continue;
      const isShort = this.#memory().pressurePermille > PRESSURE_PERMILLE_MAX;
      if (!isShort && this.liveBytes <= this.buildBytesMax) return;
      this.#free(id);
    }
  }

  // ---- steps

  /** Gives a replica's indexes a turn soon. */
  schedule(shard: ShardIndexes): void {
    if (this.#queue.has(shard)) return;
    this.#queue.add(shard);
    this.slices.runLater("indexing", (untilMs) => {
      if (!this.#queue.delete(shard)) return;
      const result = shard.step(untilMs + (shard.hasWaiters ? URGENT_MS : 0));
      if (result === "more") this.schedule(shard);
      else if (result === "blocked") this.#retryLater(shard);
      this.freeDroppedIfShort();
    });
  }

  #retryLater(shard: ShardIndexes): void {
    if (this.#blocked.has(shard)) return;
    this.#blocked.add(shard);
    this.#scheduler.after(BLOCKED_MS, () => {
      if (this.#blocked.delete(shard)) this.schedule(shard);
    });
  }
}
