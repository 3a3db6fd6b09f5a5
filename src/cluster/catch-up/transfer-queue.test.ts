// Tests the order in which a node's outgoing snapshot transfers start.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { type QueuedTransfer, TransferQueue } from "./transfer-queue.ts";

test("small transfers pass a large one, but pin no more snapshots than the limit allows", () => {
  const queue = new TransferQueue();
  const started: number[] = [];
  const transferTo = (to: number, shard: number): QueuedTransfer => ({
    kind: "learner",
    to,
    shard,
    isSmall: shard === 1,
    isSlow: false,
    begin: () => void started.push(to),
  });
  queue.enqueue(transferTo(100, 2));
  const small = Array.from({ length: limits.snapshotsMax + 1 }, (_, to) => transferTo(to, 1));
  for (const transfer of small) queue.enqueue(transfer);
  expect(started).toEqual([100, 0, 1, 2, 3]);
  queue.remove(small[0]!);
  queue.tick();
  expect(started).toEqual([100, 0, 1, 2, 3, 4]);
});
