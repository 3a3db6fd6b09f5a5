// Which nodes have copies of which shards: even numbers, and as little moving as possible. A pure
// function of the plan and the members.
import { invariant } from "../../base/invariant.ts";
import { FIRST_SHARD } from "../../keyspace/ownership.ts";
import type { PlannedShard, ShardPlan } from "../sharding/shard-plan.ts";
import { unknownSite, chooseApart, closeness, countHosts, type SiteOf } from "./sites.ts";

/** A shard's nodes while they are chosen. */
type Places = Map<number, number[]>;

/** Who may have copies: no node that is emptied, and none that is lost where others suffice. */
export function takersOf(
  { copies = Infinity, drained, lost }: ShardPlan,
  members: readonly number[],
  siteOf: SiteOf = unknownSite,
): number[] {
  const staying = members.filter(
    (id) => drained?.includes(id) !== true && siteOf(id).isReplica !== true,
  );
  const healthy = staying.filter((id) => lost?.includes(id) !== true);
  const wanted = Math.min(copies, countHosts(staying, siteOf));
  const takers = countHosts(healthy, siteOf) >= wanted ? healthy : staying;
  return takers.toSorted((left, right) => left - right);
}

/**
 * The plan with the nodes of each shard, on as many hosts as there shall be copies, and in as many
 * zones as that allows. Where nobody has said how many, each host has one; where that means all
 * members, the plan names none. The first shard is everywhere, and replicas have all shards.
 *
 * @param lastBornId Shards with higher numbers are not made yet: they are born where they belong.
 */
export function placeCopies(
  plan: ShardPlan,
  members: readonly number[],
  lastBornId: number = plan.lastId,
  siteOf: SiteOf = unknownSite,
): ShardPlan {
  const nodes = takersOf(plan, members, siteOf);
  const replicas = members.filter((id) => siteOf(id).isReplica === true);
  const copies = Math.min(plan.copies ?? Infinity, countHosts(nodes, siteOf));
  if (copies + replicas.length === members.length)
    return { ...plan, shards: plan.shards.map(withoutNodes) };
  const others = plan.shards.filter(({ id }) => id !== FIRST_SHARD);
  const places: Places = new Map(
    others.map((shard) => {
      const kept = (shard.nodes ?? []).filter((id) => nodes.includes(id));
      const staying = chooseApart(kept, [], copies, siteOf);
      // In the plan's order: a plan that places nothing anew must come out as it went in.
      return [shard.id, kept.filter((id) => staying.includes(id))];
    }),
  );
  for (const chosen of places.values()) {
    while (chosen.length < copies) chosen.push(bestTaker(chosen, places, nodes, siteOf));
    partCopies(chosen, places, nodes, siteOf);
  }
  evenCopies(places, nodes, siteOf);
  const shards = plan.shards.map((shard): PlannedShard => {
    const chosen = places.get(shard.id);
    if (chosen === undefined) return withoutNodes(shard);
    invariant(chosen.length === copies, "each shard gets as many copies as there shall be");
    invariant(
      chosen.every((id) => nodes.includes(id)),
      "copies go only to nodes that may have some",
    );
    const voters = shard.id > lastBornId ? chosen.toSorted((a, b) => a - b) : shard.voters;
    return { ...shard, voters, nodes: [...chosen, ...replicas] };
  });
  return { ...plan, shards };
}

/** Who stands furthest from those who have a copy; of several, who has fewest. */
function bestTaker(
  chosen: readonly number[],
  places: Places,
  nodes: readonly number[],
  siteOf: SiteOf,
): number {
  const counts = copiesAt(places, nodes);
  const free = nodes.filter((id) => !chosen.includes(id));
  invariant(free.length > 0, "there are never more copies than takers");
  const cost = (id: number): number => closeness(id, chosen, siteOf);
  return free.reduce((best, id) => {
    const difference = cost(id) - cost(best) || counts.get(id)! - counts.get(best)!;
    return difference < 0 ? id : best;
  });
}

/** Moves copies that would fail together as long as there is a better place. */
function partCopies(
  chosen: number[],
  places: Places,
  nodes: readonly number[],
  siteOf: SiteOf,
): void {
  if (chosen.length === nodes.length) return;
  for (let at = 0; at < chosen.length; at++) {
    const others = chosen.filter((_, place) => place !== at);
    const cost = closeness(chosen[at]!, others, siteOf);
    if (cost === 0) continue;
    const free = nodes.filter((id) => id !== chosen[at]);
    const taker = bestTaker(others, places, free, siteOf);
    if (closeness(taker, others, siteOf) >= cost) continue;
    chosen[at] = taker;
    at = -1;
  }
}

function withoutNodes({ nodes: _nodes, ...shard }: PlannedShard): PlannedShard {
  return shard;
}

/**
 * Moves single copies from who has most to who has least, until nobody has two more; but none to
 * where it would stand closer to the others.
 */
function evenCopies(places: Places, nodes: readonly number[], siteOf: SiteOf): void {
  for (;;) {
    const move = evenMove(places, nodes, siteOf);
    if (move === null) return;
    invariant(
      move.chosen.includes(move.from) && !move.chosen.includes(move.to),
      "a copy moves from who has it to who has none",
    );
    move.chosen[move.chosen.indexOf(move.from)] = move.to;
  }
}

function evenMove(
  places: Places,
  nodes: readonly number[],
  siteOf: SiteOf,
): { readonly chosen: number[]; readonly from: number; readonly to: number } | null {
  const counts = copiesAt(places, nodes);
  const rising = nodes.toSorted((left, right) => counts.get(left)! - counts.get(right)!);
  const falling = nodes.toSorted((left, right) => counts.get(right)! - counts.get(left)!);
  for (const from of falling) {
    for (const to of rising) {
      if (counts.get(from)! - counts.get(to)! < 2) break;
      for (const chosen of places.values()) {
        if (!chosen.includes(from) || chosen.includes(to)) continue;
        const others = chosen.filter((id) => id !== from);
        if (closeness(to, others, siteOf) > closeness(from, others, siteOf)) continue;
        return { chosen, from, to };
      }
    }
  }
  return null;
}

function copiesAt(places: Places, nodes: readonly number[]): Map<number, number> {
  const counts = new Map(nodes.map((id) => [id, 0]));
  for (const chosen of places.values())
    for (const id of chosen) counts.set(id, counts.get(id)! + 1);
  return counts;
}
