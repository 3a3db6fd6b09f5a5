// Tests that the capacity guard predicts the slot migrations that it would stop.
import { expect, test } from "vitest";
import { evictionDefaults } from "../../../replica/expiry/eviction-policy.ts";
import type { ShardPlan } from "../shard-plan.ts";
import { CapacityGuard } from "./capacity-guard.ts";
import { placeReplicas } from "./place-replicas.ts";

/** Shards 2 and 3 are on the nodes with their numbers. The plan moves 500 bytes to shard 3. */
const planWith = (first: number): ShardPlan => ({
  lastId: 3,
  shards: [
    { id: 2, voters: [], nodes: [2], slots: [[0, first - 1]] },
    { id: 3, voters: [], nodes: [3], slots: [[first, 16383]] },
  ],
});
/** Migrates half of the slots of shard 2 to shard 3. */
const PLAN = planWith(4096);

function guardOf({
  heldBytes = 0,
  bytes = 1_000,
  addressedPermille = 0,
  isDiskFull = false,
  hasFullReplica = false,
  plan = planWith(8192),
}) {
  return new CapacityGuard({
    members: { ids: () => [2, 3], failureDomainOf: (id) => ({ host: `${id}`, zone: "" }) },
    heartbeats: {
      hasFullReplica: () => hasFullReplica,
      isDiskFull: () => isDiskFull,
      isLogFull: () => false,
    },
    loadStats: {
      sizeOf: () => ({ bytes, isSplitting: false, addressedPermille, largeSlots: [] }),
      groupOf: (id) => ({ leader: id, members: [id] }),
      capacityOf: () => ({ bytes: 10_000, heldBytes, leftMs: 0, cores: 1 }),
    },
    slotMap: { ownerOf: (slot) => (slot < 8192 ? 2 : 3) },
    cache: null,
    capacity: { host: { memoryBytes: 0, cores: 1, nodes: 1 } },
    sickness: { isUnfit: () => false, vitalsOf: () => undefined },
    shards: { plan },
    memory: { settings: { ...evictionDefaults, maxMemoryBytes: 0 } },
  });
}

test.each([
  [8_500, undefined],
  [8_501, 3],
])("with %i of 10,000 bytes in use, the full target is %s", (heldBytes, full) => {
  const guard = guardOf({ heldBytes });
  expect(guard.fullTargetOf(PLAN)).toBe(full);
  expect(guard.blockedTargetOf(PLAN)).toBe(full);
  expect(guardOf({ heldBytes, plan: PLAN }).mayImport(3, 2)).toBe(full === undefined);
});

test.each([
  { isDiskFull: true },
  { bytes: 0, heldBytes: 10_001 },
  { addressedPermille: 1_001 },
  { hasFullReplica: true },
])("a new migration would wait for a target with %o", (state) => {
  expect(guardOf(state).blockedTargetOf(PLAN)).toBe(3);
  const migrating = guardOf({ ...state, plan: PLAN });
  // A migration that already waits is no reason to refuse a change that adds nothing to it.
  expect(migrating.blockedTargetOf(planWith(4096))).toBeUndefined();
  expect(migrating.blockedTargetOf(planWith(4095))).toBe(3);
});

test.each([
  [4096, 1_000],
  [0, 1_000],
])("a new replica of a shard that keeps %i of its slots receives %i bytes", (first, bytes) => {
  const plan = planWith(first);
  const budget = guardOf({ plan }).budgetFor(plan);
  expect(budget.addedBytesOf(2, 4)).toBe(bytes);
  expect(budget.addedBytesOf(2, 2)).toBe(0);
  // The slots that migrate to node 3 count for its replica of their new shard.
  expect(budget.addedBytesOf(2, 3) + budget.addedBytesOf(3, 3)).toBe(bytes);
});

test.each([
  [8_000, 3],
  [8_001, 2],
])("if a merge's target holds %i bytes, its drained source is placed on %i", (heldBytes, node) => {
  const plan = { ...planWith(0), copies: 1, drained: [2] };
  const budget = guardOf({ plan, heldBytes }).budgetFor(plan);
  expect(placeReplicas(plan, [2, 3], 3, undefined, true, budget).shards[0]!.nodes).toEqual([node]);
});
