// Tests when long reads start, how they are interleaved, fall back to ordinary reads and are
// canceled.
import { setImmediate as nextTurn } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import type { CommandContext, DataCommand, ReadTime } from "../../commands/command.ts";
import {
  decodeOperation,
  encodeOperation,
  OperationBuffer,
  operationCommandId,
  operationDatabase,
} from "../../commands/internal/operation.ts";
import { argsOf, CommandTester } from "../../commands/testing/command-tester.ts";
import { Args } from "../../resp/args.ts";
import { NullReplyWriter } from "../../resp/reply-writer.ts";
import { LongReads, type LongReadsHost } from "./long-reads.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { ColdKeyspace } from "../../storage/testing/cold-keyspace.ts";
import type { ReplyTarget } from "../reply-target.ts";

const KEYS = 20_000;
const MGET = appliedCommands.byName("mget")!;
const LRANGE = appliedCommands.byName("lrange")!;
const EXISTS = appliedCommands.byName("exists")!;

class Target implements ReplyTarget {
  readonly protocol: number;
  readonly sessionId = 1;
  readonly acknowledged = 0;
  closed = false;
  readonly replies: string[] = [];
  readonly times: string[] = [];

  constructor(protocol = 2) {
    this.protocol = protocol;
  }

  isGone(): boolean {
    return this.closed;
  }
  openReply(): NullReplyWriter {
    return new NullReplyWriter();
  }
  closeReply(): void {}
  failReply(): void {}
  onTimed(command: DataCommand, usec: number, args: Args): void {
    this.times.push(`${command.name} ${args.count} ${usec}`);
  }
  rawReply(sequence: number, bytes: Uint8Array): void {
    this.replies.push(`${sequence} ${Buffer.from(bytes).toString("latin1")}`);
  }
}

/** A fake leader with data, whose event loop is driven by the test. */
class FakeLeader implements LongReadsHost {
  readonly applier: CommandTester;
  readonly submitted: string[] = [];
  isLeader = true;
  hasLease = true;
  isLocked = false;
  epoch = 3;
  readonly keyspace: CommandTester["keyspace"];
  readonly blocksLongRead = () => this.isLocked;
  readonly readsDueKey = () => false;
  answered = 0;
  #nowMs = 0;
  readonly #soon: (() => void)[] = [];
  readonly reads: LongReads;

