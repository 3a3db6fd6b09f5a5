// Keeps `UNCERTAIN` away from reads that go through the Raft log: quorum reads, and transactions
// that only read.
import { viewOf } from "../base/bytes.ts";
import { CommandId } from "../commands/ids.ts";
import { visitSteps } from "../commands/internal/operation-keys.ts";
import { unscripted } from "../commands/internal/script.ts";
import { type Failure, waitFailure } from "./outcome.ts";

const READ_UNANSWERED = waitFailure("answer", false);

/**
 * Returns the failure that a client gets for the encoded operation at `at`. Do not use it for a
 * response to another node, which must still know that its attempt may have been logged.
 */
export function failureFor(failure: Failure, bytes: Uint8Array, at = 0): Failure {
  return failure.outcome === "unknown" && !mayWrite(bytes, at) ? READ_UNANSWERED : failure;
}

/** Whether the encoded operation at `at` can have an effect. */
export function mayWrite(bytes: Uint8Array, at: number): boolean {
  const writes: boolean[] = [];
  // Every script counts as a write, because even a read-only one can publish a message.
  visitSteps(bytes, viewOf(bytes), at, ({ id, flags }) => {
    writes.push(unscripted(id) !== CommandId.exec && flags.includes("write"));
  });
  return writes.length === 0 || writes.includes(true);
}
