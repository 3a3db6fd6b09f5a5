// The records of open cross-shard transactions. A participant records its locks, and a coordinator
// keeps each participant's changes until all have confirmed them. The records are keys in the
// system database, so snapshots include them.
import { ByteReader, ByteWriter, pack } from "../../base/byte-cursor.ts";
import { viewOf } from "../../base/bytes.ts";
import { slotOf } from "../../base/slot.ts";
import { NO_EXPIRY, type Ref, SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";
import { isTxnLock } from "../../storage/ownership.ts";
import {
  isCoordinatorDriven,
  TXN_ID_BYTES,
  type TxnId,
  txnIdAt,
  type TxnOutcome,
  putTxnId,
} from "./txn-format.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { invariant } from "../../base/invariant.ts";

/**
 * The records of one kind. They share a hash tag, so scanning one slot finds them all. The tags are
 * stored names and must not change.
 */
class RecordSet {
  readonly #key: Buffer;
  readonly #view: DataView;
  readonly #idAt: number;
  readonly #slot: number;

  constructor(tag: string) {
    this.#key = Buffer.concat([Buffer.from(tag), new Uint8Array(TXN_ID_BYTES)]);
    this.#view = viewOf(this.#key);
    this.#idAt = tag.length;
    this.#slot = slotOf(this.#view, 0, this.#key.length);
  }

  find(keyspace: Keyspace, id: TxnId): Ref {
    this.#setId(id);
    return keyspace.peek(SYSTEM_DATABASE, this.#view, 0, this.#key.length);
  }

  put(keyspace: Keyspace, id: TxnId, value: Uint8Array): void {
    this.#setId(id);
    const [key, view, { length }] = [this.#key, viewOf(value), value];
    const database = SYSTEM_DATABASE;
    keyspace.putString(database, key, this.#view, 0, key.length, value, view, 0, length, NO_EXPIRY);
  }

  remove(keyspace: Keyspace, id: TxnId): boolean {
    this.#setId(id);
    return keyspace.remove(SYSTEM_DATABASE, this.#key, this.#view, 0, this.#key.length);
  }

  all<Item>(keyspace: Keyspace, read: (keyspace: Keyspace, ref: Ref, id: TxnId) => Item): Item[] {
    const found: Item[] = [];
    keyspace.slotMigrator.visit(SYSTEM_DATABASE, this.#slot, (ref) => {
      const at = keyspace.keyOffsetOf(ref);
      const isMatch =
        keyspace.keyLengthOf(ref) === this.#key.length &&
        this.#key.compare(keyspace.bytesOf(ref), at, at + this.#idAt, 0, this.#idAt) === 0;
      if (isMatch) found.push(read(keyspace, ref, txnIdAt(keyspace.viewOf(ref), at + this.#idAt)));
      return true;
    });
    return found;
  }

  /** Returns the index of the last entry that wrote or removed one of these records. */
  lastChange(keyspace: Keyspace): number {
    const versions = this.all(keyspace, (all, ref) => all.versionIndexOf(ref));
    return Math.max(keyspace.lastRemovalIndex(this.#slot), ...versions);
  }

  #setId(id: TxnId): void {
    putTxnId(new ByteWriter(this.#key, this.#idAt), id);
  }
}

const prepared: RecordSet = new RecordSet("{loans-given}");
const committed: RecordSet = new RecordSet("{loans-kept}");

/** A participant's record of a transaction that it has prepared and not yet finalized. */
export interface PreparedTxn extends TxnId {
  /** The ID of the lock in `SlotOwnership`. */
  readonly lock: number;
  /**
   * A number that no other lock of this shard has had. The coordinator's changes apply only if they
   * carry it. It is read as 0 for a transaction from below feature level 8.
   */
  readonly lockNumber: number;
  /** The coordinator shard, which runs the operation. */
  readonly coordinatorShard: number;
  /** The shard time of the prepare step. */
  readonly sinceMs: number;
}

/**
 * A coordinator's record of a committed transaction that some participant may not have finalized.
 */
export interface CommittedTxn extends TxnId {
  readonly sinceMs: number;
  readonly outcomes: readonly TxnOutcome[];
}

/** Returns the participant's record of a transaction, or null if it is not prepared here. */
export function preparedTxn(keyspace: Keyspace, txn: TxnId): PreparedTxn | null {
  const ref = prepared.find(keyspace, txn);
  return ref === 0 ? null : readPreparedRecord(keyspace, ref, txn);
}

/** Returns all transactions that this shard has prepared and not yet finalized. */
export function preparedTxns(keyspace: Keyspace): PreparedTxn[] {
  return prepared.all(keyspace, readPreparedRecord);
}

/** Like {@link preparedTxns}, but without slot migrations. */
export function openTxns(keyspace: Keyspace): PreparedTxn[] {
  if (!keyspace.ownership.hasLocks) return [];
  return preparedTxns(keyspace).filter(({ lock }) => isTxnLock(lock));
}

/**
 * Returns the index of the last step with which a cross-shard transaction changed anything in this
 * shard.
 */
export function lastTxnStep(keyspace: Keyspace): number {
  return Math.max(prepared.lastChange(keyspace), committed.lastChange(keyspace));
}

/** Records that this shard has prepared a transaction. */
export function recordPrepared(keyspace: Keyspace, txn: PreparedTxn): void {
  invariant(prepared.find(keyspace, txn) === 0, "a transaction has at most one lock in a shard");
  const value = pack((out) => {
    out.f64(txn.lock).f64(txn.sinceMs).u32(txn.coordinatorShard);
    // Below feature level 8, a record has no lock number. COMPAT(data 0.2.0)
    if (isCoordinatorDriven(txn)) out.f64(txn.lockNumber);
  });
  prepared.put(keyspace, txn, value);
}

/** Deletes the participant's record of a transaction that has been finalized. */
export function deletePrepared(keyspace: Keyspace, txn: TxnId): void {
  const wasRecorded = prepared.remove(keyspace, txn);
  invariant(wasRecorded, "only a prepared transaction is finalized");
}

/**
 * Returns the participants' changes from a transaction record. The result is empty if there is no
 * record.
 */
export function storedOutcomes(keyspace: Keyspace, txn: TxnId): readonly TxnOutcome[] {
  const ref = committed.find(keyspace, txn);
  return ref === 0 ? [] : readCommittedRecord(keyspace, ref, txn).outcomes;
}

/** Returns all transaction records that this shard has as a coordinator. */
export function committedTxns(keyspace: Keyspace): CommittedTxn[] {
  return committed.all(keyspace, readCommittedRecord);
}

/**
 * Stores a transaction record. `packed` has the participants' changes, encoded by
 * {@link packOutcomes}.
 */
export function storeOutcomes(
  keyspace: Keyspace,
  txn: TxnId,
  sinceMs: number,
  packed: Uint8Array,
): void {
  const value = pack((out) => out.f64(sinceMs).bytes(packed));
  committed.put(keyspace, txn, value);
}

/**
 * Deletes a transaction record after all participants have confirmed. Returns false if there is
 * none.
 */
export function deleteCommitted(keyspace: Keyspace, txn: TxnId): boolean {
  return committed.remove(keyspace, txn);
}

/** Concatenates the participants' changes, each preceded by its shard and length. */
export function packOutcomes(outcomes: readonly TxnOutcome[]): Uint8Array {
  return pack((out) => out.each(outcomes, ({ shard, changes }) => out.u32(shard).sized(changes)));
}

/** Decodes what {@link packOutcomes} wrote. */
export function unpackOutcomes(bytes: Uint8Array): TxnOutcome[] {
  return new ByteReader(bytes).toEnd((input) => ({ shard: input.u32(), changes: input.sized() }));
}

function readPreparedRecord(keyspace: Keyspace, ref: Ref, { owner, number }: TxnId): PreparedTxn {
  const input = new ByteReader(keyspace.bytesOf(ref), keyspace.valueOffsetOf(ref));
  const [lock, sinceMs, coordinatorShard] = [input.f64(), input.f64(), input.u32()];
  const lockNumber = isCoordinatorDriven({ owner, number }) ? input.f64() : 0;
  return { owner, number, lock, lockNumber, sinceMs, coordinatorShard };
}

function readCommittedRecord(keyspace: Keyspace, ref: Ref, { owner, number }: TxnId): CommittedTxn {
  // Copy the bytes, because the record may be removed or relocated before they are read.
  const value = keyspace.valueBytesOf(ref);
  const input = new ByteReader(new Uint8Array(value));
  return { owner, number, sinceMs: input.f64(), outcomes: unpackOutcomes(input.rest()) };
}

/** The key that marks a shard as ended. Its value is empty. */
const ENDED: Uint8Array = Buffer.from("{shard-ended}");
const VIEW: DataView = viewOf(ENDED);

/** Whether a shard has no slots, no locks and no changes that another shard still needs. */
export function isEmptyShard(keyspace: Keyspace): boolean {
  const { count, hasLocks } = keyspace.ownership;
  return count === 0 && !hasLocks && committedTxns(keyspace).length === 0;
}

/** Whether a shard has been shut down for removal. It then accepts no slots or transactions. */
export function hasEnded(keyspace: Keyspace): boolean {
  if (keyspace.ownership.count > 0 || injectedBugs.removedShardAcceptsSlots) return false;
  return keyspace.peek(SYSTEM_DATABASE, VIEW, 0, ENDED.length) !== 0;
}

/** Ends a shard if it is empty. Returns false if it is not. */
export function endShard(keyspace: Keyspace): boolean {
  if (!isEmptyShard(keyspace)) return false;
  keyspace.putString(SYSTEM_DATABASE, ENDED, VIEW, 0, ENDED.length, ENDED, VIEW, 0, 0, NO_EXPIRY);
  return true;
}

/** One record with an empty value for each abandoned shard. */
const abandoned: RecordSet = new RecordSet("{shards-abandoned}");

/** Records that no slot may migrate to or from a shard any more. */
export function recordAbandoned(keyspace: Keyspace, shard: number): void {
  abandoned.put(keyspace, { owner: shard, number: 0 }, new Uint8Array(0));
}

/** Whether {@link recordAbandoned} was applied here for a shard. */
export function isAbandoned(keyspace: Keyspace, shard: number): boolean {
  return abandoned.find(keyspace, { owner: shard, number: 0 }) !== 0;
}

/** One record with an empty value for each shard that was split off this one. */
const splitOff: RecordSet = new RecordSet("{shards-split-off}");

/** Records that a split has created a shard, so that no later split creates it again. */
export function recordSplitOff(keyspace: Keyspace, shard: number): void {
  splitOff.put(keyspace, { owner: shard, number: 0 }, new Uint8Array(0));
}

/** Returns the index of the entry that split a shard off this one, or 0 if there was none. */
export function splitIndexOf(keyspace: Keyspace, shard: number): number {
  const ref = splitOff.find(keyspace, { owner: shard, number: 0 });
  return ref === 0 ? 0 : keyspace.versionIndexOf(ref);
}

/** Whether {@link recordSplitOff} was applied here for a shard. */
export function isSplitOff(keyspace: Keyspace, shard: number): boolean {
  return splitOff.find(keyspace, { owner: shard, number: 0 }) !== 0;
}
