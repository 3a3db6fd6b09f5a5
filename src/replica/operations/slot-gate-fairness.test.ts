// Tests that a read of all keys gets its turn between writers that keep locking slots.
import { expect, test } from "vitest";
import { CommandId } from "../../commands/ids.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { lockArguments, lockSlotsCommand } from "../../commands/internal/migration-steps.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { NullReplyWriter } from "../../resp/reply-writer.ts";
import { Ownership, SYSTEM_SHARD } from "../../storage/ownership.ts";
import { HybridClock } from "../hybrid-clock.ts";
import { OperationQueue } from "./operation-queue.ts";
import { SlotGate } from "./slot-gate.ts";

const STEP_MS = 10;
const TICK_MS = 50;

/** Runs evenly staggered writers, each with its own slot, and returns the outcome of `DBSIZE`. */
function outcomeOfRead(writerCount, lockMs, readAtMs) {
  let nowMs = 0;
  let sent = 0;
  let outcome = "waiting";
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
  const operations = new OperationQueue(clock);
  const ownership = new Ownership(SYSTEM_SHARD);
  const state = { keyspace: { ownership }, appliedIndex: 0 };
  const hlc = new HybridClock(clock);
  const gate = new SlotGate({ state, term: 1, clock: {}, hlc } as never, operations);
  const session = (sessionId) => ({
    sessionId,
    protocol: 2,
    acknowledged: 0,
    openReply: () => new NullReplyWriter(),
    closeReply: () => void (outcome = "failed"),
    rawReply: () => void (outcome = "failed"),
    failReply: () => void (outcome = "failed"),
  });
  const reader = session(100);
  const writers = Array.from({ length: writerCount }, (_, slot) => ({
    target: session(slot + 1),
    lock: { move: slot + 1, to: 2, slots: [slot] },
    requestAtMs: Math.round((slot * lockMs) / writerCount / STEP_MS) * STEP_MS,
    unlockAtMs: -1,
  }));
  const run = (batch) =>
    batch?.forEach((_kind, _buffer, _at, _length, target) => {
      const writer = writers.find((each) => each.target === target);
      if (writer === undefined) return void (outcome = "ran");
      writer.lock = { ...writer.lock };
      ownership.lock(writer.lock);
      writer.unlockAtMs = nowMs + lockMs;
    });
  const admit = () => {
    for (let round = 0; round <= writerCount; round++) {
      if (operations.hasReads) run(gate.admitReads(operations.takeReads()));
      if (operations.open.count > 0 && gate.admitOpen()) run(operations.takeOpen());
    }
  };

  for (; nowMs < readAtMs + 8_000; nowMs += STEP_MS) {
    for (const writer of writers) {
      if (writer.unlockAtMs === nowMs) {
        ownership.unlock(writer.lock);
        gate.onApplied();
        writer.requestAtMs = nowMs + 2 * STEP_MS;
      }
      if (writer.requestAtMs !== nowMs) continue;
      const args = lockArguments(++sent, 2, writer.lock.slots);
      operations.add(lockSlotsCommand, true, true, 0, args, writer.target, sent);
    }
    if (nowMs === readAtMs) {
      const dbsize = appliedCommands.byId(CommandId.dbsize)!;
      operations.add(dbsize, false, true, 0, argsOf(["dbsize"]), reader, 0);
    }
    admit();
    if (nowMs % TICK_MS === 0 && gate.tick(nowMs)) admit();
    if (outcome !== "waiting") break;
  }
  return outcome;
}

test.each([2, 3, 12])("DBSIZE runs beside %i writers with slow locks", (writerCount) => {
  const failures: string[] = [];
  for (const lockMs of [300, 700, 900, 1_200, 1_500, 1_800]) {
    for (let readAtMs = 2_000; readAtMs < 2_000 + lockMs; readAtMs += 100) {
      const outcome = outcomeOfRead(writerCount, lockMs, readAtMs);
      if (outcome !== "ran") failures.push(`${outcome}: locks of ${lockMs} ms, at ${readAtMs} ms`);
    }
  }
  expect(failures).toEqual([]);
});

test.each([2, 3, 12])("DBSIZE gets a reply beside %i writers with long locks", (writerCount) => {
  for (let readAtMs = 2_000; readAtMs < 6_000; readAtMs += 100)
    expect(outcomeOfRead(writerCount, 4_000, readAtMs), `at ${readAtMs} ms`).not.toBe("waiting");
});
