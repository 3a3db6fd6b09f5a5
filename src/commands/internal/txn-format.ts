// The types and the binary encoding of cross-shard transactions, in which participant shards send
// their keys to a coordinator shard. The layouts are in docs/internals/cross-shard-transactions.md.
import { ByteReader, type ByteWriter, pack } from "../../base/byte-cursor.ts";
import { DbError } from "../../base/errors.ts";
import type { TxnKeyNames, UndeclaredKeys } from "../../storage/txn-key-names.ts";
import { Args } from "../../resp/args.ts";
import type { KeySpecification } from "../command.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";

/** Identifies one cross-shard transaction or slot migration. */
export interface TxnId {
  /**
   * The owner of the ID. A negative value encodes the coordinator shard and its leader's term (see
   * {@link coordinatorTxnId}). Any other value identifies a gateway, the client's node
   * (`writer-identities.ts`), which drives the transaction below feature level 8.
   */
  readonly owner: number;
  /** Unique among the transactions of the same owner. Those of a gateway increase. */
  readonly number: number;
}

/**
 * The header with which a step (one logged operation of the protocol) identifies its transaction.
 */
export interface TxnHeader extends TxnId {
  /**
   * If the owner is a gateway, all its transactions below this number have finished. In a prepare
   * step from a coordinator, this is the latest time that the coordinator accepts from the
   * participant.
   */
  readonly below: number;
}

const TERMS = 2 ** 32;
/** With several shards and feature level 16, a coordinator adds this to its transaction numbers. */
export const JOINED_TXN_BASE: number = 2 ** 40;

/**
 * Whether the change feed delivers a transaction at its commit. The ID tells this, because all
 * shards must agree even while the level rises.
 */
export function isJoinedInFeed({ number }: Pick<TxnId, "number">): boolean {
  return number > JOINED_TXN_BASE;
}

/**
 * Returns the ID of a transaction that the coordinator's leader starts. No other leader ever uses
 * the same ID.
 */
export function coordinatorTxnId(coordinatorShard: number, term: number, number: number): TxnId {
  const owner = -(coordinatorShard * TERMS + term);
  invariant(
    term < TERMS && Number.isSafeInteger(owner),
    "a coordinator shard and a term fit in one safe integer",
  );
  return { owner, number };
}

/**
 * Whether the coordinator's leader started a transaction, rather than a gateway. See
 * {@link coordinatorTxnId}.
 */
export function isCoordinatorDriven({ owner }: TxnId): boolean {
  return owner < 0;
}

/** Returns the coordinator shard of a transaction for which {@link isCoordinatorDriven} is true. */
export function coordinatorOf({ owner }: TxnId): number {
  return Math.floor(-owner / TERMS);
}

/** Returns the starting term of a transaction for which {@link isCoordinatorDriven} is true. */
export function termOf({ owner }: TxnId): number {
  return -owner % TERMS;
}

/** The encoded size of a {@link TxnId}. */
export const TXN_ID_BYTES = 16;
/** The size of the lock number that precedes a participant's prepared keys and its changes. */
export const LOCK_NUMBER_BYTES = 8;

/** Encodes a {@link TxnId}. */
export function putTxnId(out: ByteWriter, { owner, number }: TxnId): ByteWriter {
  return out.f64(owner).f64(number);
}

/** Decodes a {@link TxnId}. */
export function txnIdAt(view: DataView, at: number): TxnId {
  return { owner: view.getFloat64(at, true), number: view.getFloat64(at + 8, true) };
}

/** Prefixes bytes with the number of the lock to which they belong. */
export function withLockNumber(lockNumber: number, bytes: Uint8Array): Uint8Array {
  return pack((out) => out.f64(lockNumber).bytes(bytes));
}

/** The byte offsets of the fields that a leader checks in a step before it proposes the step. */
export interface StepOffsets {
  /** The offsets of the times that other shards have reported. */
  readonly times: readonly number[];
  /** Set if the step commits a transaction that a coordinator's leader started. */
  readonly decision: { readonly txn: TxnId; readonly flagsAt: number } | null;
}

