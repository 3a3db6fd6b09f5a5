// `kvorum node drain`: moves replicas and leaderships off a node, and waits until it can be
// removed.
import { setTimeout as pause } from "node:timers/promises";
import { DbError } from "../../base/errors.ts";
import { type ConfirmFlags, confirm, printResult } from "../confirm.ts";
import { type ConnectFlags, withClient } from "../connect-flags.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { type ShardList, readShards, changeShards } from "./shard-list.ts";

const POLL_MS = 500;
/** A drain counts as stalled after this long without progress. */
export const STALL_MS_MAX = 120_000;
const SYSTEM_SHARD = 1;

/** The parsed flags of `kvorum node drain`. */
export type DrainFlags = ConnectFlags &
  ConfirmFlags & { readonly undo: boolean; readonly wait: boolean };

/** Drains node `id` after confirmation or, with `--undo`, cancels its drain. */
export async function drain(id: number, flags: DrainFlags): Promise<void> {
  const subcommand = flags.undo ? "REFILL" : "DRAIN";
  const effect = await changeShards(flags, subcommand, `${id}`, "DRYRUN");
  if (!(await confirm(effect, flags))) return;
  await changeShards(flags, subcommand, `${id}`);
  if (flags.undo || !flags.wait) {
    printResult(flags, { done: flags.undo, effect }, `started: ${effect}`);
    return;
  }
  await waitUntilDrained(id, flags);
  const next = `node ${id} is drained. To remove it, run kvorum node remove ${id}`;
  printResult(flags, { done: true, effect }, next);
}

/**
 * Counts the shards that the node leads or votes in. A vote in the system shard (shard 1) is not
 * counted, because every node keeps a replica of that shard.
 */
function dependentShardCount({ shards }: ShardList, node: number): number {
  return shards.filter(
    ({ id, leader, voters }) => leader === node || (id !== SYSTEM_SHARD && voters.includes(node)),
  ).length;
}

async function waitUntilDrained(id: number, flags: DrainFlags): Promise<void> {
  using progress = new ProgressLine();
  let [most, least, progressedMs] = [1, Infinity, performance.now()];
  for (;;) {
    const left = dependentShardCount(await withClient(flags, readShards), id);
    if (left === 0) return;
    most = Math.max(most, left);
    if (left < least) progressedMs = performance.now();
    least = Math.min(least, left);
    if (performance.now() - progressedMs > STALL_MS_MAX) {
      const why =
        `the drain has stalled: node ${id} still leads or votes in ${left} shards. ` +
        "Run kvorum status to check that all other nodes are up";
      throw new DbError("NOT_DRAINED", why);
    }
    progress.show(`draining node ${id}, shards left: ${left}`, 1 - left / most);
    await pause(POLL_MS);
  }
}
