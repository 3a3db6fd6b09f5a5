// Tests migrating slots between the state machines of two shards, with all their associated state.
import { beforeEach, describe, expect, test } from "vitest";
import { viewOf } from "../base/bytes.ts";
import { appliedCommands } from "../commands/internal/applied-commands.ts";
import { OWNER_BYTES, STAMP_BYTES, STAMP_SLOT_BYTES } from "../commands/internal/once.ts";
import {
  lockArguments,
  lockSlotsCommand,
  importArguments,
  importSlotsCommand,
} from "../commands/internal/migration-steps.ts";
import {
  abortMigrationArguments,
  abortMigrationCommand,
  migrationArguments,
  unlockSlotsCommand,
} from "../old-data/commands/migration-steps.ts";
import { readSystemData } from "../commands/internal/system.ts";
import { WRONG_SHARD_ERROR } from "../commands/internal/operation-keys.ts";
import {
  argsOf,
  encodeStep,
  encodeWatchList,
  type TestArgument,
} from "../commands/testing/command-tester.ts";
import { SYSTEM_DATABASE } from "../storage/keyspace.ts";
import { ShardTester } from "./testing/shard-tester.ts";
import {
  DONE,
  releaseSlots,
  lock,
  migrateSlots,
  slot,
  MigrationScenario,
  importSlots,
} from "./testing/migration-scenario.ts";
import { moreSeeds } from "../../test/support/scale.ts";

const REFUSED = ":0\r\n";

let first: ShardTester;
let second: ShardTester;
beforeEach(() => {
  first = new ShardTester(1, 500);
  second = new ShardTester(2);
});

