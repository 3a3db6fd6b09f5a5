// Tests splitting a keyspace, and that commands and pins cannot see when slots are adopted.
import { describe, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import { SLOT_COUNT, slotOf } from "../../base/slot.ts";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import type { KeyspaceSnapshot } from "../snapshots/keyspace-snapshot.ts";
import { SnapshotLoader } from "../snapshots/snapshot-loader.ts";
import { checkStore } from "../testing/check-store.ts";
import { ColdKeyspace, MemoryValueLog } from "../testing/cold-keyspace.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { splitKeyspace } from "./split-keyspace.ts";

const SEEDS = { seed0: 3, seed1: 4 };
const TAGS = Array.from({ length: 12 }, (_, at) => `{t${at}}`);
const slotOfKey = (key: string): number => slotOf(viewOf(Buffer.from(key)), 0, key.length);
/** The source keeps a third of the slots, and each of two targets gets a third. */
const partOf = (slot: number): number => slot % 3;
const slotsOf = (part: number): number[] =>
  Array.from({ length: SLOT_COUNT }, (_, slot) => slot).filter((slot) => partOf(slot) === part);

/** Returns a random command on keys of one slot. Some collections grow into trees. */
function commandOf(random: SimRandom, tag: string): [string, ...(string | number)[]] {
  const key = (type: string, count: number): string => `${tag}${type}${random.between(0, count)}`;
  const value = "v".repeat(random.between(0, 3) === 0 ? 300 : 10);
  const member = `m${random.between(0, 400)}`;
  const many = Array.from({ length: 40 }, () => `${random.between(0, 9999)}`);
  const commands: [string, ...(string | number)[]][] = [
    ["set", key("s", 150), value],
    ["set", key("s", 150), value],
    ["set", key("s", 150), value, "px", random.between(1, 3000)],
    ["get", key("s", 150)],
    ["del", key("s", 150), key("s", 150)],
    ["rename", key("s", 150), key("s", 150)],
    ["rpush", key("l", 1), ...many.map((each) => each + value)],
    ["lpop", key("l", 1), 3],
    ["zadd", key("z", 1), ...many],
    ["zrange", key("z", 1), 5, 9],
    ["hset", key("h", 1), member, value, ...many],
    ["hpexpire", key("h", 1), random.between(1, 3000), "fields", 1, member],
    ["xadd", key("x", 1), "*", member, value],
  ];
  return commands[random.between(0, commands.length - 1)]!;
}

/** A source and two targets, which get the same commands as their twins. */
class SplitKeyspaces {
  readonly log = new MemoryValueLog();
  readonly testers: CommandTester[];

  constructor(isCold: boolean) {
    this.testers = [1, 2, 3].map((shard) => {
      if (!isCold) return new CommandTester(new ShardKeyspace({ ...SEEDS, shard }));
      const keyspace = new ColdKeyspace({ ...SEEDS, shard }, this.log);
      keyspace.offloadsAutomatically = false;
      return new CommandTester(keyspace);
    });
  }

  get source(): ShardKeyspace {
    return this.testers[0]!.keyspace;
  }

  fill(seed: number): this {
    const random = new SimRandom(seed);
    const tester = this.testers[0]!;
    for (let step = 0; step < 3000; step++) {
      tester.select(step % 5 === 0 ? 1 : 0);
      tester.run(...commandOf(random, TAGS[step % TAGS.length]!));
      if (step === 2800) this.offload();
    }
    return this;
  }

  offload(): void {
    for (const { keyspace } of this.testers)
      if (keyspace instanceof ColdKeyspace) keyspace.offloadAll();
  }

  split(): void {
    const parts = [1, 2].map((part) => ({
      shard: part + 1,
      slots: slotsOf(part),
      target: this.testers[part]!.keyspace.store,
    }));
    splitKeyspace(this.source.store, parts, 7);
    for (const { context } of this.testers) context.index = this.testers[0]!.context.index;
  }

  finish(): void {
    for (const { keyspace } of this.testers) keyspace.store.adoption?.step(Infinity);
    for (const { keyspace } of this.testers) while (keyspace.cleanStep(100));
  }
}

async function digestOfSnapshot(snapshot: KeyspaceSnapshot): Promise<string> {
  const loaded = new ShardKeyspace(SEEDS);
  const loader = new SnapshotLoader(loaded);
  for (;;) {
    await snapshot.prepare();
    const buffer = Buffer.alloc(64 * 1024);
    const length = snapshot.next(buffer);
    if (length === 0) break;
    loader.add(buffer.subarray(0, length));
  }
  loader.finish();
  return loaded.digest(true);
}

describe.each([
  ["memory", false],
  ["disk", true],
])("a split with the %s engine", (_engine, isCold) => {
  test("gives each key to its new shard, without reading from disk", () => {
    const split = new SplitKeyspaces(isCold).fill(1);
    const before = new SplitKeyspaces(false).fill(1).testers[0]!;
    const { reads } = split.log;
    split.split();
    const keys = new KeyspaceTester(before.keyspace).keys(0);
    const expected = [0, 1, 2].map((part) => keys.filter((key) => partOf(slotOfKey(key)) === part));
    expect(split.testers.map(({ keyspace }) => keyspace.size(0))).toEqual(
      expected.map(({ length }) => length),
    );
    split.finish();
    expect(split.log.reads).toBe(reads);
    expect(split.source.store.detached).toBeNull();
    before.select(0);
    for (const [part, tester] of split.testers.entries()) {
      checkStore(tester.keyspace.store);
      tester.select(0);
      expect(new KeyspaceTester(tester.keyspace).keys(0)).toEqual(expected[part]);
      for (const key of expected[part]!) {
        expect(tester.run("dump", key)).toEqual(before.run("dump", key));
        expect(tester.run("pexpiretime", key)).toEqual(before.run("pexpiretime", key));
      }
    }
  });

  test.each([1, 2, 3])("does not show when slots are adopted (seed %i)", async (seed) => {
    const [lazy, eager] = [
      new SplitKeyspaces(isCold).fill(seed),
      new SplitKeyspaces(false).fill(seed),
    ];
    const pins = [{ snapshot: lazy.source.pin(), digest: eager.source.digest(true) }];
    // With seed 3, no pin from before the split keeps the source from freeing slots early.
    if (seed === 3) pins.pop()!.snapshot.release();
    lazy.split();
    eager.split();
    eager.finish();
    const random = new SimRandom(seed + 100);
    for (let step = 0; step < 150; step++) {
      // Few slots are used at first, so that most of them wait for a long time.
      const tag = TAGS[random.between(0, Math.floor((step * TAGS.length) / 160))]!;
      const part = partOf(slotOfKey(tag));
      const both = [lazy.testers[part]!, eager.testers[part]!];
      const expectSame = (run: (tester: CommandTester) => unknown): void =>
        expect(run(both[0]!)).toEqual(run(both[1]!));
      const [choice, database] = [random.between(0, 59), random.between(0, 1)];
      for (const tester of both) tester.select(database);
      if (choice === 0) expectSame((tester) => tester.run("flushdb"));
      else if (choice === 1) expectSame((tester) => tester.run("swapdb", 0, 1));
      else if (choice === 2) lazy.offload();
      else if (choice === 3) lazy.testers[part]!.keyspace.store.adoption?.step(1);
      else if (choice < 6 && pins.length < 3) {
        pins.push({ snapshot: both[0]!.keyspace.pin(), digest: both[1]!.keyspace.digest(true) });
      } else if (choice < 10) {
        for (const tester of [...lazy.testers, ...eager.testers]) tester.advance(200);
      } else if (choice < 14) for (const { keyspace } of lazy.testers) keyspace.cleanStep(1);
      const command = commandOf(random, tag);
      const isRolledBack = choice > 52;
      for (const { keyspace } of both) if (isRolledBack) keyspace.begin();
      expectSame((tester) => tester.run(...command));
      for (const { keyspace } of both) if (isRolledBack) keyspace.rollback();
      expectSame((tester) => tester.run("dbsize"));
    }
    const digests = ({ testers }: SplitKeyspaces) =>
      testers.map(({ keyspace }) => keyspace.digest(true));
    for (const { snapshot, digest } of pins) expect(await digestOfSnapshot(snapshot)).toBe(digest);
    expect(digests(lazy)).toEqual(digests(eager));
    lazy.finish();
    expect(lazy.source.store.detached).toBeNull();
    for (const { keyspace } of lazy.testers) checkStore(keyspace.store);
  });

  test("can offload the slots of a source that has no keys left", () => {
    const split = new SplitKeyspaces(isCold).fill(6);
    const { source } = split;
    const slots = [0, 1, 2].flatMap(slotsOf);
    const digest = source.digest();
    const { keyspace } = split.testers[1]!;
    splitKeyspace(source.store, [{ shard: 2, slots, target: keyspace.store }], 7);
    const before = source.store.arena.liveUnits;
    split.offload();
    expect(source.store.arena.liveUnits < before / 2).toBe(isCold);
    expect(keyspace.digest()).toBe(digest);
  });

  test("keeps the source from expiring or evicting keys that have left", () => {
    const split = new SplitKeyspaces(isCold).fill(4);
    split.split();
    split.testers[0]!.advance(10_000);
    const { source } = split;
    const parts = new Set<number>();
    const visit = (_database: number, ref: number): void =>
      void parts.add(partOf(slotOfKey(new KeyspaceTester(source).keyOf(ref))));
    source.soonest(1000, visit);
    source.sample(1, 2, 1000, true, visit);
    source.expired(10_000, visit);
    expect([...parts]).toEqual([0]);
  });

  test("lets a slot migrate back while an earlier snapshot still needs its old keys", async () => {
    const split = new SplitKeyspaces(isCold).fill(5);
    const { source } = split;
    const [digest, snapshot] = [source.digest(true), source.pin()];
    split.split();
    const tag = TAGS.find((each) => partOf(slotOfKey(each)) === 1)!;
    const slot = slotOfKey(tag);
    const target = split.testers[1]!;
    target.select(0);
    target.run("set", `${tag}new`, "value");
    const { keyspace } = target;
    const content = keyspace.slotMigrator.read([slot]);
    source.slotMigrator.importSlots([{ slot, ownerVersion: 8 }], keyspace.writeVersion, content);
    expect(source.sizeOfSlot(0, slot)).toBe(keyspace.sizeOfSlot(0, slot));
    expect(new KeyspaceTester(source).read(0, `${tag}new`)?.value).toBe("value");
    expect(await digestOfSnapshot(snapshot)).toBe(digest);
    split.finish();
    checkStore(source.store);
  });
});

test("a split without slots keeps the epoch, which a snapshot would not restore", () => {
  const source = new ShardKeyspace(SEEDS);
  splitKeyspace(source.store, [{ shard: 2, slots: [], target: null }], 7);
  expect(source.ownership).toMatchObject({ isInitial: true, epoch: 0 });
  splitKeyspace(source.store, [{ shard: 3, slots: [1], target: null }], 8);
  expect(source.ownership).toMatchObject({ isInitial: false, epoch: 1 });
});

test.each([false, true])("a list without pages is copied only if changed: %s", (isChanged) => {
  const split = new SplitKeyspaces(true);
  split.log.allowsPages = () => false;
  const key = TAGS.find((tag) => partOf(slotOfKey(tag)) === 1)!;
  const [source, target] = [split.testers[0]!, split.testers[1]!];
  source.run("rpush", key, ...Array.from({ length: 2_000 }, (_, at) => `${at}`.padEnd(1_000)));
  source.run("pexpire", key, 1e9);
  // The test's keyspace offloads only values that are written in one piece.
  changeLimits({ wholeValueEntryBytesMax: 4_000_000 });
  split.offload();
  changeLimits({});
  source.run("lindex", key, 0);
  if (isChanged) source.run("rpush", key, "last");
  const expected = [source.run("dump", key), source.run("pexpiretime", key)];
  split.split();
  split.finish();
  expect(target.keyspace.stats().liveBytes > 2_000_000).toBe(isChanged);
  checkStore(target.keyspace.store);
  expect([target.run("dump", key), target.run("pexpiretime", key)]).toEqual(expected);
});

test("a target keeps its writes to keys that the source offloaded after the split", () => {
  const split = new SplitKeyspaces(true);
  const [leaving, staying] = [1, 0].map((part) =>
    TAGS.find((tag) => partOf(slotOfKey(tag)) === part)!,
  );
  const [source, target] = [split.testers[0]!, split.testers[1]!];
  source.run("set", leaving!, "old");
  split.split();
  // The source's versions run ahead of those that the target will assign.
  for (let count = 0; count < 5; count++) source.run("incr", staying!);
  split.offload();
  target.run("set", leaving!, "new");
  split.offload();
  expect(target.run("get", leaving!)).toBe("new");
});
