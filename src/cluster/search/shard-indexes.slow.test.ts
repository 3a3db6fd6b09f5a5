// Compares indexes with a full scan after each random entry, and checks that each hook is needed.
import assert from "node:assert/strict";
import { afterEach, beforeEach, expect, test } from "vitest";
import { LATEST_SEMANTICS } from "../../base/features.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { encodedOperation } from "../../commands/internal/operation.ts";
import { coordinatorTxnId, NO_FLAGS } from "../../commands/internal/txn-format.ts";
import { lockArguments, lockTxnCommand } from "../../commands/internal/txn-lock.ts";
import { packPart, partArguments, runPartCommand } from "../../commands/internal/txn-part.ts";
import { preparedTxn } from "../../commands/internal/txn-records.ts";
import * as steps from "../../commands/internal/txn-steps.ts";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import { Applier } from "../../replica/apply/applier.ts";
import { DirectKeyspace } from "../../replica/changefeed/testing/mirror.ts";
import { operation, WriteMix } from "../../replica/changefeed/testing/write-mix.ts";
import { WriteThrottle } from "../../replica/operations/write-throttle.ts";
import { migrateSlots, slot } from "../../replica/testing/migration-scenario.ts";
import { ShardTester } from "../../replica/testing/shard-tester.ts";
import { SearchIndex } from "../../search/index/search-index.ts";
import { parseDefinition } from "../../search/syntax/definition-syntax.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { writeChanges } from "../../storage/slots/txn-changes.ts";
import { ColdKeyspace, PartialKeyspace } from "../../storage/testing/cold-keyspace.ts";
import { NodeSearch } from "./node-search.ts";
import type { ShardIndexes } from "./shard-indexes.ts";
import { describeByScan, describeIndex } from "./testing/full-scan.ts";

const DEFINITIONS = [
  "SCHEMA a TEXT SORTABLE b TAG SORTABLE c TAG SORTABLE d TAG SORTABLE e TEXT SORTABLE",
  "PREFIX 2 h1 doc SCHEMA a TAG SORTABLE e NUMERIC SORTABLE",
  "ON JSON PREFIX 1 j SCHEMA $.n AS n NUMERIC SORTABLE $.s AS s TEXT SORTABLE",
].map((text) => parseDefinition(text.split(" ")));
const DOCUMENT_COMMANDS = /^(h|json|del |p?expire|persist|rename|copy|move|restore|set \$k)/u;
const HOOKS = ["overwrite", "updateVersion", "detachRecord", "installRecord"] as const;
const ENGINES = { memory: ShardKeyspace, disk: ColdKeyspace, "record cache": PartialKeyspace };

beforeEach(() => changeLimits({ searchSegmentRowsMax: 4, searchRoundKeys: 2, searchStepsMax: 16 }));
afterEach(() => changeLimits({}));

/** A shard whose leader has indexes. Its follower has the memory engine, and is what is scanned. */
class Run {
  readonly shard = new ShardTester(1);
  readonly indexes: ShardIndexes;
  readonly #other = new ShardTester(2);
  readonly #world = new SimWorld(1);
  readonly #mix: WriteMix;
  readonly #documentMix: WriteMix;
  #txns = 0;

  constructor(Keyspace: typeof ShardKeyspace, seed: number) {
    const keyspace = new Keyspace({ seed0: 1, seed1: 2, shard: 1 });
    this.shard.leader = new Applier(keyspace, appliedCommands);
    this.#mix = new WriteMix(this.shard, seed);
    this.#documentMix = new WriteMix(this.shard, seed + 1).restrict(DOCUMENT_COMMANDS);
    const { clock, scheduler } = this.#world.host("node").start();
    const onFatal = (error: Error): never => expect.unreachable(error.message);
    const memory = { cache: null, settings: { maxMemoryBytes: 0 }, pressurePermille: 0 };
    const search = new NodeSearch({ clock, scheduler, report() {}, onFatal }, () => memory);
    const throttle = new WriteThrottle();
    const replica = { keyspace, throttle, serving: true, isStateLost: false };
    this.indexes = search.add(replica, { bytes: 0, liveBytes: 0 });
    search.setDefinitions(DEFINITIONS);
  }

