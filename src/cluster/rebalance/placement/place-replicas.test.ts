// Tests that replica placement is balanced and moves no more replicas than necessary.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { type ShardPlan, reshardedPlan, SINGLE_SHARD_PLAN, withNewShards } from "../shard-plan.ts";
import { placeReplicas } from "./place-replicas.ts";
import { countHosts, type FailureDomain } from "./failure-domains.ts";

const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

function nodesOf(plan: ShardPlan): (readonly number[])[] {
  return plan.shards.flatMap(({ nodes }) => (nodes === undefined ? [] : [nodes]));
}

/** Grows or truncates the plan to `count` shards. */
function withShards(plan: ShardPlan, count: number): ShardPlan {
  const grown = withNewShards(plan, Math.max(0, count - plan.shards.length), [1]);
  return { ...grown, shards: grown.shards.slice(0, count) };
}

/** Returns the difference between the highest and lowest number of occurrences of a member. */
function spreadOf(members: readonly number[], found: readonly number[]): number {
  const counts = members.map((id) => found.filter((each) => each === id).length);
  return Math.max(...counts) - Math.min(...counts);
}

/** Returns the number of replicas that must be created to get from one plan to the other. */
function movedBetween(before: ShardPlan, after: ShardPlan): number {
  return after.shards.reduce((sum, { id, nodes = [] }) => {
    const had = before.shards.find((shard) => shard.id === id)?.nodes ?? [];
    return sum + nodes.filter((node) => !had.includes(node)).length;
  }, 0);
}

test("replica counts stay balanced as nodes and shards are added and removed", async () => {
  const steps = fc.array(fc.record({ shards: fc.integer({ min: 2, max: 24 }), nodes: fc.nat(8) }));
  await fc.assert(
    fc.property(steps, fc.constantFrom(1, 3, 5), (all, copies) => {
      let plan: ShardPlan = { ...SINGLE_SHARD_PLAN, copies };
      for (const { shards, nodes } of all) {
        const members = range(nodes + 1);
        plan = placeReplicas(withShards(plan, shards), members, plan.lastId);
        const places = nodesOf(plan);
        const areNamed = members.length > copies;
        expect(places).toHaveLength(areNamed ? plan.shards.length - 1 : 0);
        for (const place of places) expect(new Set(place).size).toBe(copies);
        expect(spreadOf(members, places.flat())).toBeLessThan(2);
        expect(placeReplicas(plan, members)).toEqual(plan);
      }
    }),
  );
});

test("moves only an added node's share, or only a removed node's replicas", () => {
  const five = placeReplicas(
    reshardedPlan({ ...SINGLE_SHARD_PLAN, copies: 3 }, 11, range(5)),
    range(5),
    1,
  );
  const six = placeReplicas(five, range(6));
  expect(movedBetween(five, six)).toBe(5);
  const without = range(6).filter((id) => id !== 2);
  const lost = nodesOf(six).filter((nodes) => nodes.includes(2)).length;
  expect(movedBetween(six, placeReplicas(six, without))).toBe(lost);
});

test("new shards start on their planned nodes, and others keep their initial voters", () => {
  const plan = placeReplicas(
    reshardedPlan({ ...SINGLE_SHARD_PLAN, copies: 3 }, 3, range(4)),
    range(4),
    1,
  );
  for (const { voters, nodes } of plan.shards.slice(1)) {
    expect(voters).toEqual(nodes!.toSorted((left, right) => left - right));
  }
  const later = placeReplicas(plan, [1, 5, 6, 7]);
  expect(later.shards.map(({ voters }) => voters)).toEqual(plan.shards.map(({ voters }) => voters));
});

