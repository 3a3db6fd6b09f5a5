// Tests which clients count as able to route, so that their pipelines do not prevent a split.
import { expect, test } from "vitest";
import { KeyUseStats } from "../../../cluster/rebalance/colocation/key-use-stats.ts";
import { SlotLoads } from "../../../cluster/rebalance/planner/slot-loads.ts";
import { ServerTester } from "../../testing/server-tester.ts";
import { HotKeys } from "./hot-keys.ts";

test.each([
  { library: "ioredis", request: "SLOTS", times: 3, idleSeconds: 0, routes: true },
  { library: "ioredis", request: "SLOTS", times: 1, idleSeconds: 0, routes: false },
  { library: "ioredis", request: "SLOTS", times: 3, idleSeconds: 700, routes: false },
  { library: "", request: "SHARDS", times: 3, idleSeconds: 0, routes: false },
])("requests for the slot map on another connection: %j", async (row) => {
  const tester = await ServerTester.start();
  tester.backend.leads = false;
  const [sampler, loads] = [tester.server.get(HotKeys), new SlotLoads()];
  sampler.loadStats = {
    hasCostlyCommands: false,
    loads,
    keyUse: new KeyUseStats({ ownerOf: () => 1, owners: [1] }),
  };
  const pass = (seconds: number): void => {
    for (let left = seconds; left > 0; left--) sampler.onSecond();
  };
  const [refresher, client] = [tester.connect(), tester.connect()];
  for (const each of [refresher, client])
    each.command("CLIENT", "SETINFO", "LIB-NAME", row.library);
  for (let left = row.times; left > 0; left--) {
    refresher.command("CLUSTER", row.request);
    pass(10);
  }
  pass(row.idleSeconds);
  client.command("GET", "a");
  pass(1);
  expect(loads.isMapped).toBe(row.routes);
});
