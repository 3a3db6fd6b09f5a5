// Tests that data is distributed by the capacity of hosts, and that the recommendations converge.
import { assert, expect, test } from "vitest";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { placeReplicas } from "../placement/place-replicas.ts";
import { type FailureDomainOf, defaultFailureDomain } from "../placement/failure-domains.ts";
import {
  checkPlanChange,
  isPlannedAt,
  plannedOwners,
  type ShardPlan,
  plannedSlotCount,
  reshardedPlan,
  SINGLE_SHARD_PLAN,
} from "../shard-plan.ts";
import { MigrationProgress } from "./migration-progress.ts";
import { recommendBySize, recommendWeights, type SizeView } from "./size-recommendations.ts";

const NEW: ShardPlan = { ...SINGLE_SHARD_PLAN, copies: 3 };
const GIB = 2 ** 30;

/** A model of hosts with the given capacities in GiB. `bytesAt` gives the size of each slot. */
class HostModel {
  plan: ShardPlan;
  sizes: number[];
  bytesAt: (slot: number) => number = () => GIB / SLOT_COUNT;
  addressedPerGib = 0;
  leftMs = 0;
  /** The data of the replicas that have been created on other nodes. */
  movedGib = 0;
  siteOf: FailureDomainOf = defaultFailureDomain;
  largeSlots: number[] = [];

  constructor(sizes: number[], plan = NEW) {
    this.sizes = sizes;
    this.plan = placeReplicas(plan, this.members);
  }

  get members(): number[] {
    return this.sizes.map((_, at) => at + 1);
  }

  bytesOf(id: number): number {
    let bytes = 0;
    for (const [first, last] of this.plan.shards.find((shard) => shard.id === id)!.slots) {
      for (let slot = first; slot <= last; slot++) bytes += this.bytesAt(slot);
    }
    return bytes;
  }

  /** The data on each node, in GiB. */
  get held(): number[] {
    return this.members.map((node) => {
      const here = this.plan.shards.filter((shard) => isPlannedAt(shard, node));
      return here.reduce((sum, { id }) => sum + this.bytesOf(id), 0) / GIB;
    });
  }

  get view(): SizeView {
    const { plan, members, held, leftMs, siteOf: failureDomainOf } = this;
    const capacities = this.sizes.map((size, at) => {
      return [at + 1, { bytes: size * GIB, heldBytes: held[at]! * GIB, leftMs, cores: 2 }] as const;
    });
    const sizeOf: SizeView["sizeOf"] = (id) => {
      const bytes = this.bytesOf(id);
      return {
        bytes,
        addressedPermille: (bytes / GIB) * this.addressedPerGib,
        largeSlots: this.largeSlots,
      };
    };
    return {
      plan,
      members,
      failureDomainOf,
      capacities: new Map(capacities),
      sizeOf,
      splitBytes: 32 * GIB,
    };
  }

  /** Applies recommendations until there are none, and returns their kinds. */
  converge(): string[] {
    const kinds: string[] = [];
    this.#place(this.plan, false);
    for (;;) {
      const { view } = this;
      const advice = recommendWeights(view) ?? recommendBySize(view);
      this.#place(advice?.plan ?? this.plan, true);
      if (advice === null) return kinds;
      if (kinds.push(advice.kind) > 20) throw new Error(`no rest: ${kinds.join(" ")}`);
    }
  }

  /** Adopts a plan, in which each slot must stay in its shard or go to a part of that shard. */
  #place(plan: ShardPlan, evensOut: boolean): void {
    const before = this.plan;
    checkPlanChange(before, plan);
    this.plan = placeReplicas(plan, this.members, before.lastId, this.siteOf, evensOut);
    const owners = plannedOwners(before);
    for (const { id, slots, splitFrom, nodes = [] } of this.plan.shards) {
      const source = before.shards.find(
        (each) => each.id === (id > before.lastId ? splitFrom : id),
      )!;
      for (const [first, last] of slots) {
        assert(owners.subarray(first, last + 1).every((owner) => owner === source.id));
      }
      const added = nodes.filter((node) => !(source.nodes ?? [1, 2, 3]).includes(node));
      this.movedGib += (added.length * this.bytesOf(id)) / GIB;
    }
  }
}

function alike(count: number, size = 10): number[] {
  return Array.from({ length: count }, () => size);
}

test.each([
  ["as many hosts as the replication factor", new HostModel(alike(3, 1))],
  ["all data on all hosts", new HostModel(alike(6, 1), SINGLE_SHARD_PLAN)],
  ["manual shards and enough capacity", new HostModel(alike(6), reshardedPlan(NEW, 3, [1, 2, 3]))],
])("recommends nothing with %s", (_, machines) => {
  expect(machines.converge()).toEqual([]);
});

test.each([
  { steps: [6], shards: 6 },
  { steps: [6, 9], shards: 12 },
  { steps: [4], shards: 4 },
  { steps: [4, 5], shards: 8 },
  { steps: [9], shards: 9 },
])("growth from 3 hosts to $steps moves only the new hosts' share", ({ steps, shards }) => {
  const machines = new HostModel(alike(3));
  for (const count of steps) {
    const share = (3 * (count - machines.sizes.length)) / count;
    [machines.sizes, machines.movedGib] = [alike(count), 0];
    expect(machines.converge()).toEqual(["grow"]);
    expect(machines.movedGib).toBeLessThan(share * 1.05);
    expect(Math.max(...machines.held)).toBeLessThan((3 / count) * 1.05);
  }
  expect(machines.plan.shards).toHaveLength(shards + 1);
  expect(plannedSlotCount(machines.plan.shards[0]!)).toBe(0);
});

