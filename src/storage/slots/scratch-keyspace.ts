// The scratch keyspace in which the coordinator shard runs a cross-shard transaction, on copies of
// the keys of all participating shards.
import {
  DATABASE_COUNT,
  type KeyVisitor,
  type Ref,
  type ScanPosition,
  SYSTEM_DATABASE,
} from "../keyspace.ts";
import type { TxnKeyNames, UndeclaredKeys } from "../txn-key-names.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { type RemovedKey, type DatabaseChange, writeChanges } from "./txn-changes.ts";
import { RecordChunkBuilder } from "./txn-keys.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { RecordLoader } from "../snapshots/record-loader.ts";
import { RecordWriter } from "../snapshots/record-writer.ts";

/** The version of the operation's writes. No loaded record has it, so it identifies the changes. */
const CHANGED: number = 2 ** 48 - 1;
/** A keyspace that has grown beyond this size is not reused. */
export const KEPT_BYTES_MAX: number = 8 * 1024 * 1024;
/** The limit for collected undeclared keys. Any others are reported by the next attempt. */
const UNDECLARED_BYTES_MAX: number = 256 * 1024;
const TWO_32 = 2 ** 32;
const NOTHING = new Uint8Array(0);

/** A keyspace that records accesses to keys that were not declared for the transaction. */
class DeclaredKeyspace extends ShardKeyspace {
  /** The slots and hashes of the declared keys, encoded as by `slotAndHash`. */
  readonly declared = new Set<number>();
  readonly databaseChanges: DatabaseChange[] = [];
  /** The keys that were accessed but not declared, by slot and hash. */
  readonly undeclared = new Map<number, Uint8Array>();
  undeclaredBytes = 0;
  wantsAll = false;
  hasAll = false;

  get slotAndHash(): number {
    return this.store.slot * TWO_32 + (this.store.keyHash >>> 0);
  }

  override peek(database: number, view: DataView, offset: number, length: number): Ref {
    const ref = super.peek(database, view, offset, length);
    if (database !== SYSTEM_DATABASE && !this.declared.has(this.slotAndHash)) {
      this.#recordUndeclared(view, offset, length);
    }
    return ref;
  }

  #recordUndeclared(view: DataView, offset: number, length: number): void {
    if (this.undeclaredBytes > UNDECLARED_BYTES_MAX || this.undeclared.has(this.slotAndHash))
      return;
    const key = new Uint8Array(view.buffer, view.byteOffset + offset, length);
    this.undeclared.set(this.slotAndHash, Uint8Array.from(key));
    this.undeclaredBytes += length + 1;
  }

  override size(database: number): number {
    this.wantsAll ||= !this.hasAll;
    return super.size(database);
  }

  override walk(database: number, from: ScanPosition, visit: KeyVisitor): void {
    this.wantsAll ||= !this.hasAll;
    super.walk(database, from, visit);
  }

  override randomKey(database: number, random1: number, random2: number, isFair?: boolean): Ref {
    this.wantsAll ||= !this.hasAll;
    return super.randomKey(database, random1, random2, isFair);
  }

  override flush(database: number): void {
    this.databaseChanges.push({ first: database, second: null });
    super.flush(database);
  }

  override swap(first: number, second: number): void {
    this.databaseChanges.push({ first, second });
    super.swap(first, second);
  }
}

/** Loads records with their original versions. */
class DeclaredKeyLoader extends RecordLoader {
  protected override adopt(db: StoredDatabase, ref: Ref): void {
    const { store } = this;
    // A key that is declared twice is also sent twice.
    if (store.locateKeyOf(db, ref) === 0) store.adopt(db, ref);
    else store.arena.retire(ref);
  }
}

/**
 * A small keyspace for one cross-shard operation. The caller loads the keys, runs the operation,
 * and then collects the changes for each shard.
 */
export class ScratchKeyspace {
  readonly #template: ShardKeyspace;
  #keyspace: DeclaredKeyspace;
  #loader: DeclaredKeyLoader;
  #writer: RecordWriter;
  #names: TxnKeyNames[] = [];
  /** A bit mask of the databases that contain or have contained keys. */
  #used = 0;

  /** @param template A keyspace of the same cluster, whose hash function is used. */
  constructor(template: ShardKeyspace) {
    this.#template = template;
    this.#keyspace = this.#make();
    this.#loader = new DeclaredKeyLoader(this.#keyspace.store);
    this.#writer = new RecordWriter(this.#keyspace.store);
  }

