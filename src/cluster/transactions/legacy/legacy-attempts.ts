// Below feature level 14, a transaction copies the values of its keys. If it finds that it needs
// further keys, it has no effect, and the gateway starts over with them. COMPAT(beside 0.4.0)
import type { TxnRequest } from "../../../commands/internal/leader-requests.ts";
import { readUndeclared, TxnStatus } from "../../../commands/internal/txn-format.ts";
import { notExecuted, type Outcome } from "../../../replica/outcome.ts";
import { type RoutedOperation, transactionOf, withUndeclared } from "../routed-operation.ts";

const TOO_MANY_UNDECLARED = notExecuted(
  "ERR this command accesses undeclared keys, and each attempt found more of them. Use a hash " +
    "tag to keep the keys in one shard",
);
/** The maximum number of attempts for an operation that keeps finding more undeclared keys. */
const ROUNDS_MAX = 32;

/** Repeats a transaction with any further keys or slots that it needs. */
export async function runWithUndeclared(
  first: RoutedOperation,
  send: (transaction: Omit<TxnRequest, "requestId">) => Promise<Outcome>,
): Promise<Outcome> {
  let operation = first;
  let allSlots = first.named.allSlots;
  for (let round = 0; round < ROUNDS_MAX; round++) {
    allSlots ||= operation.named.readsAll;
    const decided = await send(transactionOf(operation, allSlots));
    if (decided.outcome !== "done") return decided;
    const undeclared = readUndeclared(decided.reply);
    if (undeclared !== null) operation = withUndeclared(operation, undeclared);
    else if (decided.reply[0] === TxnStatus.needsAllSlots && !allSlots) allSlots = true;
    else return decided;
  }
  return TOO_MANY_UNDECLARED;
}
