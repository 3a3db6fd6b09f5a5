// Checks that a cluster becomes balanced and idle after its last change. All pending work on
// members, replicas, slots and leaders must finish, and no work may repeat forever.
import { limits } from "../../src/base/limits/limits.ts";
import type { KvorumNode } from "../../src/cluster/node.ts";
import { votersWanted } from "../../src/cluster/membership/membership-rules.ts";
import {
  DEFAULT_WEIGHT,
  isWorthMoving,
  placedSize,
} from "../../src/cluster/rebalance/placement/place-replicas.ts";
import { countsAsLoad } from "../../src/cluster/rebalance/placement/leader-balancer.ts";
import type { Shard } from "../../src/cluster/shard.ts";
import {
  encodePlan,
  isPlannedAt,
  type PlannedShard,
  type ShardPlan,
} from "../../src/cluster/rebalance/shard-plan.ts";
import { SYSTEM_SHARD } from "../../src/storage/ownership.ts";
import { membersOf } from "../../src/raft/conf-change.ts";
import type { Fleet } from "../cluster/fleet.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";

/**
 * How long nothing must change. It is long enough for every node to get a chance to transfer a
 * leadership.
 */
const QUIET_MS = 12_000;
/** The number of zones that a cluster needs to survive the loss of any one of them. */
const ZONES_MIN = 3;

/** The zone of each node, by node ID. */
type ZoneByNode = ReadonlyMap<number, string>;