/** The first byte of a step's reply. All values are below 32, so none can start a RESP reply. */
export const TxnStatus = {
  /** The step has been applied. */
  done: 1,
  /** The transaction has finished or was aborted. If it has not committed, it never will. */
  finished: 2,
  /** A slot is not in the shard to which the gateway routed it. */
  wrongShard: 3,
  /** A slot is locked by another transaction or migration. */
  locked: 4,
  /** The keys exceed the size limit of the transaction: `txnPrepareBytesMax`, or its budget. */
  tooLarge: 5,
  /** The operation uses keys that were not prepared. */
  undeclared: 6,
  /** Keys have changed since they were read. */
  changed: 8,
  /** The operation flushes or swaps databases, so all shards must lock all their slots. */
  needsAllSlots: 7,
  /** The transaction has committed or was rejected, but the stored outcome has been discarded. */
  outcomeUnknown: 9,
  /** The replies of a pipeline follow. See pipeline-reply.ts. */
  pipeline: 10,
} as const;

const STATUS_MAX = 0x1f;

/** Whether bytes start with a {@link TxnStatus} instead of a RESP reply. */
export function isStatus(reply: Uint8Array): boolean {
  return reply[0]! <= STATUS_MAX;
}

/** The encoded size of a {@link TxnHeader}. */
export const TXN_HEADER_BYTES = 24;
const NAME_HEAD_BYTES = 4;
/** The minimum size of a record, excluding its key. */
const RECORD_BYTES = 32;
const NO_BYTES = Buffer.alloc(0);

/** The options that apply to a transaction in all its shards. */
export interface TxnFlags {
  /** All slots of all shards are locked, regardless of the keys. */
  readonly allSlots: boolean;
  /** The operation does not read values. */
  readonly keysOnly: boolean;
  /**
   * The operation scans all keys, so every shard sends all its keys. For a lock step, see
   * `rejectAtLongLock`.
   */
  readonly hasAllKeys: boolean;
  /** The prepare step does not wait for locks, because other shards are prepared concurrently. */
  readonly noWait: boolean;
  /** The leader marked the step as rejected before proposing it. */
  readonly isRejected?: boolean;
  /** A lower limit on the size of the records, from {@link budgetCodeOf}. 0 means none. */
  readonly budgetCode?: number;
}

/** The position of a budget code in a byte of flags. It takes the three highest bits. */
export const BUDGET_SHIFT = 5;
const BUDGET_CODE_MAX = 7;
const BUDGET_UNIT_BYTES = 128;

/** Returns the code of the nearest budget. Budgets grow by factors of 4 from 512 bytes to 2 MiB. */
export function budgetCodeOf(bytes: number): number {
  const code = Math.round(Math.log2(bytes / BUDGET_UNIT_BYTES) / 2);
  return Math.min(BUDGET_CODE_MAX, Math.max(1, code));
}

/** Returns the maximum size of the records that a transaction with this budget may fetch. */
export function recordBytesMax(budgetCode: number = 0): number {
  const budget = budgetCode === 0 ? Infinity : BUDGET_UNIT_BYTES * 4 ** budgetCode;
  return Math.min(budget, limits.txnPrepareBytesMax);
}

export const NO_FLAGS: TxnFlags = {
  allSlots: false,
  keysOnly: false,
  hasAllKeys: false,
  noWait: false,
};
/**
 * The bit for `isRejected`. The leader sets it before it proposes a `noWait` prepare step that
 * would have to wait, or a commit step that was started in another term.
 */
export const REJECTED_BIT = 16;

/** Encodes the flags in one byte. */
export function flagBits(flags: TxnFlags): number {
  const { allSlots, keysOnly, hasAllKeys, noWait, isRejected, budgetCode = 0 } = flags;
  const what = (allSlots ? 1 : 0) | (keysOnly ? 2 : 0) | (hasAllKeys ? 4 : 0);
  return (
    what |
    (noWait ? 8 : 0) |
    (isRejected === true ? REJECTED_BIT : 0) |
    (budgetCode << BUDGET_SHIFT)
  );
}

