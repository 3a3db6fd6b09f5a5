// Replays the Raft logs in a node's data directory inside this process, without changing any file.
import { FirstStates } from "../../src/backup/first-states.ts";
import { readNode, type StoppedNode } from "../../src/backup/salvage/data-directory.ts";
import { SharedCopies } from "../../src/backup/shared-copies.ts";
import { openTxns } from "../../src/commands/internal/txn-records.ts";
import { nodeClock } from "../../src/platform/system/node-clock.ts";
import { NodeDisk } from "../../src/platform/system/node-disk.ts";
import { nodeScheduler } from "../../src/platform/system/node-scheduler.ts";
import type { Applier } from "../../src/replica/apply/applier.ts";
import { isTxnLock } from "../../src/storage/ownership.ts";
import type { Lab } from "../support/lab.ts";

const disk = new NodeDisk();
const host = { disk, clock: nodeClock, scheduler: nodeScheduler, cacheBytes: 2 ** 30 };

/** Reads the write-ahead log of a node that has the memory engine, and is stopped or paused. */
export function readLog(path: string): Promise<StoppedNode> {
  return readNode(host, { disk, path });
}

/**
 * Returns the state of each shard at the end of its log.
 *
 * @param prepare Is called for each shard after its snapshot is loaded.
 */
export async function replay(
  lab: Lab,
  { replicas, identity }: StoppedNode,
  prepare?: (applier: Applier) => void,
): Promise<Applier[]> {
  const firstStates = new FirstStates(host, lab.freshDirectory("split"), identity.hashSeed);
  const files = { firstStates, copies: new SharedCopies(disk) };
  const shards: Applier[] = [];
  for (const replica of replicas) {
    const { state, applyLog } = await replica.open(null, files);
    prepare?.(state.applier);
    await applyLog(() => {});
    shards.push(state.applier);
  }
  return shards;
}

/** Whether the logs end during both a cross-shard transaction and a slot migration. */
export function isInterrupted(shards: readonly Applier[]): boolean {
  const locks = shards.flatMap(({ keyspace }) => [...keyspace.ownership.locks]);
  return (
    shards.some(({ keyspace }) => openTxns(keyspace).length > 0) &&
    locks.some(({ move }) => !isTxnLock(move))
  );
}
