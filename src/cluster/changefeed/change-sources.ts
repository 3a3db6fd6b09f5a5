// Routes a change feed request for one shard to a node that can serve it, preferring this node.
import { limits } from "../../base/limits/limits.ts";
import type { ClockReading } from "../../platform/clock.ts";
import { RemoteChangeSources } from "./remote-change-sources.ts";
import { ChangeHolds } from "./change-holds.ts";
import type { Stretch } from "./change-files.ts";
import type { SelectedChanges } from "./selected-changes.ts";
import { compareInShard, END_POSITION, type ShardPosition } from "./position.ts";
import {
  type ChangesQuery,
  type CopiedKeys,
  type KeysQuery,
  LocalChangeSource,
} from "./local-change-source.ts";
import { type PartQuery, ValueParts } from "./value-parts.ts";
import { WriteOrder, type WriteOrderDeps } from "./write-order.ts";
import type { Heartbeats } from "../heartbeats.ts";
import type { DiskSpace } from "../resources/disk-space.ts";
import type { RetainedChanges } from "./retained-changes.ts";

/**
 * Why a request failed: no node retains the changes any more, or none can provide them right now.
 */
export type NoChanges = "tooOld" | "later";

interface NodeStretch extends Stretch {
  readonly node: number;
}

interface ChangeSourcesDeps extends WriteOrderDeps {
  readonly startedAt: ClockReading;
  readonly retainedChanges: RetainedChanges;
  readonly diskSpace: DiskSpace;
  readonly heartbeats: Heartbeats;
}

export class ChangeSources {
  readonly remote: RemoteChangeSources;
  readonly parts: ValueParts;
  readonly holds: ChangeHolds;
  readonly order: WriteOrder;
  readonly #deps: ChangeSourcesDeps;
  readonly #local: LocalChangeSource;
  /** The remote node that served the last request, by shard. */
  readonly #lastNodes = new Map<number, number>();
  readonly #startedMs: number;

  constructor(deps: ChangeSourcesDeps) {
    this.#deps = deps;
    const { environment, shards } = deps;
    this.#local = new LocalChangeSource(environment, shards, deps.retainedChanges);
    this.parts = new ValueParts(environment, shards);
    // Any node may have the changes of some shard, or serve the consumer after a failover.
    this.holds = new ChangeHolds(environment, deps.diskSpace, (timeMs) => {
      for (const id of deps.members.ids())
        if (id !== deps.identity.nodeId) this.remote.hold(id, timeMs);
    });
    const { parts, holds } = this;
    this.remote = new RemoteChangeSources({ ...deps, source: this.#local, parts, holds });
    this.order = new WriteOrder(deps);
    this.#startedMs = deps.startedAt.monotonicMs;
  }

  /** @param isRemoved Whether the shard has been removed from the cluster. */
  async changes(query: ChangesQuery, isRemoved: boolean): Promise<SelectedChanges | NoChanges> {
    const { shard, after } = query;
    const last = this.#lastNodes.get(shard);
    const found =
      (await this.#local.changes(query)) ??
      (last === undefined ? null : await this.remote.changes(last, query));
    if (found !== null) return found;
    this.#lastNodes.delete(shard);
    const { stretches, mayBeIncomplete } = await this.#survey(shard);
    const candidates = stretches.filter((each) => contains(each, after));
    for (const { node } of candidates) {
      const isLocal = node === this.#deps.identity.nodeId;
      const reply = await (isLocal ? this.#local.changes(query) : this.remote.changes(node, query));
      if (reply === null) continue;
      if (!isLocal) this.#lastNodes.set(shard, node);
      return reply;
    }
    const hasLater = stretches.some((each) => compareInShard(each.after, after) > 0);
    return candidates.length === 0 && !mayBeIncomplete && (hasLater || isRemoved)
      ? "tooOld"
      : "later";
  }

  /**
   * Fetches keys from the local replica or from the leader. Returns null if neither can serve them
   * now.
   */
  async keys(query: KeysQuery): Promise<CopiedKeys | null> {
    const { identity, shards, remoteShards } = this.#deps;
    const { shard } = query;
    const leader = remoteShards.byId.get(shard)?.leader ?? shards.get(shard)?.replica.leader ?? 0;
    const found = this.#local.keys(query);
    if (found !== null || leader === 0 || leader === identity.nodeId) return found;
    return this.remote.keys(leader, query);
  }

  /** Fetches a part of a large collection from a node. See {@link ValueParts.read}. */
  part(holder: number, query: PartQuery): Promise<Uint8Array | null> {
    const isLocal = holder === this.#deps.identity.nodeId;
    return isLocal ? this.parts.read(holder, query) : this.remote.part(holder, query);
  }

  /**
   * Returns the position after which the nodes together have all changes of a shard without a gap,
   * or null if no node has its newest changes.
   */
  async oldest(shard: number): Promise<ShardPosition | null> {
    const { stretches } = await this.#survey(shard);
    let oldest = END_POSITION;
    for (const { after, until } of stretches) {
      if (compareInShard(until, oldest) >= 0 && compareInShard(after, oldest) < 0) oldest = after;
    }
    return oldest === END_POSITION ? null : oldest;
  }

  /**
   * Queries all nodes for their stretches (gapless ranges of changes), and sorts them by descending
   * end. `mayBeIncomplete` is true if a node did not reply, but has been down so briefly that it
   * may return with more.
   */
  async #survey(shard: number): Promise<{ stretches: NodeStretch[]; mayBeIncomplete: boolean }> {
    let mayBeIncomplete = false;
    const queryNode = async (id: number): Promise<NodeStretch[]> => {
      const isLocal = id === this.#deps.identity.nodeId;
      const found = isLocal ? this.#local.stretches(shard) : await this.remote.stretches(id, shard);
      mayBeIncomplete ||= found === null && this.#downtimeMs(id) < limits.feedUnavailableMsMax;
      return (found ?? []).map(({ after, until }) => ({ after, until, node: id }));
    };
    const all = (await Promise.all(this.#deps.members.ids().map(queryNode))).flat();
    const stretches = all.toSorted((left, right) => compareInShard(right.until, left.until));
    return { stretches, mayBeIncomplete };
  }

  #downtimeMs(id: number): number {
    const downtimeMs = this.#deps.heartbeats.downtimeMs(id);
    return downtimeMs >= 0
      ? downtimeMs
      : this.#deps.environment.clock.monotonicMs() - this.#startedMs;
  }
}

function contains({ after, until }: Stretch, position: ShardPosition): boolean {
  return compareInShard(after, position) <= 0 && compareInShard(position, until) < 0;
}
