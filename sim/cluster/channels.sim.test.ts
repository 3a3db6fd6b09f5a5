// Tests Pub/Sub between clients of different nodes.
import { beforeAll, describe, expect, test } from "vitest";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import { LocalClient } from "../../src/server/local-client.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { generatePlan } from "../run/plan.ts";
import { Fleet } from "./fleet.ts";
import type { RunningServer } from "./server.ts";
import { textOf } from "./testing/cluster-fixture.ts";

const world = new SimWorld(1);
let fleet: Fleet;
let servers: RunningServer[] = [];

beforeAll(async () => {
  const knobs = { ...generatePlan(1, 3).knobs, ...defaultNodeOptions, iterationMs: 0.01 };
  const nobody = { onLine() {}, onExit() {}, onTerminating() {} };
  const messages = new MessageFaults(new SimRandom(1));
  fleet = new Fleet(world, { knobs, messages }, nobody);
  await fleet.form(3, false);
  await world.advance(1500);
  servers = fleet.machines.map(({ server }) => server!);
});

/** Returns a client of one node, and the list of messages that it has received. */
async function listener(node: number): Promise<{ client: LocalClient; heard: string[] }> {
  const client = new LocalClient(servers[node]!.resp, { remote: "test", user: "default" });
  const heard: string[] = [];
  client.onPush = (push) => heard.push(textOf(push));
  await world.settle(client.call("HELLO", "3"));
  return { client, heard };
}

describe("a published message", () => {
  test("reaches subscribers on any node once their subscription is confirmed", async () => {
    const [first, second, third] = [await listener(0), await listener(1), await listener(2)];
    await world.settle(second.client.subscribe("SUBSCRIBE", ["news"]));
    expect(textOf(await world.settle(first.client.call("PUBLISH", "news", "one")))).toBe("1");
    await world.settle(third.client.subscribe("PSUBSCRIBE", ["n*", "x*"]));
    await world.settle(third.client.subscribe("SSUBSCRIBE", ["news"]));
    expect(textOf(await world.settle(first.client.call("PUBLISH", "news", "two")))).toBe("2");
    expect(textOf(await world.settle(first.client.call("SPUBLISH", "news", "3")))).toBe("1");
    await world.advance(100);
    expect(second.heard).toEqual(["subscribe news 1", "message news one", "message news two"]);
    expect(third.heard.slice(3)).toEqual(["pmessage n* news two", "smessage news 3"]);
    expect(textOf(await world.settle(first.client.call("PUBSUB", "NUMSUB", "news")))).toBe(
      "news 1",
    );
    second.client.close();
    await world.advance(100);
    expect(textOf(await world.settle(first.client.call("PUBLISH", "news", "four")))).toBe("1");
    third.client.close();
  });

  test("keeps its order among its publisher's messages, regardless of size", async () => {
    const [sender, receiver] = [await listener(0), await listener(1)];
    await world.settle(receiver.client.subscribe("SUBSCRIBE", ["a"]));
    const sizes = [1, 100_000, 10, 300_000, 5];
    const sent = sizes.map((size) => sender.client.call("PUBLISH", "a", "x".repeat(size)));
    await world.settle(Promise.all(sent));
    await world.advance(1000);
    const heard = receiver.heard.slice(1).map((text) => text.length - "message a ".length);
    expect(heard).toEqual(sizes);
    receiver.client.close();
  });

  test("arrives after its publisher's earlier writes are visible", async () => {
    const [sender, receiver] = [await listener(1), await listener(2)];
    await world.settle(receiver.client.subscribe("SUBSCRIBE", ["done"]));
    const reader = await listener(2);
    let seen: Promise<ReplyValue> | null = null;
    receiver.client.onPush = () => {
      seen = reader.client.call("GET", "result");
    };
    const sent = [
      sender.client.call("SET", "result", "42"),
      sender.client.call("PUBLISH", "done", ""),
    ];
    await world.settle(Promise.all(sent));
    await world.advance(100);
    expect(textOf(await world.settle(seen!))).toBe("42");
    receiver.client.close();
  });

  test("reaches a node that has restarted", async () => {
    const away = fleet.machines[2]!;
    const [sender, stays] = [await listener(0), await listener(1)];
    await world.settle(stays.client.subscribe("SUBSCRIBE", ["back"]));
    away.kill();
    const waits = stays.client.subscribe("SUBSCRIBE", ["meanwhile"]);
    await world.settle(waits);
    away.start();
    await world.advance(5000);
    servers[2] = away.server!;
    const returned = await listener(2);
    expect(textOf(await world.settle(returned.client.call("PUBLISH", "meanwhile", "x")))).toBe("1");
    await world.settle(returned.client.subscribe("SUBSCRIBE", ["back"]));
    expect(textOf(await world.settle(sender.client.call("PUBLISH", "back", "y")))).toBe("2");
  });
});

test("each subscriber on any node receives a keyspace notification once", async () => {
  const listeners = [await listener(0), await listener(1), await listener(2)];
  const [{ client }] = listeners as [(typeof listeners)[0]];
  await world.settle(client.call("CONFIG", "SET", "notify-keyspace-events", "KEAm"));
  await world.advance(1000);
  for (const each of listeners) {
    await world.settle(each.client.subscribe("PSUBSCRIBE", ["__keyevent@0__:*"]));
    each.heard.length = 0;
  }
  await world.settle(client.call("SET", "short", "1", "PX", "50"));
  await world.settle(client.call("GET", "nothing"));
  await world.advance(2000);
  const events = ["set short", "expire short", "keymiss nothing", "expired short"];
  const told = events.map((event) => `pmessage __keyevent@0__:* __keyevent@0__:${event}`);
  for (const { heard } of listeners) expect(heard.toSorted()).toEqual(told.toSorted());
});
