// A ring buffer of records as they were before recent writes, shared by all shards of a node. It
// serves repair requests: a replica often finds corruption only when a write needs the data, and by
// then the other replicas have applied that write.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { isPaged } from "../collections/tree-roots.ts";
import type { Ref } from "../keyspace.ts";
import { FIELD_BYTES } from "../records/record.ts";
import { RecordWriter, STARTED } from "../snapshots/record-writer.ts";
import type { KeyspaceStore } from "../store.ts";
import { hasLocation } from "./leaf-image.ts";
import type { RepairRequest } from "./entry-repair.ts";

const BLOCK_BYTES = 256 * 1024;
/**
 * A longer value is retained only if it is in the value log, in which case its location is stored.
 */
const ITEM_BYTES_MAX = 64 * 1024;
/**
 * A record that was written less than this long ago is not retained, because it is unlikely to be
 * only on disk at any replica.
 */
const SETTLED_MS = 1_000;

/** The offsets in the header before each record. The record itself is encoded as in a snapshot. */
const OWNER_AT = 0;
const LENGTH_AT = 4;
const HASH_AT = 8;
const SLOT_AT = 12;
const DATABASE_AT = 14;
const APPLIED_AT = 16;
const HEAD_BYTES = 24;

interface RingBlock {
  readonly bytes: Buffer;
  readonly view: DataView;
  length: number;
}

/** The state for one keyspace. */
interface KeyspaceState {
  readonly number: number;
  readonly writer: RecordWriter;
  /** The version of the last applied log entry, and the time at which the next entry started. */
  applied: number;
  appliedMs: number;
  /** Records up to version `settled` are retained. At `nextMs`, that limit advances to `next`. */
  settled: number;
  next: number;
  nextMs: number;
}

export class ReplacedRecords {
  /** The blocks of the ring, oldest first. */
  readonly #blocks: RingBlock[] = [];
  readonly #owners = new WeakMap<KeyspaceStore, KeyspaceState>();
  #ownerCount = 0;

  /**
   * Prepares for applying a log entry.
   *
   * @param applied The version of the previous entry.
   * @returns A function to call with each record that the entry may change, right after its lookup.
   */
  beginEntry(
    store: KeyspaceStore,
    applied: number,
    nowMs: number,
  ): (database: number, ref: Ref) => void {
    const owner = this.#ownerOf(store);
    if (nowMs >= owner.nextMs) {
      owner.settled = nowMs - owner.appliedMs >= SETTLED_MS ? applied : owner.next;
      owner.next = applied;
      owner.nextMs = nowMs + SETTLED_MS;
    }
    owner.applied = applied;
    owner.appliedMs = nowMs;
    return (database, ref) => {
      if (store.arena.versionIndex(ref) <= owner.settled) this.#keep(store, owner, database, ref);
    };
  }

  #ownerOf(store: KeyspaceStore): KeyspaceState {
    let owner = this.#owners.get(store);
    if (owner === undefined) {
      const times = { appliedMs: -Infinity, nextMs: -Infinity };
      const writer = new RecordWriter(store, true);
      owner = { number: ++this.#ownerCount, writer, applied: 0, settled: 0, next: 0, ...times };
      this.#owners.set(store, owner);
    }
    return owner;
  }

  #keep(
    store: KeyspaceStore,
    { number, writer, applied }: KeyspaceState,
    database: number,
    ref: Ref,
  ): void {
    // Pages are repaired individually.
    if (isPaged(store.arena, ref)) return;
    const isLogged = hasLocation(store.arena, ref);
    const length = isLogged ? writer.keyOnlyBytesOf(ref) + FIELD_BYTES : writer.bytesOf(ref);
    const block = length > ITEM_BYTES_MAX ? null : this.#blockFor(HEAD_BYTES + length);
    if (block === null) return;
    const { bytes, view, length: at } = block;
    view.setUint32(at + OWNER_AT, number, true);
    view.setUint32(at + LENGTH_AT, length, true);
    view.setUint32(at + HASH_AT, store.keyHash, true);
    view.setUint16(at + SLOT_AT, store.slot, true);
    view.setUint16(at + DATABASE_AT, database, true);
    view.setFloat64(at + APPLIED_AT, applied, true);
    writer.target = bytes;
    writer.view = view;
    writer.at = at + HEAD_BYTES;
    if (writer.write(ref, database) === STARTED) writer.writePiece(ref);
    block.length = writer.at;
  }

  #blockFor(length: number): RingBlock | null {
    const blocks = this.#blocks;
    const last = blocks.at(-1);
    // Leave a spare byte, because a tree item is started only if part of its data fits.
    if (last !== undefined && last.length + length < BLOCK_BYTES) return last;
    const isFull = (blocks.length + 1) * BLOCK_BYTES > limits.replacedRecordBytesMax;
    const bytes = isFull ? blocks.shift()?.bytes : Buffer.allocUnsafeSlow(BLOCK_BYTES);
    if (bytes === undefined) return null;
    blocks.push({ bytes, view: viewOf(bytes), length: 0 });
    return blocks.at(-1)!;
  }

  /**
   * Returns the items of retained records in the requested range that were current at or after the
   * requester's version. A key may occur several times. The result is valid until the next record
   * is retained. This scans the whole buffer.
   */
  itemsOf(store: KeyspaceStore, wanted: RepairRequest): Uint8Array[] {
    const { database, slot, hashFrom, hashEnd, requesterVersion } = wanted;
    const owner = this.#owners.get(store)?.number;
    const items: Uint8Array[] = [];
    for (const { bytes, view, length } of this.#blocks) {
      for (let at = 0, end = 0; at < length; at = end) {
        end = at + HEAD_BYTES + view.getUint32(at + LENGTH_AT, true);
        if (view.getUint16(at + SLOT_AT, true) !== slot) continue;
        const hash = view.getUint32(at + HASH_AT, true);
        const isWanted =
          hash >= hashFrom &&
          hash < hashEnd &&
          view.getUint32(at + OWNER_AT, true) === owner &&
          view.getUint16(at + DATABASE_AT, true) === database &&
          view.getFloat64(at + APPLIED_AT, true) >= requesterVersion;
        if (isWanted) items.push(bytes.subarray(at + HEAD_BYTES, end));
      }
    }
    return items;
  }
}