  /** Describes the first entry after which an index is wrong, or returns null. */
  async firstDifference(entries: number): Promise<string | null> {
    for (let entry = 0; entry < entries; entry++) {
      this.#apply();
      this.indexes.afterApply();
      // The next entries arrive in the middle of the indexer's work.
      if (entry % 100 >= 90) {
        this.indexes.step(Infinity);
        continue;
      }
      // A read can be ahead of the entries, so the time of the next one can be earlier.
      const nowMs = this.shard.timeMs + (this.#mix.below(8) === 0 ? this.#mix.below(400) : 0);
      for (const definition of DEFINITIONS) {
        let index = this.indexes.current(definition, nowMs);
        for (; index === "behind"; index = this.indexes.current(definition, nowMs))
          await this.#world.settle(new Promise<void>((wake) => this.indexes.onProgress(wake)));
        assert(index instanceof SearchIndex);
        const actual = describeIndex(index, definition);
        const expected = describeByScan(this.shard.follower.keyspace, definition, nowMs);
        if (actual !== expected) return `entry ${entry}: ${actual} instead of ${expected}`;
      }
    }
    return null;
  }

  #apply(): void {
    const kind = this.#mix.below(40);
    if (kind === 0) return this.#runPart();
    if (kind === 1) return this.#finalizeValues();
    if (kind === 2) return this.#rollBack();
    if (kind === 3) return this.#migrate();
    if (kind === 4 && this.#mix.below(4) === 0) return this.shard.pinOrLoad();
    if (kind === 5 && this.#mix.below(8) === 0) return void this.shard.run(0, "swapdb", 0, 1);
    if (kind < 12) return void this.shard.applyAll([this.#writeDocument(this.#documentKey())]);
    const { operations, database } = (kind < 28 ? this.#documentMix : this.#mix).next();
    this.shard.applyAll(operations, database);
  }

  #documentKey(): string {
    return `doc${this.#mix.below(12)}`;
  }

  #writeDocument(key: string): ReturnType<typeof operation> {
    const value = `${this.#mix.below(9)}`;
    const kind = this.#mix.below(8);
    if (kind === 0) return operation("del", key);
    // Large hashes are trees, and have pages with the disk engine.
    if (kind === 1) return operation("hset", key, "long", "x".repeat(20_000), "a", value);
    if (kind === 2) return operation("hpexpire", key, 1 + this.#mix.below(300), "fields", 1, "a");
    if (kind === 3) return operation("hpexpire", key, 1 + this.#mix.below(300), "fields", 1, "e");
    return operation("hset", key, "a", value, "e", value);
  }

  #nextTxn(): Parameters<typeof lockArguments>[0] {
    return { ...coordinatorTxnId(2, 1, ++this.#txns), below: 0 };
  }

  /** Runs this shard's part of a cross-shard transaction. */
  #runPart(): void {
    const { shard } = this;
    const [txn, key] = [this.#nextTxn(), this.#documentKey()];
    shard.apply(lockTxnCommand, lockArguments(txn, [slot(key)], NO_FLAGS));
    const { lockNumber } = preparedTxn(shard.follower.keyspace, txn)!;
    const { command, args } = this.#writeDocument(key);
    const pinned = { timeMs: shard.timeMs, workMax: 2 ** 20, semantics: LATEST_SEMANTICS };
    const part = packPart({ ...pinned, lockNumber, lockIndex: shard.index, checksum: 0 }, [
      { operation: encodedOperation(command.id, 0, args), seed: 1 },
    ]);
    assert.notEqual(shard.apply(runPartCommand, partArguments(txn, shard.timeMs, part)), ":0\r\n");
  }

  /** Stores the values that the coordinator of a cross-shard transaction has computed. */
  #finalizeValues(): void {
    const { shard } = this;
    const txn = { owner: 9, number: ++this.#txns, below: 0 };
    const keys = [Buffer.from(this.#documentKey()), Buffer.from("h1")] as const;
    const scratch = new DirectKeyspace();
    scratch.run(shard.timeMs, 0, "hset", keys[0], "a", `txn${this.#txns}`);
    const content = scratch.keyspace.txnKeys.recordOf(0, keys[0]).write();
    const removed = [{ database: 0, key: keys[1] }];
    const changes = writeChanges({ databaseChanges: [], removed, content, lost: [] });
    shard.apply(steps.prepareTxnCommand, steps.prepareArguments(txn, 2, { keys, system: [] }));
    shard.apply(steps.finalizeTxnCommand, steps.finalizeArguments(txn, shard.timeMs, changes));
    assert(shard.run(0, "hget", keys[0], "a").includes(`txn${this.#txns}`));
  }

  #rollBack(): void {
    const { keyspace } = this.shard.leader;
    const direct = new DirectKeyspace(keyspace);
    keyspace.begin();
    if (this.#mix.below(2) === 0) keyspace.flush(0);
    direct.run(this.shard.timeMs, 0, "hset", this.#documentKey(), "a", "tentative");
    assert.equal(this.indexes.current(DEFINITIONS[0]!, this.shard.timeMs), "behind");
    assert.equal(this.indexes.step(Infinity), "blocked");
    keyspace.rollback();
  }

  /** Moves the slot of a key that nothing else writes to the other shard, or back. */
  #migrate(): void {
    const key = `doc-moving${this.#mix.below(3)}`;
    const isHere = this.shard.leader.keyspace.ownership.has(slot(key));
    const [from, to] = isHere ? [this.shard, this.#other] : [this.#other, this.shard];
    if (!isHere) from.run(0, "hset", key, "a", this.#mix.below(9));
    migrateSlots(from, to, [slot(key)]);
  }
}

test.each(Object.keys(ENGINES))("indexes equal a full scan with the %s engine", async (engine) => {
  expect(await new Run(ENGINES[engine], 7).firstDifference(1500)).toBeNull();
});

test.each(HOOKS)("the comparison fails without the hook in %s", async (hook) => {
  const run = new Run(ShardKeyspace, 7);
  const { store } = run.shard.leader.keyspace;
  const original = store[hook].bind(store) as (...args: unknown[]) => void;
  store[hook] = (...args: unknown[]) => {
    const { observer } = store;
    store.observer = null;
    original(...args);
    store.observer = observer;
  };
  expect(await run.firstDifference(1500)).toMatch(/^entry/u);
});

test("the comparison fails without the hook for slots", async () => {
  const run = new Run(ShardKeyspace, 7);
  run.indexes.slotsChanged = () => {};
  expect(await run.firstDifference(1500)).toMatch(/^entry/u);
});

test("indexes stay right if the dirty keys are replaced by a scan", async () => {
  changeLimits({ searchSegmentRowsMax: 4, searchRoundKeys: 1, searchDirtyKeysMax: 2 });
  expect(await new Run(ColdKeyspace, 8).firstDifference(400)).toBeNull();
});
