// Finds the replicas in a stopped node's directory that have no snapshot of their first state, and
// get it by replaying a split. See docs/internals/shard-splits.md.
import type { Scheduler } from "../../platform/clock.ts";
import type { Disk } from "../../platform/disk.ts";
import { SPLIT_TERM } from "../../replica/apply/split-state.ts";
import { SnapshotStore } from "../../replica/snapshots/snapshot-store.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { loadShards } from "./shard-list.ts";
import type { WalRecovery } from "./wal-recovery.ts";

/**
 * Returns, by shard, the source of each unsaved target whose split is still in the source's log.
 *
 * @throws DbError `SHARDS_CORRUPT` if a replica may be such a target, and the shard list is
 *   corrupt.
 */
export async function unsavedTargetsOf(
  { disk, scheduler }: { readonly disk: Disk; readonly scheduler: Scheduler },
  directory: string,
  { shards }: WalRecovery,
): Promise<Map<number, number>> {
  const sources = new Map<number, number>();
  for (const [id, recovered] of shards) {
    const { snapshotIndex, snapshotTerm } = recovered;
    if (id === SYSTEM_SHARD || snapshotTerm !== SPLIT_TERM) continue;
    const store = new SnapshotStore(disk, scheduler, `${directory}/snapshots/shard-${id}`);
    // An ordinary shard can have that term too, and can be read without the shard list.
    if ((await store.list()).some(({ index }) => index === snapshotIndex)) continue;
    const origin = (await loadShards(disk, directory)).find((each) => each.id === id);
    const source = shards.get(origin?.splitFrom ?? 0);
    if (source !== undefined && source.snapshotIndex < snapshotIndex) {
      sources.set(id, origin!.splitFrom!);
    }
  }
  return sources;
}
