// Tests that a probe leaves no trace in slots that a migration has locked.
import { expect, test } from "vitest";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { encodedOperation } from "../../commands/internal/operation.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { linkExpiry, unlinkExpiry } from "../../storage/expiry/expiry-links.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { lock, slot } from "../testing/migration-scenario.ts";
import { ShardTester } from "../testing/shard-tester.ts";
import { EvaluationStatus, Evaluator } from "./evaluator.ts";

function startMigration() {
  const source = new ShardTester(1);
  source.run(0, "set", "{a}text", "1", "EX", "100");
  source.run(0, "hset", "{a}hash", "field", "1");
  source.run(0, "hexpire", "{a}hash", "100", "FIELDS", "1", "field");
  const held = lock(source, new ShardTester(2), [slot("a")]);
  return { keyspace: source.leader.keyspace, timeMs: source.timeMs, held };
}

test.each([
  "set {a}text 2",
  "expire {a}text 5",
  "del {a}text {a}hash",
  "hset {a}hash other 2",
  "hexpire {a}hash 5 FIELDS 1 field",
])("the expiration index is intact after %s in a migration that aborts", (line) => {
  const { keyspace, timeMs, held } = startMigration();
  const words = line.split(" ");
  const operation = encodedOperation(appliedCommands.byName(words[0]!)!.id, 0, argsOf(words));
  const evaluator = new Evaluator(keyspace, { timeMs, workMax: Infinity, semantics: 0 }, Infinity);
  expect(evaluator.run({ operation, seed: 1 }).status).toBe(EvaluationStatus.done);
  evaluator.close();
  expect(keyspace.store.expiry.count).toBe(0);
  keyspace.slotMigrator.unlock(held);
  expect(keyspace.store.expiry.count).toBe(2);
  checkStore(keyspace.store);
});

test("a value that is changed before and after an undo counts once toward the memory", () => {
  const shard = new ShardTester(1);
  for (const key of ["a", "b", "c"]) shard.run(0, "set", key, "x".repeat(10_000));
  const pinned = { timeMs: shard.timeMs, workMax: Infinity, semantics: 0 };
  const evaluator = new Evaluator(shard.leader.keyspace, pinned, 1_000_000);
  const callOf = (...words: string[]) => ({
    operation: encodedOperation(appliedCommands.byName(words[0]!)!.id, 0, argsOf(words)),
    seed: 1,
  });
  const editAll = (): number[] =>
    ["a", "b", "c"].map((key) => evaluator.run(callOf("setrange", key, "0", "y")).costBytes);
  expect(editAll()).toEqual([0, 20_000, 20_000]);
  const pop = callOf("rpop", "list");
  evaluator.run(pop);
  expect(evaluator.undo([pop])).toBe(true);
  expect(editAll()).toEqual([0, 0, 0]);
  evaluator.close();
  checkStore(shard.leader.keyspace.store);
});

test("a record that was indexed during a migration is not indexed twice", () => {
  const { keyspace, held } = startMigration();
  const { store, slotMigrator } = keyspace;
  slotMigrator.visit(0, slot("a"), (ref) => {
    unlinkExpiry(store, store.databases[0]!, ref);
    linkExpiry(store, store.databases[0]!, ref);
    return true;
  });
  slotMigrator.unlock(held);
  expect(store.expiry.count).toBe(2);
  checkStore(store);
});
