// The sending side of a transfer between disk engines. It takes leaves from a snapshot's scan,
// reads them from the value log in batches, and yields their entries as a stream of bytes. Nothing
// is loaded into the tables. The format is in docs/internals/snapshot-format.md.
import { Buffer } from "node:buffer";
import { limits } from "../../base/limits/limits.ts";
import { slotOf } from "../../base/slot.ts";
import type { Ref } from "../keyspace.ts";
import type { Pin } from "../snapshots/pins.ts";
import type { KeyspaceStore } from "../store.ts";
import { OutgoingBatch } from "./outgoing-batch.ts";
import { captureLeaf, captureRecords } from "./outgoing-leaf.ts";

/** One batch is read while the previous one is sent. */
const BATCHES_MAX = 2;
/** The bytes that are copied from memory per step of the scan, which takes about a millisecond. */
const STEP_BYTES = 256 * 1024;

/** A batch that is being read or sent. */
interface StartedBatch {
  readonly batch: OutgoingBatch;
  readonly read: Promise<void>;
  readonly pieces: AsyncGenerator<Buffer>;
}

export class LeafExporter {
  /** The number of records in the batches that have been sent. */
  records = 0;
  readonly #store: KeyspaceStore;
  readonly #pin: Pin;
  /** The batch that the scan is filling, and its `copiedBytes` when the current step began. */
  #open: OutgoingBatch;
  #stepFrom = 0;
  readonly #started: StartedBatch[] = [];
  /** The bytes that are ready to be sent. */
  #ready: Buffer = Buffer.alloc(0);
  #pulling: Promise<void> | null = null;
  #failure: { readonly error: unknown } | null = null;

  constructor(store: KeyspaceStore, pin: Pin) {
    this.#store = store;
    this.#pin = pin;
    this.#open = new OutgoingBatch(store, pin);
  }

  /** Whether the scan must end its current step. */
  get isFull(): boolean {
    const { bytes, copiedBytes } = this.#open;
    return bytes >= limits.transferBatchBytes || copiedBytes - this.#stepFrom >= STEP_BYTES;
  }

  /** Whether all leaves that the scan has added have been sent. */
  get isDrained(): boolean {
    return this.#open.bytes === 0 && this.#started.length === 0;
  }

  /** Whether the scan should continue before more bytes are taken. */
  get wantsLeaves(): boolean {
    const isScanning = this.#pin.at < this.#pin.databases.length;
    if (isScanning || this.#pin.beforeImages.length > 0 || this.#pin.partial !== 0)
      return this.#started.length < BATCHES_MAX;
    return this.#started.length === 0;
  }

  /**
   * Adds the pinned records of the leaf at the pin's position. Returns false if the caller must
   * send them as separate records.
   */
  addLeaf(leaf: number): boolean {
    const { at, databases, numbers, slot, hash, index } = this.#pin;
    const where = { position: { db: databases[at]!, slot, hash }, database: numbers[at]! };
    const captured = captureLeaf(this.#store, leaf, index, where);
    if (captured !== null && captured.count > 0) this.#open.add(captured);
    return captured !== null;
  }

  /** Adds a single record whose value is only on disk. */
  addRecord(ref: Ref, database: number): void {
    const store = this.#store;
    const { arena } = store;
    const [view, keyAt, length] = [
      arena.views[ref >>> 16]!,
      arena.keyOffset(ref),
      arena.keyLength(ref),
    ];
    const [slot, hash] = [slotOf(view, keyAt, length), store.hashOf(view, keyAt, length) | 0];
    const records = { slot, depth: 0, prefix: 0, refs: [ref], hashes: [hash], locations: [] };
    const position = { db: store.byId[arena.databaseOf(ref)]!, slot, hash: hash >>> 0 };
    this.#open.add(captureRecords(store, records, { position, database, isWhole: false }));
  }

  /** Ends a step of the scan, and starts to read the batch if it is full or the last one. */
  endStep(): void {
    const batch = this.#open;
    const isLast = this.#pin.at === this.#pin.databases.length;
    if (batch.bytes >= (isLast ? 1 : limits.transferBatchBytes)) {
      const read = batch.read();
      // Avoid an unhandled rejection if the read fails before it is awaited.
      void Promise.allSettled([read]);
      this.#started.push({ batch, read, pieces: batch.pieces() });
      this.#open = new OutgoingBatch(this.#store, this.#pin);
    }
    this.#stepFrom = this.#open.copiedBytes;
  }

  /** Waits until there are bytes to take, or the scan can continue. Returns null if that is so. */
  prepare(): Promise<void> | null {
    if (this.#pulling !== null) return this.#pulling;
    if (this.wantsLeaves || this.#ready.length > 0 || this.#failure !== null) return null;
    return (this.#pulling = this.#pull());
  }

  async #pull(): Promise<void> {
    try {
      do {
        const { batch, read, pieces } = this.#started[0]!;
        await read;
        const { done, value } = await pieces.next();
        if (this.#pin.isReleased) break;
        if (done === true) {
          this.records += batch.records;
          batch.release();
          this.#started.shift();
        } else this.#ready = value;
      } while (this.#ready.length === 0 && !this.wantsLeaves);
    } catch (error) {
      this.#failure = { error };
    }
    this.#pulling = null;
  }

  /**
   * Copies the next bytes of the stream, and returns their number. It is 0 if the scan is due.
   *
   * @throws DbError `VALUE_CORRUPT` if an entry is corrupt and was not repaired in time.
   */
  take(target: Uint8Array): number {
    if (this.#failure !== null) throw this.#failure.error;
    if (this.wantsLeaves) return 0;
    const length = this.#ready.copy(target);
    this.#ready = this.#ready.subarray(length);
    return length;
  }

  /** Lets go of the files that the remaining batches need. */
  release(): void {
    this.#open.release();
    for (const { batch } of this.#started) batch.release();
  }
}
