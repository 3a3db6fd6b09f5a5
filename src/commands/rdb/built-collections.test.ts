// Tests that a collection that one command creates equals one that is built an element at a time.
import { describe, expect, test } from "vitest";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { halfSipHash13, type KeyHash } from "../../storage/tables/half-sip-hash.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { CommandTester } from "../testing/command-tester.ts";

const SCORES = ["0", "-0", "inf", "-inf", "1.5", "-2", "1700000000002", "1700000000001"];
const weakHash: KeyHash = (view, offset, length, seed0, seed1) =>
  halfSipHash13(view, offset, length, seed0, seed1) & 0x8000_0103;

const names = (count: number, width = 0): string[] =>
  Array.from({ length: count }, (_, at) => `m${(at * 7919) % count}`.padEnd(width, "x"));

const NAMES: Record<string, string[]> = {
  "a few names": names(9),
  "packed names": names(64),
  "a long name among packed ones": [...names(64), "y".repeat(100)],
  "names that just fit into a record": names(64, 11),
  "names that just need a tree": [...names(63, 11), "y".repeat(12)],
  "the largest small hash": names(512),
  "the smallest large hash": names(513),
  "a long name among many": [...names(300), "y".repeat(65), ""],
  "names that are larger than a leaf": ["y".repeat(70_000), ...names(200, 1100), ...names(50)],
  "names for two levels of inner nodes": names(700, 160),
  "a repeated name": [...names(200), "m7"],
};

const COMMANDS: [name: string, wordsOf: (name: string, at: number) => string[]][] = [
  ["sadd", (name) => [name]],
  ["rpush", (name) => [name]],
  ["hset", (name, at) => [name, `v${at}`]],
  ["hset", (name, at) => [name, "v".repeat(at === 3 ? 65 : 0)]],
  ["zadd", (name, at) => [SCORES[at % 11] ?? `${500 - at}`, name]],
];

describe.each([halfSipHash13, weakHash])("with hash function %#", (hash) => {
  describe.each(COMMANDS)("%s", (command, wordsOf) => {
    test.each(Object.entries(NAMES))("and RESTORE store %s", (_shape, list) => {
      const tester = new CommandTester(new ShardKeyspace({ seed0: 1, seed1: 2, hash }));
      const elements = list.map(wordsOf);
      for (const words of elements) tester.run(command, "single", ...words);
      const count = command === "rpush" ? list.length : new Set(list).size;
      expect(tester.run(command, "built", ...elements.flat())).toBe(count);
      const payload = tester.run("dump", "single") as string;
      expect(tester.run("dump", "built")).toBe(payload);
      tester.run("restore", "restored", 0, payload);
      expect(tester.run("dump", "restored")).toBe(payload);
      checkStore(tester.keyspace.store);
      for (const key of ["single", "built", "restored"])
        tester.run(command, key, ...wordsOf("new", 4), ...wordsOf(list[1]!, 5));
      expect(tester.run("dump", "built")).toBe(tester.run("dump", "single"));
      expect(tester.run("dump", "restored")).toBe(tester.run("dump", "single"));
    });
  });

  test("sets with equal hashes are merged", () => {
    const tester = new CommandTester(new ShardKeyspace({ seed0: 1, seed1: 2, hash }));
    tester.run("sadd", "a", ...names(900));
    tester.run("sadd", "b", ...names(1200).filter((name) => Number(name.slice(1)) % 3 === 0));
    expect(tester.run("sintercard", 2, "a", "b")).toBe(300);
    expect(tester.run("sdiffcard", 2, "a", "b")).toBe(600);
    expect(tester.run("sdiffcard", 3, "b", "a", "a")).toBe(100);
    expect(tester.run("sunioncard", 3, "b", "a", "b")).toBe(1000);
  });
});
