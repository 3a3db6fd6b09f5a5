// Tests that random runs of cross-shard transactions detect each injected bug.
import { beforeAll, expect, test } from "vitest";
import { DbError } from "../../base/errors.ts";
import { InvariantError } from "../../base/invariant.ts";
import type { InjectedBug } from "../../base/injected-bugs.ts";
import { COMMAND_TXN_BUGS, SHARD_BUGS } from "../../base/testing/injected-bug-groups.ts";
import { injectBug } from "../../base/testing/inject-bug.ts";
import { type TxnHeader, NO_FLAGS } from "../../commands/internal/txn-format.ts";
import {
  prepareArguments,
  prepareTxnCommand,
  finalizeArguments,
  finalizeTxnCommand,
} from "../../commands/internal/txn-steps.ts";
import { OWNER_BYTES, STAMP_BYTES, STAMP_SLOT_BYTES } from "../../commands/internal/once.ts";
import { encodeStep } from "../../commands/testing/command-tester.ts";
import { ValueMismatch } from "../../storage/testing/same.ts";
import { ShardTester } from "../../replica/testing/shard-tester.ts";
import { migrateSlots, slot } from "../../replica/testing/migration-scenario.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { TxnHarness } from "./testing/txn-harness.ts";
import { GroupHarness } from "./testing/group-harness.ts";
import { GroupMix, script } from "./testing/group-mix.ts";
import { OperationMix } from "./testing/operation-mix.ts";

const BUGS = [...SHARD_BUGS, ...COMMAND_TXN_BUGS];
const SEEDS_MAX = 40;
const ROUNDS = 6;
/** The first seed that detects each of these bugs. Each earlier seed would waste a second. */
const FIRST_SEEDS: ReadonlyMap<InjectedBug, number> = new Map([
  ["participantChangesNotStored", 7],
  ["deposedLeaderReportsStatus", 6],
  ["finalizeMatchesLaterLock", 8],
  ["partMatchesLaterLock", 4],
  ["groupCommitsKnownRequest", 3],
  ["repliesKeptAfterExtension", 2],
  ["evaluationOpenAcrossAwait", 2],
  ["lockedShardKeepsClock", 2],
]);
/** The bugs in the legacy protocol, below feature level 8. */
const LEGACY_BUGS: ReadonlySet<InjectedBug> = new Set(["endedTxnPrepared", "abortedTxnCommitted"]);

/** Broken by any reply or final state that differs from that of the single reference shard. */
const AS_ONE_SHARD = "the shards behave like a single shard";
const AS_EVALUATED = "a part has its evaluated replies";
const TIME_INCREASES = "the time of a slot never decreases";
/**
 * The violations that count as detecting each bug: the rule above, an invariant, or an error code.
 */
const RULES: Readonly<Record<(typeof BUGS)[number], readonly string[]>> = {
  endedTxnPrepared: ["every transaction ends"],
  // Both invariants reject a second lock on a slot.
  prepareIgnoresSlotLocks: [
    "no two prepared transactions share a lock",
    "only slots that are here are locked",
  ],
  abortedTxnCommitted: [AS_ONE_SHARD],
  txnCommittedTwice: [AS_ONE_SHARD],
  participantChangesNotStored: [AS_ONE_SHARD],
  txnRecordDeletedEarly: [AS_ONE_SHARD],
  participantDropsChanges: [AS_ONE_SHARD],
  deposedLeaderReportsStatus: [AS_ONE_SHARD],
  finalizeMatchesLaterLock: [AS_ONE_SHARD],
  partMatchesLaterLock: [AS_EVALUATED, AS_ONE_SHARD],
  partRunsAtEntryTime: [AS_EVALUATED, AS_ONE_SHARD],
  extensionLocksNothing: ["a granted lock has all its slots"],
  groupCommitsKnownRequest: ["a request takes effect at most once"],
  evaluatedOnLaggingReplica: [AS_EVALUATED, AS_ONE_SHARD],
  repliesKeptAfterExtension: [AS_EVALUATED, AS_ONE_SHARD],
  guessedRepliesCommitted: [AS_EVALUATED, AS_ONE_SHARD],
  probeCommitted: ["a committed run has used only locked slots"],
  evaluationOpenAcrossAwait: [
    "tentative writes begin only once",
    "no slots are locked during tentative writes",
  ],
  txnTokenNotStored: [AS_ONE_SHARD],
  txnIgnoresWatch: [AS_ONE_SHARD],
  evaluatedWritesKept: ["only its finalize step changes a locked slot"],
  partIgnoresSeeds: [AS_EVALUATED],
  txnTimeBeforeLock: [TIME_INCREASES],
  lockedShardKeepsClock: [TIME_INCREASES],
  // A snapshot skips keys with a version above the shard's own, so it cannot be loaded.
  migratedVersionsReused: ["SNAPSHOT_CORRUPT"],
};

