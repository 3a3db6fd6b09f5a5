// Chooses the nodes for the replicas of each shard. Replicas are spread over hosts and zones, in
// proportion to each node's capacity, and as few as possible move. This is a pure function of the
// plan and the members.
import { invariant } from "../../../base/invariant.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { isSuccessor, type PlannedShard, type ShardPlan } from "../shard-plan.ts";
import {
  defaultFailureDomain,
  chooseAcrossDomains,
  domainOverlap,
  countHosts,
  type FailureDomainOf,
} from "./failure-domains.ts";

/** The weight of a node that has no entry in the plan's `weights`. */
export const DEFAULT_WEIGHT = 100;

/**
 * The nodes of one shard. The array is modified during placement, and its identity stands for the
 * shard.
 */
type ReplicaNodes = number[];

/** The replicas of each node during placement. */
class ReplicaAssignment {
  readonly nodes: readonly number[];
  readonly failureDomainOf: FailureDomainOf;
  readonly #shardsByNode: ReadonlyMap<number, Set<ReplicaNodes>>;
  readonly #weights: ReadonlyMap<number, number>;
  /** The position of each shard in the plan, which breaks ties between equally good moves. */
  readonly #order: ReadonlyMap<ReplicaNodes, number>;

  constructor(
    plan: ShardPlan,
    all: readonly ReplicaNodes[],
    nodes: readonly number[],
    failureDomainOf: FailureDomainOf,
  ) {
    this.nodes = nodes;
    this.failureDomainOf = failureDomainOf;
    this.#shardsByNode = new Map(nodes.map((id) => [id, new Set()]));
    this.#weights = new Map(plan.weights);
    this.#order = new Map(all.map((chosen, place) => [chosen, place]));
    for (const chosen of all) for (const id of chosen) this.#shardsByNode.get(id)!.add(chosen);
  }

