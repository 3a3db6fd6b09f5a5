// Tests which keys the eviction operation removes and which it keeps.
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { evictKeysCommand, VERSION_BYTES, writeVersion } from "./evict-keys.ts";
import { CommandTester } from "../testing/command-tester.ts";

function version(index: number, position: number): Uint8Array {
  const bytes = new Uint8Array(VERSION_BYTES);
  writeVersion(viewOf(bytes), 0, index, position);
  return bytes;
}

test.each([
  { name: "the version that was seen", seen: version(1, 0), goes: true },
  { name: "an older entry", seen: version(0, 0), goes: false },
  { name: "a later entry", seen: version(2 ** 40, 0), goes: false },
  { name: "another position", seen: version(1, 1), goes: false },
  { name: "an invalid version", seen: new Uint8Array(3), goes: false },
])("evicts a key only if its version matches: $name", ({ seen, goes }) => {
  const tester = new CommandTester();
  tester.run("set", "k", "v");
  expect(tester.apply(evictKeysCommand, ["k", seen])).toBe(goes ? 1 : 0);
  expect(tester.run("exists", "k")).toBe(goes ? 0 : 1);
  expect(tester.context.evicted).toBe(goes ? 1 : 0);
});

test("keeps a key that was written after the leader chose it", () => {
  const tester = new CommandTester();
  tester.run("set", "k", "v");
  tester.run("append", "k", "w");
  expect(tester.apply(evictKeysCommand, ["k", version(1, 0)])).toBe(0);
  expect(tester.run("get", "k")).toBe("vw");
});

test("removes an expired key without counting it as evicted", () => {
  const tester = new CommandTester();
  tester.run("set", "k", "v", "PX", 10);
  tester.advance(10);
  expect(tester.apply(evictKeysCommand, ["k", version(9, 9)])).toBe(0);
  expect(tester.keyspace.size(0)).toBe(0);
});

test("evicts only the unchanged keys of a batch", () => {
  const tester = new CommandTester();
  tester.run("mset", "a", "1", "b", "2");
  tester.run("set", "__proto__", "3");
  const words = ["a", version(1, 0), "none", version(1, 0), "b", version(2, 0)];
  expect(tester.apply(evictKeysCommand, [...words, "__proto__", version(2, 0)])).toBe(2);
  expect(tester.run("exists", "a", "b", "__proto__")).toBe(1);
});