beforeAll(loadScripts);

async function runWithValues(seed: number, isLegacy: boolean): Promise<void> {
  const harness = new TxnHarness(seed, isLegacy);
  harness.duplicatePercent = 25;
  const mix = new OperationMix(harness);
  for (let round = 0; round < ROUNDS; round++) {
    await mix.run(150);
    await harness.settle();
    harness.check();
  }
}

/** Returns the rule that a run violates, or null. An error that identifies no rule is thrown. */
async function brokenRule(seed: number, bug: InjectedBug): Promise<string | null> {
  try {
    if (COMMAND_TXN_BUGS.some((one) => one === bug))
      await new GroupMix(new GroupHarness(seed)).run(1_000);
    else await runWithValues(seed, LEGACY_BUGS.has(bug));
    return null;
  } catch (error) {
    if (error instanceof ValueMismatch) return AS_ONE_SHARD;
    if (error instanceof InvariantError) return error.rule;
    if (error instanceof DbError) return error.code;
    throw error;
  }
}

test.each(BUGS)("%s", async (bug) => {
  injectBug(bug);
  const others = new Set<string>();
  let seed = FIRST_SEEDS.get(bug) ?? 1;
  for (; seed <= SEEDS_MAX; seed++) {
    const rule = await brokenRule(seed, bug);
    if (rule === null) continue;
    if (RULES[bug].includes(rule)) break;
    others.add(rule);
  }
  expect(seed, `other findings: ${[...others].join("; ")}`).toBeLessThanOrEqual(SEEDS_MAX);
});

test.each([false, true])(
  "a rejected prepare succeeds later only with the injected bug rejectedTxnPreparedLater: %s",
  (isInjected) => {
    if (isInjected) injectBug("rejectedTxnPreparedLater");
    const participant = new ShardTester(1);
    const names = { keys: [Buffer.from("a")], system: [] };
    const txnOf = (owner: number): TxnHeader => ({ owner, number: 1, below: 1 });
    const prepare = (txn: TxnHeader): string =>
      participant.apply(
        prepareTxnCommand,
        prepareArguments(txn, 2, names, { ...NO_FLAGS, noWait: true }),
      );
    prepare(txnOf(100));
    prepare(txnOf(101));
    participant.apply(finalizeTxnCommand, finalizeArguments(txnOf(100), 0, new Uint8Array(0)));
    expect(participant.leader.keyspace.ownership.hasLocks).toBe(false);
    prepare(txnOf(101));
    expect(participant.leader.keyspace.ownership.hasLocks).toBe(isInjected);
  },
);

test.each([false, true])(
  "crossing extensions deadlock only with extensionWaits: %s",
  async (isInjected) => {
    if (isInjected) injectBug("extensionWaits");
    const harness = new GroupHarness(1);
    harness.migrate("a", 1);
    harness.migrate("b", 2);
    const source = "return redis.call('incr', ARGV[1])";
    const replies = harness.sendTogether([script(source, ["a"], "b"), script(source, ["b"], "a")]);
    const end = await harness.settle().then(
      () => replies,
      (error: InvariantError) => error.rule,
    );
    expect(end).toEqual(isInjected ? "every transaction ends" : [":1\r\n", ":1\r\n"]);
  },
);

test("tokensNotMigrated", () => {
  injectBug("tokensNotMigrated");
  const [first, second] = [new ShardTester(1), new ShardTester(2)];
  const stamp = Buffer.alloc(STAMP_BYTES + STAMP_SLOT_BYTES);
  stamp.fill("ann", 0, OWNER_BYTES);
  stamp[STAMP_BYTES - 1] = 2;
  stamp.writeUInt16LE(slot("n"), STAMP_BYTES);
  const once = ["once:1", stamp, encodeStep(["incr", "n"])];
  expect(first.run(0, "kvorum.stamped-once", ...once)).toBe(":1\r\n");
  migrateSlots(first, second, [slot("n")]);
  expect(second.run(0, "kvorum.stamped-once", ...once)).toBe(":2\r\n");
});
