// Labels for the balancer's actions, which the API identifies by a single word.
import type { BalanceReport } from "../../src/server/report/types.ts";

const LABELS: Readonly<Record<BalanceReport["change"] | "colocate", string>> = {
  workers: "Create shards for the worker processes",
  divide: "Add shards to distribute the load",
  even: "Migrate hash slots to balance the load",
  join: "Merge all shards into one",
  grow: "Rebalance data across the hosts",
  fit: "Rebalance data by node capacity",
  split: "Split a large shard",
  undo: "Merge all shards to avoid cross-shard operations",
  colocate: "Migrate related hash slots to one shard",
  none: "No change",
};

/** Returns the label of an action, or the raw word for an action that a later release has added. */
export function changeText(change: string): string {
  return LABELS[change as BalanceReport["change"]] ?? change;
}
