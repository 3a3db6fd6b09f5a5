// The lock step of a cross-shard transaction. It freezes slots on every replica, so that commands
// can be evaluated there. See docs/internals/cross-shard-transactions.md.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { Keyspace } from "../../storage/keyspace-interface.ts";
import type { SlotLock } from "../../storage/ownership.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import { packSlots, unpackSlots } from "./migration-steps.ts";
import {
  afterTxnHeader,
  coordinatorOf,
  readTxnHeader,
  REJECTED_BIT,
  type TxnFlags,
  type TxnId,
  TxnStatus,
} from "./txn-format.ts";
import { preparedTxn } from "./txn-records.ts";
import {
  ALL_SLOTS,
  lockSlots,
  PREPARE_BYTES,
  prepareFlagsOf,
  prepareHeader,
  replyBytes,
  slotStatusOf,
} from "./txn-steps.ts";

/** A transaction's lock in one shard, as of its latest lock step. */
export interface HeldLock {
  readonly lockNumber: number;
  /** The Raft log index, the shard time and the version index of that step. */
  readonly index: number;
  readonly timeMs: number;
  readonly version: number;
  /** The slots that the shard owns, if all of them were requested. Otherwise empty. */
  readonly owned: readonly number[];
}

/**
 * The arguments are the header of a prepare step, and the slots. If the transaction already has a
 * lock in the shard, the step extends it.
 */
export const lockTxnCommand: DataCommand = internalCommand("server", {
  name: "kvorum.lock-txn",
  since: "0.5.0",
  arity: 3,
  flags: ["write"],
  summary: "Internal: locks slots for a cross-shard transaction.",
  complexity: "O(N) for N slots",
  apply: (context, args, reply) => replyBytes(reply, applyLock(context, args)),
});

/** Encodes the arguments of {@link lockTxnCommand}. The slots must be distinct. */
export function lockArguments(txn: TxnId, slots: readonly number[], flags: TxnFlags): Args {
  const head = prepareHeader({ ...txn, below: 0 }, coordinatorOf(txn), flags);
  return argsOfParts([head, packSlots(ascending(slots))]);
}

/** Decodes the reply to a lock step: the lock, or the status with which the step failed. */
export function readLockReply(reply: Uint8Array): HeldLock | number {
  if (reply[0] !== TxnStatus.done) return reply[0]!;
  const input = new ByteReader(reply, 1);
  const [lockNumber, index, timeMs, version] = [input.f64(), input.f64(), input.f64(), input.f64()];
  return { lockNumber, index, timeMs, version, owned: unpackSlots(input.rest()) };
}

/** Returns the slots that a lock step requests. */
export function slotsRequestedBy(args: Args): readonly number[] {
  return prepareFlagsOf(args).allSlots ? ALL_SLOTS : unpackSlots(args.bytesAt(2));
}

/**
 * Marks a lock step that avoids long locks so that it is rejected when it is applied. Returns false
 * for any other lock step.
 *
 * @param args They are modified in place, so they must point into the batch that becomes the entry.
 */
export function rejectAtLongLock(args: Args): boolean {
  if (!prepareFlagsOf(args).hasAllKeys) return false;
  args.bytes[afterTxnHeader(args) + 4]! |= REJECTED_BIT;
  return true;
}

/**
 * Returns the slots that a lock step adds to the lock of its transaction, or null if that has no
 * lock in the shard. A duplicate step adds none.
 */
export function slotsAddedBy(keyspace: Keyspace, args: Args): number[] | null {
  const lock = ownLockOf(keyspace, args);
  if (lock === undefined) return null;
  const held = new Set(lock.slots);
  return unpackSlots(args.bytesAt(2)).filter((slot) => !held.has(slot));
}

function ownLockOf(keyspace: Keyspace, args: Args): SlotLock | undefined {
  if (!keyspace.ownership.hasLocks) return undefined;
  const prepared = preparedTxn(keyspace, readTxnHeader(args, PREPARE_BYTES));
  return prepared === null ? undefined : keyspace.ownership.lockOf(prepared.lock);
}

function applyLock(context: CommandContext, args: Args): Uint8Array {
  const { keyspace } = context;
  const { ownership, txnKeys } = keyspace;
  const txn = readTxnHeader(args, PREPARE_BYTES);
  const { allSlots, isRejected } = prepareFlagsOf(args);
  const added = slotsAddedBy(keyspace, args);
  const slots = added ?? (allSlots ? [...ownership.slots] : unpackSlots(args.bytesAt(2)));
  if (added === null && slots.length === 0) return Uint8Array.of(TxnStatus.wrongShard);
  if (slots.length > 0) {
    const status = isRejected === true ? TxnStatus.locked : slotStatusOf(ownership, slots);
    if (status !== TxnStatus.done) return Uint8Array.of(status);
    if (added === null) lockSlots(txn, context, args, slots);
    else if (!injectedBugs.extensionLocksNothing) {
      const lock = ownLockOf(keyspace, args)!;
      txnKeys.unlock(lock);
      txnKeys.lock({ ...lock, slots: ascending([...lock.slots, ...added]) });
    }
  }
  const { lockNumber } = preparedTxn(keyspace, txn)!;
  return pack((out) => {
    out.u8(TxnStatus.done).f64(lockNumber);
    out.f64(context.index).f64(context.nowMs).f64(keyspace.writeVersion);
    if (allSlots) for (const slot of ownLockOf(keyspace, args)!.slots) out.u16(slot);
  });
}

function ascending(slots: readonly number[]): number[] {
  return slots.toSorted((left, right) => left - right);
}
