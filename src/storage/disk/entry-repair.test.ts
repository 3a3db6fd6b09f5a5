// Tests that the record that repairs a lost key is registered like a written one.
import { describe, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { checkStore } from "../testing/check-store.ts";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";
import { SEEDS } from "../testing/cold-snapshots.ts";
import { answerRepairRequest, applyRepair, repairRequestFor } from "./entry-repair.ts";
import { markValueLost } from "./lost-values.ts";
import { ReplacedRecords } from "./replaced-records.ts";
import { locationOf } from "./value-log-usage.ts";

const KEY = Buffer.from("key");
const VERSION = 100;

describe.each([false, true])("if the slot is migrating: %s", (isMigrating) => {
  test.each([
    { lines: ["set key 1 ex 100"], indexed: 1, delayed: 0 },
    { lines: ["hset key a 1", "hexpire key 100 fields 1 a"], indexed: 1, delayed: 0 },
    { lines: ["xadd key delay 60000 * a 1"], indexed: 0, delayed: 1 },
  ])("a repair restores the timers of $lines", ({ lines, indexed, delayed }) => {
    const healthy = new ShardKeyspace(SEEDS);
    const tester = new CommandTester(healthy);
    for (const line of lines) tester.run(...(line.split(" ") as [string, ...string[]]));
    const { store, slotMigrator } = new ColdKeyspace(SEEDS);
    store.writeIndex = VERSION;
    markValueLost(store, 0, KEY);
    const db = store.databases[0]!;
    const location = locationOf(store.arena, store.locate(db, KEY, viewOf(KEY), 0, KEY.length));
    const { slot, keyHash: hash } = store;
    const corruption = { db, slot, hash, location, error: new DbError("VALUE_CORRUPT", "lost") };
    if (isMigrating) slotMigrator.lock({ move: 1, to: 2, slots: [slot] });

    const request = repairRequestFor(store, corruption, VERSION)!;
    const chunk = answerRepairRequest(healthy.store, new ReplacedRecords(), request, VERSION);
    expect(applyRepair(store, corruption, request, chunk as Uint8Array)).toBe(true);
    expect([store.expiry.count, db.timetable.size]).toEqual([isMigrating ? 0 : indexed, delayed]);
    checkStore(store);
  });
});
