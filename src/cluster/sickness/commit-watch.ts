// Finds the shards whose leader commits nothing although it has a quorum, as happens if the disks
// of its followers hang. Raft does not notice this, because heartbeats need no disk.
import { KIB } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Replica } from "../../replica/replica.ts";

/** A large entry gets the additional time that it needs at this speed. */
const BYTES_PER_MS_MIN = KIB;

export class CommitWatch {
  /** The stalled shards among those that this node leads. */
  stalled: readonly number[] = [];
  #waits = new Map<number, { readonly index: number; readonly ms: number }>();

  /**
   * @param elapsedMs The time for which the node has been running since the previous check.
   * @param isLogBlocked Whether the WAL waits for space, so that more time would not help.
   */
  check(replicas: readonly Replica[], elapsedMs: number, isLogBlocked: boolean): void {
    const before = this.#waits;
    const stalled = [];
    this.#waits = new Map();
    for (const replica of replicas) {
      const { isLeader, options } = replica;
      const index = replica.commitIndex + 1;
      if (!isLeader || index > replica.lastIndex) continue;
      const wait = before.get(options.shard);
      const ms = wait?.index === index ? wait.ms + elapsedMs : 0;
      this.#waits.set(options.shard, { index, ms });
      const isBlocked = isLogBlocked && replica.hasOneVoter;
      const bytes = isBlocked ? 0 : (replica.log.entryAt(index)?.data.length ?? 0);
      if (ms >= limits.commitStallMs + bytes / BYTES_PER_MS_MIN) stalled.push(options.shard);
    }
    this.stalled = stalled;
  }
}
