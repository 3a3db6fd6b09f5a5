// Checks the rules of each write against the other fields of its row.
import { expect, test } from "vitest";
import { type DataCommand, introducedBy } from "./command.ts";
import { dataCommands } from "./table.ts";

function writesWhere(matches: (command: DataCommand) => boolean): string[] {
  return dataCommands
    .filter((command) => command.flags.includes("write") && matches(command))
    .map(({ name }) => name);
}

test("only the writes of Redis 7.0 are sent to every Redis replica", () => {
  expect(writesWhere(({ redisReplica }) => redisReplica === "send")).toEqual(
    writesWhere((row) => introducedBy(row) === "Redis" && Number.parseFloat(row.since) <= 7),
  );
});

test("an import rewrites every write with an expiration option", () => {
  const timed = writesWhere(({ syntax }) => /\bPXAT\b/.test(syntax ?? ""));
  expect(timed).toContain("set");
  expect(writesWhere(({ replay }) => replay !== "unchanged")).toEqual(
    expect.arrayContaining(timed),
  );
});

test("a write that the change feed repeats has only one key", () => {
  const repeated = writesWhere(
    ({ feed }) => feed === "sameCommand" || (typeof feed === "object" && feed.kind === "sameAs"),
  );
  const single = writesWhere(
    ({ keys }) =>
      keys.first > 0 &&
      keys.last === keys.first &&
      (keys.countAt ?? keys.keyword ?? keys.namedBy ?? keys.storeAt) === undefined,
  );
  expect(repeated).toContain("lpush");
  expect(single).toEqual(expect.arrayContaining(repeated));
});
