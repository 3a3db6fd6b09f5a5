// Tests that the table finds its operations and keeps their order, whatever their request IDs.
import { expect, test } from "vitest";
import { FAILED } from "../operations/batch.ts";
import { RequestIds } from "./leader-transport.ts";
import { OutstandingTable } from "./outstanding-table.ts";

test.each([1, 63, 4096])("operations whose IDs are %i apart can leave in any order", (stride) => {
  const ids = new RequestIds(2 ** 52 + 2 ** 31 - 100);
  const table = new OutstandingTable(ids);
  const added = Array.from({ length: 300 }, (_, sequence) => {
    for (let skipped = 1; skipped < stride; skipped++) ids.next();
    const operation = table.add(FAILED, sequence, true, 0, table.queueOf(1), 0);
    operation.queue.add(operation);
    return operation;
  });
  for (const divisor of [7, 2, 3, 1]) {
    const before = [...table.values()].map(({ sequence }) => sequence);
    for (const operation of table.values())
      if (operation.sequence % divisor === 0) table.remove(operation);
    const kept = before.filter((sequence) => sequence % divisor !== 0);
    expect([...table.values()].map(({ sequence }) => sequence)).toEqual(kept);
    expect(added.flatMap(({ request }) => table.find(request)?.sequence ?? [])).toEqual(kept);
    expect(table.count).toBe(kept.length);
  }
});
