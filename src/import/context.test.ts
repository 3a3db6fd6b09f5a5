// Tests which errors an import retries.
import { expect, test } from "vitest";
import { OverBudget } from "../replica/write-memory/write-meter.ts";
import { isRejection } from "./context.ts";
import { ServerRejection } from "./server-link.ts";

test.each([
  [new OverBudget(1_024).message, true],
  ["OOM command not allowed when used memory > 'maxmemory'.", false],
])("%s is permanent: %s", (reply, isPermanent) => {
  expect(isRejection(new ServerRejection("Kvorum", reply))).toBe(isPermanent);
});
