// Tests the decisions of the scale-out benchmark that its results depend on.
import { expect, test } from "vitest";
import { type Layout, OwnerChanges, parseShards, type Shard } from "./layout.ts";
import { readOptions } from "./options.ts";
import { BalanceWatch } from "./phase.ts";
import { splitsIn } from "./splits.ts";
import { loopbackBytes } from "./usage.ts";

function shard(id: number, voters: number[], first: number, last: number): Shard {
  const slotCount = last - first + 1;
  return { id, leader: voters[0]!, voters, ranges: [[first, last]], slotCount, bytes: slotCount };
}

/** Returns a layout in which the new nodes have the slots from `first` on. */
function dividedAt(first: number, comingReplicas = 0): Layout {
  const shards = [shard(1, [1, 2, 3], 0, first - 1), shard(2, [4, 5, 6], first, 16_383)];
  return { shards, comingSlots: 0, comingReplicas };
}

test("a cluster is balanced once all nodes have even shares and nothing is left to move", () => {
  const watch = new BalanceWatch(6);
  const whole = { shards: [shard(1, [1, 2, 3], 0, 16_383)], comingSlots: 0, comingReplicas: 0 };
  expect(watch.observe(whole, 0)).toBeNull();
  expect(watch.observe(whole, 100_000)).toBeNull();
  expect(watch.observe(dividedAt(16_000), 101_000)).toBeNull();
  expect(watch.observe(dividedAt(8192), 102_000)).toBe(102_000);
  expect(watch.observe(dividedAt(8192), 103_000)).toBe(102_000);
  expect(watch.observe(dividedAt(8192, 1), 104_000)).toBeNull();
});

test("an uneven layout counts from its last change if the balancer leaves it alone", () => {
  const watch = new BalanceWatch(6);
  expect(watch.observe(dividedAt(16_000), 1000)).toBeNull();
  expect(watch.observe(dividedAt(16_000), 91_000)).toBe(1000);
});

test("a slot that has no shard for a while changes shards once", () => {
  const changes = new OwnerChanges();
  changes.observe(dividedAt(100).shards);
  changes.observe([shard(1, [1], 0, 89), shard(2, [4], 100, 16_383)]);
  changes.observe(dividedAt(90).shards);
  expect(changes.count).toBe(10);
});

test("slot ranges and single slots are parsed", () => {
  const [parsed] = parseShards(["copies", 3, "shards", [["id", 2, "slots", "0-9 12"]]]);
  expect(parsed!.ranges.map((range) => range.join(" to "))).toEqual(["0 to 9", "12 to 12"]);
});

test("loopback traffic excludes packet headers", () => {
  expect(loopbackBytes("  eth0: 7 1 0\n    lo: 10520 10 0 0\n")).toBe(10_000);
});

test("the size of the data includes the keys and the list", () => {
  const options = readOptions(["--mb", "1", "--value-bytes", "84", "--list-mb", "2"]);
  expect(options).toMatchObject({ keys: 10_000, listItems: 2000, dataBytes: 3e6 });
  expect(() => readOptions(["--engine", "tape"])).toThrow(/^--engine: tape /);
});

test("a split that several nodes log counts once, at its earliest time", () => {
  const logAt = (time: number): string =>
    `ready\n{"level":30,"time":${time},"shard":10,"from":2,"slots":1024,"msg":"shard split off"}\n`;
  expect(splitsIn([logAt(9), logAt(7)])).toMatchObject([{ shard: 10, slots: 1024, time: 7 }]);
});
