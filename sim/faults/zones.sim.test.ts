// Tests that all shards stay available when one of three zones fails.
import { beforeAll, describe, expect, test } from "vitest";
import { viewOf } from "../../src/base/bytes.ts";
import { slotOf } from "../../src/base/slot.ts";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { LocalClient } from "../../src/server/local-client.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { Fleet } from "../cluster/fleet.ts";
import { pendingWorkOf } from "../invariants/idle.ts";
import { runSeed } from "../run/run-seed.ts";
import { generatePlan } from "../run/plan.ts";
import { FaultContext } from "./fault-context.ts";
import { failZone, ZONE_FAILURES } from "./zones.ts";
import { moreSeeds } from "../../test/support/scale.ts";

const SHARDS = [1, 2, 3, 4];
/**
 * The time within which the remaining quorum must elect leaders and a retried command must succeed.
 */
const SERVES_MS = 10_000;
const RESTS_MS = 60_000;

const world = new SimWorld(17);
const messages = new MessageFaults(new SimRandom(17));
const knobs = { ...generatePlan(1, 3).knobs, downAfterMs: 3_000, iterationMs: 0.01 };
const nobody = { onLine() {}, onExit() {}, onTerminating() {} };
const fleet = new Fleet(world, { knobs, messages, zones: 3 }, nobody);
const pace = { delayMs: world.fabric.delayMs, diskMs: { min: 0.05, max: 0.5 } };
const stage = new FaultContext(fleet, messages, pace, () => {});

async function untilAtRest(): Promise<void> {
  for (let ms = 0; ms < RESTS_MS && pendingWorkOf(fleet) !== null; ms += 500) {
    for (const { server } of fleet.serving) server!.cluster.node.policy.mayMigrate = true;
    await world.advance(500);
  }
  const left = pendingWorkOf(fleet);
  if (left !== null) throw new Error(left);
}

/** Retries a command during elections, as clients do. Returns the last reply. */
async function untilReplied(
  client: LocalClient,
  words: readonly string[],
  wanted: string,
): Promise<string> {
  const endMs = world.nowMs + SERVES_MS;
  let reply = "";
  while (reply !== wanted && world.nowMs < endMs) {
    const value = await world.settle(client.call(...words), SERVES_MS);
    reply = "bytes" in value ? value.bytes.toString() : "text" in value ? value.text : value.kind;
    await world.advance(20);
  }
  return reply;
}

function keyIn(isWanted: (slot: number) => boolean): string {
  for (let key = 0; ; key++) {
    const bytes = Buffer.from(`key${key}`);
    if (isWanted(slotOf(viewOf(bytes), 0, bytes.length))) return `key${key}`;
  }
}

describe("a cluster of six machines in three zones", () => {
  beforeAll(async () => {
    await loadScripts();
    await fleet.form(6, false);
    await untilAtRest();
    const { sharding } = fleet.leader!.server!.cluster.node;
    const change = sharding.change((plan) => ({
      ...reshardedPlan(plan, SHARDS.length, [1, 2, 3]),
      copies: 3,
    }));
    await world.settle(change);
    await untilAtRest();
  });

  test.each(ZONE_FAILURES.map((how, at) => [`zone${at + 1}`, how] as const))(
    "serves all shards while %s is %s",
    async (zone, how) => {
      const other = fleet.machines.find((machine) => machine.zone !== zone)!;
      const { cluster, resp } = other.server!;
      const { map } = cluster.node.router;
      const keys = SHARDS.map((shard) => keyIn((slot) => map.ownerOf(slot) === shard));
      const begun = failZone(stage, zone, how)!;
      expect(failZone(stage, other.zone, "killed")).toBeNull();
      const client = new LocalClient(resp, { remote: "test", user: "default" });
      for (const key of keys) {
        const value = `${zone} ${how}`;
        expect(await untilReplied(client, ["SET", key, value], "OK")).toBe("OK");
        expect(await untilReplied(client, ["GET", key], value)).toBe(value);
      }
      // Other nodes take over the zone's votes and replicas, and return them after it recovers.
      await world.advance(knobs.downAfterMs * 2);
      begun.undo!();
      await untilAtRest();
    },
  );
});

test.each([...moreSeeds(6), 16, 37])("seed %i has no findings with zone failures", async (seed) => {
  const { findings, faults } = await runSeed({ seed, commands: 120, fault: "zone" });
  expect(findings).toEqual([]);
  expect(faults.map(({ name }) => name)).toContain("zone");
});
