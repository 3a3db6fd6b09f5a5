// Keeps re-replication, rebalancing and slot migrations from filling the nodes that receive the
// data, and reports what has to wait. See docs/internals/balancer.md.
import { limits } from "../../../base/limits/limits.ts";
import { evictionRules } from "../../../replica/expiry/eviction-policy.ts";
import type { NodeCapacity } from "../../../transport/generated/messages.ts";
import type { ShardPlan } from "../shard-plan.ts";
import { type DataFlow, DataLayout } from "./data-layout.ts";
import { countHosts } from "./failure-domains.ts";
import { eligibleNodesOf, type PlacementBudget, placeReplicas } from "./place-replicas.ts";
import type { Heartbeats } from "../../heartbeats.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { ValueCache } from "../../maintenance/value-cache.ts";
import type { MemberDirectory } from "../../membership/member-directory.ts";
import type { Capacity } from "../../resources/capacity.ts";
import { FULL_PERMILLE, type MemoryLimit } from "../../resources/memory-limit.ts";
import type { SlotMap } from "../../routing/slot-map.ts";
import type { SicknessWatch } from "../../sickness/sickness-watch.ts";
import type { LoadStats } from "../planner/load-stats.ts";

/** Nodes with equal shares differ by about this fraction of their capacity. */
const USAGE_SPREAD = 0.02;

/** What the cluster cannot do for lack of capacity. */
export interface CapacityShortage {
  /** The shards that need another replica, which no node can accept. */
  readonly waitingShards: readonly number[];
  readonly waitingBytes: number;
  /** The nodes that are too full for slots that should migrate to them. */
  readonly fullTargets: readonly number[];
  /** The nodes whose replicas would not fit on the other hosts if their host failed. */
  readonly irreplaceableNodes: readonly number[];
  /** Whether any key may be evicted, so that nodes are normally full. */
  readonly isCache: boolean;
}

interface CapacityGuardDeps {
  readonly shards: Pick<LocalShards, "plan">;
  readonly members: Pick<MemberDirectory, "failureDomainOf" | "ids">;
  readonly memory: Pick<MemoryLimit, "settings">;
  readonly cache: ValueCache | null;
  readonly capacity: Pick<Capacity, "host">;
  readonly heartbeats: Pick<Heartbeats, "hasFullReplica" | "isDiskFull" | "isLogFull">;
  readonly sickness: Pick<SicknessWatch, "isUnfit" | "vitalsOf">;
  readonly slotMap: Pick<SlotMap, "ownerOf">;
  readonly loadStats: Pick<LoadStats, "capacityOf" | "groupOf" | "sizeOf">;
}

export class CapacityGuard {
  readonly #deps: CapacityGuardDeps;

  constructor(deps: CapacityGuardDeps) {
    this.#deps = deps;
  }

