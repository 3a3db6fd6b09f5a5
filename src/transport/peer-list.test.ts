// Tests that the transport dials the addresses that it was given last.
import { expect, test } from "vitest";
import { SimHarness, startPair } from "./testing/harness.ts";

test("addresses that the handler sets during a change of addresses stay in effect", async () => {
  const harness = new SimHarness(1);
  const [left, right] = await startPair(harness);
  left.onPeerDown = () => left.transport.setPeers(new Map([[2, right.address]]));
  left.transport.setPeers(new Map([[2, { ...right.address, port: right.port + 1 }]]));
  expect(left.transport.isUp(2)).toBe(false);
  await harness.until(() => left.transport.isUp(2));
  expect(left.log).toEqual(["up 2#1", "up 2#1"]);
  await Promise.all([left, right].map((node) => node.transport.close()));
});
