// Copies the idempotency tokens that status queries have used up to a shard that gets slots. They
// apply to every slot and can exceed one Raft log entry, so they go ahead of the slots, in pages.
import { failpoints } from "../../../base/failpoints.ts";
import {
  importSlotsCommand,
  MIGRATION_DONE,
  tokenImportArguments,
} from "../../../commands/internal/migration-steps.ts";
import { readTokenPage } from "../../../commands/internal/slot-tokens.ts";
import { type LogPort, numberOf } from "../../transactions/log-port.ts";

/**
 * Returns whether the target has stored all pages. A partial or repeated copy is harmless.
 *
 * @param pageAt Returns the source's `queryTokenPageOf`, or null if the source cannot be read.
 */
export async function copyQueryTokens(
  logs: LogPort,
  target: number,
  pageAt: (cursor: number) => Promise<Uint8Array | null> | Uint8Array | null,
): Promise<boolean> {
  let cursor = 0;
  do {
    const page = await pageAt(cursor);
    if (page === null) return false;
    const { tokens, nextCursor } = readTokenPage(page);
    if (tokens.length === 0) break;
    const outcome = await logs.run(target, importSlotsCommand, tokenImportArguments(tokens));
    if (numberOf(outcome) !== MIGRATION_DONE) return false;
    failpoints.reached?.("slots.tokens.copied");
    cursor = nextCursor;
  } while (cursor !== 0);
  return true;
}
