// Tests which retries a shard answers itself before it returns a batch to be routed again.
import { expect, test, vi } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import {
  encodedOperation,
  encodeWithOrigin,
  markOrderedRetry,
  OperationBuffer,
  type OperationOrigin,
} from "../../commands/internal/operation.ts";
import { argsOf } from "../../commands/testing/command-tester.ts";
import { Batch, LOGGED } from "../operations/batch.ts";
import type { ReplyTarget } from "../reply-target.ts";
import { ShardTester, TesterTarget } from "../testing/shard-tester.ts";
import { answerRetries, failOrderedRetries } from "./ordered-retries.ts";

const INCR = appliedCommands.byName("incr")!;

function originOf(sequence: number): OperationOrigin {
  return { session: 1, sequence, acknowledged: 1, protocol: 2 };
}

/** Returns the ordered retries 0 to 3, and the first attempt of write 4. */
function batchFor(target: ReplyTarget): Batch {
  const [batch, plain] = [new Batch(), encodedOperation(INCR.id, 0, argsOf(["a"]))];
  for (let sequence = 0; sequence <= 4; sequence++) {
    const made = new OperationBuffer();
    encodeWithOrigin(made, plain, viewOf(plain), 0, plain.length, originOf(sequence));
    if (sequence < 4) markOrderedRetry(made.bytes, 0);
    batch.addEncoded(LOGGED, made.bytes, made.view, 0, made.length, target, sequence);
  }
  return batch;
}

test("only retries that have neither run nor been overtaken leave the shard", () => {
  const shard = new ShardTester(1);
  const target: ReplyTarget = new TesterTarget();
  const { calls } = vi.spyOn(target, "rawReply").mock;
  shard.apply(INCR, argsOf(["a"]), 0, originOf(2));
  expect(answerRetries(batchFor(target), shard.leader).count).toBe(2);
  const codes = calls.map(
    ([sequence, reply]) => `${sequence}${Buffer.from(reply).toString().split(/\s/u)[0]}`,
  );
  expect(codes).toEqual(["0-UNCERTAIN", "1-TRYAGAIN", "2:1"]);
});

test("the retries for a removed shard have an unknown outcome", () => {
  const target = new TesterTarget();
  const { calls } = vi.spyOn(target, "failReply").mock;
  expect(failOrderedRetries(batchFor(target)).count).toBe(1);
  expect(calls.map(([sequence, { outcome }]) => [sequence, outcome])).toEqual(
    [0, 1, 2, 3].map((sequence) => [sequence, "unknown"]),
  );
});