  #make(): DeclaredKeyspace {
    const { store } = this.#template;
    const hash = (view: DataView, offset: number, length: number): number =>
      store.hashOf(view, offset, length);
    const made = new DeclaredKeyspace({ seed0: 0, seed1: 0, hash });
    made.writeIndex = CHANGED;
    return made;
  }

  get keyspace(): ShardKeyspace {
    return this.#keyspace;
  }

  /** Whether the operation accessed an undeclared key, or needed all keys. */
  get usesUndeclared(): boolean {
    const { undeclared, wantsAll } = this.#keyspace;
    return wantsAll || undeclared.size > 0;
  }

  /** The undeclared keys. If there are many, only some are included. */
  get undeclared(): UndeclaredKeys {
    const { undeclared, wantsAll } = this.#keyspace;
    return { keys: [...undeclared.values()], wantsAll };
  }

  /** Declares that all keys of all shards are loaded, so the operation may scan them. */
  declareAllKeys(): void {
    this.#keyspace.hasAll = true;
  }

  /** Whether the operation has flushed or swapped databases. */
  get hasDatabaseChanges(): boolean {
    return this.#keyspace.databaseChanges.length > 0;
  }

  /** Loads the result of {@link TxnKeys.read}, and declares `names` as accessible. */
  add(names: TxnKeyNames, content: Uint8Array): void {
    const { declared, store } = this.#keyspace;
    const { view, offsets, lengths, keys } = names;
    for (let nameIndex = 0; nameIndex < keys; nameIndex++) {
      store.hashKey(view, offsets[nameIndex]!, lengths[nameIndex]!);
      declared.add(this.#keyspace.slotAndHash);
    }
    this.#names.push(names);
    if (content.length > 0) this.#loader.loadWhole(content);
    this.#markUsedDatabases();
  }

  /**
   * Updates the databases that `changesOf` searches. They must be the same on all replicas,
   * regardless of earlier operations in this keyspace.
   */
  #markUsedDatabases(): void {
    const { databases } = this.#keyspace.store;
    for (let number = 0; number < DATABASE_COUNT; number++) {
      if (databases[number]!.keys > 0) this.#used |= 1 << number;
    }
  }

  /** Returns the encoded changes to some of the keys. The result is empty if there are none. */
  changesOf(names: TxnKeyNames): Uint8Array {
    const { store, databaseChanges } = this.#keyspace;
    this.#markUsedDatabases();
    // A key that was removed before a swap reappears when the participant replays the swap.
    for (const { first, second } of databaseChanges)
      this.#used |= (1 << first) | (1 << (second ?? first));
    const records = new RecordChunkBuilder(store, this.#writer);
    const removed: RemovedKey[] = [];
    const { bytes, offsets, lengths, keys } = names;
    for (let nameIndex = 0; nameIndex < offsets.length; nameIndex++) {
      const used = nameIndex < keys ? this.#used : 1 << SYSTEM_DATABASE;
      records.selectName(names, nameIndex);
      for (let database = 0; used >>> database !== 0; database++) {
        if ((used & (1 << database)) === 0) continue;
        if (records.add(names, nameIndex, database, CHANGED)) continue;
        if (store.removals[store.slot] !== CHANGED) continue;
        const at = offsets[nameIndex]!;
        removed.push({ database, key: bytes.subarray(at, at + lengths[nameIndex]!) });
      }
    }
    const content = records.isEmpty ? NOTHING : records.write();
    return writeChanges({ databaseChanges, removed, content, lost: [] });
  }

  /** Empties the keyspace for the next operation. */
  clear(): void {
    const keyspace = this.#keyspace;
    const { store } = keyspace;
    const isLarge = store.arena.segments.touchedBytes > KEPT_BYTES_MAX;
    if (
      this.usesUndeclared ||
      isLarge ||
      store.nodes.hasTreesToFree ||
      keyspace.databaseChanges.length > 0
    ) {
      this.#keyspace = this.#make();
      this.#loader = new DeclaredKeyLoader(this.#keyspace.store);
      this.#writer = new RecordWriter(this.#keyspace.store);
    } else this.#empty();
    this.#names = [];
    this.#used = 0;
  }

  #empty(): void {
    const keyspace = this.#keyspace;
    const { store } = keyspace;
    const { databases, removals } = store;
    for (const { bytes, view, offsets, lengths } of this.#names) {
      for (let nameIndex = 0; nameIndex < offsets.length; nameIndex++) {
        store.hashKey(view, offsets[nameIndex]!, lengths[nameIndex]!);
        for (const db of databases) {
          if (db.keys === 0 || db.roots[store.slot] === 0) continue;
          const ref = store.locate(db, bytes, view, offsets[nameIndex]!, lengths[nameIndex]!);
          if (ref !== 0) store.removeRecord(db, ref);
        }
        removals[store.slot] = 0;
      }
    }
    store.freePending();
    keyspace.prefetch.reset();
    keyspace.declared.clear();
    keyspace.undeclared.clear();
    keyspace.undeclaredBytes = 0;
    keyspace.wantsAll = false;
    keyspace.hasAll = false;
  }
}
