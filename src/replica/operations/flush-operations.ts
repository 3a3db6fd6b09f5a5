// Recognizes the operations of FLUSHALL and FLUSHDB, which a node accepts on a full disk.
import { viewOf } from "../../base/bytes.ts";
import { CommandId } from "../../commands/ids.ts";
import { readTxnRequest } from "../../commands/internal/leader-requests.ts";
import { afterTxnHeader, flagsFrom } from "../../commands/internal/txn-format.ts";
import {
  decodeOperation,
  OPERATION_HEADER_BYTES,
  operationCommandId,
} from "../../commands/internal/operation.ts";
import { Args } from "../../resp/args.ts";

/** Whether an operation is a flush, or a step of the cross-shard transaction that runs one. */
export function isFlush(operation: Uint8Array): boolean {
  if (operation.length < OPERATION_HEADER_BYTES) return false;
  const view = viewOf(operation);
  const id = operationCommandId(view, 0);
  if (id !== CommandId.transact && id !== CommandId.prepareTxn) {
    return id === CommandId.flushall || id === CommandId.flushdb;
  }
  const args = new Args();
  decodeOperation(operation, view, 0, args);
  if (id === CommandId.transact) return isFlush(readTxnRequest(args).operation);
  // A participant does not see the command. Few commands other than a flush lock all slots.
  return flagsFrom(args.bytes[afterTxnHeader(args) + 4]!).allSlots;
}
