// Tests how operations are queued, and what happens if their entry is applied, lost or uncertain.
import { describe, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import type { DataCommand } from "../../commands/command.ts";
import { encodedOperation } from "../../commands/internal/operation.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { Args } from "../../resp/args.ts";
import { NullReplyWriter } from "../../resp/reply-writer.ts";
import type { Batch } from "./batch.ts";
import { OperationQueue } from "./operation-queue.ts";
import type { ReplyTarget } from "../reply-target.ts";
import type { Failure } from "../outcome.ts";
import { batchDelayMsOf } from "./proposer.ts";

/** A position in an entry has 16 bits. */
const POSITIONS_MAX = 65_535;

const COMMAND: DataCommand = {
  id: 7,
  name: "x",
  arity: 1,
  flags: [],
  keys: { first: 0, last: 0, step: 0 },
  group: "test",
  summary: "",
  since: "",
  complexity: "",
  apply() {},
};

class Target implements ReplyTarget {
  readonly protocol = 2;
  readonly sessionId = 1;
  readonly acknowledged = 0;
  readonly failed: [number, string][] = [];
  openReply(): NullReplyWriter {
    return new NullReplyWriter();
  }
  closeReply(): void {}
  rawReply(): void {}
  failReply(sequence: number, { error }: Failure): void {
    this.failed.push([sequence, error.split(" ")[0]!]);
  }
}

function sequencesOf(batch: Batch | null | undefined): number[] {
  const sequences: number[] = [];
  batch?.replyTargets.forEach((_kind, _target, sequence) => sequences.push(sequence));
  return sequences;
}

function setUp(): {
  operations: OperationQueue;
  target: Target;
  add: (sequence: number, isWrite: boolean, canRead?: boolean) => void;
} {
  const operations = new OperationQueue({ monotonicMs: () => 5, wallMs: () => 5 });
  const target = new Target();
  const args = new Args();
  args.count = 1;
  const add = (sequence: number, isWrite: boolean, canRead = true): void =>
    operations.add(COMMAND, isWrite, canRead, 0, args, target, sequence);
  return { operations, target, add };
}

/** Removes all open batches, and returns the sequence numbers of their operations in order. */
function takeAll(operations: OperationQueue): number[] {
  const sequences: number[] = [];
  while (operations.open.count > 0) {
    expect(operations.open.count).toBeLessThanOrEqual(POSITIONS_MAX);
    sequences.push(...sequencesOf(operations.takeOpen()));
  }
  return sequences;
}

describe("the operation queue", () => {
  test("a read joins an open batch with writes, or queues after a proposed batch", () => {
    const { operations, add } = setUp();
    add(0, true);
    add(1, false);
    expect(sequencesOf(operations.open)).toEqual([0, 1]);
    expect(operations.open.loggedCount).toBe(1);
    operations.onProposed(1, 10);
    add(2, false);
    expect(operations.open.count).toBe(0);
    expect(sequencesOf(operations.proposed.last?.readsAfter)).toEqual([2]);
  });

  test("a read that follows no write waits for an iteration, and needs no entry", () => {
    const { operations, add } = setUp();
    add(0, false);
    expect(operations.open.count).toBe(0);
    expect(sequencesOf(operations.takeReads())).toEqual([0]);
  });

  test("a lone read overtakes a long script, and only other sessions get BUSY", () => {
    const { operations, target, add } = setUp();
    const reader = Object.assign(new Target(), { sessionId: 2, openOperations: 1 });
    const writer = Object.assign(new Target(), { sessionId: 3, openOperations: 1 });
    add(0, true);
    add(1, true);
    add(2, false);
    operations.add(COMMAND, false, true, 0, argsOf([]), reader, 3);
    operations.add(COMMAND, true, true, 0, argsOf([]), writer, 4);
    operations.isolateLongScript(1);
    expect([operations.takeOpen(), operations.takeOpen()].map(sequencesOf)).toEqual([[3], [0]]);
    expect(operations.open.isLong).toBe(true);
    expect(operations.rejectWaiting("BUSY")).toBe(true);
    expect([target.failed, writer.failed]).toEqual([[], [[4, "BUSY"]]]);
    expect(takeAll(operations)).toEqual([1, 2]);
  });

  test("retries overwritten batches in their original order, before later ones", () => {
    const { operations, add } = setUp();
    add(0, true);
    operations.onProposed(1, 10);
    add(1, false);
    add(2, true);
    operations.onProposed(1, 11);
    add(3, true);
    operations.retryProposed();
    expect(operations.proposed.first).toBeNull();
    expect(takeAll(operations)).toEqual([0, 1, 2, 3]);
  });

  test("retries reads after a loss of leadership before the writes that followed them", () => {
    const { operations, add } = setUp();
    add(0, false);
    const reads = operations.takeReads()!;
    add(1, true);
    operations.onProposed(1, 10);
    operations.retryReads([reads]);
    add(2, true);
    expect(sequencesOf(operations.open)).toEqual([2]);
    operations.retryProposed();
    expect(takeAll(operations)).toEqual([0, 1, 2]);
  });

  test("hands out those reads before the later writes are applied", () => {
    const { operations, add } = setUp();
    add(0, false);
    const reads = operations.takeReads()!;
    add(1, true);
    operations.onProposed(1, 10);
    operations.retryReads([reads]);
    expect(sequencesOf(operations.takeReadsBeforeProposed())).toEqual([0]);
    expect(sequencesOf(operations.takeProposed())).toEqual([1]);
    expect(operations.open.count).toBe(0);
  });

  test("does not retry those reads if the later writes are uncertain", () => {
    const { operations, add, target } = setUp();
    add(0, false);
    const reads = operations.takeReads()!;
    add(1, true);
    operations.onProposed(1, 10);
    operations.retryReads([reads]);
    operations.failProposed(() => true);
    expect(target.failed.join(" ")).toBe("0,CLUSTERDOWN 1,UNCERTAIN");
    expect(operations.open.count).toBe(0);
  });

  test("splits more operations than fit into an entry into several batches, in order", () => {
    const { operations, add } = setUp();
    const count = 2 * POSITIONS_MAX + 1;
    for (let sequence = 0; sequence < count; sequence++) add(sequence, sequence % 3 < 2);
    operations.onProposed(1, 10);
    expect(operations.open.count).toBeGreaterThan(0);
    operations.retryProposed();
    expect(takeAll(operations)).toEqual(Array.from({ length: count }, (_, at) => at));
  });

  test("queues a batch of only reads after the last proposed batch", () => {
    const { operations, add } = setUp();
    add(0, true);
    add(1, false, false);
    operations.onProposed(1, 10);
    const { last } = operations.proposed;
    add(2, false, false);
    operations.queueReadsAfter(last!);
    add(3, false, false);
    operations.queueReadsAfter(last!);
    expect(sequencesOf(last!.readsAfter)).toEqual([2, 3]);
  });

  test("does not report the reads in an entry with an unknown outcome as uncertain", () => {
    const { operations, target, add } = setUp();
    add(0, true);
    add(1, false);
    add(2, true);
    operations.onProposed(1, 10);
    operations.failProposed(() => true);
    expect(target.failed.join(" ")).toBe("0,UNCERTAIN 1,CLUSTERDOWN 2,UNCERTAIN");
  });

  test("fails a proposed write as uncertain, and an unproposed one as not executed", () => {
    const { operations, target, add } = setUp();
    add(0, true);
    operations.onProposed(1, 10);
    add(1, false);
    add(2, true);
    operations.failProposed((batch) => batch.index <= 10);
    operations.failOpen(Number.POSITIVE_INFINITY);
    expect(target.failed).toEqual([
      [0, "UNCERTAIN"],
      [1, "CLUSTERDOWN"],
      [2, "CLUSTERDOWN"],
    ]);
    expect(operations.bytes).toBe(0);
  });
});

describe("an open batch", () => {
  const conf = { votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  const three = { ...conf, voters: [1, 2, 3] };
  /** The monotonic time at which every batch in these tests is proposed. */
  const proposedMs = 5;

  test("waits for up to 2 ms while it has fewer operations than are in flight", () => {
    const { operations, add } = setUp();
    add(0, true);
    expect(batchDelayMsOf(operations, three, proposedMs)).toBe(0);
    add(1, true);
    operations.onProposed(1, 1);
    add(2, true);
    expect(batchDelayMsOf(operations, three, proposedMs + 0.5)).toBe(1.5);
    expect(batchDelayMsOf(operations, three, proposedMs + 2)).toBe(0);
    add(3, true);
    expect(batchDelayMsOf(operations, three, proposedMs)).toBe(0);
  });

  test("is proposed as soon as the batches in flight are applied", () => {
    const { operations, add } = setUp();
    for (const sequence of [0, 1]) add(sequence, true);
    operations.onProposed(1, 1);
    add(2, true);
    operations.takeProposed();
    expect(batchDelayMsOf(operations, three, proposedMs)).toBe(0);
  });

  test("does not wait if there is only one voter, or if it has only reads", () => {
    const { operations, add } = setUp();
    for (const sequence of [0, 1, 2]) add(sequence, true);
    operations.onProposed(1, 1);
    add(3, false, false);
    expect(batchDelayMsOf(operations, three, proposedMs)).toBe(0);
    add(4, true);
    expect(batchDelayMsOf(operations, three, proposedMs)).toBe(2);
    expect(batchDelayMsOf(operations, { ...conf, voters: [1] }, proposedMs)).toBe(0);
  });
});

test("a batch of reads has its arrival time, because it can be requeued and get writes", () => {
  const { operations, add } = setUp();
  add(1, false);
  operations.putFirst([operations.takeReads()!]);
  add(2, true);
  expect(operations.failOpen(4)).toBe(false);
  expect(sequencesOf(operations.open)).toEqual([1, 2]);
});

test("reads do not inherit the stale epoch of other reads after the same entry", () => {
  const { operations, add } = setUp();
  add(1, true);
  const proposed = operations.onProposed(1, 1);
  add(2, false);
  operations.epoch = 1;
  add(3, false);
  expect(sequencesOf(operations.queueReadsAfter(proposed))).toEqual([2]);
  expect([proposed.readsAfter?.epoch, sequencesOf(proposed.readsAfter)]).toEqual([1, [3]]);
});

test("a read keeps an epoch that the leader has not applied yet", () => {
  const { operations, target, add } = setUp();
  add(1, true);
  const proposed = operations.onProposed(1, 1);
  const bytes = encodedOperation(COMMAND.id, 0, argsOf(["x"]));
  operations.addEncoded(1, false, true, bytes, viewOf(bytes), 0, bytes.length, target, 2);
  add(3, false);
  operations.queueReadsAfter(proposed);
  expect([proposed.readsAfter?.epoch, sequencesOf(proposed.readsAfter)]).toEqual([1, [2]]);
});