describe("slot migration", () => {
  test("moves the keys and the ownership of the slots", () => {
    first.run(0, "set", "a", "1");
    first.run(3, "rpush", "a", "x", "y");
    first.run(0, "set", "b", "2");
    migrateSlots(first, second, [slot("a")]);
    expect(second.run(0, "get", "a")).toBe("$1\r\n1\r\n");
    expect(second.run(3, "lpop", "a")).toBe("$1\r\nx\r\n");
    const [here, there] = [first, second].map(({ leader }) => leader.keyspace);
    expect([here!.size(0), here!.size(3), there!.size(0), there!.size(3)]).toEqual([1, 0, 1, 1]);
    expect([here!.ownership.has(slot("a")), here!.ownership.ownerOf(slot("a"))]).toEqual([
      false,
      2,
    ]);
    expect([here!.ownership.epoch, there!.ownership.versionOf(slot("a"))]).toEqual([1, 1]);
    expect([here!.ownership.isAllWritable, here!.ownership.has(slot("b"))]).toEqual([false, true]);
    migrateSlots(second, first, [slot("a")]);
    expect(here!.ownership.isAllWritable).toBe(true);
    first.check();
    second.check();
  });

  test("frees the keys on the source, and makes them visible on the target", () => {
    for (let key = 0; key < 300; key++) first.run(0, "set", `{a}${key}`, "v".repeat(1_000));
    first.run(0, "rpush", "{a}list", ...Array.from({ length: 5_000 }, (_, element) => element));
    const [here, there] = [first.leader.keyspace, second.leader.keyspace];
    const before = here.stats().liveBytes;
    migrateSlots(first, second, [slot("a")]);
    while (here.cleanStep(1));
    expect([here.stats().keys, there.stats().keys]).toEqual([0, 301]);
    expect(here.randomKey(0, 1, 2)).toBe(0);
    expect(there.randomKey(0, 1, 2)).toBeGreaterThan(0);
    expect(before - here.stats().liveBytes).toBeGreaterThan(300_000);
    expect(there.stats().liveBytes).toBeGreaterThan(300_000);
    const seen: number[] = [];
    there.walk(0, { slot: 0, hash: 0 }, (ref) => seen.push(ref) > 0);
    expect(seen).toHaveLength(301);
    first.check();
    second.check();
  });

  test("takes effect once, even if steps are repeated or late", () => {
    first.run(0, "set", "a", "1");
    const held = lock(first, second, [slot("a")]);
    const args = importArguments(first.leader.exportSlots(held, first.timeMs));
    expect(second.apply(importSlotsCommand, args)).toBe(DONE);
    second.run(0, "incr", "a");
    expect(second.apply(importSlotsCommand, args)).toBe(DONE);
    // The slot migrates back before its original source has recorded that it left.
    const back = lock(second, first, [slot("a")]);
    expect(importSlots(second, first, back)).toBe(DONE);
    expect([
      releaseSlots(first, held),
      releaseSlots(second, back),
      releaseSlots(second, back),
    ]).toEqual([REFUSED, DONE, REFUSED]);
    first.run(0, "incr", "a");
    expect(second.apply(importSlotsCommand, args)).toBe(DONE);
    const again = lockArguments(held.move, second.shard, held.slots);
    expect(first.apply(lockSlotsCommand, again)).toBe(REFUSED);
    expect(first.run(0, "get", "a")).toBe("$1\r\n3\r\n");
    expect(second.leader.keyspace.size(0)).toBe(0);
    expect(first.leader.keyspace.ownership.isAllWritable).toBe(true);
    first.check();
    second.check();
  });

  test("leaves the slots on the source if the target declines, despite late steps", () => {
    first.run(0, "set", "a", "1");
    const held = lock(first, second, [slot("a")]);
    const delivery = first.leader.exportSlots(held, first.timeMs);
    const decline = abortMigrationArguments(1, delivery.arrivals);
    for (let count = 0; count < 2; count++) {
      expect(second.apply(abortMigrationCommand, decline)).toBe(DONE);
      expect(second.apply(importSlotsCommand, importArguments(delivery))).toBe(REFUSED);
    }
    expect(first.apply(unlockSlotsCommand, migrationArguments(held.move))).toBe(DONE);
    first.run(0, "incr", "a");
    migrateSlots(first, second, [slot("a")]);
    expect(second.apply(importSlotsCommand, importArguments(delivery))).toBe(DONE);
    expect(second.apply(abortMigrationCommand, decline)).toBe(REFUSED);
    expect(second.run(0, "get", "a")).toBe("$1\r\n2\r\n");
  });

  test("keeps locked slots unchanged, even after a restart from a snapshot", () => {
    first.run(0, "set", "a", "1", "px", 100);
    first.run(0, "hset", "{a}h", "f", "1", "g", "2");
    first.run(0, "hpexpire", "{a}h", 100, "fields", 1, "f");
    first.run(0, "set", "b", "1", "px", 100);
    const { keyspace } = first.leader;
    const before = Buffer.from(keyspace.slotMigrator.read([slot("a")]));
    lock(first, second, [slot("a")]);
    first.restart();
    first.check();
    first.timeMs += 1_000;
    first.run(0, "set", "c", "1");
    for (const applier of [first.leader, first.follower]) {
      const found: string[] = [];
      const tell = (_: number, ref: number): void => {
        const at = applier.keyspace.keyOffsetOf(ref);
        const end = at + applier.keyspace.keyLengthOf(ref);
        found.push(Buffer.from(applier.keyspace.bytesOf(ref).subarray(at, end)).toString());
      };
      applier.keyspace.expired(10, tell);
      expect(found).toEqual(["b"]);
      applier.keyspace.sample(1, 2, 10, false, tell);
      applier.keyspace.sample(1, 2, 10, true, tell);
      expect(found).not.toContain("a");
    }
    // This expiration was proposed before the lock was applied.
    first.run(0, "kvorum.expire-keys", "a", "{a}h", "b");
    expect(keyspace.size(0)).toBe(3);
    expect(Buffer.from(keyspace.slotMigrator.read([slot("a")])).equals(before)).toBe(true);
    expect(() => first.run(0, "set", "a", "2")).toThrow("are not locked");
  });

  test("lets keys expire again once their slots are unlocked", () => {
    first.run(0, "set", "a", "1", "px", 100);
    const held = lock(first, second, [slot("a")]);
    first.timeMs += 1_000;
    first.apply(unlockSlotsCommand, migrationArguments(held.move));
    first.check();
    const { keyspace } = first.leader;
    const found: number[] = [];
    keyspace.expired(10, (_, ref) => found.push(ref));
    expect(found).toHaveLength(1);
    first.run(0, "kvorum.expire-keys", "a");
    expect(keyspace.size(0)).toBe(0);
  });

  test("advances the clock of the target to that of the source", () => {
    first.timeMs += 60_000;
    first.run(0, "set", "a", "1");
    migrateSlots(first, second, [slot("a")]);
    expect(second.leader.timeMs).toBe(first.timeMs);
    second.run(0, "set", "{a}b", "1", "px", 100);
    expect(second.run(0, "pexpiretime", "{a}b")).toBe(`:${first.timeMs + 100}\r\n`);
  });
});