test("each added host gets its share, and the number of shards stays bounded", () => {
  const machines = new HostModel(alike(3));
  for (let count = 4; count <= 30; count++) {
    [machines.sizes, machines.movedGib] = [alike(count), 0];
    expect(machines.converge().length).toBeLessThanOrEqual(1);
    expect(machines.plan.shards.length).toBeGreaterThan(count);
    expect(machines.plan.shards.length).toBeLessThanOrEqual(count * 5 + 1);
    expect(Math.max(...machines.held)).toBeLessThan((3 / count) * 1.13);
    expect(machines.movedGib).toBeLessThan((3 / count) * 1.13);
  }
});

test("shrinking from six hosts to three splits nothing", () => {
  const machines = new HostModel(alike(6));
  machines.converge();
  for (const count of [5, 4, 3]) {
    machines.sizes = alike(count);
    expect(machines.converge()).toEqual([]);
  }
});

test("places shards by their bytes when hosts are added", () => {
  const machines = new HostModel(alike(4));
  machines.converge();
  machines.bytesAt = (slot) => ((slot < SLOT_COUNT / 4 ? 5 : 1) * GIB) / SLOT_COUNT;
  machines.sizes = alike(8);
  expect(machines.converge()).toEqual(["grow"]);
  expect(Math.max(...machines.held)).toBeLessThan((6 / 8) * 1.05);
});

test("hosts of different sizes end up about equally full", () => {
  const machines = new HostModel([8, 8, 16, 16, 16, 32]);
  expect(machines.converge()).toEqual(["grow"]);
  const parts = machines.held.map((held, at) => held / machines.sizes[at]!);
  expect(Math.max(...parts) / Math.min(...parts)).toBeLessThan(1.15);
});

test("ignores small capacity changes, and first changes only weights if one is halved", () => {
  const machines = new HostModel(alike(6));
  machines.converge();
  machines.sizes = [9, 10, 11, 10, 9, 11];
  expect(machines.converge()).toEqual([]);
  machines.sizes = [5, 10, 10, 10, 10, 10];
  const { shards } = recommendWeights(machines.view)!.plan;
  expect(shards).toEqual(machines.plan.shards);
  expect(machines.converge()).toEqual(["fit", "grow"]);
  expect(machines.held[0]).toBeLessThan(0.3);
});

test("keeps each key in all three zones, whatever the capacities", () => {
  const machines = new HostModel([4, 16, 16, 4, 16, 16]);
  machines.siteOf = (id) => ({ zone: `${id % 3}`, host: `${id}` });
  machines.converge();
  const zones = machines.plan.shards
    .slice(1)
    .map(({ nodes }) => new Set(nodes!.map((id) => id % 3)));
  expect(zones.map(({ size }) => size)).toEqual(zones.map(() => 3));
});

test("spreads skewed data only when a node is near capacity", () => {
  const machines = new HostModel(alike(6, 100));
  machines.converge();
  machines.bytesAt = (slot) => ((slot < 2_000 ? 20 : 1) * GIB) / SLOT_COUNT;
  const fullest = Math.max(...machines.held);
  expect(machines.converge()).toEqual([]);
  machines.sizes = alike(6, fullest / 0.8);
  expect(machines.converge()).toContain("grow");
  expect(Math.max(...machines.held)).toBeLessThan(fullest * 0.8);
});

test("overrides manual shards if a node will be full within a day", () => {
  const machines = new HostModel(alike(6, 2), reshardedPlan(NEW, 2, [1, 2, 3]));
  machines.leftMs = 25 * 3_600_000;
  expect(machines.converge()).toEqual([]);
  machines.leftMs = 23 * 3_600_000;
  expect(recommendBySize(machines.view)?.reason).toMatch(
    /of 2.0 GiB and will be full within a day$/,
  );
  expect(machines.converge()).toEqual(["grow"]);
  expect(Math.max(...machines.held)).toBeLessThan(0.53);
});

test("does not rebalance full caches that are already balanced", () => {
  const machines = new HostModel(alike(6, 0.5));
  expect(recommendBySize(machines.view)?.isUrgent).toBe(true);
  expect(machines.converge()).toEqual(["grow"]);
});

test("splits a shard before it runs out of addressable memory, even on one host", () => {
  const machines = new HostModel([100], SINGLE_SHARD_PLAN);
  machines.addressedPerGib = 690;
  expect(machines.converge()).toEqual([]);
  machines.addressedPerGib = 710;
  expect(machines.converge()).toEqual(["split"]);
  expect(machines.plan.shards.map(plannedSlotCount)).toEqual([SLOT_COUNT / 2, SLOT_COUNT / 2]);
});

test("splits a shard that stores too much, and leaves its largest slot where it is", () => {
  const machines = new HostModel([1_000], SINGLE_SHARD_PLAN);
  machines.bytesAt = () => (31 * GIB) / SLOT_COUNT;
  expect(machines.converge()).toEqual([]);
  machines.bytesAt = (slot) => (slot === 12_345 ? 33 * GIB : 0);
  machines.largeSlots = [12_345];
  expect(recommendBySize(machines.view)?.reason).toBe("shard 1 stores 33.0 GiB");
  expect(machines.converge()).toHaveLength(14);
  expect(machines.plan.shards[0]!.slots).toEqual([[12_345, 12_345]]);
});

test("estimates the remaining time from the rate since the first slot migrated", () => {
  const progress = new MigrationProgress();
  const told = [
    [0, 1_000],
    [5_000, 1_000],
    [6_000, 900],
    [10_000, 500],
    [11_000, 4_000],
    [12_000, 0],
  ].map(([nowMs, slotsLeft]) => {
    progress.update(nowMs!, slotsLeft!);
    return progress.leftMs;
  });
  expect(told).toEqual([null, null, null, 5_000, null, null]);
});
