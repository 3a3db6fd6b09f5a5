// Tests that clients see no difference when their node has no replica of their keys' shards.
import { beforeAll, expect, test, vi } from "vitest";
import { slotOf } from "../../src/base/slot.ts";
import { viewOf } from "../../src/base/bytes.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import { LocalClient } from "../../src/server/local-client.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { generatePlan } from "../run/plan.ts";
import { Fleet } from "./fleet.ts";
import type { Machine } from "./machine.ts";
import { textOf } from "./testing/cluster-fixture.ts";

const world = new SimWorld(5);
let machines: readonly Machine[];
let remoteMachine: Machine;
/**
 * Keys of two shards that have no replica on `remoteMachine`, and a key of a shard that has one.
 */
let keys: readonly [string, string, string];

beforeAll(async () => {
  const knobs = { ...generatePlan(1, 3).knobs, ...defaultNodeOptions, iterationMs: 0.01 };
  const nobody = { onLine() {}, onExit() {}, onTerminating() {} };
  const messages = new MessageFaults(new SimRandom(1));
  const fleet = new Fleet(world, { knobs, messages }, nobody);
  await fleet.form(4, false);
  ({ machines } = fleet);
  const nodes = fleet.machines.map(({ server }) => server!.cluster.node);
  for (const { policy } of nodes) {
    policy.mayMigrate = true;
  }
  const change = nodes[0]!.sharding.change((plan) => ({
    ...reshardedPlan(plan, 4, [1, 2, 3]),
    copies: 1,
  }));
  await world.settle(change);
  const isSpread = nodes.every.bind(nodes, ({ router, shards }) => {
    const parts = [1, 2, 3, 4].map((id) => router.map.table.filter((at) => at === id).length);
    return parts.every((part) => part === 4096) && shards.size <= 2;
  });
  await world.runUntil(isSpread, 60_000);
  const at = nodes.findIndex(({ shards }) => shards.size === 1);
  remoteMachine = fleet.machines[at === -1 ? 0 : at]!;
  const { map } = remoteMachine.server!.cluster.node.router;
  const keyIn = (isWanted: (shard: number) => boolean): string =>
    Array.from({ length: 100 }, (_, key) => `key${key}`).find((key) => {
      const bytes = Buffer.from(key);
      return isWanted(map.ownerOf(slotOf(viewOf(bytes), 0, bytes.length)));
    })!;
  const { shards } = remoteMachine.server!.cluster.node;
  const [one, other] = [2, 3, 4].filter((id) => !shards.has(id));
  keys = [keyIn((id) => id === one), keyIn((id) => id === other), keyIn((id) => shards.has(id))];
});

function client(): LocalClient {
  return new LocalClient(remoteMachine.server!.resp, { remote: "test", user: "default" });
}

async function ask(from: LocalClient, ...words: [string, ...string[]]): Promise<string> {
  return textOf(await world.settle(from.call(...words)));
}

test("XREAD with $ blocks until an entry follows the current last entry", async () => {
  const [reader, writer] = [client(), client()];
  const [one, other, here] = keys;
  await ask(writer, "XADD", one, "5-1", "old", "1");
  const heard = reader.call("XREAD", "BLOCK", "0", "STREAMS", here, one, other, "$", "$", "$");
  await world.advance(500);
  // The node waits for a notification instead of polling.
  const { requestIds } = remoteMachine.server!.cluster.node.remoteShards;
  const asked = requestIds.next();
  await world.advance(500);
  expect(requestIds.next() - asked).toBe(1);
  await ask(writer, "XADD", one, "5-2", "new", "2");
  expect(textOf(await world.settle(heard))).toBe(`${one} 5-2 new 2`);
  expect(await ask(reader, "XREAD", "BLOCK", "20", "STREAMS", one, "$")).toBe("nil");
  await ask(writer, "DEL", one);
  await ask(writer, "SET", one, "text");
  expect(await ask(reader, "XREAD", "BLOCK", "0", "STREAMS", one, "$")).toMatch(/^WRONGTYPE/u);
  await ask(writer, "DEL", one);
});

test("a timeout that passes while $ is resolved does not hide existing entries", async () => {
  const [one, other] = keys;
  const [reader, { delayMs }] = [client(), world.fabric];
  await ask(reader, "XADD", other, "1-1", "old", "1");
  world.fabric.delayMs = { min: 5, max: 5 };
  const reply = await ask(reader, "XREAD", "BLOCK", "1", "STREAMS", one, other, "$", "0");
  world.fabric.delayMs = delayMs;
  await ask(reader, "DEL", other);
  expect(reply).toBe(`${other} 1-1 old 1`);
});

