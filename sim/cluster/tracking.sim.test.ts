// Tests client-side caching in a cluster: a client of one node is notified of writes on another
// node.
import { afterEach, beforeEach, expect, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import { cutAll, isolate } from "../../src/platform/simulated/link-patterns.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { LocalClient } from "../../src/server/local-client.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { generatePlan } from "../run/plan.ts";
import { Fleet } from "./fleet.ts";
import type { Machine } from "./machine.ts";
import { textOf } from "./testing/cluster-fixture.ts";

let world: SimWorld;
let fleet: Fleet;
let leader: Machine;
let followers: Machine[] = [];

beforeEach(async () => {
  world = new SimWorld(1);
  const small = { segmentBytes: 16 * 1024, snapshotLogBytes: 1024, cachedLogBytes: 2048 };
  const knobs = { ...generatePlan(1, 3).knobs, ...defaultNodeOptions, ...small, iterationMs: 0.01 };
  const nobody = { onLine() {}, onExit() {}, onTerminating() {} };
  fleet = new Fleet(world, { knobs, messages: new MessageFaults(new SimRandom(1)) }, nobody);
  await fleet.form(3, false);
  await world.advance(1500);
  leader = fleet.leader!;
  followers = fleet.machines.filter((machine) => machine !== leader);
});

afterEach(() => changeLimits({}));

function clientAt({ server }: Machine): LocalClient {
  return new LocalClient(server!.resp, { remote: "test", user: "default" });
}

async function ask(client: LocalClient, line: string): Promise<string> {
  return textOf(await world.settle(client.call(...(line.split(" ") as [string]))));
}

function dataOf({ server }: Machine): unknown {
  return server!.cluster.node.system.replica.keyspace;
}

/** Returns a client with tracking enabled, and the list of invalidations that it has received. */
async function readerAt(machine: Machine): Promise<{ reader: LocalClient; heard: string[] }> {
  const reader = clientAt(machine);
  const heard: string[] = [];
  reader.onPush = (push) => heard.push(textOf(push));
  await ask(reader, "HELLO 3");
  expect(await ask(reader, "CLIENT TRACKING ON")).toBe("OK");
  return { reader, heard };
}

test("writes and expirations cause invalidations on every node", async () => {
  const readers = await Promise.all(fleet.machines.map(readerAt));
  for (const { reader } of readers) await ask(reader, "MGET a b c");
  await ask(clientAt(followers[0]!), "SET a 1");
  await ask(clientAt(leader), "SET b 1 PX 50");
  await world.advance(20);
  for (const { heard } of readers)
    expect(heard.splice(0)).toEqual(["invalidate a", "invalidate b"]);
  for (const { reader } of readers) await ask(reader, "GET b");
  await world.advance(1000);
  for (const { heard } of readers) expect(heard).toEqual(["invalidate b"]);
});

test("no invalidation is lost in a leader change", async () => {
  const { reader, heard } = await readerAt(followers[0]!);
  await ask(reader, "GET a");
  leader.kill();
  expect(await ask(clientAt(followers[1]!), "SET a 1")).toBe("OK");
  await world.advance(100);
  expect(heard).toEqual(["invalidate a"]);
});

test("a node that was partitioned invalidates the keys that it missed, or all keys", async () => {
  const [away, other] = followers as [Machine, Machine];
  const { reader, heard } = await readerAt(away);
  const cut = (): void => cutAll(world.fabric, isolate(fleet.names, away.name));
  await ask(reader, "GET a");
  cut();
  await ask(clientAt(other), "SET a 1");
  await world.advance(100);
  expect(heard).toEqual([]);
  world.fabric.healAll();
  await world.advance(3000);
  expect(heard.splice(0)).toEqual(["invalidate a"]);

  changeLimits({ catchUpLogBytesMin: 0, catchUpPauseMsMax: 0 });
  await ask(reader, "GET a");
  cut();
  const before = dataOf(away);
  const writer = clientAt(other);
  await ask(writer, "SET a 2");
  // The log grows much larger than the data, so a snapshot is the faster way to catch up.
  for (let at = 0; at < 400; at++) await ask(writer, `SET key ${"x".repeat(10_000)}`);
  await world.advance(5000);
  world.fabric.healAll();
  await world.advance(5000);
  // Installing a snapshot replaces the keyspace object.
  expect(dataOf(away) === before).toBe(false);
  expect(heard).toContain("invalidate nil");
  expect(await ask(reader, "GET a")).toBe("2");
});
