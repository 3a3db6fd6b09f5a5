// Tests slot migration between a source and a target, and how a leader finishes migrations that an
// earlier leader left open.
import { afterEach, beforeEach, expect, test } from "vitest";
import { changeLimits } from "../../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { injectBug } from "../../../base/testing/inject-bug.ts";
import {
  checkBeforePropose,
  comesFromOtherShard,
} from "../../../commands/internal/proposal-checks.ts";
import { endShardArguments, endShardCommand } from "../../../commands/internal/end-shard.ts";
import { exportSlotsCommand, readSlotRequest } from "../../../commands/internal/leader-requests.ts";
import { committedTxns } from "../../../commands/internal/txn-records.ts";
import { coordinatorTxnId } from "../../../commands/internal/txn-format.ts";
import {
  MIGRATION_LATER,
  MIGRATION_REJECTED,
  importSlotsCommand,
} from "../../../commands/internal/migration-steps.ts";
import { unlockSlotsCommand } from "../../../old-data/commands/migration-steps.ts";
import type { Outcome } from "../../../replica/outcome.ts";
import { ShardTester } from "../../../replica/testing/shard-tester.ts";
import { lock, slot } from "../../../replica/testing/migration-scenario.ts";
import type { Args } from "../../../resp/args.ts";
import { TxnCoordinator } from "../../transactions/txn-coordinator.ts";
import type { LogPort } from "../../transactions/log-port.ts";
import { TxnFinalizer } from "../../transactions/txn-finalizer.ts";
import { MigrationSource } from "./migration-source.ts";
import { MigrationTarget } from "./migration-target.ts";

const VERSION = 2 ** 24;
const [ONE, NIL] = ["$1\r\n1\r\n", "$-1\r\n"];

let shards: ShardTester[];
let sources: MigrationSource[];
let isSendingSnapshot: boolean;
/** The term of the leaders that propose the steps. */
let term: number;
/** Returns a reply in place of the shard's, or null to let the shard apply the step. */
let intercept: (...step: Parameters<LogPort["run"]>) => string | null;

const done = (reply: string): Outcome => ({ outcome: "done", reply: Buffer.from(reply, "latin1") });

const port: LogPort = {
  read: () => expect.fail("moves read nothing"),
  async run(shard, command, args) {
    if (command === exportSlotsCommand) {
      const bytes = await sources[shard - 1]!.exportSlots(readSlotRequest(args));
      return done(
        bytes === null ? NIL : `$${bytes.length}\r\n${Buffer.from(bytes).toString("latin1")}\r\n`,
      );
    }
    if (comesFromOtherShard(command.id))
      checkBeforePropose(command.id, args, { term, latestMs: Infinity });
    return done(intercept(shard, command, args) ?? shards[shard - 1]!.apply(command, args));
  },
};

function replicaOf(shard: ShardTester) {
  const clock = { nowMs: () => shard.timeMs, acceptedMsMax: Infinity };
  return { state: shard.leader, serving: true, clock };
}

function ownerOf(at: number): number {
  return shards.find(({ leader }) => leader.keyspace.ownership.has(at))!.shard;
}

beforeEach(() => {
  shards = [new ShardTester(1), new ShardTester(2)];
  shards[0]!.run(0, "set", "a", "1");
  isSendingSnapshot = false;
  const places = {
    isResponsive: () => true,
    ownerOf,
    isSendingSnapshot: () => isSendingSnapshot,
    isClosed: () => false,
  };
  sources = shards.map((shard) => new MigrationSource(shard.shard, replicaOf(shard), port, places));
  term = 1;
  intercept = () => null;
});

afterEach(() => changeLimits({}));

/**
 * Migrates the slot of key `a` with a plan of `version`. Returns the shards that own it afterward.
 */
async function migrate(to: number, version: number): Promise<number[]> {
  const owners = new Uint32Array(SLOT_COUNT).fill(1);
  owners[slot("a")] = to;
  const plan = { owners, version };
  const replica = replicaOf(shards[to - 1]!);
  const returns = new TxnFinalizer(port);
  const home = new TxnCoordinator(to, 1, replica, port, returns);
  const taker = new MigrationTarget(to, replica, port, {
    mayImport: () => true,
    plan: () => plan,
    coordinator: () => home,
    ownerOf,
  });
  for (let tick = 0; tick < 10; tick++) {
    for (const each of sources) each.tick(owners, (error) => expect.fail(error.message));
    taker.tick((error) => expect.fail(error.message));
    await new Promise(setImmediate);
  }
  await returns.cleanUp();
  for (const { leader } of shards) {
    expect([leader.keyspace.ownership.hasLocks, committedTxns(leader.keyspace)]).toEqual([
      false,
      [],
    ]);
  }
  const having = shards.filter(({ leader }) => leader.keyspace.ownership.has(slot("a")));
  return having.map(({ shard }) => shard);
}

test("only a newer plan can migrate a slot again", async () => {
  expect(await migrate(2, VERSION + 5)).toEqual([2]);
  expect(shards.map((shard) => shard.run(0, "get", "a"))).toEqual([NIL, ONE]);
  expect(await migrate(1, VERSION + 4)).toEqual([2]);
  expect(await migrate(1, VERSION + 6)).toEqual([1]);
  expect(shards[0]!.run(0, "get", "a")).toBe(ONE);
});

