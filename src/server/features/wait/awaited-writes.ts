// Counts the replicas that have the writes of one session, in all shards to which it has written.
// Only a shard's leader knows the progress of its followers, so other leaders are asked for it.
import type { ReplicationProgress } from "../../../transport/generated/messages.ts";
import type { WrittenSlots } from "../../core/session-state.ts";
import type { NodeView } from "../../node-view.ts";
import type { ShardDetail } from "../../report/cluster-report.ts";
import { storesData } from "../../report/shard-sums.ts";

/** The number of replicas that are known to have the writes. */
export interface ReplicaCounts {
  /** 1 or 0. For a shard that this node does not lead, any one replica stands for this node. */
  readonly local: number;
  readonly others: number;
}

/** Whether counts satisfy the client. */
export type CountCheck = (counts: ReplicaCounts) => boolean;

/** Returns the shards to which a session may have written. */
export function writtenShards(node: NodeView, slots: WrittenSlots): readonly ShardDetail[] {
  const all = node.report.shards();
  if (all.length === 1) return all;
  const written = all.filter((shard) => storesData(shard) && slots.mayBeIn(shard.slots));
  // A node may briefly not know which shard a slot has migrated to.
  return written.length > 0 ? written : all;
}

/** Returns the lowest counts of several shards. */
export function minimumOf(all: readonly ReplicaCounts[]): ReplicaCounts {
  if (all.length === 1) return all[0]!;
  return {
    local: Math.min(...all.map(({ local }) => local)),
    others: Math.min(...all.map(({ others }) => others)),
  };
}

/**
 * All earlier commands of the session must have been answered. Any later commit index of a leader
 * then covers their writes, even if slots migrate to its shard during the wait.
 */
export class AwaitedWrites {
  readonly #node: NodeView;
  readonly #slots: WrittenSlots;
  /** By shard, the awaited log index and the count that its leader last reported. */
  readonly #progress = new Map<number, ReplicationProgress>();
  /** The nodes with a query in flight. */
  readonly #queried = new Set<number>();

  constructor(node: NodeView, slots: WrittenSlots) {
    this.#node = node;
    this.#slots = slots;
    // Applications use `WAIT` before they read from a replica.
    node.announceCommits();
  }

  /** Returns the minimum counts over the shards. */
  counts(): ReplicaCounts {
    return minimumOf(writtenShards(this.#node, this.#slots).map((shard) => this.#countsIn(shard)));
  }

  /** Queries the other leaders whose counts are too low, and calls `onReply` after each query. */
  refresh(isEnough: CountCheck, onReply: () => void): void {
    const byLeader = new Map<number, ReplicationProgress[]>();
    for (const shard of writtenShards(this.#node, this.#slots)) {
      const { number, leader, role } = shard;
      if (role === "leader" || leader === null || this.#queried.has(leader)) continue;
      if (isEnough(this.#countsIn(shard))) continue;
      const wanted = byLeader.get(leader) ?? [];
      wanted.push(this.#progress.get(number) ?? { shard: number, index: 0, replicas: 0 });
      byLeader.set(leader, wanted);
    }
    for (const [leader, wanted] of byLeader) void this.#query(leader, wanted).then(onReply);
  }

  async #query(leader: number, wanted: readonly ReplicationProgress[]): Promise<void> {
    this.#queried.add(leader);
    const reported = await this.#node.replicationProgress(leader, wanted);
    this.#queried.delete(leader);
    for (const each of reported) this.#progress.set(each.shard, each);
  }

  #countsIn({ number, role, durable, commitIndex, voterCount }: ShardDetail): ReplicaCounts {
    const known = this.#progress.get(number);
    if (role !== "leader") {
      // An acknowledged write is on a quorum, whether or not the leader has responded.
      return { local: 1, others: Math.max(Math.floor(voterCount / 2), (known?.replicas ?? 0) - 1) };
    }
    const index = known?.index ?? commitIndex;
    let replicas = 0;
    for (const reached of durable.values()) if (reached >= index) replicas++;
    this.#progress.set(number, { shard: number, index, replicas });
    const local = (durable.get(this.#node.identity.nodeId) ?? -1) >= index ? 1 : 0;
    return { local, others: replicas - local };
  }
}
