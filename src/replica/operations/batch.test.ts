// Tests that a script whose source is shared leaves a batch in its complete form.
import { expect, test } from "vitest";
import { CommandId } from "../../commands/ids.ts";
import { shareSource } from "../../commands/internal/shared-source.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { ReplyTarget } from "../reply-target.ts";
import { Batch, LOCAL, LOGGED } from "./batch.ts";

const target = {} as ReplyTarget;

function batchOf(isShared: boolean): Batch {
  const batch = new Batch();
  for (const [at, letter] of ["a", "b", "c"].entries()) {
    const source = Buffer.alloc(2_000 + at, letter);
    const args = argsOf(["", "user".repeat(at), ":", source, "1", "key", letter]);
    if (isShared) shareSource(args, source);
    batch.add(LOGGED, CommandId.script, at, args, target, 3 * at);
    batch.add(LOCAL, CommandId.get, 0, argsOf(["get", letter]), target, 3 * at + 1);
    batch.add(LOGGED, CommandId.incr, 0, argsOf(["incr", letter]), target, 3 * at + 2);
  }
  return batch;
}

function contentsOf(batch: Batch): unknown {
  const operations: unknown[] = [];
  batch.forEach((kind, { bytes }, at, length, _target, sequence) => {
    operations.push([kind, sequence, bytes.toString("latin1", at, at + length)]);
  });
  return { operations, bytes: batch.bytes, scripts: batch.scripts };
}

test("does not store a shared source, but visits and counts the complete operation", () => {
  const batch = batchOf(true);
  expect(batch.logged.length).toBeLessThan(500);
  expect(contentsOf(batch)).toEqual(contentsOf(batchOf(false)));
});

test("keeps shared sources when it is partitioned and joined", () => {
  const [shared, copied] = [true, false].map((isShared) => {
    const [chosen, others] = [new Batch(), new Batch()];
    batchOf(isShared).partition(chosen, others, (_target, sequence) => sequence % 2 === 1);
    const parts = [contentsOf(chosen), contentsOf(others)];
    chosen.append(others);
    return { parts, joined: contentsOf(chosen) };
  });
  expect(shared).toEqual(copied);
});

test("forgets shared sources when it is cleared", () => {
  const batch = batchOf(true);
  batch.clear();
  batch.append(batchOf(false));
  expect(contentsOf(batch)).toEqual(contentsOf(batchOf(false)));
});