test("no migration starts while the source is sending a snapshot", async () => {
  isSendingSnapshot = true;
  expect(await migrate(2, VERSION)).toEqual([1]);
  isSendingSnapshot = false;
  expect(await migrate(2, VERSION)).toEqual([2]);
});

test("a shard is being emptied only if the plan leaves it no slot", () => {
  const owners = new Uint32Array(SLOT_COUNT).fill(2);
  const isEmptied = [null, owners, owners.with(7, 1)].map((plan) => {
    sources[0]!.tick(plan, (error) => expect.fail(error.message));
    return sources[0]!.isBeingEmptied;
  });
  expect(isEmptied).toEqual([false, true, false]);
});

test("migrationUnderStalePlan: lets an older plan migrate a slot back", async () => {
  injectBug("migrationUnderStalePlan");
  await migrate(2, VERSION + 5);
  expect(await migrate(1, VERSION + 4)).toEqual([1]);
});

test.each([false, true])(
  "an ended shard imports slots only with the injected bug removedShardAcceptsSlots: %s",
  async (is) => {
    if (is) injectBug("removedShardAcceptsSlots");
    intercept = (shard, command) => {
      // The shard's end is logged between the request and the import.
      if (command === importSlotsCommand)
        shards[1]!.apply(endShardCommand, endShardArguments(shard));
      return null;
    };
    expect(await migrate(2, VERSION)).toEqual([is ? 2 : 1]);
  },
);

test("a new leader rejects an import from an earlier term, and can request again", async () => {
  term = 2;
  expect(await migrate(2, VERSION)).toEqual([1]);
  term = 1;
  expect(await migrate(2, VERSION)).toEqual([2]);
});

test("a slot whose stored replies are too large stays, and is listed as oversized", async () => {
  const { leader, timeMs } = shards[0]!;
  for (let sequence = 0; sequence < 5; sequence++) {
    leader.sessions.checkIn(9, sequence, 0, timeMs);
    leader.sessions.store(9, sequence, new Uint8Array(30_000), slot("a"));
  }
  changeLimits({ slotBytesMax: 100_000 });
  expect(await migrate(2, VERSION)).toEqual([1]);
  expect(sources[0]!.oversizedSlots).toEqual([slot("a")]);
  // The client acknowledges the replies, so the slot is small when it is measured again.
  leader.sessions.checkIn(9, 5, 5, timeMs);
  for (let tick = 0; tick < 200; tick++)
    sources[0]!.tick(null, (error) => expect.fail(error.message));
  expect(await migrate(2, VERSION)).toEqual([2]);
  expect(sources[0]!.oversizedSlots).toEqual([]);
});

test("aborts a migration that is too large to send, and unlocks the slot", async () => {
  shards[0]!.run(0, "set", "a", "x".repeat(5_000));
  changeLimits({ migrationEntryBytesMax: 4_000 });
  expect(await migrate(2, VERSION)).toEqual([1]);
  expect(sources[0]!.oversizedSlots).toEqual([slot("a")]);
  expect(shards[0]!.run(0, "set", "a", "1")).toBe("+OK\r\n");
});

test("a request does not wait for a slot that is already migrating", async () => {
  lock(shards[0]!, shards[1]!, [slot("a")]);
  intercept = (_shard, { name }) => expect.fail(name);
  const wanted = { txn: coordinatorTxnId(3, 1, 1), version: VERSION, slots: [slot("a")] };
  expect(await sources[0]!.exportSlots(wanted)).toEqual(new Uint8Array(0));
});

test("finishes a legacy migration", async () => {
  lock(shards[0]!, shards[1]!, [slot("a")]);
  expect(await migrate(1, 0)).toEqual([2]);
  expect(shards[1]!.run(0, "get", "a")).toBe(ONE);
});

test("the target of an aborted legacy migration rejects a late import step", async () => {
  lock(shards[0]!, shards[1]!, [slot("a")]);
  let late: Args | null = null;
  const answers: string[] = [];
  intercept = (_shard, command, args) => {
    // The import step that the previous leader sent arrives late.
    if (command === unlockSlotsCommand) answers.push(shards[1]!.apply(importSlotsCommand, late!));
    if (command !== importSlotsCommand) return null;
    late = args.copy();
    return `:${MIGRATION_LATER}\r\n`;
  };
  expect(await migrate(1, 0)).toEqual([1]);
  expect(answers).toEqual([`:${MIGRATION_REJECTED}\r\n`]);
});

test.each([
  ["many keys", { longWorkElements: 20 }, ["export", "lock", "lock", "finalize"]],
  ["many bytes", { longWorkBytes: 1_000 }, ["lock", "lock", "import"]],
])("announces each long step of migrating a slot with %s", async (_, changed, steps) => {
  for (let key = 0; key < 30; key++) shards[0]!.run(0, "set", `{a}${key}`, "x".repeat(100));
  changeLimits(changed);
  let step = "export";
  intercept = (_shard, { name }) => {
    step = name.split(/[.-]/)[1]!;
    return null;
  };
  // Each announcement is attributed to the last step that started. Both shards copy the slot after
  // the lock step.
  const announced: string[] = [];
  for (const { leader } of shards) leader.setLongWorkHandler(() => announced.push(step));
  expect(await migrate(2, VERSION)).toEqual([2]);
  expect(announced).toEqual(steps);
});