describe("state that migrates with the keys", () => {
  /** Returns the watch list that `EXEC` needs after a `WATCH` of the key. */
  function watch(shard: ShardTester, key: string): Uint8Array {
    const reply = Buffer.from(shard.run(0, "kvorum.watch-versions", key), "latin1");
    const version = viewOf(reply.subarray(reply.indexOf("\n") + 1));
    const present = version.getUint8(0) === 1;
    const [index, position] = [version.getFloat64(1, true), version.getUint16(9, true)];
    return encodeWatchList([{ database: 0, key: Buffer.from(key), present, index, position }]);
  }

  const goesThrough = (shard: ShardTester, watched: Uint8Array): boolean =>
    shard.run(0, "exec", watched, encodeStep(["set", "{a}out", "1"])).startsWith("*1");

  test("a watched key keeps its version, and no later write reuses that version", () => {
    first.run(0, "set", "a", "1");
    const [there, missing] = [watch(first, "a"), watch(first, "{a}b")];
    migrateSlots(first, second, [slot("a")]);
    expect([goesThrough(second, there), goesThrough(second, missing)]).toEqual([true, true]);
    migrateSlots(second, first, [slot("a")]);
    expect([goesThrough(first, there), goesThrough(first, missing)]).toEqual([true, true]);
    migrateSlots(first, second, [slot("a")]);
    // The target's Raft log is much shorter, so its indexes alone would repeat a version.
    for (let index = second.index; index < first.index + 50; index++) {
      second.run(0, "set", "a", "2");
      expect(goesThrough(second, there)).toBe(false);
    }
    second.run(0, "set", "{a}b", "1");
    second.run(0, "del", "{a}b");
    expect(goesThrough(second, missing)).toBe(false);
  });

  test("a retried write finds its stored reply in the shard that has its key", () => {
    const incr = appliedCommands.byName("incr")!;
    const exec = appliedCommands.byName("exec")!;
    const steps = argsOf(["", encodeStep(["dbsize"]), encodeStep(["incr", "a"])]);
    const origin = { session: 7, sequence: 3, acknowledged: 2, protocol: 2 };
    const later = { ...origin, sequence: 4 };
    const elsewhere = { ...origin, sequence: 5 };
    const again = (shard: ShardTester): string[] => [
      shard.apply(incr, argsOf(["a"]), 0, origin),
      shard.apply(exec, steps, 0, later),
    ];
    const replies = again(first);
    first.apply(incr, argsOf(["b"]), 0, elsewhere);
    first.restart();
    migrateSlots(first, second, [slot("a")]);
    expect(again(second)).toEqual(replies);
    expect(second.run(0, "get", "a")).toBe("$1\r\n2\r\n");
    expect(second.leader.sessions.isNew(7, 5)).toBe(true);
    migrateSlots(second, first, [slot("a")]);
    expect(again(first)).toEqual(replies);
    first.check();
    second.check();
  });

  test("a write to the wrong shard gets an error and does not stop the node", () => {
    migrateSlots(first, second, [slot("a")]);
    const origin = { session: 7, sequence: 1, acknowledged: 0, protocol: 2 };
    const wrong = (name: string, ...words: TestArgument[]): string => {
      origin.sequence++;
      return first.apply(appliedCommands.byName(name)!, argsOf(words), 0, origin);
    };
    const error = `-${WRONG_SHARD_ERROR}\r\n`;
    expect(wrong("set", "a", "1")).toBe(error);
    // No part of the command takes effect, although its first key is in this shard.
    expect(wrong("mset", "b", "1", "a", "1")).toBe(error);
    expect(wrong("exec", "", encodeStep(["set", "b", "1"]), encodeStep(["del", "a"]))).toBe(error);
    expect(first.run(0, "get", "b")).toBe("$-1\r\n");
    expect(wrong("set", "b", "1")).toBe("+OK\r\n");
    first.check();
  });

  test("an idempotency token migrates with the key of its write", () => {
    const once = (shard: ShardTester, token: string, ...words: string[]): string => {
      const stamp = Buffer.alloc(STAMP_BYTES + STAMP_SLOT_BYTES, words.join(" "));
      stamp.fill("ann", 0, OWNER_BYTES);
      stamp[STAMP_BYTES - 1] = 2;
      stamp.writeUInt16LE(slot(words[1]!), STAMP_BYTES);
      return shard.run(0, "kvorum.stamped-once", token, stamp, encodeStep(words));
    };
    expect([once(first, "t", "incr", "a"), once(first, "u", "incr", "b")]).toEqual([DONE, DONE]);
    migrateSlots(first, second, [slot("a")]);
    expect(once(second, "t", "incr", "a")).toBe(DONE);
    expect(once(second, "t", "incr", "{a}b")).toMatch(/^-TOKENUSED/u);
    expect(second.run(0, "get", "a")).toBe("$1\r\n1\r\n");
    expect(second.leader.keyspace.size(SYSTEM_DATABASE)).toBe(2);
    migrateSlots(second, first, [slot("a")]);
    expect([once(first, "t", "incr", "a"), once(first, "u", "incr", "b")]).toEqual([DONE, DONE]);
    expect(first.run(0, "get", "a")).toBe("$1\r\n1\r\n");
    first.check();
    second.check();
  });

  test("system data stays in the system shard", () => {
    first.run(0, "kvorum.system-set", "user:a", "on");
    const held = lock(first, second, [slot("shared")]);
    first.run(0, "kvorum.system-set", "user:b", "on");
    expect([importSlots(first, second, held), releaseSlots(first, held)]).toEqual([DONE, DONE]);
    first.run(0, "kvorum.system-set", "user:c", "on");
    expect(readSystemData(first.leader.keyspace).size).toBe(3);
    expect(readSystemData(second.leader.keyspace).size).toBe(0);
  });
});

test.each([1, ...moreSeeds(2, 3, 4)])(
  "two shards that exchange slots hold the same data as a single shard, seed %i",
  (seed) => {
    const play = new MigrationScenario(seed);
    for (let round = 0; round < 10; round++) {
      for (let step = 0; step < 200; step++) play.step();
      play.check();
    }
    expect(play.migrations).toBeGreaterThan(30);
  },
);