/** Decodes what {@link flagBits} returned. */
export function flagsFrom(bits: number): TxnFlags {
  return {
    allSlots: (bits & 1) !== 0,
    keysOnly: (bits & 2) !== 0,
    hasAllKeys: (bits & 4) !== 0,
    noWait: (bits & 8) !== 0,
    isRejected: (bits & REJECTED_BIT) !== 0,
    budgetCode: bits >> BUDGET_SHIFT,
  };
}

/** The names that a transaction needs from one shard, before they are encoded. */
export interface NamesToPrepare {
  readonly keys: readonly Uint8Array[];
  /** Names in the system database. */
  readonly system: readonly Uint8Array[];
}

/** A participant's reply to the prepare step. */
export interface PreparedKeys {
  /** The participant's shard time. */
  readonly timeMs: number;
  /** The number of slots that the participant has locked. */
  readonly slots: number;
  readonly content: Uint8Array;
}

/** One participant's contribution to a commit step. */
export interface TxnPart extends PreparedKeys {
  readonly shard: number;
  readonly names: NamesToPrepare;
}

/** The changes that one participant must apply when it finalizes. */
export interface TxnOutcome {
  readonly shard: number;
  readonly changes: Uint8Array;
}

/**
 * The argument of a commit step that gives the number of the coordinator's keys, which follow it.
 */
export const COMMIT_KEY_COUNT_AT = 3;
/**
 * The keys of a commit step. It covers only the coordinator's keys, because the others are in other
 * shards.
 */
export const COMMIT_KEYS: KeySpecification = {
  first: 0,
  last: 0,
  step: 0,
  countAt: COMMIT_KEY_COUNT_AT,
};

/** Encodes an argument that starts with a transaction header. `writeMore` writes the rest. */
export function packTxnHeader(txn: TxnHeader, writeMore?: (out: ByteWriter) => unknown): Buffer {
  return pack((out) => {
    putTxnId(out, txn).f64(txn.below);
    writeMore?.(out);
  });
}

/** Decodes the transaction header in argument 1. Exactly `moreBytes` must follow it. */
export function readTxnHeader(args: Args, moreBytes: number): TxnHeader {
  if (args.length(1) !== TXN_HEADER_BYTES + moreBytes) throw corrupt("invalid header");
  const [view, at] = [args.view, args.offset(1)];
  return {
    owner: view.getFloat64(at, true),
    number: view.getFloat64(at + 8, true),
    below: view.getFloat64(at + 16, true),
  };
}

/** Returns the offset in `args.bytes` of the data after the transaction header in argument 1. */
export function afterTxnHeader(args: Args): number {
  return args.offset(1) + TXN_HEADER_BYTES;
}

/** Writes names, each preceded by its length. */
export function putNames(out: ByteWriter, names: readonly Uint8Array[]): void {
  for (const name of names) out.sized(name);
}

/** Encodes names with {@link putNames}. */
export function packNames(names: readonly Uint8Array[]): Buffer {
  return names.length === 0 ? NO_BYTES : pack((out) => putNames(out, names));
}

/** Decodes what {@link packNames} wrote. */
export function unpackNames(bytes: Uint8Array): Uint8Array[] {
  return bytes.length === 0 ? [] : new ByteReader(bytes).toEnd((input) => input.sized());
}

/** Adds a copy of a key to a map that is indexed by the key's text, unless it is already there. */
export function addKey(keys: Map<string, Uint8Array>, key: Uint8Array): void {
  const text = Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
  if (!keys.has(text)) keys.set(text, Buffer.from(key));
}

/** Names as byte ranges within the arguments of a step. Keys must be added before system names. */
export class NameRanges implements TxnKeyNames {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly offsets: number[] = [];
  readonly lengths: number[] = [];
  keys = 0;

  constructor({ bytes, view }: Args) {
    this.bytes = bytes;
    this.view = view;
  }

