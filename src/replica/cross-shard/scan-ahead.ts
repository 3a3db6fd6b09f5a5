// Reads ahead in a script's loop over `SCAN`. Each cursor comes from the previous reply, so no page
// could be guessed, and each would cost a round trip. The pages serve only as guesses.
import { limits } from "../../base/limits/limits.ts";
import { OPERATION_RESP3, operationFlags } from "../../commands/internal/operation.ts";
import { argsOf, argumentsOf } from "../../resp/args-builder.ts";
import { scanCursorOf } from "../../resp/reply-parts.ts";
import { type Evaluation, EvaluationStatus } from "./evaluator.ts";
import { decodeCall, encodeCall } from "./sharded-data.ts";

/** A scan reads ahead by this multiple of the pages that it has had. */
const GROWTH = 8;

/** Returns the base 2 logarithm of the number of pages to read ahead, or 0 for none. */
export function aheadBitsOf(operation: Uint8Array, pagesSoFar: number): number {
  const { command, args } = decodeCall(operation, 2);
  const keys = command.spanOf!(args)?.keys ?? Infinity;
  const pages = Math.min(GROWTH * pagesSoFar, limits.longWorkElements / keys);
  return Math.max(0, Math.floor(Math.log2(pages)));
}

/** Returns the slot of the cursor of a valid `SCAN`. */
export function cursorSlotOf(operation: Uint8Array): number {
  const { command, args } = decodeCall(operation, 2);
  return command.spanOf!(args)!.slot;
}

/** Returns the `SCAN` that continues after a page, or null if there is none. */
export function nextScan(operation: Uint8Array, { status, reply }: Evaluation): Uint8Array | null {
  const cursor = status === EvaluationStatus.done ? scanCursorOf(reply) : "0";
  if (cursor === "0") return null;
  const call = decodeCall(
    operation,
    (operationFlags(operation, 0) & OPERATION_RESP3) === 0 ? 2 : 3,
  );
  return encodeCall({ ...call, args: argsOf(["", cursor, ...argumentsOf(call.args, 2)]) });
}
