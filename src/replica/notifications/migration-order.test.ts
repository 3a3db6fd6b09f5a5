// Tests that the events of a migrated key keep their order if its source shard lags.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import { MigrationOrder, splitMarker } from "./migration-order.ts";

function orderOf() {
  const [world, delivered] = [new SimWorld(1), [] as string[]];
  const { scheduler } = world.host("node").start();
  const order = new MigrationOrder(scheduler, ({ name }) => delivered.push(name));
  /** A marker is written as its name, its source shard and its lock. */
  const add = (shard: number, ...lines: string[]): void => {
    for (const [name = "", source = 0, lock = 0] of lines.map((line) => line.split(" "))) {
      const key = Buffer.alloc(12);
      key.writeUInt32LE(Number(source));
      key.writeDoubleLE(Number(lock), 4);
      order.add({ name, database: 0, key, fields: [], isLocal: false }, shard);
    }
  };
  return { world, delivered, add, order };
}

test("events follow their slot through several shards, and delay no other shard", () => {
  const { delivered, add } = orderOf();
  add(3, "slots-arriving 2 5", "third", "slots-leaving 3 1");
  add(2, "slots-arriving 1 9", "second", "slots-leaving 2 5");
  add(4, "other");
  add(1, "slots-leaving 1 8", "first", "slots-leaving 1 9", "slots-arriving 3 1", "fourth");
  expect(delivered).toEqual(["other", "first", "second", "third", "fourth"]);
});

test("events wait only for a limited time for a marker that the node has skipped", async () => {
  const { world, delivered, add } = orderOf();
  add(2, "slots-arriving 1 1", "first", "slots-arriving 1 2", "second");
  await world.advance(limits.migratedEventsWaitMsMax - 10);
  expect(delivered).toEqual([]);
  await world.advance(20);
  expect(delivered).toEqual(["first", "second"]);
});

test("disabling notifications releases the held events in order, and leaves none", async () => {
  const { world, delivered, add, order } = orderOf();
  order.awaitSplit(2, 1);
  add(3, "slots-arriving 2 5", "second", "slots-arriving 4 1", "third");
  add(2, "first");
  order.releaseAll();
  expect(delivered.splice(0)).toEqual(["first", "second", "third"]);
  await world.advance(limits.migratedEventsWaitMsMax + limits.splitEventsWaitMsMax);
  expect(delivered).toEqual([]);
});

test("events follow their slot through several splits", () => {
  const { delivered, add, order } = orderOf();
  order.awaitSplit(2, 1);
  order.awaitSplit(3, 2);
  add(3, "third");
  add(2, "second");
  order.add(splitMarker(3), 2);
  add(1, "first");
  order.add(splitMarker(2), 1);
  order.awaitSplit(3, 2);
  add(3, "fourth");
  expect(delivered).toEqual(["first", "second", "third", "fourth"]);
});

test("the time and the size of the events that wait for a split are limited", async () => {
  const { world, delivered, add, order } = orderOf();
  for (const target of [2, 3]) order.awaitSplit(target, 1);
  const key = Buffer.alloc(1024 * 1024);
  const event = { ...splitMarker(0), name: "hset", key, fields: [key] };
  for (let count = 0; count < 31; count++) order.add(event, 2);
  add(3, "late");
  expect(delivered).toEqual([]);
  order.add(event, 2);
  expect(delivered.splice(0).length).toBe(32);
  await world.advance(limits.splitEventsWaitMsMax + 10);
  expect(delivered).toEqual(["late"]);
});
