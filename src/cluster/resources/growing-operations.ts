// Determines whether a forwarded operation may increase memory use. An operation that wraps
// commands is judged by those commands. The commands of a script are checked while it runs.
import { viewOf } from "../../base/bytes.ts";
import { CommandId } from "../../commands/ids.ts";
import { readTxnRequest } from "../../commands/internal/leader-requests.ts";
import {
  decodeOperation,
  OPERATION_HEADER_BYTES,
  operationCommandId,
} from "../../commands/internal/operation.ts";
import { visitSteps } from "../../commands/internal/operation-keys.ts";
import { Args } from "../../resp/args.ts";

export function growsMemory(operation: Uint8Array): boolean {
  if (operation.length < OPERATION_HEADER_BYTES) return true;
  const view = viewOf(operation);
  const id = operationCommandId(view, 0);
  // A standby cluster checks a batch of changes before it stores it, and must then apply all of it.
  if (id === CommandId.follow) return false;
  if (id === CommandId.transact) {
    const args = new Args();
    decodeOperation(operation, view, 0, args);
    return growsMemory(readTxnRequest(args).operation);
  }
  let grows = false;
  visitSteps(operation, view, 0, ({ flags }) => {
    grows ||= flags.includes("denyoom");
  });
  return grows;
}
