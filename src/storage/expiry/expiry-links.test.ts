// Tests the expiration index across a rollback.
import { afterEach, expect, test, vi } from "vitest";
import { CommandTester } from "../../commands/testing/command-tester.ts";

afterEach(() => void vi.restoreAllMocks());

test.each([0, 1, 2, 3])("a rollback does not read unwritten memory (%i)", (at) => {
  // At one of these offsets, the bytes decode as a field with a TTL far beyond the record.
  const garbage = Buffer.alloc(4, 0xff).fill(0x7f, at, at + 1);
  vi.spyOn(Buffer, "allocUnsafeSlow").mockImplementation((size) => Buffer.alloc(size, garbage));
  for (let length = 128; length < 144; length++) {
    const tester = new CommandTester();
    tester.run("hset", "h", "a", "1", "b", "2");
    tester.run("hexpire", "h", 100, "FIELDS", 1, "b");
    tester.keyspace.begin();
    // The record grows for the value, and then again for the value's length.
    tester.run("hset", "h", "a", "x".repeat(length));
    tester.keyspace.rollback();
    expect(tester.run("hget", "h", "a")).toBe("1");
    expect(tester.run("httl", "h", "FIELDS", 1, "b")).toEqual([100]);
  }
});
