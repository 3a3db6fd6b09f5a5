// Chooses the nodes for the replicas of each shard. Replicas are spread over hosts and zones, in
// proportion to each node's capacity, and as little data as possible moves. This is a pure function
// of the plan, the members and what they can accept.
import { invariant } from "../../../base/invariant.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { isSuccessor, type PlannedShard, plannedSize, type ShardPlan } from "../shard-plan.ts";
import {
  defaultFailureDomain,
  chooseAcrossDomains,
  domainOverlap,
  countHosts,
  sharesHost,
  type FailureDomainOf,
} from "./failure-domains.ts";

/** The weight of a node that has no entry in the plan's `weights`. */
export const DEFAULT_WEIGHT = 100;

/**
 * A replica moves only if its new node ends up with less data than its old node had, by at least
 * this fraction of the replica's size.
 */
const MOVE_GAIN_MIN = 0.2;
/** Moves whose gains differ by less than this factor count as equally good. */
const EQUAL_GAIN_RATIO = 1.05;

/** What the nodes can accept during one placement. */
export interface PlacementBudget {
  /** Whether an operator's change may exceed the budget, because keys are evicted. */
  readonly mayEvict: boolean;
  /** The placement sets this if it had to pass over a node, so that it should be repeated later. */
  wasExceeded: boolean;
  /** Returns the data that a node must still receive to have a replica of a shard. */
  addedBytesOf(shard: number, node: number): number;
  /** Whether a replica needs any data, even if that data is counted for another replica. */
  needsData(shard: number, node: number): boolean;
  /** Returns how much a node can receive in total, or null if it cannot receive the shard now. */
  freeBytesOf(shard: number, node: number): number | null;
  /** Returns the present members of a shard's Raft group. */
  holdersOf(shard: number): readonly number[];
  isSick(node: number): boolean;
}

/** The drawbacks of a node that a new replica tolerates. */
interface Tolerance {
  readonly sickness?: boolean;
  readonly eviction?: boolean;
}

/** The replicas of one shard during placement. */
interface ShardReplicas {
  readonly id: number;
  readonly size: number;
  readonly nodes: number[];
  /** How many of the replicas this placement has assigned to other nodes. */
  moves: number;
  /** The lost or drained nodes that keep their replicas, because no other node accepts them. */
  retained: readonly number[];
}

/** The replicas of each node during placement. */
class ReplicaAssignment {
  readonly nodes: readonly number[];
  readonly failureDomainOf: FailureDomainOf;
  readonly #held: ReadonlyMap<number, { size: number; readonly shards: Set<ShardReplicas> }>;
  readonly #weights: ReadonlyMap<number, number>;
  readonly budget: PlacementBudget | undefined;
  /** The data that each node must still receive for the replicas that are assigned to it. */
  readonly #addedBytes = new Map<number, number>();

  constructor(
    plan: ShardPlan,
    all: Iterable<ShardReplicas>,
    nodes: readonly number[],
    failureDomainOf: FailureDomainOf,
    budget: PlacementBudget | undefined,
  ) {
    this.budget = budget;
    this.nodes = nodes;
    this.failureDomainOf = failureDomainOf;
    this.#held = new Map(nodes.map((id) => [id, { size: 0, shards: new Set() }]));
    this.#weights = new Map(plan.weights);
    for (const id of nodes) this.#charge(SYSTEM_SHARD, id, 1);
    for (const shard of all) for (const id of shard.nodes) this.#add(shard, id);
  }