  addKey(offset: number, length: number): void {
    this.offsets.push(offset);
    this.lengths.push(length);
    this.keys++;
  }

  /** Adds a name in the system database. Call it only after all keys have been added. */
  addSystem(offset: number, length: number): void {
    this.offsets.push(offset);
    this.lengths.push(length);
  }

  /** Adds the names that {@link packNames} wrote, as keys or as system names. */
  addPacked(from: number, end: number, areKeys: boolean): void {
    for (let at = from; at < end;) {
      const nameAt = at + NAME_HEAD_BYTES;
      const length = nameAt > end ? Infinity : this.view.getUint32(at, true);
      at = nameAt + length;
      if (at > end) throw corrupt("names");
      this.offsets.push(nameAt);
      this.lengths.push(length);
      if (areKeys) this.keys++;
    }
  }
}

/** Returns the error for a transaction step in a log entry that this release cannot decode. */
export function corrupt(what: string): DbError {
  return new DbError(
    "BAD_ENTRY",
    `a cross-shard transaction in a Raft log entry is corrupt: ${what}`,
  );
}

/**
 * Encodes the keys that an operation used without declaring them. The operation had no effect, and
 * is retried with these keys. The result starts with a status byte, so no RESP reply can be
 * mistaken for it.
 */
export function packUndeclared({ keys, wantsAll }: UndeclaredKeys): Uint8Array {
  return Buffer.concat([Uint8Array.of(TxnStatus.undeclared, wantsAll ? 1 : 0), packNames(keys)]);
}

/** Decodes what {@link packUndeclared} returned. Returns null for any other reply. */
export function readUndeclared(bytes: Uint8Array): UndeclaredKeys | null {
  if (bytes[0] !== TxnStatus.undeclared) return null;
  return { keys: unpackNames(bytes.subarray(2)), wantsAll: bytes[1] === 1 };
}

/**
 * Returns `names` extended with all keys of the shard, or null if they are too large for a
 * transaction.
 */
export function withAllNames(keyspace: Keyspace, names: TxnKeyNames): NameRanges | null {
  const { bytes, offsets, lengths } = names;
  const given = offsets.map((at, position) => bytes.subarray(at, at + lengths[position]!));
  const keys = new Map<string, Uint8Array>();
  for (const key of given.slice(0, names.keys)) addKey(keys, key);
  let budget = limits.txnPrepareBytesMax;
  for (let database = 0; database < DATABASE_COUNT; database++) {
    if (budget <= 0 || keyspace.size(database) * RECORD_BYTES > budget) return null;
    keyspace.walk(database, { slot: 0, hash: 0 }, (ref) => {
      const length = keyspace.keyLengthOf(ref);
      addKey(keys, keyspace.keyOf(ref));
      budget -= RECORD_BYTES + length;
      return budget > 0;
    });
  }
  if (budget <= 0) return null;
  const args = argsOfParts([...keys.values(), ...given.slice(names.keys)]);
  const all = new NameRanges(args);
  for (let index = 1; index <= keys.size; index++)
    all.addKey(args.offset(index), args.length(index));
  for (let index = keys.size + 1; index < args.count; index++) {
    all.addSystem(args.offset(index), args.length(index));
  }
  return all;
}

/** Prefixes prepared records with the names of their keys, for a shard that sends all its keys. */
export function prependNames(
  { bytes, offsets, lengths, keys }: TxnKeyNames,
  content: Uint8Array,
): Buffer {
  const names = Array.from({ length: keys }, (_, position) => {
    const at = offsets[position]!;
    return bytes.subarray(at, at + lengths[position]!);
  });
  const packed = packNames(names);
  return pack((out) => out.sized(packed).bytes(content));
}

/** Splits what {@link prependNames} returned into keys and records. */
export function splitNames(prepared: Uint8Array): { keys: Uint8Array[]; content: Uint8Array } {
  const input = new ByteReader(prepared);
  return { keys: unpackNames(input.sized()), content: input.rest() };
}
