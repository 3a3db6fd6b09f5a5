// Tests which records are copied for the parts that are pending at a consistent cut.
import { expect, test } from "vitest";
import { slotOfKey } from "../../base/slot.ts";
import { CommandId } from "../../commands/ids.ts";
import { encodedOperation } from "../../commands/internal/operation.ts";
import { lastNumberName, replicateArguments } from "../../commands/internal/standby-changes.ts";
import { packPart } from "../../commands/internal/txn-part.ts";
import type { PreparedTxn } from "../../commands/internal/txn-records.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import { PendingParts } from "./pending-parts.ts";

test("a standby's part uses the last change number of each of its slots", () => {
  const keys = ["a", "b", "other"].map((key) => Buffer.from(key));
  const writes = keys.slice(0, 2).map((key) => {
    const operation = encodedOperation(CommandId.incr, 0, argsOfParts([key]));
    const args = replicateArguments([{ number: 1, slot: slotOfKey(key), operation }]);
    return { operation: encodedOperation(CommandId.follow, 0, args), seed: 0 };
  });
  const header = { lockNumber: 1, lockIndex: 1, timeMs: 0, workMax: 0, checksum: 0, semantics: 9 };
  const prepared = { owner: 1, number: 1 } as PreparedTxn;
  const parts = PendingParts.among([{ prepared, changes: packPart(header, writes) }])!;
  expect(keys.map((key) => parts.uses(lastNumberName(slotOfKey(key))))).toEqual([
    true,
    true,
    false,
  ]);
});
