// Tests how the events of cross-shard transactions are merged. An event's first letter is its key.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import { PART_END, rankMarker, TxnOrder } from "./txn-order.ts";

function orderOf() {
  const [world, delivered] = [new SimWorld(1), [] as string[]];
  const { scheduler } = world.host("node").start();
  const order = new TxnOrder(scheduler, ({ name }) => delivered.push(name));
  const add = (shard: number, name: string, fields: Uint8Array[] = []): void =>
    order.add({ name, database: 0, key: Buffer.from(name[0]!), fields, isLocal: false }, shard);
  /** Adds one of two parts. The digit of an event is its rank. */
  const part = (shard: number, number: number, ...names: string[]): void => {
    for (const name of names) {
      order.add(rankMarker({ owner: -1, number }, 2, Number(name[1])), shard);
      add(shard, name);
    }
    order.add(rankMarker({ owner: -1, number }, 2, PART_END), shard);
  };
  return { world, order, add, part, take: () => delivered.splice(0).join(" ") };
}

test("a transaction delays only its shards and its slots, which may have migrated", () => {
  const { add, part, take } = orderOf();
  part(1, 1, "a1", "a3");
  add(1, "c");
  add(2, "b");
  add(3, "a");
  expect(take()).toBe("b");
  part(2, 1, "b2");
  expect(take()).toBe("a1 b2 a3 a c");
});

test("a miss follows the held events of its key, and no others", () => {
  const { order, add, part, take } = orderOf();
  part(1, 1, "a1");
  add(1, "c");
  for (const name of ["c?", "b?"])
    order.addLocal({ name, database: 0, key: Buffer.from(name[0]!), fields: [], isLocal: true });
  expect(take()).toBe("b?");
  part(2, 1, "b2");
  expect(take()).toBe("a1 b2 c c?");
});

test("parts in opposite orders neither stall nor separate the events of a command", () => {
  const { add, part, take } = orderOf();
  part(1, 1, "a1");
  add(1, "c");
  add(1, "e");
  part(1, 2, "c2");
  part(2, 2, "d1");
  add(2, "f");
  part(2, 1, "b2");
  expect(take()).toBe("a1 b2 c e d1 c2 f");
});

test("the wait for a part is limited in time and size", async () => {
  const { world, add, part, take } = orderOf();
  part(1, 1, "a1");
  add(1, "a");
  await world.advance(limits.txnEventsWaitMsMax - 10);
  expect(take()).toBe("");
  await world.advance(20);
  expect(take()).toBe("a1 a");
  part(2, 1, "b2");
  add(2, "b", [Buffer.alloc(limits.txnEventsBytesMax)]);
  expect(take()).toBe("b2 b");
  await world.advance(3 * limits.txnEventsWaitMsMax);
  expect(take()).toBe("");
});

test("transactions that a late migration has reordered are still delivered", async () => {
  const { world, part, take } = orderOf();
  part(1, 1, "a1");
  part(1, 2, "a3");
  part(3, 2, "b4");
  part(2, 1, "b2");
  await world.advance(2 * limits.txnEventsWaitMsMax + 20);
  expect(take()).toBe("a1 b2 a3 b4");
});

test("a part that is replayed without subscribers neither reaches nor delays a later one", () => {
  const { order, add, part, take } = orderOf();
  order.hasSubscribers = () => false;
  part(1, 1, "a1");
  order.hasSubscribers = () => true;
  add(1, "a");
  expect(take()).toBe("a");
  order.releaseAll();
  expect(take()).toBe("");
});
