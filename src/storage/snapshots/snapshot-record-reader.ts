// Passes each record of a snapshot to a visitor, and keeps only those that it selects.
import type { Ref } from "../keyspace.ts";
import type { ShardKeyspace } from "../shard-keyspace.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { SnapshotLoader } from "./snapshot-loader.ts";

/** A generous budget, because freeing a value takes less time than loading it did. */
const CLEAN_MS_MAX = 1_000;

/**
 * Receives a record that is in no table. Returns whether to free it, to keep it until
 * `releaseKept`, or to insert it into the keyspace.
 */
export type SnapshotRecordVisitor = (database: number, ref: Ref) => "free" | "keep" | "insert";

/** Accepts chunks like a `SnapshotLoader`, but `finish` must not be called. */
export class SnapshotRecordReader extends SnapshotLoader {
  readonly #keyspace: ShardKeyspace;
  readonly #visit: SnapshotRecordVisitor;
  readonly #kept: Ref[] = [];

  /** @param keyspace An empty keyspace that provides the memory. */
  constructor(keyspace: ShardKeyspace, visit: SnapshotRecordVisitor) {
    super(keyspace);
    this.#keyspace = keyspace;
    this.#visit = visit;
  }

  releaseKept(): void {
    for (const ref of this.#kept.splice(0)) this.#free(ref);
    // Unlike a compaction, this does not affect a record that is partly loaded.
    this.store.nodes.freeSome(Infinity);
  }

  protected override adopt(db: StoredDatabase, ref: Ref): void {
    const action = this.#visit(this.store.databases.indexOf(db), ref);
    if (action === "insert") {
      super.adopt(db, ref);
      this.filler.finish();
    } else if (action === "keep") this.#kept.push(ref);
    else this.#free(ref);
    // Compact now, while no record is partly loaded.
    if (this.#kept.length === 0 && this.#keyspace.needsCleaning)
      this.#keyspace.cleanStep(CLEAN_MS_MAX);
  }

  #free(ref: Ref): void {
    const { store } = this;
    if (store.arena.isTree(ref)) store.freeTreesLater(ref);
    store.arena.retire(ref);
  }
}
