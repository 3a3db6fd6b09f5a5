// Tests `MemberList` with and without its hash index.
import { describe, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { MemberIndex, MemberList } from "./member-list.ts";

function put(list: MemberList, text: string, index?: MemberIndex): void {
  const bytes = Buffer.from(`>${text}<`, "latin1");
  // Many members have the same hash.
  const hash = Math.imul(Number(text.slice(-3)) || 0, 0x9e3779b1) >>> 0;
  if (index === undefined || index.findOrAdd(hash, bytes, 1, text.length) === -1)
    list.append(bytes, viewOf(bytes), 1, text.length);
}

function texts(list: MemberList): string[] {
  return Array.from({ length: list.count }, (_, index) => {
    const offset = list.offset(index);
    const bytes = list.bytes.subarray(offset, offset + list.length(index));
    return Buffer.from(bytes).toString("latin1");
  });
}

describe("MemberList", () => {
  test.each([0, 1, 255, 256, 1000])(
    "stores each member once, if %d members are expected",
    (count) => {
      const list = new MemberList();
      const all: string[] = [];
      for (let place = 0; place < 5000; place++) all.push(`${"p".repeat(place % 9)}${place}`);
      const index = new MemberIndex(list, count, 0xdeadbeef);
      for (const text of [...all, ...all.toReversed()]) put(list, text, index);
      expect(texts(list)).toEqual(all);
    },
  );

  test("distinguishes members that differ in one byte or in length, or are empty", () => {
    const list = new MemberList();
    const all = ["", "\0", "\0\0", "\0\0\0\0", "\0\0\0\0\0", "abcd", "abce", "abc", "bbcd"];
    const index = new MemberIndex(list, 0, 0);
    for (const text of [...all, ...all]) put(list, text, index);
    expect(texts(list)).toEqual(all);
  });

  test("is empty after clear, and releases a large buffer", () => {
    const list = new MemberList();
    for (let place = 0; place < 300_000; place++) put(list, `member ${place}`);
    expect(list.bytes.length).toBeGreaterThan(1024 * 1024);
    list.clear();
    expect(list.bytes.length).toBeLessThan(1024 * 1024);
    put(list, "a");
    expect(texts(list)).toEqual(["a"]);
  });
});
