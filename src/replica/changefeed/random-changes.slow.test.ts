// Runs random writes, and checks that replaying their changes reproduces the data.
import { beforeAll, expect, test } from "vitest";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import { OperationMix } from "../../cluster/transactions/testing/operation-mix.ts";
import { TxnHarness } from "../../cluster/transactions/testing/txn-harness.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { dataCommands } from "../../commands/table.ts";
import { RecordType } from "../../storage/keyspace.ts";
import { ColdKeyspace } from "../../storage/testing/cold-keyspace.ts";
import { same } from "../../storage/testing/same.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { Applier } from "../apply/applier.ts";
import { KeyEvents } from "../notifications/key-events.ts";
import { ShardTester } from "../testing/shard-tester.ts";
import { type RecordedChange, EVENTS } from "./change-format.ts";
import { DirectKeyspace, record, textOf } from "./testing/mirror.ts";
import { operation, type MixOperation, WriteMix } from "./testing/write-mix.ts";
import { counts } from "../../../test/support/scale.ts";

const ENTRIES = counts.changeFeedEntries;
/** Commands that run at fixed steps, because the random mix might never pick them. */
const RARE = new Map([
  [500, operation("swapdb", 0, 1)],
  [1000, operation("flushdb")],
  [1500, operation("flushall")],
]);

beforeAll(loadScripts);

/**
 * Two target databases: one follows the source's clock, and one expires keys only through changes.
 */
class Targets {
  readonly sameClock = new DirectKeyspace();
  readonly frozenClock = new DirectKeyspace();

  follow(nowMs: number, changes: readonly RecordedChange[]): void {
    this.sameClock.replay(nowMs, changes);
    this.frozenClock.replay(1, changes);
  }

  check(shards: readonly ShardTester[], nowMs: number, what: string): void {
    const sources = shards.map(({ leader }) => new DirectKeyspace(leader.keyspace));
    for (const copy of [this.sameClock, this.frozenClock]) {
      const linesOf = (one: DirectKeyspace): string[] =>
        one.describe(nowMs, copy === this.sameClock);
      const [got, wanted] = [linesOf(copy), sources.flatMap(linesOf)];
      const wrong = got.filter((line) => !wanted.includes(line));
      const missing = wanted.filter((line) => !got.includes(line));
      same(
        wrong,
        missing,
        `the copy ${copy === this.frozenClock ? "without" : "with"} time, ${what}`,
      );
    }
    const stored = new Set(sources.flatMap((one) => one.keys(0)).map((key) => JSON.stringify(key)));
    const left = this.frozenClock.keys(0).filter((key) => !stored.has(JSON.stringify(key)));
    same(left, [], `keys whose end was not told, ${what}`);
  }
}

function checkVersions({ leader, timeMs }: ShardTester, changes: readonly RecordedChange[]): void {
  const last = changes.at(-1);
  // A consumer that reads nothing gives its stream a new version, but records no change.
  if (last === undefined || last.key === null || textOf(last.key).startsWith("x")) return;
  const found = new DirectKeyspace(leader.keyspace).run(
    timeMs,
    last.database,
    "kv.record",
    last.key,
  );
  if (!Array.isArray(found) || found[0] === "stream") return;
  same(last.version, found[2], `the version after ${last.event} of ${textOf(last.key)}`);
}

test("changes reproduce the data, match on all replicas, and have no side effects", () => {
  const [shard, unrecorded, targets] = [new ShardTester(1), new ShardTester(1), new Targets()];
  const cold = new ColdKeyspace({ seed0: 1, seed1: 2 });
  cold.offloadsAutomatically = false;
  shard.follower = new Applier(cold, appliedCommands);
  shard.follower.observe(new KeyEvents(new SimWorld(1).host("node").start().scheduler, () => {}));
  const mix = new WriteMix(shard, ENTRIES);
  const [events, changing] = [new Set<string>(), new Set<string>()];
  let lastChanges: readonly RecordedChange[] = [];
  record(shard, (changes) => (lastChanges = changes));
  const apply = (entry: { operations: MixOperation[]; database: number }): void => {
    const { operations, database } = entry;
    unrecorded.timeMs = shard.timeMs;
    same(
      shard.applyAll(operations, database),
      unrecorded.applyAll(operations, database),
      "replies",
    );
    targets.follow(shard.timeMs, lastChanges);
    checkVersions(shard, lastChanges);
    for (const { event, command } of lastChanges) {
      events.add(event);
      mix.observeChange(command);
    }
    if (lastChanges.length > 0 && operations.length === 1)
      changing.add(operations[0]!.command.name);
  };
  const writes = dataCommands.filter(({ flags }) => flags.includes("write"));
  const idle = (): string[] => writes.map(({ name }) => name).filter((name) => !changing.has(name));
  // Continue until every write has changed something, which some rarely do.
  for (let step = 1; step <= ENTRIES || (step <= 4 * ENTRIES && idle().length > 0); step++) {
    const rare = RARE.get(step);
    const entry = rare === undefined ? mix.next() : { operations: [rare], database: 0 };
    apply(entry);
    const names = entry.operations.map(({ command }) => command.name).join(", ");
    if (step % (ENTRIES > 6_000 ? 1 : 25) === 0) targets.check([shard], shard.timeMs, names);
    if (step % 50 === 0) cold.offloadAll();
    if (step === ENTRIES - 1_000) shard.restart();
  }
  for (const entry of mix.sweeps()) apply(entry);
  const { keyspace } = shard.leader;
  expect(keyspace.digest(true)).toBe(unrecorded.leader.keyspace.digest(true));
  const source = new DirectKeyspace(keyspace);
  expect(targets.frozenClock.describe(0)).toEqual(source.describe(0));

  // Exclude what may differ: consumers' seen times, the layout of documents, and idempotency
  // tokens.
  keyspace.flush(16);
  for (const one of [source, targets.frozenClock]) {
    const streams = one.keys(0).filter(({ type }) => type >= RecordType.stream);
    for (const { database, key } of streams) one.run(1, database, "del", key);
  }
  expect(targets.frozenClock.keyspace.digest()).toBe(keyspace.digest());
  expect(idle()).toEqual([]);
  // Only initial snapshots and cross-shard transactions have the remaining events.
  expect(EVENTS.filter((event) => !events.has(event))).toEqual(["copy", "commit", "part"]);
});

test.each([false, true])(
  "changes of cross-shard transactions reproduce the data, legacy steps: %s",
  async (isLegacy) => {
    const [play, targets] = [new TxnHarness(5, isLegacy), new Targets()];
    play.duplicatePercent = 10;
    let count = 0;
    for (const shard of play.shards) {
      record(shard, (changes) => {
        targets.frozenClock.replay(1, changes);
        targets.sameClock.replay(shard.timeMs, changes);
        count += changes.length;
      });
    }
    const mix = new OperationMix(play);
    for (let round = 0; round < ENTRIES / 1_500; round++) {
      await mix.run(150);
      await play.settle();
      targets.check(play.shards, play.reference.timeMs, `round ${round}`);
    }
    expect(count).toBeGreaterThan(50);
  },
);
