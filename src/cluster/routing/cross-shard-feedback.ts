// Tells the balancer what only the run of a cross-shard operation reveals: that a script used
// undeclared keys in other shards, or that the values are too large to gather.
import { NO_SLOT, slotOfKey } from "../../base/slot.ts";
import { CommandId } from "../../commands/ids.ts";
import type { Outcome } from "../../replica/outcome.ts";
import type { UndeclaredKeys } from "../../storage/txn-key-names.ts";
import type { QueuedOperation } from "./queued-operation.ts";
import type { KeyUseStats } from "../rebalance/colocation/key-use-stats.ts";
import type { LargeGathers } from "../rebalance/colocation/large-gathers.ts";

/**
 * Returns null if the outcome is final. Otherwise, the promise resolves to true if the operation's
 * slots have migrated to one shard, so that it must be routed again.
 */
export function reportToBalancer(
  keyUse: KeyUseStats,
  gathers: LargeGathers,
  operation: QueuedOperation,
  undeclared: UndeclaredKeys | null,
  outcome: Outcome,
): Promise<boolean> | null {
  if (undeclared !== null) keyUse.addCrossing(undeclared.keys, 1);
  if (outcome.outcome !== "notDone" || outcome.isTooLarge !== true) return null;
  const { slots, command } = operation;
  // A standby divides its group of changes instead.
  if (command.id === CommandId.follow) return null;
  const declared = slots === "undeclared" ? [] : [slots].flat().filter((slot) => slot !== NO_SLOT);
  const found = undeclared?.keys.map((key) => slotOfKey(key)) ?? [];
  return gathers.bringTogether(operation, [...declared, ...found]);
}
