// Scripts on keys of several shards: they run on a workbench with all keys that the operation
// names, and what they have done stands in the log as any other operation on lent keys.
import { argsOfParts } from "../../resp/argument-words.ts";
import { CommandId } from "../../commands/ids.ts";
import {
  borrowCommand,
  layOut,
  readBorrowed,
  readBorrowedAt,
  timeOf,
} from "../../commands/log/borrow.ts";
import { addKey, behindLoan } from "../../commands/log/loan-format.ts";
import { visitSlotsOfEncoded } from "../../commands/log/operation-keys.ts";
import {
  decodeOperation,
  encodeOperation,
  OperationBuffer,
  operationCommandId,
  operationDatabase,
  type OperationOrigin,
} from "../../commands/log/operation.ts";
import type { Strays } from "../../keyspace/loans.ts";
import { Args } from "../../resp/args.ts";
import { NullReply } from "../../resp/reply.ts";
import { ApplyContext } from "../apply/apply-context.ts";
import type { Effects } from "./effects.ts";
import type { WorkingContexts } from "./script-runner.ts";

const nothing = new NullReply();

/** An operation with scripts, and where it is to run. */
export interface InnerOperation {
  readonly id: number;
  readonly args: Args;
  readonly database: number;
  readonly protocol: number;
  readonly contexts: WorkingContexts;
}

/**
 * Runs an operation over shards that has scripts in it, and adds one that does the same.
 *
 * @param args Of `scriptedBorrowCommand`.
 * @param runInner Runs its own operation, and writes what comes of that; false: it was ended, and
 *   nothing that was written here will be used.
 * @returns The keys that it used and that were not lent: then it must leave no trace.
 */
export function runBorrowed(
  outer: WorkingContexts,
  args: Args,
  effects: Effects,
  done: OperationBuffer,
  runInner: (inner: InnerOperation, into: OperationBuffer) => boolean,
): Strays | null {
  const { writing } = outer;
  // Too much of it is refused when the operation is applied.
  const borrowed = readBorrowedAt(writing, args) ?? readBorrowed(args);
  const bench = writing.workbench;
  const operation = new OperationBuffer(1024);
  let strays: Strays | null = null;
  // Who was ended, or is not over yet, may have written keys that the workbench was not told of.
  let isOver = false;
  try {
    layOut(bench, writing, borrowed);
    const nowMs = timeOf(writing, borrowed);
    bench.keyspace.nowMs = nowMs;
    const reading = onBench(outer.reading, nowMs);
    const contexts = { writing: onBench(writing, nowMs), reading, bench };
    contexts.writing.seed(effects.seed1, effects.seed2);
    contexts.reading.seed(writing.random32(), writing.random32());
    const inner = new Args();
    const at = args.offset(args.count - 1);
    decodeOperation(args.bytes, args.view, at, inner);
    const id = operationCommandId(args.view, at);
    const database = operationDatabase(args.bytes, at);
    const { protocol } = borrowed;
    if (!runInner({ id, args: inner, database, protocol, contexts }, operation)) return null;
    const { keys, wantsAll } = bench.strays;
    const found = new Map<string, Uint8Array>();
    for (const key of keys) addKey(found, key);
    const { bytes, view } = operation;
    visitSlotsOfEncoded(bytes, view, 0, (_slot, from, length) => {
      if (!bench.has(view, from, length)) addKey(found, bytes.subarray(from, from + length));
      return true;
    });
    if (wantsAll || found.size > 0) strays = { keys: [...found.values()], wantsAll };
    isOver = strays === null;
  } finally {
    bench.clear(!isOver);
  }
  if (strays !== null) return strays;
  const made = withOperation(args, operation.part());
  encodeOperation(done, CommandId.borrow, 0, 0, made);
  // Scripts behind this one see what it has done.
  borrowCommand.apply(writing, made, nothing);
  return null;

  function onBench(entry: ApplyContext, nowMs: number): ApplyContext {
    const { index, position, semantics, workMax } = entry;
    const context = new ApplyContext(bench.keyspace);
    return Object.assign(context, { index, position, semantics, workMax, nowMs });
  }
}

/** The arguments of a home's step with another operation in the place of the last one. */
function withOperation(args: Args, operation: Uint8Array): Args {
  const parts = Array.from({ length: args.count - 2 }, (_, place) => args.look(place + 1));
  return argsOfParts([...parts, operation]);
}

/** Under which session and sequence it is remembered that an operation over shards has run. */
export function originOfBorrowed(args: Args): OperationOrigin {
  const { coordinator, number, below } = readBorrowed(args).loan;
  return { session: coordinator, sequence: number, acknowledged: below, protocol: 2 };
}

/** Shard time goes on at least to here when an operation is applied: other shards have told it. */
export function timeBroughtBy(commandId: number, args: Args): number {
  switch (commandId) {
    case CommandId.borrow:
      return Math.max(0, ...readBorrowed(args).parts.map(({ timeMs }) => timeMs));
    case CommandId.returnKeys:
      return args.view.getFloat64(behindLoan(args), true);
    case CommandId.takeSlots:
      return args.view.getFloat64(args.offset(1) + 8, true);
    default:
      return 0;
  }
}
