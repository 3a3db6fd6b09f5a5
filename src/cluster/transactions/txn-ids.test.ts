// Tests the count of the replies that an open request keeps from being acknowledged.
import { expect, test } from "vitest";
import { TxnIds } from "./txn-ids.ts";

test("replies are retained until the requests before them are closed", () => {
  const ids = new TxnIds(1);
  ids.close(ids.open(), 50);
  const slow = ids.open();
  ids.close(ids.open(), 100);
  const next = ids.open();
  expect([next.below, ids.retainedBytes]).toEqual([slow.number, 100]);
  ids.close(slow, 7);
  expect(ids.retainedBytes).toBe(7);
  ids.close(next, 1);
  expect(ids.retainedBytes).toBe(0);
});
