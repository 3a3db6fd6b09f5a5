// The search indexes of one replica. It connects their indexers to the replica's current database,
// and tells queries whether an index is current. See docs/internals/search.md.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { type Failure, notExecuted } from "../../replica/outcome.ts";
import type { Replica } from "../../replica/replica.ts";
import type { IndexDefinition } from "../../search/definition.ts";
import { INTERNAL_ERROR } from "../../search/faults.ts";
import type { SearchIndex } from "../../search/index/search-index.ts";
import { CORRUPT_VALUE_ERROR } from "../../storage/disk/value-log.ts";
import type { ChangeObserver, Ref } from "../../storage/keyspace.ts";
import type { IndexMemory } from "../resources/memory-limit.ts";
import type { Indexer } from "./indexer.ts";
import type { KeyReader } from "./key-reader.ts";
import type { KeyScan } from "./key-scan.ts";
import { searchEngine } from "./loaded-engine.ts";
import type { NodeSearch } from "./node-search.ts";
import { PrefixTable } from "./prefix-table.ts";

/** The time that a query may spend on making its index current. */
const QUERY_STEP_MS = 1;
/** Queries fail without another read for this long after corruption was found. */
const UNREADABLE_MS = 250;
/** An abandoned build starts again when the free index memory per key has grown by this factor. */
const RETRY_GROWTH = 1.125;
/** An index that has had a fault is built again for the first query after this time. */
const FAULT_MS = 5_000;
/** Nothing is indexed while a replica has more committed entries than this to apply. */
const REPLAY_ENTRIES_MAX = 1_000;
/** Writes are throttled once a query has waited this long, and fully after `THROTTLE_RAMP_MS`. */
const THROTTLE_AFTER_MS = 20;
const THROTTLE_RAMP_MS = 200;
/** A query that has not asked again this long after it was woken has ended. */
const WOKEN_MS_MAX = 100;
/** Writes are throttled between these fractions of `searchDirtyKeysMax`. */
const BACKLOG_FROM = 1 / 16;
const BACKLOG_TO = 1 / 2;

const TOO_LARGE =
  "OOM the search index does not fit into memory: raise 'search-maxmemory' or 'maxmemory', " +
  "or drop an index";

/** An index that was given up. A query builds it again once either threshold is exceeded. */
interface Abandoned {
  readonly error: string;
  retryAtMs: number;
  retryBytesPerKey: number;
}

/** The parts of a replica that its indexes use. */
export type IndexedReplica = Pick<
  Replica,
  "keyspace" | "isStateLost" | "serving" | "commitIndex" | "appliedIndex" | "throttle"
>;

export class ShardIndexes implements ChangeObserver {
  /** Whether there is any index. Other components skip their calls if not. */
  isActive = false;
  readonly #search: NodeSearch;
  readonly #replica: IndexedReplica;
  readonly #memory: IndexMemory;
  /** Null if there is no index. */
  #reader: KeyReader | null = null;
  /** The indexers by the ID of their definition. */
  readonly #byId = new Map<string, Indexer>();
  #byPrefix = new PrefixTable<Indexer>([]);
  /** The latest scan of all slots, which new indexes share until it has begun. */
  #build: KeyScan | null = null;
  /** Those that may have work or are awaited, in the order of their turns. */
  #busy = new Set<Indexer>();
  /** What each indexer has contributed to `#memory`. */
  readonly #sizes = new Map<Indexer, { bytes: number; liveBytes: number }>();
  /** The indexes that did not fit or have had a fault. */
  readonly #abandoned = new Map<string, Abandoned>();
  /**
   * The indexers for which queries wait. A wait ends only when a query gets the index, because
   * writes can overtake a query that has been woken. `wokenMs` is infinite before that.
   */
  readonly #awaited = new Map<Indexer, { sinceMs: number; wokenMs: number }>();
  readonly #callbacks: (() => void)[] = [];
  #corruptAtMs = Number.NEGATIVE_INFINITY;
  /** Whether the last step found the replica replaying its log, or without a state. */
  #isPaused = false;
  /** Whether a query may be waiting although it is not in `#awaited`. */
  #mustWake = false;
  /** Whether keys have lost their rows since the memory was measured. */
  #hasShrunk = false;
  #isClosed = false;

