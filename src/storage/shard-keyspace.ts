// The keyspace as its node sees it. To what commands may do, it adds the parts that background
// work needs, such as compaction, offloading, splits and indexing.
import { isPaged } from "./collections/tree-roots.ts";
import { Offloader } from "./disk/offloader.ts";
import type { ValueLocation } from "./disk/value-log.ts";
import { locationOf } from "./disk/value-log-usage.ts";
import { dueAt } from "./expiry/expiry-links.ts";
import { NO_EXPIRY, type Ref } from "./keyspace.ts";
import { Keyspace } from "./keyspace-interface.ts";
import type { Ownership } from "./ownership.ts";
import type { ShardKeyspaceOptions } from "./record-store.ts";
import type { Arena } from "./records/arena.ts";
import { Cleaner } from "./records/cleaner.ts";
import type { Segments } from "./records/segments.ts";
import { KeyspaceStore } from "./store.ts";
import type { StoredDatabase } from "./tables/database.ts";

type MemoryUse = "reservedBytes" | "touchedBytes" | "filledFraction" | "isIdle";

/**
 * A {@link Keyspace} in memory. With a value log, it can offload data to disk. Data that is only on
 * disk is called cold.
 */
export class ShardKeyspace extends Keyspace {
  /** Other layers may only pass this to the functions of `src/storage`. Tidy checks that. */
  declare readonly store: KeyspaceStore;
  /** Offloads data to the value log. Null with the memory engine. */
  readonly offloader: Offloader | null;
  /** The databases by the number that `SELECT` uses. A flush or a swap replaces them. */
  readonly databases: readonly StoredDatabase[];
  /** The entries of the value log that this keyspace refers to. */
  readonly logUsage: Arena["logUsage"];
  readonly memory: Pick<Segments, MemoryUse | "onLongWork" | "unannouncedBytes">;
  readonly split: Readonly<Pick<KeyspaceStore, "adoption" | "detached">>;
  readonly #cleaner: Cleaner;

  constructor(options: ShardKeyspaceOptions) {
    const store = new KeyspaceStore(options);
    super(store);
    this.#cleaner = new Cleaner(store);
    this.offloader = store.residency === null ? null : new Offloader(store, store.residency);
    this.databases = store.databases;
    this.logUsage = store.arena.logUsage;
    this.memory = store.arena.segments;
    this.split = store;
  }

  /** Only offline tools may change the owners and locks of slots without a log entry. */
  get editableOwnership(): Ownership {
    return this.store.ownership;
  }

  get pinCount(): number {
    return this.store.pins.count;
  }

  /** The number of hash table leaves that are only on disk. */
  get coldLeaves(): number {
    return this.store.tableGrowth.coldLeaves;
  }

  /** The number of pages of large collections. */
  get pageCount(): number {
    return this.store.nodes.handles.count;
  }

  hashOfKey(view: DataView, offset: number, length: number): number {
    return this.store.hashOf(view, offset, length);
  }

  databaseOf(ref: Ref): StoredDatabase | undefined {
    return this.store.byId[this.store.arena.databaseOf(ref)];
  }

  /** Whether a record's value is only in the value log. */
  isCold(ref: Ref): boolean {
    return this.store.arena.isCold(ref);
  }

  /** Returns the place of a value that is in the value log. */
  locationOf(ref: Ref): ValueLocation {
    return locationOf(this.store.arena, ref);
  }

  isPaged(ref: Ref): boolean {
    return isPaged(this.store.arena, ref);
  }

  hasExpiringElements(ref: Ref): boolean {
    return this.store.arena.hasExpiringElements(ref);
  }

  /** Returns when a key or the first of its elements expires, or `NO_EXPIRY`. */
  dueAt(ref: Ref): number {
    return this.store.arena.hasTimeField(ref) ? dueAt(this.store, ref) : NO_EXPIRY;
  }

  /**
   * Compacts memory for about `budgetMs` milliseconds, and returns whether work remains. It must be
   * called between commands and outside tentative writes, and counts as a change.
   */
  cleanStep(budgetMs: number): boolean {
    return this.#cleaner.step(budgetMs);
  }

  /** Sets whether the node is idle, and can therefore compact more thoroughly than under load. */
  set isIdle(value: boolean) {
    this.#cleaner.isIdle = value;
  }

  get needsCleaning(): boolean {
    return this.#cleaner.isNeeded;
  }

  /** Whether {@link needsCleaning} stays false until `Wakeup.garbage` is raised. */
  get isClean(): boolean {
    return this.#cleaner.isFinished;
  }
}
