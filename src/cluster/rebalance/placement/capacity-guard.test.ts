// Tests that the capacity guard predicts the slot migrations that it would stop.
import { expect, test } from "vitest";
import { evictionDefaults } from "../../../replica/expiry/eviction-policy.ts";
import type { ShardPlan } from "../shard-plan.ts";
import { CapacityGuard } from "./capacity-guard.ts";

/** Shards 2 and 3 are on the nodes with their numbers. The plan moves 500 bytes to shard 3. */
const PLAN: ShardPlan = {
  lastId: 3,
  shards: [
    { id: 2, voters: [], nodes: [2], slots: [[0, 4095]] },
    { id: 3, voters: [], nodes: [3], slots: [[4096, 16383]] },
  ],
};

test.each([
  [8_500, undefined],
  [8_501, 3],
])("with %i of 10,000 bytes in use, the full target is %s", (heldBytes, full) => {
  const [two, three] = PLAN.shards;
  const halves = [
    { ...two, slots: [[0, 8191]] },
    { ...three, slots: [[8192, 16383]] },
  ];
  const shards = { plan: { ...PLAN, shards: halves } };
  const guard = new CapacityGuard({
    members: { ids: () => [2, 3], failureDomainOf: (id) => ({ host: `${id}`, zone: "" }) },
    heartbeats: { isDiskFull: () => false, isLogFull: () => false },
    level: { supports: () => true },
    loadStats: {
      sizeOf: () => ({ bytes: 1_000, isSplitting: false, addressedPermille: 0, largeSlots: [] }),
      groupOf: (id) => ({ leader: id, members: [id] }),
      capacityOf: () => ({ bytes: 10_000, heldBytes, leftMs: 0, cores: 1 }),
    },
    slotMap: { ownerOf: (slot) => (slot < 8192 ? 2 : 3) },
    cache: null,
    capacity: { host: { memoryBytes: 0, cores: 1, nodes: 1 } },
    sickness: { isUnfit: () => false, vitalsOf: () => undefined },
    shards,
    memory: { settings: { ...evictionDefaults, maxMemoryBytes: 0 } },
  });
  expect(guard.fullTargetOf(PLAN)).toBe(full);
  shards.plan = PLAN;
  // A migration that already waits is no reason to refuse a change that adds nothing to it.
  expect(guard.fullTargetOf({ ...PLAN })).toBeUndefined();
  expect(guard.mayImport(3, 2)).toBe(full === undefined);
});