  /** Returns the size of a node's data relative to its weight, if it had `more` in addition. */
  loadOf(id: number, more = 0): number {
    return (this.#held.get(id)!.size + more) / (this.#weights.get(id) ?? DEFAULT_WEIGHT);
  }

  shardsOn(id: number): ShardReplicas[] {
    return [...this.#held.get(id)!.shards].toSorted((left, right) => left.id - right.id);
  }

  /** Whether node `id` can receive a replica in addition to those that it has been assigned. */
  accepts(shard: ShardReplicas, id: number, { sickness, eviction }: Tolerance = {}): boolean {
    const { budget } = this;
    if (budget === undefined) return true;
    const [added, free] = [budget.addedBytesOf(shard.id, id), budget.freeBytesOf(shard.id, id)];
    const fits =
      free !== null &&
      (!budget.needsData(shard.id, id) ||
        eviction === true ||
        this.#addedBytes.get(id)! + added <= free);
    if (fits && (sickness === true || !budget.isSick(id))) return true;
    budget.wasExceeded = true;
    return false;
  }

  /** Gives node `id` a replica of a shard, replacing the node at index `place` if there is one. */
  put(shard: ShardReplicas, place: number, id: number): void {
    invariant(!shard.nodes.includes(id), "a node has at most one replica of a shard");
    if (place < shard.nodes.length) {
      const held = this.#held.get(shard.nodes[place]!)!;
      held.shards.delete(shard);
      held.size -= shard.size;
      this.#charge(shard.id, shard.nodes[place]!, -1);
    }
    shard.nodes[place] = id;
    shard.moves++;
    this.#add(shard, id);
  }

  #add(shard: ShardReplicas, id: number): void {
    const held = this.#held.get(id)!;
    held.shards.add(shard);
    held.size += shard.size;
    this.#charge(shard.id, id, 1);
  }

  #charge(shard: number, id: number, sign: 1 | -1): void {
    const bytes = this.budget?.addedBytesOf(shard, id) ?? 0;
    this.#addedBytes.set(id, (this.#addedBytes.get(id) ?? 0) + sign * bytes);
  }
}

/**
 * Returns the size by which a shard is placed, as an integer, so that sums are exact. A shard
 * without slots is about to be filled or is still being emptied, so it counts as an average one.
 */
export function placedSize({ shards }: Pick<ShardPlan, "shards">, shard: PlannedShard): number {
  return Math.ceil(plannedSize(shard) || SLOT_COUNT / shards.length);
}

/**
 * Returns whether it is worth moving a replica of this size between two nodes.
 *
 * @param loadOf Returns a node's data relative to its weight, if it had `more` in addition.
 */
export function isWorthMoving(
  size: number,
  from: number,
  to: number,
  loadOf: (id: number, more: number) => number,
): boolean {
  return loadOf(to, size * (1 + MOVE_GAIN_MIN)) <= loadOf(from, 0);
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
 * @param members The voters of the system shard come first. They are assumed to have the replicas
 *   of a shard for which the plan lists no nodes yet, because they have been members the longest.
 * @param lastCreatedId Shards with higher numbers do not exist yet, so their initial voters are set
 *   to the chosen nodes.
 * @param evensOut If false, replicas move only as far as the replication factor and the failure
 *   domains require.
 * @param budget A replica that no node accepts stays on its lost or drained node, or is omitted.
 *   Without a budget, the result is the placement that unlimited capacity would allow.
 */
export function placeReplicas(
  plan: ShardPlan,
  members: readonly number[],
  lastCreatedId: number = plan.lastId,
  failureDomainOf: FailureDomainOf = defaultFailureDomain,
  evensOut = true,
  budget?: PlacementBudget,
): ShardPlan {
  const nodes = eligibleNodesOf(plan, members, failureDomainOf);
  const readReplicas = members.filter((id) => failureDomainOf(id).isReplica === true);
  const replicationFactor = Math.min(plan.copies ?? Infinity, countHosts(nodes, failureDomainOf));
  const isOnAll = replicationFactor + readReplicas.length === members.length;
  if (isOnAll && (budget === undefined || plan.shards.every((shard) => !shard.nodes)))
    return { ...plan, shards: plan.shards.map(withoutNodes) };
  const others = plan.shards.filter(({ id }) => id !== SYSTEM_SHARD);
  const planned = new Map(others.map((shard) => [shard.id, shard.nodes]));
  const eligible = new Set(nodes);
  const presentNodesOf = ({ id, nodes: listed, splitFrom }: PlannedShard): readonly number[] => {
    if (listed !== undefined || id <= lastCreatedId) return listed ?? members;
    return splitFrom === undefined ? [] : (planned.get(splitFrom) ?? members);
  };
  const places = new Map<number, ShardReplicas>(
    others.map((shard) => {
      const kept = presentNodesOf(shard).filter((id) => eligible.has(id));
      const staying = chooseAcrossDomains(kept, [], replicationFactor, failureDomainOf);
      // Keep the plan's order, so that a plan that needs no change is returned unchanged.
      const chosen = kept.filter((id) => staying.includes(id));
      const size = placedSize(plan, shard);
      return [shard.id, { id: shard.id, size, nodes: chosen, moves: 0, retained: [] }];
    }),
  );
  const assignment = new ReplicaAssignment(plan, places.values(), nodes, failureDomainOf, budget);
  const leaving = members.filter((id) => !eligible.has(id) && !readReplicas.includes(id));
  for (const shard of [...places.values()].toSorted((left, right) => right.size - left.size)) {
    if (shard.nodes.length < replicationFactor) {
      const listed = presentNodesOf(others.find(({ id }) => id === shard.id)!);
      const present = new Set([...listed, ...(budget?.holdersOf(shard.id) ?? [])]);
      const outgoing = leaving.filter((id) => present.has(id));
      addReplicas(plan, shard, replicationFactor, outgoing, assignment);
    }
    if (shard.retained.length === 0) separateReplicas(shard, assignment);
  }
  if (evensOut) while (rebalanceOne(assignment));
  const shards = plan.shards.map((shard): PlannedShard => {
    const chosen = places.get(shard.id)?.nodes;
    if (chosen === undefined || (isOnAll && chosen.length === replicationFactor))
      return withoutNodes(shard);
    invariant(
      chosen.length === replicationFactor || budget?.wasExceeded === true,
      "each shard gets as many replicas as the replication factor requires, if they fit",
    );
    invariant(
      chosen.every((id) => nodes.includes(id)),
      "replicas are placed only on eligible nodes",
    );
    const startsEmpty = shard.id > lastCreatedId && shard.splitFrom === undefined;
    const voters = startsEmpty ? initialVotersOf(plan, shard.id, chosen) : shard.voters;
    return {
      ...shard,
      voters,
      nodes: [...chosen, ...places.get(shard.id)!.retained, ...readReplicas],
    };
  });
  return { ...plan, shards };
}

/**
 * Adds replicas to a shard until it has `count`, or until no node accepts one.
 *
 * @param outgoing The lost and drained nodes that have a replica.
 */
function addReplicas(
  { lost = [], drained = [] }: ShardPlan,
  shard: ShardReplicas,
  count: number,
  outgoing: readonly number[],
  assignment: ReplicaAssignment,
): void {
  const { nodes } = shard;
  const { failureDomainOf, budget } = assignment;
  const working = outgoing.filter((id) => !lost.includes(id));
  const eviction = budget?.mayEvict === true && outgoing.every((id) => drained.includes(id));
  // A new shard starts empty, and needs all its voters. The migration of its slots is checked.
  const isNew = nodes.length + outgoing.length === 0;
  while (nodes.length < count) {
    const ideal = bestNode(shard, nodes, assignment, () => true);
    const overlapOf = (id: number): number => domainOverlap(id, nodes, failureDomainOf);
    // A replica on a slow node or in a shared zone is better than none, but worse than one that
    // still works on a drained node.
    const isMissing = !isNew && nodes.length + working.length < count;
    const isApart = (id: number): boolean =>
      isMissing ? !sharesHost(id, nodes, failureDomainOf) : overlapOf(id) <= overlapOf(ideal);
    const find = (tolerance: Tolerance): number =>
      bestNode(
        shard,
        nodes,
        assignment,
        (id) => isApart(id) && assignment.accepts(shard, id, tolerance),
      );
    const target = find({}) || (isNew ? ideal : find({ sickness: isMissing, eviction }));
    if (target === 0) break;
    assignment.put(shard, nodes.length, target);
  }
  shard.retained = [...new Set([...working, ...outgoing])]
    .filter((id) => !sharesHost(id, nodes, failureDomainOf))
    .slice(0, count - nodes.length);
}

/**
 * Returns a shard's initial voters. The successor of an abandoned shard omits lost nodes, because
 * it must elect a leader even if too few nodes are left.
 */
function initialVotersOf(plan: ShardPlan, id: number, chosen: readonly number[]): number[] {
  const up = chosen.filter((node) => plan.lost?.includes(node) !== true);
  return (isSuccessor(plan, id) && up.length > 0 ? up : chosen).toSorted((a, b) => a - b);
}

/**
 * Returns the node without a replica that shares the fewest failure domains with `others`. Ties go
 * to the node that would have the lowest load. Returns 0 if no node is allowed.
 */
function bestNode(
  { nodes: chosen, size }: ShardReplicas,
  others: readonly number[],
  assignment: ReplicaAssignment,
  isAllowed: (id: number) => boolean,
): number {
  let [best, leastCost, leastLoad] = [0, Infinity, Infinity];
  for (const id of assignment.nodes) {
    if (chosen.includes(id)) continue;
    const [cost, load] = [
      domainOverlap(id, others, assignment.failureDomainOf),
      assignment.loadOf(id, size),
    ];
    if (cost > leastCost || (cost === leastCost && load >= leastLoad) || !isAllowed(id)) continue;
    [best, leastCost, leastLoad] = [id, cost, load];
  }
  return best;
}

/** Moves replicas that share a failure domain, as long as a better node exists. */
function separateReplicas(shard: ShardReplicas, assignment: ReplicaAssignment): void {
  const chosen = shard.nodes;
  const { nodes, failureDomainOf } = assignment;
  if (chosen.length === nodes.length) return;
  for (let at = 0; at < chosen.length; at++) {
    const others = chosen.filter((_, place) => place !== at);
    const cost = domainOverlap(chosen[at]!, others, failureDomainOf);
    if (cost === 0) continue;
    const isBetter = (id: number): boolean =>
      domainOverlap(id, others, failureDomainOf) < cost && assignment.accepts(shard, id);
    const target = bestNode(shard, others, assignment, isBetter);
    if (target === 0) continue;
    assignment.put(shard, at, target);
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
  const rising = assignment.nodes.toSorted((a, b) => assignment.loadOf(a) - assignment.loadOf(b));
  for (const from of rising.toReversed()) {
    const held = assignment.shardsOn(from);
    for (const to of rising) {
      if (to === from) break;
      const moving = bestMove(held, from, to, assignment);
      if (moving === null) continue;
      assignment.put(moving, moving.nodes.indexOf(from), to);
      return true;
    }
  }
  return false;
}

/**
 * Returns the shard whose move evens out two nodes best, or null if none is worth moving. Ties go
 * to the shard with the fewest moves, so that the leaders of many shards share the sending.
 */
function bestMove(
  held: readonly ShardReplicas[],
  from: number,
  to: number,
  assignment: ReplicaAssignment,
): ShardReplicas | null {
  const { failureDomainOf } = assignment;
  const loadOf = (id: number, more: number): number => assignment.loadOf(id, more);
  let best: ShardReplicas | null = null;
  let bestGain = 0;
  for (const shard of held) {
    const { nodes, size, moves } = shard;
    if (!isWorthMoving(size, from, to, loadOf) || nodes.includes(to)) continue;
    const gain = loadOf(from, 0) - Math.max(loadOf(to, size), loadOf(from, -size));
    const ratio = best !== null && moves < best.moves ? 1 / EQUAL_GAIN_RATIO : EQUAL_GAIN_RATIO;
    if (gain <= bestGain * ratio) continue;
    const others = nodes.filter((id) => id !== from);
    if (domainOverlap(to, others, failureDomainOf) > domainOverlap(from, others, failureDomainOf))
      continue;
    // A move cannot finish while a planned node is down, so it would only add a replica.
    if (shard.retained.length > 0 || !assignment.accepts(shard, to)) continue;
    [best, bestGain] = [shard, gain];
  }
  return best;
}
