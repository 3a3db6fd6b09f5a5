// Tests the values whose elements DUMP and RESTORE convert many at a time.
import { expect, test } from "vitest";
import { checkStore } from "../../storage/testing/check-store.ts";
import { CommandTester } from "../testing/command-tester.ts";

/** Copies the key `a` to `b` through a payload. */
function restoreCopy(tester: CommandTester): void {
  const payload = Buffer.from(tester.run("dump", "a") as string, "latin1");
  tester.run("restore", "b", 0, payload);
  expect(tester.run("dump", "b")).toBe(payload.toString("latin1"));
  checkStore(tester.keyspace.store);
}

test.each([1, 200, 5_000, 80_000])("a list of %d mixed elements survives", (count) => {
  const tester = new CommandTester();
  const elements = Array.from({ length: count }, (_, at) =>
    at % 11 === 0 ? `${at - 50}` : "x".repeat(at % 67),
  );
  for (let at = 0; at < count; at += 1_000)
    tester.run("rpush", "a", ...elements.slice(at, at + 1_000));
  restoreCopy(tester);
  expect(tester.run("lrange", "b", 0, -1)).toEqual(elements);
});

test.each([
  [0, 1],
  [3, 7],
  [100, 8],
  [2_500, 30],
])("a stream with %d entries and %d groups and consumers survives", (entries, names) => {
  const tester = new CommandTester();
  for (let at = 1; at <= entries; at++) tester.run("xadd", "a", at, "f", "v".repeat(at % 2_000));
  for (let at = 0; at < names; at++) {
    tester.run("xgroup", "create", "a", `g${at}`, 0, "MKSTREAM");
    tester.run("xgroup", "createconsumer", "a", "g0", `c${at}`);
    tester.run("xreadgroup", "GROUP", "g0", `c${at % 3}`, "COUNT", 2, "STREAMS", "a", ">");
  }
  expect(tester.run("xinfo", "groups", "a")).toHaveLength(names);
  expect(tester.run("xinfo", "consumers", "a", "g0")).toHaveLength(names);
  restoreCopy(tester);
  const describe = (key: string) => tester.run("xinfo", "stream", key, "FULL", "COUNT", 0);
  expect(describe("b")).toEqual(describe("a"));
});
