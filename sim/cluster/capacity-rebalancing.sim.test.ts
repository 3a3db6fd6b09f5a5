// Five simulated nodes rebalance their data by capacity when one of them is near its limit, and
// follow the replication factor that an operator sets afterwards.
import { expect, test } from "vitest";
import { SLOT_COUNT } from "../../src/base/slot.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const KEYS = Array.from({ length: 3_000 }, (_, at) => `key:${at}`);
const VALUE = "v".repeat(1_000);
const MIB = 1024 * 1024;
const SMALL = 4;

/** For each machine, the fraction of all slots for which it is a voter. */
function slotFractionsOf({ fleet, shardingReport }: MonitoredFixture): number[] {
  return fleet.machines.map(({ server }) => {
    const { nodeId } = server!.cluster.node.identity;
    const held = shardingReport.shards.filter(({ voterIds }) => voterIds.includes(nodeId));
    return held.reduce((sum, { slotCount }) => sum + slotCount, 0) / SLOT_COUNT;
  });
}

test("a node near capacity sheds data, and an operator can undo that", async () => {
  const site = await MonitoredFixture.of(5);
  const { machines } = site.fleet;
  for (const [at, { server }] of machines.entries()) {
    server!.resp.node.sharding.capacityBytes = (at === SMALL ? 4 : 8) * MIB;
  }
  const writes = KEYS.map((key) => ["SET", key, VALUE]);
  expect(await site.pipeline(writes, machines[1])).toBe(KEYS.length);
  // With three replicas, each of the four large nodes stores two thirds of the slots, and the
  // half-sized node stores one third.
  const isFair = (part: number, at: number): boolean =>
    Math.abs(part - (at === SMALL ? 1 / 3 : 2 / 3)) < 0.05;
  await site.waitFor(() => site.isSettled && slotFractionsOf(site).every(isFair));
  expect(await site.sendTo(machines[1]!, "MGET", ...KEYS)).toEqual(KEYS.map(() => VALUE));

  await site.command("KV.SHARD COPIES all");
  // All data would leave the small node too little free capacity, so its last replica waits.
  const totalBytes = site.shardingReport.shards.reduce((sum, { bytes }) => sum + bytes, 0);
  expect(totalBytes).toBeGreaterThan(0.9 * 4 * MIB);
  expect(site.leader.server!.resp.node.sharding.shortage!.waitingShards).not.toEqual([]);
  machines[SMALL]!.server!.resp.node.sharding.capacityBytes = 8 * MIB;
  await site.waitFor(() => site.isSettled && slotFractionsOf(site).every((part) => part === 1));
  expect(await site.sendTo(machines[0]!, "CONFIG", "GET", "replication-factor")).toEqual([
    "replication-factor",
    "all",
  ]);
});
