// Tests on random inputs that commands with many elements equal those with one element at a time.
import { describe, expect, test } from "vitest";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { SnapshotLoader } from "../../storage/snapshots/snapshot-loader.ts";
import { halfSipHash13, type KeyHash } from "../../storage/tables/half-sip-hash.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { same } from "../../storage/testing/same.ts";
import { CommandTester, type TestArgument } from "../testing/command-tester.ts";
import { OK } from "../testing/reply-recorder.ts";

const SCORES = ["0", "-0", "inf", "-inf", "1.5", "-2", "1700000000002", "1700000000001"];
const SEEDS = Array.from({ length: 12 }, (_, at) => at + 1);
const weakHash: KeyHash = (view, offset, length, seed0, seed1) =>
  halfSipHash13(view, offset, length, seed0, seed1) & 0x8000_0f0f;

/** The keys "bulk" and "single", which start with the same random elements. */
class Twins {
  readonly tester: CommandTester;
  readonly names: string[];
  readonly #seed: number;
  #state: number;

  constructor(seed: number) {
    this.#seed = this.#state = seed;
    this.tester = new CommandTester(this.#newKeyspace());
    const width = seed % 5 === 0 ? 400 : 8;
    this.names = Array.from({ length: [20, 90, 700, 1500][seed % 4]! }, (_, at) =>
      `m${at}`.padEnd(this.below(100) === 0 ? 1200 : this.below(width), "x"),
    );
  }

  below(end: number): number {
    this.#state = (Math.imul(this.#state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#state / 2 ** 32) * end);
  }

  someNames(percent: number): string[] {
    return this.names.filter(() => this.below(100) < percent);
  }

  wordsOf(add: string, name: string): TestArgument[] {
    if (add === "zadd") return [SCORES[this.below(16)] ?? this.below(900) - 400, name];
    return add === "hset" ? [name, this.below(1000)] : [name];
  }

  fill(add: string): void {
    const words = this.names.flatMap((name) => this.wordsOf(add, name));
    for (const key of ["bulk", "single"]) this.tester.run(add, key, ...words);
  }

  /** Runs a command on "bulk". Some seeds pin a snapshot, and others make the write tentative. */
  run(name: string, ...words: TestArgument[]): unknown {
    const { tester } = this;
    if (this.#seed <= 4) return tester.run(name, "bulk", ...words);
    if (this.#seed <= 8) return this.#whilePinned(() => tester.run(name, "bulk", ...words));
    const before = tester.run("dump", "bulk");
    tester.keyspace.begin();
    tester.run(name, "bulk", ...words);
    tester.keyspace.rollback();
    same(tester.run("dump", "bulk"), before);
    tester.keyspace.begin();
    const reply = tester.run(name, "bulk", ...words);
    tester.keyspace.commit();
    return reply;
  }

  #whilePinned(run: () => unknown): unknown {
    const { keyspace } = this.tester;
    const [digest, pin] = [keyspace.digest(true), keyspace.pin()];
    const reply = run();
    const loaded = this.#newKeyspace();
    const loader = new SnapshotLoader(loaded);
    for (let length = 1; length > 0;) {
      const chunk = new Uint8Array(65536);
      length = pin.next(chunk);
      if (length > 0) loader.add(chunk.subarray(0, length));
    }
    loader.finish();
    same(loaded.digest(true), digest);
    return reply;
  }

  #newKeyspace(): ShardKeyspace {
    const hash = this.#seed % 3 === 0 ? weakHash : halfSipHash13;
    return new ShardKeyspace({ seed0: this.#seed, seed1: 2, hash });
  }
}

function expectEqual({ tester }: Twins): void {
  expect(tester.run("dump", "bulk")).toBe(tester.run("dump", "single"));
  checkStore(tester.keyspace.store);
}

describe.each(SEEDS)("with seed %i", (seed) => {
  test.each([
    ["srem", "sadd"],
    ["hdel", "hset"],
    ["zrem", "zadd"],
  ])("%s removes many names", (remove, add) => {
    const twins = new Twins(seed);
    twins.fill(add);
    const missing = Array.from({ length: 200 }, (_, at) => `n${at}`);
    const lists = [missing, [...twins.someNames(twins.below(100)), "n"], twins.someNames(70)];
    for (const names of [...lists, [...lists[2]!, ...lists[2]!], twins.names]) {
      const removed = names.filter((name) => twins.tester.run(remove, "single", name) === 1);
      expect(twins.run(remove, ...names)).toBe(removed.length);
      expectEqual(twins);
    }
  });

  test("ranges of a sorted set are removed", () => {
    const twins = new Twins(seed);
    twins.fill("zadd");
    for (let count = twins.names.length; count > 0;) {
      const from = twins.below(count);
      const to = from + twins.below(count - from);
      const names = twins.tester.run("zrange", "single", from, to) as string[];
      for (const name of names) twins.tester.run("zrem", "single", name);
      expect(twins.run("zremrangebyrank", from, to)).toBe(names.length);
      expectEqual(twins);
      count -= names.length;
    }
  });

  test("a list is trimmed", () => {
    const twins = new Twins(seed);
    twins.run("rpush", ...twins.names);
    for (const name of twins.names) twins.tester.run("rpush", "single", name);
    for (let count = twins.names.length; count > 1;) {
      const [left, right] = [twins.below(count / 2), twins.below(count / 2)];
      for (let at = 0; at < left + right; at++)
        twins.tester.run(at < left ? "lpop" : "rpop", "single");
      expect(twins.run("ltrim", left, -1 - right)).toEqual(OK);
      expectEqual(twins);
      count = count <= 2 ? 0 : count - left - right;
    }
  });

  test("sets and sorted sets are intersected and subtracted", () => {
    const twins = new Twins(seed);
    const { tester } = twins;
    const sources = ["a", "b", "c"].map((key) => {
      const [add, percent] = [twins.below(3) === 0 ? "sadd" : "zadd", 5 + twins.below(120)];
      const scores = new Map(twins.someNames(percent).map((name) => [name, twins.below(50)]));
      for (const [name, score] of scores) {
        if (add === "sadd") scores.set(name, 1);
        tester.run(add, key, ...(add === "sadd" ? [name] : [score, name]));
      }
      return scores;
    });
    const expectStored = (command: string, holders: number): void => {
      tester.run("del", "single");
      for (const name of sources[0]!.keys()) {
        const scores = sources.flatMap((source) => source.get(name) ?? []);
        const sum = scores.reduce((left, right) => left + right);
        if (scores.length === holders) tester.run("zadd", "single", sum, name);
      }
      twins.run(command, 3, "a", "b", "c");
      expectEqual(twins);
    };
    expectStored("zdiffstore", 1);
    expectStored("zinterstore", 3);
    expect(tester.run("zintercard", 3, "c", "a", "b")).toBe(tester.run("zcard", "single"));
    expect(tester.run("zinter", 3, "c", "a", "b")).toEqual(tester.run("zrange", "single", 0, -1));
  });
});
