// Exports the state that a source shard sends with migrating slots: keys, idempotency tokens,
// stored replies of retried writes, and its current write version and time.
import { invariant } from "../../base/invariant.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { exportTokens, tokenBytesOf } from "../../commands/internal/slot-tokens.ts";
import type { SlotDelivery } from "../../commands/internal/migration-steps.ts";
import type { SlotLock } from "../../storage/ownership.ts";
import type { ShardState } from "./applier.ts";

/**
 * Returns an upper bound for the size of a slot in {@link slotExportOf}.
 * O(keys and tokens in it).
 */
export function slotExportBytesOf({ keyspace, sessions }: ShardState, slot: number): number {
  return (
    keyspace.slotMigrator.bytesOf([slot]) + tokenBytesOf(keyspace, slot) + sessions.bytesOf(slot)
  );
}

/**
 * Exports the contents of locked slots. Call it on the source shard's leader, between entries.
 *
 * @param nowMs The leader's `ShardClock.nowMs`. No read on the source has used a later time.
 * @remarks O(bytes), without yielding. It takes about 10 ms for 4 MiB of short values.
 */
export function slotExportOf(
  state: ShardState,
  { move, slots }: SlotLock,
  nowMs: number,
): SlotDelivery {
  const { keyspace, sessions } = state;
  const { ownership, slotMigrator } = keyspace;
  invariant(ownership.lockOf(move) !== undefined, "only locked slots are exported");
  return {
    version: injectedBugs.migratedVersionsReused ? 0 : keyspace.writeVersion,
    timeMs: Math.max(nowMs, state.timeMs),
    arrivals: slots.map((slot) => ({ slot, ownerVersion: ownership.versionOf(slot) + 1 })),
    keys: slotMigrator.read(slots),
    tokens: exportTokens(keyspace, injectedBugs.tokensNotMigrated ? [] : slots),
    replies: sessions.encode(new Set(slots))[0]!,
  };
}
