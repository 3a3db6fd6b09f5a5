// The request with which a coordinator has a shard's leader evaluate commands, and its reply. The
// layouts are in docs/internals/cross-shard-transactions.md.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import type { PinnedValues } from "../../commands/command.ts";
import {
  afterTxnHeader,
  readTxnHeader,
  type TxnId,
  unpackNames,
  packTxnHeader,
  putNames,
} from "../../commands/internal/txn-format.ts";
import type { HeldLock } from "../../commands/internal/txn-lock.ts";
import type { SeededOperation } from "../../commands/internal/txn-part.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { Evaluation } from "./evaluator.ts";

const REQUEST_BYTES = 25;
const FIRST_CALL = 3;
const IS_WANTED = 1;
const STARTS_OVER = 2;
const AHEAD_SHIFT = 2;
const NO_OPERATION = new Uint8Array(0);

/** One command of a request. */
export interface RequestedCall extends SeededOperation {
  /** False for a write that is only repeated because later commands depend on it. */
  readonly isWanted: boolean;
  /** Before this command, the writes of the request from this index on are undone. */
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
  const head = packTxnHeader({ ...txn, below: lock?.lockNumber ?? 0 }, (out) => {
    out.f64(lock?.index ?? 0);
    out.f64(pinned.timeMs).f64(pinned.workMax).u8(pinned.semantics);
  });
  const sent: [operation: Uint8Array, number: number, flags: number][] = [];
  for (const { operation, seed, isWanted, undoesFrom, aheadBits = 0 } of calls) {
    if (undoesFrom !== undefined && undoesFrom > 0) sent.push([NO_OPERATION, undoesFrom, 0]);
    const flags = (isWanted ? IS_WANTED : 0) | (undoesFrom === 0 ? STARTS_OVER : 0);
    sent.push([operation, seed, flags | (aheadBits << AHEAD_SHIFT)]);
  }
  const heads = pack((out) => out.each(sent, ([, number, flags]) => out.u32(number).u8(flags)));
  return argsOfParts([head, heads, ...sent.map(([operation]) => operation)]);
}

/** Decodes what {@link evaluateArguments} wrote. The result points into the arguments. */
export function readEvaluationRequest(args: Args): EvaluationRequest {
  const txn = readTxnHeader(args, REQUEST_BYTES);
  const heads = new ByteReader(args.bytes, args.offset(2));
  const calls: RequestedCall[] = [];
  for (let nth = 0, undoesFrom: number | undefined; nth < args.count - FIRST_CALL; nth++) {
    const [number, flags] = [heads.u32(), heads.u8()];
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
  const head = new ByteReader(args.bytes, afterTxnHeader(args));
  const lock = { lockNumber: txn.below, index: head.f64() };
  const pinned = { timeMs: head.f64(), workMax: head.f64(), semantics: head.u8() };
  return { txn, lock: txn.below === 0 ? null : lock, pinned, calls };
}

/** Encodes the reply of `evaluateCommand`. */
export function packEvaluations({
  budgetBytes,
  rejection,
  evaluations,
}: EvaluationReply): Uint8Array {
  const packed = evaluations.map(({ status, reply, hits, missed, costBytes, work }) =>
    pack((out) => out.u8(status).u32(hits).f64(costBytes).f64(work).sized(reply).bytes(missed)),
  );
  const parts = [Buffer.from(rejection ?? ""), ...packed];
  return pack((out) => putNames(out.f64(budgetBytes), parts));
}

/** Decodes what {@link packEvaluations} wrote. */
export function readEvaluations(bytes: Uint8Array): EvaluationReply {
  const input = new ByteReader(bytes);
  const budgetBytes = input.f64();
  const [text, ...packed] = unpackNames(input.rest());
  const evaluations = packed.map((part) => {
    const one = new ByteReader(part);
    const [status, hits, costBytes, work] = [one.u8(), one.u32(), one.f64(), one.f64()];
    return { status, reply: one.sized(), hits, missed: one.rest(), costBytes, work };
  });
  const rejection = text!.length === 0 ? null : Buffer.from(text!).toString();
  return { budgetBytes, rejection, evaluations };
}
