// Random plays of transactions over shards find each rule that is left out.
import { beforeAll, expect, test } from "vitest";
import type { PlantedBug } from "../../base/planted-bugs.ts";
import { SHARD_BUGS } from "../../base/testing/planted-groups.ts";
import { plant } from "../../base/testing/plant.ts";
import { type Loan, NO_FLAGS } from "../../commands/log/loan-format.ts";
import {
  lendArguments,
  lendKeysCommand,
  returnArguments,
  returnKeysCommand,
} from "../../commands/log/loans.ts";
import { OWNER_BYTES, STAMP_BYTES, STAMP_SLOT_BYTES } from "../../commands/log/once.ts";
import { encodeStep } from "../../commands/testing/command-tester.ts";
import { ShardTester } from "../../replica/testing/shard-tester.ts";
import { moveSlots, slot } from "../../replica/testing/slot-play.ts";
import { loadScripts } from "../../scripts/loaded-engine.ts";
import { LoanPlay } from "./testing/loan-play.ts";
import { OperationMix } from "./testing/operation-mix.ts";

const SEEDS_MAX = 40;
const ROUNDS = 6;
/** Earlier seeds do not find it: that costs a second each. */
const FIRST_SEEDS: ReadonlyMap<PlantedBug, number> = new Map([
  ["oldLeaderAnswers", 6],
  ["locksHaveNoNumbers", 8],
]);
/** Rules of the steps below level 8. */
const EARLIER: ReadonlySet<PlantedBug> = new Set(["loanAfterItsEnd", "declineForgotten"]);

beforeAll(loadScripts);

/** What is wrong after a play; null: nothing. */
async function faultOf(seed: number, isEarlier: boolean): Promise<string | null> {
  const play = new LoanPlay(seed, isEarlier);
  play.repeats = 25;
  const mix = new OperationMix(play);
  try {
    for (let round = 0; round < ROUNDS; round++) {
      await mix.play(150);
      await play.settle();
      play.check();
    }
    return null;
  } catch (error) {
    return String(error);
  }
}

test.each(SHARD_BUGS)("%s", async (bug) => {
  plant(bug);
  let seed = FIRST_SEEDS.get(bug) ?? 1;
  while (seed <= SEEDS_MAX && (await faultOf(seed, EARLIER.has(bug))) === null) seed++;
  expect(seed).toBeLessThanOrEqual(SEEDS_MAX);
});

test.each([false, true])("a refused lend lends only by refusedLendsLater: %s", (isPlanted) => {
  if (isPlanted) plant("refusedLendsLater");
  const lender = new ShardTester(1);
  const names = { keys: [Buffer.from("a")], system: [] };
  const loanOf = (coordinator: number): Loan => ({ coordinator, number: 1, below: 1 });
  const lend = (loan: Loan): string =>
    lender.apply(lendKeysCommand, lendArguments(loan, 2, names, { ...NO_FLAGS, noWait: true }));
  lend(loanOf(100));
  lend(loanOf(101));
  lender.apply(returnKeysCommand, returnArguments(loanOf(100), 0, new Uint8Array(0)));
  expect(lender.leader.keyspace.ownership.hasLocks).toBe(false);
  lend(loanOf(101));
  expect(lender.leader.keyspace.ownership.hasLocks).toBe(isPlanted);
});

test("tokensStay", () => {
  plant("tokensStay");
  const [first, second] = [new ShardTester(1), new ShardTester(2)];
  const stamp = Buffer.alloc(STAMP_BYTES + STAMP_SLOT_BYTES);
  stamp.fill("ann", 0, OWNER_BYTES);
  stamp[STAMP_BYTES - 1] = 2;
  stamp.writeUInt16LE(slot("n"), STAMP_BYTES);
  const once = ["once:1", stamp, encodeStep(["incr", "n"])];
  expect(first.run(0, "kvorum.stamped-once", ...once)).toBe(":1\r\n");
  moveSlots(first, second, [slot("n")]);
  expect(second.run(0, "kvorum.stamped-once", ...once)).toBe(":2\r\n");
});
