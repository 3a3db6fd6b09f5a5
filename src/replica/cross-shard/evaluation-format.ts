// The request with which a coordinator has a shard's leader evaluate commands, and its reply. The
// layouts are in docs/internals/cross-shard-transactions.md.
import { viewOf } from "../../base/bytes.ts";
import type { PinnedValues } from "../../commands/command.ts";
import {
  afterTxnHeader,
  allocateTxnHeader,
  packNames,
  readTxnHeader,
  TXN_HEADER_BYTES,
  type TxnId,
  unpackNames,
} from "../../commands/internal/txn-format.ts";
import type { HeldLock } from "../../commands/internal/txn-lock.ts";
import type { SeededOperation } from "../../commands/internal/txn-part.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { Evaluation } from "./evaluator.ts";

const REQUEST_BYTES = 25;
const CALL_BYTES = 5;
const FIRST_CALL = 3;
const IS_WANTED = 1;
const STARTS_OVER = 2;
const AHEAD_SHIFT = 2;
const NO_OPERATION = new Uint8Array(0);
const REPLY_HEAD_BYTES = 8;
const EVALUATION_HEAD_BYTES = 21;

/** One command of a request. */
export interface RequestedCall extends SeededOperation {
  /** False for a write that is only repeated because later commands depend on it. */
  readonly isWanted: boolean;
  /**
   * Before this command, the writes of the request from this index on are undone. An index above 0
   * needs the feature `evaluationUndo`.
   */
  readonly undoesFrom?: number | undefined;
  /** If N > 0, this last command is a `SCAN` that continues for 2^N pages. */
  readonly aheadBits?: number | undefined;
}

/** Commands that one shard evaluates in order. */
export interface EvaluationRequest {
  readonly txn: TxnId;
  /** Null if the transaction has no lock in the shard yet. */
  readonly lock: Pick<HeldLock, "index" | "lockNumber"> | null;
  readonly pinned: PinnedValues;
  readonly calls: readonly RequestedCall[];
}

/** The reply to an {@link EvaluationRequest}. */
export interface EvaluationReply {
  /** The memory that one entry of the shard may need. */
  readonly budgetBytes: number;
  /** The error with which the leader rejects writes that need more memory, or null. */
  readonly rejection: string | null;
  /** The results of the wanted commands. They end early after a failure, or if they are large. */
  readonly evaluations: readonly Evaluation[];
}

/** Encodes the arguments of `evaluateCommand`. */
export function evaluateArguments({ txn, lock, pinned, calls }: EvaluationRequest): Args {
  const head = allocateTxnHeader({ ...txn, below: lock?.lockNumber ?? 0 }, REQUEST_BYTES);
  head.setFloat64(TXN_HEADER_BYTES, lock?.index ?? 0, true);
  head.setFloat64(TXN_HEADER_BYTES + 8, pinned.timeMs, true);
  head.setFloat64(TXN_HEADER_BYTES + 16, pinned.workMax, true);
  head.setUint8(TXN_HEADER_BYTES + 24, pinned.semantics);
  const heads = Buffer.allocUnsafe(2 * calls.length * CALL_BYTES);
  const operations: Uint8Array[] = [];
  const add = (operation: Uint8Array, number: number, flags: number): void => {
    heads.writeUInt32LE(number, operations.length * CALL_BYTES);
    heads[operations.length * CALL_BYTES + 4] = flags;
    operations.push(operation);
  };
  for (const { operation, seed, isWanted, undoesFrom, aheadBits = 0 } of calls) {
    if (undoesFrom !== undefined && undoesFrom > 0) add(NO_OPERATION, undoesFrom, 0);
    const flags = (isWanted ? IS_WANTED : 0) | (undoesFrom === 0 ? STARTS_OVER : 0);
    add(operation, seed, flags | (aheadBits << AHEAD_SHIFT));
  }
  return argsOfParts([head, heads.subarray(0, operations.length * CALL_BYTES), ...operations]);
}

/** Decodes what {@link evaluateArguments} wrote. The result points into the arguments. */
export function readEvaluationRequest(args: Args): EvaluationRequest {
  const txn = readTxnHeader(args, REQUEST_BYTES);
  const [view, at] = [args.view, afterTxnHeader(args)];
  const calls: RequestedCall[] = [];
  for (let nth = 0, undoesFrom: number | undefined; nth < args.count - FIRST_CALL; nth++) {
    const headAt = args.offset(2) + nth * CALL_BYTES;
    const [number, flags] = [view.getUint32(headAt, true), view.getUint8(headAt + 4)];
    const operation = args.bytesAt(FIRST_CALL + nth);
    if (operation.length > 0) {
      calls.push({
        operation,
        seed: number,
        isWanted: (flags & IS_WANTED) !== 0,
        undoesFrom: (flags & STARTS_OVER) === 0 ? undoesFrom : 0,
        aheadBits: flags >> AHEAD_SHIFT || undefined,
      });
    }
    undoesFrom = operation.length === 0 ? number : undefined;
  }
  const lock = txn.below === 0 ? null : { lockNumber: txn.below, index: view.getFloat64(at, true) };
  const [timeMs, workMax] = [view.getFloat64(at + 8, true), view.getFloat64(at + 16, true)];
  return { txn, lock, pinned: { timeMs, workMax, semantics: view.getUint8(at + 24) }, calls };
}

/** Encodes the reply of `evaluateCommand`. */
export function packEvaluations({
  budgetBytes,
  rejection,
  evaluations,
}: EvaluationReply): Uint8Array {
  const packed = evaluations.map(({ status, reply, hits, missed, costBytes, work }) => {
    const start = packNames([reply], EVALUATION_HEAD_BYTES);
    const one = missed.length === 0 ? start : Buffer.concat([start, missed]);
    one.writeUInt8(status);
    one.writeUInt32LE(hits, 1);
    one.writeDoubleLE(costBytes, 5);
    one.writeDoubleLE(work, 13);
    return one;
  });
  const bytes = packNames([Buffer.from(rejection ?? ""), ...packed], REPLY_HEAD_BYTES);
  bytes.writeDoubleLE(budgetBytes);
  return bytes;
}

/** Decodes what {@link packEvaluations} wrote. */
export function readEvaluations(bytes: Uint8Array): EvaluationReply {
  const [rejection, ...packed] = unpackNames(bytes.subarray(REPLY_HEAD_BYTES));
  const evaluations = packed.map((one) => {
    const view = viewOf(one);
    const replyAt = EVALUATION_HEAD_BYTES + 4;
    const missedAt = replyAt + view.getUint32(EVALUATION_HEAD_BYTES, true);
    const [hits, costBytes] = [view.getUint32(1, true), view.getFloat64(5, true)];
    return {
      status: view.getUint8(0),
      reply: one.subarray(replyAt, missedAt),
      hits,
      missed: one.subarray(missedAt),
      costBytes,
      work: view.getFloat64(13, true),
    };
  });
  return {
    budgetBytes: viewOf(bytes).getFloat64(0, true),
    rejection: rejection!.length === 0 ? null : Buffer.from(rejection!).toString(),
    evaluations,
  };
}
