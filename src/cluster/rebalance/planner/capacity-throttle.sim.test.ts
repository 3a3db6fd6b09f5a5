// Tests that writes to nearly full nodes are throttled while an added host may take over data.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../../base/limits/limits.ts";
import type { EvictionPolicy } from "../../../replica/expiry/eviction-policy.ts";
import { SimCluster } from "../../testing/sim-cluster.ts";

const AWAIT_MS = 4_000;

afterEach(() => changeLimits({}));

/**
 * Returns three nodes that use the fraction `part` of their memory limit. No slots ever migrate.
 */
async function filled(part: number, maxMemoryPolicy: EvictionPolicy): Promise<SimCluster> {
  changeLimits({ capacityWaitMsMax: AWAIT_MS });
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  for (let key = 0; key < 20; key++) await cluster.run(1, "set", `${key}`, "x".repeat(20_000));
  await cluster.untilConverged();
  for (const number of [1, 2, 3]) {
    const { system, policy } = cluster.machine(number).node!.node;
    const { memory } = system;
    policy.replicationFactor = 3;
    const maxMemoryBytes = Math.ceil(memory.dataBytes / part);
    memory.configure({ ...memory.settings, maxMemoryBytes, maxMemoryPolicy });
  }
  await cluster.world.advance(1_500);
  return cluster;
}

async function writeMs(cluster: SimCluster): Promise<number> {
  const sinceMs = cluster.world.nowMs;
  expect(await cluster.run(cluster.leader(), "set", "short", "1")).toBe("+OK\r\n");
  return cluster.world.nowMs - sinceMs;
}

async function join(cluster: SimCluster): Promise<void> {
  cluster.boot(4, { join: [1] });
  await cluster.until("it has joined", () => cluster.machine(4).node !== null);
  await cluster.world.advance(500);
}

test("throttles writes for a limited time after a host joins", async () => {
  const cluster = await filled(0.96, "noeviction");
  expect(await writeMs(cluster)).toBeLessThan(50);
  await join(cluster);
  expect(await writeMs(cluster)).toBeGreaterThan(200);
  await cluster.world.advance(AWAIT_MS);
  expect(await writeMs(cluster)).toBeLessThan(50);
});

test.each([
  { part: 0.8, policy: "noeviction" },
  { part: 0.96, policy: "allkeys-lru" },
] as const)("does not throttle at $part of the limit with $policy", async ({ part, policy }) => {
  const cluster = await filled(part, policy);
  await join(cluster);
  expect(await writeMs(cluster)).toBeLessThan(50);
});
