// Tests the thresholds for memory, which is normally full with the disk engine.
import { expect, test } from "vitest";
import { fakeValues } from "../../testing/fake-node.ts";
import { ServerTester } from "../../testing/server-tester.ts";
import { nodeHealthOf } from "./server-health.ts";

test.each([
  ["memory", 890_000, 0, []],
  ["memory", 950_000, 0, ["memory-low"]],
  ["disk", 1_010_000, 0, []],
  ["disk", 1_500_000, 490_000, []],
  ["disk", 1_200_000, 0, ["cache-exceeded"]],
])("%s engine, %i bytes, %i held for a snapshot", async (engine, liveBytes, heldBytes, codes) => {
  const { server, node } = await ServerTester.start();
  const keyspace = { ...node.keyspace(), liveBytes, heldBytes };
  const scrub = { ...fakeValues.scrub, mendedEntries: 0, damagedEntries: 0 };
  node.keyspace = () => keyspace;
  node.settings.maxMemoryBytes = fakeValues.limitBytes;
  node.valuesNow = engine === "disk" ? { ...fakeValues, scrub } : null;
  expect(nodeHealthOf(server).problems.map(({ code }) => code)).toEqual(codes);
});
