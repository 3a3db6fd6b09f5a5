// The checks and adjustments that a leader makes to the steps (logged operations) of cross-shard
// transactions and slot migrations before it proposes them. They depend on the leader's term and
// clock, so replicas cannot make them when they apply the entry.
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { Args } from "../../resp/args.ts";
import { CommandId } from "../ids.ts";
import { commitOffsets } from "./txn-commit.ts";
import {
  afterTxnHeader,
  type TxnId,
  REJECTED_BIT,
  type StepOffsets,
  termOf,
} from "./txn-format.ts";
import { importOffsets, unpackSlots } from "./migration-steps.ts";
import { decisionOffsets } from "./txn-decision.ts";
import { slotsRequestedBy } from "./txn-lock.ts";
import { slotsPreparedBy } from "./txn-steps.ts";

/** The state of the leader that proposes a step. */
export interface ProposingLeader {
  readonly term: number;
  /** The latest time that the leader accepts from other shards. */
  readonly latestMs: number;
}

/**
 * Whether an operation carries data from another shard, and so needs {@link checkBeforePropose}.
 */
export function comesFromOtherShard(commandId: number): boolean {
  const isCommit = commandId === CommandId.commitTxn || commandId === CommandId.commitParts;
  return isCommit || isFinalizeStep(commandId) || commandId === CommandId.importSlots;
}

/** Whether a step ends a transaction or migration in a participant, with values or with a part. */
export function isFinalizeStep(commandId: number): boolean {
  return commandId === CommandId.finalizeTxn || commandId === CommandId.runPart;
}

/**
 * Marks a commit as rejected if it was started in another term, and caps times that are too far
 * ahead.
 *
 * @param args They are modified in place, so they must point into the batch that becomes the entry.
 */
export function checkBeforePropose(commandId: number, args: Args, leader: ProposingLeader): void {
  const { times, decision } = offsetsOf(commandId, args);
  const { bytes, view } = args;
  for (const at of injectedBugs.clockSkewUnbounded ? [] : times) {
    if (view.getFloat64(at, true) > leader.latestMs) view.setFloat64(at, leader.latestMs, true);
  }
  if (decision !== null && isFromOtherTerm(decision.txn, leader))
    bytes[decision.flagsAt]! |= REJECTED_BIT;
}

function isFromOtherTerm(txn: TxnId, { term }: ProposingLeader): boolean {
  return termOf(txn) !== term && !injectedBugs.txnCommittedByOtherLeader;
}

function offsetsOf(commandId: number, args: Args): StepOffsets {
  if (isFinalizeStep(commandId)) return { times: [afterTxnHeader(args)], decision: null };
  if (commandId === CommandId.commitParts) return decisionOffsets(args);
  return commandId === CommandId.importSlots ? importOffsets(args) : commitOffsets(args);
}

/**
 * Whether an operation is a step of a slot migration, or of a cross-shard transaction other than
 * a commit with values. Of these steps, only those that acquire a lock wait for other locks.
 */
export function isSlotStep(commandId: number): boolean {
  if (commandId >= CommandId.lockTxn) return commandId <= CommandId.runPart;
  return commandId >= CommandId.lockSlots && commandId <= CommandId.cleanUpTxns;
}

/** Whether a step can change which slots a shard owns, or which of them are locked. */
export function changesSlots(commandId: number): boolean {
  const isMigrationStep = commandId >= CommandId.lockSlots && commandId <= CommandId.unlockSlots;
  const isTxnStep =
    commandId === CommandId.prepareTxn ||
    commandId === CommandId.lockTxn ||
    isFinalizeStep(commandId);
  return isMigrationStep || isTxnStep || commandId === CommandId.endShard;
}

/** Returns the slots that a step locks. */
export function slotsLockedBy(commandId: number, args: Args): readonly number[] {
  if (commandId === CommandId.prepareTxn) return slotsPreparedBy(args);
  if (commandId === CommandId.lockTxn) return slotsRequestedBy(args);
  return commandId === CommandId.lockSlots ? unpackSlots(args.bytesAt(2)) : [];
}

/** Returns the latest time that an operation carries from other shards, or 0 if it carries none. */
export function timeCarriedBy(commandId: number, args: Args): number {
  const times = comesFromOtherShard(commandId) ? offsetsOf(commandId, args).times : [];
  return Math.max(0, ...times.map((at) => args.view.getFloat64(at, true)));
}
