// Handles a write that was sent to one shard, whose reply was lost, and whose keys have since been
// split across shards. It may have run, so the shard that stores its reply is queried before it
// runs as a cross-shard transaction.
import { viewOf } from "../../base/bytes.ts";
import { NO_SLOT } from "../../base/slot.ts";
import { firstSlotOfEncoded } from "../../commands/internal/operation-keys.ts";
import { type OperationOrigin, readOrigin } from "../../commands/internal/operation.ts";
import {
  readReplyLookup,
  replyLookupArguments,
  lookUpReplyCommand,
  type ReplyLookup,
} from "../../commands/internal/reply-lookup.ts";
import type { SlotOwners } from "./cross-shard-operation.ts";
import { bulkOf, type LogPort } from "./log-port.ts";

/**
 * Looks up the stored reply of a write. The result is `known` with the reply, `unknown` if no shard
 * has a record of the write, or `elsewhere` if the outcome cannot be determined now.
 *
 * An earlier attempt that is still in flight cannot run later, because shards reject operations
 * that were routed before slots left them.
 */
export async function recallReply(
  port: LogPort,
  operation: Uint8Array,
  owners: Pick<SlotOwners, "shardOf" | "shards">,
): Promise<ReplyLookup> {
  const view = viewOf(operation);
  const origin: OperationOrigin = { session: 0, sequence: 0, acknowledged: 0, protocol: 2 };
  readOrigin(operation, view, 0, origin);
  const slot = firstSlotOfEncoded(operation, view);
  const query = replyLookupArguments(origin, slot);
  const shards = slot === NO_SLOT ? owners.shards : [owners.shardOf(slot)];
  const replies = await Promise.all(
    shards.map((shard) => port.read(shard, lookUpReplyCommand, query, 0)),
  );
  let found: ReplyLookup = { kind: "unknown" };
  for (const reply of replies) {
    const bytes = reply === null ? null : bulkOf(reply);
    const recalled: ReplyLookup = bytes === null ? { kind: "elsewhere" } : readReplyLookup(bytes);
    if (recalled.kind === "known") return recalled;
    if (recalled.kind === "elsewhere") found = recalled;
  }
  return found;
}
