// Tests that a connection's operations keep their order when some of them wait for a locked slot.
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { slotOf } from "../../base/slot.ts";
import { CommandId } from "../../commands/ids.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { lockArguments, lockSlotsCommand } from "../../commands/internal/migration-steps.ts";
import { encodedOperation, markOrderedRetry } from "../../commands/internal/operation.ts";
import { scriptCommand } from "../../commands/internal/script.ts";
import { SYSTEM_SHARD, Ownership, type SlotLock } from "../../storage/ownership.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { NullReplyWriter } from "../../resp/reply-writer.ts";
import type { Applier } from "../apply/applier.ts";
import type { ReplyTarget } from "../reply-target.ts";
import type { Batch } from "./batch.ts";
import { OperationQueue } from "./operation-queue.ts";
import { SlotGate } from "./slot-gate.ts";

const unexpected = (): never => expect.unreachable();

/** A leader on which the slot of the key `locked` is locked, with one client connection. */
class Leader {
  readonly operations = new OperationQueue({ monotonicMs: () => 5, wallMs: () => 5 });
  readonly gate: SlotGate;
  /** The sequence numbers of the commands that have run, in order. */
  readonly ran: number[] = [];
  readonly #ownership = new Ownership(SYSTEM_SHARD);
  readonly #lock: SlotLock;
  readonly #target: ReplyTarget = {
    protocol: 2,
    sessionId: 1,
    acknowledged: 0,
    openReply: () => new NullReplyWriter(),
    closeReply: unexpected,
    rawReply: unexpected,
    failReply: unexpected,
  };
  #sent = 0;
  #index = 0;

  constructor(reroute: (batch: Batch) => void = unexpected) {
    const key = argsOf(["locked"]);
    this.#lock = { move: 1, to: 2, slots: [slotOf(key.view, key.offset(0), key.length(0))] };
    this.#ownership.lock(this.#lock);
    this.gate = new SlotGate(
      {
        state: { keyspace: { ownership: this.#ownership }, appliedIndex: 0 } as unknown as Applier,
        reroute,
        handleLeaderRequest: unexpected,
        hlc: { advance: unexpected, gate: null },
        term: 1,
        clock: { acceptedMsMax: 5 },
      },
      this.operations,
    );
  }

  send(name: "set" | "get" | "scan" | "flushall", key: string): void {
    const isWrite = name !== "get" && name !== "scan";
    const args = argsOf(name === "set" ? [name, key, "v"] : [name, key]);
    const command = appliedCommands.byId(CommandId[name])!;
    this.operations.add(command, isWrite, true, 0, args, this.#target, this.#sent++);
  }

  /** Submits a migration's request to lock the slot that is already locked. */
  lockAgain(move: number): void {
    const args = lockArguments(move, 2, this.#lock.slots);
    this.operations.add(lockSlotsCommand, true, true, 0, args, this.#target, this.#sent++);
  }

  lockFreeSlot(move: number): void {
    const args = lockArguments(move, 2, [0]);
    this.operations.add(lockSlotsCommand, true, true, 0, args, this.#target, this.#sent++);
  }

  sendScript(): void {
    const args = argsOf(["", "", "", "return 1", "0"]);
    this.operations.add(scriptCommand, true, true, 0, args, this.#target, this.#sent++);
  }

  /** Applies the end of the migration, which raises the epoch. */
  migrate(): void {
    this.#ownership.epoch++;
    this.unlock();
  }

  sendStaleRetry(): void {
    const bytes = encodedOperation(CommandId.set, 0, argsOf(["set", "locked", "v"]));
    markOrderedRetry(bytes, 0);
    this.operations.addEncoded(
      0,
      true,
      true,
      bytes,
      viewOf(bytes),
      0,
      bytes.length,
      this.#target,
      0,
    );
  }

  unlock(): void {
    this.#ownership.unlock(this.#lock);
    this.gate.onApplied();
  }

  /** Proposes the open batch, or runs its reads, if the gate admits it. */
  propose(): void {
    const { operations, gate } = this;
    if (!gate.admitOpen()) return;
    const { last } = operations.proposed;
    if (operations.open.loggedCount > 0) gate.proposed(operations.onProposed(1, ++this.#index));
    else if (last === null) this.#read(operations.takeOpen());
    else operations.queueReadsAfter(last);
  }

  /** Runs the ready reads, which is all that an iteration does during a WAL write. */
  read(): void {
    this.#read(this.operations.takeReads());
  }

  /** Runs iterations until nothing more can run. */
  work(): void {
    const { operations } = this;
    while (operations.waiting > 0 || operations.proposed.first !== null) {
      this.propose();
      this.read();
      if (operations.proposed.first === null) continue;
      const batch = operations.takeProposed();
      this.#run(batch);
      this.#read(batch.readsAfter);
    }
  }

  #read(reads: Batch | null): void {
    if (reads !== null) this.#run(this.gate.admitReads(reads));
  }

  #run(batch: Batch | null): void {
    batch?.replyTargets.forEach((_kind, _target, sequence) => this.ran.push(sequence));
  }
}

test("a read that arrives as a lock ends does not overtake the waiting write", () => {
  const leader = new Leader();
  leader.send("set", "locked");
  leader.work();
  leader.send("get", "locked");
  leader.unlock();
  leader.work();
  expect(leader.ran).toEqual([0, 1]);
});

test("a read that is queued after an entry does not overtake the waiting write", () => {
  const leader = new Leader();
  leader.send("set", "free");
  leader.propose();
  leader.send("set", "locked");
  leader.propose();
  leader.send("get", "locked");
  leader.unlock();
  leader.work();
  expect(leader.ran).toEqual([0, 1, 2]);
});

test("a read does not overtake a read that has just been unblocked", () => {
  const leader = new Leader();
  leader.send("get", "locked");
  leader.work();
  leader.unlock();
  leader.send("get", "locked");
  leader.read();
  leader.work();
  expect(leader.ran).toEqual([0, 1]);
});

/** Sends three writes, the second to the locked key. The first is admitted but not yet proposed. */
function withUnproposedWrite(): Leader {
  const leader = new Leader();
  for (const key of ["free", "locked", "free"]) leader.send("set", key);
  expect(leader.gate.admitOpen()).toBe(true);
  return leader;
}

test("an admitted write that is not yet proposed does not wait for a later write", () => {
  const leader = withUnproposedWrite();
  leader.work();
  expect(leader.ran).toEqual([0]);
  leader.unlock();
  leader.work();
  expect(leader.ran).toEqual([0, 1, 2]);
});

test("an admitted write stays first if the lock ends before it is proposed", () => {
  const leader = withUnproposedWrite();
  leader.unlock();
  leader.work();
  expect(leader.ran).toEqual([0, 1, 2]);
});

test("a flush waits for any lock, and later commands wait for the flush", () => {
  const leader = new Leader();
  leader.send("flushall", "SYNC");
  leader.send("set", "free");
  leader.work();
  expect(leader.ran).toEqual([]);
  leader.unlock();
  leader.work();
  expect(leader.ran).toEqual([0, 1]);
});

test("a duplicate lock request does not wait for its own lock, but a later one waits", () => {
  const leader = new Leader();
  leader.lockAgain(1);
  leader.lockAgain(2);
  leader.work();
  expect(leader.ran).toEqual([0]);
});

test("an admitted lock request that is checked again does not wait for a later one", () => {
  const leader = new Leader();
  leader.unlock();
  leader.lockFreeSlot(2);
  leader.lockFreeSlot(3);
  expect(leader.gate.admitOpen()).toBe(true);
  leader.work();
  expect(leader.ran).toEqual([0]);
});

test("a write does not overtake a script that waits for a lock of the same batch", () => {
  const leader = new Leader();
  leader.unlock();
  leader.lockFreeSlot(2);
  leader.sendScript();
  leader.send("set", "free");
  leader.work();
  expect(leader.ran).toEqual([0]);
});

test("a lock request stops waiting when the admitted one before it is rejected", () => {
  const leader = new Leader();
  leader.unlock();
  leader.lockFreeSlot(2);
  leader.lockFreeSlot(3);
  leader.gate.admitOpen();
  leader.operations.takeOpen();
  leader.work();
  expect(leader.ran).toEqual([]);
  leader.gate.onRejected();
  leader.work();
  expect(leader.ran).toEqual([1]);
});

test("a stale retry is returned only after the writes of its epoch have been applied", () => {
  const ranBeforeReturn: number[] = [];
  const leader = new Leader(() => ranBeforeReturn.push(leader.ran.length));
  leader.send("set", "free");
  leader.propose();
  leader.migrate();
  leader.sendStaleRetry();
  leader.work();
  expect(ranBeforeReturn).toEqual([1]);
});

test("a page of SCAN waits for a migration, which could end before the page runs", () => {
  const leader = new Leader();
  leader.send("set", "free");
  leader.send("scan", "0");
  leader.work();
  expect(leader.ran).toEqual([0]);
});