test("a cross-shard transaction wakes a blocked client", async () => {
  const [reader, writer] = [client(), client()];
  const [one, other] = keys;
  for (const key of [one, other]) {
    const heard = reader.call("BLPOP", key, "0");
    await world.advance(500);
    await ask(writer, "MULTI");
    await ask(writer, "RPUSH", one, "x");
    await ask(writer, "RPUSH", other, "x");
    await ask(writer, "EXEC");
    expect(textOf(await world.settle(heard))).toBe(`${key} x`);
    await ask(writer, "DEL", one, other);
  }
});

test("blocked clients wake in order, even if others block on keys of the same slot", async () => {
  const [a, b] = [`{${keys[0]}}a`, `{${keys[0]}}b`];
  const heard: Promise<ReplyValue>[] = [];
  for (const key of [a, a, b, b]) {
    heard.push(client().call("BLPOP", key, "10"));
    await world.advance(200);
  }
  for (const [key, first] of [
    [b, 2],
    [a, 0],
  ] as const) {
    await ask(client(), "RPUSH", key, "1", "2");
    const replies = await world.settle(Promise.all(heard.slice(first, first + 2)));
    expect(replies.map(textOf)).toEqual([`${key} 1`, `${key} 2`]);
  }
});

test("BLMOVE stays blocked on a source of the wrong type, and reports such a target", async () => {
  const [source, target, writer] = [`{${keys[0]}}s`, `{${keys[0]}}t`, client()];
  const heard: string[] = [];
  for (let count = 0; count < 2; count++) {
    void client()
      .call("BLMOVE", source, target, "LEFT", "LEFT", "0")
      .then((reply) => heard.push(textOf(reply)));
  }
  await world.advance(200);
  await ask(writer, "MSET", source, "text", target, "text");
  await world.advance(500);
  const submit = vi.spyOn(remoteMachine.server!.cluster.node.router, "submit");
  await world.advance(3_000);
  expect([heard, submit.mock.calls.map(([{ name }]) => name)]).toEqual([[], []]);
  submit.mockRestore();
  await ask(writer, "DEL", source);
  await ask(writer, "RPUSH", source, "x");
  await world.advance(500);
  expect(heard.map((text) => text.split(" ")[0])).toEqual(["WRONGTYPE", "WRONGTYPE"]);
  await ask(writer, "DEL", source, target);
});

test("no node is reported as lagging in shards of which it has no replica", async () => {
  await world.advance(2_000);
  for (const { server } of machines) {
    const lags = server!.resp.node.report.nodes().map(({ lag }) => lag ?? 0);
    expect(lags).toEqual([0, 0, 0, 0]);
  }
});

test("keyspace commands see all keys immediately, and INFO sees them soon", async () => {
  const reader = client();
  await ask(reader, "MSET", ...(keys.flatMap((key) => [key, "1"]) as [string]));
  await ask(reader, "EXPIRE", keys[0], "1000");
  expect(await ask(reader, "DBSIZE")).toBe("3");
  const sorted = keys.toSorted().join(" ");
  expect((await ask(reader, "KEYS", "*")).split(" ").toSorted().join(" ")).toBe(sorted);
  const drawn = new Set<string>();
  for (let draw = 0; draw < 40; draw++) drawn.add(await ask(reader, "RANDOMKEY"));
  expect([...drawn].toSorted().join(" ")).toBe(sorted);
  const found: string[] = [];
  let cursor = "0";
  do {
    const [next = "", ...some] = (await ask(reader, "SCAN", cursor)).split(" ");
    found.push(...some.filter((key) => key !== ""));
    cursor = next;
  } while (cursor !== "0");
  expect(found.toSorted().join(" ")).toBe(sorted);
  await world.advance(1_500);
  expect(await ask(reader, "INFO", "keyspace")).toContain("db0:keys=3,expires=1,");
  await ask(reader, "DEL", ...keys);
});

test("a tracking client receives invalidations for keys of remote shards", async () => {
  const [reader, writer] = [client(), client()];
  const heard: string[] = [];
  reader.onPush = (push) => heard.push(textOf(push));
  await ask(reader, "HELLO", "3");
  await ask(reader, "CLIENT", "TRACKING", "ON");
  await world.advance(500);
  heard.length = 0;
  await ask(reader, "MGET", ...keys);
  await ask(writer, "MSET", ...(keys.flatMap((key) => [key, "1"]) as [string]));
  await world.advance(500);
  expect(heard.toSorted()).toEqual(keys.map((key) => `invalidate ${key}`).toSorted());
  await ask(writer, "DEL", ...keys);
});
