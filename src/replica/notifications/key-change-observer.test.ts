// Tests the detection of changed keys, which invalidates the caches of clients.
import { expect, test } from "vitest";
import { dataCommands } from "../../commands/table.ts";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { versionAbove } from "../../storage/ownership.ts";
import { KeyChangeObserver } from "./key-change-observer.ts";

test("each write of an entry is reported with the high versions of a restored shard", () => {
  const tester = new CommandTester();
  const incr = dataCommands.find(({ name }) => name === "incr")!;
  let changes = 0;
  tester.context.observer = new KeyChangeObserver({ changed: () => changes++, changedAll() {} });
  tester.keyspace.store.ownership.versionBase = versionAbove(Date.UTC(2027, 0));
  tester.nextEntry();
  for (const position of [0, 1, 2]) {
    tester.context.position = position;
    tester.applyHere(incr, ["k"]);
  }
  expect(changes).toBe(3);
});
