// Tests that the first writes after CONFIG SET have notifications, also in shards of other nodes.
import { expect, test } from "vitest";
import { limits } from "../../src/base/limits/limits.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { plain, type PlainValue } from "./testing/cluster-fixture.ts";

const KEYS = ["a", "b", "c", "d"];

test("no notification is lost right after notifications are enabled", async () => {
  const site = await ChangeFeedFixture.withRetention(5, 4, "no");
  const { machines } = site.fleet;
  const nodes = machines.map(({ server }) => server!.cluster.node);
  const { sharding } = site.fleet.leader!.server!.cluster.node;
  await site.run(sharding.change((plan) => ({ ...plan, copies: 3 })));
  await site.until(() => nodes.some(({ remoteShards }) => remoteShards.byId.size > 0));
  await site.advance(10_000);
  for (const machine of machines) {
    const [subscriber, heard] = [site.clientAt(machine), [] as PlainValue[]];
    void subscriber.callAll([
      ["HELLO", "3"],
      ["SUBSCRIBE", "__keyevent@0__:set"],
    ]);
    await site.advance(100);
    subscriber.onPush = (push) => heard.push((plain(push) as string[]).at(-1)!);
    for (const key of KEYS) {
      await site.sendTo(machine, "CONFIG", "SET", "notify-keyspace-events", "E$");
      await site.sendTo(machine, "SET", key, "1");
      await site.advance(500);
      await site.sendTo(machine, "CONFIG", "SET", "notify-keyspace-events", "");
      await site.advance(500);
    }
    expect.soft(heard).toEqual(KEYS);
  }
});

test("CONFIG SET waits for a shard's leader that lags in applying it", async () => {
  const site = await ChangeFeedFixture.withRetention(3, 4, "no");
  await site.advance(10_000);
  const leader = site.fleet.leader!;
  const [origin, lagging] = site.fleet.machines.filter((machine) => machine !== leader);
  const [subscriber, heard] = [site.clientAt(lagging!), [] as PlainValue[]];
  void subscriber.callAll([
    ["HELLO", "3"],
    ["SUBSCRIBE", "__keyevent@0__:set"],
  ]);
  await site.advance(100);
  subscriber.onPush = (push) => heard.push((plain(push) as string[]).at(-1)!);
  site.world.fabric.clog(leader.name, lagging!.name, 400);
  await site.sendTo(origin!, "CONFIG", "SET", "notify-keyspace-events", "E$");
  for (const key of KEYS) await site.sendTo(origin!, "SET", key, "1");
  await site.advance(1_000);
  expect((heard as string[]).toSorted()).toEqual(KEYS);
});

test("CONFIG SET waits only once for a node that is cut off", async () => {
  const site = await ChangeFeedFixture.withRetention(3, 1, "no");
  const leader = site.fleet.leader!;
  const [near, far] = site.fleet.machines.filter((machine) => machine !== leader);
  site.world.fabric.partition([leader.name, near!.name], [far!.name]);
  for (const [value, msMax] of Object.entries({ E$: limits.accessLeaseMs + 200, K$: 200 })) {
    const startMs = site.world.nowMs;
    expect(await site.sendTo(leader, "CONFIG", "SET", "notify-keyspace-events", value)).toBe("OK");
    expect(site.world.nowMs - startMs).toBeLessThan(msMax);
  }
});