  constructor(search: NodeSearch, replica: IndexedReplica, memory: IndexMemory) {
    this.#search = search;
    this.#replica = replica;
    this.#memory = memory;
  }

  // ---- queries

  /**
   * Returns the index if it reflects the keyspace at `nowMs` exactly. It may do a little indexing
   * first, and starts to build an index that it does not know.
   */
  current(definition: IndexDefinition, nowMs: number): SearchIndex | "behind" | Failure {
    if (this.#isClosed) return "behind";
    const id = this.#search.use(definition);
    if (this.#replica.keyspace.writing.isTentative || this.#replica.isStateLost) {
      this.#mustWake = true;
      return "behind";
    }
    const { clock } = this.#search;
    const startMs = clock.monotonicMs();
    this.#retryIfDue(id, startMs);
    const indexer = this.#byId.get(id);
    if (indexer === undefined) return notExecuted(this.#abandoned.get(id)?.error ?? TOO_LARGE);
    indexer.setTime(nowMs);
    if (indexer.isUnreadable && indexer.isCurrent && startMs - this.#corruptAtMs > UNREADABLE_MS)
      indexer.retryUnreadable();
    if (!indexer.isCurrent) {
      this.#busy.add(indexer);
      this.#run(indexer, startMs + QUERY_STEP_MS, true);
      this.#measure();
      this.#search.schedule(this);
    }
    if (this.#abandoned.has(id)) return notExecuted(this.#abandoned.get(id)!.error);
    if (injectedBugs.searchAnswersWhileBuilding && !indexer.isBuilt) return indexer.index;
    if (!indexer.isCurrent) {
      const sinceMs = this.#awaited.get(indexer)?.sinceMs ?? startMs;
      this.#awaited.set(indexer, { sinceMs, wokenMs: Infinity });
      return "behind";
    }
    if (this.#awaited.delete(indexer)) {
      this.#mustWake = true;
      this.#search.schedule(this);
    }
    if (!indexer.isUnreadable) return indexer.index;
    return { ...notExecuted(CORRUPT_VALUE_ERROR), isCorrupt: true };
  }

  /** Calls back once, when it is worthwhile to call {@link current} again. */
  onProgress(callback: () => void): void {
    if (this.#isClosed) return;
    this.#callbacks.push(callback);
    this.#search.schedule(this);
  }

  /** Returns how much of an index is built, from 0 to 1. */
  progress(definition: IndexDefinition): number {
    const id = this.#search.use(definition);
    this.#follow();
    return this.#byId.get(id)?.progress ?? 0;
  }

  /** Returns why an index was abandoned, or null. Like a query, it may start another build. */
  failure(definition: IndexDefinition): string | null {
    const id = this.#search.use(definition);
    this.#retryIfDue(id, this.#search.clock.monotonicMs());
    return this.#abandoned.get(id)?.error ?? null;
  }

  #retryIfDue(id: string, nowMs: number): void {
    const { retryAtMs = Infinity, retryBytesPerKey = Infinity } = this.#abandoned.get(id) ?? {};
    if (nowMs > retryAtMs || this.#freeBytesPerKey > retryBytesPerKey) {
      this.#abandoned.delete(id);
      this.update();
    } else this.#follow();
  }

  /** Returns undefined if the index was abandoned. */
  indexerOf(definition: IndexDefinition): Indexer | undefined {
    return this.#byId.get(this.#search.idOf(definition));
  }

  /** Whether every index has had its first build. Later scans, as after a migration, are short. */
  get isBuilt(): boolean {
    return [...this.#busy].every(({ isBuilt }) => isBuilt);
  }

  /** The number of indexes that cannot answer until a scan has ended. */
  get building(): number {
    return [...this.#busy].filter(({ isBuilt, scan }) => !isBuilt || scan !== null).length;
  }

  get abandonedIds(): string[] {
    return [...this.#abandoned.keys()];
  }

  /** The number of changed keys that have yet to be indexed. */
  get dirtyKeys(): number {
    return [...this.#busy].reduce((sum, { dirtyCount }) => sum + dirtyCount, 0);
  }

  get hasWaiters(): boolean {
    return this.#callbacks.length > 0;
  }

  // ---- changes

  keyChanged(ref: Ref, isRemoved = false): void {
    const { keyspace, database } = this.#reader!;
    if (keyspace.writing.isTentative || keyspace.databaseOf(ref) !== database) return;
    let hasWork = false;
    for (const indexer of this.#byPrefix.matching(keyspace, ref)) {
      if (!indexer.keyChanged(ref, isRemoved)) continue;
      this.#busy.add(indexer);
      hasWork = true;
    }
    this.#hasShrunk ||= hasWork && isRemoved;
    if (hasWork) this.#search.schedule(this);
  }

  slotsChanged(slots: readonly number[]): void {
    if (slots.length === 0) return;
    this.#busy = new Set(this.#byId.values());
    const scan = new (searchEngine().KeyScan)(this.#reader!);
    for (const indexer of this.#busy) indexer.slotsChanged(slots, scan);
    this.#search.schedule(this);
  }

  /** Called after the replica has applied entries or installed a snapshot, if it `isActive`. */
  afterApply(): void {
    if (this.#hasShrunk) this.#measure();
    // Keys without an indexed prefix use up memory too, and cause no step.
    this.#search.freeDroppedIfShort();
    this.#follow();
    // A follower gets no query that would try again when there is more memory per key.
    if (this.#abandoned.size > 0)
      for (const id of this.abandonedIds) this.#retryIfDue(id, -Infinity);
    if (this.#isPaused) this.#search.schedule(this);
  }

  /** Takes over the rows of the slots that a split has just moved here from `source`. */
  inherit(source: ShardIndexes): void {
    this.#detach();
    // Such indexes have missed the split, and the database could be swapped back.
    if (source.#isReplaced) source.#detach();
    if (source.#reader !== null) {
      const reader = this.#attach();
      const { ownership } = reader.keyspace;
      const slots = new Uint8Array(SLOT_COUNT).map((_, slot) => Number(ownership.has(slot)));
      for (const [id, indexer] of source.#byId) {
        const part = indexer.splitOff(reader, slots);
        if (part !== null) this.#byId.set(id, part);
      }
      source.#busy = new Set(source.#byId.values());
      source.#measure();
      this.#search.schedule(source);
    }
    this.update();
  }

  /** Creates and deletes indexes, so that they are those that the node wants. */
  update(): void {
    const { wanted } = this.#search;
    this.isActive = wanted.size > 0 && !this.#isClosed;
    if (!this.isActive || this.#isReplaced) this.#detach();
    for (const known of [this.#byId, this.#abandoned]) {
      for (const id of known.keys()) if (!wanted.has(id)) known.delete(id);
    }
    // During tentative writes, database 0 may be one that a rollback discards.
    if (this.isActive && !this.#replica.keyspace.writing.isTentative) {
      const reader = this.#reader ?? this.#attach();
      for (const [id, definition] of wanted) {
        if (this.#byId.has(id) || this.#abandoned.has(id)) continue;
        this.#byId.set(
          id,
          new (searchEngine().Indexer)(
            reader,
            new (searchEngine().SearchIndex)(definition),
            this.#buildScan(reader),
          ),
        );
      }
    }
    this.#busy = new Set(this.#byId.values());
    this.#byPrefix = new PrefixTable(this.#busy);
    for (const indexer of this.#sizes.keys()) {
      if (this.#busy.has(indexer)) continue;
      indexer.scan?.leave(indexer);
      this.#setSize(indexer, 0, 0);
      this.#sizes.delete(indexer);
    }
    this.#measure();
    if (this.isActive || this.hasWaiters) this.#search.schedule(this);
    else this.#replica.throttle.setForIndexes(0);
  }

  #buildScan(reader: KeyReader): KeyScan | null {
    // During a replay, the keys are yet to arrive.
    if (reader.database.keys === 0 && !this.#isReplaying) return null;
    if (this.#build?.hasBegun === false) return this.#build;
    this.#build = new (searchEngine().KeyScan)(reader);
    this.#build.add(searchEngine().ALL_SLOTS);
    return this.#build;
  }

  /** Forgets that a build was abandoned, so that creating its index again is another attempt. */
  onDropped(id: string): void {
    const abandoned = this.#abandoned.get(id);
    if (abandoned !== undefined) abandoned.retryAtMs = Number.NEGATIVE_INFINITY;
  }

  /** Starts the abandoned builds again. No query would do that on a follower. */
  onLimitRaised(): void {
    if (this.#abandoned.size === 0) return;
    this.#abandoned.clear();
    this.update();
  }

  close(): void {
    this.#isClosed = true;
    this.update();
    this.#search.remove(this);
    this.#notify();
  }

  /** Whether a flush, a swap or a snapshot has replaced the indexed database. */
  get #isReplaced(): boolean {
    const { writing, databases } = this.#replica.keyspace;
    return !writing.isTentative && this.#reader?.database !== databases[0];
  }

  /** Catches up with a replaced database, and with definitions that had to wait. */
  #follow(): void {
    if (!this.isActive) return;
    const isComplete = this.#byId.size + this.#abandoned.size === this.#search.wanted.size;
    if (this.#isReplaced || (!isComplete && !this.#replica.keyspace.writing.isTentative))
      this.update();
  }

  #attach(): KeyReader {
    this.#reader = new (searchEngine().KeyReader)(this.#replica.keyspace);
    this.#reader.keyspace.writing.observer = this;
    return this.#reader;
  }

  #detach(): void {
    if (this.#reader !== null) this.#reader.keyspace.writing.observer = null;
    this.#reader = this.#build = null;
    this.#byId.clear();
    this.#busy.clear();
    this.#abandoned.clear();
  }

  // ---- background work

  get #isReplaying(): boolean {
    const { isStateLost, serving, commitIndex, appliedIndex } = this.#replica;
    return isStateLost || (!serving && commitIndex - appliedIndex > REPLAY_ENTRIES_MAX);
  }

  /**
   * Works until a monotonic time. Returns "blocked" if it must be called again a little later,
   * because nothing reports the end of tentative writes, or of a query that was woken.
   */
  step(untilMs: number): "more" | "blocked" | "done" {
    if (this.#replica.keyspace.writing.isTentative) return "blocked";
    this.#follow();
    this.#isPaused = this.#isReplaying;
    if (this.#isPaused && this.isActive) return "done";
    let turns = this.#busy.size;
    for (const indexer of this.#busy) {
      if (turns-- === 0) break;
      this.#busy.delete(indexer);
      this.#busy.add(indexer);
      if (!this.#run(indexer, untilMs, false)) break;
    }
    this.#measure();
    this.#wakeQueries();
    this.#throttle();
    let hasMore = false;
    for (const indexer of this.#busy) {
      if (indexer.arrival !== null) continue;
      if (indexer.hasWork) hasMore = true;
      else if (!this.#awaited.has(indexer)) this.#busy.delete(indexer);
    }
    if (hasMore) return "more";
    return [...this.#awaited.values()].some(({ wokenMs }) => wokenMs < Infinity)
      ? "blocked"
      : "done";
  }

  /** Returns whether there is time left. */
  #run(indexer: Indexer, untilMs: number, stopsIfCurrent: boolean): boolean {
    const { clock, onFatal } = this.#search;
    if (indexer.arrival !== null) return true;
    const { corruptReads } = indexer;
    let [left, hasTime] = [limits.searchStepsMax, true];
    while (hasTime && indexer.arrival === null && indexer.fault === null) {
      if (stopsIfCurrent ? indexer.isCurrent : !indexer.hasWork) break;
      indexer.step();
      hasTime = --left > 0 && clock.monotonicMs() < untilMs;
    }
    if (indexer.corruptReads > corruptReads) this.#corruptAtMs = clock.monotonicMs();
    const resume = (): void => {
      indexer.arrival = null;
      if (!this.#isClosed) this.#search.schedule(this);
    };
    (indexer.arrival as Promise<unknown> | null)?.then(resume, onFatal);
    return hasTime;
  }

  /** Calls the waiting queries before more writes can arrive. Those that still wait ask again. */
  #wakeQueries(): void {
    const nowMs = this.#search.clock.monotonicMs();
    let wakes = this.#mustWake;
    for (const [indexer, wait] of this.#awaited) {
      const isGone = !this.#busy.has(indexer);
      if (wait.wokenMs === Infinity && (isGone || indexer.isCurrent)) {
        wait.wokenMs = nowMs;
        wakes = true;
      }
      if (isGone || nowMs - wait.wokenMs > WOKEN_MS_MAX) this.#awaited.delete(indexer);
    }
    if (wakes || this.#awaited.size === 0) this.#notify();
  }

  #notify(): void {
    this.#mustWake = false;
    for (const callback of this.#callbacks.splice(0)) callback();
  }

  /** Slows the writers if the backlog is large, or if only their writes keep a query waiting. */
  #throttle(): void {
    const nowMs = this.#search.clock.monotonicMs();
    let strength = 0;
    for (const indexer of this.#busy) {
      const backlog = indexer.dirtyCount / limits.searchDirtyKeysMax;
      strength = Math.max(strength, (backlog - BACKLOG_FROM) / (BACKLOG_TO - BACKLOG_FROM));
      const wait = this.#awaited.get(indexer);
      if (wait === undefined) continue;
      if (indexer.scan !== null) wait.sinceMs = nowMs;
      strength = Math.max(strength, (nowMs - wait.sinceMs - THROTTLE_AFTER_MS) / THROTTLE_RAMP_MS);
    }
    this.#replica.throttle.setForIndexes(strength);
  }

  // ---- memory

  get #freeBytesPerKey(): number {
    if (this.#abandoned.size === 0) return 0;
    const freeBytes = Math.max(1, this.#search.buildBytesMax - this.#search.liveBytes);
    return freeBytes / (1 + this.#replica.keyspace.size(0));
  }

  /** Reports the memory of the indexes, and abandons those that are faulty or exceed the limit. */
  #measure(): void {
    for (const { fault, definition } of this.#busy) {
      if (fault === null) continue;
      this.#search.report("error", "internal error in search", { error: fault.error });
      const where =
        fault.key === null ? "" : `, at the key ${JSON.stringify(fault.key.slice(0, 128))}`;
      const id = this.#search.idOf(definition);
      this.#abandon(id, INTERNAL_ERROR + where, this.#search.clock.monotonicMs() + FAULT_MS);
      return;
    }
    this.#hasShrunk = false;
    for (const it of this.#busy) this.#setSize(it, it.index.bytes, it.index.liveBytes);
    if (!this.#search.stopsBuilds) return;
    const { bytes } = this.#memory;
    for (const [id, indexer] of this.#byId) {
      if (indexer.isBuilt || indexer.index.liveBytes === 0) continue;
      const abandoned = this.#abandon(id, TOO_LARGE, Infinity);
      abandoned.retryBytesPerKey = this.#freeBytesPerKey * RETRY_GROWTH;
      return this.#search.report("warn", "search index does not fit into memory", { bytes });
    }
  }

  #setSize(indexer: Indexer, bytes: number, liveBytes: number): void {
    const last = this.#sizes.get(indexer) ?? { bytes: 0, liveBytes: 0 };
    this.#sizes.set(indexer, { bytes, liveBytes });
    this.#memory.bytes += bytes - last.bytes;
    this.#memory.liveBytes += liveBytes - last.liveBytes;
    this.#search.addBytes(bytes - last.bytes, liveBytes - last.liveBytes);
  }

  /** Frees an index, and measures the others again. */
  #abandon(id: string, error: string, retryAtMs: number): Abandoned {
    const abandoned = { error, retryAtMs, retryBytesPerKey: Infinity };
    this.#abandoned.set(id, abandoned);
    this.#byId.delete(id);
    this.update();
    return abandoned;
  }
}