  constructor(keyspace?: ShardKeyspace) {
    this.applier = new CommandTester(keyspace);
    this.keyspace = this.applier.keyspace;
    for (let key = 0; key < KEYS; key++) this.applier.run("set", `k${key}`, "v");
    const scheduler = {
      soon: (run: () => void) => void this.#soon.push(run),
      after: () => ({ cancel: () => undefined }),
    };
    // Each call to the clock advances it by 1 ms.
    const clock = { monotonicMs: () => this.#nowMs++, wallMs: () => 0 };
    this.reads = new LongReads(this, { clock, scheduler }, appliedCommands);
  }

  leaseReadTime(): ReadTime | null {
    return this.hasLease ? { unixMs: 0 } : null;
  }

  readContext(_time: ReadTime, database: number): CommandContext {
    return Object.assign(this.applier.context, { database });
  }

  submitEncoded(epoch: number, _isWrite: boolean, bytes: Uint8Array, view: DataView): void {
    const args = new Args();
    decodeOperation(bytes, view, 0, args);
    const { name } = appliedCommands.byId(operationCommandId(view, 0))!;
    this.submitted.push(`${name} ${args.count} in ${operationDatabase(bytes, 0)}, epoch ${epoch}`);
  }

  onAnswered(): void {
    this.answered++;
  }

  take(command: DataCommand, target: ReplyTarget, sequence = 7): boolean {
    return this.reads.trySubmit(command, 0, manyKeys(), target, sequence);
  }

  /** Runs one event loop iteration. Returns false if nothing was scheduled. */
  iterate(): boolean {
    const run = this.#soon.shift();
    run?.();
    return run !== undefined;
  }

  finish(): number {
    let turns = 0;
    while (this.iterate()) turns++;
    return turns;
  }

  get pins(): number {
    return this.applier.keyspace.store.pins.count;
  }

  /** Whether the tree nodes of large values are pinned for a read. */
  get holdsNodes(): boolean {
    return this.applier.keyspace.store.nodes.frozenGeneration > 0;
  }

  pushList(): void {
    for (let at = 0; at < KEYS; at++) this.applier.run("rpush", "list", "e");
  }
}

function manyKeys(): Args {
  return argsOf(Array.from({ length: KEYS }, (_, key) => `k${key}`));
}

test("a read takes several iterations, and sees the state at its start", () => {
  const leader = new FakeLeader();
  const target = new Target();
  expect(leader.take(EXISTS, target)).toBe(true);
  leader.iterate();
  leader.applier.run("flushall");
  expect([target.replies, leader.pins]).toEqual([[], 1]);
  expect(leader.finish()).toBeGreaterThanOrEqual(4);
  expect(target.replies).toEqual([`7 :${KEYS}\r\n`]);
  expect([leader.answered, leader.pins, leader.reads.pendingBytes]).toEqual([1, 0, 0]);
  // It has five steps, each of which takes 1 ms by this clock.
  expect(target.times).toEqual([`exists ${KEYS + 1} 5000`]);
});

test("replies use the RESP version of the client", () => {
  const leader = new FakeLeader();
  leader.applier.run("flushall");
  const targets = [new Target(2), new Target(3)];
  for (const target of targets) leader.take(MGET, target);
  leader.finish();
  expect(targets[0]!.replies).toEqual([`7 *${KEYS}\r\n${"$-1\r\n".repeat(KEYS)}`]);
  expect(targets[1]!.replies).toEqual([`7 *${KEYS}\r\n${"_\r\n".repeat(KEYS)}`]);
});

test("two reads are interleaved, and a third waits and sees the writes before its start", () => {
  const leader = new FakeLeader();
  const targets = [new Target(), new Target(), new Target()];
  for (const target of targets) leader.take(EXISTS, target);
  leader.iterate();
  expect(leader.pins).toBe(2);
  leader.applier.run("del", "k1", "k2", "k3");
  leader.finish();
  const counts = targets.map(({ replies }) => Number(replies[0]!.slice(3)));
  expect(counts).toEqual([KEYS, KEYS, KEYS - 3]);
});

test("a read needs the lease, and becomes an ordinary read if it is lost too early", () => {
  const leader = new FakeLeader();
  const target = new Target();
  expect(leader.take(EXISTS, target)).toBe(true);
  leader.hasLease = false;
  expect(leader.take(EXISTS, target)).toBe(false);
  leader.finish();
  expect(leader.submitted).toEqual([`exists ${KEYS + 1} in 0, epoch 3`]);
  expect([target.replies, leader.pins, leader.reads.pendingBytes]).toEqual([[], 0, 0]);
});

test("a read needs unlocked keys, and becomes an ordinary read after a lock or migration", () => {
  const leader = new FakeLeader();
  leader.isLocked = true;
  expect(leader.take(EXISTS, new Target())).toBe(false);
  leader.isLocked = false;
  expect(leader.take(EXISTS, new Target())).toBe(true);
  leader.isLocked = true;
  leader.finish();
  leader.isLocked = false;
  expect(leader.take(MGET, new Target())).toBe(true);
  leader.epoch = 4;
  leader.finish();
  const usual = ["exists", "mget"].map((name) => `${name} ${KEYS + 1} in 0, epoch 3`);
  expect(leader.submitted).toEqual(usual);
});

test("a started read continues without the lease", () => {
  const leader = new FakeLeader();
  const target = new Target();
  leader.take(EXISTS, target);
  leader.iterate();
  leader.hasLease = false;
  leader.isLeader = false;
  leader.finish();
  expect(target.replies).toEqual([`7 :${KEYS}\r\n`]);
});

test("reads stop when their client disconnects", () => {
  const leader = new FakeLeader();
  const targets = [new Target(), new Target(), new Target()];
  for (const target of targets) leader.take(MGET, target);
  leader.iterate();
  for (const target of targets) target.closed = true;
  expect(leader.finish()).toBeLessThan(4);
  expect(targets.flatMap(({ replies }) => replies)).toEqual([]);
  expect([leader.pins, leader.reads.pendingBytes]).toEqual([0, 0]);
});

function encoded(name: string, args: Args): Uint8Array {
  const buffer = new OperationBuffer();
  encodeOperation(buffer, appliedCommands.byName(name)!.id, 0, 0, args);
  return Uint8Array.from(buffer.bytes.subarray(0, buffer.length));
}

test("accepts forwarded operations only if they are long reads", () => {
  const leader = new FakeLeader();
  const target = new Target();
  expect(leader.reads.trySubmitEncoded(encoded("get", argsOf(["k1"])), target, 1)).toBe(false);
  expect(leader.reads.trySubmitEncoded(encoded("mget", argsOf(["k1"])), target, 2)).toBe(false);
  expect(leader.reads.trySubmitEncoded(encoded("exists", manyKeys()), target, 3)).toBe(true);
  expect(leader.reads.trySubmitEncoded(encoded("keys", argsOf(["k1999?"])), target, 4)).toBe(true);
  leader.finish();
  expect(target.replies.map((reply) => reply.slice(0, 8))).toEqual([`3 :${KEYS}`, "4 *10\r\n$"]);
});

test("KEYS always counts as long on a node that is not the leader", () => {
  const leader = new FakeLeader();
  leader.applier.run("flushall");
  const isLong = (): boolean =>
    leader.reads.isLong(appliedCommands.byName("keys")!, 0, argsOf(["*"]));
  expect(isLong()).toBe(false);
  leader.isLeader = false;
  expect(isLong()).toBe(true);
  expect(leader.reads.isLong(appliedCommands.byName("get")!, 0, argsOf(["k"]))).toBe(false);
});

test("arguments are copied, because the parser reuses its buffers", () => {
  const args = manyKeys();
  const bytes = Buffer.from(args.bytes);
  args.setMemory(bytes, viewOf(bytes));
  const copy = args.copy();
  args.bytes.fill(0);
  args.offsets.fill(9);
  expect([copy.text(1), copy.text(KEYS), copy.count]).toEqual(["k0", `k${KEYS - 1}`, KEYS + 1]);
  expect(viewOf(copy.bytes).getUint8(copy.offset(2))).toBe("k".charCodeAt(0));
});

describe("a read of one large value", () => {
  const all = argsOf(["list", 0, -1]);
  const REPLY = `*${KEYS}\r\n${"$1\r\ne\r\n".repeat(KEYS)}`;

  test("continues without the lease, and unpins the value when it ends", () => {
    const leader = new FakeLeader();
    const target = new Target();
    leader.pushList();
    expect(leader.reads.isLong(LRANGE, 0, all)).toBe(true);
    leader.reads.trySubmit(LRANGE, 0, all, target, 1);
    leader.iterate();
    expect(leader.holdsNodes).toBe(true);
    leader.applier.run("del", "list");
    leader.hasLease = false;
    leader.isLeader = false;
    leader.finish();
    expect(target.replies).toEqual([`1 ${REPLY}`]);
    expect([leader.holdsNodes, leader.reads.pendingBytes]).toEqual([false, 0]);
  });

  test("unpins the value when its client disconnects", () => {
    const leader = new FakeLeader();
    const target = new Target();
    leader.pushList();
    leader.reads.trySubmit(LRANGE, 0, all, target, 1);
    leader.iterate();
    target.closed = true;
    leader.finish();
    expect([target.replies, leader.holdsNodes, leader.reads.pendingBytes]).toEqual([[], false, 0]);
  });

  test("becomes an ordinary read if the value is small by the time it starts", () => {
    const leader = new FakeLeader();
    leader.pushList();
    leader.reads.trySubmit(LRANGE, 0, all, new Target(), 1);
    leader.applier.run("ltrim", "list", 1, 5);
    leader.finish();
    expect(leader.submitted).toEqual(["lrange 4 in 0, epoch 3"]);
    expect([leader.holdsNodes, leader.reads.pendingBytes]).toEqual([false, 0]);
  });

  test("starts immediately if it is forwarded, because a write may follow it", () => {
    const leader = new FakeLeader();
    const target = new Target();
    leader.pushList();
    const bytes = encoded("lrange", all);
    expect(leader.reads.trySubmit(LRANGE, 0, all, target, 0)).toBe(true);
    const taken = [1, 2, 3].map((sequence) =>
      leader.reads.trySubmitEncoded(bytes, target, sequence),
    );
    expect(taken).toEqual([true, true, true]);
    leader.applier.run("del", "list");
    leader.finish();
    expect(target.replies).toEqual([1, 2, 3].map((sequence) => `${sequence} ${REPLY}`));
  });
});

test("a scan of offloaded keys reads them without blocking the event loop", async () => {
  const keyspace = new ColdKeyspace({ seed0: 5, seed1: 9 });
  keyspace.offloadsAutomatically = false;
  const leader = new FakeLeader(keyspace);
  const target = new Target();
  keyspace.offloadAll();
  const { stats } = keyspace.store.residency!;
  const { awaited } = stats;
  const keys = appliedCommands.byName("keys")!;
  expect(leader.reads.trySubmit(keys, 0, argsOf(["*"]), target, 7)).toBe(true);
  while (target.replies.length === 0) {
    if (!leader.iterate()) await nextTurn();
  }
  expect(target.replies[0]).toMatch(new RegExp(`^7 \\*${KEYS}\r`));
  expect(stats.awaited).toBe(awaited);
});

test.each([true, false])("a stale read needs no lease, but intact data: %s", (staysIntact) => {
  const leader = new FakeLeader();
  leader.hasLease = false;
  const target = new Target();
  const resubmitted: number[] = [];
  let steps = 0;
  leader.reads.submitStale(
    { command: MGET, database: 0, args: manyKeys(), target, sequence: 5 },
    {
      contextFor: () => leader.applier.context,
      isIntact: () => staysIntact || steps++ === 0,
      submitToLeader: ({ sequence }) => void resubmitted.push(sequence),
    },
  );
  leader.finish();
  expect(target.replies).toHaveLength(staysIntact ? 1 : 0);
  expect(resubmitted).toEqual(staysIntact ? [] : [5]);
  expect(leader.reads.pendingBytes).toBe(0);
});