  /**
   * Returns a node's replica count relative to its weight, if it had `more` additional replicas.
   */
  loadOf(id: number, more: number): number {
    return (this.#shardsByNode.get(id)!.size + more) / (this.#weights.get(id) ?? DEFAULT_WEIGHT);
  }

  shardsOn(id: number): ReplicaNodes[] {
    const order = this.#order;
    return [...this.#shardsByNode.get(id)!].toSorted(
      (left, right) => order.get(left)! - order.get(right)!,
    );
  }

  /** Gives node `id` a replica of a shard, replacing the node at index `place` if there is one. */
  put(chosen: ReplicaNodes, place: number, id: number): void {
    invariant(!chosen.includes(id), "a node has at most one replica of a shard");
    if (place < chosen.length) this.#shardsByNode.get(chosen[place]!)!.delete(chosen);
    chosen[place] = id;
    this.#shardsByNode.get(id)!.add(chosen);
  }
}

/**
 * Returns the nodes that may get replicas. Drained nodes and read replicas are excluded. Lost
 * nodes, which have been down for a long time, are excluded if enough hosts remain without them.
 */
export function eligibleNodesOf(
  { copies = Infinity, drained, lost }: ShardPlan,
  members: readonly number[],
  failureDomainOf: FailureDomainOf = defaultFailureDomain,
): number[] {
  const staying = members.filter(
    (id) => drained?.includes(id) !== true && failureDomainOf(id).isReplica !== true,
  );
  const healthy = staying.filter((id) => lost?.includes(id) !== true);
  const wanted = Math.min(copies, countHosts(staying, failureDomainOf));
  const targets = countHosts(healthy, failureDomainOf) >= wanted ? healthy : staying;
  return targets.toSorted((left, right) => left - right);
}

/**
 * Returns the plan with `nodes` set for each shard. A shard's replicas are on as many hosts as the
 * replication factor requires, and in as many zones as possible. Without a replication factor, each
 * host gets one. If every member gets a replica, the plan lists no nodes. The system shard is on
 * all nodes, and read replicas have all shards.
 *
 * @param lastCreatedId Shards with higher numbers do not exist yet, so their initial voters are set
 *   to the chosen nodes.
 */
export function placeReplicas(
  plan: ShardPlan,
  members: readonly number[],
  lastCreatedId: number = plan.lastId,
  failureDomainOf: FailureDomainOf = defaultFailureDomain,
): ShardPlan {
  const nodes = eligibleNodesOf(plan, members, failureDomainOf);
  const readReplicas = members.filter((id) => failureDomainOf(id).isReplica === true);
  const replicationFactor = Math.min(plan.copies ?? Infinity, countHosts(nodes, failureDomainOf));
  if (replicationFactor + readReplicas.length === members.length)
    return { ...plan, shards: plan.shards.map(withoutNodes) };
  const others = plan.shards.filter(({ id }) => id !== SYSTEM_SHARD);
  const places = new Map<number, ReplicaNodes>(
    others.map((shard) => {
      const kept = (shard.nodes ?? []).filter((id) => nodes.includes(id));
      const staying = chooseAcrossDomains(kept, [], replicationFactor, failureDomainOf);
      // Keep the plan's order, so that a plan that needs no change is returned unchanged.
      return [shard.id, kept.filter((id) => staying.includes(id))];
    }),
  );
  const assignment = new ReplicaAssignment(plan, [...places.values()], nodes, failureDomainOf);
  for (const chosen of places.values()) {
    while (chosen.length < replicationFactor) {
      assignment.put(chosen, chosen.length, bestNode(chosen, chosen, assignment));
    }
    separateReplicas(chosen, assignment);
  }
  while (rebalanceOne(assignment));
  const shards = plan.shards.map((shard): PlannedShard => {
    const chosen = places.get(shard.id);
    if (chosen === undefined) return withoutNodes(shard);
    invariant(
      chosen.length === replicationFactor,
      "each shard gets as many replicas as the replication factor requires",
    );
    invariant(
      chosen.every((id) => nodes.includes(id)),
      "replicas are placed only on eligible nodes",
    );
    const startsEmpty = shard.id > lastCreatedId && shard.splitFrom === undefined;
    const voters = startsEmpty ? initialVotersOf(plan, shard.id, chosen) : shard.voters;
    return { ...shard, voters, nodes: [...chosen, ...readReplicas] };
  });
  return { ...plan, shards };
}

/**
 * Returns a shard's initial voters. The successor of an abandoned shard omits lost nodes, because
 * it must elect a leader even if too few nodes are left.
 */
function initialVotersOf(plan: ShardPlan, id: number, chosen: ReplicaNodes): number[] {
  const up = chosen.filter((node) => plan.lost?.includes(node) !== true);
  return (isSuccessor(plan, id) && up.length > 0 ? up : chosen).toSorted((a, b) => a - b);
}

/**
 * Returns the node without a replica that shares the fewest failure domains with `others`. Ties go
 * to the node that would have the lowest load.
 */
function bestNode(
  chosen: ReplicaNodes,
  others: readonly number[],
  assignment: ReplicaAssignment,
): number {
  let [best, leastCost, leastLoad] = [0, Infinity, Infinity];
  for (const id of assignment.nodes) {
    if (chosen.includes(id)) continue;
    const [cost, load] = [
      domainOverlap(id, others, assignment.failureDomainOf),
      assignment.loadOf(id, 1),
    ];
    if (cost > leastCost || (cost === leastCost && load >= leastLoad)) continue;
    [best, leastCost, leastLoad] = [id, cost, load];
  }
  invariant(best !== 0, "there are never more replicas than eligible nodes");
  return best;
}

/** Moves replicas that share a failure domain, as long as a better node exists. */
function separateReplicas(chosen: ReplicaNodes, assignment: ReplicaAssignment): void {
  const { nodes, failureDomainOf } = assignment;
  if (chosen.length === nodes.length) return;
  for (let at = 0; at < chosen.length; at++) {
    const others = chosen.filter((_, place) => place !== at);
    const cost = domainOverlap(chosen[at]!, others, failureDomainOf);
    if (cost === 0) continue;
    const target = bestNode(chosen, others, assignment);
    if (domainOverlap(target, others, failureDomainOf) >= cost) continue;
    assignment.put(chosen, at, target);
    at = -1;
  }
}

function withoutNodes({ nodes: _nodes, ...shard }: PlannedShard): PlannedShard {
  return shard;
}

/**
 * Moves one replica from the most loaded node possible to a node whose load stays below that node's
 * previous load. A move never increases the overlap of a shard's failure domains.
 *
 * @returns False if there is no such move.
 */
function rebalanceOne(assignment: ReplicaAssignment): boolean {
  const { nodes, failureDomainOf } = assignment;
  const rising = nodes.toSorted((a, b) => assignment.loadOf(a, 1) - assignment.loadOf(b, 1));
  const falling = nodes.toSorted((a, b) => assignment.loadOf(b, 0) - assignment.loadOf(a, 0));
  for (const from of falling) {
    const targets = rising.filter((to) => assignment.loadOf(to, 1) < assignment.loadOf(from, 0));
    if (targets.length === 0) return false;
    const held = assignment.shardsOn(from);
    for (const to of targets) {
      const moving = held.find((chosen) => {
        if (chosen.includes(to)) return false;
        const others = chosen.filter((id) => id !== from);
        return (
          domainOverlap(to, others, failureDomainOf) <= domainOverlap(from, others, failureDomainOf)
        );
      });
      if (moving === undefined) continue;
      assignment.put(moving, moving.indexOf(from), to);
      return true;
    }
  }
  return false;
}
