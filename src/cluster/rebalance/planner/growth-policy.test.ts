// Tests when a shortage of capacity overrides the reasons to stay in one shard.
import { expect, test } from "vitest";
import { SINGLE_SHARD_PLAN } from "../shard-plan.ts";
import { reasonToStayUnsharded } from "./growth-policy.ts";

test.each([
  { name: "ample capacity", bytes: 1_000, heldBytes: 100, leftMs: 0, stays: true },
  { name: "a burst of writes", bytes: 1_000, heldBytes: 100, leftMs: 60_000, stays: true },
  { name: "steady usage of 55%", bytes: 180, heldBytes: 100, leftMs: 0, stays: true },
  { name: "rising usage of 55%", bytes: 180, heldBytes: 100, leftMs: 60_000, stays: false },
  { name: "a new node that is too small", bytes: 120, heldBytes: 0, leftMs: 0, stays: false },
])("with $name, a queue stays in one shard: $stays", ({ stays, ...capacity }) => {
  const view = {
    plan: SINGLE_SHARD_PLAN,
    members: [1],
    failureDomainOf: () => ({ host: "", zone: "" }),
    capacities: new Map([[1, { ...capacity, cores: 2 }]]),
    sizeOf: () => ({ bytes: 100, addressedPermille: 0, largeSlots: [] }),
  };
  const reason = reasonToStayUnsharded(view, { commandsPerSecond: 0, crossSlotCommand: "BRPOP" });
  expect(reason !== null).toBe(stays);
});
