// Tests when the balancer acts on a recommendation, with two worker processes on one host.
import { expect, test } from "vitest";
import { LATEST_LEVEL } from "../../../base/features.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { SINGLE_SHARD_PLAN } from "../shard-plan.ts";
import { Balancer } from "./balancing.ts";
import type { BalanceMode } from "./sharding-policy.ts";

/** Runs a balancer for 10 s, and returns its changes and its last recommendation. */
function run(mode: BalanceMode, serving: boolean, sickTarget?: number) {
  let nowMs = 0;
  const changes: { atMs: number; kind: string; shards: number }[] = [];
  const members = [1, 2];
  const idle = { host: "a", cores: 2, busyPermille: 0, commands: 0, isMapped: false };
  const sizeOf = () => ({ bytes: 0, addressedPermille: 0, largeSlots: [], isSplitting: false });
  const view = { members, sizeOf, splitBytes: Infinity, capacities: new Map() };
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
  const balancer = new Balancer({
    environment: { clock, report: () => {}, onFatal: ({ message }) => expect.unreachable(message) },
    nodeId: 1,
    systemReplica: { serving },
    transport: { versionOf: () => LATEST_LEVEL },
    shards: { plan: SINGLE_SHARD_PLAN },
    slotMap: { ownerOf: () => 1 },
    loadStats: {
      sizeOf,
      nodes: () => members.map((id) => ({ id, ...idle })),
      groupOf: () => ({ leader: 1, members }),
      demand: () => ({ loads: new Float64Array(SLOT_COUNT), crossSlotPermille: 0 }),
    },
    policy: {
      mode,
      waitFactor: 1,
      joinedMs: 0,
      isMigrationEnabled: true,
      isAboutToGrow: false,
      decidesFirstSplit: false,
      replicationFactor: null,
      backoffReason: null,
      relatedCommand: null,
      unshardedReason: null,
      updateHistory: () => {},
      withReplicationFactor: (plan) => plan,
      sizeView: (plan) => ({ ...view, plan, failureDomainOf: () => ({ host: "a", zone: "" }) }),
    },
    guard: {
      blockedTargetOf: () => undefined,
      fullTargetOf: () => undefined,
      sickTargetOf: () => sickTarget,
    },
    joining: { areWaiting: false, tick: () => {} },
    gathers: { tick: () => {} },
    throttle: { tick: () => {} },
    crossShard: {
      withCurrentSets: (plan) => plan,
      planUndo: async (plan) => plan,
      recommendUndo: () => null,
      uniteSets: () => null,
    },
    planWriter: {
      balanceChanges: () => [],
      rebalance: async (_before, { kind, plan }) =>
        void changes.push({ atMs: nowMs, kind, shards: plan.shards.length }),
    },
  });
  for (; nowMs < 10_000; nowMs += 50) balancer.tick();
  return { changes, recommendation: balancer.recommendation() };
}

test("gives each worker a shard, two seconds after it first recommends that", () => {
  expect(run("on", true).changes).toEqual([{ atMs: 3_000, kind: "workers", shards: 3 }]);
});

test("only recommends in the advise mode, and on a node that does not lead", () => {
  const advised = { changes: [], recommendation: { kind: "workers" } };
  expect(run("advise", true)).toMatchObject(advised);
  expect(run("on", false)).toMatchObject(advised);
});

test("moves no data to a sick node", () => {
  expect(run("on", true, 2).changes).toEqual([]);
});