test("moves the replicas off drained and lost nodes", () => {
  const five = placeReplicas(
    reshardedPlan({ ...SINGLE_SHARD_PLAN, copies: 3 }, 11, range(5)),
    range(5),
    1,
  );
  const had = nodesOf(five).filter((nodes) => nodes.includes(2)).length;
  for (const without of [{ drained: [2] }, { lost: [2] }]) {
    const placed = placeReplicas({ ...five, ...without }, range(5));
    expect(nodesOf(placed).flat()).not.toContain(2);
    expect(movedBetween(five, placed)).toBe(had);
    expect(
      movedBetween(placed, placeReplicas({ ...placed, drained: [], lost: [] }, range(5))),
    ).toBe(6);
  }
  // Too few nodes are left. The lost nodes may return, so keeping their replicas is better.
  const two = placeReplicas({ ...five, lost: [1, 2, 3] }, range(5));
  expect(nodesOf(two)).toEqual(nodesOf(five));
  // Without a replication factor, all other nodes have replicas.
  const all = placeReplicas(
    { ...reshardedPlan(SINGLE_SHARD_PLAN, 3, range(4)), drained: [4] },
    range(4),
  );
  expect(nodesOf(all)).toEqual([range(3), range(3)]);
});

test("places replicas on different hosts, and in different zones if there are enough", async () => {
  const site = fc.record({ zone: fc.constantFrom("a", "b", "c"), host: fc.nat(5) });
  const cluster = fc.array(site, { minLength: 1, maxLength: 10 });
  // In this example, the second shard must keep the order of its nodes when it is placed again.
  const reordered = [
    { zone: "a", host: 1 },
    { zone: "a", host: 3 },
    { zone: "c", host: 2 },
    { zone: "c", host: 0 },
    { zone: "a", host: 0 },
  ];
  await fc.assert(
    fc.property(cluster, fc.integer({ min: 2, max: 9 }), fc.nat(3), (all, shards, wanted) => {
      // Each host is in only one zone.
      const siteOf = (id: number): FailureDomain => {
        const { host } = all[id - 1]!;
        const { zone } = all.find((other) => other.host === host)!;
        return { zone, host: `${host}` };
      };
      const members = range(all.length);
      const start: ShardPlan =
        wanted === 0 ? SINGLE_SHARD_PLAN : { ...SINGLE_SHARD_PLAN, copies: wanted };
      const plan = placeReplicas(reshardedPlan(start, shards, [1]), members, 1, siteOf);
      const hosts = countHosts(members, siteOf);
      const zones = new Set(members.map((id) => siteOf(id).zone)).size;
      const copies = Math.min(wanted === 0 ? hosts : wanted, hosts);
      for (const place of nodesOf(plan)) {
        expect(place).toHaveLength(copies);
        expect(countHosts(place, siteOf)).toBe(copies);
        const found = new Set(place.map((id) => siteOf(id).zone)).size;
        expect(found).toBe(Math.min(copies, zones));
      }
      expect(placeReplicas(plan, members, plan.lastId, siteOf)).toEqual(plan);
    }),
    { examples: [[reordered, 3, 3]] },
  );
});

test("replaces a lost worker on the same host, but does not replace a lost host", () => {
  const siteOf = (id: number): FailureDomain => ({ zone: "", host: `${Math.ceil(id / 2)}` });
  const plan = placeReplicas(reshardedPlan(SINGLE_SHARD_PLAN, 7, [1]), range(6), 1, siteOf);
  const without = placeReplicas({ ...plan, lost: [6] }, range(6), plan.lastId, siteOf);
  for (const place of nodesOf(without)) expect(place).toContain(5);
  expect(placeReplicas({ ...plan, lost: [5, 6] }, range(6), plan.lastId, siteOf).shards).toEqual(
    plan.shards,
  );
});

test("a read replica has every shard, in addition to the replication factor", () => {
  const siteOf = (id: number): FailureDomain => ({ zone: "", host: `${id}`, isReplica: id === 5 });
  const plan = reshardedPlan({ ...SINGLE_SHARD_PLAN, copies: 3 }, 5, [1]);
  for (const place of nodesOf(placeReplicas(plan, range(5), 1, siteOf))) {
    expect(place).toHaveLength(4);
    expect(place).toContain(5);
  }
  const all = placeReplicas(reshardedPlan(SINGLE_SHARD_PLAN, 5, [1]), range(5), 1, siteOf);
  expect(nodesOf(all)).toEqual([]);
});
