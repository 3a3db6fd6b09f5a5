// The commit step of a cross-shard transaction that has been evaluated under locks. It stores the
// replies and the parts, and reads no client data. See docs/internals/cross-shard-transactions.md.
import { ByteReader } from "../../base/byte-cursor.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import {
  afterTxnHeader,
  corrupt,
  readTxnHeader,
  REJECTED_BIT,
  type StepOffsets,
  TXN_HEADER_BYTES,
  type TxnHeader,
  type TxnId,
  type TxnOutcome,
  TxnStatus,
  packTxnHeader,
} from "./txn-format.ts";
import { hasEnded, packOutcomes, storedOutcomes, storeOutcomes } from "./txn-records.ts";
import { replyBytes, stateOf } from "./txn-steps.ts";

/** The time and the flags, which follow the transaction header. */
const DECISION_BYTES = 9;
const FIRST_REQUEST = 3;

/** A request of a committed transaction, with the reply that its retries get. */
export interface DecidedRequest {
  readonly requestId: TxnHeader;
  readonly reply: Uint8Array;
}

/**
 * The arguments are the header, the parts, and the ID and reply of each request. Replies with
 * `TxnStatus.done` if this step has committed the transaction. Otherwise it replies with
 * `TxnStatus.finished`, followed by the parts that an earlier copy of this step has stored.
 */
export const commitPartsCommand: DataCommand = internalCommand("server", {
  name: "kvorum.commit-parts",
  since: "0.5.0",
  arity: -5,
  flags: ["write"],
  summary: "Internal: commits a cross-shard transaction that consists of commands.",
  complexity: "O(N) for N bytes in its commands and replies",
  apply: (context, args, reply) => replyBytes(reply, decide(context, args)),
});

/** Encodes the arguments of {@link commitPartsCommand}. */
export function decisionArguments(
  txn: TxnId,
  timeMs: number,
  parts: readonly TxnOutcome[],
  requests: readonly DecidedRequest[],
): Args {
  const head = packTxnHeader({ ...txn, below: 0 }, (out) => out.f64(timeMs).u8(0));
  const replies = requests.flatMap(({ requestId, reply }) => [packTxnHeader(requestId), reply]);
  return argsOfParts([head, packOutcomes(parts), ...replies]);
}

/** Returns the transaction that a commit step decides. */
export function decidedTxnOf(args: Args): TxnId {
  return readTxnHeader(args, DECISION_BYTES);
}

/** Returns the offsets of the time and of the rejection flag in a commit step. */
export function decisionOffsets(args: Args): StepOffsets {
  const at = afterTxnHeader(args);
  return { times: [at], decision: { txn: decidedTxnOf(args), flagsAt: at + 8 } };
}

/** Decodes the requests of a commit step. The replies point into the arguments. */
export function decidedRequestsOf(args: Args): DecidedRequest[] {
  const requests: DecidedRequest[] = [];
  for (let index = FIRST_REQUEST; index < args.count; index += 2) {
    if (index + 1 === args.count || args.length(index) !== TXN_HEADER_BYTES)
      throw corrupt("invalid list of requests");
    const id = new ByteReader(args.bytes, args.offset(index));
    const requestId = { owner: id.f64(), number: id.f64(), below: id.f64() };
    requests.push({ requestId, reply: args.bytesAt(index + 1) });
  }
  return requests;
}

function decide(context: CommandContext, args: Args): Uint8Array {
  const { keyspace, nowMs } = context;
  const state = stateOf(context);
  const [txn, requests, at] = [decidedTxnOf(args), decidedRequestsOf(args), afterTxnHeader(args)];
  const known = requests.filter(({ requestId: { owner, number, below } }) => {
    return state.sessions.replyTo(owner, number, below, nowMs) !== null;
  });
  // The later requests have seen the writes of a known one, so none of them may commit.
  const hasKnown = known.length >= (injectedBugs.groupCommitsKnownRequest ? requests.length : 1);
  if (hasKnown || (args.bytes[at + 8]! & REJECTED_BIT) !== 0 || hasEnded(keyspace)) {
    const stored = packOutcomes(storedOutcomes(keyspace, txn));
    return Buffer.concat([Uint8Array.of(TxnStatus.finished), stored]);
  }
  state.advanceClock(args.view.getFloat64(at, true));
  for (const { requestId, reply } of requests)
    state.sessions.store(requestId.owner, requestId.number, Buffer.from(reply));
  if (args.length(2) > 0) storeOutcomes(keyspace, txn, context.nowMs, args.bytesAt(2));
  context.recorder?.onCommit(context, txn, args.bytesAt(2));
  return Uint8Array.of(TxnStatus.done);
}
