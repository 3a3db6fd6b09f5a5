// Helpers for tests that split the shards of a simulated cluster.
import type { KvorumNode } from "../../../src/cluster/node.ts";
import {
  pendingSplitsOf,
  type SlotRange,
  withSplit,
} from "../../../src/cluster/rebalance/shard-plan.ts";
import type { Disk } from "../../../src/platform/disk.ts";
import type { Machine } from "../machine.ts";
import { DATA_DIRECTORY } from "../server.ts";
import type { ClusterFixture } from "./cluster-fixture.ts";

/** The slots of each target of a split. */
export type SplitParts = readonly (readonly SlotRange[])[];

/** Two targets, which leave a third of the slots to the source. */
export const THIRDS: SplitParts = [[[0, 5000]], [[5001, 11_000]]];

/** By engine, the settings with which a small data set uses that engine's files. */
export const SPLIT_KNOBS = {
  memory: { onDisk: "none" },
  disk: { onDisk: "all", segmentBytes: 16 * 1024, snapshotLogBytes: 8 * 1024 },
} as const;

export function nodeOf({ server }: Machine): KvorumNode {
  return server!.cluster.node;
}

/** Adds a split to the placement plan, and does not wait for it to take effect. */
export async function beginSplit(
  site: ClusterFixture,
  source: number,
  parts: SplitParts,
): Promise<void> {
  const { sharding } = nodeOf(site.fleet.leader!);
  const failure = await site.run(sharding.change((plan) => withSplit(plan, source, parts)));
  if (failure !== null) throw new Error(failure);
}

/** Whether a machine has a snapshot of each planned target, and no split is pending. */
export function isSplitDone(machine: Machine): boolean {
  const { shardSet, shards, splits } = nodeOf(machine);
  const { plan } = shardSet;
  const isSaved = plan.shards.slice(1).every(({ id }) => shards.get(id)?.snapshots.index);
  return isSaved && splits.areAllSaved && pendingSplitsOf(plan).length === 0;
}

/** Keeps a running server from saving the first snapshots of targets unless it is asked to. */
export function holdFirstSnapshots(machine: Machine): void {
  const { splits } = nodeOf(machine);
  splits.tick = () => splits.resumePaused();
}

/** Returns the disk space that the value log files of a data directory occupy. */
export async function valueBytesOf(
  disk: Disk,
  directory: string = DATA_DIRECTORY,
): Promise<number> {
  const sizes = new Map<string | null, number>();
  for (const shard of await disk.list(`${directory}/values`)) {
    for (const name of await disk.list(`${directory}/values/${shard}`)) {
      const file = await disk.open(`${directory}/values/${shard}/${name}`, { mode: "read" });
      sizes.set(await file.identity(), await file.size());
      await file.close();
    }
  }
  return [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
}