/** Tracks whether a cluster has become balanced and idle. */
export class IdleMonitor {
  readonly #fleet: Fleet;
  #before = "";
  #fingerprint = "";
  #sinceMs = 0;

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
  }

  /**
   * Returns why the cluster is not idle yet, or null if it is balanced and nothing has changed for
   * `QUIET_MS`.
   */
  check(): string | null {
    const { nowMs } = this.#fleet.world;
    const fingerprint = fingerprintOf(this.#fleet);
    if (fingerprint !== this.#fingerprint) {
      this.#before = this.#fingerprint;
      this.#fingerprint = fingerprint;
      this.#sinceMs = nowMs;
    }
    const left = pendingWorkOf(this.#fleet);
    if (left !== null) return left;
    if (nowMs - this.#sinceMs >= QUIET_MS) return null;
    return `the cluster is balanced, but keeps changing: ${this.#before}, then ${fingerprint}`;
  }
}

/**
 * Describes everything that the cluster changes automatically: the leaders, the replicas and the
 * placement plan.
 */
function fingerprintOf(fleet: Fleet): string {
  const shards = fleet.serving.flatMap(({ server }) =>
    [...server!.cluster.node.shards.values()].filter(({ replica }) => replica.isLeader),
  );
  const led = shards.map(({ id, replica }) => {
    const { raft } = internalsOf(replica);
    const { voters, learners } = raft.conf;
    return `${id}: ${raft.id} in term ${raft.term} of ${voters.join(" ")}/${learners.join(" ")}`;
  });
  const plan = fleet.leader?.server?.cluster.node.shardSet.plan;
  return [...led.toSorted(), plan === undefined ? "" : encodePlan(plan)].join(", ");
}

/** Describes the first difference from the desired state, or returns null if there is none. */
export function pendingWorkOf(fleet: Fleet): string | null {
  const nodes = fleet.serving.map(({ server }) => server!.cluster.node);
  const systemLeader = fleet.leader?.server?.cluster.node;
  if (systemLeader === undefined || nodes.length < fleet.machines.length)
    return "some nodes are not serving";
  const ids = nodes.map(({ identity }) => identity.nodeId);
  const members = systemLeader.members();
  if (!isSame(members, ids)) return `members ${members.join(" ")}, nodes ${ids.join(" ")}`;
  const { plan } = systemLeader.shardSet;
  if (plan.lost !== undefined) return `nodes ${plan.lost.join(" ")} still count as lost`;
  const led = new Map<number, Shard>();
  for (const { shards } of nodes) {
    for (const shard of shards.values()) if (shard.replica.serving) led.set(shard.id, shard);
  }
  const large = new Set(nodes.flatMap(largeSlots));
  const readReplicas = ids.filter((_, index) => fleet.machines[index]!.isReadReplica);
  const zoneOf = new Map(fleet.machines.map(({ zone }, index) => [ids[index]!, zone]));
  for (const id of readReplicas) zoneOf.delete(id);
  const fits = (shard: number, node: number): boolean => {
    const { bytes = Infinity, heldBytes = 0 } = nodes[ids.indexOf(node)]!.capacity.estimate ?? {};
    return (
      heldBytes + led.get(shard)!.memory.storedBytes <= (bytes * limits.moveFillPercentMax) / 100
    );
  };
  const reportedFull = systemLeader.guard.shortage()?.fullTargets ?? [];
  for (const planned of plan.shards) {
    // `maxmemory` still limits the capacity after the faults, and a migration must not exceed it.
    const full = reportedFull.filter((node) => isPlannedAt(planned, node));
    const isBlocked = ({ id, replica }: Shard): boolean =>
      full.some((node) => !membersOf(internalsOf(replica).raft.conf).has(node) && !fits(id, node));
    const waiting = [...led.values()]
      .filter(isBlocked)
      .flatMap(({ replica }) => Array.from(replica.keyspace.ownership.slots));
    const text = pendingShardWorkOf(
      planned,
      led.get(planned.id),
      plan.copies ?? Infinity,
      zoneOf,
      waiting.length === 0 ? large : new Set([...large, ...waiting]),
      readReplicas,
      (node) => fits(planned.id, node),
    );
    if (text !== null) return `shard ${planned.id} ${text}`;
  }
  const imbalance = replicaImbalance(plan, zoneOf, fits) ?? leaderImbalance(led, ids);
  return (
    imbalance ??
    recommendationOf(systemLeader) ??
    (fleet.isConverged ? null : "the replicas differ")
  );
}

/** Returns the slots that are too large to migrate, and therefore stay in their shard. */
function largeSlots({ shards, migrationSources }: KvorumNode): readonly number[] {
  const led = [...shards.values()].filter(({ replica }) => replica.serving);
  return led.flatMap((shard) => migrationSources.of(shard.replica).oversizedSlots);
}

/** Describes how one shard differs from the placement plan, or returns null if it does not. */
export function pendingShardWorkOf(
  planned: PlannedShard,
  shard: Shard | undefined,
  replicationFactor: number,
  zoneOf: ZoneByNode,
  large: ReadonlySet<number>,
  readReplicas: readonly number[] = [],
  fits: (node: number) => boolean = () => true,
): string | null {
  if (shard === undefined) return "has no leader";
  const { ownership } = internalsOf(shard.replica).applier.keyspace;
  if (planned.leaves === true) {
    const mustStay = ownership.count > 0 && ownership.slots.every((slot) => large.has(slot));
    if (!mustStay) return "has not been removed";
  }
  if (ownership.hasLocks) return "has slots that are locked";
  const hasAll = planned.slots.every(([from, to]) => {
    for (let slot = from; slot <= to; slot++)
      if (!ownership.has(slot) && !large.has(slot)) return false;
    return true;
  });
  if (!hasAll) return "lacks slots";
  const { conf } = internalsOf(shard.replica).raft;
  const { voters } = conf;
  const ids = [...zoneOf.keys()];
  const wanted = ids.filter((id) => isPlannedAt(planned, id));
  // A missing replica must wait until a node has the capacity for it.
  const able = ids.filter((id) => wanted.includes(id) || fits(id));
  if (planned.id !== SYSTEM_SHARD && wanted.length !== Math.min(replicationFactor, able.length)) {
    return `shall be at ${wanted.join(" ")}, with ${replicationFactor} copies`;
  }
  const present = [...membersOf(conf)];
  const all = [...wanted, ...readReplicas];
  if (!isSame(present, all)) return `is at ${present.join(" ")}, not ${all.join(" ")}`;
  if (voters.some((id) => readReplicas.includes(id))) return "has a read replica as a voter";
  // The remaining two of three voters keep their votes while the third replica waits.
  const isWaiting = wanted.length < Math.min(replicationFactor, ids.length);
  const hasVoters =
    voters.length === votersWanted(wanted.length) || (isWaiting && voters.length === wanted.length);
  if (conf.votersOutgoing.length > 0 || !hasVoters) {
    return `has voters ${voters.join(" ")} of ${present.join(" ")}`;
  }
  // A zone can take a voter only if one of its nodes has a replica, or has the capacity for one.
  const usable = new Map([...zoneOf].filter(([id]) => present.includes(id) || fits(id)));
  const crowded = crowdedZone(voters, usable);
  return crowded === null ? null : `has most of its voters ${voters.join(" ")} in ${crowded}`;
}

/**
 * Returns a zone that has a majority of the voters although there are enough zones to avoid that,
 * or null if there is none.
 */
export function crowdedZone(voters: readonly number[], zoneOf: ZoneByNode): string | null {
  const zones = new Set(zoneOf.values());
  if (zones.size < ZONES_MIN || voters.length < ZONES_MIN) return null;
  const votersIn = (zone: string): number => voters.filter((id) => zoneOf.get(id) === zone).length;
  return [...zones].find((zone) => votersIn(zone) * 2 > voters.length) ?? null;
}

/**
 * Describes an imbalance of replicas, or returns null. It compares only nodes in the same zone,
 * because a replica can move between those whenever it fits.
 */
export function replicaImbalance(
  { shards, weights }: Pick<ShardPlan, "shards" | "weights">,
  zoneOf: ZoneByNode,
  fits: (shard: number, node: number) => boolean = () => true,
): string | null {
  const weightOf = new Map(weights);
  const placed = shards.filter(({ id }) => id !== SYSTEM_SHARD);
  const sizeOf = (shard: PlannedShard): number => placedSize({ shards }, shard);
  const heldBy = (id: number): PlannedShard[] => placed.filter((shard) => isPlannedAt(shard, id));
  const sizes = new Map(
    [...zoneOf.keys()].map((id) => [id, heldBy(id).reduce((sum, each) => sum + sizeOf(each), 0)]),
  );
  const loadOf = (id: number, more: number): number =>
    (sizes.get(id)! + more) / (weightOf.get(id) ?? DEFAULT_WEIGHT);
  for (const [full, zone] of zoneOf) {
    const held = heldBy(full);
    for (const [empty, other] of zoneOf) {
      const shouldMove = (shard: PlannedShard): boolean =>
        !isPlannedAt(shard, empty) &&
        fits(shard.id, empty) &&
        isWorthMoving(sizeOf(shard), full, empty, loadOf);
      if (zone !== other || !held.some(shouldMove)) continue;
      const least = heldBy(empty).length;
      return `node ${full} has replicas of ${held.length} shards, and node ${empty} of ${least}`;
    }
  }
  return null;
}

/**
 * Describes an imbalance of leaders, or returns null. A node must transfer a shard's leadership if
 * it leads at least two more shards than another voter of that shard. The system shard is exempt.
 */
export function leaderImbalance(
  led: ReadonlyMap<number, Shard>,
  ids: readonly number[],
): string | null {
  const counts = new Map(ids.map((id) => [id, 0]));
  for (const { replica } of [...led.values()].filter(countsAsLoad)) {
    counts.set(internalsOf(replica).raft.id, counts.get(internalsOf(replica).raft.id)! + 1);
  }
  for (const { id, replica } of led.values()) {
    const leader = internalsOf(replica).raft.id;
    const transferTarget = internalsOf(replica).raft.conf.voters.find(
      (node) => counts.get(leader)! - counts.get(node)! > 1,
    );
    if (id === SYSTEM_SHARD || transferTarget === undefined) continue;
    const [most, least] = [counts.get(leader)!, counts.get(transferTarget)!];
    const other = `node ${transferTarget}, which votes in shard ${id}, ${least}`;
    return `node ${leader} leads ${most} shards, and ${other}`;
  }
  return null;
}

/** Describes what the balancer recommends, or returns null if it recommends nothing. */
function recommendationOf({ balancer }: KvorumNode): string | null {
  const advice = balancer.recommendation();
  return typeof advice === "string"
    ? null
    : `the balancer wants to ${advice.kind}: ${advice.reason}`;
}

function isSame(left: readonly number[], right: readonly number[]): boolean {
  return left.length === right.length && left.every((id) => right.includes(id));
}