  /** Returns what the nodes can accept now. It is valid for one placement of `plan`. */
  budgetFor(plan: ShardPlan): PlacementBudget {
    const layout = this.#layoutOf(plan);
    const free = new Map(this.#deps.members.ids().map((id) => [id, this.#freeBytesOf(id, layout)]));
    const isUnmeasured = (shard: number): boolean =>
      this.#hasCapacities && layout.flowsInto(shard).some(({ holders }) => holders.length === 0);
    return {
      mayEvict: this.isCache,
      wasExceeded: false,
      addedBytesOf: (shard, node) => layout.addedBytesOf(shard, node),
      needsData: (shard, node) => layout.needsData(shard, node),
      freeBytesOf: (shard, node) => (isUnmeasured(shard) ? null : (free.get(node) ?? null)),
      holdersOf: (shard) => this.#deps.loadStats.groupOf(shard).members,
      isSick: (node) => this.#deps.sickness.isUnfit(node),
    };
  }

  /** Whether all replicas of shard `target` can store the next group of slots from `source`. */
  mayImport(target: number, source: number): boolean {
    const { plan } = this.#deps.shards;
    if (!this.#hasCapacities || isFullyReplicated(plan)) return true;
    const layout = this.#layoutOf(plan);
    const flow = layout.flowsInto(target).find((each) => each.source === source);
    return flow === undefined || this.#fullTargetsOf(target, flow, layout).length === 0;
  }

  /** Returns a sick node to which the slot migrations of `plan` would send data, if any. */
  sickTargetOf(plan: ShardPlan): number | undefined {
    const { shards, sickness, members } = this.#deps;
    const sick = members.ids().filter((id) => sickness.isUnfit(id));
    if (sick.length === 0 || plan.lastId > shards.plan.lastId) return undefined;
    const [before, after] = [this.#layoutOf(shards.plan), this.#layoutOf(plan)];
    return sick.find((id) => after.plannedBytesOf(id) > before.plannedBytesOf(id));
  }

  /**
   * Returns a node for which a migration that `plan` adds would wait from its start, if any. The
   * balancer would make no other change during that wait.
   */
  blockedTargetOf(plan: ShardPlan): number | undefined {
    const { shards, loadStats, heartbeats } = this.#deps;
    const [before, after] = [this.#layoutOf(shards.plan), this.#layoutOf(plan)];
    const checksNodes = this.#hasCapacities && !isFullyReplicated(plan);
    for (const { id } of plan.shards) {
      const counts = new Map(before.flowsInto(id).map((flow) => [flow.source, flow.slotCount]));
      for (const flow of after.flowsInto(id)) {
        if (flow.source === id || flow.slotCount <= (counts.get(flow.source) ?? 0)) continue;
        if (
          loadStats.sizeOf(id).addressedPermille >= FULL_PERMILLE ||
          heartbeats.hasFullReplica(id)
        )
          return loadStats.groupOf(id).members[0];
        const [full] = checksNodes ? this.#fullTargetsOf(id, flow, after) : [];
        if (full !== undefined) return full;
      }
    }
    return undefined;
  }

  /**
   * Returns a node that would fill up during the migrations of `plan`, if any. This estimates the
   * size of a slot from its shard's average, so it does not suit slots that were measured.
   */
  fullTargetOf(plan: ShardPlan): number | undefined {
    if (!this.#hasCapacities || this.isCache || isFullyReplicated(plan)) return undefined;
    const layout = this.#layoutOf(plan);
    const arriving = new Map<number, number>();
    for (const { id } of plan.shards) {
      for (const node of new Set(this.#deps.loadStats.groupOf(id).members))
        arriving.set(node, (arriving.get(node) ?? 0) + layout.addedBytesOf(id, node));
    }
    const isFull = ([node, bytes]: [number, number]): boolean =>
      bytes > 0 && bytes > (this.#freeBytesOf(node, layout) ?? Infinity);
    return [...arriving].find(isFull)?.[0];
  }

  /** Returns a clause that warns an operator if the data of `plan` does not fit, or else null. */
  warningFor(plan: ShardPlan): string | null {
    const { shards, loadStats } = this.#deps;
    if (!this.#hasCapacities) return null;
    const members = this.#deps.members.ids();
    const budget = { ...this.budgetFor(plan), mayEvict: false };
    const { failureDomainOf } = this.#deps.members;
    const placed = placeReplicas(plan, members, shards.plan.lastId, failureDomainOf, true, budget);
    const layout = this.#layoutOf(placed);
    const isOverfilled = (id: number): boolean => {
      const kept = placed.shards.filter(({ nodes = members }) => nodes.includes(id));
      const bytes = kept.reduce((sum, shard) => sum + layout.bytesOf(shard.id), 0);
      const capacity = loadStats.capacityOf(id)?.bytes ?? Infinity;
      return layout.plannedBytesOf(id) > 0 && bytes > capacity * fillFraction();
    };
    if (this.#waitingShardsOf(placed).length === 0 && !members.some(isOverfilled)) return null;
    return this.isCache
      ? "keys will be evicted to make the data fit"
      : "some data will not move until a healthy node has free capacity for it";
  }

  /** Returns the warning for the removal of a node, which moves the same data as its drain. */
  removalWarningFor(id: number): string | null {
    const { shards, members } = this.#deps;
    const plan = { ...shards.plan, drained: [...(shards.plan.drained ?? []), id] };
    const staying = eligibleNodesOf(plan, members.ids(), members.failureDomainOf);
    return staying.length === 0 || isFullyReplicated(plan) ? null : this.warningFor(plan);
  }

  /** Returns null if the capacities are not known, or if every node stores all data anyway. */
  shortage(): CapacityShortage | null {
    const { plan } = this.#deps.shards;
    if (!this.#hasCapacities || isFullyReplicated(plan)) return null;
    const layout = this.#layoutOf(plan);
    const waitingShards = this.#waitingShardsOf(plan);
    const fullTargets = plan.shards.flatMap(({ id }) =>
      layout.flowsInto(id).flatMap((flow) => this.#fullTargetsOf(id, flow, layout)),
    );
    return {
      waitingShards,
      waitingBytes: waitingShards.reduce((sum, id) => sum + layout.peakBytesOf(id), 0),
      fullTargets: [...new Set(fullTargets)],
      irreplaceableNodes: waitingShards.length > 0 ? [] : this.#irreplaceableNodes(plan, layout),
      isCache: this.isCache,
    };
  }

  /** Whether all members report their capacity while they are up. */
  get #hasCapacities(): boolean {
    return this.#deps.capacity.host !== null;
  }

  get isCache(): boolean {
    const { maxMemoryPolicy, maxMemoryBytes, maxDiskBytes } = this.#deps.memory.settings;
    const limitBytes = this.#deps.cache === null ? maxMemoryBytes : maxDiskBytes;
    return limitBytes > 0 && evictionRules[maxMemoryPolicy].from === "all";
  }

  #layoutOf(plan: ShardPlan): DataLayout {
    return new DataLayout(plan, this.#deps.loadStats, this.#deps.slotMap);
  }

  /** Returns null if the node is down, or its disk is full or stalled. */
  #freeBytesOf(id: number, layout: DataLayout): number | null {
    const { heartbeats, sickness, loadStats } = this.#deps;
    if (!this.#hasCapacities) return Infinity;
    const capacity = loadStats.capacityOf(id);
    if (capacity === undefined || (sickness.vitalsOf(id)?.stalledMs ?? 0) > 0) return null;
    if (heartbeats.isDiskFull(id) || heartbeats.isLogFull(id)) return null;
    if (this.#fitsAllData(id, capacity, layout)) return Infinity;
    const storedBytes = layout.storedBytesOf(id);
    // An empty node may become as full as the others, or it could not replace one of its own size.
    const peerFraction = storedBytes > 0 ? 0 : Math.min(1, this.#highestUsage() + USAGE_SPREAD);
    const fraction = Math.max(fillFraction(), peerFraction);
    return capacity.bytes * fraction - Math.max(storedBytes, capacity.heldBytes);
  }

  /** Whether a peer that is no larger stores all data, so that this node cannot fill up first. */
  #fitsAllData(id: number, { bytes }: NodeCapacity, layout: DataLayout): boolean {
    const { totalBytes } = layout;
    if (totalBytes === 0 || totalBytes > bytes * (1 + USAGE_SPREAD)) return false;
    return this.#deps.members.ids().some((peer) => {
      if (peer === id || layout.storedBytesOf(peer) < totalBytes) return false;
      return (this.#deps.loadStats.capacityOf(peer)?.bytes ?? Infinity) <= bytes;
    });
  }

  #highestUsage(): number {
    const known = this.#deps.members
      .ids()
      .flatMap((id) => this.#deps.loadStats.capacityOf(id) ?? []);
    return Math.max(...known.map(({ heldBytes, bytes }) => heldBytes / bytes));
  }

  #fullTargetsOf(target: number, { bytes, holders }: DataFlow, layout: DataLayout): number[] {
    const { heartbeats, loadStats } = this.#deps;
    // The balancer migrates no slots to a full node, so in a cache, an operator has asked for this.
    if (this.isCache) return [];
    const groupBytes = Math.min(bytes, limits.slotGroupBytesMax);
    return loadStats.groupOf(target).members.filter((id) => {
      if (holders.includes(id)) return false;
      return heartbeats.isDiskFull(id) || groupBytes > (this.#freeBytesOf(id, layout) ?? Infinity);
    });
  }

  #waitingShardsOf(plan: ShardPlan): number[] {
    const { members } = this.#deps;
    const eligible = new Set(eligibleNodesOf(plan, members.ids(), members.failureDomainOf));
    const wanted = Math.min(plan.copies ?? Infinity, countHosts(eligible, members.failureDomainOf));
    return plan.shards
      .filter(({ nodes }) => nodes && nodes.filter((id) => eligible.has(id)).length < wanted)
      .map(({ id }) => id);
  }

  /** Tries the failure of each host, if there is a spare one. Large replicas are placed first. */
  #irreplaceableNodes(plan: ShardPlan, layout: DataLayout): number[] {
    const { members, loadStats } = this.#deps;
    const up = eligibleNodesOf(plan, members.ids(), members.failureDomainOf)
      .filter((id) => loadStats.capacityOf(id) !== undefined)
      .map((id) => {
        const freeBytes = (this.#freeBytesOf(id, layout) ?? 0) - layout.plannedBytesOf(id);
        return { id, host: members.failureDomainOf(id).host, freeBytes };
      });
    const allHosts = new Set(up.map(({ host }) => host));
    if (allHosts.size <= (plan.copies ?? Infinity)) return [];
    const shards = plan.shards
      .map(({ id, nodes = [] }) => {
        return {
          bytes: layout.bytesOf(id),
          hosts: nodes.map((at) => members.failureDomainOf(at).host),
        };
      })
      .toSorted((left, right) => right.bytes - left.bytes);
    const isRepairable = (failed: string): boolean => {
      const free = up.map(({ freeBytes }) => freeBytes);
      for (const { bytes, hosts } of shards) {
        if (bytes === 0 || !hosts.includes(failed)) continue;
        const usable = free.map((each, at) => (hosts.includes(up[at]!.host) ? 0 : each));
        const most = Math.max(...usable);
        if (most < bytes) return false;
        free[usable.indexOf(most)] = most - bytes;
      }
      return true;
    };
    const critical = new Set([...allHosts].filter((host) => !isRepairable(host)));
    return up.filter(({ host }) => critical.has(host)).map(({ id }) => id);
  }
}

function fillFraction(): number {
  return limits.moveFillPercentMax / 100;
}

function isFullyReplicated({ shards }: ShardPlan): boolean {
  return shards.every(({ nodes }) => nodes === undefined);
}
