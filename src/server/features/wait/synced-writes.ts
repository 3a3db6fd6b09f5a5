// Counts the replicas that have synced the writes of one session, if nodes do not sync every write.
// A leader knows only what its followers have received, so each node is asked to sync and confirm.
import type { WrittenSlots } from "../../core/session-state.ts";
import type { NodeView } from "../../node-view.ts";
import type { ShardDetail } from "../../report/cluster-report.ts";
import { type CountCheck, minimumOf, type ReplicaCounts, writtenShards } from "./awaited-writes.ts";

/** All earlier commands of the session must have been answered, as for `AwaitedWrites`. */
export class SyncedWrites {
  readonly #node: NodeView;
  readonly #slots: WrittenSlots;
  /** By shard, the awaited log index and the nodes that have synced it. */
  readonly #awaited = new Map<number, { readonly index: number; readonly synced: Set<number> }>();
  /** The nodes with a query in flight. */
  readonly #queried = new Set<number>();

  constructor(node: NodeView, slots: WrittenSlots) {
    this.#node = node;
    this.#slots = slots;
  }

  counts(): ReplicaCounts {
    const all = writtenShards(this.#node, this.#slots).map(({ number, role }) => {
      const synced = this.#awaited.get(number)?.synced ?? new Set();
      const local = Number(
        role === "leader" ? synced.has(this.#node.identity.nodeId) : synced.size > 0,
      );
      return { local, others: synced.size - local };
    });
    return minimumOf(all);
  }

  /** Queries the nodes that have not confirmed all shards, and calls `onReply` after each query. */
  refresh(_isEnough: CountCheck, onReply: () => void): void {
    const shards = writtenShards(this.#node, this.#slots);
    for (const { id } of this.#node.report.nodes())
      if (!this.#queried.has(id)) void this.#query(id, shards).then(onReply);
  }

  async #query(id: number, shards: readonly ShardDetail[]): Promise<void> {
    const wanted = shards.flatMap(({ number, leader }) => {
      const known = this.#awaited.get(number);
      // Only the leader knows which index covers the writes.
      const isWanted = known === undefined ? leader === id : !known.synced.has(id);
      return isWanted ? { shard: number, index: known?.index ?? 0, replicas: 0 } : [];
    });
    if (wanted.length === 0) return;
    this.#queried.add(id);
    for (const { shard, index } of await this.#node.syncReplicas(id, wanted)) {
      const known = this.#awaited.get(shard) ?? { index, synced: new Set<number>() };
      this.#awaited.set(shard, known);
      known.synced.add(id);
    }
    this.#queried.delete(id);
  }
}
